//! What a restore into running servers says at each end: the state of the target, and the next commands.

use std::io;
use std::time::Duration;

use serde::Serialize;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

use super::commands::variables;
use super::session::signalled;
use crate::backup::Screen;
use crate::backup::copy::{State, Summary, Trace};
use crate::console::Failure;
use crate::console::table::Terminal;
use crate::types::explanation::counted;

/// With the clean-up after it, this is less than the 30 s that Kubernetes gives a Pod.
const LAST_KEY: Duration = Duration::from_secs(15);
const POLL_PERIOD: Duration = Duration::from_millis(10);

#[derive(Default, Serialize)]
pub(super) struct Ending {
    state: State,
    /// Keys that were deleted to make room, and may lack their new values.
    missing_keys: Vec<String>,
    pub(super) finish_command: Option<String>,
    pub(super) undo_command: Option<String>,
    /// The paths in `--file` whose data the finish command must get again.
    pub(super) inputs_to_repeat: Vec<String>,
    /// What is missing after evictions, and how it comes back.
    eviction: Option<String>,
    /// Adds the excluded keys that were evicted.
    pub(super) excluded_command: Option<String>,
    /// The undo deletes keys although the restore doesn't.
    #[serde(skip)]
    pub(super) only_undo_deletes: bool,
}

impl Ending {
    /// Says the commands before the first write, because SIGKILL leaves no time for it.
    pub(super) fn announce(&self, screen: &Screen) {
        self.commands("If this command is killed, finish it with:").iter().for_each(|line| screen.note(line));
    }

    fn note_evictions(&mut self, keys: u64, undo: Option<&str>) {
        if keys == 0 {
            return;
        }
        let earlier = undo.map_or_else(
            || "This run stored no snapshot of the earlier keys.".to_owned(),
            |name| {
                format!(
                    "Keys outside the selection come back only by a restore with --snapshot {name} --keys PATTERN, \
                     without --exact."
                )
            },
        );
        self.eviction = Some(format!(
            "The target has evicted {}, so keys are MISSING, restored ones or others. Raise its maxmemory \
             before you restore them. {earlier}",
            counted(keys, "key")
        ));
    }

    /// `undo` is the snapshot from before the restore.
    pub(super) fn conclude(&mut self, trace: &Trace, undo: Option<&str>) {
        self.state = trace.state();
        self.missing_keys = trace.missing();
        self.note_evictions(trace.evicted(), undo);
        self.finish_command.take_if(|_| self.state == State::Restored);
        self.undo_command.take_if(|_| self.state == State::Unchanged);
        self.excluded_command.take_if(|_| self.eviction.is_none());
        self.inputs_to_repeat.retain(|_| self.finish_command.is_some());
    }

    /// Adds the state to an error. The operator shows only that.
    pub(super) fn explain(&self, failure: Failure) -> Failure {
        let state = match self.state {
            State::Unchanged => "the target is unchanged",
            State::Partial => {
                "the restore is incomplete, so the target can have a mix of old and restored data"
            }
            State::Unconfirmed => "all keys were sent, but not confirmed by the primary and its replicas",
            State::Restored | State::Evicted => return failure,
        };
        let missing = self.missing().map(|text| format!(". {text}")).unwrap_or_default();
        let longer = |text: String| {
            let has_said_it = self.state == State::Unchanged && text.starts_with("nothing was");
            if has_said_it { text } else { format!("{}; {state}{missing}", text.trim_end_matches('.')) }
        };
        match failure {
            Failure::NoAnswer(text) => Failure::NoAnswer(longer(text)),
            Failure::Refused(text) => Failure::Refused(longer(text)),
            Failure::NoDaemon(text) => Failure::NoDaemon(longer(text)),
            Failure::Timeout(text) => Failure::Timeout(longer(text)),
            Failure::Usage(_) | Failure::Output(_) => failure,
        }
    }

    fn missing(&self) -> Option<String> {
        let keys = self.missing_keys.join(", ");
        let start = "These keys were DELETED to make room, and their new values are not confirmed";
        (!keys.is_empty()).then(|| format!("{start}: {keys}"))
    }

    /// A command is one line, so that it can be pasted.
    fn commands(&self, finish: &str) -> Vec<String> {
        let mut lines = Vec::new();
        let undo = if self.only_undo_deletes {
            "To undo it, which also DISCARDS later writes to the selected keys:"
        } else {
            "To undo it:"
        };
        let excluded = self.excluded_command.clone().filter(|_| self.eviction.is_some());
        for path in &self.inputs_to_repeat {
            lines.push(format!(
                "'{path}' can be read only once. To finish the restore, give it the same input again."
            ));
        }
        for (title, command) in [
            (finish, &self.finish_command),
            ("To bring back the excluded keys:", &excluded),
            (undo, &self.undo_command),
        ] {
            lines.extend(command.iter().flat_map(|command| [title.to_owned(), format!("  {command}")]));
        }
        let names = Vec::from_iter(variables(self.finish_command.iter().chain(&self.undo_command)));
        let names = names.join(", ");
        lines.extend((!names.is_empty()).then(|| format!("No secret is printed, so first set {names}.")));
        lines
    }

    pub(super) fn print(&self, summary: Option<&Summary>, terminal: &mut Terminal) -> io::Result<()> {
        summary.iter().try_for_each(|summary| terminal.paragraph("", &summary.text()))?;
        if let Some(text) = self.missing().filter(|_| matches!(self.state, State::Restored | State::Evicted))
        {
            terminal.paragraph("", &format!("{text}."))?;
        }
        self.eviction.iter().try_for_each(|text| terminal.paragraph("", text))?;
        self.commands("To finish the restore:").iter().try_for_each(|line| terminal.line(line))?;
        if self.undo_command.is_none() && matches!(self.state, State::Partial | State::Unconfirmed) {
            terminal.paragraph("", "This run stored no snapshot, so only an earlier one can undo it.")?;
        }
        Ok(())
    }
}

/// As [`signalled`], and also for a closed terminal and SIGQUIT, unless those are ignored, as under `nohup`.
fn any_signal() -> io::Result<impl Future<Output = &'static str>> {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(u64::MAX);
    let catch = |kind: SignalKind| {
        let listener = (ignored & (1 << (kind.as_raw_value() - 1)) == 0).then(|| signal(kind)).transpose()?;
        io::Result::Ok(async move { listener?.recv().await })
    };
    let (usual, hangup, quit) = (signalled()?, catch(SignalKind::hangup())?, catch(SignalKind::quit())?);
    Ok(async move {
        tokio::select! {
            name = usual => name,
            Some(()) = hangup => "SIGHUP",
            Some(()) = quit => "SIGQUIT",
        }
    })
}

/// Catches signals from now on. The future gives the name of the first, as soon as no key of the copy is missing.
pub(super) fn interrupted(trace: Trace, screen: Screen) -> io::Result<impl Future<Output = &'static str>> {
    let first = any_signal()?;
    Ok(async move {
        let name = first.await;
        trace.end();
        if let Some((key, second)) = trace.missing().first().zip(any_signal().ok()) {
            let seconds = LAST_KEY.as_secs();
            screen.note(&format!(
                "Completing the key {key} first, for up to {seconds} s. Another signal leaves it deleted."
            ));
            let written = async {
                while !trace.missing().is_empty() {
                    sleep(POLL_PERIOD).await;
                }
            };
            tokio::select! {
                _ = timeout(LAST_KEY, written) => {}
                _ = second => {}
            }
        }
        name
    })
}
