//! The status: from facts and problems to fields and conditions.

pub(super) mod backups;
pub(super) mod cluster;
pub(super) mod conditions;
pub(super) mod fields;
pub(super) mod following;
pub(super) mod forwarding;
mod pending;
pub(super) mod protected;
pub(super) mod published;
pub(super) mod ready;
pub(super) mod refusals;
pub(super) mod size;
mod writes;
