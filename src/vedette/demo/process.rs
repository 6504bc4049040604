//! A child process that ends with the demo.

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use super::error::Error;

/// Number of lines of the log that are shown when a process ends unexpectedly.
const LOG_LINES: usize = 8;

/// A running program that writes its output to a file. Killed on drop.
///
/// Signals are sent only until the child has been waited for, so its pid can't belong to another process.
pub(super) struct Process {
    name: String,
    child: Child,
    log: PathBuf,
}

impl Process {
    /// Starts `program` in `folder`. Its output goes to `folder/out.log`.
    pub(super) fn start(name: &str, program: &Path, args: &[&str], folder: &Path) -> Result<Self, Error> {
        Self::start_command(name, Command::new(program).args(args), folder)
    }

    /// The same for a command with its own environment.
    pub(super) fn start_command(name: &str, command: &mut Command, folder: &Path) -> Result<Self, Error> {
        let program = PathBuf::from(command.get_program());
        let log = folder.join("out.log");
        let open = || File::options().create(true).append(true).open(&log);
        let output = open().and_then(|out| Ok((out, open()?))).map_err(|source| Error::Folder {
            action: "write",
            path: log.clone(),
            source,
        });
        let (out, err) = output?;
        let child = command
            .current_dir(folder)
            .stdin(Stdio::null())
            .stdout(out)
            .stderr(err)
            // Its own process group, so that Ctrl-C in the terminal reaches only the demo, which ends its
            // children in order.
            .process_group(0)
            .spawn()
            .map_err(|source| Error::Spawn { program, source })?;
        Ok(Self { name: name.to_owned(), child, log })
    }

    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The exit status, if the process has ended.
    pub(super) fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    /// Returns an error if the process has ended. `stage` is what the demo was waiting for.
    pub(super) fn check(&mut self, stage: &str) -> Result<(), Error> {
        match self.ended() {
            None => Ok(()),
            Some(status) => Err(Error::Ended {
                name: self.name.clone(),
                status: status.to_string(),
                stage: stage.to_owned(),
                log: self.log_end(),
            }),
        }
    }

    /// Its output, after that of earlier processes in the same folder.
    pub(super) fn output(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    /// The last lines of its output, indented.
    pub(super) fn log_end(&self) -> String {
        let text = self.output();
        let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
        let from = lines.len().saturating_sub(LOG_LINES);
        lines[from..].iter().map(|line| format!("  | {line}")).collect::<Vec<_>>().join("\n")
    }

    /// Sends SIGTERM.
    pub(super) fn terminate(&mut self) {
        if self.ended().is_none() {
            // Fails only if the process has just ended.
            let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
        }
    }

    /// Sends SIGKILL and waits until the process has ended.
    pub(super) fn kill(&mut self) {
        // Fails only if the process has already ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn alive(pid: u32) -> bool {
        Path::new(&format!("/proc/{pid}")).exists()
    }

    #[test]
    fn a_dropped_process_is_killed() {
        let folder = tempfile::tempdir().unwrap();
        let process = Process::start("sleep", Path::new("/bin/sleep"), &["60"], folder.path()).unwrap();
        let pid = process.pid();
        assert!(alive(pid));
        drop(process);
        assert!(!alive(pid));
    }

    #[test]
    fn an_unexpected_end_is_reported_with_the_last_output() {
        let folder = tempfile::tempdir().unwrap();
        let mut process =
            Process::start("sh", Path::new("/bin/sh"), &["-c", "echo no such luck; exit 3"], folder.path())
                .unwrap();
        process.child.wait().unwrap();
        let error = process.check("waiting").unwrap_err().to_string();
        assert!(error.contains("exit status: 3") && error.contains("| no such luck"), "{error}");
    }

    #[test]
    fn terminate_sends_a_signal_and_can_be_repeated() {
        let folder = tempfile::tempdir().unwrap();
        let mut process = Process::start("sleep", Path::new("/bin/sleep"), &["60"], folder.path()).unwrap();
        process.terminate();
        process.child.wait().unwrap();
        assert!(process.ended().is_some());
        process.terminate();
    }
}
