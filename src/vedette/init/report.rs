//! What `vedette init` prints. Commands are indented by four blanks, are quoted for a shell, and contain no secret.

use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use super::args::{DEFAULT_ADMIN, DEFAULT_FILE, DEFAULT_PORT};
use super::connect::Place;
use super::settings::{MAX_LAG, Setting};
use super::{InitArgs, Survey};
use crate::types::explanation::{counted, shell_word};

/// The widest line of text. A command stays on one line.
const WIDTH: usize = 80;
/// The number of data nodes, and of daemons, that survives the loss of any one.
const ENOUGH: usize = 3;
/// The file that deploy/vedette.service names.
const SERVICE_FILE: &str = "/etc/vedette/sentinel.conf";
/// Not the forwarder's default, because a data node of this machine may have that port.
const FORWARDER: &str = "127.0.0.1:7379";

struct Report<'a> {
    args: &'a InitArgs,
    survey: &'a Survey,
    text: String,
}

pub(super) fn text(args: &InitArgs, survey: &Survey, tokens: &Path) -> String {
    let mut report = Report { args, survey, text: String::new() };
    report.findings();
    report.daemons();
    report.data_nodes();
    report.strict();
    report.forwarder();
    report.checks(tokens);
    report.text
}

/// An option of vedette with a blank in front. Nothing without a value.
fn option(name: &str, value: Option<&str>) -> String {
    let join = |value: &str| if value.starts_with('-') { '=' } else { ' ' };
    value.map(|value| format!(" --{name}{}{}", join(value), shell_word(value))).unwrap_or_default()
}

/// A path that no program takes for an option or a command.
fn path(file: &str) -> String {
    shell_word(&if file.starts_with(['/', '.']) { file.to_owned() } else { format!("./{file}") })
}

impl Report<'_> {
    fn paragraph(&mut self, text: &str) {
        if !self.text.is_empty() {
            self.text.push('\n');
        }
        let mut column = 0;
        for word in text.split_whitespace() {
            let width = word.chars().count();
            if column > 0 {
                let fits = column + 1 + width <= WIDTH;
                self.text.push(if fits { ' ' } else { '\n' });
                column = if fits { column + 1 } else { 0 };
            }
            self.text.push_str(word);
            column += width;
        }
        self.text.push('\n');
    }

    fn command(&mut self, command: &str) {
        self.text.extend(["    ", command, "\n"]);
    }

    fn has_password(&self) -> bool {
        !self.survey.primary.node.client.passwords.is_empty()
    }

    fn tls_options(&self) -> String {
        let InitArgs { cacert, cert, key, .. } = self.args;
        let files = [("cacert", cacert), ("cert", cert), ("key", key)];
        files.iter().filter_map(|(name, file)| Some(format!(" --{name} {}", path(file.as_ref()?)))).collect()
    }

    fn findings(&mut self) {
        let Survey { primary, fleet, .. } = self.survey;
        let replicas = counted(primary.node.replicas().len() as u64, "replica");
        let (file, name, at) = (&self.args.file, &fleet.name, &primary.node.place);
        self.paragraph(&format!(
            "Wrote '{file}' for the group '{name}'. Its primary is {at}, with {replicas}."
        ));
        if !fleet.daemons.is_empty() {
            let daemons = fleet.daemons.iter().map(Place::to_string).collect::<Vec<_>>().join(", ");
            self.paragraph(&format!("The new daemon joins {daemons}, with the same quorum, down-after-milliseconds, failover-timeout and \
                 parallel-syncs. Copy by hand what else their files have, such as scripts, renamed commands and 'vedette' lines."));
        }
        let is_needed =
            self.has_password() || primary.replicas.iter().any(|node| !node.client.passwords.is_empty());
        if self.args.pass_file.is_some() && !is_needed {
            self.paragraph(
                "The password in --node-pass-file is left out, because no data node requires one.",
            );
        }
        primary.notes.iter().for_each(|note| self.paragraph(note));
        if self.has_password() && self.args.sentinel_pass_file.is_none() && self.args.cacert.is_none() {
            self.paragraph(
                "The data nodes require a password, but the daemon doesn't: any client that reaches its port can \
                 move the primary. --sentinel-pass-file sets one.",
            );
        }
    }

    fn daemons(&mut self) {
        let InitArgs { file, port, admin, .. } = self.args;
        self.paragraph("Start the daemon:");
        self.command(&start(file));
        let more = (ENOUGH - 1).saturating_sub(self.survey.fleet.daemons.len());
        if more == 0 {
            return;
        }
        if self.survey.primary.node.place.is_local() {
            self.paragraph(&format!(
                "Start {} on this machine, each in a terminal:",
                counted(more as u64, "more daemon")
            ));
            for step in (1..).take(more) {
                let port = port.wrapping_add(step);
                let admin = SocketAddr::new(admin.ip(), admin.port().wrapping_add(step));
                let file = Path::new(file).with_file_name(format!("sentinel-{port}.conf"));
                self.command(&self.init(&file.to_string_lossy(), port, admin));
            }
            return;
        }
        let needs_variable = self.has_password() && self.args.pass_file.is_none();
        let with = if needs_variable { ", with the password in REDISCLI_AUTH" } else { "" };
        self.paragraph(&format!("Run this on {}{with}:", counted(more as u64, "more machine")));
        // An address of this machine doesn't exist on the others.
        let is_portable = admin.ip().is_loopback() || admin.ip().is_unspecified();
        let admin = if is_portable { *admin } else { SocketAddr::from(([127, 0, 0, 1], admin.port())) };
        self.command(&self.init(file, *port, admin));
    }

    /// The commands that set up and start another daemon.
    fn init(&self, file: &str, port: u16, admin: SocketAddr) -> String {
        let (args, admin) = (self.args, admin.to_string());
        let options = [
            option("name", Some(&self.survey.fleet.name)),
            option("file", Some(file).filter(|file| *file != DEFAULT_FILE)),
            option("port", (port != DEFAULT_PORT).then(|| port.to_string()).as_deref()),
            option("admin", Some(admin.as_str()).filter(|admin| *admin != DEFAULT_ADMIN)),
            option("node-user", args.user.as_deref()),
            option("strict", args.strict.map(|replicas| replicas.to_string()).as_deref()),
            option("node-pass-file", args.pass_file.as_deref()),
            option("sentinel-pass-file", args.sentinel_pass_file.as_deref()),
            option("fleet-key-file", args.fleet_key_file.as_deref()),
            self.tls_options(),
        ];
        let primary = shell_word(&self.survey.primary.node.place.to_string());
        format!("vedette init {primary}{} && {}", options.concat(), start(file))
    }

    fn data_nodes(&mut self) {
        let Survey { primary, missing, fleet } = self.survey;
        // After a failover the new primary needs as many replicas as the old one.
        let needed = usize::try_from(fleet.strict).map_or(ENOUGH - 1, |strict| (strict + 1).max(ENOUGH - 1));
        let more = needed.saturating_sub(primary.node.replicas().len());
        if more == 0 && missing.is_empty() {
            return;
        }
        if let Some(user) = &self.args.user {
            self.paragraph(&format!(
                "The commands for data nodes need an administrator's rights. If '{user}' has only those of a daemon, \
                 run them as another user, and let the replicas log in with a user that may replicate."
            ));
        }
        if let Some(file) = self.args.pass_file.as_ref().filter(|_| self.has_password()) {
            self.paragraph("The next commands read the password of the data nodes from the environment:");
            self.command(&format!("export REDISCLI_AUTH=\"$(head -n 1 {} | tr -d '\\r')\"", path(file)));
        }
        if more > 0 {
            self.paragraph(&format!(
                "Attach {}. Put the address of each in place of HOST and PORT. A server loses its own data when it \
                 becomes a replica:",
                counted(more as u64, if more == needed { "replica" } else { "more replica" })
            ));
            let client = self.client("HOST", "PORT");
            let password = self.has_password().then_some(Setting::ReplicationPassword);
            let tls = self.args.cacert.as_ref().map(|_| Setting::ReplicationTls);
            let settings = [password, tls, Some(Setting::Persistence), Some(Setting::WriteGuard)];
            let strict = [Setting::MaxLag, Setting::Backlog].into_iter().filter(|_| fleet.strict > 0);
            settings.into_iter().flatten().chain(strict).for_each(|setting| self.set(&client, setting));
            let Place { host, port } = &primary.node.place;
            self.command(&format!("{client} replicaof {} {port}", shell_word(host)));
            self.command(&format!("{client} config rewrite"));
        }
        if missing.is_empty() {
            return;
        }
        let mut text = if more > 0 { "When the replicas are attached, set" } else { "Set" }.to_owned();
        text.push_str(" what the data nodes lack.");
        for (setting, why) in [
            (Setting::ReplicationPassword, " Without masterauth a node can't replicate after a failover."),
            (Setting::ReplicationTls, " Without tls-replication a node can't replicate after a failover."),
            (Setting::Persistence, " Without appendonly a restart loses the node's data."),
            (
                Setting::WriteGuard,
                " With min-replicas-to-write a primary that has no replica refuses writes, which a failover would lose. \
                 After a failover, writes then need a second replica.",
            ),
            (Setting::MaxLag, " A strict failover waits for min-replicas-max-lag."),
            (
                Setting::Backlog,
                " With repl-backlog-ttl 0 a primary without replicas keeps its replication id.",
            ),
        ] {
            text.extend(missing.iter().any(|lack| lack.settings.contains(&setting)).then_some(why));
        }
        self.paragraph(&text);
        for lack in missing {
            let client = self.client(&shell_word(&lack.place.host), &lack.place.port.to_string());
            lack.settings.iter().for_each(|setting| self.set(&client, *setting));
            if lack.has_file {
                self.command(&format!("{client} config rewrite"));
            }
        }
    }

    fn strict(&mut self) {
        let replicas = self.survey.fleet.strict;
        if replicas > 0 {
            self.paragraph(&format!(
                "For strict mode, every data node must start parked from now on: add '--replicaof 127.0.0.1 1' to the \
                 end of its command line. It needs no restart now. Only writes that 'WAIT {replicas}' confirms are \
                 protected: see docs/strict.md."
            ));
        }
    }

    /// The start of a command for a data node.
    fn client(&self, host: &str, port: &str) -> String {
        let is_valkey = self.survey.primary.node.details().valkey_version.is_some();
        let program = if is_valkey { "valkey-cli" } else { "redis-cli" };
        let tls = if self.args.cacert.is_some() { " --tls" } else { "" };
        let user =
            self.args.user.as_ref().map(|user| format!(" --user {}", shell_word(user))).unwrap_or_default();
        format!("{program} -h {host} -p {port}{tls}{}{user}", self.tls_options())
    }

    fn set(&mut self, client: &str, setting: Setting) {
        let words = match setting {
            Setting::ReplicationPassword => {
                if let Some(user) = &self.args.user {
                    self.command(&format!("{client} config set masteruser {}", shell_word(user)));
                }
                // Standard input keeps the password out of the list of processes.
                return self
                    .command(&format!("printf %s \"$REDISCLI_AUTH\" | {client} -x config set masterauth"));
            }
            Setting::ReplicationTls => "tls-replication yes".to_owned(),
            Setting::Persistence => "appendonly yes".to_owned(),
            Setting::WriteGuard => format!("min-replicas-to-write {}", self.survey.fleet.strict.max(1)),
            Setting::MaxLag => format!("min-replicas-max-lag {MAX_LAG}"),
            Setting::Backlog => "repl-backlog-ttl 0".to_owned(),
        };
        self.command(&format!("{client} config set {words}"));
    }

    /// The options with which a command reaches the new daemon.
    fn daemon_options(&self) -> String {
        let InitArgs { port, sentinel_pass_file, .. } = self.args;
        let at = (*port != DEFAULT_PORT).then(|| format!("127.0.0.1:{port}"));
        let password = option("sentinel-pass-file", sentinel_pass_file.as_deref());
        [option("at", at.as_deref()), password, self.tls_options()].concat()
    }

    fn forwarder(&mut self) {
        let name = &self.survey.fleet.name;
        let options = [
            self.daemon_options(),
            option("node-user", self.args.user.as_deref()),
            option("node-pass-file", self.args.pass_file.as_deref().filter(|_| self.has_password())),
            if name.starts_with('-') { " --" } else { "" }.to_owned(),
        ];
        self.paragraph("Give applications without Sentinel support one address for the primary:");
        self.command(&format!(
            "vedette forward --listen {FORWARDER}{} {}",
            options.concat(),
            shell_word(name)
        ));
    }

    fn checks(&mut self, tokens: &Path) {
        let admin = &self.args.admin;
        self.paragraph("Check that a failover would work:");
        self.command(&format!("vedette doctor{}", self.daemon_options()));
        let page = if admin.ip().is_unspecified() {
            SocketAddr::from(([127, 0, 0, 1], admin.port()))
        } else {
            *admin
        };
        self.paragraph(&format!("The page is at http://{page}/. Its token is in '{}'.", tokens.display()));
    }
}

/// The command that starts a daemon. The service can't read a file that belongs to root.
fn start(file: &str) -> String {
    if file == SERVICE_FILE && std::fs::metadata(file).is_ok_and(|file| file.uid() != 0) {
        return "systemctl enable --now vedette".to_owned();
    }
    format!("vedette {}", path(file))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_stay_one_word_and_are_no_options() {
        let words = |text: String| {
            let script = format!("printf '%s\\n' {text}");
            let output = std::process::Command::new("bash").args(["-c", &script]).output().unwrap();
            String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect::<Vec<_>>()
        };
        assert_eq!(words(option("name", Some("a;echo x;'b"))), ["--name", "a;echo x;'b"]);
        assert_eq!(words(option("name", Some("-$(x)"))), ["--name=-$(x)"]);
        assert_eq!(words(start("status")), ["vedette", "./status"]);
    }
}
