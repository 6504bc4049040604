//! Daemons that ignore each other because of `vedette fleet-key-file`.

use super::facts::Facts;
use super::verdict::{Found, Severity, Verdict};

impl Facts {
    /// What to do about the fleet key, and why. Both without a full stop.
    pub(super) fn key_problem(&self) -> Option<(String, String)> {
        if self.access.lacks_fleet_key {
            return Some((
                "Let this daemon read the key in 'vedette fleet-key-file'".to_owned(),
                "This daemon has no fleet key: the file is missing, empty or unreadable for its user"
                    .to_owned(),
            ));
        }
        let others = &self.access.other_fleet_keys;
        (!others.is_empty()).then(|| {
            (
                "Give all daemons the same key in 'vedette fleet-key-file'".to_owned(),
                format!("The fleet key of this daemon differs from that of {}", others.join(", ")),
            )
        })
    }
}

/// Finds daemons that run, and take no part in a failover. The check of the quorum reports them if too few are left.
pub(super) fn votes(facts: &Facts) -> Verdict {
    let Some((short, why)) = facts.without_vote() else { return Verdict::Passed };
    if !facts.has_quorum() {
        return Verdict::NotChecked;
    }
    let (why, remedy) = (format!("{why}."), format!("{short}."));
    let title = "A daemon runs, but takes no part in a failover";
    Verdict::Found(Severity::Advice, Found { title, why, remedy, command: String::new(), short })
}
