//! Who sends a request, and in which namespaces they may list groups.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use k8s_openapi::api::core::v1::Namespace;
use kube::Client;
use kube::api::ApiResource;
use serde_json::Value;
use tokio::time::Instant;

use super::extract::Wanted;
use super::{Shared, State};
use crate::manager::cluster;
use crate::manager::identity::{Identity, Person};
use crate::manager::view::Group;
use crate::web::Problem;

/// Requests for one caller that run at the same time.
const AT_ONCE: usize = 16;
/// Most namespaces in which the rights of a caller are checked, and most that are shown. Each needs a watch.
const MOST_CANDIDATES: usize = 1000;
const MOST_NAMESPACES: usize = 100;
/// For how long the result of these checks is used, and for how many callers.
const KEPT_FOR: Duration = Duration::from_secs(10);
const MOST_KEPT: usize = 256;

/// The authenticated sender of a request.
pub(super) struct Caller {
    /// It has the caller's identity.
    pub(super) client: Client,
    pub(super) user: Option<String>,
    digest: [u8; 32],
}

/// The namespaces that a caller may see.
#[derive(Clone, Debug)]
pub(super) enum Scope {
    All,
    Only(Vec<String>),
}

/// The digest of a token, and the namespaces that were added to the search.
type Question = ([u8; 32], Vec<String>);

/// The recent results for callers who may not list all groups.
#[derive(Default)]
pub(super) struct Scopes(Mutex<BTreeMap<Question, (Instant, Vec<String>)>>);

impl Scopes {
    fn with<T>(&self, work: impl FnOnce(&mut BTreeMap<Question, (Instant, Vec<String>)>) -> T) -> T {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        kept.retain(|_, (at, _)| at.elapsed() < KEPT_FOR);
        work(&mut kept)
    }
}

impl Scope {
    pub(super) fn contains(&self, namespace: &str) -> bool {
        self.namespaces().is_none_or(|names| names.iter().any(|name| name == namespace))
    }

    /// `None` for all.
    pub(super) fn namespaces(&self) -> Option<&[String]> {
        match self {
            Self::All => None,
            Self::Only(names) => Some(names),
        }
    }

    /// The paths that together list a kind.
    pub(super) fn paths(&self, kind: &ApiResource) -> Vec<String> {
        match self {
            Self::All => vec![cluster::path(kind, None)],
            Self::Only(names) => names.iter().map(|name| cluster::path(kind, Some(name))).collect(),
        }
    }
}

impl FromRequestParts<State> for Caller {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &State) -> Result<Self, Problem> {
        let Person { client, user, digest } = state.identity.of(&parts.headers).await?;
        Ok(Self { client, user, digest })
    }
}

impl Caller {
    /// Where the caller may list groups.
    pub(super) async fn scope(&self, state: &Shared, wanted: &Wanted) -> Result<Scope, Problem> {
        let (kind, namespace) = (cluster::groups(), wanted.namespace.as_deref());
        match (cluster::may(&self.client, "list", &kind, namespace, None).await?, namespace) {
            (true, None) => return Ok(Scope::All),
            (true, Some(name)) => return Ok(Scope::Only(vec![name.to_owned()])),
            (false, Some(name)) => return Err(cluster::forbidden(&self.may_not("list redisgroups", name))),
            (false, None) => {}
        }
        let question = (self.digest, wanted.namespaces.clone());
        if let Some((_, names)) = state.scopes.with(|kept| kept.get(&question).cloned()) {
            return Ok(Scope::Only(names));
        }
        let mut seen = BTreeSet::new();
        // A database that fails must not hide the groups. The timeline reports it.
        let recorded = match &state.records {
            Some(records) => records.namespaces().await.unwrap_or_default(),
            None => Vec::new(),
        };
        let mut candidates =
            [wanted.namespaces.clone(), self.known_namespaces(state).await?, recorded].concat();
        candidates.retain(|name| seen.insert(name.clone()));
        candidates.truncate(MOST_CANDIDATES);
        let check = |name: String| async {
            let may = cluster::may(&self.client, "list", &kind, Some(&name), None).await?;
            Ok::<_, Problem>(may.then_some(name))
        };
        let allowed: Vec<Option<String>> =
            stream::iter(candidates).map(check).buffered(AT_ONCE).try_collect().await?;
        let mut names: Vec<String> = allowed.into_iter().flatten().take(MOST_NAMESPACES).collect();
        names.sort();
        state.scopes.with(|kept| {
            (kept.len() < MOST_KEPT).then(|| kept.insert(question, (Instant::now(), names.clone())))
        });
        Ok(Scope::Only(names))
    }

    /// The namespaces in which the caller probably works, the likeliest first.
    pub(super) fn usual_namespaces(&self, state: &Shared) -> Vec<String> {
        let of_account = self
            .user
            .as_deref()
            .and_then(|user| user.strip_prefix("system:serviceaccount:")?.split(':').next());
        let of_context = matches!(state.identity, Identity::Own(_)).then(|| self.client.default_namespace());
        let all = state.namespaces.iter().map(String::as_str).chain(of_context).chain(of_account);
        all.filter(|name| cluster::checked("namespace", name).is_ok()).map(str::to_owned).collect()
    }

    /// The usual namespaces, and all that the caller may list.
    pub(super) async fn known_namespaces(&self, state: &Shared) -> Result<Vec<String>, Problem> {
        let path = cluster::path(&ApiResource::erase::<Namespace>(&()), None);
        let name = |one: Value| one["metadata"]["name"].as_str().map(str::to_owned);
        let listed = match cluster::list(&self.client, &path, &[], name).await {
            Err(problem) if problem.is("forbidden") => Vec::new(),
            listed => listed?.0,
        };
        Ok(self.usual_namespaces(state).into_iter().chain(listed).collect())
    }

    /// For each path of the scope: what `keep` makes of its objects, and the version of its list.
    pub(super) async fn lists<T>(
        &self,
        scope: &Scope,
        kind: &ApiResource,
        query: &[(&str, &str)],
        keep: &(impl Fn(Value) -> Option<T> + Sync),
    ) -> Vec<Result<(Vec<T>, String), Problem>> {
        let one = |path: String| async move { cluster::list(&self.client, &path, query, keep).await };
        stream::iter(scope.paths(kind)).map(one).buffered(AT_ONCE).collect().await
    }

    pub(super) async fn group(&self, namespace: &str, name: &str) -> Result<Group, Problem> {
        Ok(Group::new(cluster::get(&self.client, &cluster::groups(), namespace, name).await?))
    }

    /// A sentence about a missing right.
    pub(super) fn may_not(&self, what: &str, namespace: &str) -> String {
        let who = self.user.as_ref().map_or_else(|| "You".to_owned(), |user| format!("'{user}'"));
        format!("{who} may not {what} in the namespace '{namespace}'.")
    }
}
