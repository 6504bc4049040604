//! Reads the address and the credentials of the API server, and detects changes.

use std::io;
use std::path::{Path, PathBuf};

use kube::Config;
use kube::config::{AuthInfo, KubeConfigOptions, Kubeconfig, KubeconfigError};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use sha2::{Digest, Sha256};

use super::SetupError;
use crate::files;

/// The folder with the token of a Pod's ServiceAccount.
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// The files that hold the address or the credentials of an API server.
#[derive(Clone, Debug)]
pub enum Source {
    /// The files `token`, `ca.crt` and `namespace` of a Pod's ServiceAccount. The kubelet keeps them up to
    /// date.
    Cluster {
        /// `https://HOST:PORT`.
        address: String,
        /// The folder with the files.
        folder: PathBuf,
    },
    /// A kubeconfig and the files that it names. Its current context is used.
    Kubeconfig(PathBuf),
}

/// What was read, with a digest that changes if any file does.
pub(super) struct Reading {
    pub(super) config: Config,
    pub(super) digest: [u8; 32],
}

impl Source {
    /// The ServiceAccount of a Pod, with the values of `KUBERNETES_SERVICE_HOST` and
    /// `KUBERNETES_SERVICE_PORT`.
    pub fn cluster(host: &str, port: &str) -> Self {
        let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
        Self::Cluster { address: format!("https://{host}:{port}"), folder: PathBuf::from(ACCOUNT) }
    }

    /// The source for this process: the file in `KUBECONFIG`, or else the Pod's ServiceAccount. `variable`
    /// returns the value of an environment variable.
    ///
    /// # Errors
    /// [`SetupError::NoSource`] if neither exists.
    pub fn from_environment(variable: impl Fn(&str) -> Option<String>) -> Result<Self, SetupError> {
        let variable = |name| variable(name).filter(|value| !value.is_empty());
        if let Some(path) = variable("KUBECONFIG") {
            return Ok(Self::Kubeconfig(PathBuf::from(path)));
        }
        match (variable("KUBERNETES_SERVICE_HOST"), variable("KUBERNETES_SERVICE_PORT")) {
            (Some(host), Some(port)) => Ok(Self::cluster(&host, &port)),
            _ => Err(SetupError::NoSource),
        }
    }

    /// Reads all files. Blocks for a short time.
    pub(super) async fn read(&self) -> Result<Reading, SetupError> {
        match self {
            Self::Cluster { address, folder } => read_cluster(address, folder),
            Self::Kubeconfig(path) => read_kubeconfig(path).await,
        }
    }
}

fn read_cluster(address: &str, folder: &Path) -> Result<Reading, SetupError> {
    let mut hasher = Sha256::new();
    let mut file = |name: &str| {
        let path = folder.join(name);
        let bytes = read(&path)?;
        add(&mut hasher, &bytes);
        String::from_utf8(bytes).map_err(|error| SetupError::Read {
            path: path.display().to_string(),
            error: io::Error::new(io::ErrorKind::InvalidData, error.utf8_error()),
        })
    };
    let (token, authority, namespace) = (file("token")?, file("ca.crt")?, file("namespace")?);
    let mut config = trusting(address, folder, authority.as_bytes())?;
    namespace.trim().clone_into(&mut config.default_namespace);
    config.auth_info = AuthInfo { token: Some(token.trim().to_owned().into()), ..AuthInfo::default() };
    Ok(Reading { config, digest: hasher.finalize().into() })
}

/// A configuration without credentials. `authority` is the content of `ca.crt` in `folder`.
pub(super) fn trusting(address: &str, folder: &Path, authority: &[u8]) -> Result<Config, SetupError> {
    let url = address.parse().map_err(|_| SetupError::Address(address.to_owned()))?;
    let mut config = Config::new(url);
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(authority)
        .map(|found| found.map(|certificate| certificate.to_vec()))
        .collect();
    let certificates = certificates.ok().filter(|found| !found.is_empty());
    let authority = || SetupError::Authority { path: folder.join("ca.crt").display().to_string() };
    config.root_cert = Some(certificates.ok_or_else(authority)?);
    Ok(config)
}

async fn read_kubeconfig(path: &Path) -> Result<Reading, SetupError> {
    let wrong = |error: KubeconfigError| SetupError::Kubeconfig {
        path: path.display().to_string(),
        error: Box::new(error),
    };
    let mut hasher = Sha256::new();
    add(&mut hasher, &read(path)?);
    let kubeconfig = Kubeconfig::read_from(path).map_err(wrong)?;
    for named in named_files(&kubeconfig) {
        // The current context may not need this file. If it does, the error follows below.
        add(&mut hasher, &read(Path::new(&named)).unwrap_or_default());
    }
    let config =
        Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await.map_err(wrong)?;
    Ok(Reading { config, digest: hasher.finalize().into() })
}

fn named_files(kubeconfig: &Kubeconfig) -> Vec<String> {
    let clusters = kubeconfig.clusters.iter().filter_map(|named| named.cluster.as_ref());
    let users = kubeconfig.auth_infos.iter().filter_map(|named| named.auth_info.as_ref());
    clusters
        .filter_map(|cluster| cluster.certificate_authority.clone())
        .chain(users.flat_map(|user| {
            [&user.client_certificate, &user.client_key, &user.token_file].into_iter().flatten().cloned()
        }))
        .collect()
}

pub(super) fn read(path: &Path) -> Result<Vec<u8>, SetupError> {
    files::read_file_or_pipe(path, files::LARGEST_PEM)
        .map_err(|error| SetupError::Read { path: path.display().to_string(), error })
}

/// Adds a file to the digest. Its length is added first, so that bytes that move from one file to the next
/// are a change.
fn add(hasher: &mut Sha256, bytes: &[u8]) {
    hasher.update(bytes.len().to_le_bytes());
    hasher.update(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(host: &str) -> String {
        match Source::cluster(host, "6443") {
            Source::Cluster { address, .. } => address,
            Source::Kubeconfig(path) => panic!("{}", path.display()),
        }
    }

    #[test]
    fn an_ipv6_address_is_put_in_brackets() {
        assert_eq!(address("10.96.0.1"), "https://10.96.0.1:6443");
        assert_eq!(address("fd00::1"), "https://[fd00::1]:6443");
    }

    #[test]
    fn a_kubeconfig_has_priority_over_the_service_account() {
        let pod = [("KUBERNETES_SERVICE_HOST", "10.96.0.1"), ("KUBERNETES_SERVICE_PORT", "443")];
        let found = |variables: &[(&str, &str)]| {
            Source::from_environment(|name| {
                variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned())
            })
        };
        assert!(
            matches!(found(&pod), Ok(Source::Cluster { address, .. }) if address == "https://10.96.0.1:443")
        );
        let both = [pod[0], pod[1], ("KUBECONFIG", "/etc/k")];
        assert!(matches!(found(&both), Ok(Source::Kubeconfig(path)) if path == Path::new("/etc/k")));
        let empty = [pod[0], pod[1], ("KUBECONFIG", "")];
        assert!(matches!(found(&empty), Ok(Source::Cluster { .. })));
        assert!(matches!(found(&pod[..1]), Err(SetupError::NoSource)));
    }

    #[test]
    fn bytes_that_move_to_the_next_file_change_the_digest() {
        let digest = |files: [&str; 2]| {
            let mut hasher = Sha256::new();
            files.iter().for_each(|file| add(&mut hasher, file.as_bytes()));
            hasher.finalize()
        };
        assert_ne!(digest(["ab", "c"]), digest(["a", "bc"]));
    }
}
