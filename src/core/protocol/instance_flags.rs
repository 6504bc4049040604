//! The flags of an instance in the replies of SENTINEL, such as `master,s_down`.

/// The flags of an instance that is down or can't be reached.
const UNREACHABLE: [&str; 3] = ["s_down", "o_down", "disconnected"];

/// Whether a Sentinel considers the instance down, or has no connection to it.
pub fn is_unreachable(flags: &str) -> bool {
    flags.split(',').any(|flag| UNREACHABLE.contains(&flag))
}

/// Whether a Sentinel is replacing the instance, which is a primary.
pub fn is_being_replaced(flags: &str) -> bool {
    flags.split(',').any(|flag| flag == "failover_in_progress")
}
