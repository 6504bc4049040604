//! Builds Kubernetes Events. Repetitions of an Event are counted in a series.

use std::collections::VecDeque;
use std::time::Duration;

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::events::v1::{Event, EventSeries};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};

use crate::types::objects;
use crate::types::text::cut;
use crate::types::time::Time;

/// An Event that is repeated within this time is counted.
const SAME_FOR: Duration = Duration::from_secs(600);
/// Maximum number of different Events that are remembered. The oldest is dropped first.
const REMEMBERED: usize = 128;
/// Longest note that the API server accepts, in bytes.
const LONGEST_NOTE: usize = 1024;
/// Longest name of the reporting instance.
const LONGEST_INSTANCE: usize = 128;
/// Longest part of the object's name in an Event's name.
const LONGEST_HEAD: usize = 200;
/// The reporting controller.
const CONTROLLER: &str = "vedette.dev/vedette";

/// What to send for an Event.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Notice {
    /// Create this Event.
    New(Box<Event>),
    /// Update the series of the Event with this name.
    Repeat(String, EventSeries),
}

/// The Events that were sent last.
#[derive(Debug, Default)]
pub(crate) struct Notices {
    sent: VecDeque<SentEvent>,
}

#[derive(Debug)]
struct SentEvent {
    event: objects::Event,
    name: String,
    count: i32,
    last: Time,
}

/// What the API server needs besides the Event itself.
#[derive(Clone, Debug)]
pub(crate) struct EventContext<'a> {
    pub(crate) namespace: &'a str,
    pub(crate) member: &'a str,
    /// The uid of the object that the Event is about, if known.
    pub(crate) uid: Option<String>,
    pub(crate) now: Time,
    /// The time of day, for display only.
    pub(crate) date: MicroTime,
    /// A random number that makes the Event's name unique.
    pub(crate) chance: u64,
}

impl Notices {
    /// Decides whether to create an Event or to count a repetition.
    pub(crate) fn notice(&mut self, event: objects::Event, context: EventContext<'_>) -> Notice {
        let now = context.now;
        self.sent.retain(|known| now.since(known.last) < SAME_FOR);
        if let Some(known) = self.sent.iter_mut().find(|known| known.event == event) {
            known.count = known.count.saturating_add(1);
            known.last = now;
            let series = EventSeries { count: known.count, last_observed_time: context.date };
            return Notice::Repeat(known.name.clone(), series);
        }
        let made = make(&event, context);
        if self.sent.len() == REMEMBERED {
            self.sent.pop_front();
        }
        let name = made.metadata.name.clone().unwrap_or_default();
        self.sent.push_back(SentEvent { event, name, count: 1, last: now });
        Notice::New(Box::new(made))
    }

    /// The Event with this name doesn't exist on the API server. The next one is created.
    pub(crate) fn forget(&mut self, name: &str) {
        self.sent.retain(|known| known.name != name);
    }
}

fn make(event: &objects::Event, context: EventContext<'_>) -> Event {
    let (kind, api_version, name, uid) = match &event.regarding {
        objects::Regarding::Service(name) => ("Service", "v1", name, context.uid),
        objects::Regarding::Pod(name, uid) => ("Pod", "v1", name, Some(uid.as_str().to_owned())),
        objects::Regarding::Lease(name) => ("Lease", "coordination.k8s.io/v1", name, context.uid),
    };
    let head = cut(name, LONGEST_HEAD).trim_end_matches(['-', '.']);
    Event {
        metadata: ObjectMeta {
            name: Some(format!("{head}.{:016x}", context.chance)),
            namespace: Some(context.namespace.to_owned()),
            ..ObjectMeta::default()
        },
        event_time: Some(context.date),
        action: Some(event.reason.to_owned()),
        reason: Some(event.reason.to_owned()),
        note: Some(cut(&event.note, LONGEST_NOTE).to_owned()),
        type_: Some(if event.warning { "Warning" } else { "Normal" }.to_owned()),
        regarding: Some(ObjectReference {
            kind: Some(kind.to_owned()),
            api_version: Some(api_version.to_owned()),
            name: Some(name.clone()),
            namespace: Some(context.namespace.to_owned()),
            uid,
            ..ObjectReference::default()
        }),
        reporting_controller: Some(CONTROLLER.to_owned()),
        reporting_instance: Some(cut(context.member, LONGEST_INSTANCE).to_owned()),
        ..Event::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(note: &str) -> objects::Event {
        objects::Event {
            regarding: objects::Regarding::Service("redis".to_owned()),
            warning: true,
            reason: "ServiceEdited",
            note: note.to_owned(),
        }
    }

    fn context(chance: u64, seconds: u64) -> EventContext<'static> {
        let date = serde_json::from_str("\"2026-01-02T03:04:05.000006Z\"").unwrap();
        let now = Time::from_micros(seconds * 1_000_000);
        EventContext { namespace: "db", member: "vedette-0", uid: Some("u".to_owned()), now, date, chance }
    }

    fn count(notice: &Notice) -> i32 {
        match notice {
            Notice::New(_) => 1,
            Notice::Repeat(_, series) => series.count,
        }
    }

    #[test]
    fn repetitions_are_counted_for_ten_minutes() {
        let mut notices = Notices::default();
        let first = notices.notice(event("a"), context(1, 0));
        let Notice::New(made) = &first else { panic!("{first:?}") };
        let name = made.metadata.name.clone().unwrap();
        assert_eq!(name, "redis.0000000000000001");
        let again = notices.notice(event("a"), context(2, 1));
        assert!(matches!(&again, Notice::Repeat(known, series) if *known == name && series.count == 2));
        assert_eq!(count(&notices.notice(event("b"), context(3, 2))), 1, "another text makes another Event");
        assert_eq!(count(&notices.notice(event("a"), context(4, 600))), 3);
        assert_eq!(count(&notices.notice(event("a"), context(5, 1200))), 1);
        notices.forget("redis.0000000000000005");
        assert_eq!(count(&notices.notice(event("a"), context(6, 1201))), 1, "the API server has deleted it");
    }

    #[test]
    fn the_number_of_remembered_events_is_limited() {
        let mut notices = Notices::default();
        for number in 0..1000 {
            notices.notice(event(&number.to_string()), context(number, 0));
        }
        assert_eq!(notices.sent.len(), REMEMBERED);
    }

    #[test]
    fn texts_are_cut_to_the_limits_of_the_api_server() {
        let long = objects::Event {
            regarding: objects::Regarding::Pod("a".repeat(253), "u".into()),
            note: "é".repeat(800),
            ..event("")
        };
        let Notice::New(made) = Notices::default().notice(long, context(1, 0)) else { panic!("a new one") };
        assert_eq!(made.note.unwrap().len(), 1024);
        assert!(made.metadata.name.unwrap().len() <= 253);
        assert_eq!(made.regarding.unwrap().uid.as_deref(), Some("u"));
    }
}
