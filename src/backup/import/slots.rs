//! Rewrites the append-only file of a node of a Redis Cluster for a server without cluster mode. That mode would open
//! a TCP port, and would need the node's view of the cluster. All functions block.

use std::fs::File;
use std::io::{self, Write};
use std::ops::{Range, RangeInclusive};
use std::os::unix::fs::FileExt as _;

use super::commands::{Commands, Step};
use super::split::Dump;

const SLOTS: usize = 16_384;
/// Deletes the keys of the slots whose byte in `ARGV[1]` is 1, in all databases.
const TRIM: &str = r"
local sums = {}
for byte = 0, 255 do
  local sum = byte * 256
  for _ = 1, 8 do sum = bit.bxor(sum * 2, sum >= 32768 and 0x11021 or 0) end
  sums[byte] = sum
end
local function slot(key)
  local tag = string.match(key, '^[^{]*{([^}]+)}') or key
  local sum = 0
  for index = 1, #tag do
    sum = bit.bxor(sum % 256 * 256, sums[bit.bxor(bit.rshift(sum, 8), string.byte(tag, index))])
  end
  return sum % 16384
end
for database = 0, tonumber(ARGV[2]) - 1 do
  redis.call('SELECT', database)
  local cursor = '0'
  repeat
    local page = redis.call('SCAN', cursor, 'COUNT', 1000)
    cursor = page[1]
    for _, key in ipairs(page[2]) do
      if string.byte(ARGV[1], slot(key) + 1) == 1 then redis.call('DEL', key) end
    end
  until cursor == '0'
end";

/// Copies the dump. Returns whether it ends during an import of slots.
pub(super) fn copy(file: &File, dump: &Dump, output: &mut impl Write) -> io::Result<bool> {
    let (mut commands, mut copied) = (Commands::new(file, dump.commands, dump.end)?, dump.start);
    // Commands that follow each other share one pass through the keys.
    let (mut trimmed, mut imports) = (vec![0; SLOTS], 0_u64);
    while dump.is_about_slots && commands.offset < dump.end {
        let start = commands.offset;
        if matches!(commands.read()?, Step::Cut | Step::Invalid) {
            break;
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
    copy_range(file, copied..dump.end, output).map(|()| imports > 0)
}

/// The slots whose keys a command deletes. `None` leaves the command to the server, which refuses an unknown one.
fn deleted_slots(commands: &Commands<'_>) -> Option<Vec<RangeInclusive<usize>>> {
    let number = |word: &Vec<u8>| str::from_utf8(word).ok()?.parse::<usize>().ok();
    let range = |first, last| {
        Some(number(first)?..=number(last)?).filter(|range| !range.is_empty() && *range.end() < SLOTS)
    };
    let is = |name, second| commands.has(0, name) && commands.has(1, second);
    match &commands.words[..] {
        [_, _, count, ends @ ..]
            if is("TRIMSLOTS", "RANGES") && number(count)?.checked_mul(2)? == ends.len() =>
        {
            ends.chunks_exact(2).map(|pair| range(&pair[0], &pair[1])).collect()
        }
        [_, _, slot, ..] if is("CLUSTER", "FLUSHSLOT") => Some(vec![range(slot, slot)?]),
        _ => (is("CLUSTER", "SYNCSLOTS") || is("CLUSTER", "SETSLOT")).then(Vec::new),
    }
}

fn trim(slots: &mut [u8], output: &mut impl Write) -> io::Result<()> {
    if slots.contains(&1) {
        let databases = super::DATABASES.to_string();
        output.write_all(b"*5\r\n")?;
        for word in [b"EVAL", TRIM.as_bytes(), b"0", slots, databases.as_bytes()] {
            output.write_all(&[format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat())?;
        }
        slots.fill(0);
    }
    Ok(())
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
