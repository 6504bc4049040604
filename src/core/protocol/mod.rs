//! The protocol between Redis servers and their clients, without IO.

#[doc(hidden)]
pub mod client_list;
#[cfg(feature = "daemon")]
#[doc(hidden)]
pub mod cluster;
pub mod commands;
#[doc(hidden)]
pub mod copy;
pub mod glob;
pub mod hello;
#[doc(hidden)]
pub mod hex;
pub mod history;
pub mod identity;
#[doc(hidden)]
pub mod info;
#[doc(hidden)]
pub mod instance_flags;
#[doc(hidden)]
pub mod mark;
pub mod resp;
pub mod role;
#[doc(hidden)]
pub mod signature;
