//! Limits the number of clients by the number of file descriptors that the process may open.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// A quarter of the descriptors is reserved for files, the admin port, and connections to data nodes and
/// other daemons, but at least [`MIN_RESERVED`] and at most [`MAX_RESERVED`].
const RESERVED_SHARE: u64 = 4;
const MIN_RESERVED: u64 = 32;
const MAX_RESERVED: u64 = 1024;

/// Number of descriptors for clients, if the process may open `allowed` descriptors.
const fn for_clients(allowed: u64) -> u64 {
    let share = allowed / RESERVED_SHARE;
    let reserved = if share < MIN_RESERVED {
        MIN_RESERVED
    } else if share > MAX_RESERVED {
        MAX_RESERVED
    } else {
        share
    };
    allowed.saturating_sub(reserved)
}

/// Whether a new client's descriptor is one of the reserved ones. The system assigns the lowest free number,
/// so all lower ones are in use.
pub(super) fn are_scarce(descriptor: i32) -> bool {
    let allowed = getrlimit(Resource::Nofile).current;
    allowed.is_some_and(|allowed| {
        i64::from(descriptor) >= i64::try_from(for_clients(allowed)).unwrap_or(i64::MAX)
    })
}

/// Raises the limit of open descriptors to what `wanted` clients need, as far as the system permits. Returns
/// the possible number of clients, and lines for the log if it is smaller than `wanted`.
pub(super) fn provide(wanted: usize) -> (usize, Vec<String>) {
    let needed = wanted as u64 + MAX_RESERVED;
    let present = getrlimit(Resource::Nofile);
    // `None` means that there is no limit.
    let Some(soft) = present.current.filter(|soft| *soft < needed) else { return (wanted, Vec::new()) };
    let target = present.maximum.map_or(needed, |hard| hard.min(needed));
    let raised = Rlimit { current: Some(target), maximum: present.maximum };
    let available = if target > soft && setrlimit(Resource::Nofile, raised).is_ok() { target } else { soft };
    let clients = usize::try_from(for_clients(available)).unwrap_or(usize::MAX).max(1);
    if clients >= wanted {
        return (wanted, Vec::new());
    }
    let lines = vec![
        format!("You requested maxclients of {wanted} requiring at least {needed} max file descriptors."),
        format!(
            "Current maximum open files is {available}. maxclients has been reduced to {clients} to compensate for low \
             ulimit. If you need higher maxclients increase 'ulimit -n'."
        ),
    ];
    (clients, lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn some_descriptors_are_never_for_clients() {
        let cases = [(16, 0), (64, 32), (256, 192), (1024, 768), (10_000, 8976), (65_536, 64_512)];
        for (allowed, clients) in cases {
            assert_eq!(for_clients(allowed), clients, "{allowed}");
        }
    }
}
