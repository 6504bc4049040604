//! The lines of CLIENT LIST and CLIENT INFO.

/// The value of a field, such as `id`. A value has no blanks.
pub fn field<'a>(line: &'a str, key: &str) -> Option<&'a str> {
    line.split(' ').find_map(|field| field.strip_prefix(key)?.strip_prefix('='))
}
