//! The directives that Sentinel shares with the data nodes, as typed values.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::values::Values;
use crate::telemetry::{LogConfig, LogFormat, Syslog};
use crate::types::action::Level;

pub use super::values::OutputLimit;

/// The directives that have an effect here. The others are only checked and kept for the rewrite of the file,
/// in `values`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct General {
    /// `port`; 0 disables the listener without TLS.
    pub port: u16,
    /// `tls-*`.
    pub tls: Tls,
    /// `bind`: addresses. With `-` in front an address is optional; `*` stands for every IPv4 address.
    pub bind: Vec<String>,
    /// `bind-source-addr`: source address of outgoing connections.
    pub bind_source_addr: Option<String>,
    /// `unixsocket`.
    pub unixsocket: Option<String>,
    /// `unixsocketperm`: mode bits. With 0 the umask determines the mode.
    pub unixsocketperm: u32,
    /// `timeout`: idle clients are disconnected after this number of seconds; 0 disables it.
    pub timeout: u32,
    /// `tcp-keepalive`, in seconds; 0 disables it.
    pub tcp_keepalive: u32,
    /// `tcp-backlog`.
    pub tcp_backlog: u32,
    /// `maxclients`.
    pub maxclients: u32,
    /// `maxmemory-clients`, in bytes; with 0 the daemon chooses a limit. A percentage counts as 0, because
    /// there is no `maxmemory` here.
    pub maxmemory_clients: u64,
    /// `protected-mode`.
    pub protected_mode: bool,
    /// `requirepass`: password of the user `default`.
    pub requirepass: Option<String>,
    /// `user` lines.
    pub users: Vec<UserLine>,
    /// `aclfile`.
    pub aclfile: Option<String>,
    /// `acllog-max-len`.
    pub acllog_max_len: u32,
    /// Whether `acl-pubsub-default` is `allchannels`.
    pub acl_pubsub_default_all: bool,
    /// `client-output-buffer-limit normal`.
    pub output_limit_normal: OutputLimit,
    /// `client-output-buffer-limit pubsub`.
    pub output_limit_pubsub: OutputLimit,
    /// `client-query-buffer-limit`, in bytes.
    pub query_buffer_limit: u64,
    /// `proto-max-bulk-len`, in bytes.
    pub proto_max_bulk_len: u64,
    /// `rename-command`: old and new names of this daemon's commands. An empty new name disables the command.
    pub renamed_commands: Vec<(String, String)>,
    /// `extended-redis-compatibility`.
    pub extended_redis_compatibility: bool,
    /// `loglevel`.
    pub loglevel: Level,
    /// `logfile`, as an absolute path. `None`: standard output.
    pub logfile: Option<PathBuf>,
    /// `syslog-enabled`.
    pub syslog_enabled: bool,
    /// `syslog-ident`.
    pub syslog_ident: String,
    /// `syslog-facility`, as its number.
    pub syslog_facility: u8,
    /// `dir`, as an absolute path: the working directory.
    pub dir: PathBuf,
    /// `daemonize`.
    pub daemonize: bool,
    /// `pidfile`.
    pub pidfile: Option<String>,
    /// `supervised`.
    pub supervised: Supervised,
    /// `vedette outside-read-only`.
    pub outside_read_only: bool,
    /// The words of each line in included files. The rewrite doesn't add these lines to the main file.
    pub included: BTreeSet<Vec<String>>,
    /// The values of all directives, including those without an effect, for the rewrite.
    pub values: Values,
}

impl General {
    /// Creates the typed directives. A relative path of the log file starts at `dir`.
    #[must_use]
    pub fn new(
        values: Values,
        dir: &Path,
        users: Vec<UserLine>,
        renamed_commands: Vec<(String, String)>,
    ) -> Self {
        let path = |name: &str| values.text(name).map(PathBuf::from);
        Self {
            port: values.number("port"),
            tls: Tls {
                port: values.number("tls-port"),
                replication: values.yes("tls-replication"),
                cert_file: path("tls-cert-file"),
                key_file: path("tls-key-file"),
                key_file_pass: values.text("tls-key-file-pass"),
                client_cert_file: path("tls-client-cert-file"),
                client_key_file: path("tls-client-key-file"),
                client_key_file_pass: values.text("tls-client-key-file-pass"),
                ca_cert_file: path("tls-ca-cert-file"),
                ca_cert_dir: path("tls-ca-cert-dir"),
                auth_clients: match values.text("tls-auth-clients").as_deref() {
                    Some("no") => AuthClients::No,
                    Some("optional") => AuthClients::Optional,
                    _ => AuthClients::Yes,
                },
                protocols: values.text("tls-protocols").unwrap_or_default(),
                ciphers: values.text("tls-ciphers"),
                ciphersuites: values.text("tls-ciphersuites"),
            },
            bind: values.words("bind"),
            bind_source_addr: values.text("bind-source-addr"),
            unixsocket: values.text("unixsocket"),
            unixsocketperm: values.number("unixsocketperm"),
            timeout: values.number("timeout"),
            tcp_keepalive: values.number("tcp-keepalive"),
            tcp_backlog: values.number("tcp-backlog"),
            maxclients: values.number("maxclients"),
            maxmemory_clients: values.number("maxmemory-clients"),
            protected_mode: values.yes("protected-mode"),
            requirepass: values.text("requirepass"),
            users,
            aclfile: values.text("aclfile"),
            acllog_max_len: u32::try_from(values.number::<u64>("acllog-max-len")).unwrap_or(u32::MAX),
            acl_pubsub_default_all: values.text("acl-pubsub-default").as_deref() == Some("allchannels"),
            output_limit_normal: values.output_limits()[0],
            output_limit_pubsub: values.output_limits()[2],
            query_buffer_limit: values.number("client-query-buffer-limit"),
            proto_max_bulk_len: values.number("proto-max-bulk-len"),
            renamed_commands,
            extended_redis_compatibility: values.yes("extended-redis-compatibility"),
            loglevel: values.text("loglevel").and_then(|word| Level::parse(&word)).unwrap_or(Level::Notice),
            logfile: path("logfile").map(|file| dir.join(file)),
            syslog_enabled: values.yes("syslog-enabled"),
            syslog_ident: values.text("syslog-ident").unwrap_or_default(),
            syslog_facility: facility(&values.text("syslog-facility").unwrap_or_default()),
            dir: dir.to_owned(),
            daemonize: values.yes("daemonize"),
            pidfile: values.text("pidfile"),
            supervised: match values.text("supervised").as_deref() {
                Some("systemd") => Supervised::Systemd,
                Some("upstart") => Supervised::Upstart,
                Some("auto") => Supervised::Auto,
                _ => Supervised::No,
            },
            outside_read_only: false,
            included: BTreeSet::new(),
            values,
        }
    }

    /// Changes the level that is written to the file, after SENTINEL CONFIG SET.
    pub fn set_loglevel(&mut self, level: Level) {
        self.loglevel = level;
        self.values.set_loglevel(level);
    }

    /// The log's destination and format.
    #[must_use]
    pub fn log_config(&self, format: LogFormat) -> LogConfig {
        LogConfig {
            level: self.loglevel,
            file: self.logfile.clone(),
            format,
            syslog: self
                .syslog_enabled
                .then(|| Syslog { ident: self.syslog_ident.clone(), facility: self.syslog_facility }),
        }
    }
}

/// The number of a syslog facility.
fn facility(name: &str) -> u8 {
    const USER: u8 = 1;
    const LOCAL0: u8 = 16;
    match name.strip_prefix("local").and_then(|number| number.parse::<u8>().ok()) {
        Some(number) if number < 8 => LOCAL0 + number,
        _ if name == "user" => USER,
        _ => LOCAL0,
    }
}

/// A `user` line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserLine {
    /// The user's name, then the rules.
    pub words: Vec<String>,
    /// Number of the line.
    pub line: usize,
    /// The line as read, for the error text. It can contain a password.
    pub text: String,
    /// Whether it is in an included file.
    pub included: bool,
}

/// The service manager that supervises the process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Supervised {
    /// None.
    #[default]
    No,
    /// systemd, which is notified through its socket.
    Systemd,
    /// upstart.
    Upstart,
    /// The one that the environment variables indicate.
    Auto,
}

/// The `tls-*` directives.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tls {
    /// `tls-port`; 0 disables the TLS listener.
    pub port: u16,
    /// `tls-replication`: all outgoing connections use TLS.
    pub replication: bool,
    /// `tls-cert-file`.
    pub cert_file: Option<PathBuf>,
    /// `tls-key-file`.
    pub key_file: Option<PathBuf>,
    /// `tls-key-file-pass`.
    pub key_file_pass: Option<String>,
    /// `tls-client-cert-file`.
    pub client_cert_file: Option<PathBuf>,
    /// `tls-client-key-file`.
    pub client_key_file: Option<PathBuf>,
    /// `tls-client-key-file-pass`.
    pub client_key_file_pass: Option<String>,
    /// `tls-ca-cert-file`.
    pub ca_cert_file: Option<PathBuf>,
    /// `tls-ca-cert-dir`.
    pub ca_cert_dir: Option<PathBuf>,
    /// `tls-auth-clients`.
    pub auth_clients: AuthClients,
    /// `tls-protocols`: names, or an empty text for the default.
    pub protocols: String,
    /// `tls-ciphers`.
    pub ciphers: Option<String>,
    /// `tls-ciphersuites`.
    pub ciphersuites: Option<String>,
}

impl Tls {
    /// The files of outgoing connections, by the options of redis-cli that take them. `None` if these use no TLS.
    pub(crate) fn client_options(&self) -> Option<std::collections::BTreeMap<String, String>> {
        let (cert, key) = match &self.client_cert_file {
            Some(_) => (&self.client_cert_file, &self.client_key_file),
            None => (&self.cert_file, &self.key_file),
        };
        let all = [
            ("--cacert", &self.ca_cert_file),
            ("--cacertdir", &self.ca_cert_dir),
            ("--cert", cert),
            ("--key", key),
        ];
        let named = |(option, path): (&str, &Option<PathBuf>)| {
            Some((option.to_owned(), std::path::absolute(path.as_ref()?).ok()?.display().to_string()))
        };
        self.replication.then(|| all.into_iter().filter_map(named).collect())
    }
}

/// Whether clients must present a certificate to the TLS listener.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AuthClients {
    /// No certificate is requested.
    No,
    /// A valid certificate is required.
    #[default]
    Yes,
    /// A certificate is optional, but must be valid.
    Optional,
}
