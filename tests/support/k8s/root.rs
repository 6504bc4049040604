//! The file system and the environment of a container that mounts volumes: the machine's own files, with the
//! Pod's volumes at their places. The container's programs are those on PATH.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use crate::Program;

/// Builds the file system in a mount namespace of its own, which ends with the container. `/mnt` exists on every
/// machine, and no test uses it.
const SCRIPT: &str = r#"
set -e
root=/mnt
mount -t tmpfs root $root
for entry in /*; do
  if [ -L "$entry" ]; then cp -P "$entry" $root/
  elif [ "$entry" = /run ]; then mkdir $root/run; mount -t tmpfs run $root/run
  elif [ -d "$entry" ] && [ "$entry" != /mnt ]; then mkdir "$root$entry"; mount --rbind "$entry" "$root$entry"
  fi
done
while [ "$1" != -- ]; do
  [ -e "$root$2" ] || mkdir -p "$root$2"
  mount --bind "$1" "$root$2"
  shift 2
done
shift
exec chroot $root "$@"
"#;

/// What a container sees besides the machine's own files.
#[derive(Clone, Debug, Default)]
pub(super) struct Root {
    /// Files or folders, and where they are mounted.
    pub(super) mounts: Vec<(PathBuf, String)>,
    /// Environment variables.
    pub(super) environment: BTreeMap<String, String>,
}

impl Root {
    /// A command that starts a container.
    pub(super) fn start(&self, words: &[String]) -> Command {
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", SCRIPT, "container"]);
        for (source, target) in &self.mounts {
            command.arg(source).arg(target);
        }
        command.arg("--");
        self.add_words(&mut command, words);
        command
    }

    /// A command inside a running container, as hooks and probes run it.
    pub(super) fn enter(&self, process: u32, words: &[String]) -> Command {
        let mut command = Command::new("nsenter");
        command.args(["--mount", "--root", "--wd", "--target", &process.to_string(), "--"]);
        self.add_words(&mut command, words);
        command
    }

    fn add_words(&self, command: &mut Command, words: &[String]) {
        // The developer's KUBECONFIG would take priority over the Pod's ServiceAccount.
        command.args(self.expanded(words)).env_remove("KUBECONFIG").envs(&self.environment);
    }

    /// The words with `$(NAME)` replaced by the variable, as a kubelet does it.
    fn expanded(&self, words: &[String]) -> Vec<String> {
        let expand = |word: &String| {
            let replace =
                |word: String, (name, value): (&String, &String)| word.replace(&format!("$({name})"), value);
            self.environment.iter().fold(word.clone(), replace)
        };
        words.iter().map(expand).collect()
    }
}

/// The program that an image runs if the container sets no command. `None` if the image is unknown.
pub(super) fn entry_point(image: &str) -> Option<&'static str> {
    static LAST_RELEASE: LazyLock<Program> = LazyLock::new(Program::last_release);
    static EARLIER: LazyLock<PathBuf> = LazyLock::new(|| crate::external("release-9bb3922").join("vedette"));
    let name = Path::new(image).file_name()?.to_str()?.split(':').next()?;
    match name {
        "vedette" => Some(crate::vedette()),
        "last-release" => LAST_RELEASE.path().to_str(),
        "release-9bb3922" => EARLIER.to_str(),
        "redis" => Some("redis-server"),
        "valkey" => Some("valkey-server"),
        _ => None,
    }
}
