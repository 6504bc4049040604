//! A cluster for tests that only write objects: one that the tests start, or the one of `KUBECONFIG`.

use std::fs;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use k8s_openapi::ByteString;
use kube::config::Kubeconfig;
use tempfile::TempDir;

use super::{Account, Admin, ControlPlane};

/// An API server, and a client with all permissions.
#[derive(Debug)]
pub struct Cluster {
    admin: Admin,
    address: String,
    authority: PathBuf,
    /// Whether the cluster outlives the tests, so that they must delete what they create.
    outlives_tests: bool,
    namespaces: AtomicUsize,
}

impl Cluster {
    /// A cluster that ends with the test. `authority` is the file with the API server's CA certificate.
    pub(super) fn temporary(admin: Admin, address: String, authority: PathBuf) -> Self {
        Self { admin, address, authority, outlives_tests: false, namespaces: AtomicUsize::new(0) }
    }

    /// The cluster of the kubeconfig's current context. Writes its CA certificate into the folder `dir`.
    fn from_kubeconfig(kubeconfig: &Path, dir: &Path) -> Self {
        let parsed = Kubeconfig::read_from(kubeconfig).unwrap();
        let admin = Admin::of(None, parsed.clone());
        let context = parsed.current_context.expect("a current context");
        let context =
            parsed.contexts.into_iter().find(|known| known.name == context).unwrap().context.unwrap();
        let cluster = parsed.clusters.into_iter().find(|known| known.name == context.cluster).unwrap();
        let cluster = cluster.cluster.unwrap();
        let authority = dir.join("authority.crt");
        let pem = match (cluster.certificate_authority_data, cluster.certificate_authority) {
            (Some(data), _) => serde_json::from_value::<ByteString>(data.into()).unwrap().0,
            (None, Some(path)) => fs::read(path).unwrap(),
            (None, None) => panic!("{} has no CA certificate of the API server", kubeconfig.display()),
        };
        fs::write(&authority, pem).unwrap();
        let address = cluster.server.expect("an address of the API server");
        Self { admin, address, authority, outlives_tests: true, namespaces: AtomicUsize::new(0) }
    }

    /// The client with all permissions.
    pub const fn admin(&self) -> &Admin {
        &self.admin
    }

    /// `https://HOST:PORT`.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// The file with the API server's CA certificate.
    pub fn authority(&self) -> &Path {
        &self.authority
    }

    /// Whether the cluster outlives the tests, so that they must delete what they create.
    pub(super) const fn outlives_tests(&self) -> bool {
        self.outlives_tests
    }

    /// Creates a namespace with vedette's ServiceAccount and the permissions from `deploy/`.
    pub fn account(&self) -> Account<'_> {
        let number = self.namespaces.fetch_add(1, Ordering::Relaxed);
        Account::new(self, &format!("vedette-test-{}-{number}", std::process::id()))
    }
}

/// A cluster that tests share while at least one of them uses it. If `KUBECONFIG` is set, it is that cluster.
#[derive(Debug)]
pub enum Shared {
    Started(Box<ControlPlane>),
    FromKubeconfig(Box<Cluster>, TempDir),
}

impl Shared {
    /// The shared cluster. Starts one if none is in use.
    pub fn get() -> Arc<Self> {
        static SHARED: Mutex<Weak<Shared>> = Mutex::new(Weak::new());
        let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
        shared.upgrade().unwrap_or_else(|| {
            let new = Arc::new(match std::env::var_os("KUBECONFIG") {
                Some(path) => {
                    let dir = TempDir::with_prefix("vedette-cluster").unwrap();
                    Self::FromKubeconfig(
                        Box::new(Cluster::from_kubeconfig(Path::new(&path), dir.path())),
                        dir,
                    )
                }
                None => Self::Started(Box::new(ControlPlane::start(None))),
            });
            *shared = Arc::downgrade(&new);
            new
        })
    }
}

impl Deref for Shared {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        match self {
            Self::Started(plane) => plane,
            Self::FromKubeconfig(cluster, _) => cluster,
        }
    }
}
