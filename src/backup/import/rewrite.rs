//! Copies one dump, and changes the commands that a scratch server would refuse or get wrong. All functions block.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use super::commands::{Commands, Step};
use super::slots::{SLOTS, deleted_slots, trim};
use super::split::Dump;
use crate::scratch::FAR_FUTURE;

/// Returns whether the dump ends during an import of slots.
pub(super) fn copy(file: &File, dump: &Dump, output: &mut impl Write) -> io::Result<bool> {
    let output = &mut BufWriter::new(output);
    let (mut commands, mut copied) = (Commands::new(file, dump.commands, dump.end)?, dump.start);
    // Commands that follow each other share one pass through the keys.
    let (mut trimmed, mut imports) = (vec![0; SLOTS], 0_u64);
    while dump.needs_rewriting && commands.offset < dump.end {
        let start = commands.offset;
        if matches!(commands.read()?, Step::Cut | Step::Invalid) {
            break;
        }
        if commands.is_hpersist() {
            trim(&mut trimmed, output)?;
            copy_range(file, copied..start, output)?;
            copied = start;
            extend_fields(file, &commands, output)?;
        }
        let Some(ranges) = deleted_slots(&commands) else { continue };
        if start > copied {
            trim(&mut trimmed, output)?;
            copy_range(file, copied..start, output)?;
        }
        copied = commands.offset;
        ranges.into_iter().for_each(|range| trimmed[range].fill(1));
        imports += u64::from(commands.has(2, "ESTABLISH"));
        imports = imports.saturating_sub(commands.has(2, "FINISH").into());
    }
    trim(&mut trimmed, output)?;
    copy_range(file, copied..dump.end, output)?;
    output.flush().map(|()| imports > 0)
}

/// Writes HPEXPIREAT with [`FAR_FUTURE`], for the key and the fields of the HPERSIST that was just read.
fn extend_fields(file: &File, hpersist: &Commands<'_>, output: &mut impl Write) -> io::Result<()> {
    let [after_name, after_key] = hpersist.word_ends;
    write!(output, "*{}\r\n$10\r\nHPEXPIREAT\r\n", hpersist.count + 1)?;
    copy_range(file, after_name..after_key, output)?;
    write!(output, "${}\r\n{FAR_FUTURE}\r\n", FAR_FUTURE.len())?;
    copy_range(file, after_key..hpersist.offset, output)
}

fn copy_range(file: &File, range: Range<u64>, output: &mut impl Write) -> io::Result<()> {
    const PIECE: usize = 1 << 20;
    let mut piece = Vec::new();
    for offset in range.clone().step_by(PIECE) {
        piece.resize(usize::try_from(range.end - offset).unwrap_or(PIECE).min(PIECE), 0);
        file.read_exact_at(&mut piece, offset)?;
        output.write_all(&piece)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::split::split;
    use super::super::split::tests::{encoded, stored};
    use super::*;

    fn rewritten(lines: &[&str]) -> (Vec<u8>, bool) {
        let (bytes, mut output) = (encoded(lines), Vec::new());
        let file = stored(&bytes);
        let is_open = copy(&file, &split(&file, &[bytes.len() as u64]).unwrap().0[0], &mut output).unwrap();
        (output, is_open)
    }

    #[test]
    fn a_field_gets_a_late_expiry_before_it_is_persisted() {
        let key = "k".repeat(300);
        let persist = format!("hpersist {key} FIELDS 2 a b");
        let extend = format!("HPEXPIREAT {key} {FAR_FUTURE} FIELDS 2 a b");
        assert_eq!(
            rewritten(&["MULTI", &persist, &persist, "EXEC", "HPERSIST"]).0,
            encoded(&["MULTI", &extend, &persist, &extend, &persist, "EXEC", "HPERSIST"])
        );
        let flush = "CLUSTER FLUSHSLOT 1";
        let apart = [flush, &persist, flush].map(|line| rewritten(&[line]).0);
        assert_eq!(rewritten(&[flush, &persist, flush]).0, apart.concat());
    }

    #[test]
    fn only_known_commands_about_slots_are_replaced() {
        let (begin, end) = ("CLUSTER SYNCSLOTS ESTABLISH", "CLUSTER SYNCSLOTS FINISH");
        assert_eq!(rewritten(&[begin, "SET a 1", end]), (encoded(&["SET a 1"]), false));
        assert!(rewritten(&[begin, "SET a 1"]).1);
        let unknown = ["CLUSTER NEW 1", "TRIMSLOTS RANGES 1 0 16384", "TRIMSLOTS RANGES 2 0 1"];
        assert_eq!(rewritten(&unknown).0, encoded(&unknown));
        let single = rewritten(&["cluster flushslot 1", "cluster flushslot 2", "SET a 1"]);
        assert_eq!(single, rewritten(&["TRIMSLOTS RANGES 1 1 2", "SET a 1"]));
    }
}
