//! The first data of a group: `spec.source`.

pub(in crate::operator::plan) mod adoption;
pub(in crate::operator::plan) mod moving;
pub(in crate::operator::plan) mod restore;
