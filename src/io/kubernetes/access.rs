//! The clients for the API server. They are replaced when the credentials change.

use std::sync::{Arc, PoisonError, RwLock};

use kube::Client;

use super::source::Reading;
use super::{SetupError, Source, http};

/// Access to one API server. Clones share it.
///
/// [`Access::refresh`] reads the tokens and certificates again. Calls in progress keep the old ones.
#[derive(Clone)]
pub struct Access {
    source: Arc<Source>,
    current: Arc<RwLock<Clients>>,
}

struct Clients {
    reads: Client,
    writes: Client,
    namespace: String,
    digest: [u8; 32],
}

impl Clients {
    fn new(reading: &Reading) -> Result<Self, SetupError> {
        let client = || http::client(&reading.config).map_err(Box::new);
        Ok(Self {
            reads: client()?,
            writes: client()?,
            namespace: reading.config.default_namespace.clone(),
            digest: reading.digest,
        })
    }
}

impl Access {
    /// Reads the credentials. Sends nothing yet. Needs a tokio runtime.
    pub async fn new(source: Source) -> Result<Self, SetupError> {
        let clients = Clients::new(&source.read().await?)?;
        Ok(Self { source: Arc::new(source), current: Arc::new(RwLock::new(clients)) })
    }

    /// Reads the credentials again. If they changed, new calls use new connections, and the result is true.
    ///
    /// After an error the old credentials stay in use: the files can be half written. To be called every few
    /// seconds, and when a call is refused with status 401.
    pub async fn refresh(&self) -> Result<bool, SetupError> {
        let reading = self.source.read().await?;
        if reading.digest == self.with(|current| current.digest) {
            return Ok(false);
        }
        let clients = Clients::new(&reading)?;
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = clients;
        Ok(true)
    }

    /// The namespace that the credentials name.
    pub fn namespace(&self) -> String {
        self.with(|current| current.namespace.clone())
    }

    /// A client for programs that keep it: each of its requests uses the newest credentials.
    #[doc(hidden)]
    pub fn client(&self) -> Client {
        let access = self.clone();
        let send = move |request| {
            let client = access.reads();
            async move { client.send(request).await }
        };
        Client::new(tower::service_fn(send), self.namespace())
    }

    /// For lists and watches.
    pub(super) fn reads(&self) -> Client {
        self.with(|current| current.reads.clone())
    }

    /// For writes, and for reads that a write depends on.
    pub(super) fn writes(&self) -> Client {
        self.with(|current| current.writes.clone())
    }

    fn with<T>(&self, read: impl FnOnce(&Clients) -> T) -> T {
        read(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }
}
