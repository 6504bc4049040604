//! Files as editors and other products leave them, from the load through the rewrite to the next load.

use std::fs;
use std::path::Path;
use std::time::Duration;

use tempfile::TempDir;

use super::limits::{MAX_GROUPS, MAX_INCLUDES};
use super::store::{Saved, Store, WriteError};
use super::system::RealSystem;
use super::{Config, Loaded, Sources, load};
use crate::files::LARGEST_CONFIG;
use crate::files::samples::saved_forms;
use crate::types::action::Level;
use crate::types::settings::{GroupSettings, HostPort};

const GROUP: &str = "sentinel monitor m 127.0.0.1 6379 2\n";

fn load_in(folder: &TempDir) -> Result<Loaded, String> {
    let sources = Sources { file: Some(folder.path().join("s.conf")), ..Sources::default() };
    load(&sources, &RealSystem).map_err(|refusal| refusal.to_string())
}

fn load_text(folder: &TempDir, text: impl AsRef<[u8]>) -> Result<Loaded, String> {
    fs::write(folder.path().join("s.conf"), text).unwrap();
    load_in(folder)
}

/// Writes a file, and returns the line that includes it.
fn include(folder: &TempDir, text: impl AsRef<[u8]>) -> String {
    let path = folder.path().join("included");
    fs::write(&path, text).unwrap();
    format!("include {}\n", path.display())
}

fn save(config: &Config) -> Result<Saved, WriteError> {
    Store::new(config).write(&config.settings, &[], Level::Notice)
}

fn saved_text(config: &Config) -> String {
    save(config).unwrap();
    fs::read_to_string(&config.path).unwrap()
}

fn warnings(loaded: &Loaded) -> Vec<&str> {
    loaded.notes.iter().map(|(_, text)| text.as_str()).collect()
}

#[test]
fn every_form_of_a_file_is_read_and_rewritten_without_loss() {
    let folder = TempDir::new().unwrap();
    let text = format!("port 7000\n# caf\u{e9}\nvedette log-format json\n{GROUP}");
    let clean = load_text(&folder, &text).unwrap().config;
    for (form, bytes) in saved_forms(&text) {
        let included = load_text(&folder, include(&folder, &bytes)).unwrap().config;
        assert_eq!((included.general.port, &included.settings), (7000, &clean.settings), "{form}");
        assert_eq!(load_text(&folder, &bytes).unwrap().config, clean, "{form}");
        let saved = saved_text(&clean);
        assert!(saved.contains("\n# caf\u{e9}\n") && !saved.contains(['?', '\u{feff}']), "{form}: {saved}");
        assert_eq!(load_in(&folder).unwrap().config, clean, "{form}");
    }
    let joined = load_text(&folder, format!("\u{feff}port 7000\n\u{feff}{GROUP}")).unwrap();
    assert_eq!(joined.config.settings, clean.settings);
    let error = load_text(&folder, b"\xff\xfe\0\0").unwrap_err();
    assert!(error.contains("s.conf") && error.contains("UTF-32"), "{error}");
}

#[test]
fn a_directive_for_a_group_that_is_not_monitored_gets_a_warning() {
    let folder = TempDir::new().unwrap();
    for directive in ["strict other 1", "marks other yes", "strict-wait other no"] {
        let loaded = load_text(&folder, format!("{GROUP}vedette {directive}\n")).unwrap();
        assert!(matches!(warnings(&loaded)[..], [line] if line.contains("the group 'other'")), "{directive}");
    }
}

#[test]
fn directives_for_data_nodes_get_a_warning_and_stay_but_misspelled_ones_are_refused() {
    let folder = TempDir::new().unwrap();
    let lines = "appendonly no\nsearch-timeout 500\nslowlog-entry-max-argc 32\nts-encoding COMPRESSED\n";
    let loaded =
        load_text(&folder, format!("{lines}latency-tracking-info-percentiles 50\nport 1\n")).unwrap();
    let names = ": 'appendonly', 'search-timeout', 'slowlog-entry-max-argc', 'ts-encoding'";
    assert!(matches!(warnings(&loaded)[..], [line] if line.ends_with(names)), "{:?}", loaded.notes);
    assert!(saved_text(&loaded.config).starts_with(lines));
    for line in ["ts-port 1", "slowlog-entry-max-args 32", "requirepas x", "search-timeout"] {
        assert!(load_text(&folder, line).is_err(), "{line}");
    }
}

#[test]
fn each_number_with_text_gets_a_warning_at_every_start() {
    let folder = TempDir::new().unwrap();
    for (line, warning) in [
        ("down-after-milliseconds m 5s", "down-after-milliseconds '5s' is read as 5 ms"),
        ("FAILOVER-TIMEOUT m 180,000", "failover-timeout '180,000' is read as 180 ms"),
        ("master-reboot-down-after-period m 1e3", "'1e3' is read as 1 ms"),
        ("primary-reboot-down-after-period m 2.5", "'2.5' is read as 2 ms"),
        ("parallel-syncs m two", "parallel-syncs 'two' is read as 0."),
        ("monitor n 127.0.0.1 6379, 2", "group 'n': port '6379,' is read as 6379."),
        ("monitor n 127.0.0.1 6379 2/3", "quorum '2/3' is read as 2."),
        ("known-replica m 127.0.0.1 63_80", "port '63_80' is read as 63."),
        ("known-sentinel m 127.0.0.1 1x id", "port '1x' is read as 1."),
        ("announce-port 26379/tcp", "configuration: announce-port '26379/tcp' is read as 26379."),
        ("current-epoch 0x10", "current-epoch '0x10' is read as 0."),
        ("config-epoch m 1.0", "config-epoch '1.0' is read as 1."),
        ("leader-epoch m 1.0", "leader-epoch '1.0' is read as 1."),
    ] {
        let first = load_text(&folder, format!("{GROUP}sentinel {line}\n")).unwrap();
        save(&first.config).unwrap();
        for loaded in [first, load_in(&folder).unwrap()] {
            let found = warnings(&loaded);
            assert!(matches!(found[..], [text] if text.contains(warning)), "{line}: {found:?}");
        }
    }
}

#[test]
fn a_corrected_number_ends_the_warning() {
    let folder = TempDir::new().unwrap();
    let typed = "sentinel down-after-milliseconds m 5s\n";
    let mut config = load_text(&folder, format!("{GROUP}{typed}")).unwrap().config;
    config.settings.groups[0].down_after = Duration::from_secs(5);
    save(&config).unwrap();
    assert_eq!(load_in(&folder).unwrap().notes, []);
    // A copy in the main file would override the correction of the included one.
    let config = load_text(&folder, include(&folder, typed) + GROUP).unwrap().config;
    assert!(!saved_text(&config).contains("down-after"));
}

#[test]
fn too_many_groups_are_neither_read_nor_written() {
    let folder = TempDir::new().unwrap();
    let groups: String =
        (0..MAX_GROUPS).map(|at| format!("sentinel monitor g{at} 127.0.0.1 0 1\n")).collect();
    let all = include(&folder, groups);
    assert!(load_text(&folder, all.clone() + GROUP).unwrap_err().contains("limit of 20000 groups"));
    let mut config = load_text(&folder, &all).unwrap().config;
    config.settings.groups = vec![GroupSettings::new("new".into(), HostPort::nowhere(), 1)];
    assert!(save(&config).unwrap_err().to_string().contains("limit of 20000 groups"));
    assert_eq!(fs::read_to_string(&config.path).unwrap(), all);
}

#[test]
fn too_large_files_are_neither_read_nor_written() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("s.conf");
    let grow = |path: &Path, size: usize| fs::File::create(path).unwrap().set_len(size as u64).unwrap();
    grow(&path, LARGEST_CONFIG + 1);
    assert!(load_in(&folder).unwrap_err().ends_with("s.conf': it is larger than the limit of 64 MiB"));
    fs::write(&path, GROUP).unwrap();
    let error = Store::unloaded(&path).edit(|_| Some(vec![0; LARGEST_CONFIG + 1])).unwrap_err();
    assert!(error.to_string().contains("limit of 64 MiB"), "{error}");
    assert_eq!(fs::read_to_string(&path).unwrap(), GROUP);

    let large = folder.path().join("large");
    grow(&large, LARGEST_CONFIG);
    let both = include(&folder, format!("include {}\n", large.display()));
    assert!(load_text(&folder, both).unwrap_err().contains("together are larger"));
    let many = include(&folder, "").repeat(MAX_INCLUDES + 1);
    assert!(load_text(&folder, many).unwrap_err().contains("limit of 20000 files"));
}

#[test]
fn a_pattern_includes_all_of_many_files() {
    let folder = TempDir::new().unwrap();
    for at in 0..1001 {
        let text = format!("sentinel monitor g{at} 127.0.0.1 0 1\n");
        fs::write(folder.path().join(format!("{at}.group")), text).unwrap();
    }
    let loaded = load_text(&folder, format!("include {}/*.group", folder.path().display())).unwrap();
    assert_eq!(loaded.config.settings.groups.len(), 1001);
}
