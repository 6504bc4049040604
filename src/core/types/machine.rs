//! The interface between the daemon's loop and the engine.

use super::action::Actions;
use super::explanation::Explanation;
use super::history::FailoverRecord;
use super::input::Input;
use super::outside::OutsideAddresses;
use super::settings::Settings;
use super::time::Time;
use super::view::View;

/// A state machine without IO, clock or randomness: the engine, or a stub in tests.
pub trait Machine {
    /// Logs the id, announces the groups and saves a new id. Must be called once, after the listeners are
    /// open.
    fn start(&mut self, now: Time, out: &mut Actions);
    /// Handles one input and every deadline that is over at `now`. `now` must never be earlier than in the
    /// last call.
    fn handle(&mut self, input: Input, now: Time, out: &mut Actions);
    /// When the machine needs [`Input::Timer`] if no other input comes, and why.
    fn next_deadline(&self) -> Option<(Time, &'static str)>;
    /// The content for the configuration file. A promotion or adoption that is being saved is already
    /// included.
    fn snapshot(&self) -> Settings;
    /// The section `# Sentinel` of INFO at time `now`; each line ends with CRLF.
    fn info_section(&self, now: Time) -> String;
    /// The addresses for clients outside of the cluster.
    fn outside(&self) -> OutsideAddresses {
        OutsideAddresses::default()
    }
    /// The crash points that SENTINEL SIMULATE-FAILURE enabled, as INFO shows them: 1 after an election, 2
    /// after a promotion.
    fn simulate_failure_flags(&self) -> u8;
    /// What `/state` and the metrics show, at time `now`.
    fn view(&self, now: Time) -> View;
    /// The names of all groups, in the order of SENTINEL MASTERS.
    fn group_names(&self) -> Vec<String> {
        Vec::new()
    }
    /// The finished failovers that a group's Lease has on Kubernetes.
    fn history(&self, _group: &str) -> Vec<FailoverRecord> {
        Vec::new()
    }
    /// Why [`Self::history`] may lack failovers.
    fn history_problem(&self, _group: &str) -> Option<String> {
        None
    }
    /// Explains groups at time `now`, and skips unknown names. It changes nothing. It needs `&mut self` only because
    /// the engine's decision functions take a mutable context.
    fn explain(&mut self, _groups: &[String], _now: Time) -> Vec<Explanation> {
        Vec::new()
    }
}
