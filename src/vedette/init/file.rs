//! Writes the configuration file, and the file with a token for the web page.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::{Path, PathBuf};

use super::connect::{Connector, Place};
use super::{Error, InitArgs, Survey};
use crate::config::grammar::quote_if_needed;
use crate::daemon::random;

pub(super) fn check_absent(file: &str) -> Result<(), Error> {
    if fs::symlink_metadata(file).is_ok() {
        return Err(Error(format!(
            "'{file}' exists, and is left unchanged. Name another file in --file, or remove it"
        )));
    }
    Ok(())
}

/// Fails if the daemon couldn't listen.
pub(super) fn check_ports(args: &InitArgs) -> Result<(), Error> {
    if args.admin.port() == args.port || args.admin.port() == 0 {
        return Err(Error(format!("--admin {} needs a port other than 0 and the daemon's port", args.admin)));
    }
    for (address, option) in
        [(SocketAddr::from((Ipv4Addr::UNSPECIFIED, args.port)), "--port"), (args.admin, "--admin")]
    {
        #[expect(clippy::disallowed_methods, reason = "this is an address, not a name")]
        TcpListener::bind(address).map_err(|error| {
            Error(format!(
                "the daemon couldn't listen on {address}: {error}. If a Sentinel runs there, see docs/machines/migrate.md. \
                 Otherwise choose another one with {option}"
            ))
        })?;
    }
    Ok(())
}

/// Writes both files, and returns the path of the token file. A token file that exists is kept.
pub(super) fn write(args: &InitArgs, survey: &Survey, connector: &Connector) -> Result<PathBuf, Error> {
    let failed =
        |path: &Path, error: io::Error| Error(format!("failed to write '{}': {error}", path.display()));
    let file = Path::new(&args.file);
    let tokens = std::path::absolute(format!("{}.tokens", args.file)).map_err(|error| failed(file, error))?;
    let text = text(args, survey, connector, &tokens).map_err(|error| failed(file, error))?;
    let folder = tokens.parent().unwrap_or(&tokens);
    fs::create_dir_all(folder).map_err(|error| failed(file, error))?;
    create(file, folder, &text).map_err(|error| failed(file, error))?;
    match create(&tokens, folder, &format!("admin {}\n", random::hex40())) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
            // The first error is the one to report.
            let _ = fs::remove_file(file);
            Err(failed(&tokens, error))
        }
        Ok(()) | Err(_) => Ok(tokens),
    }
}

/// Creates a file that only its owner can read. root gives it to the owner of the folder: that is the daemon's user.
fn create(path: &Path, folder: &Path, text: &str) -> io::Result<()> {
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    let mut fill = || {
        if rustix::process::geteuid().is_root() {
            let folder = fs::metadata(folder)?;
            fchown(&file, Some(folder.uid()), Some(folder.gid()))?;
        }
        file.write_all(text.as_bytes())?;
        file.sync_all()
    };
    fill().inspect_err(|_| drop(fs::remove_file(path)))
}

fn text(args: &InitArgs, survey: &Survey, connector: &Connector, tokens: &Path) -> io::Result<String> {
    let word = |text: &str| quote_if_needed(text.as_bytes());
    let path = |path: &Path| {
        std::path::absolute(path).map(|path| quote_if_needed(path.as_os_str().as_encoded_bytes()))
    };
    let (node, name) = (&survey.primary.node, word(&survey.fleet.name));
    let mut lines = vec![
        "# Written by 'vedette init'. The daemon saves its state here, with an id that must be unique."
            .to_owned(),
        "# Don't copy this file: run 'vedette init' on each machine.\n".to_owned(),
    ];
    if let (Some(ca), Some(cert), Some(key)) = (&args.cacert, &args.cert, &args.key) {
        lines.push(format!("port 0\ntls-port {}\ntls-replication yes", args.port));
        for (directive, file) in [("tls-ca-cert-file", ca), ("tls-cert-file", cert), ("tls-key-file", key)] {
            lines.push(format!("{directive} {}", path(Path::new(file))?));
        }
    } else {
        lines.push(format!("port {}", args.port));
    }
    if node.place.is_local() {
        lines.push("# The primary has a loopback address, which other machines can't use.".to_owned());
        lines.push("bind 127.0.0.1 -::1".to_owned());
    }
    lines.extend(
        connector.daemon_password.iter().map(|text| format!("requirepass {}", quote_if_needed(text))),
    );
    if survey.primary.uses_names() || survey.fleet.daemons.iter().any(Place::is_name) {
        lines.push("sentinel resolve-hostnames yes".to_owned());
    }
    if node.place.is_name() {
        lines.push("sentinel announce-hostnames yes".to_owned());
    }
    let [(_, quorum), settings @ ..] = survey.fleet.settings;
    lines.push(
        "\n# The group's name, its primary, and how many daemons must agree that the primary is down."
            .to_owned(),
    );
    lines.push(format!("sentinel monitor {name} {} {} {quorum}", word(&node.place.host), node.place.port));
    lines.extend(settings.map(|(setting, value)| format!("sentinel {setting} {name} {value}")));
    lines.extend(args.user.iter().map(|user| format!("sentinel auth-user {name} {}", word(user))));
    // A replica may require a password although the primary doesn't.
    let mut nodes = std::iter::once(node).chain(&survey.primary.replicas);
    let password = nodes.find_map(|node| node.client.passwords.first());
    lines.extend(password.map(|text| format!("sentinel auth-pass {name} {}", quote_if_needed(text))));
    lines.push(
        "\n# The web page, and the tokens that allow actions. redis-sentinel refuses 'vedette' lines."
            .to_owned(),
    );
    lines.push(format!("vedette admin {}", args.admin));
    lines.push(format!("vedette admin-token-file {}", path(tokens)?));
    if survey.fleet.strict > 0 {
        lines.push(format!("vedette strict {name} {}", survey.fleet.strict));
    }
    if let Some(file) = &args.fleet_key_file {
        lines.push(format!("vedette fleet-key-file {}", path(Path::new(file))?));
    }
    Ok(lines.join("\n") + "\n")
}
