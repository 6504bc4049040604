//! Divides a reply to INFO into names and values.

/// The names and values of all lines. Skips lines that aren't UTF-8: a path can contain any bytes.
pub fn fields(info: &[u8]) -> impl Iterator<Item = (&str, &str)> {
    info.split(|byte| *byte == b'\n').filter_map(|line| {
        let line = std::str::from_utf8(line).ok()?;
        line.strip_suffix('\r').unwrap_or(line).split_once(':')
    })
}

/// The number of keys of a database, `db0:keys=5,expires=0`.
pub(super) fn keys(key: &str, value: &str) -> Option<u64> {
    key.strip_prefix("db")?.parse::<u32>().ok()?;
    value.strip_prefix("keys=")?.split(',').next()?.parse().ok()
}
