//! Checks the documents against the program: metrics, fields, ACL rules, configuration samples, links.

mod generated;

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use clap::CommandFactory as _;
use vedette::cli::Cli;
use vedette::config::directives::Directives;
use vedette::config::load::{Loaded, Sources, load};
use vedette::config::system::{RealSystem, System};
use vedette::daemon::ClientStats;
use vedette::engine::Engine;
use vedette::metrics::{Metrics, Snapshot};
use vedette::types::Machine;
use vedette::types::action::{Level, Observation};
use vedette::types::ids::GroupName;
use vedette::types::lease::Purpose;
use vedette::types::restorable::{Following, Gap, Restorable};
use vedette::types::settings::{GroupSettings, HostPort, Node, Settings};
use vedette::types::time::Time;

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

fn read(name: &str) -> String {
    fs::read_to_string(path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// The texts between backquotes, line by line.
fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.lines().flat_map(|line| line.split('`').skip(1).step_by(2))
}

/// An engine that monitors one group.
fn engine() -> Engine {
    let name = GroupName::from("mymaster");
    let primary = HostPort { host: "127.0.0.1".to_owned(), port: 6379 };
    let node = Node { strict: [(name.clone(), 1)].into(), ..Node::default() };
    let settings = Settings { groups: vec![GroupSettings::new(name, primary, 2)], ..Settings::default() };
    Engine::new(settings, node, 7, Level::Notice, Time::ZERO)
}

/// What a daemon with one group and its backups serves at `/metrics`.
fn exposition() -> String {
    let mut engine = engine();
    let metrics = Metrics::new(prometheus::Registry::new()).unwrap();
    let _cluster = metrics.cluster().unwrap();
    metrics.core.event("+sdown");
    metrics.core.observe(&Observation::Right { group: "m".into(), right: "client|pause", missing: true });
    metrics.core.observe(&Observation::Claim { kind: Purpose::Failover, resumed: true });
    report_backups(&metrics);
    let snapshot = Snapshot {
        view: engine.view(Time::ZERO),
        simulate_failure_flags: 0,
        clients: ClientStats { calls: vec![("ping".to_owned(), 1)], ..ClientStats::default() },
        ready: true,
        history_waiting: 0,
    };
    let verdicts = vedette::metrics::Verdicts::new().unwrap();
    let names = engine.group_names();
    engine.explain(&names, Time::ZERO).iter().for_each(|explanation| verdicts.add(explanation, &[]));
    metrics.exposition().text(&snapshot, true).unwrap() + &verdicts.text().unwrap()
}

/// Gives each metric of backups a value.
fn report_backups(metrics: &Metrics) {
    let snapshot = serde_json::json!({
        "name": "", "taken_ms": 1, "keys": 1, "bytes": 1, "stored_bytes": 1, "server": "", "encrypted": false,
        "age_ms": 1, "store": "", "stored_as": "", "previous_keys": 1,
    });
    metrics.backups.set_snapshot("m", &serde_json::from_value(snapshot).unwrap());
    metrics.backups.set_runs("m", serde_json::from_value("take".into()).unwrap(), 1, Some(1), Some(1));
    let gaps = vec![Gap { from_ms: 1, to_ms: 2, has_writes: false }];
    let restorable = Some(Restorable { gaps, ..Restorable::default() });
    metrics.followers.set(&Following { restorable, ..Following::default() }, Some(1), 1, 1);
}

/// The names in [`exposition`], without the suffixes of histograms.
fn shown_metrics() -> BTreeSet<String> {
    let text = exposition();
    let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    // The system test `backup_reports` compares this list with a daemon's metrics.
    let backups = crate::support::documents::BACKUP_METRICS;
    types.filter_map(|rest| rest.split(' ').next()).chain(backups).map(str::to_owned).collect()
}

fn is_metric(word: &&str) -> bool {
    let prefixes = ["redis_sentinel_", "vedette_", "process_"];
    prefixes.iter().any(|prefix| word.starts_with(prefix) && word.len() > prefix.len())
        && word.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_')
}

/// The real system, but nothing is written or changed.
struct ReadOnly;

impl System for ReadOnly {
    fn executable(&self, path: &str) -> bool {
        RealSystem.executable(path)
    }
    fn writable(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }
    fn appendable(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        RealSystem.read(path)
    }
    fn read_stdin(&self) -> io::Result<Vec<u8>> {
        Ok(Vec::new())
    }
    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        RealSystem.list(folder)
    }
    fn change_dir(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }
    fn current_dir(&self) -> io::Result<PathBuf> {
        RealSystem.current_dir()
    }
    fn variable(&self, _: &str) -> Option<String> {
        None
    }
}

fn loaded(file: PathBuf) -> Loaded {
    let sources = Sources { file: Some(file.clone()), ..Sources::default() };
    load(&sources, &ReadOnly).unwrap_or_else(|refusal| panic!("{}: {refusal:?}", file.display()))
}

#[test]
fn samples_are_accepted() {
    for name in ["sentinel", "demo", "tls", "acl", "nat-sentinel"] {
        let config = loaded(path(&format!("config/{name}.conf"))).config;
        assert_eq!(config.settings.groups.len(), 1, "{name}");
        assert_eq!(config.own, Directives::default(), "redis-sentinel must accept {name}, too");
    }
}

#[test]
fn directives_that_the_sample_comments_out_are_accepted() {
    let sample = read("config/sentinel.conf").replace("# vedette ", "vedette ");
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("sentinel.conf");
    fs::write(&file, sample).unwrap();
    let own = loaded(file).config.own;
    assert_eq!(own.admin, Some("127.0.0.1:9355".parse().unwrap()));
    assert_eq!(own.credential_files.len(), 4);
}

/// The Markdown files for readers.
fn pages() -> Vec<String> {
    let mut pages: Vec<String> =
        ["README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"].map(str::to_owned).into();
    pages.extend(docs().into_iter().map(|page| format!("docs/{page}")));
    pages
}

/// The files in a folder and its subfolders that have this extension.
fn files(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let all = entries.flat_map(|entry| if entry.is_dir() { files(&entry, extension) } else { vec![entry] });
    all.filter(|file| file.extension().is_some_and(|found| found == extension)).collect()
}

/// The paths of the pages below docs/.
fn docs() -> Vec<String> {
    let folder = path("docs");
    files(&folder, "md")
        .iter()
        .map(|page| page.strip_prefix(&folder).unwrap().display().to_string())
        .collect()
}

/// The names after `vedette` in the first column of a page's tables.
fn documented(page: &str) -> BTreeSet<String> {
    let text = read(page);
    let names = text.lines().filter_map(|line| line.strip_prefix("| `vedette ")?.split([' ', '`']).next());
    names.map(str::to_owned).collect()
}

fn commands() -> BTreeSet<String> {
    Cli::command().get_subcommands().map(|command| command.get_name().to_owned()).collect()
}

/// Whether the directive exists. Without values, a known directive fails with `vedette NAME takes ...`.
fn is_directive(name: &str) -> bool {
    let error = Directives::default().set(name, &[]).unwrap_err();
    error.starts_with(&format!("vedette {name} takes"))
}

#[test]
fn the_documented_directives_and_commands_are_those_that_exist() {
    let directives = documented("docs/reference/configuration.md");
    assert_eq!(directives.len(), 34, "{directives:?}");
    assert!(directives.iter().all(|name| is_directive(name)), "{directives:?}");
    assert_eq!(documented("docs/reference/commands.md"), commands());
}

#[test]
fn all_pages_name_directives_and_commands_that_exist() {
    let mut commands = commands();
    commands.insert("help".to_owned());
    for page in pages() {
        let text = read(&page);
        let names =
            quoted(&text).filter_map(|words| words.strip_prefix("vedette ")?.split([' ', ':']).next());
        for name in names.filter(|name| !name.starts_with(['-', '/'])) {
            assert!(commands.contains(name) || is_directive(name), "{page}: vedette {name}");
        }
    }
}

/// Whether a text in the sources is the reason of a Kubernetes Event: several capitalized words without blanks.
fn is_reason(text: &&str) -> bool {
    text.starts_with(|letter: char| letter.is_ascii_uppercase())
        && text.bytes().all(|byte| byte.is_ascii_alphabetic())
        && text.bytes().any(|byte| byte.is_ascii_lowercase())
        && text.bytes().skip(1).any(|byte| byte.is_ascii_uppercase())
}

#[test]
fn the_documented_events_are_those_that_exist() {
    let files = fs::read_dir(path("src/engine/engine/leases")).unwrap().map(|entry| entry.unwrap().path());
    let mut written = BTreeSet::new();
    for file in files.filter(|file| file.is_file()) {
        let text = fs::read_to_string(file).unwrap();
        written.extend(text.split('"').filter(is_reason).map(str::to_owned));
    }
    let page = read("docs/reference/kubernetes.md");
    let (_, section) = page.split_once("\n## Events\n").unwrap();
    let rows = section.lines().take_while(|line| !line.starts_with("## "));
    let reasons = rows.filter_map(|row| row.split('|').nth(1)).flat_map(quoted);
    assert_eq!(reasons.map(str::to_owned).collect::<BTreeSet<String>>(), written);
}

/// The figures of three daemons in a row of a table, after the title.
fn figures(row: &str) -> Vec<&str> {
    row.split('|').skip(2).take(3).map(str::trim).collect()
}

#[test]
fn the_readme_has_the_figures_of_the_benchmarks() {
    let (readme, benchmarks) = (read("README.md"), read("docs/internals/benchmarks.md"));
    let (_, table) = readme.split_once(" ---: | --- |\n").unwrap();
    let rows: Vec<&str> = table.lines().take_while(|line| line.starts_with('|')).collect();
    let (matrix, rows) = rows.split_last().unwrap();
    let (_, section) = benchmarks.split_once("### The matrix of restarts").unwrap();
    let [sentinel, default, strict] = ["redis-sentinel", "vedette", "strict"].map(|daemon| {
        section.split_once(&format!("| {daemon} |")).unwrap().1.split('|').nth(1).unwrap().trim()
    });
    assert!(matrix.contains(&format!("| {sentinel} | not run | {default}; strict mode {strict} of")));
    let (forwarder, rows) = rows.split_last().unwrap();
    let (_, measured) = benchmarks.split_once("errors and warnings; items lost; done twice |").unwrap();
    let (shown, mut measured) = (figures(forwarder), measured.split('|').map(str::trim));
    assert_eq!([Some(shown[0]), Some(shown[2])], [measured.next(), measured.next()]);
    assert_eq!(rows.len(), 6);
    for row in rows {
        let shown = figures(row);
        // Equal cells, so that the README leaves out no worst case.
        let is_measured = |line: &str| figures(line) == shown;
        assert!(
            benchmarks.lines().any(is_measured),
            "docs/internals/benchmarks.md lacks the figures of this README row: {row}"
        );
    }
    let [sentinel, default, strict] = ["redis-sentinel", "vedette", "strict"].map(|daemon| {
        let (_, row) = benchmarks.split_once(&format!("| isolated-with-replica (5) | {daemon} |")).unwrap();
        row.split('|').nth(4).unwrap().trim()
    });
    let lost =
        format!("lost {sentinel} such writes, vedette {default}, and vedette in strict mode {strict}.");
    assert!(readme.contains(&lost), "the README must say: {lost}");
}

#[test]
fn the_documented_metrics_are_those_that_exist() {
    let page = read("docs/reference/metrics.md");
    // The tests of the operator check the last section.
    let (page, _) = page.split_once("\n## Metrics of the operator\n").unwrap();
    let documented: BTreeSet<String> = quoted(page).filter(is_metric).map(str::to_owned).collect();
    assert_eq!(documented, shown_metrics());
}

/// All keys of objects in `value`.
fn keys(value: &serde_json::Value, found: &mut BTreeSet<String>) {
    if let Some(object) = value.as_object() {
        found.extend(object.keys().cloned());
        object.values().for_each(|inner| keys(inner, found));
    }
    value.as_array().into_iter().flatten().for_each(|inner| keys(inner, found));
}

#[test]
fn the_documented_fields_of_the_state_are_those_that_exist() {
    let mut shown = BTreeSet::new();
    keys(&serde_json::to_value(engine().view(Time::ZERO)).unwrap(), &mut shown);
    let page = read("docs/reference/api.md");
    let (_, section) = page.split_once("\n## The state as JSON\n").unwrap();
    let lines = section.lines().take_while(|line| !line.starts_with("## "));
    let rows = lines.filter_map(|line| line.strip_prefix("| `")?.split_once('`'));
    assert_eq!(rows.map(|(field, _)| field.to_owned()).collect::<BTreeSet<String>>(), shown);
}

const OPERATOR_RULES: &str = "deploy/helm/vedette-operator/monitoring/alerts.yaml";

#[test]
fn alerts_use_metrics_that_exist_and_are_explained() {
    let rules = read("deploy/alerts.yml");
    let shown = shown_metrics();
    let mut used = 0;
    for rule in rules.lines().filter_map(|line| line.trim().strip_prefix("expr: ")) {
        let words = rule.split(|letter: char| !(letter.is_ascii_alphanumeric() || letter == '_'));
        for word in words.filter(is_metric) {
            let name = ["_bucket", "_count", "_sum"].iter().find_map(|suffix| word.strip_suffix(suffix));
            assert!(shown.contains(name.unwrap_or(word)), "there is no metric {word}");
            used += 1;
        }
    }
    assert!(used > 5);
    let page = read("docs/alerts.md");
    let rules = rules + read(OPERATOR_RULES).split_once("- name: redis-cluster").unwrap().1;
    let alerts: Vec<&str> = rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).collect();
    assert!(!alerts.is_empty());
    let tests = read("tests/daemon/alerts.yml");
    for alert in alerts {
        assert!(page.contains(&format!("\n## {alert}\n")), "{alert} is not explained");
        let runbook = format!("runbook_url: docs/alerts.md#{}\n", alert.to_lowercase());
        assert!(rules.contains(&runbook), "{alert} has no link to its section in docs/alerts.md");
        assert!(tests.contains(&format!("alertname=\"{alert}\"")), "{alert} has no test");
    }
}

#[test]
fn the_dashboard_shows_metrics_that_exist() {
    let dashboard: serde_json::Value = serde_json::from_str(&read("deploy/grafana.json")).unwrap();
    let panels = dashboard["panels"].as_array().unwrap();
    let targets = panels.iter().filter_map(|panel| panel["targets"].as_array()).flatten();
    let queries: Vec<&str> = targets.map(|target| target["expr"].as_str().unwrap()).collect();
    assert!(queries.len() >= 10);
    let shown = shown_metrics();
    for query in queries {
        let words = query.split(|letter: char| !(letter.is_ascii_alphanumeric() || letter == '_'));
        for word in words.filter(is_metric) {
            let name = ["_bucket", "_count", "_sum"].iter().find_map(|suffix| word.strip_suffix(suffix));
            assert!(shown.contains(name.unwrap_or(word)), "there is no metric {word}");
        }
    }
}

#[test]
fn each_alert_fires_only_for_its_own_fault() {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in [
        ("daemons.yml", &*read("deploy/alerts.yml")),
        ("operator.yml", read(OPERATOR_RULES).split_once("\nspec:\n").unwrap().1),
        ("tests.yml", &read("tests/daemon/alerts.yml")),
    ] {
        fs::write(folder.path().join(name), text).unwrap();
    }
    let output = std::process::Command::new("promtool")
        .args(["test", "rules"])
        .arg(folder.path().join("tests.yml"))
        .output()
        .expect("promtool (Debian: prometheus)");
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn the_minimal_acl_rules_match_in_docs_sample_and_tests() {
    let rights = "allchannels -@all +multi +slaveof +ping +exec +subscribe +config|rewrite +role +publish +info \
                  +client|setname +client|kill +script|kill +client|pause +client|unpause +failover";
    for file in ["docs/reference/configuration.md", "config/acl.conf"] {
        assert!(read(file).lines().any(|line| line.ends_with(rights)), "{file}");
    }
    // The rights that the tests on real data nodes use: a Rust string over several lines.
    let tested = read("tests/system/real/security.rs").replace("\\\n", "");
    let tested: Vec<&str> = tested.split_ascii_whitespace().collect();
    assert!(tested.join(" ").contains(rights));
}

#[test]
fn the_nat_page_shows_the_samples() {
    let page = read("docs/reference/configuration.md");
    for file in ["config/nat-node.conf", "config/nat-sentinel.conf"] {
        let sample = read(file);
        let lines: Vec<&str> =
            sample.lines().filter(|line| line.contains("announce") || line.contains("monitor")).collect();
        assert!(lines.iter().filter(|line| !line.starts_with('#')).count() >= 2, "{file}");
        for line in lines.iter().filter(|line| !line.starts_with('#')) {
            assert!(page.lines().any(|shown| shown == *line), "{file}: {line}");
        }
    }
}

/// The anchor that GitHub gives to a heading.
fn anchor(heading: &str) -> String {
    let heading = heading.to_lowercase();
    let kept = heading.chars().filter(|letter| letter.is_alphanumeric() || [' ', '-', '_'].contains(letter));
    kept.map(|letter| if letter == ' ' { '-' } else { letter }).collect()
}

/// The targets of the links in a page.
fn links(text: &str) -> impl Iterator<Item = &str> {
    text.split("](").skip(1).filter_map(|rest| rest.split(')').next())
}

#[test]
fn links_between_documents_have_a_target() {
    let mut followed = 0;
    for page in pages() {
        let text = read(&page);
        for target in links(&text).filter(|target| !target.starts_with("http")) {
            let (file, wanted) = target.split_once('#').unwrap_or((target, ""));
            let linked = if file.is_empty() { path(&page) } else { path(&page).parent().unwrap().join(file) };
            assert!(linked.exists(), "{page}: {target}");
            if !wanted.is_empty() {
                let linked = fs::read_to_string(&linked).unwrap();
                let headings = linked.lines().filter(|line| line.starts_with("##"));
                let mut anchors = headings.map(|line| anchor(line.trim_start_matches('#').trim()));
                assert!(anchors.any(|anchor| anchor == wanted), "{page}: {target}");
            }
            followed += 1;
        }
    }
    assert!(followed > 100);
}

#[test]
fn the_index_links_to_every_page() {
    let index = read("docs/README.md");
    let linked: BTreeSet<&str> = links(&index).filter_map(|target| target.split('#').next()).collect();
    for page in docs().iter().filter(|page| *page != "README.md") {
        assert!(linked.contains(page.as_str()), "docs/README.md has no link to {page}");
    }
}

#[test]
fn messages_and_samples_name_pages_that_exist() {
    let kinds =
        [("src", "rs"), ("config", "conf"), ("deploy", "conf"), ("deploy", "yaml"), ("deploy", "txt")];
    for file in kinds.into_iter().flat_map(|(folder, extension)| files(&path(folder), extension)) {
        let text = fs::read_to_string(&file).unwrap();
        let names = text.split("docs/").skip(1).filter_map(|rest| rest.split(' ').next()?.split_once(".md"));
        for (name, _) in names {
            assert!(path(&format!("docs/{name}.md")).exists(), "{}: docs/{name}.md", file.display());
        }
    }
}

#[test]
fn the_documented_variables_are_those_that_exist() {
    let only_for_developers = ["GENERATE", "SIM_", "SOURCE_URL", "TEST_"];
    let mut used = BTreeSet::new();
    for file in files(&path("src"), "rs") {
        let text = fs::read_to_string(file).unwrap();
        let names = text.split('"').filter_map(|word| word.strip_prefix("VEDETTE_"));
        let names = names.filter(|name| name.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_'));
        used.extend(names.map(str::to_owned));
    }
    used.retain(|name| !only_for_developers.iter().any(|prefix| name.starts_with(prefix)));
    let page = read("docs/reference/commands.md");
    let documented = quoted(&page).filter_map(|word| word.strip_prefix("VEDETTE_"));
    assert_eq!(documented.map(str::to_owned).collect::<BTreeSet<_>>(), used);
}
