//! Names of Lease objects, derived from the names of the fleet, the group and the Pod.

use sha2::{Digest, Sha256};

use crate::protocol::hex::hex;

/// Maximum length of a DNS label.
pub const LONGEST: usize = 63;
/// Hex digits of the SHA-256 at the end of a name that had to be changed.
const SUFFIX: usize = 8;

/// Name of the Lease of a group: `FLEET-group-NAME`. If that is no DNS label, the group's name is converted
/// into one, and digits of its SHA-256 follow so that two groups never share a Lease.
#[must_use]
pub fn group_lease(fleet: &str, group: &str) -> String {
    lease(&format!("{fleet}-group-"), group)
}

/// Name of the Lease of one member: `FLEET-member-POD`.
#[must_use]
pub fn member_lease(fleet: &str, pod: &str) -> String {
    lease(&format!("{fleet}-member-"), pod)
}

fn lease(prefix: &str, name: &str) -> String {
    let whole = format!("{prefix}{name}");
    if is_label(name) && is_label(&whole) {
        return whole;
    }
    let digest = Sha256::digest(name.as_bytes());
    let suffix = format!("-{}", hex(&digest[..SUFFIX / 2]));
    let label: String = name.chars().map(label_char).collect();
    let room = LONGEST.saturating_sub(prefix.len() + suffix.len());
    let label: String = label.trim_matches('-').chars().take(room).collect();
    format!("{prefix}{}{suffix}", label.trim_end_matches('-'))
}

fn label_char(c: char) -> char {
    let c = c.to_ascii_lowercase();
    if c.is_ascii_lowercase() || c.is_ascii_digit() { c } else { '-' }
}

/// Whether Kubernetes accepts this as a DNS label.
#[must_use]
pub fn is_label(name: &str) -> bool {
    let edge = |c: Option<char>| c.is_some_and(|c| c != '-');
    (1..=LONGEST).contains(&name.len())
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
        && edge(name.chars().next())
        && edge(name.chars().next_back())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_valid_label_is_not_changed() {
        assert_eq!(group_lease("vedette", "mymaster"), "vedette-group-mymaster");
        assert_eq!(member_lease("vedette", "vedette-0"), "vedette-member-vedette-0");
    }

    #[test]
    fn an_invalid_label_is_converted_and_stays_unique() {
        // The digits are the first ones of `printf My.Group | sha256sum`.
        assert_eq!(group_lease("v", "My.Group"), "v-group-my-group-33f3c3a2");
        assert_ne!(group_lease("v", "my_group"), group_lease("v", "my.group"));
        assert_ne!(group_lease("v", "my-group"), group_lease("v", "my.group"));
        for name in ["", "-", "a-", "-a", "grüße", &"x".repeat(200), &"-".repeat(80)] {
            let lease = group_lease("fleet", name);
            assert!(is_label(&lease), "{lease}");
        }
    }

    #[test]
    fn a_long_name_is_cut_before_its_digits() {
        let (a, b) = ("a".repeat(60), "a".repeat(61));
        assert_ne!(group_lease("fleet", &a), group_lease("fleet", &b));
        assert_eq!(group_lease("fleet", &a).len(), LONGEST);
    }
}
