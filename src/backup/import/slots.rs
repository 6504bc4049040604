//! Replaces the commands about slots in an append-only file, for a server without cluster mode. That mode would open a
//! TCP port, and would need the node's view of the cluster.

use std::io::{self, Write};
use std::ops::RangeInclusive;

use bytes::BytesMut;

use super::commands::Commands;
use crate::protocol::resp::encode;

pub(super) const SLOTS: usize = 16_384;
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

/// The slots whose keys a command deletes. `None` leaves the command to the server, which refuses an unknown one.
pub(super) fn deleted_slots(commands: &Commands<'_>) -> Option<Vec<RangeInclusive<usize>>> {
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

/// Writes the command that deletes the keys of the slots whose byte is 1, and sets these bytes to 0.
pub(super) fn trim(slots: &mut [u8], output: &mut impl Write) -> io::Result<()> {
    if slots.contains(&1) {
        let databases = super::DATABASES.to_string();
        let mut command = BytesMut::from("*5\r\n");
        for word in [b"EVAL", TRIM.as_bytes(), b"0", slots, databases.as_bytes()] {
            encode::bulk(word, &mut command);
        }
        output.write_all(&command)?;
        slots.fill(0);
    }
    Ok(())
}
