//! Saves the state in the configuration file.

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use super::ports::{Saver, Saving};
use crate::config::store::{Saved, Store, WriteError};
use crate::server::Server;
use crate::telemetry::Telemetry;
use crate::types::action::Level;
use crate::types::settings::Settings;

/// Writes the configuration file on another thread, because writing blocks.
pub(crate) struct FileSaver {
    store: Arc<Store>,
    /// Its users are saved in the file, too.
    server: OnceCell<Server>,
    level: Rc<Cell<Level>>,
    log: Telemetry,
    /// The last logged error. None after a successful write.
    failure: Rc<RefCell<Option<String>>>,
}

impl FileSaver {
    pub(crate) fn new(store: Store, level: Rc<Cell<Level>>, log: Telemetry) -> Self {
        Self { store: Arc::new(store), server: OnceCell::new(), level, log, failure: Rc::default() }
    }

    /// Sets the server whose users are saved. Must be called once, before the first save.
    pub(crate) fn set_server(&self, server: Server) {
        // A second call has no effect.
        let _ = self.server.set(server);
    }

    /// Whether the file can be written. Blocks, so it may be called only during the start.
    pub(crate) fn probe(&self) -> bool {
        report(self.store.probe(), &self.failure, &self.log).is_ok()
    }
}

/// Logs a new error or a write in place. Returns the system's error text if the write failed.
fn report(
    written: Result<Saved, WriteError>,
    failure: &RefCell<Option<String>>,
    log: &Telemetry,
) -> Result<(), String> {
    match written {
        Ok(saved) => {
            failure.take();
            if let Saved::InPlace(reason) = saved {
                let text = format!(
                    "The configuration file can't be replaced ({reason}) and is written in place. A power cut during a write can \
                     damage it. Mount the folder instead of the file, or make the folder writable"
                );
                log.line(Level::Notice, None, &text);
            }
            Ok(())
        }
        Err(error) => {
            let text = error.to_string();
            if failure.replace(Some(text.clone())).as_ref() != Some(&text) {
                log.line(Level::Warning, None, &text);
            }
            Err(error.reason())
        }
    }
}

impl Saver for FileSaver {
    fn save(&self, settings: Settings) -> Saving {
        let (store, level, log) = (self.store.clone(), self.level.get(), self.log.clone());
        let failure = self.failure.clone();
        let users = self.server.get().map(Server::acl_lines).unwrap_or_default();
        Box::pin(async move {
            let written = tokio::task::spawn_blocking(move || store.write(&settings, &users, level)).await;
            match written {
                Ok(written) => report(written, &failure, &log),
                Err(error) => Err(error.to_string()),
            }
        })
    }
}

/// Saves nothing: for fleet members without a writable configuration file. Their state is in Leases.
pub(crate) struct NoFile;

impl Saver for NoFile {
    fn save(&self, _: Settings) -> Saving {
        Box::pin(async { Ok(()) })
    }
}
