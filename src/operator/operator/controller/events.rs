//! Events about a group, which `kubectl describe` shows.

use kube::Resource as _;
use kube::runtime::events::{Event, EventType, Recorder, Reporter};
use tokio::time::timeout;

use super::{LIMIT, Operator};
use crate::operator::hazards;
use crate::operator::types::{FORWARDING, GroupStatus, RedisGroup, Request, RequestState};
use crate::types::action::Level;
use crate::types::conditions::{Kind, Reason, Status};
use crate::types::text::cut;

/// Longest note that the API server accepts, in bytes.
const LONGEST_NOTE: usize = 1024;
/// The conditions whose changes are reported.
const REPORTED: [Kind; 9] = [
    Kind::Ready,
    Kind::Spread,
    Kind::PasswordClean,
    Kind::BackedUp,
    Kind::Restored,
    Kind::DataKept,
    Kind::PodsPublished,
    Kind::Protected,
    Kind::Following,
];
/// Reasons that need a person's attention, although they may end by themselves.
const WARNINGS: [Reason; 11] = [
    Reason::WritesRefused,
    Reason::SettingsDiffer,
    Reason::StartsWithRole,
    Reason::UnknownReplica,
    Reason::StrictRefused,
    Reason::NodeLost,
    Reason::InstanceUnreachable,
    Reason::Crowded,
    Reason::LineFeed,
    Reason::RestartedEmpty,
    Reason::BackupNotRestored,
];

impl Operator {
    /// Creates an Event for each condition whose reason has changed, and for each request whose state has.
    pub(super) async fn notify(&self, group: &RedisGroup, new: &GroupStatus) {
        for request in new.requests.iter().filter(|request| !group.status.requests.contains(request)) {
            let Request { annotation, value, state, message, .. } = request;
            let (reason, note) = (format!("Request{state:?}"), format!("{annotation}={value}: {message}"));
            self.publish(group, &reason, &note, *state == RequestState::Refused).await;
        }
        for condition in &new.conditions {
            if [hazards::CONDITION, FORWARDING].contains(&condition.kind.as_str())
                && group
                    .status
                    .condition(&condition.kind)
                    .is_none_or(|known| known.reason != condition.reason)
            {
                self.publish(group, &condition.reason, &condition.message, condition.has(Status::False))
                    .await;
            }
            let Some(kind) = Kind::parse(&condition.kind) else { continue };
            let is_known = group.status.get(kind).is_some_and(|known| known.reason == condition.reason);
            // Each step has its own Event.
            let cannot_grow = kind == Kind::CanGrow && condition.has(Status::False);
            if (REPORTED.contains(&kind) || cannot_grow) && !is_known {
                let is_stalled = cannot_grow
                    || kind == Kind::Ready && new.get(Kind::Stalled).is_some()
                    || [Kind::BackedUp, Kind::PodsPublished, Kind::Following].contains(&kind)
                        && condition.has(Status::False);
                let is_warning =
                    is_stalled || condition.reason().is_some_and(|reason| WARNINGS.contains(&reason));
                self.publish(group, &condition.reason, &condition.message, is_warning).await;
            }
        }
    }

    pub(super) async fn publish(&self, group: &RedisGroup, reason: &str, message: &str, is_warning: bool) {
        let event = Event {
            type_: if is_warning { EventType::Warning } else { EventType::Normal },
            reason: reason.to_owned(),
            note: Some(cut(message, LONGEST_NOTE).to_owned()),
            action: reason.to_owned(),
            secondary: None,
        };
        // A recorder that is kept would count this as a repetition of the last Event with the reason, and keep its text.
        let reporter =
            Reporter { controller: "vedette.dev/operator".to_owned(), instance: Some(self.identity.clone()) };
        let recorder = Recorder::new(self.client.clone(), reporter);
        // The status or the log has the same text, so a lost Event is only logged.
        let error = match timeout(LIMIT, recorder.publish(&event, &group.object_ref(&()))).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        };
        self.log.line(Level::Verbose, None, &format!("An Event can't be written: {error}"));
    }
}
