//! The state of a group in a word, and the answers to the three questions, from the conditions of its status.

use serde::Serialize;
use utoipa::ToSchema;

use super::{Group, created, milliseconds};
use crate::manager::cluster::sentence;
use crate::operator::hazards;
use crate::operator::types::{Condition, FORWARDING, RedisGroup};
use crate::types::conditions::{Kind, Reason, Status};
use crate::types::explanation::Tone;

/// The conditions that are only present, or only false, if a person should look. The worst is first.
const WARNINGS: [Kind; 10] = [
    Kind::DataKept,
    Kind::Protected,
    Kind::CanGrow,
    Kind::Following,
    Kind::BackedUp,
    Kind::Spread,
    Kind::VolumesGrown,
    Kind::PodsPublished,
    Kind::RequestAccepted,
    Kind::PasswordClean,
];
const QUESTIONS: [&str; 3] = ["Can clients write?", "What is vedette doing?", "What should you do?"];
const NO_OPERATOR: &str = "No active operator answers, so the status may be old, and changes may wait.";
const NO_STATUS: &str = "The operator has not reported on this yet. If that lasts, check that it runs.";
/// How long after its creation the operator may first report on a group, in milliseconds.
const FIRST_LOOK: i64 = 5000;

/// The state of a group in a word
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub(super) enum GroupState {
    Ready,
    Creating,
    Changing,
    Paused,
    Stopped,
    Stalled,
    Unavailable,
    Deleting,
    Unknown,
}

/// The answer to one of three questions
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct Answer {
    question: &'static str,
    headline: &'static str,
    detail: String,
    tone: Tone,
}

impl Group {
    fn condition(&self, kind: Kind) -> Option<&Condition> {
        self.typed.status.get(kind)
    }

    pub(super) fn is_available(&self) -> Option<bool> {
        self.condition(Kind::Available)
            .filter(|one| !one.has(Status::Unknown) && !self.is_unattended)
            .map(|one| one.has(Status::True))
    }

    fn refuses_writes(&self) -> bool {
        self.condition(Kind::Available).is_some_and(|one| one.reason() == Some(Reason::WritesRefused))
    }

    fn warning(&self) -> Option<&Condition> {
        // With one node, all groups would have this warning, and no change of a group would end it.
        let warns = |one: &&Condition| one.has(Status::False) && one.reason() != Some(Reason::SingleNode);
        let hazard = || self.typed.status.condition(hazards::CONDITION);
        let forwarders = || self.typed.status.condition(FORWARDING).filter(warns);
        WARNINGS
            .into_iter()
            .find_map(|kind| self.condition(kind).filter(warns))
            .or_else(forwarders)
            .or_else(hazard)
    }

    /// Orders the groups of one tone. The worst has the highest number.
    pub(super) fn urgency(&self) -> usize {
        if self.condition(Kind::Stalled).is_some() {
            return WARNINGS.len() + 1;
        }
        let place = self.warning().and_then(|warning| WARNINGS.iter().position(|kind| warning.is(*kind)));
        place.map_or(0, |place| WARNINGS.len() - place)
    }

    pub(super) fn state(&self) -> (GroupState, Tone, String) {
        let RedisGroup { metadata, spec, status, .. } = &self.typed;
        if metadata.deletion_timestamp.is_some() {
            return (GroupState::Deleting, Tone::Warning, "It waits for its finalizers.".to_owned());
        }
        if self.is_unattended {
            return (GroupState::Unknown, Tone::Warning, NO_OPERATOR.to_owned());
        }
        if let Some(why) = &self.unreadable {
            return (GroupState::Unknown, Tone::Warning, why.clone());
        }
        let Some((available, ready)) = self.condition(Kind::Available).zip(self.condition(Kind::Ready))
        else {
            return (GroupState::Creating, Tone::Acting, NO_STATUS.to_owned());
        };
        let is_current = status.observed_generation == self.generation();
        // With this reason, `Ready` only repeats `Available`.
        let is_ready = ready.has(Status::True) || ready.reason() == Some(Reason::WritesRefused);
        let is_stalled = self.condition(Kind::Stalled).is_some();
        let why = sentence(if is_ready { &available.message } else { &ready.message });
        // The operator has seen no other state since its first look, which follows the creation at once.
        let since_start = |one: &Condition| milliseconds(&one.last_transition_time).zip(created(metadata));
        let is_new = since_start(ready)
            .is_some_and(|(since, created)| !is_ready && since - created <= FIRST_LOOK)
            && (available.has(Status::True) || available.last_transition_time == ready.last_transition_time);
        let is_stopping = spec.replicas == 0 && is_current && !is_stalled && !spec.paused;
        match self.is_available() {
            Some(false) if is_stopping && is_ready => {
                (GroupState::Stopped, Tone::Plain, "The volumes keep the data.".to_owned())
            }
            _ if is_stopping => (GroupState::Changing, Tone::Acting, why),
            _ if is_new && !is_stalled && !spec.paused => (GroupState::Creating, Tone::Acting, why),
            Some(false) if is_ready => (GroupState::Unavailable, Tone::Failure, why),
            Some(false)
                if is_stalled && self.refuses_writes() && ready.reason() != Some(Reason::VolumeFull) =>
            {
                (GroupState::Stalled, Tone::Failure, format!("{} {why}", sentence(&available.message)))
            }
            Some(false) if is_stalled => (GroupState::Stalled, Tone::Failure, why),
            Some(false) => {
                (GroupState::Unavailable, Tone::Failure, format!("{} {why}", sentence(&available.message)))
            }
            _ if is_stalled => (GroupState::Stalled, Tone::Warning, why),
            _ if !is_current => (GroupState::Changing, Tone::Acting, NO_STATUS.to_owned()),
            _ if spec.paused => (GroupState::Paused, Tone::Warning, why),
            None => (GroupState::Unknown, Tone::Warning, sentence(&available.message)),
            Some(true) if !is_ready => (GroupState::Changing, Tone::Acting, why),
            Some(true) => match self.warning() {
                Some(warning) => (GroupState::Ready, Tone::Warning, sentence(&warning.message)),
                None => (GroupState::Ready, Tone::Plain, String::new()),
            },
        }
    }

    pub(super) fn answers(&self) -> Vec<Answer> {
        let (state, tone, reason) = self.state();
        if self.is_unattended {
            let answer = |question, headline, detail: &str| Answer {
                question,
                headline,
                detail: detail.to_owned(),
                tone,
            };
            let [can_write, doing, advice] = QUESTIONS;
            return vec![
                answer(can_write, "Unknown", NO_OPERATOR),
                answer(doing, "Unknown", "Failovers go on: they need no operator."),
                answer(advice, "Look at the operator", "It is the Deployment vedette-operator."),
            ];
        }
        let of = |kind: Kind| {
            self.condition(kind).map_or_else(|| NO_STATUS.to_owned(), |one| sentence(&one.message))
        };
        let (can_write, can_write_tone) = match (self.is_available(), state) {
            (Some(true), _) => ("Yes", Tone::Plain),
            (Some(false) | None, GroupState::Creating) => ("Not yet", Tone::Acting),
            (Some(false), GroupState::Stopped) => ("No, it is stopped", Tone::Plain),
            (Some(false), _) => ("No", Tone::Failure),
            (None, _) => ("Unknown", Tone::Warning),
        };
        let (doing, doing_detail) = match state {
            GroupState::Ready => ("Watching", of(Kind::Ready)),
            GroupState::Stopped => ("Nothing", reason.clone()),
            GroupState::Creating => ("Creating the group", reason.clone()),
            GroupState::Changing => ("Working towards the spec", reason.clone()),
            GroupState::Paused => ("Paused, except for failovers", reason.clone()),
            GroupState::Stalled => ("Waiting for you", "The operator can't go on by itself.".to_owned()),
            GroupState::Unavailable if self.typed.spec.paused => {
                ("Paused, except for failovers", of(Kind::Ready))
            }
            GroupState::Unavailable => ("Waiting for a primary that accepts writes", of(Kind::Ready)),
            GroupState::Deleting => ("Deleting the group", reason.clone()),
            GroupState::Unknown => ("Unknown", reason.clone()),
        };
        let (advice, advice_detail, advice_tone) = match (state, self.warning()) {
            (GroupState::Stalled, _) => ("Remove the cause", reason, Tone::Warning),
            (GroupState::Unavailable, _) if self.refuses_writes() => {
                ("Remove the cause", reason, Tone::Warning)
            }
            (GroupState::Unavailable | GroupState::Unknown, _) => (
                "Look at the instances",
                "If this lasts, the conditions and the activity say more.".to_owned(),
                Tone::Warning,
            ),
            (_, Some(warning)) => ("Look at this", sentence(&warning.message), Tone::Warning),
            (GroupState::Paused, None) => ("Resume it when you are done", String::new(), Tone::Plain),
            (GroupState::Creating | GroupState::Changing | GroupState::Deleting, None) => {
                let is_manual = self.condition(Kind::Ready).is_some_and(|ready| {
                    matches!(ready.reason(), Some(Reason::WaitingForCutover | Reason::WaitingForSwitchover))
                });
                if is_manual {
                    ("Take the next step", reason, Tone::Warning)
                } else {
                    ("Wait", String::new(), Tone::Plain)
                }
            }
            (GroupState::Ready | GroupState::Stopped, None) => ("Nothing", String::new(), Tone::Plain),
        };
        let doing_tone = if state == GroupState::Ready {
            Tone::Plain
        } else if tone == Tone::Failure {
            Tone::Warning
        } else {
            tone
        };
        vec![
            Answer {
                question: QUESTIONS[0],
                headline: can_write,
                detail: of(Kind::Available),
                tone: can_write_tone,
            },
            Answer { question: QUESTIONS[1], headline: doing, detail: doing_detail, tone: doing_tone },
            Answer { question: QUESTIONS[2], headline: advice, detail: advice_detail, tone: advice_tone },
        ]
    }
}

#[cfg(test)]
mod tests;
