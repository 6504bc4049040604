//! `vedette repair`: lowers epochs that are so high that no further election is possible.
//!
//! No fleet reaches such an epoch by itself: with one attempt per second that would take 30,000 years. But
//! redis-sentinel adopts and saves every epoch that a message contains, even a forged one.

use std::path::Path;

use super::grammar;
use super::store::{Store, WriteError};

/// Higher epochs are wrong.
const HIGHEST: u64 = 1_000_000_000_000;
/// Lowered epochs are at least this high, which is higher than a fleet reaches by itself.
const BASE: u64 = 1_000_000;

/// Lowers a wrong epoch. The files of the daemons are repaired one by one, and the newest configuration must
/// still have the highest epoch afterwards. So the result is the epoch's base-2 logarithm in millions, plus
/// its last six decimal digits. Epochs keep their order if they are close to each other, as after a forged
/// one, and no multiple of a million lies between them; or if one is more than twice as high as the other.
const fn lower(wrong: u64) -> u64 {
    BASE * wrong.ilog2() as u64 + wrong % BASE
}

/// Lowers the wrong epochs in a text, and returns their number.
#[must_use]
pub fn repair(text: &[u8]) -> (Vec<u8>, usize) {
    let mut count = 0;
    let lines = grammar::lines(text).map(|line| match repaired(line) {
        Some(line) => {
            count += 1;
            line
        }
        None => line.to_vec(),
    });
    (lines.collect::<Vec<_>>().join(&b'\n'), count)
}

/// The corrected line, if it contains a wrong epoch.
fn repaired(line: &[u8]) -> Option<Vec<u8>> {
    let words = grammar::split_words(line).ok()?;
    let words: Vec<&str> =
        words.iter().map(|word| std::str::from_utf8(word)).collect::<Result<_, _>>().ok()?;
    let (name, epoch) = match words[..] {
        [sentinel, name, epoch] | [sentinel, name, _, epoch] if sentinel.eq_ignore_ascii_case("sentinel") => {
            (name.to_ascii_lowercase(), epoch)
        }
        _ => return None,
    };
    if !["current-epoch", "config-epoch", "leader-epoch"].contains(&name.as_str()) {
        return None;
    }
    let wrong = epoch.parse::<u64>().ok().filter(|epoch| *epoch > HIGHEST)?;
    let line = std::str::from_utf8(line).ok()?;
    let at = line.rfind(epoch)?;
    Some(format!("{}{}{}", &line[..at], lower(wrong), &line[at + epoch.len()..]).into_bytes())
}

/// Repairs a file and returns the number of wrong epochs. If there are none, the file is not written.
///
/// # Errors
/// The file can't be read or written.
pub fn repair_file(path: &Path) -> Result<usize, WriteError> {
    let mut count = 0;
    Store::unloaded(path).edit(|old| {
        let (new, wrong) = repair(old);
        count = wrong;
        (wrong > 0).then_some(new)
    })?;
    Ok(count)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::MetadataExt as _;
    use std::process::Command;

    use super::*;

    #[test]
    fn only_wrong_epochs_are_changed_and_they_keep_their_order() {
        let text = "port 1\nsentinel monitor m 127.0.0.1 6379 2\nsentinel config-epoch m 9223372036854775800\r\n\
                    sentinel leader-epoch m 9223372036854775806\nsentinel leader-epoch other 7\n\
                    sentinel current-epoch 9223372036854775806\n# sentinel current-epoch 9223372036854775806\n";
        let (repaired, count) = repair(text.as_bytes());
        assert_eq!(count, 3);
        assert_eq!(
            String::from_utf8(repaired.clone()).unwrap(),
            "port 1\nsentinel monitor m 127.0.0.1 6379 2\nsentinel config-epoch m 62775800\r\n\
             sentinel leader-epoch m 62775806\nsentinel leader-epoch other 7\n\
             sentinel current-epoch 62775806\n# sentinel current-epoch 9223372036854775806\n"
        );
        assert_eq!(repair(&repaired), (repaired.clone(), 0));
    }

    #[test]
    fn the_highest_epochs_keep_their_order() {
        let last_signed = i64::MAX as u64;
        let wrong = [HIGHEST + 1, 1 << 53, last_signed - 1, last_signed, u64::MAX - 1, u64::MAX];
        let lowered = wrong.map(lower);
        assert!(lowered.is_sorted_by(|one, other| one < other), "{lowered:?}");
        assert!(lowered[0] > BASE && lowered[5] < HIGHEST);
    }

    #[test]
    fn the_file_is_replaced_as_a_whole_and_a_fifo_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let (path, fifo) = (folder.path().join("s.conf"), folder.path().join("fifo"));
        fs::write(&path, "sentinel current-epoch 9223372036854775806\n").unwrap();
        let before = fs::metadata(&path).unwrap().ino();
        assert_eq!(repair_file(&path).unwrap(), 1);
        assert_ne!(fs::metadata(&path).unwrap().ino(), before);
        assert_eq!(fs::read_to_string(&path).unwrap(), "sentinel current-epoch 62775806\n");
        assert_eq!(repair_file(&path).unwrap(), 0);
        assert!(Command::new("mkfifo").arg(&fifo).status().unwrap().success());
        assert!(repair_file(&fifo).unwrap_err().to_string().contains("a FIFO"));
    }
}
