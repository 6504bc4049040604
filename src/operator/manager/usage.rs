//! What the manager asks the operator: whether one is active, what it has measured, and the slow log of an instance.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use axum::http::{Method, StatusCode};
use futures_util::future::join_all;
use hyper_util::client::legacy::Client as HttpClient;
use hyper_util::rt::TokioExecutor;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Pod;
use kube::Client;
use kube::api::ApiResource;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout};
use tower::ServiceExt as _;
use utoipa::ToSchema;

use super::cluster;
use crate::dns;
use crate::operator::insight::{GroupLoad, OfGroup, PROOF, SecretKey, SlowLog};
use crate::operator::types::RedisGroup;

const OPERATORS: &str = "app.kubernetes.io/name=vedette-operator";
const PORT: u16 = 9355;
/// Most Pods of operators that are asked.
const MOST_PODS: usize = 32;
const LIMIT: Duration = Duration::from_secs(4);
/// How long the page waits for the knowledge that no operator is active, and for how long that is kept.
const ABSENCE_LIMIT: Duration = Duration::from_secs(1);
const ABSENCE_KEPT_FOR: Duration = Duration::from_secs(5);
/// A Lease that is older has no active holder, even if the clocks differ a little. In milliseconds.
const OLDEST_LEASE: i64 = 90_000;
const LONGEST_ANSWER: usize = 16 << 20;

/// One measurement, summed over the primaries of a group
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(super) struct Sample {
    at: i64,
    /// Used memory, in bytes.
    memory: u64,
    /// `maxmemory`, in bytes. Null without a limit.
    limit: Option<u64>,
    /// Commands in a second. Null if unknown.
    operations: Option<f64>,
}

/// The newest measurement of a group
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(super) struct Latest {
    pub(super) namespace: String,
    pub(super) name: String,
    uid: String,
    #[serde(flatten)]
    sample: Sample,
}

/// The key that signs a request, and the instance that it is about.
type Signer<'a> = (&'a SecretKey, &'a str);

/// The way to the operator.
pub(super) struct Operators {
    /// Without it, they are reached through the API server.
    address: Option<(String, u16)>,
    direct: Client,
    /// The last result of [`Self::are_absent`].
    absence: Mutex<Option<(Instant, bool)>>,
}

impl Operators {
    pub(super) fn new(address: Option<(String, u16)>) -> Self {
        let http = HttpClient::builder(TokioExecutor::new()).build(dns::http_connector());
        let http = http
            .map_response(|response| response.map(|body| http_body_util::Limited::new(body, LONGEST_ANSWER)));
        Self { address, direct: Client::new(http, ""), absence: Mutex::default() }
    }

    /// Whether no active operator answers, or holds its Lease. Then a status may not follow its group.
    pub(super) async fn are_absent(&self, caller: &Client) -> bool {
        let kept = || self.absence.lock().unwrap_or_else(PoisonError::into_inner);
        let last = *kept();
        if let Some((_, are_absent)) = last.filter(|(at, _)| at.elapsed() < ABSENCE_KEPT_FOR) {
            return are_absent;
        }
        let found = async {
            match &self.address {
                Some(address) => Some(!self.answers_at(address).await),
                None => have_left_their_leases(caller).await,
            }
        };
        // Without an answer in time, the last result stays.
        let found = timeout(ABSENCE_LIMIT, found)
            .await
            .unwrap_or_else(|_| Some(last.is_some_and(|(_, are_absent)| are_absent)));
        found.is_some_and(|are_absent| kept().insert((Instant::now(), are_absent)).1)
    }

    /// An operator on standby answers with status 503. The active one knows no group of this name.
    async fn answers_at(&self, (host, port): &(String, u16)) -> bool {
        let one = async |address: &std::net::SocketAddr| {
            let request = cluster::request(Method::GET, &format!("http://{address}/usage/-/-"), None).ok()?;
            self.direct.request_text(request).await.err()
        };
        let addresses = dns::lookup(host, *port).await.unwrap_or_default();
        let mut errors = join_all(addresses.iter().take(MOST_PODS).map(one)).await.into_iter().flatten();
        errors.any(|error| matches!(error, kube::Error::Api(status) if status.code == StatusCode::NOT_FOUND))
    }

    /// Of all groups, whoever asks. `namespace` is a further place in which an operator may run.
    pub(super) async fn latest(
        &self,
        caller: &Client,
        namespace: Option<&str>,
    ) -> Result<Vec<Latest>, String> {
        #[derive(Deserialize)]
        struct Answer {
            groups: Vec<Latest>,
        }
        let answers: Vec<Answer> =
            self.ask(caller, namespace, "/usage", None).await.map_err(unknown_usage)?;
        Ok(answers.into_iter().flat_map(|answer| answer.groups).collect())
    }

    /// The last hour of one group.
    pub(super) async fn hour(
        &self,
        caller: &Client,
        [namespace, name, uid]: [&str; 3],
    ) -> Result<Vec<Sample>, String> {
        #[derive(Deserialize)]
        struct Answer {
            uid: String,
            samples: Vec<Sample>,
        }
        let answers: Vec<Answer> = self
            .ask(caller, Some(namespace), &format!("/usage/{namespace}/{name}"), None)
            .await
            .map_err(unknown_usage)?;
        Ok(answers
            .into_iter()
            .find(|answer| answer.uid == uid)
            .map(|answer| answer.samples)
            .unwrap_or_default())
    }

    /// With the last hour of `instance`, unless that is empty.
    pub(super) async fn load(&self, caller: &Client, group: &RedisGroup, instance: &str) -> GroupLoad {
        let path = format!("/load/{}/{}?instance={instance}", group.namespace(), group.name());
        let answer = self.ask_about(caller, group, &path, None).await;
        answer.unwrap_or_else(|why| GroupLoad::unknown(format!("The load is unknown: {why}")))
    }

    pub(super) async fn slow_log(
        &self,
        caller: &Client,
        group: &RedisGroup,
        instance: &str,
        key: &SecretKey,
    ) -> SlowLog {
        let path = format!("/slowlog/{}/{}/{instance}", group.namespace(), group.name());
        self.ask_about(caller, group, &path, Some((key, instance)))
            .await
            .unwrap_or_else(|why| SlowLog::unknown(&why))
    }

    /// The answer of the group's operator.
    async fn ask_about<T: DeserializeOwned>(
        &self,
        caller: &Client,
        group: &RedisGroup,
        path: &str,
        signer: Option<Signer<'_>>,
    ) -> Result<T, String> {
        let answers = self.ask::<OfGroup<T>>(caller, Some(group.namespace()), path, signer).await;
        let own =
            answers.map_err(|why| cluster::sentence(&why))?.into_iter().find(|one| one.uid == group.uid());
        let missing = "the operator doesn't know this group yet, or is older than this manager.";
        own.map(|answer| answer.content).ok_or_else(|| missing.to_owned())
    }

    /// The answers of the active operators. There are several if each has one namespace.
    async fn ask<T: DeserializeOwned>(
        &self,
        caller: &Client,
        namespace: Option<&str>,
        path: &str,
        signer: Option<Signer<'_>>,
    ) -> Result<Vec<T>, String> {
        let (client, places) = match &self.address {
            Some((host, port)) => {
                let found =
                    timeout(LIMIT, dns::lookup(host, *port)).await.unwrap_or_else(|late| Err(late.into()));
                let found = found.map_err(|_| format!("no operator is ready at '{host}'"))?;
                (
                    &self.direct,
                    found.iter().map(|address| (String::new(), format!("http://{address}"))).collect(),
                )
            }
            None => (caller, proxies(caller, namespace).await?),
        };
        let one = |(recipient, place): &(String, String)| {
            let request = cluster::request(Method::GET, &format!("{place}{path}"), None);
            let proof = signer.map(|(key, instance)| key.prove(instance, recipient, super::now()));
            async move {
                let mut request = request.ok()?;
                if let Some(proof) = proof {
                    request.headers_mut().insert(PROOF, proof.parse().ok()?);
                }
                timeout(LIMIT, client.request::<T>(request)).await.ok()
            }
        };
        let mut is_refused = false;
        let (mut answers, mut is_active) = (Vec::new(), false);
        let mut why = "no active operator answers";
        for reply in join_all(places.iter().take(MOST_PODS).map(one)).await.into_iter().flatten() {
            match reply {
                Ok(answer) => answers.push(answer),
                Err(kube::Error::Api(status)) if status.code == StatusCode::NOT_FOUND && path != "/usage" => {
                    is_active = true;
                }
                Err(kube::Error::Api(status)) if status.code == StatusCode::NOT_FOUND => {
                    why = "the operator is too old to measure them";
                }
                Err(kube::Error::Api(status)) if status.code == StatusCode::FORBIDDEN => {
                    why = "you may not get pods/proxy in the operator's namespace";
                }
                Err(kube::Error::Api(status)) if status.code == StatusCode::UNAUTHORIZED => {
                    is_refused = signer.is_some();
                }
                Err(_) => {}
            }
        }
        if is_refused {
            is_active = false;
            why = "the operator hasn't read the present password yet, or its clock differs from the manager's by \
                   more than a minute. Try again, and then check the clocks";
        }
        if is_active || !answers.is_empty() { Ok(answers) } else { Err(why.to_owned()) }
    }
}

fn unknown_usage(why: String) -> String {
    format!("Memory and operations are unknown: {}", cluster::sentence(&why))
}

/// `None` if the caller may not list the Leases of the operators, or if there are none.
async fn have_left_their_leases(caller: &Client) -> Option<bool> {
    let path = cluster::path(&ApiResource::erase::<Lease>(&()), None);
    let (leases, _) = cluster::list(caller, &path, &[("labelSelector", OPERATORS)], Some).await.ok()?;
    let is_held = |lease: &serde_json::Value| {
        let renewed =
            lease["spec"]["renewTime"].as_str().and_then(|time| time.parse::<jiff::Timestamp>().ok());
        lease["spec"]["holderIdentity"].as_str().is_some_and(|holder| !holder.is_empty())
            && renewed.is_some_and(|renewed| super::now() - renewed.as_millisecond() < OLDEST_LEASE)
    };
    (!leases.is_empty()).then(|| !leases.iter().any(is_held))
}

/// For each Pod of an operator: its namespace, and the path at which the API server passes requests on to it.
async fn proxies(caller: &Client, namespace: Option<&str>) -> Result<Vec<(String, String)>, String> {
    let pods = ApiResource::erase::<Pod>(&());
    let mut why = "you may not list the operator's Pods".to_owned();
    for place in std::iter::once(None).chain(namespace.map(Some)) {
        match cluster::list(caller, &cluster::path(&pods, place), &[("labelSelector", OPERATORS)], Some).await
        {
            Ok((found, _)) if found.is_empty() && place.is_none() => {
                return Err("this cluster has no Pod of the operator".to_owned());
            }
            Ok((found, _)) if !found.is_empty() => {
                let path = |pod: &serde_json::Value| {
                    let [namespace, name] =
                        ["namespace", "name"].map(|field| pod["metadata"][field].as_str());
                    Some((
                        namespace?.to_owned(),
                        format!("{}/{}:{PORT}/proxy", cluster::path(&pods, namespace), name?),
                    ))
                };
                return Ok(found.iter().filter_map(path).collect());
            }
            Err(problem) if !problem.is("forbidden") => why = problem.detail,
            Ok(_) | Err(_) => {}
        }
    }
    Err(why)
}
