//! Compares `vedette backup take` and `vedette restore` with the usual pipelines, in the same run. Ends with status 1
//! if a figure is beyond its limit.
//!
//! Run it with `make bench-backup`, on an idle machine. `VEDETTE_BENCH_PROGRAM` names a program that is built
//! already. `VEDETTE_BENCH_MB=10,20` replaces the two sizes of the data. All files are in `TMPDIR`.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::disallowed_methods, clippy::wildcard_enum_match_arm)]

#[path = "../common/mod.rs"]
mod common;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;
use std::{env, fs};

use vedette_test_support as support;

use common::sheet::median;
use support::node::{NodeSpec, newest_valkey};
use support::stores::{ACCESS_KEY, BUCKET, S3, SECRET_KEY, isolated, s3_variables};
use support::{Node, eventually};
use tempfile::TempDir;

const ROUNDS: usize = 7;
const MEMORY_LIMIT_MIB: f64 = 64.0;

/// Writes 5,000 sessions as JSON, which are about 1 MB in an RDB file.
const SESSIONS: &str = "for i = ARGV[1] * 5000, ARGV[1] * 5000 + 4999 do
    redis.call('SET', 'session:' .. i, cjson.encode({
        id = i, user = 'user' .. i * 7919 % 1000003, token = redis.sha1hex(i), seen = 1800000000 + i * 31 % 86400,
        basket = {i * 13 % 99991, i * 17 % 99989}, language = 'en-GB', client = 'shop-app/4.2 (Android 15)'}))
end";

const TAKE: &str = "$VEDETTE backup take bench --node 127.0.0.1:$PORT --encrypt-to $KEY";
const S3_STORE: &str = "--store s3://$BUCKET/own --allow-http";
const SNAPSHOT: &str = "redis-cli -h 127.0.0.1 -p $PORT --rdb - | zstd -1";
const RESTORE: &str = "$VEDETTE restore bench --identity key.txt --into out";
const UNPACK: &str = "mkdir out; age -d -i key.txt store/bench/snapshots/*.age | zstd -d >out/dump.rdb";

struct Bench {
    program: PathBuf,
    node: Node,
    s3: S3,
    dir: TempDir,
    key: String,
    has_failed: bool,
}

fn main() -> ExitCode {
    let sizes = env::var("VEDETTE_BENCH_MB").unwrap_or_else(|_| "100,1000".to_owned());
    let sizes: Vec<u32> = sizes.split(',').map(|size| size.parse().expect("VEDETTE_BENCH_MB")).collect();
    let program =
        env::var("VEDETTE_BENCH_PROGRAM").unwrap_or_else(|_| env!("CARGO_BIN_EXE_vedette").to_owned());
    let mut bench = Bench {
        program: fs::canonicalize(program).unwrap(),
        node: Node::start(&NodeSpec { program: newest_valkey(), ..NodeSpec::default() }),
        s3: S3::start(None),
        dir: TempDir::with_prefix("vedette-bench").unwrap(),
        key: String::new(),
        has_failed: false,
    };
    bench.key = bench.shell("age-keygen -o key.txt; age-keygen -y key.txt");
    println!("| figure | vedette | peer | result | limit |\n| --- | ---: | ---: | ---: | ---: |");
    let mut written = 0;
    for (index, size) in sizes.into_iter().enumerate() {
        for megabyte in written..size {
            assert!(!bench.node.call(&["EVAL", SESSIONS, "0", &megabyte.to_string()]).is_error());
        }
        written = size;
        let size = bench.memory();
        if index == 0 {
            bench.times(&size);
            bench.disk();
        }
    }
    if bench.has_failed { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

impl Bench {
    /// Runs a script that must succeed. Returns its output.
    fn shell(&self, script: &str) -> String {
        let endpoint = format!("http://127.0.0.1:{}", self.s3.port());
        let output = isolated("bash")
            .args(["--norc", "-e", "-o", "pipefail", "-c", script])
            .current_dir(self.dir.path())
            .envs(s3_variables(endpoint.clone()))
            .envs([("RCLONE_S3_ACCESS_KEY_ID", ACCESS_KEY), ("RCLONE_S3_SECRET_ACCESS_KEY", SECRET_KEY)])
            .envs([("RCLONE_S3_ENDPOINT", endpoint.as_str()), ("RCLONE_S3_PROVIDER", "Other")])
            .envs([("RCLONE_S3_NO_CHECK_BUCKET", "true"), ("BUCKET", BUCKET), ("KEY", &self.key)])
            .env("VEDETTE", &self.program)
            .env("PORT", self.node.port().to_string())
            .output()
            .unwrap();
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    /// Removes the results of the last command, and waits until the server can start a snapshot at once.
    fn tidy(&self) {
        self.shell("rm -rf out; sync -f .");
        eventually("the server is idle", || self.node.info("rdb_bgsave_in_progress") == "0");
    }

    fn row(&mut self, figure: &str, [own, peer]: [String; 2], result: f64, limit: Option<f64>) {
        let is_beyond = limit.is_some_and(|limit| result > limit);
        self.has_failed |= is_beyond;
        let limit = limit.map(|limit| limit.to_string()).unwrap_or_default();
        println!(
            "| {figure} | {own} | {peer} | {result:.2} | {limit}{} |",
            if is_beyond { " MISSED" } else { "" }
        );
    }

    /// Measures the peak of the resident memory. Returns the size of the RDB file, as text.
    fn memory(&mut self) -> String {
        let peaks = [format!("{TAKE} {S3_STORE} --keep 1"), format!("{RESTORE} {S3_STORE}")].map(|line| {
            self.tidy();
            let kilobytes = self.shell(&format!("env time -f %M -o peak {line} >/dev/null; cat peak"));
            kilobytes.parse::<f64>().unwrap() / 1024.0
        });
        let size =
            format!("{} MB", fs::metadata(self.dir.path().join("out/dump.rdb")).unwrap().len() / 1_000_000);
        for (command, peak) in ["`take` to S3", "`restore --into` from S3"].into_iter().zip(peaks) {
            let cells = [format!("{peak:.0} MiB"), String::new()];
            self.row(&format!("{command}, {size}: memory in MiB"), cells, peak, Some(MEMORY_LIMIT_MIB));
        }
        size
    }

    /// The times of each script in seconds. The scripts take turns, because the speed of a machine drifts.
    fn race<const N: usize>(&self, scripts: [&str; N]) -> [Vec<f64>; N] {
        let mut times = scripts.map(|_| Vec::new());
        for round in 0..ROUNDS {
            for index in (0..N).map(|turn| (turn + round) % N) {
                self.tidy();
                let start = Instant::now();
                self.shell(scripts[index]);
                times[index].push(start.elapsed().as_secs_f64());
            }
        }
        times
    }

    fn compare(&mut self, figure: &str, own: &[f64], peer: &[f64], limit: Option<f64>) {
        let ratios: Vec<f64> = own.iter().zip(peer).map(|(own, peer)| own / peer).collect();
        self.row(figure, [own, peer].map(|times| format!("{:.2} s", median(times))), median(&ratios), limit);
    }

    fn times(&mut self, size: &str) {
        let [unverified, verified, peer] = self.race([
            &format!("{TAKE} {S3_STORE} --verify none"),
            &format!("{TAKE} {S3_STORE}"),
            &format!("{SNAPSHOT} | rclone --config '' rcat :s3:$BUCKET/peer"),
        ]);
        let against = "against `redis-cli --rdb - \\| zstd -1 \\| rclone rcat`";
        self.compare(
            &format!("`take --verify none` to S3, encrypted, {size}, {against}"),
            &unverified,
            &peer,
            Some(1.0),
        );
        self.compare("the same with the default verification", &verified, &peer, None);

        self.shell(&format!("{TAKE} --store store"));
        let [own, synced, unsynced] =
            self.race([&format!("{RESTORE} --store store"), &format!("{UNPACK}; sync out/dump.rdb"), UNPACK]);
        let against = "against `age -d \\| zstd -d` and `sync` of its file";
        self.compare(&format!("`restore --into` from a folder, {size}, {against}"), &own, &synced, Some(1.1));
        self.compare("the same against the peer without `sync`", &own, &unsynced, None);
    }

    /// The kernel adds the writes of a child process to those of its parent when the child has ended.
    fn disk(&mut self) {
        let io = format!("/proc/{}/io", self.node.process().pid());
        let written = || {
            self.tidy();
            let text = fs::read_to_string(&io).unwrap();
            text.lines().find_map(|line| line.strip_prefix("write_bytes: ")).unwrap().parse::<f64>().unwrap()
        };
        // Lines of the log are no data.
        self.node.set("loglevel", "nothing");
        let bytes = ["yes", "no"].map(|diskless| {
            self.node.set("repl-diskless-sync", diskless);
            let before = written();
            self.shell(&format!("{TAKE} {S3_STORE} --keep 1"));
            written() - before
        });
        self.node.set("repl-diskless-sync", "yes");
        assert!(bytes[1] > 0.0, "the kernel counts no writes in TMPDIR; choose a folder on a disk");
        let figure = "bytes written to the server's disk; the peer is `repl-diskless-sync no`";
        self.row(figure, bytes.map(|bytes| bytes.to_string()), bytes[0], Some(0.0));
    }
}
