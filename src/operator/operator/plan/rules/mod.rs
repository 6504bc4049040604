//! Rules: from facts to steps and problems.

pub(super) mod access;
pub(super) mod autoscale;
pub(super) mod backups;
pub(super) mod contact;
pub(super) mod finding;
pub(super) mod fleet;
pub(super) mod forwarder;
pub(super) mod group;
pub(super) mod instances;
pub(super) mod live;
pub(super) mod objects;
pub(super) mod ownership;
pub(super) mod precautions;
pub(super) mod problem;
pub(super) mod publishing;
pub(super) mod requests;
pub(super) mod rivals;
pub(super) mod shards;
pub(super) mod source;
pub(super) mod step;
