//! A full queue, a second recorder, old rows, and a reader without a writer.

use kube::runtime::watcher::Event;
use serde_json::json;
use tempfile::TempDir;

use super::super::reader::staleness;
use super::super::rows::RecorderRow;
use super::super::world::World;
use super::super::writer::Health;
use super::super::{ActionRow, Filter, Kind, Records};
use super::{CREATED, Recorder, group, typed};
use crate::sql::{self, Mode, Place};

const DAY: i64 = 86_400_000;

async fn timeline(recorder: &Recorder) -> Vec<String> {
    let line = |row: ActionRow| {
        format!("{} {}{}", row.group_name, row.summary, if row.is_late { " (late)" } else { "" })
    };
    recorder.rows::<ActionRow>().await.into_iter().filter(|row| row.kind != Kind::Created).map(line).collect()
}

#[tokio::test]
async fn after_a_full_queue_the_rows_catch_up() {
    let folder = TempDir::new().unwrap();
    let mut recorder = Recorder::start(&folder, "").await;
    // Room for three items.
    recorder.world = World::new(7500);
    let version = |number| group("a", number, json!({"replicas": number}));
    let other = group("b", 1, json!({}));
    recorder.list(&[&version(1), &other], CREATED);
    assert_eq!(recorder.write(CREATED).await, 0);
    for number in 2..=7 {
        recorder.apply(&version(number), CREATED + number);
    }
    recorder.world.on_group(Event::Delete(typed(&other)), CREATED + 8);
    assert!(!recorder.world.is_current_after(3));
    assert_eq!(recorder.write(CREATED + 9).await, 4);
    recorder.apply(&version(8), CREATED + 10);
    recorder.write(CREATED + 10).await;
    let expected = [
        "a Changed replicas from 1 to 2",
        "a Changed replicas from 2 to 3",
        "a Changed replicas from 3 to 4",
        "a Several changes weren't recorded one by one. Together they changed replicas from 4 to 7 (late)",
        "b Deleted the group (late)",
        "a Changed replicas from 7 to 8",
    ];
    assert_eq!(timeline(&recorder).await, expected);
}

#[tokio::test]
async fn a_recorder_that_is_behind_undoes_nothing() {
    let folder = TempDir::new().unwrap();
    let (mut quick, mut slow) = (Recorder::start(&folder, "").await, Recorder::start(&folder, "").await);
    let version = |number| group("a", number, json!({"replicas": number}));
    for recorder in [&mut quick, &mut slow] {
        recorder.list(&[&version(1)], CREATED);
        recorder.apply(&version(2), CREATED + 2);
        recorder.apply(&group("b", 1, json!({})), CREATED + 3);
        recorder.world.on_group(Event::Delete(typed(&version(2))), CREATED + 4);
        recorder.write(CREATED + DAY).await;
    }
    let mut elsewhere = Recorder::start(&folder, "other").await;
    elsewhere.list(&[], CREATED + DAY);
    elsewhere.write(CREATED + DAY).await;
    elsewhere.writer.remove_old(CREATED + 500 * DAY, 0).await.unwrap();
    assert_eq!(timeline(&quick).await, ["a Changed replicas from 1 to 2", "a Deleted the group"]);

    // The Kubernetes cluster is restored from a backup.
    quick.list(&[&version(1), &group("b", 1, json!({}))], CREATED + DAY);
    quick.write(CREATED + DAY).await;
    let (page, existing) = quick.records.actions(&Filter { limit: 9, ..Filter::default() }, 0).await.unwrap();
    assert!(existing.len() == 2 && page.rows.iter().all(|row| row.kind != Kind::Deleted), "{page:?}");
}

#[tokio::test]
async fn a_failing_recorder_is_reported_only_if_no_other_works() {
    let folder = TempDir::new().unwrap();
    let mut recorders = [Recorder::start(&folder, "").await, Recorder::start(&folder, "").await];
    for (second, index, works, is_reported) in [
        (0, 0, true, false),
        (1, 0, false, true),
        (2, 1, true, false),
        (3, 0, false, false),
        (40, 0, false, true),
    ] {
        let (now, Recorder { writer, records, .. }) = (CREATED + second * 1000, &mut recorders[index]);
        let health =
            Health { now, current_at: works.then_some(now), problem: (!works).then(|| "Cut off".to_owned()) };
        writer.write(&[], health).await.unwrap();
        let page = records.page::<ActionRow>(&Filter::default(), now).await.unwrap();
        assert_eq!(page.problem.is_some(), is_reported, "after {second} s");
    }
}

#[tokio::test]
async fn old_and_surplus_rows_go_and_those_of_existing_groups_stay() {
    let folder = TempDir::new().unwrap();
    let mut recorder = Recorder::start(&folder, "").await;
    for number in 1..=5 {
        recorder.apply(&group("a", number, json!({"replicas": number})), CREATED + number * DAY);
    }
    recorder.write(CREATED).await;
    recorder.writer.remove_old(CREATED + 403 * DAY, 100).await.unwrap();
    assert_eq!(recorder.rows::<ActionRow>().await.len(), 3);
    recorder.writer.remove_old(CREATED, 1).await.unwrap();
    assert_eq!(timeline(&recorder).await, ["a Changed replicas from 4 to 5"]);
    recorder.writer.remove_old(CREATED + 900 * DAY, 0).await.unwrap();
    assert_eq!(recorder.records.namespaces().await.unwrap(), ["shop"]);
}

#[tokio::test]
async fn a_reader_creates_nothing_and_waits_for_no_writer() {
    let folder = TempDir::new().unwrap();
    let place = Place::Sqlite(folder.path().join("records"));
    let records = Records::new(place.clone());
    let files = || std::fs::read_dir(folder.path()).unwrap().count();
    let read =
        async || records.page::<ActionRow>(&Filter::default(), 0).await.map_err(|error| error.to_string());
    assert!(read().await.unwrap_err().contains("doesn't exist"));
    assert_eq!(files(), 0);

    let mut writer = sql::connect(&place, Mode::Write).await.unwrap();
    writer.run("PRAGMA journal_mode = WAL").await.unwrap();
    super::super::tables::create(&mut writer).await.unwrap();
    writer.run("BEGIN EXCLUSIVE").await.unwrap();
    writer.run("UPDATE vedette_form SET form = 2").await.unwrap();
    read().await.unwrap();
    writer.run("COMMIT").await.unwrap();
    assert!(super::super::tables::create(&mut writer).await.unwrap_err().to_string().contains("the form 2"));
    writer.close().await.unwrap();
    assert_eq!(files(), 1);
    assert!(read().await.unwrap_err().contains("the form 2"));
    assert_eq!(files(), 1);
}

#[test]
fn stale_records_say_so() {
    let beat = |namespace: &str, at| RecorderRow {
        namespace: namespace.to_owned(),
        current_at: Some(at),
        problem: None,
    };
    let beats = [beat("", CREATED - DAY), beat("shop", CREATED)];
    let of = |beats: &[RecorderRow], namespace: &str| {
        staleness(beats, Some(&[namespace.to_owned()]), CREATED + 5000)
    };
    assert_eq!(of(&beats, "shop"), None);
    assert!(of(&beats, "bank").unwrap().contains("complete only until 2027-01-14 08:00:00 UTC"));
    assert!(of(&beats[1..], "bank").unwrap().contains("No recorder watches the namespace 'bank'"));
    assert!(staleness(&beats[1..], None, CREATED).is_some());
    let failing = RecorderRow { problem: Some("Forbidden".to_owned()), ..beat("", CREATED) };
    assert!(of(&[failing], "shop").unwrap().ends_with("Forbidden."));
}
