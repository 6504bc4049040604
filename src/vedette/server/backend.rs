//! The interfaces between the server and the rest of the daemon.

use bytes::Bytes;

use crate::metrics::ClientStats;
use crate::protocol::resp::Reply;
use crate::types::action::Level;
use crate::types::ids::ClientId;
use crate::types::outside::OutsideAddresses;

/// The rest of the daemon, as the server uses it. Everything runs on one thread. These methods may call
/// [`super::Server`] before they return.
pub trait Backend {
    /// Runs a client's SENTINEL, ROLE or PUBLISH command, which has passed all checks. It must be answered by
    /// exactly one call of [`ClientServer::reply`], at once or later. Until then the client's next commands
    /// wait. `name` is the command's full name in the command table, such as `sentinel|master`.
    fn command(&self, client: ClientId, name: &'static str, args: Vec<Bytes>);
    /// The Sentinel section of INFO. Each line ends with CR LF.
    fn info_sentinel(&self) -> String;
    /// The addresses for clients outside the Kubernetes cluster.
    fn outside(&self) -> OutsideAddresses {
        OutsideAddresses::default()
    }
    /// Ends the process, for the command SHUTDOWN.
    fn shutdown(&self);
    /// Logs a line.
    fn log(&self, level: Level, text: &str);
    /// Logs a warning. It isn't repeated while its cause lasts.
    fn warn_once(&self, text: &str) {
        self.log(Level::Warning, text);
    }
}

/// The server, as the rest of the daemon uses it: [`super::Server`], or a fake in tests.
pub trait ClientServer {
    /// Answers a client's command. No effect if the client has disconnected.
    fn reply(&self, client: ClientId, reply: Reply);
    /// Sends a message to the subscribers of `channel`. Returns their number.
    fn publish(&self, channel: &str, payload: &str) -> usize;
    /// Sends a message to those subscribers of `channel` that are outside the Kubernetes cluster.
    fn publish_outside(&self, _channel: &str, _payload: &str) {}
    /// The server's counters, for the metrics.
    fn client_stats(&self) -> ClientStats;
    /// Reads the certificates and the aclfile again. Returns the errors.
    fn reload(&self) -> Vec<String>;
    /// Closes all sockets and connections.
    fn close_all(&self);
}
