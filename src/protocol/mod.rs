//! The protocol between Redis servers and their clients, without IO.

#[cfg(feature = "daemon")]
pub(crate) mod cluster;
pub mod commands;
pub mod glob;
pub mod hello;
pub(crate) mod hex;
pub mod history;
pub mod identity;
pub(crate) mod info;
pub(crate) mod instance_flags;
pub mod resp;
pub mod role;
pub(crate) mod signature;
