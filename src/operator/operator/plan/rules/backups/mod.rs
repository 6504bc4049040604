//! Scheduled, requested and continuous backups.

pub(in crate::operator::plan) mod follower;
pub(in crate::operator::plan) mod records;
pub(in crate::operator::plan) mod schedule;
