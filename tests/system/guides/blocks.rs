//! Finds the `sh` blocks of the pages.

use std::fs;
use std::path::{Path, PathBuf};

const SOURCE: &str = env!("CARGO_MANIFEST_DIR");

pub(super) struct Block {
    /// `PAGE:LINE`.
    pub(super) place: String,
    pub(super) text: String,
    /// The last heading before it, of any level.
    heading: String,
}

pub(super) fn script(name: &str) -> PathBuf {
    Path::new(SOURCE).join(format!("tests/system/guides/{name}.sh"))
}

/// The blocks that a script must run, in their order.
pub(super) fn of_script(name: &str) -> Vec<Block> {
    let text = fs::read_to_string(script(name)).unwrap();
    text.lines().filter_map(|line| line.strip_prefix("# follows: ")).flat_map(of_part).collect()
}

/// The blocks of `PAGE` or of `PAGE, HEADING`.
pub(super) fn of_part(part: &str) -> Vec<Block> {
    let blocks = match part.split_once(", ") {
        Some((page, heading)) => of_page(page).into_iter().filter(|block| block.heading == heading).collect(),
        None => of_page(part),
    };
    assert!(!blocks.is_empty(), "'{part}' has no commands");
    blocks
}

/// The blocks of the pages at the top level and below `docs`.
pub(super) fn all() -> Vec<Block> {
    let (mut folders, mut blocks) = (vec![PathBuf::from(SOURCE)], Vec::new());
    while let Some(folder) = folders.pop() {
        for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            let name = path.strip_prefix(SOURCE).unwrap();
            if path.extension().is_some_and(|extension| extension == "md") {
                blocks.extend(of_page(name.to_str().unwrap()));
            } else if path.is_dir() && name.starts_with("docs") {
                folders.push(path);
            }
        }
    }
    blocks
}

fn of_page(page: &str) -> Vec<Block> {
    let text = fs::read_to_string(Path::new(SOURCE).join(page)).unwrap();
    let (mut lines, mut heading, mut blocks) = (text.lines().zip(1..), "", Vec::new());
    while let Some((line, number)) = lines.next() {
        if line.starts_with('#') {
            heading = line.trim_start_matches(['#', ' ']);
        } else if let Some((indent, language)) = line.split_once("```") {
            let inside = lines.by_ref().map(|(line, _)| line).take_while(|line| line.trim() != "```");
            let text = inside.flat_map(|line| [line.strip_prefix(indent).unwrap_or(line), "\n"]).collect();
            if language == "sh" {
                blocks.push(Block {
                    place: format!("{page}:{}", number + 1),
                    text,
                    heading: heading.to_owned(),
                });
            }
        }
    }
    blocks
}

/// Writes each block into a file of a new folder. The names sort in the order of the blocks.
pub(super) fn write(blocks: &[Block], folder: &Path) {
    fs::create_dir(folder).unwrap();
    for (number, block) in blocks.iter().enumerate() {
        fs::write(folder.join(format!("{number}-{}", block.place.replace('/', "-"))), &block.text).unwrap();
    }
}
