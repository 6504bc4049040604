//! The shards of a Redis Cluster.

pub(in crate::operator::plan) mod primaries;
pub(in crate::operator::plan) mod survey;
pub(in crate::operator::plan) mod turns;
