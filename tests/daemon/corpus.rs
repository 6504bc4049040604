//! Runs the fuzz targets on the inputs in `tests/fuzz/corpus`.

use std::fs;
use std::path::{Path, PathBuf};

use vedette::fuzz::ALL_TARGETS;

/// The corpus is part of the repository, so it has limits: the number of files per target, and the total size.
const MOST_FILES: usize = 300;
const MOST_BYTES: usize = 1024 * 1024;

fn corpus(target: &str) -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fuzz/corpus").join(target);
    let mut files: Vec<PathBuf> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}

#[test]
fn every_input_of_the_corpus_passes() {
    for (name, target) in ALL_TARGETS {
        let files = corpus(name);
        assert!(files.len() > 20, "the corpus of {name} has too few files");
        for file in files {
            println!("{}", file.display());
            target(&fs::read(&file).unwrap());
        }
    }
}

#[test]
fn the_corpus_stays_within_its_limits() {
    let all: Vec<_> = ALL_TARGETS.iter().map(|(name, _)| corpus(name)).collect();
    assert!(all.iter().all(|files| files.len() <= MOST_FILES));
    let bytes: u64 = all.iter().flatten().map(|file| fs::metadata(file).unwrap().len()).sum();
    assert!(usize::try_from(bytes).unwrap() <= MOST_BYTES, "{bytes} bytes");
}

#[test]
fn every_target_is_fuzzed() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let makefile = fs::read_to_string(root.join("Makefile")).unwrap();
    let list = makefile.lines().find_map(|line| line.strip_prefix("FUZZ_TARGETS := ")).unwrap();
    assert_eq!(
        list.split(' ').collect::<Vec<_>>(),
        ALL_TARGETS.iter().map(|(name, _)| *name).collect::<Vec<_>>()
    );
}
