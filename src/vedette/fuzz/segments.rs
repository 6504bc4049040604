//! The fuzz target `segments`: the stored writes of a continuous backup.

/// `data` is read as a segment, as the name of one, and as commands.
pub fn segments(data: &[u8]) {
    crate::backup::stream::fuzz(data);
}
