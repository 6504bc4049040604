//! The text of `--store`.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use object_store::path::Path;

use crate::Error;
use crate::types::text::is_host_literal;

const REMOTE: &str = "looks like the address of another machine";

/// Where a store is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    Folder(PathBuf),
    Bucket { scheme: String, bucket: String, prefix: Path },
}

impl Location {
    pub fn parse(text: &str) -> Result<Self, Error> {
        let folder = |path: &str| {
            let absolute = std::path::absolute(path).map(|path| path.components().collect());
            absolute
                .map(Self::Folder)
                .map_err(|error| Error::Usage(format!("the store '{path}' is no folder: {error}")))
        };
        let Some((scheme, rest)) = text.split_once("://") else {
            return match ["s3:", "gs:", "az:"]
                .iter()
                .find(|start| text.to_ascii_lowercase().starts_with(**start))
            {
                Some(start) => {
                    Err(Error::Usage(format!("the store must begin with {start}//, with two slashes")))
                }
                None => check_folder(text).and_then(|()| folder(text)),
            };
        };
        let scheme = scheme.to_ascii_lowercase();
        if scheme == "file" && rest.starts_with('/') {
            return folder(rest);
        }
        if rest.contains(['@', '?']) {
            let text =
                "the store's URL must have no login and no query: keys and options come from the environment";
            return Err(Error::Usage(text.to_owned()));
        }
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let is_name = bucket.starts_with(|first: char| first.is_ascii_alphanumeric())
            && bucket.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
        match Path::parse(prefix) {
            Ok(prefix) if is_name => Ok(Self::Bucket { scheme, bucket: bucket.to_owned(), prefix }),
            Ok(_) | Err(_) => Err(Error::Usage(format!(
                "the store '{text}' must be a folder, or a URL such as s3://BUCKET/PREFIX; the address of a server \
                 that is compatible with S3 belongs in AWS_ENDPOINT_URL"
            ))),
        }
    }

    /// Why a path that can only be a folder was probably meant as another place.
    pub fn doubt_about_folder(text: &str) -> Option<&'static str> {
        let first = text.split('/').next().unwrap_or_default();
        (text.contains("://") || (looks_remote(first) && !std::path::Path::new(first).is_dir()))
            .then_some(REMOTE)
    }
}

impl std::fmt::Display for Location {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Folder(path) => write!(out, "{}", path.display()),
            Self::Bucket { scheme, bucket, prefix } if prefix.as_ref().is_empty() => {
                write!(out, "{scheme}://{bucket}")
            }
            Self::Bucket { scheme, bucket, prefix } => write!(out, "{scheme}://{bucket}/{prefix}"),
        }
    }
}

/// Whether the first component of a path is an IP address or `HOST:PORT`, or has a login.
fn looks_remote(first: &str) -> bool {
    let (login, host) = first.rsplit_once('@').unwrap_or(("", first));
    let is_minute = |rest: &str| rest.bytes().take_while(u8::is_ascii_digit).count() == 2;
    // Such as restored-14:30.
    let is_time = first.split_once(':').is_some_and(|(hour, rest)| {
        hour.ends_with(|last: char| last.is_ascii_digit()) && rest.split(':').all(is_minute)
    });
    let has_port = host.split_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let has_login = login.contains(':') || (!login.is_empty() && host.ends_with(':'));
    is_host_literal(host) || host.parse::<SocketAddr>().is_ok() || ((has_port || has_login) && !is_time)
}

/// Refuses a relative path that was probably meant as another place. The text may have a password, and isn't repeated.
fn check_folder(text: &str) -> Result<(), Error> {
    let Some(why) = doubt(text) else { return Ok(()) };
    Err(Error::Usage(format!(
        "the store {why}: it must be s3://BUCKET, gs://BUCKET, az://CONTAINER or a folder, such as that of a mounted \
         share; if you mean a folder of this name, give its whole path"
    )))
}

fn doubt(text: &str) -> Option<&'static str> {
    let (first, rest) = text.split_once('/').unwrap_or((text, ""));
    let first = first.to_ascii_lowercase();
    let is_scheme = ["s3", "s3a", "gs", "gcs", "az", "azure", "file", "http", "https"]
        .contains(&first.trim_end_matches(';'));
    let is_host = [".com", ".net", ".org", ".io"].iter().any(|end| first.ends_with(end))
        || first.parse::<IpAddr>().is_ok();
    Some(if first.starts_with(['~', '$', '%']) {
        "begins with '~' or a variable that no shell has replaced"
    } else if first.starts_with(['"', '\''])
        || first.starts_with(char::is_whitespace)
        || text.contains(char::is_control)
    {
        "begins with a quote or a blank, or has a line end"
    } else if first.contains([':', '@', '\\'])
        || is_host
        || (is_scheme && !rest.is_empty())
        || text.starts_with("//")
    {
        REMOTE
    } else {
        return None;
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_is_a_folder_or_a_bucket() {
        let shown = |text| Location::parse(text).map(|location| location.to_string());
        for (text, expected) in [
            ("/var/backups/", "/var/backups"),
            ("file:///var/my backups", "/var/my backups"),
            ("S3://bucket/a/b/", "s3://bucket/a/b"),
            ("gs://bucket", "gs://bucket"),
        ] {
            assert_eq!(shown(text).unwrap(), expected);
        }
        for text in
            ["", "s3:/b", "s3://", "s3://host:9000/b", "s3://b/../c", "s3://id:hid/den@b", "az://b?sig=hid"]
        {
            assert!(!shown(text).unwrap_err().to_string().contains("hid"), "{text}");
        }
    }

    #[test]
    fn an_address_is_no_folder_for_a_restore() {
        for text in [
            "10.0.0.3:6379",
            "10.0.0.3",
            "[::1]:6379",
            "db:6379",
            "redis://db",
            "me@db:/srv",
            "me:pw@db",
            "10.0.0.3:80",
        ] {
            assert!(Location::doubt_about_folder(text).is_some(), "{text}");
        }
        for text in [
            "new",
            "file/data",
            "data.io",
            "a:b",
            "at-14:30",
            "./db:6379",
            "//data",
            "redis@6379/data",
            "at-2027-01-04T14:30:00+01:00",
        ] {
            assert_eq!(Location::doubt_about_folder(text), None, "{text}");
        }
    }

    #[test]
    fn a_mistyped_store_is_no_folder() {
        let remote = [
            "me:hid@host:/srv",
            "host:dir",
            "gs//b",
            "s3/b",
            "//host/b",
            "\\\\host\\b",
            "b.s3.example.com/a",
        ];
        for text in remote.into_iter().chain(["10.0.0.1/b", "~/b", "$HOME/b", "\"/b\"", " /b", "/b\r"]) {
            assert!(!Location::parse(text).unwrap_err().to_string().contains("hid"), "{text}");
        }
        for text in ["backups", "s3", "./host:dir", "/srv/a@b:c", "../b", "my backups/12:00", "old.d//b"] {
            assert!(matches!(Location::parse(text), Ok(Location::Folder(_))), "{text}");
        }
    }
}
