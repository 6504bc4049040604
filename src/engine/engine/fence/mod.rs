//! The connections of a claim to the data nodes, for both coordinations. A claim commands a node only over a
//! connection of its own, after it has closed those of all other claims.

pub(crate) mod connection;
pub(crate) mod fences;
pub(crate) mod messages;
pub(crate) mod node_status;
