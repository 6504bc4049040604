//! The page with the tables of all benches.

use std::fs;
use std::path::Path;
use std::thread;

/// Its path in the repository.
const PAGE: &str = "docs/internals/benchmarks.md";
/// The line after each table.
const END: &str = "<!-- end of the table -->\n";

/// Replaces the table after the line `mark`.
pub(crate) fn replace_table(mark: &str, table: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(PAGE);
    let text = fs::read_to_string(&path).unwrap();
    let (before, rest) = text.split_once(mark).unwrap_or_else(|| panic!("{PAGE} has no line {mark}"));
    let (_, after) = rest.split_once(END).unwrap_or_else(|| panic!("{PAGE} has no line {END}"));
    fs::write(&path, format!("{before}{mark}{table}{END}{after}")).unwrap();
}

/// The machine and its current load, for the line below the table.
pub(crate) fn machine() -> String {
    let cpus = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model =
        cpus.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": ").map(|pair| pair.1));
    let load = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let load = load.split(' ').next().unwrap_or_default();
    let cores = thread::available_parallelism().map_or(0, usize::from);
    format!(
        "{cores} cores of {}, load average {load} before the start",
        model.unwrap_or("an unknown processor")
    )
}
