//! Rules for the sources: the engine does no IO, and `make test-all` runs all tests.

use std::fs;
use std::path::{Path, PathBuf};

/// Names that stand for IO, a clock, randomness or an unordered map.
const BANNED: &[&str] = &[
    "tokio",
    "rustix",
    "socket2",
    "std::fs",
    "std::io",
    "std::process",
    "std::thread",
    "std::env",
    "std::os",
    "std::net::Tcp",
    "std::net::Udp",
    "ToSocketAddrs",
    "TcpStream",
    "UdpSocket",
    "Instant",
    "SystemTime",
    "rand::",
    "getrandom",
    "HashMap",
    "HashSet",
    "RandomState",
    "DefaultHasher",
    "thread_local!",
    "Mutex",
    "RwLock",
    "mpsc",
    "Atomic",
    "unsafe ",
    "println!",
    "tracing::",
    "k8s_openapi",
];

/// The folders that may not use these names. [`super::imports`] checks what else they may import.
const PURE_FOLDERS: &[&str] = &["src/core", "src/engine/engine"];

fn sources(path: &Path, found: &mut Vec<PathBuf>) {
    if path.is_dir() {
        let mut entries: Vec<PathBuf> =
            fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()).collect();
        entries.sort();
        for entry in entries {
            sources(&entry, found);
        }
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        found.push(path.to_owned());
    }
}

/// The banned names in a source, with their line numbers. Comments are ignored.
fn banned_names(text: &str) -> Vec<(usize, &'static str)> {
    let code = |line: &str| line.split("//").next().unwrap_or_default().to_owned();
    text.lines()
        .enumerate()
        .flat_map(|(number, line)| {
            let line = code(line);
            BANNED.iter().filter(move |word| line.contains(**word)).map(move |word| (number + 1, *word))
        })
        .collect()
}

#[test]
fn the_engine_uses_no_io_clock_randomness_or_unordered_map() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut files = Vec::new();
    for place in PURE_FOLDERS {
        let path = root.join(place);
        assert!(path.exists(), "{place} doesn't exist");
        sources(&path, &mut files);
    }
    assert!(files.len() > 10, "found only {files:?}");
    let mut found = Vec::new();
    for file in &files {
        let text = fs::read_to_string(file).unwrap();
        found.extend(
            banned_names(&text).into_iter().map(|(line, word)| format!("{}:{line}: {word}", file.display())),
        );
    }
    assert!(found.is_empty(), "the engine must not use these names:\n{}", found.join("\n"));
}

#[test]
fn make_test_all_runs_every_test_program() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let makefile = fs::read_to_string(root.join("Makefile")).unwrap();
    let gate = fs::read_to_string(root.join("tests/gate")).unwrap();
    let parts: Vec<&str> = gate
        .lines()
        .filter_map(|line| line.split_once("=(")?.1.strip_suffix(')'))
        .flat_map(str::split_whitespace)
        .collect();
    let recipe = |target: &str| {
        // Earlier lines with the target's name set its variables.
        let (_, rest) = makefile.rsplit_once(&format!("\n{target}:")).unwrap_or_default();
        rest.split("\n\n").next().unwrap()
    };
    let mut programs = 0;
    for entry in fs::read_dir(root.join("tests")).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|extension| extension == "rs") || path.join("main.rs").exists() {
            // The target in the Makefile has the same name as the test program. Two targets share `system`.
            let name = path.file_stem().unwrap().to_str().unwrap();
            let targets =
                if name == "system" { vec!["system-servers", "system-kubernetes"] } else { vec![name] };
            for target in targets {
                let runs = recipe(target).contains(&format!("--test {name} "));
                assert!(runs, "make {target} doesn't run tests/{name}");
                assert!(parts.contains(&target), "tests/gate doesn't run {target}");
            }
            programs += 1;
        }
    }
    assert!(programs >= 3, "only {programs} test programs");
}

#[test]
fn a_banned_name_is_found() {
    let text = "use std::time::Duration;\n// Instant in a comment\nlet now = std::time::Instant::now();\n";
    assert_eq!(banned_names(text), [(3, "Instant")]);
}
