//! Checks of what a daemon observes beyond the [`Facts`], which are released and get no new field.

use super::facts::Facts;
use super::findings::Checkup;
use super::verdict::{Found, Severity, Verdict, advice};

/// With fewer late replies, the cause may be a single slow command or snapshot.
const LEAST_LATE_PINGS: u32 = 5;

/// What a daemon observes about its own links and its disk.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct Observations {
    /// The number of recent PINGs to the primary, and how many of them took far longer than usual.
    pub pings: u32,
    pub late_pings: u32,
    /// A data node that accepts only the password from before SENTINEL SET.
    pub refuses_password: Option<String>,
    pub disk_hangs: bool,
}

impl Observations {
    pub(super) fn check(&self, facts: &Facts, checkup: &mut Checkup) {
        checkup.add(facts, "lossy-link", self.lossy_link(facts));
        checkup.add(facts, "password", self.password(facts));
        checkup.add(facts, "disk", self.disk());
        checkup.findings.sort_by_key(|finding| finding.severity);
    }

    fn lossy_link(&self, facts: &Facts) -> Verdict {
        if self.late_pings < LEAST_LATE_PINGS {
            return Verdict::Passed;
        }
        let why = format!(
            "{} of the last {} PINGs to {} took far longer than the others, as when TCP repeats lost packets.",
            self.late_pings, self.pings, facts.primary.address
        );
        let remedy = "Check the network to the primary. If it loses no packets, see what blocks the primary (SLOWLOG GET).";
        advice("The link to the primary may be losing packets", why, remedy)
    }

    fn password(&self, facts: &Facts) -> Verdict {
        let Some(at) = &self.refuses_password else { return Verdict::Passed };
        let found = Found {
            title: "A restarted daemon could not log in",
            why: format!(
                "{at} refuses the password in 'sentinel auth-pass'. The daemon uses the previous one, which it forgets at a restart."
            ),
            remedy: "Give the data nodes the new password, or correct it on every daemon:".to_owned(),
            command: facts.set_password(),
            short: "Correct the daemons' password".to_owned(),
        };
        Verdict::Found(Severity::Fails, found)
    }

    fn disk(&self) -> Verdict {
        if !self.disk_hangs {
            return Verdict::Passed;
        }
        let why = "A write of its configuration file hangs.".to_owned();
        advice("This daemon can't vote", why, "Check the disk of its host.")
    }
}
