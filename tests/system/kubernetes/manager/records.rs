//! The records in SQLite, PostgreSQL and MariaDB: the same scenario for all three, with a real API server.

use std::fs;

use rustix::process::Signal;
use serde_json::{Value, json};
use vedette::config::HistoryPlace;

use super::recorded::Team;
use crate::databases::{Database, Kind};
use crate::k8s::Shared;
use crate::k8s::manager::Manager;
use crate::support::{Port, Process, eventually, poll};

const GUIDE: &str = include_str!("../../../../docs/reference/records.md");
const ODD: &str = "\0🦀 '); DROP TABLE vedette_action; -- \\ $1 ?";

struct Scene<'c> {
    team: Team<'c>,
    database: Database,
    /// The option that names the database.
    option: String,
    manager: Manager,
}

impl Scene<'_> {
    /// Starts a recorder, and waits until it has written all that exists.
    fn record(&self, team: &Team<'_>) -> Process {
        let (namespace, now) = (team.namespace(), jiff::Timestamp::now().as_millisecond());
        let recorder = team.record(&self.option);
        self.expect(&format!("SELECT namespace FROM vedette_recorder WHERE namespace = '{namespace}' AND current_at >= {now}"), &[namespace]);
        recorder
    }

    #[track_caller]
    fn expect(&self, statement: &str, rows: &[&str]) {
        poll(&format!("{statement} gives {rows:?}"), || match self.database.query(statement) {
            Ok(found) if found == rows => Ok(()),
            other => Err(other),
        });
    }

    /// Waits for the actions of a kind, with `is_late` and the actor.
    #[track_caller]
    fn expect_actions(&self, kind: &str, rows: &[&str]) {
        let statement = format!(
            "SELECT summary, is_late, actor FROM vedette_action WHERE kind = '{kind}' ORDER BY happened_at, id"
        );
        self.expect(&statement, rows);
    }

    fn user(&self) -> String {
        format!("system:serviceaccount:{}:ada", self.team.namespace())
    }

    fn get(&self, path: &str) -> Value {
        let (status, body) = self.manager.get(&self.team.viewer, path);
        assert_eq!(status, 200, "{body}");
        body
    }

    fn post(&self, path: &str, body: &Value) {
        let path = format!("namespaces/{}/{path}", self.team.namespace());
        let (status, answer) = self.manager.post(&self.team.editor, &path, body);
        assert!(status < 300, "{answer}");
    }

    /// Changes the group `cache` through the manager.
    fn change(&self, mut change: Value) {
        let group = self.get(&format!("namespaces/{}/groups/cache", self.team.namespace()));
        (change["revision"], change["confirm"]) = (group["row"]["revision"].clone(), "cache".into());
        self.post("groups/cache/changes", &change);
    }

    /// Makes the database unusable, or usable again.
    fn set_usable(&mut self, is_usable: bool) {
        match (self.database.kind, is_usable) {
            (Kind::Sqlite, _) => {
                let statement = format!("UPDATE vedette_form SET form = {}", if is_usable { 1 } else { 2 });
                poll("the form is changed", || self.database.query(&statement));
            }
            (_, true) => self.database.start(),
            (_, false) => self.database.stop(),
        }
    }
}

fn start_manager(team: &Team<'_>, database: &str) -> Manager {
    let port = Port::reserve();
    let command = team.command(&["manager", &format!("--listen=127.0.0.1:{}", port.number()), database]);
    Manager::spawn(None, command, port)
}

fn keeps_records(kind: Kind) {
    let cluster = Shared::get();
    let (team, mut database) = (Team::new(&cluster), Database::granting(kind, ", UPDATE"));
    database.start();
    let option = match database.place("") {
        HistoryPlace::Server(url) => {
            fs::write(database.path("url"), url.with_password().as_str()).unwrap();
            format!("--database-url-file={}", database.path("url").display())
        }
        HistoryPlace::Sqlite(path) | HistoryPlace::UrlFile(path) => format!("--database={}", path.display()),
    };
    let mut scene = Scene { manager: start_manager(&team, &option), team, database, option };

    let mut recorder = scene.record(&scene.team);
    let uid = groups_and_instances_are_recorded(&scene);
    backups_are_recorded(&scene, &uid);
    changes_wait_for_the_database(&mut scene);
    recorder.signal(Signal::TERM);
    assert!(recorder.wait().success());
    let _recorder = a_new_recorder_catches_up(&scene);
    each_user_sees_the_own_namespace(&scene, &Team::new(&cluster));
    two_managers_record_each_change_once_and_one_may_die(&mut scene);
    the_guide_is_true(&scene);
    assert!(!scene.team.log().contains("secret"), "{}", scene.team.log());
}

fn groups_and_instances_are_recorded(scene: &Scene<'_>) -> String {
    let (team, user) = (&scene.team, scene.user());
    let container = json!({"name": "redis", "env": [{"name": "KEY", "value": "s3cr3t"}]});
    let template = json!({"spec": {"containers": [container], "priorityClassName": ODD}});
    scene.post("groups", &json!({"name": "cache", "spec": {"replicas": 2, "template": template}}));
    scene.expect_actions("created", &[&format!("Created the group|0|{user}")]);
    let spec: Value =
        serde_json::from_str(&scene.database.query("SELECT spec FROM vedette_group").unwrap()[0]).unwrap();
    assert_eq!(spec["template"]["spec"]["priorityClassName"], ODD.replace('\0', "\u{fffd}"));
    assert_eq!(spec["template"]["spec"]["containers"][0]["env"][0]["value"], "(hidden)");

    scene.change(json!({"action": "edit", "patch": {"replicas": 3}}));
    team.patch("cache", "helm", json!({"spec": {"users": [{"name": "app"}]}}));
    let changed = [&format!("Changed replicas from 2 to 3|0|{user}"), "Changed users|0|helm"];
    scene.expect_actions("changed", &changed);
    scene.change(json!({"action": "new-password"}));
    team.patch(
        "cache",
        "kubectl-annotate",
        json!({"metadata": {"annotations": {"vedette.dev/switchover": "cache-0/1"}}}),
    );
    let requests = [
        &format!("Requested a new password|0|{user}"),
        "Requested a switchover away from 'cache-0'|0|kubectl-annotate",
    ];
    scene.expect_actions("request", &requests);

    team.add_pod("cache", "cache-0", "10.1.0.7");
    team.add_pod("cache", "cache-1", "10.1.0.8");
    let instances =
        json!([{"name": "cache-0", "node": "node-1", "zone": "north", "version": "Valkey 9.0.1"}]);
    team.set_status("RedisGroup", "cache", json!({"primary": "cache-0", "instances": instances}));
    let pods = "SELECT name, node, zone, address, version FROM vedette_instance ORDER BY name";
    let rows = ["cache-0|node-1|north|10.1.0.7|Valkey 9.0.1", "cache-1|node-1|-|10.1.0.8|-"];
    scene.expect(pods, &rows);
    let restored = json!({
        "type": "Restored", "status": "True", "reason": "Restored", "message": "The data came from 'old'",
        "lastTransitionTime": jiff::Timestamp::now().to_string(),
    });
    team.set_status(
        "RedisGroup",
        "cache",
        json!({"primary": "cache-1", "instances": [], "conditions": [restored]}),
    );
    team.delete("Pod", "cache-0");
    scene.expect_actions("failover", &["The primary changed from 'cache-0' to 'cache-1'|0|-"]);
    scene.expect_actions("restore", &["The data came from 'old'|0|-"]);
    scene.expect("SELECT name, is_late FROM vedette_instance WHERE ended_at >= started_at", &["cache-0|0"]);
    scene.expect(pods, &rows);
    scene.database.query("SELECT uid FROM vedette_group").unwrap().remove(0)
}

fn backups_are_recorded(scene: &Scene<'_>, owner: &str) {
    let end = |name: &str, status: Value| {
        scene.team.apply("RedisBackup", name, json!({"group": "cache"}));
        scene.team.set_status("RedisBackup", name, status);
    };
    let store = |name: &str, oldest: &str, deleted: &[&str]| {
        let snapshot = json!({
            "name": name, "time": jiff::Timestamp::now().to_string(), "keys": 7, "bytes": 5_000_000_000_i64, "sha256": "ab12",
            "destination": {"claimName": "store"}, "owner": owner, "oldest": oldest, "deleted": deleted,
        });
        end(name, json!({"phase": "Complete", "snapshot": snapshot}));
    };
    let kept = "SELECT name FROM vedette_backup WHERE pruned_at IS NULL ORDER BY name";
    for name in ["s1", "s2", "s3"] {
        store(name, "s1", &[]);
    }
    // Its snapshot stays in the store.
    scene.team.delete("RedisBackup", "s1");
    store("s4", "s1", &["s2"]);
    scene.expect(kept, &["s1", "s3", "s4"]);
    store("s5", "s4", &[]);
    scene.expect(kept, &["s4", "s5"]);
    end(
        "bad",
        json!({"phase": "Failed", "message": format!("{ODD} s3://key:s3cr3t@bucket {}", "é".repeat(40_000))}),
    );
    let failed = poll("the failure is recorded", || {
        let page = scene.get("activity?kind=backup");
        page["entries"]
            .as_array()
            .unwrap()
            .iter()
            .find(|entry| entry["tone"] == "failure")
            .cloned()
            .ok_or(page)
    });
    let summary = failed["summary"].as_str().unwrap();
    assert!(
        summary.contains(&ODD[1..]) && summary.ends_with("é...") && !summary.contains("s3cr3t"),
        "{summary}"
    );
    let newest = &scene.get("records/backups?limit=1")["backups"][0];
    let fields =
        ["name", "place", "bytes", "keys", "checksum", "pruned"].map(|field| newest[field].to_string());
    assert_eq!(fields.join(" "), r#""s5" "claim store" 5000000000 7 "ab12" null"#);
}

fn changes_wait_for_the_database(scene: &mut Scene<'_>) {
    let failures = |team: &Team<'_>| team.log().matches("Failed to write").count();
    let earlier = failures(&scene.team);
    scene.set_usable(false);
    scene.team.patch("cache", "flux", json!({"spec": {"replicas": 4}}));
    scene.change(json!({"action": "edit", "patch": {"replicas": 5}}));
    scene.team.account.admin().apply(json!({
        "apiVersion": "events.k8s.io/v1", "kind": "Event", "type": "Normal", "reason": "PrimaryChanged", "action": "a",
        "metadata": {"name": "one", "namespace": scene.team.namespace()}, "note": "'cache-1' is the primary",
        "regarding": {"kind": "Service", "name": "cache", "namespace": scene.team.namespace()},
        "eventTime": format!("{:.6}", jiff::Timestamp::now()),
        "reportingController": "vedette.dev/vedette", "reportingInstance": "vedette-0",
    }));
    eventually("the recorder reports the outage", || failures(&scene.team) > earlier);
    let page = poll("the Event is shown", || {
        let page = scene.get("activity");
        if page.to_string().contains("'cache-1' is the primary") { Ok(page) } else { Err(page) }
    });
    assert_eq!(page["source"], "objects");
    assert!(page["problem"].as_str().unwrap().starts_with("The records can't be read: "), "{page}");
    let kinds: Vec<&Value> = page["entries"].as_array().unwrap().iter().map(|entry| &entry["kind"]).collect();
    for kind in ["created", "changed", "failover", "backup", "restore"] {
        assert!(kinds.contains(&&json!(kind)), "{kind}: {page}");
    }
    assert_eq!(paged(scene, "activity", "entries"), page["entries"]);
    assert!(scene.get("records/instances")["problem"].is_string());
    scene.set_usable(true);
    let statement = "SELECT summary, is_late, actor FROM vedette_action WHERE diff LIKE '%replicas: 4%' ORDER BY happened_at, id";
    scene.expect(
        statement,
        &["Changed replicas from 3 to 4|0|flux", &format!("Changed replicas from 4 to 5|0|{}", scene.user())],
    );
}

fn a_new_recorder_catches_up(scene: &Scene<'_>) -> Process {
    let team = &scene.team;
    team.apply("RedisGroup", "old", json!({}));
    drop(scene.record(team));
    team.patch("cache", "flux", json!({"spec": {"replicas": 6}}));
    scene.change(json!({"action": "edit", "patch": {"replicas": 7}}));
    team.delete("RedisGroup", "old");
    team.delete("Pod", "cache-1");
    let recorder = scene.record(team);
    let several = "Several changes weren't recorded one by one. Together they changed replicas from 5 to 7|-";
    scene.expect(
        "SELECT summary, actor FROM vedette_action WHERE is_late = 1 ORDER BY kind",
        &[several, "Deleted the group|-"],
    );
    scene.expect("SELECT name FROM vedette_instance WHERE is_late = 1 AND ended_at > 0", &["cache-1"]);
    recorder
}

/// All pages of two rows.
fn paged(scene: &Scene<'_>, path: &str, field: &str) -> Value {
    let (mut rows, mut cursor) = (Vec::new(), Some(String::new()));
    while let Some(before) = cursor {
        let page = scene.get(&format!("{path}?limit=2&before={before}"));
        rows.extend(page[field].as_array().unwrap().clone());
        cursor = page["cursor"].as_str().map(str::to_owned);
        assert!(rows.len() < 100, "the pages don't end");
    }
    rows.into()
}

fn each_user_sees_the_own_namespace(scene: &Scene<'_>, others: &Team<'_>) {
    let (own, other) = (scene.team.namespace(), others.namespace());
    others.apply("RedisGroup", "bank", json!({}));
    let _recorder = scene.record(others);
    scene.expect(
        "SELECT group_name FROM vedette_group WHERE deleted_at IS NULL ORDER BY group_name",
        &["bank", "cache"],
    );
    for (path, field, count) in
        [("activity", "entries", 1), ("records/instances", "instances", 0), ("records/backups", "backups", 0)]
    {
        let page = scene.get(&format!("{path}?namespaces={other}"));
        let rows = page[field].as_array().unwrap();
        assert!(rows.len() > 1 && rows.iter().all(|row| row["namespace"] == own), "{page}");
        assert_eq!(paged(scene, path, field), page[field]);
        let (_, page) = scene.manager.get(&others.viewer, &format!("{path}?namespaces={own}"));
        assert_eq!(page[field].as_array().unwrap().len(), count, "{page}");
        assert_eq!(scene.manager.get(&others.viewer, &format!("{path}?namespace={own}")).0, 403);
        assert_eq!(scene.manager.get("wrong", path).0, 401);
        for wrong in ["before=1", "before=1/%00", "limit=0", "limit=201"] {
            assert_eq!(scene.manager.get(&others.viewer, &format!("{path}?{wrong}")).0, 400, "{wrong}");
        }
    }
    let page = scene.get("activity?group=old&kind=deleted");
    assert_eq!((&page["source"], &page["problem"]), (&json!("records"), &Value::Null));
    let [entry] = &page["entries"].as_array().unwrap()[..] else { panic!("{page}") };
    assert!(
        entry["is_deleted"] == true && entry["summary"].as_str().unwrap().contains("unknown time"),
        "{entry}"
    );
    assert_eq!(scene.get("activity?group=cache")["entries"][0]["is_deleted"], false);
}

/// As in the chart, each manager has a recorder beside it.
fn two_managers_record_each_change_once_and_one_may_die(scene: &mut Scene<'_>) {
    let writers = || scene.team.log().matches("The records are written").count();
    let earlier = writers();
    let mut doomed = Some((scene.team.record(&scene.option), start_manager(&scene.team, &scene.option)));
    eventually("both write", || writers() > earlier);
    for number in 1..=12 {
        if let Some((_, manager)) = &mut doomed {
            std::mem::swap(&mut scene.manager, manager);
        }
        scene.change(json!({"action": "edit", "patch": {"config": {"maxclients": 1000 + number}}}));
        let size =
            json!({"lastStep": format!("Step {number}"), "lastStepAt": jiff::Timestamp::now().to_string()});
        scene.team.set_status("RedisGroup", "cache", json!({"size": size}));
        // SIGKILL for a recorder with changes in its queue, and for its manager.
        doomed.take_if(|_| number == 8);
        // A recorder that lists the group only now would join this change and the next.
        if number < 8 {
            let step = format!("Step {number}");
            scene.expect(&format!("SELECT summary FROM vedette_action WHERE summary = '{step}'"), &[&step]);
        }
    }
    scene.change(json!({"action": "delete"}));
    scene.expect("SELECT group_name FROM vedette_group WHERE deleted_at IS NULL", &["bank"]);
    scene.expect(
        "SELECT actor FROM vedette_action WHERE diff LIKE '%maxclients%'",
        &[scene.user().as_str(); 12],
    );
    let page = scene.get("activity?kind=event");
    let steps = page["entries"].as_array().unwrap().iter().map(|entry| entry["summary"].as_str().unwrap());
    assert!(
        steps.rev().eq((1..=12).map(|number| format!("Step {number}"))) && page["problem"].is_null(),
        "{page}"
    );
    scene.expect(
        "SELECT group_name, actor FROM vedette_action WHERE kind = 'deleted' ORDER BY group_name",
        &[&format!("cache|{}", scene.user()), "old|-"],
    );
}

/// Its queries find rows, and its tables name the columns that exist.
fn the_guide_is_true(scene: &Scene<'_>) {
    let queries: Vec<&str> =
        GUIDE.split("```sql\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    assert_eq!(queries.len(), 3);
    for query in queries {
        assert!(!scene.database.query(query).unwrap().is_empty(), "{query}");
    }
    for (number, section) in GUIDE.split("\n### `").skip(1).enumerate() {
        let (table, section) = section.split_once('`').unwrap();
        let cells = section
            .split("\n## ")
            .next()
            .unwrap()
            .lines()
            .filter_map(|line| line.strip_prefix("| `")?.split('|').next());
        let mut columns = cells.map(|cell| cell.replace('`', "")).collect::<Vec<_>>().join(", ");
        columns += if number < 4 { ", namespace, group_name" } else { "" };
        let read = |columns: &str| scene.database.query(&format!("SELECT {columns} FROM {table}")).unwrap();
        assert!(!read("*").concat().contains("s3cr3t"), "{table}");
        if let Some(row) = read("*").iter().find(|row| !row.contains('\n')) {
            assert_eq!(row.split('|').count(), columns.split(',').count(), "{table}");
        }
        assert!(!read(&columns).is_empty(), "{table}");
    }
}

#[test]
fn sqlite_keeps_records() {
    keeps_records(Kind::Sqlite);
}

#[test]
fn postgresql_keeps_records() {
    keeps_records(Kind::Postgres);
}

#[test]
fn mariadb_keeps_records() {
    keeps_records(Kind::MariaDb);
}
