//! `kubectl vedette`: kubectl runs the program `kubectl-vedette` with the words after `vedette`. It forwards a
//! port to a member of the fleet, and runs the same commands there.

use std::env;
use std::ffi::{OsStr, OsString};
use std::io::{self, BufRead as _, BufReader};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use super::doctor::KUBECTL;
use super::{Exit, Failure};

/// The program's name as a plugin of kubectl.
const NAME: &str = "kubectl-vedette";
/// Options of kubectl that have a value.
const OPTIONS: [&str; 5] = ["-n", "--namespace", "--context", "--kubeconfig", "--cluster"];
/// The fleet's Service, as the manifests and the Helm chart name it.
const SERVICE: &str = "service/vedette";

/// A running `kubectl port-forward`. It ends when this is dropped.
struct Forwarding {
    kubectl: Child,
    /// kubectl writes a line for each connection, and ends if its output is closed.
    output: BufReader<ChildStdout>,
}

impl Forwarding {
    fn start(options: &[OsString]) -> io::Result<Self> {
        let mut kubectl = Command::new("kubectl")
            .args(options)
            .args(["port-forward", SERVICE, ":26379"])
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()?;
        let output = kubectl.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        Ok(Self { kubectl, output: BufReader::new(output) })
    }
}

impl Drop for Forwarding {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.kubectl.kill();
        let _ = self.kubectl.wait();
    }
}

/// Runs a command if the program was started as a plugin of kubectl. Returns the exit status, and an error
/// message for standard error. `args` begins with the program's name.
#[must_use]
pub fn run_as_plugin(args: &[OsString]) -> Option<(u8, Option<String>)> {
    let name = args.first().and_then(|path| Path::new(path).file_name())?;
    (name == NAME).then(|| match run(args.get(1..).unwrap_or_default()) {
        Ok(status) => (status, None),
        Err(failure) => (failure.exit() as u8, Some(failure.to_string())),
    })
}

fn run(args: &[OsString]) -> Result<u8, Failure> {
    let (options, command) = split(args);
    if command.first().is_some_and(|word| word == "ui") {
        // It talks to the API server itself. This process becomes it, so that it receives the signals.
        return Err(Command::new(env::current_exe()?)
            .arg0("vedette")
            .args(command)
            .args(options)
            .exec()
            .into());
    }
    let no_start = |error| Failure::NoAnswer(format!("failed to start 'kubectl port-forward': {error}"));
    let mut forwarding = Forwarding::start(options).map_err(no_start)?;
    let mut line = String::new();
    forwarding.output.read_line(&mut line)?;
    let at = forwarded(&line).ok_or_else(|| {
        Failure::NoAnswer(format!("kubectl failed to forward a port to {SERVICE}; its message is above"))
    })?;
    let status = Command::new(env::current_exe()?)
        .arg0("vedette")
        .args(command)
        .env("VEDETTE_AT", at)
        .env(KUBECTL, options.join(OsStr::new(" ")))
        .status()?;
    Ok(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(Exit::Found as u8))
}

/// Splits the words into options of kubectl, which come first, and the command.
fn split(args: &[OsString]) -> (&[OsString], &[OsString]) {
    let mut at = 0;
    while let Some(word) = args.get(at).and_then(|word| word.to_str()).filter(|word| word.starts_with('-')) {
        at += if OPTIONS.contains(&word) { 2 } else { 1 };
    }
    args.split_at(at.min(args.len()))
}

/// The address in kubectl's first line: `Forwarding from 127.0.0.1:40123 -> 26379`.
fn forwarded(line: &str) -> Option<&str> {
    line.strip_prefix("Forwarding from ")?.split(" -> ").next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_of_kubectl_come_before_the_command() {
        let args: Vec<OsString> =
            ["-n", "redis", "--context=prod", "status", "orders", "--all"].map(OsString::from).into();
        let (options, command) = split(&args);
        assert_eq!((options.len(), command[0].to_str()), (3, Some("status")));
        assert_eq!(split(&args[..1]).0.len(), 1);
        assert_eq!(forwarded("Forwarding from 127.0.0.1:40123 -> 26379\n"), Some("127.0.0.1:40123"));
        assert_eq!(forwarded("error: no such service"), None);
        assert!(run_as_plugin(&[OsString::from("/usr/bin/vedette")]).is_none());
    }
}
