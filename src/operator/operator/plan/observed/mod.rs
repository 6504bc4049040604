//! Facts: what exists, and the questions about it that several rules ask.

pub(super) mod data;
pub(super) mod forwarders;
pub(super) mod ids;
pub(super) mod jobs;
pub(super) mod model;
pub(super) mod nodes;
pub(super) mod owners;
pub(super) mod pods;
pub(super) mod point;
pub(super) mod quotas;
pub(super) mod ranges;
pub(super) mod secrets;
pub(super) mod servers;
pub(super) mod set;
pub(super) mod shards;
pub(super) mod sizes;
pub(super) mod source;
pub(super) mod start;
pub(super) mod times;
pub(super) mod volumes;
