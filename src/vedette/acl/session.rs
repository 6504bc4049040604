//! The interface to connected clients for commands such as ACL and CLIENT, which know nothing about sockets
//! and buffers.

use std::rc::Rc;

use crate::protocol::resp::Protocol;
use crate::types::ids::ClientId;

/// A connected client.
pub trait Session {
    /// Its id, as CLIENT ID shows it.
    fn id(&self) -> ClientId;
    /// The version of RESP that it uses.
    fn protocol(&self) -> Protocol;
    /// The user whose permissions it has. That doesn't mean that it has logged in.
    fn user(&self) -> Rc<str>;
    /// Whether it has logged in, or doesn't need to.
    fn authenticated(&self) -> bool;
    /// Gives it the permissions of `user`, and marks it as logged in.
    fn login(&self, user: Rc<str>);
    /// Its line in CLIENT LIST, without the line break.
    fn describe(&self) -> String;
    /// Calls `visit` with each subscribed channel (`false`) and pattern (`true`).
    fn subscriptions(&self, visit: &mut dyn FnMut(&[u8], bool));
}

/// All connected clients.
pub trait Sessions {
    /// Closes the connection of each client for which `hit` returns true, and returns their number. If
    /// `caller` is one of them, its connection is closed after the reply to its present command.
    fn end_where(&self, caller: ClientId, hit: &mut dyn FnMut(&dyn Session) -> bool) -> usize;
}
