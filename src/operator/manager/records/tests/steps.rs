//! The steps of `spec.autoscale`, with and without a database.

use serde_json::{Value, json};
use tempfile::TempDir;

use super::super::{ActionRow, Filter, Kind, Timeline};
use super::{CREATED, Recorder, group, time, typed};

const HOUR: i64 = 3_600_000;
const GROWN: &str = "Memory of 'a' raised from 1Gi to 1536Mi: its data used 83 % of maxmemory.";
const BACK: &str = "Memory of 'a' is 1Gi again: no node has room.";

fn after_step(hour: i64, sentence: &str) -> Value {
    let mut object = group("a", 1, json!({}));
    object["metadata"]["resourceVersion"] = (10 + hour).to_string().into();
    object["status"] = json!({"size": {"lastStep": sentence, "lastStepAt": time(CREATED + hour * HOUR)}});
    object
}

fn steps(rows: &[ActionRow]) -> Vec<(i64, &str)> {
    let steps = rows.iter().filter(|row| row.kind == Kind::Event);
    steps.map(|row| ((row.happened_at - CREATED) / HOUR, row.summary.as_str())).collect()
}

#[tokio::test]
async fn each_recorder_finds_each_step_and_it_has_one_row() {
    let folder = TempDir::new().unwrap();
    let expected = [(1, GROWN), (2, BACK), (3, GROWN)];
    for _ in 0..2 {
        let mut recorder = Recorder::start(&folder, "").await;
        recorder.list(&[&after_step(-1, "A step of an earlier group")], CREATED);
        for (hour, sentence) in expected {
            recorder.apply(&after_step(hour, sentence), CREATED + hour * HOUR);
        }
        recorder.write(CREATED).await;
        assert_eq!(steps(&recorder.rows().await), expected);
    }
}

#[test]
fn without_records_the_last_step_is_shown_once_and_outlasts_its_event() {
    let events = [(1, "Grown", GROWN), (2, "GrowthTakenBack", BACK), (3, "Grown", GROWN)];
    let all = [(3, GROWN), (2, BACK), (1, GROWN)];
    for (events, expected) in [(&events[..], &all[..]), (&events[..2], &all[..]), (&[][..], &all[..1])] {
        let mut timeline = Timeline::default();
        timeline.add_group(&typed(&after_step(3, GROWN)));
        for (hour, reason, note) in events {
            let event = json!({
                "metadata": {"namespace": "shop", "uid": hour.to_string()}, "reason": reason, "note": note,
                "regarding": {"kind": "RedisGroup", "name": "a", "uid": "a"}, "eventTime": time(CREATED + hour * HOUR + 700),
            });
            timeline.add_event(&serde_json::from_value(event).unwrap());
        }
        let (page, _) = timeline.page(&Filter { limit: 9, ..Filter::default() }, String::new());
        assert_eq!(steps(&page.rows), expected);
    }
}
