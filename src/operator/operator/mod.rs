//! `vedette operator`: turns each RedisGroup into a complete, highly available Redis or Valkey.
//!
//! The operator never assigns a role. It creates objects and evicts Pods, and only the fleet decides which instance
//! is the primary. While the operator is down, the instances and failovers keep working; only changes to a
//! RedisGroup wait.
//!
//! - `types`: the resource
//! - `render`: the Kubernetes objects of a group
//! - `scaling`: a pure function from the load of a group to its size
//! - `plan`: a pure function from what exists to the next writes
//! - `controller`: reads, watches and writes
//! - `insight`: what the manager can ask about the instances
//! - `effects`, `mistakes`, `hazards`: what a change will cause, and why it can't work, before it is made
//! - `catalog`: which values of a directive break a guarantee
//! - `checkup`: the same checks for `vedette doctor`
//! - `consent`: which stores and Secrets of a RedisBackup a group may use

#[doc(hidden)]
pub mod catalog;
mod checkup;
pub(crate) mod consent;
mod controller;
pub(crate) mod effects;
pub(crate) mod hazards;
pub(crate) mod insight;
pub(crate) mod mistakes;
mod plan;
mod render;
mod scaling;
mod settings;
pub mod types;

use std::io;
use std::time::Duration;

use clap::Args;
use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;
use tokio::task::LocalSet;

#[doc(hidden)]
pub use self::checkup::checkup;
pub(crate) use self::controller::refresh_credentials;
use self::controller::{Admin, Candidate};
pub(crate) use self::plan::{password_refusal, rollback_refusal, switchover_refusal};
pub(crate) use self::render::GROUP_LABEL;
pub(crate) use self::render::backups::OF_JOB;
pub(crate) use self::scaling::sized;
use self::settings::{Receivers, Settings};
use crate::kubernetes::{self, Access, Objects, SetupError, Source};
use crate::random;
use crate::telemetry::{LogConfig, LogFormat, Telemetry};
use crate::web::admin::Port;

/// Timeout for reading the operator's own Pod.
const LIMIT: Duration = Duration::from_secs(10);

/// The environment variable for the chart value `fleet.openPort`. [`OperatorArgs`] is released, and gets no new field.
const OPEN_PORT: &str = "VEDETTE_FLEET_OPEN_PORT";

/// Arguments of `vedette operator`.
#[derive(Args, Clone, Debug)]
pub struct OperatorArgs {
    /// Process only the RedisGroups of this namespace. The operator then needs a Role instead of a
    /// ClusterRole.
    #[arg(long, value_name = "NAMESPACE")]
    pub namespace: Option<String>,
    /// Image that contains this program, for the fleets and for the Pods of the instances. [default: the image of
    /// the operator's own container]
    #[arg(long, value_name = "IMAGE")]
    pub image: Option<String>,
    /// Image of the server for new RedisGroups without spec.image.
    #[arg(long, value_name = "IMAGE", default_value = "docker.io/valkey/valkey:9.0")]
    pub server_image: String,
    /// Name of the Lease that selects the active operator. It is in the operator's own namespace.
    #[arg(long, value_name = "NAME", default_value = "vedette-operator")]
    pub lease: String,
    /// Write the log as JSON.
    #[arg(long)]
    pub json: bool,
    /// Serve /live, /ready, /metrics and /usage at this address.
    #[arg(long, value_name = "ADDR:PORT")]
    pub admin: Option<String>,
    /// DNS domain of the Kubernetes cluster, for the names in certificates.
    #[arg(long, value_name = "DOMAIN", default_value = "cluster.local")]
    pub cluster_domain: String,
    /// Any part of a Pod template, as JSON. It is merged into that of each fleet.
    #[arg(long, value_name = "JSON", value_parser = pod_template)]
    pub fleet_template: Option<Value>,
    /// Name no user and no group in Pods, because the Kubernetes cluster assigns them, as OpenShift does.
    #[arg(long)]
    pub assigned_ids: bool,
}

fn pod_template(text: &str) -> Result<Value, String> {
    let fields: serde_json::Map<String, Value> =
        serde_json::from_str(text).map_err(|error| error.to_string())?;
    match fields.keys().find(|name| !["metadata", "spec"].contains(&name.as_str())) {
        Some(name) => Err(format!("a Pod template has the fields 'metadata' and 'spec', but not '{name}'")),
        None => Ok(fields.into()),
    }
}

/// Why the operator ended.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// There is no access to an API server.
    #[error(transparent)]
    Setup(#[from] SetupError),
    /// The runtime or the log can't be started.
    #[error("the operator can't be started")]
    Start(#[from] io::Error),
    /// The operator's own Pod can't be read.
    #[error("can't find out which image the operator runs: name it with --image")]
    Image(#[source] kubernetes::Error),
    /// Another operator is active, or the Lease could not be renewed.
    #[error("the operator's Lease is lost")]
    LeaseLost,
}

/// Runs the operator until SIGTERM or SIGINT.
///
/// # Errors
/// It can't be started, or it has lost its Lease. It can then be started again.
pub fn run(args: &OperatorArgs) -> Result<(), Error> {
    let format = if args.json { LogFormat::Json } else { LogFormat::Sentinel };
    let log = Telemetry::init(LogConfig { format, ..LogConfig::default() })?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = LocalSet::new().block_on(&runtime, serve(args, log.clone()));
    runtime.shutdown_background();
    log.flush();
    result
}

async fn serve(args: &OperatorArgs, log: Telemetry) -> Result<(), Error> {
    let admin = Admin::new().map_err(io::Error::other)?;
    if let Some(address) = &args.admin {
        Port::open(address).and_then(|port| port.serve(admin.routes())).map_err(io::Error::other)?;
    }
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let access = Access::new(Source::from_environment(variable)?).await?;
    let candidate = Candidate {
        namespace: access.namespace(),
        lease: args.lease.clone(),
        identity: variable("POD_NAME").unwrap_or_else(random::hex40),
    };
    let vedette_image = match &args.image {
        Some(image) => image.clone(),
        None => own_image(&access, &candidate).await.map_err(Error::Image)?,
    };
    let settings = Settings {
        vedette_image,
        server_image: args.server_image.clone(),
        namespace: candidate.namespace.clone(),
        lease: args.lease.clone(),
        cluster_domain: args.cluster_domain.clone(),
        fleet_template: args.fleet_template.clone(),
        has_open_fleets: variable(OPEN_PORT).is_some_and(|value| value == "true"),
        has_assigned_ids: args.assigned_ids,
        prometheus_namespace: variable("VEDETTE_PROMETHEUS_NAMESPACE"),
        receivers: Receivers::from_environment(variable),
    };
    let namespace = args.namespace.as_deref().unwrap_or_default();
    let got_signal = controller::run(access, namespace, settings, candidate, log, admin).await?;
    if got_signal { Ok(()) } else { Err(Error::LeaseLost) }
}

/// The image of the container `operator` in the operator's Pod, or else of the first. A service mesh may put its own
/// before it.
async fn own_image(access: &Access, own: &Candidate) -> Result<String, kubernetes::Error> {
    let pod = Objects::<Pod>::new(access.clone(), &own.namespace).get(&own.identity, LIMIT).await?;
    let containers = pod.spec.into_iter().flat_map(|spec| spec.containers);
    let own = containers.min_by_key(|container| container.name != "operator");
    Ok(own.and_then(|container| container.image).unwrap_or_default())
}
