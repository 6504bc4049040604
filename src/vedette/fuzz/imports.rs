//! The fuzz target `imports`: the files in `--file`.

/// `data` is read as the manifest of an append-only file, and as dumps and commands, also compressed.
pub fn imports(data: &[u8]) {
    crate::backup::import::fuzz(data);
}
