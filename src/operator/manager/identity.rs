//! Whose identity the requests to the API server have.

use std::time::Duration;

use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use kube::api::PostParams;
use kube::{Api, Client};
use sha2::{Digest as _, Sha256};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::cluster;
use crate::kubernetes::{self, Choice, Login, SetupError};
use crate::web::Problem;

/// The header in which oauth2-proxy passes an access token on.
const FORWARDED: &str = "x-forwarded-access-token";
/// The kubeconfig is read again at most this often: that may run a plugin.
const RELOAD_INTERVAL: Duration = Duration::from_secs(3);
const RELOAD_LIMIT: Duration = Duration::from_secs(30);

pub(super) enum Identity {
    /// That of the kubeconfig, for whoever has the key.
    Own(Box<Own>),
    /// That of the token in each request. The client has none.
    Sent(Client),
}

/// The identity of the person who has started `vedette ui`.
pub(super) struct Own {
    /// It names the context, so that a later `kubectl config use-context` doesn't lead the page to another cluster.
    choice: Choice,
    key_digest: [u8; 32],
    /// With the time at which it was last read again.
    login: Mutex<(Login, Option<Instant>)>,
}

/// A person whom the API server has accepted.
pub(super) struct Person {
    pub(super) client: Client,
    /// `None` if the API server doesn't tell.
    pub(super) user: Option<String>,
    /// Differs for each token.
    pub(super) digest: [u8; 32],
}

impl Identity {
    pub(super) async fn of(&self, headers: &HeaderMap) -> Result<Person, Problem> {
        let token = token(headers);
        let digest: [u8; 32] = Sha256::digest(token.unwrap_or_default()).into();
        let (client, user) = match self {
            // The time to compare digests says nothing about the key.
            Self::Own(own) if digest == own.key_digest => own.sign_in().await?,
            Self::Own(_) => {
                let detail = "This page lacks the key. Open the address that 'vedette ui' has printed.";
                return Err(Problem::new(StatusCode::UNAUTHORIZED, "wrong-key", "The key is wrong", detail));
            }
            Self::Sent(anonymous) => {
                let header = token.and_then(|token| HeaderValue::from_str(&format!("Bearer {token}")).ok());
                let missing = || {
                    Problem::unauthorized("Sign in with a Kubernetes token. Without one, nothing is shown.")
                };
                let client = kubernetes::as_bearer(anonymous.clone(), header.ok_or_else(missing)?);
                let user = user(&client).await?;
                (client, user)
            }
        };
        Ok(Person { client, user, digest })
    }

    /// The context of the kubeconfig.
    pub(super) fn context(&self) -> Option<&str> {
        match self {
            Self::Own(own) => Some(own.context()),
            Self::Sent(_) => None,
        }
    }
}

impl Own {
    pub(super) async fn new(choice: Choice, key: &str) -> Result<Self, SetupError> {
        let login = Login::read(&choice).await?;
        let choice = Choice { context: Some(login.context.clone()), ..choice };
        Ok(Self { choice, key_digest: Sha256::digest(key).into(), login: Mutex::new((login, None)) })
    }

    pub(super) fn context(&self) -> &str {
        self.choice.context.as_deref().unwrap_or_default()
    }

    /// If the credentials fail, the person may have logged in again since they were read.
    async fn sign_in(&self) -> Result<(Client, Option<String>), Problem> {
        let mut client = self.login.lock().await.0.client.clone();
        let mut found = user(&client).await;
        if found.is_err() {
            client = self.reload().await?;
            found = user(&client).await;
        }
        match found {
            Ok(user) => Ok((client, user)),
            // A token can't be typed into this page.
            Err(problem) if problem.status() == StatusCode::UNAUTHORIZED => {
                Err(cluster::unavailable(&format!(
                    "The API server refuses the credentials of the context '{}'. They may have expired: log in again, as for kubectl.",
                    self.context()
                )))
            }
            Err(problem) => Err(problem),
        }
    }

    async fn reload(&self) -> Result<Client, Problem> {
        let (login, read_at) = &mut *self.login.lock().await;
        if read_at.is_none_or(|at| at.elapsed() > RELOAD_INTERVAL) {
            let (choice, runtime) = (self.choice.clone(), tokio::runtime::Handle::current());
            let read = tokio::task::spawn_blocking(move || runtime.block_on(Login::read(&choice)));
            let read = tokio::time::timeout(RELOAD_LIMIT, read).await;
            *read_at = Some(Instant::now());
            // The file may be half written. Then the error of the old credentials says more.
            if let Ok(Ok(Ok(new))) = read {
                if new.server != login.server {
                    return Err(cluster::unavailable(&format!(
                        "The context '{}' now names another API server. Start 'vedette ui' again.",
                        self.context()
                    )));
                }
                *login = new;
            }
        }
        Ok(login.client.clone())
    }
}

/// The bearer token of a request. Never empty: the API server would take that for an anonymous request.
fn token(headers: &HeaderMap) -> Option<&str> {
    let text = |name: &str| headers.get(name)?.to_str().ok();
    let (scheme, bearer) =
        text(header::AUTHORIZATION.as_str()).and_then(|value| value.split_once(' ')).unzip();
    let bearer = bearer.filter(|_| scheme.is_some_and(|scheme| scheme.eq_ignore_ascii_case("bearer")));
    [bearer, text(FORWARDED)].into_iter().flatten().map(str::trim).find(|token| !token.is_empty())
}

async fn user(client: &Client) -> Result<Option<String>, Problem> {
    let api = Api::<SelfSubjectReview>::all(client.clone());
    match cluster::ask(api.create(&PostParams::default(), &SelfSubjectReview::default())).await {
        Ok(review) => Ok(review.status.and_then(|status| status.user_info?.username)),
        // The caller is authenticated, and each further request is checked by itself.
        Err(problem) if [403, 404].contains(&problem.status()) => Ok(None),
        Err(problem) => Err(problem),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_comes_from_either_header_and_is_never_empty() {
        let found = |pairs: &[(&'static str, &str)]| {
            let headers: HeaderMap =
                pairs.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect();
            token(&headers).map(str::to_owned)
        };
        assert_eq!(found(&[("authorization", "bearer  abc ")]).unwrap(), "abc");
        assert_eq!(found(&[("authorization", "Basic dTpw"), (FORWARDED, "def")]).unwrap(), "def");
        assert_eq!(found(&[("authorization", "Bearer  "), (FORWARDED, "")]), None);
        assert_eq!(found(&[("authorization", "Bearer"), ("cookie", "token=abc")]), None);
    }
}
