//! A fresh Debian in a folder of its own, for tests of the package.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::support::external;

/// Prepares the unpacked archive like a booted system. systemd doesn't run here, so this script creates the
/// services' folders in `/run`. Debian's standalone `systemctl` starts the services from their unit files.
const BOOT: &str = "set -euo pipefail
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root DEBIAN_FRONTEND=noninteractive
export PYTHONWARNINGS=ignore
cd /root
echo 'APT::Get::Assume-Yes true;' >/etc/apt/apt.conf.d/yes
mkdir -p /run/systemd/system
install -d -o redis -g redis /run/redis /run/sentinel
";

/// A root folder.
#[derive(Debug)]
pub(crate) struct Debian {
    root: TempDir,
}

impl Debian {
    /// Unpacks a Debian root file system from `tests/external/get`, such as `debian-12`.
    pub(crate) fn new(name: &str) -> Self {
        let root = TempDir::with_prefix("vedette-debian").unwrap();
        let archive = external(name).join("root.tar");
        let done = Command::new("tar").arg("-xpf").arg(archive).arg("-C").arg(root.path()).status().unwrap();
        assert!(done.success(), "unpacking {name}: {done}");
        Self { root }
    }

    /// Copies a file into root's home, where scripts start.
    pub(crate) fn put(&self, file: &Path) {
        fs::copy(file, self.root.path().join("root").join(file.file_name().unwrap())).unwrap();
    }

    /// Runs a bash script as root in its own network namespace. Returns its output. Services that the script
    /// starts are killed when it ends. If a command fails, the script stops and the test fails.
    #[track_caller]
    pub(crate) fn run(&self, script: &str) -> String {
        fs::write(self.root.path().join("root/.script"), format!("{BOOT}{script}")).unwrap();
        let enter = "mount --make-rprivate / && mount -t proc proc \"$0/proc\" && ip link set lo up &&
            exec chroot \"$0\" bash -x /root/.script";
        let output = Command::new("unshare")
            .args(["--mount", "--pid", "--net", "--fork", "--kill-child", "bash", "-c", enter])
            .arg(self.root.path())
            .stdin(Stdio::null())
            .output()
            .unwrap();
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        let (out, log) = (text(&output.stdout), text(&output.stderr));
        assert!(output.status.success(), "{}:\n{out}\n{log}", output.status);
        out
    }
}
