//! A Kubernetes cluster for the tests: a real API server with etcd and RBAC, and a simulated kubelet.
//!
//! The API server and the controller manager are Kubernetes's unchanged programs. `KUBEBUILDER_ASSETS` can name a
//! folder with another API server and etcd. If `KUBECONFIG` is set, tests that don't disturb the
//! API server use that cluster.

pub(crate) mod account;
pub(crate) mod admin;
mod agreement;
pub(crate) mod cluster;
pub(crate) mod container;
pub(crate) mod control_plane;
pub(crate) mod gate;
pub(crate) mod keys;
pub(crate) mod kubelet;
pub(crate) mod layout;
pub(crate) mod manager;
pub(crate) mod manifests;
pub(crate) mod member;
mod operator;
mod pod;
mod root;
pub(crate) mod shards;
pub(crate) mod site;
mod task;
mod volumes;
pub(crate) mod world;
pub(crate) mod writer;

pub(crate) use account::Account;
pub(crate) use admin::Admin;
pub(crate) use cluster::{Cluster, Shared};
pub(crate) use control_plane::ControlPlane;
pub(crate) use kubelet::Kubelet;
pub(crate) use member::Member;
