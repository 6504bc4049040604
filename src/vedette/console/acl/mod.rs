//! `vedette acl`: prints the ACL line for one of vedette's roles.
//!
//! It connects to nothing, because the users are needed before vedette can log in anywhere.

mod permissions;

use std::str::FromStr;

use clap::{Args, ValueEnum};

use self::permissions::Grant;

#[derive(Args, Debug)]
pub(crate) struct AclArgs {
    /// The process that logs in with this user.
    #[arg(value_enum)]
    role: Role,
    /// Where the user is created.
    #[arg(long, value_enum, default_value_t, value_name = "PLACE")]
    on: Place,
    /// The features in use, separated by commas. Those that don't concern the role are ignored.
    #[arg(long, value_enum, value_delimiter = ',', value_name = "FEATURES")]
    with: Vec<Feature>,
    /// The version of the Redis or Valkey server. Print the line again after an upgrade, because a newer server can need more.
    #[arg(long, default_value = "7.0", value_name = "VERSION")]
    server_version: Version,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Role {
    Daemon,
    Proxy,
    Backup,
    Restore,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum Place {
    /// The Redis servers.
    #[default]
    Servers,
    /// The vedette daemons.
    Daemons,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Feature {
    /// Strict mode, with its marks and the proxy's --confirm.
    Strict,
    /// Marks outside strict mode.
    Marks,
    /// The servers have min-replicas-to-write.
    MinReplicas,
    /// The servers have no persistence.
    Cache,
    /// The daemons use Kubernetes Leases.
    Kubernetes,
    /// The daemons have a rescue-dir.
    Rescue,
    /// Settings are changed on the web page.
    Web,
    /// Clients of the proxy subscribe to keyspace notifications.
    Notifications,
    /// Backups or copies with --scan.
    Scan,
    /// The servers are a Redis Cluster.
    Cluster,
}

/// The major and the minor version. Valkey continues the numbers of Redis 7.2.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Version(u32, u32);

impl FromStr for Version {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let numbers: Result<Vec<u32>, _> = text.trim().split('.').map(str::parse).collect();
        let version = match numbers.as_deref() {
            Ok(&[major]) => Self(major, 0),
            Ok(&[major, minor] | &[major, minor, _]) => Self(major, minor),
            Ok(_) | Err(_) => return Err("it must be a version such as 7.2 or 8.0.3"),
        };
        if version < permissions::FIRST_WITH_ACL {
            return Err("ACL users need Redis 6.0 or later");
        }
        Ok(version)
    }
}

impl AclArgs {
    /// The line for the configuration file or the ACL file.
    pub(crate) fn line(&self) -> String {
        let (user, grants) = permissions::of(self.role, self.on);
        let rules: Vec<&str> =
            grants.iter().filter(|grant| self.needs(grant)).map(|grant| grant.rules).collect();
        format!("user {user} on >PASSWORD {}\n", rules.join(" "))
    }

    fn needs(&self, grant: &Grant) -> bool {
        let is_used =
            grant.features.is_empty() || grant.features.iter().any(|feature| self.with.contains(feature));
        is_used && self.server_version >= grant.since
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(role: Role, with: &[Feature], version: &str) -> String {
        AclArgs { role, on: Place::Servers, with: with.to_vec(), server_version: version.parse().unwrap() }
            .line()
    }

    #[test]
    fn a_line_names_no_command_that_the_server_lacks() {
        for (role, rule, older, newer) in [
            (Role::Daemon, "allchannels", "6", "6.2"),
            (Role::Daemon, "+fcall_ro", "6.2.14", "7"),
            (Role::Proxy, "+spublish", "6.2", "7.0"),
            (Role::Backup, "+client|no-touch", "7.0.15", "10.0"),
        ] {
            let found =
                [older, newer].map(|version| line(role, Feature::value_variants(), version).contains(rule));
            assert_eq!(found, [false, true], "{rule}");
        }
    }

    #[test]
    fn a_permission_appears_once_and_only_if_a_feature_needs_it() {
        assert!(!line(Role::Daemon, &[Feature::Scan], "8").contains("+config|get"));
        assert_eq!(line(Role::Daemon, Feature::value_variants(), "8").matches("+config|get").count(), 1);
    }

    #[test]
    fn a_malformed_version_or_one_without_acls_is_refused() {
        for text in ["", "7.", "v7", "7.0.1.2", "5.0"] {
            assert!(text.parse::<Version>().is_err(), "{text}");
        }
    }
}
