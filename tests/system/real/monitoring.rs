//! A real Prometheus scrapes a daemon during a failover. Every query of the dashboard must return data, and the
//! expected alerts must fire.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use crate::support::group::NAME;
use crate::support::{Port, Process, Program, Spec, eventually, external};

/// Debian's Alertmanager reads its templates from this folder only.
const ALERTMANAGER: &str = "mount -t tmpfs tmpfs /usr/share && cp -r \"$0/usr/share/prometheus\" /usr/share && \
                            exec prometheus-alertmanager \"$@\"";

struct Prometheus {
    port: Port,
    _process: Process,
    _folder: TempDir,
}

impl Prometheus {
    /// Scrapes one daemon and its data nodes, with the alert rules of this project.
    fn start(daemon: u16) -> Self {
        let (port, folder) = (Port::reserve(), TempDir::with_prefix("vedette-prometheus").unwrap());
        let rules = Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy/alerts.yml");
        let config = format!(
            "global: {{scrape_interval: 500ms, evaluation_interval: 500ms}}\nrule_files: [{}]\n\
             scrape_configs:\n- {{job_name: vedette, honor_labels: true, params: {{nodes: [all]}}, \
             static_configs: [{{targets: ['127.0.0.1:{daemon}']}}]}}\n",
            rules.display()
        );
        let file = folder.path().join("prometheus.yml");
        fs::write(&file, config).unwrap();
        let mut command = Command::new("prometheus");
        command.arg("--config.file").arg(file).arg("--storage.tsdb.path").arg(folder.path().join("data"));
        command.arg(format!("--web.listen-address=127.0.0.1:{}", port.number()));
        let process = Process::spawn("prometheus", command, folder.path());
        Self { port, _process: process, _folder: folder }
    }

    /// The result of a query. Empty while Prometheus starts.
    #[track_caller]
    fn query(&self, query: &str) -> Vec<Value> {
        let url = format!("http://127.0.0.1:{}/api/v1/query", self.port.number());
        let parameter = format!("query={query}");
        let mut answer = get(&url, &["--data-urlencode", &parameter]);
        if answer.is_null() {
            return Vec::new();
        }
        assert_eq!(answer["status"], "success", "{query}: {answer}");
        serde_json::from_value(answer["data"]["result"].take()).unwrap()
    }

    fn alerts(&self, state: &str) -> Vec<String> {
        let series = self.query(&format!("ALERTS{{alertstate='{state}'}}"));
        series.iter().map(|alert| alert["metric"]["alertname"].as_str().unwrap().to_owned()).collect()
    }
}

/// What curl gets from an address. Null while nothing answers.
fn get(url: &str, more: &[&str]) -> Value {
    let output = Command::new("curl").args(["-sG", url]).args(more).output().unwrap();
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

#[test]
fn every_query_of_the_dashboard_answers_and_the_alerts_name_a_failover() {
    let (admin, receiver) = (Port::reserve(), Port::reserve());
    let folder = TempDir::with_prefix("vedette-alerts").unwrap();
    let (config, url) = (folder.path().join("alertmanager.yml"), folder.path().join("url"));
    fs::write(&config, "{route: {receiver: nobody}, receivers: [{name: nobody}]}").unwrap();
    fs::write(&url, format!("http://127.0.0.1:{}\n", receiver.number())).unwrap();
    let head = vec![
        format!("vedette admin 127.0.0.1:{}", admin.number()),
        // Nothing listens there.
        "vedette history postgres://me:secret@127.0.0.1:1/vedette".to_owned(),
        format!("vedette notify-file alertmanager {}", url.display()),
    ];
    // A single daemon, so that it leads every failover.
    let mut group = Spec { programs: vec![Program::subject()], quorum: 1, head, ..Spec::default() }.start();
    let prometheus = Prometheus::start(admin.number());
    eventually("some scrapes of a healthy group", || {
        let counted = prometheus.query("min(count_over_time(vedette_failovers_total[1m])) >= 4");
        !counted.is_empty() && !prometheus.query("redis_up == 1").is_empty()
    });
    assert_eq!(prometheus.alerts("firing"), [""; 0]);

    group.fail_over();
    eventually("the failover is reported", || prometheus.alerts("firing") == ["VedetteFailover"]);
    eventually("the alert about the unsaved history is pending", || {
        prometheus.alerts("pending").iter().any(|name| name == "VedetteHistoryNotSaved")
    });
    // Alertmanager starts late, so the message is sent again.
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", ALERTMANAGER]).arg(external("servers"));
    command.arg("--config.file").arg(config).arg("--storage.path").arg(folder.path());
    command
        .arg(format!("--web.listen-address=127.0.0.1:{}", receiver.number()))
        .arg("--cluster.listen-address=");
    let _alertmanager = Process::spawn("alertmanager", command, folder.path());
    let alerts = format!("http://127.0.0.1:{}/api/v2/alerts", receiver.number());
    let is_firing = |wanted: &[&str]| {
        let alerts = get(&alerts, &[]);
        let names: Vec<&Value> =
            alerts.as_array().into_iter().flatten().map(|alert| &alert["labels"]["alertname"]).collect();
        names.len() == wanted.len() && wanted.iter().all(|wanted| names.iter().any(|name| *name == wanted))
    };
    eventually("Alertmanager has the failover, and no failure", || is_firing(&["VedetteFailover"]));

    let log = group.sentinels[0].log();
    assert_eq!(log.matches("failed to send a message").count(), 1, "{log}");
    assert_eq!(log.matches("failed to use the history 'postgres://127.0.0.1:1/vedette'").count(), 1, "{log}");
    assert!(!log.contains("secret"), "{log}");

    let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy/grafana.json")).unwrap();
    let dashboard: Value = serde_json::from_str(&text).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let targets = panels.filter_map(|panel| panel["targets"].as_array()).flatten();
    for query in targets.map(|target| target["expr"].as_str().unwrap()) {
        let plain = query.replace("$group", ".*").replace("$phase", ".*").replace("$__rate_interval", "1m");
        assert!(!plain.contains('$'), "{plain}");
        // This daemon doesn't run on Kubernetes.
        let query = if query.contains("vedette_kubernetes_") { format!("absent({plain})") } else { plain };
        // After a scrape that took too long, there is no answer until the next one.
        eventually(&query, || !prometheus.query(&query).is_empty());
    }
    for variable in dashboard["templating"]["list"].as_array().unwrap() {
        let Some(query) = variable["query"]["query"].as_str() else { continue };
        let (metric, label) = query.strip_prefix("label_values(").unwrap().split_once(", ").unwrap();
        let label = label.trim_end_matches(')');
        let query = format!("group by ({label}) ({metric}{{{label}!=''}})");
        eventually(&query, || !prometheus.query(&query).is_empty());
    }

    group.sentinels[0].call(&["SENTINEL", "SET", NAME, "quorum", "2"]);
    eventually("Alertmanager has the lost quorum", || is_firing(&["VedetteFailover", "VedetteQuorumLost"]));
    group.sentinels[0].call(&["SENTINEL", "SET", NAME, "quorum", "1"]);
    eventually("that alert is resolved", || is_firing(&["VedetteFailover"]));
}
