//! A `fleet.conf` with every setting that commit d2ae309 accepts.

use std::fs;
use std::path::Path;

use super::fleet_conf;
use super::settings::{Account, BackupSettings, Password, Tls};
use crate::agent::options::TlsWith;

fn account(user: &str, password_file: &str) -> Account {
    Account { user: Some(user.to_owned()), password: Some(Password::File(password_file.into())) }
}

#[test]
fn each_setting_of_a_fleet_conf_keeps_its_meaning() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/stored/d2ae309/fleet.conf");
    let text = fs::read(path).unwrap();
    assert!(!fleet_conf::is_of_daemon(&text));
    let (settings, backups) = fleet_conf::parse(&text, Path::new("/etc/vedette")).unwrap();

    let daemons = [("127.0.0.1", 26401), ("127.0.0.2", 26379), ("::1", 26403)];
    assert_eq!(settings.at, daemons.map(|(host, port)| (host.to_owned(), port)));
    assert_eq!(settings.daemons, account("admin", "/etc/vedette/daemons.pass"));
    assert_eq!(settings.nodes, account("ops", "/etc/vedette/data nodes.pass"));
    let tls = Tls {
        cacert: Some("/etc/vedette/ca.crt".into()),
        cert: Some("/etc/vedette/client.crt".into()),
        key: Some("/etc/vedette/client.key".into()),
        with: Some(TlsWith::Node),
        checks_names: true,
    };
    assert_eq!(settings.tls, tls);
    let expected = BackupSettings {
        store: Some("/etc/vedette/backups".to_owned()),
        origin: Some("production".to_owned()),
        identity: Some("/etc/vedette/backup-key.txt".into()),
        encrypt_to: vec!["age1tlrycxq8swtzy8aedeyxgz4q0v6wvqx5t4pzjn9us3r02py35f7swj4ms6".to_owned()],
        allows_http: true,
        uses_instance_credentials: false,
        ..BackupSettings::default()
    };
    assert_eq!(backups, expected);
}
