//! The server's counters, as they are reported.

use std::collections::BTreeMap;

/// Values for INFO and the metrics. Totals are counted since the start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerStats {
    /// Clients connected now.
    pub connected_clients: usize,
    /// Connections accepted.
    pub connections_received: u64,
    /// Connections refused for `maxclients` or protected mode.
    pub rejected_connections: u64,
    /// Commands executed.
    pub commands_processed: u64,
    /// Executed commands by their full name, such as `sentinel|master`.
    pub commands: BTreeMap<&'static str, u64>,
    /// Error replies.
    pub error_replies: u64,
    /// Bytes read from clients.
    pub input_bytes: u64,
    /// Bytes written to clients.
    pub output_bytes: u64,
    /// Clients closed because of the output buffer limit.
    pub output_limit_disconnections: u64,
    /// Clients closed because of the query buffer limit.
    pub query_limit_disconnections: u64,
    /// Bytes that now wait to be sent.
    pub output_buffered: usize,
    /// Bytes of requests that are now incomplete or waiting.
    pub input_buffered: usize,
    /// Channels that now have subscribers.
    pub pubsub_channels: usize,
    /// Patterns that now have subscribers.
    pub pubsub_patterns: usize,
    /// Clients that now have subscriptions.
    pub pubsub_clients: usize,
    /// Messages delivered to subscribers.
    pub messages_delivered: u64,
    /// Refused logins.
    pub denied_auth: u64,
    /// Commands refused by access rules.
    pub denied_commands: u64,
    /// Channels refused by access rules.
    pub denied_channels: u64,
}
