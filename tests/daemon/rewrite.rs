//! Checks that vedette and redis-sentinel rewrite a configuration file identically, byte for byte.

use std::fs;
use std::path::Path;

use crate::support::{Client, Port, Process, Program, poll};
use rustix::process::Signal;
use tempfile::TempDir;

/// Lines that both programs always write. redis-sentinel appends missing lines in random order. If the file
/// already has them, their order is fixed.
const FORCED: &str = "port {port}\nbind 127.0.0.1\nprotected-mode no\ndir \"{dir}\"\n\
                      latency-tracking-info-percentiles 50 99 99.9\n";

const ID: &str = "sentinel myid 7921d7f4f6d6ed2de9a18b8a1f9a4ae13edc4ed4\n";

/// Starts a program with a configuration file, makes it rewrite the file `times`
/// times, and returns the result.
fn rewritten(program: &Program, dir: &Path, text: &str, arguments: &[&str], times: usize) -> String {
    let port = Port::reserve();
    let conf = dir.join("s.conf");
    let text = text.replace("{port}", &port.number().to_string()).replace("{dir}", dir.to_str().unwrap());
    fs::write(&conf, text).unwrap();
    let mut command = program.command();
    command.arg(&conf).args(arguments).current_dir(dir);
    let mut process = Process::spawn("sentinel", command, dir);
    let mut client = poll("the daemon listens", || Client::connect("127.0.0.1", port.number()));
    for _ in 0..times {
        assert_eq!(client.call(&["SENTINEL", "FLUSHCONFIG"]).text(), "OK");
    }
    process.signal(Signal::TERM);
    assert!(process.wait().success());
    fs::read_to_string(&conf).unwrap().replace(&format!("port {}\n", port.number()), "port {port}\n")
}

/// Compares the results of both programs. They run one after the other in the same folder.
fn assert_same_rewrites(text: &str, arguments: &[&str]) {
    for times in 1..=3 {
        let dir = TempDir::with_prefix("vedette-rewrite").unwrap();
        let genuine = rewritten(&Program::genuine(), dir.path(), text, arguments, times);
        let subject = rewritten(&Program::subject_as_redis_7(), dir.path(), text, arguments, times);
        assert_eq!(subject, genuine, "after {times} rewrites of\n{text}");
        // Both programs also read this result, and rewrite it in the same way.
        let genuine = rewritten(&Program::genuine(), dir.path(), &subject, &[], 1);
        let subject_again = rewritten(&Program::subject_as_redis_7(), dir.path(), &subject, &[], 1);
        assert_eq!(subject_again, genuine, "after another rewrite of\n{subject}");
    }
}

#[test]
fn comments_and_the_order_of_lines_are_kept() {
    assert_same_rewrites(
        &format!(
            "# first\n\n  # indented\n\n\n{FORCED}{ID}SENTINEL resolve-hostnames no\n\
             sentinel down-after-milliseconds m 31000\nsentinel parallel-syncs m 2 \n\
             sentinel monitor m 127.0.0.1 1 2\r\n# between\nport {{port}}\ntimeout 0\nslave-priority 10\n\
             save 900 1\nsave \"\"\nrename-command PSUBSCRIBE psub\nloglevel verbose\ntcp-backlog 511\n\
             masteruser \"a b\"\nlogfile log.txt\n# last"
        ),
        &[],
    );
}

#[test]
fn missing_lines_are_added() {
    assert_same_rewrites(&format!("{FORCED}{ID}"), &[]);
}

#[test]
fn every_line_of_a_group_is_written() {
    assert_same_rewrites(
        &format!(
            "{FORCED}{ID}sentinel monitor m 127.0.0.1 1 2\nsentinel auth-pass m \"x\"\nsentinel auth-user m bob\n\
             sentinel config-epoch m 7\nsentinel leader-epoch m 9\nsentinel known-replica m 127.0.0.1 2\n\
             sentinel known-sentinel m 127.0.0.1 3\n\
             sentinel known-sentinel m 127.0.0.1 4 0123456789012345678901234567890123456789\n\
             sentinel rename-command m CONFIG guessme\nsentinel master-reboot-down-after-period m 7\n\
             sentinel notification-script m /bin/true\nsentinel client-reconfig-script m /bin/true\n\
             sentinel failover-timeout m 3\nsentinel down-after-milliseconds m 60000\n\
             sentinel announce-ip 127.0.0.1\nsentinel announce-port 12\nsentinel sentinel-user u\n\
             sentinel sentinel-pass p\nsentinel deny-scripts-reconfig no\nsentinel announce-hostnames yes\n"
        ),
        &[],
    );
}

#[test]
fn lines_of_several_groups_are_written() {
    // redis-sentinel writes groups in random order, so the lines are compared without their order.
    let text = format!(
        "{FORCED}{ID}sentinel monitor one 127.0.0.1 1 2\nsentinel config-epoch one 0\nsentinel leader-epoch one 0\n\
         sentinel monitor two 127.0.0.1 2 2\nsentinel current-epoch 5\nuser default on nopass ~* &* +@all\n"
    );
    let dir = TempDir::with_prefix("vedette-rewrite").unwrap();
    let sorted = |text: &str| {
        let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
        lines.sort_unstable();
        lines
    };
    let genuine = rewritten(&Program::genuine(), dir.path(), &text, &[], 1);
    let subject = rewritten(&Program::subject_as_redis_7(), dir.path(), &text, &[], 1);
    assert_eq!(sorted(&subject), sorted(&genuine));
}

#[test]
fn command_line_options_are_written_to_the_file() {
    let text = format!("{FORCED}{ID}timeout 5\nmaxclients 100\n");
    assert_same_rewrites(
        &text,
        &["--timeout", "7", "--maxclients", "99", "--sentinel", "monitor", "m", "127.0.0.1", "1", "1"],
    );
}

#[test]
fn passwords_of_users_are_written_as_hashes() {
    assert_same_rewrites(
        &format!("{FORCED}{ID}user alice on >x +ping ~* &ch*\nuser default on nopass ~* +@all &*\n# end\n"),
        &[],
    );
}

#[test]
fn only_vedette_directives_from_the_file_are_saved() {
    let dir = TempDir::with_prefix("vedette-rewrite").unwrap();
    let text = format!("{FORCED}{ID}  vedette   log-format sentinel\n");
    let arguments = ["--vedette", "coordination", "peers"];
    let subject = rewritten(&Program::subject_as_redis_7(), dir.path(), &text, &arguments, 2);
    assert!(subject.contains("\n  vedette   log-format sentinel\n"), "{subject}");
    assert_eq!(subject.matches("vedette ").count(), 1, "{subject}");
}
