//! Software of other projects that the tests use: servers, the Kubernetes API server, Helm, client libraries.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::LazyLock;

/// The folder with the software `name`. On the first call, `tests/external/get` builds or downloads it.
pub fn external(name: &str) -> PathBuf {
    let script = crate::project().join("tests/external/get");
    let output = Command::new(script).arg(name).stderr(Stdio::inherit()).output().unwrap();
    assert!(output.status.success(), "tests/external/get {name} failed");
    PathBuf::from(String::from_utf8(output.stdout).unwrap().trim_end())
}

/// The path of a server or Sentinel in its newest version. PATH has an older one.
pub fn newest(program: &str) -> PathBuf {
    static FOLDER: LazyLock<PathBuf> = LazyLock::new(|| external("newest-servers").join("bin"));
    FOLDER.join(program)
}

/// The path of a program of Redis 8.8, which only conda-forge has. A test that calls this has `redis_8_8` in its
/// name, so that `tests/harness` skips it on a machine without micromamba.
pub fn redis_8_8(program: &str) -> PathBuf {
    static FOLDER: LazyLock<PathBuf> = LazyLock::new(|| external("redis-8.8").join("bin"));
    FOLDER.join(program)
}

/// Whether this machine can install programs from conda-forge.
pub fn has_conda() -> bool {
    let folders = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&folders).any(|folder| folder.join("micromamba").exists())
}
