//! The server for clients and other daemons: listeners, one task per connection, and all commands that don't
//! need the engine.
//!
//! `conn` reads and decodes a request. `dispatch` finds the command and checks authentication, rights and
//! context. Then `commands` answers it, or the [`Backend`] does, at once or later. Everything runs on one
//! thread. While a request waits for its reply, only later requests of the same client wait.

mod accept;
mod access;
mod backend;
mod client;
mod commands;
mod config;
mod conn;
mod counters;
mod describe;
mod descriptors;
mod dispatch;
mod docs;
mod error;
mod housekeeping;
mod inner;
mod listen;
mod memory;
mod pause;
mod peer;
mod pubsub;
mod read_only;
mod relations;
mod slots;
mod stats;
pub(crate) mod tls;
mod tls_socket;
mod votes;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use tokio::time::Instant;

use self::counters::Counters;
use self::inner::Inner;
pub use self::inner::Server;
use self::listen::{Listener, Listeners};
use self::pubsub::PubSub;
pub(crate) use self::relations::Relations;
use crate::acl::{Acl, AclConfig};
use crate::protocol::commands::Table;
pub use backend::{Backend, ClientServer};
pub use config::ServerConfig;
pub use error::BindError;
pub use stats::ServerStats;

/// The server after its sockets were opened. It serves no clients yet.
#[derive(Debug)]
pub struct Bound {
    config: ServerConfig,
    listeners: Listeners,
    tls: Option<Arc<rustls::ServerConfig>>,
    table: Table,
    acl: Acl,
    max_clients: usize,
}

impl Server {
    /// Loads users and certificates, and opens the sockets. Blocks while it reads files and resolves names in
    /// `bind`.
    ///
    /// # Errors
    /// [`BindError`] has the lines that Sentinel logs.
    pub fn bind(config: ServerConfig) -> Result<Bound, BindError> {
        let general = &config.general;
        let mut table = Table::new(config.identity);
        for (old, new) in &general.renamed_commands {
            table.rename(old, new).map_err(BindError::Rename)?;
        }
        let acl = Acl::new(AclConfig {
            identity: config.identity,
            requirepass: general.requirepass.clone(),
            users: general.users.iter().map(|line| line.words.clone()).collect(),
            aclfile: general.aclfile.as_ref().map(Into::into),
            log_max_len: usize::try_from(general.acllog_max_len).unwrap_or(usize::MAX),
            all_channels: general.acl_pubsub_default_all,
        })?;
        let tls = match general.tls.port {
            0 => None,
            _ => Some(
                tls::configure(&general.tls).map_err(|error| BindError::Tls { reason: error.to_string() })?,
            ),
        };
        let mut listeners = listen::open(general, config.outside_port)?;
        let wanted = usize::try_from(general.maxclients).unwrap_or(usize::MAX);
        let (max_clients, lines) = descriptors::provide(wanted);
        listeners.warnings.extend(lines);
        Ok(Bound { config, listeners, tls, table, acl, max_clients })
    }
}

impl Bound {
    /// Lines for the log at level warning: addresses that can't be used, and limits that could not be raised.
    #[must_use]
    pub fn warnings(&self) -> &[String] {
        &self.listeners.warnings
    }

    /// Lines for the log at level notice, about the loaded users.
    #[must_use]
    pub fn notices(&self) -> Vec<String> {
        self.acl.notices()
    }

    /// Starts serving clients, with tasks on the current [`tokio::task::LocalSet`].
    ///
    /// # Errors
    /// The runtime can't use a socket.
    pub fn serve(self, backend: Rc<dyn Backend>) -> io::Result<Server> {
        let unix_socket = self.listeners.sockets.iter().find_map(|listener| match listener {
            Listener::Unix { path, .. } => Some(path.clone()),
            Listener::Tcp { .. } => None,
        });
        let inner = Rc::new(Inner {
            memory_limit: memory::limit(&self.config.general, self.max_clients),
            slots: RefCell::default(),
            config: self.config,
            max_clients: self.max_clients,
            backend,
            relations: OnceCell::new(),
            table: self.table,
            acl: RefCell::new(self.acl),
            clients: RefCell::new(BTreeMap::new()),
            pubsub: RefCell::new(PubSub::default()),
            counters: Counters::default(),
            pause: RefCell::new(None),
            tls: RefCell::new(self.tls),
            scratch: RefCell::new(BytesMut::new()),
            started_at: Instant::now(),
            executable: std::env::current_exe().unwrap_or_default(),
            tasks: RefCell::new(Vec::new()),
            unix_socket: RefCell::new(unix_socket),
            next_id: Cell::new(1),
            busy: Cell::new(0),
        });
        for listener in self.listeners.sockets {
            accept::spawn(&inner, listener)?;
        }
        housekeeping::spawn(&inner);
        Ok(Server { inner })
    }
}
