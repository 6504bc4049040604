//! Where the sources and the program under test are.

use std::path::Path;
use std::sync::LazyLock;

/// The top folder of the repository.
pub fn project() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
}

/// The path of the program that Cargo has built for this test or bench.
pub fn vedette() -> &'static str {
    static PATH: LazyLock<String> = LazyLock::new(|| {
        std::env::var("CARGO_BIN_EXE_vedette")
            .expect("Cargo sets CARGO_BIN_EXE_vedette for tests and benches")
    });
    &PATH
}
