//! The Debian package in fresh systems. The tests run the commands from the documentation unchanged.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::debian::Debian;
use crate::support::{Program, printed};

/// Prints all files, except those that apt, systemctl and the test itself write.
const FILES: &str = "find / -xdev \\( -path /proc -o -path /root -o -path /run -o -path /var/cache \
                     -o -path /var/lib/apt -o -path /var/log/apt -o -path /var/log/journal \\) -prune \
                     -o ! -path /var/log/dpkg.log -print | sort";

/// Builds a package of the program under test, and returns its path.
fn pack(folder: &Path) -> PathBuf {
    let program = folder.join("vedette");
    run(Command::new("strip").arg("-o").arg(&program).arg(env!("CARGO_BIN_EXE_vedette")));
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy/dist");
    run(Command::new(script).env("FAST", "1").arg(&program).arg(folder).arg("package"));
    let files = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    files.into_iter().find(|file| file.extension().is_some_and(|name| name == "deb")).unwrap()
}

#[track_caller]
fn run(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Puts two packages in root's home: `new/vedette_*.deb` (under test) and `old/vedette_*.deb` (the last release).
fn prepare(debian: &Debian, package: &Path) {
    debian.put(package);
    debian.put(Program::last_release().path());
    debian.run(
        "mkdir new old
         mv vedette_*.deb new
         dpkg-deb -R new/vedette_*.deb unpacked
         mv vedette unpacked/usr/bin/vedette
         sed -i 's/^Version: .*/Version: 0.0.1-1/' unpacked/DEBIAN/control
         dpkg-deb -Znone -b unpacked old/vedette_0.0.1-1_all.deb
         rm -r unpacked",
    );
}

/// Installs, starts, upgrades, downgrades and removes the package.
fn check_service(debian: &Debian) {
    let script = [
        "redis-server --daemonize yes >/dev/null".to_owned(),
        format!("{FILES} >files; cp /etc/passwd /etc/group ."),
        "runs() { cmp /proc/$(pgrep -x vedette)/exe \"$1\"; }".to_owned(),
        "cp old/* .".to_owned(),
        printed("docs/machines/install.md", "apt install ./"),
        printed("docs/machines/install.md", "get-master-addr-by-name"),
        "runs /usr/bin/vedette; id=$(redis-cli -p 26379 sentinel myid); cp /usr/bin/vedette last".to_owned(),
        "systemctl reload vedette".to_owned(),
        "rm vedette_*.deb; cp new/* .".to_owned(),
        printed("docs/upgrade.md", "sentinel ckquorum"),
        printed("docs/machines/install.md", "apt install ./"),
        "runs /usr/bin/vedette; if cmp -s /usr/bin/vedette last; then exit 1; fi".to_owned(),
        "[ \"$(redis-cli -p 26379 sentinel myid)\" = \"$id\" ]".to_owned(),
        "rm vedette_*.deb; cp old/* .".to_owned(),
        printed("docs/upgrade.md", "--allow-downgrades"),
        "runs last; [ \"$(redis-cli -p 26379 sentinel myid)\" = \"$id\" ]".to_owned(),
        printed("docs/machines/install.md", "apt purge"),
        "if pgrep -x vedette; then exit 1; fi".to_owned(),
        format!("{FILES} | diff files -; diff passwd /etc/passwd; diff group /etc/group"),
        // A purge keeps the backups.
        printed("docs/machines/install.md", "apt install ./"),
        "ls /usr/lib/systemd/system/vedette-{backup@.service,backup@.timer,follow@.service,forward@.service}"
            .to_owned(),
        "enabled=/etc/systemd/system/multi-user.target.wants/vedette-forward@a.service".to_owned(),
        "install -D /dev/null $enabled".to_owned(),
        "install -D /dev/null /var/lib/vedette/backups/kept; apt purge vedette".to_owned(),
        "[ ! -e $enabled ]".to_owned(),
        "rm /var/lib/vedette/backups/kept; rmdir /var/lib/vedette{/backups,}; userdel vedette".to_owned(),
    ];
    let output = debian.run(&script.join("\n"));
    assert!(output.contains("\n127.0.0.1\n6379\n"), "the service answers with the primary: {output}");
}

/// vedette replaces Debian's redis-sentinel and uses its configuration file. Both the documented command and
/// the removal of the package must restore redis-sentinel.
fn check_redis_sentinel(debian: &Debian) {
    let script = [
        "program() { readlink /proc/$(cat /run/sentinel/redis-sentinel.pid)/exe; }".to_owned(),
        "check() { [ \"$(program)\" = \"$1\" ]; [ \"$(redis-cli -p 26379 sentinel myid)\" = \"$id\" ]; }"
            .to_owned(),
        "systemctl start redis-server redis-sentinel".to_owned(),
        "id=$(redis-cli -p 26379 sentinel myid); debian=$(program)".to_owned(),
        "cp new/* .; apt install ./vedette_*.deb".to_owned(),
        printed("docs/reference/daemon.md", "ln -s vedette"),
        "check /usr/bin/vedette".to_owned(),
        printed("docs/reference/daemon.md", "--rename --remove"),
        "check \"$debian\"".to_owned(),
        printed("docs/reference/daemon.md", "ln -s vedette"),
        "check /usr/bin/vedette; apt purge vedette; check \"$debian\"".to_owned(),
    ];
    debian.run(&script.join("\n"));
}

fn check_demo(debian: &Debian) {
    let output = debian.run("apt install ./new/vedette_*.deb; vedette demo --once");
    assert!(output.contains("+switch-master"), "{output}");
}

fn check(name: &str) {
    // The variable selects another package to test, for example a released one.
    let other = std::env::var_os("VEDETTE_TEST_PACKAGE").map(PathBuf::from);
    let folder = TempDir::with_prefix("vedette-package").unwrap();
    let package = other.unwrap_or_else(|| pack(folder.path()));
    for check in [check_service, check_redis_sentinel, check_demo] {
        let debian = Debian::new(name);
        prepare(&debian, &package);
        check(&debian);
    }
}

#[test]
fn the_package_serves_and_leaves_nothing_on_debian_12() {
    check("debian-12");
}

#[test]
fn the_package_serves_and_leaves_nothing_on_debian_13() {
    check("debian-13");
}
