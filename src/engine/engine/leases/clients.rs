//! Which connections to a closed replica can have come through a Service.

use std::net::SocketAddr;

use crate::protocol::client_list;

/// The users and the connections of the fleet, the operator and its backups have such names.
const OWN: [&str; 2] = ["vedette-", "sentinel-"];

/// Their ids, from the reply to CLIENT LIST.
pub(super) fn of_services(list: &str) -> impl Iterator<Item = u64> {
    list.lines().filter_map(|line| {
        let field = |key: &str| client_list::field(line, key);
        // The proxy of a service mesh connects from within the Pod, but to the Pod's address. A Unix socket has a path.
        let to = field("laddr").or_else(|| field("addr"))?.parse::<SocketAddr>().ok()?;
        let is_replication = field("flags")?.contains(['M', 'S']);
        let is_own = field("user").is_some_and(|user| user.starts_with(OWN[0]))
            || field("name").is_some_and(|name| OWN.iter().any(|prefix| name.starts_with(prefix)));
        let stays = is_replication || is_own || to.ip().to_canonical().is_loopback();
        field("id").filter(|_| !stays)?.parse().ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fleet_replication_and_localhost_stay_connected() {
        let list = "id=1 addr=10.0.0.9:4 laddr=10.0.0.1:6379 name= flags=N user=default\n\
                    id=2 addr=[fd00::9]:4 name=shop flags=P user=app\n\
                    id=3 addr=10.0.0.2:6379 name= flags=M user=(superuser)\n\
                    id=4 addr=10.0.0.8:4 name= flags=S user=default\n\
                    id=5 addr=10.0.0.7:4 name=sentinel-0a1b2c3d-cmd flags=N user=default\n\
                    id=6 addr=10.0.0.7:4 name=vedette-claim-1-2 flags=x user=default\n\
                    id=7 addr=10.0.0.6:4 name= flags=N user=vedette-backup\n\
                    id=8 addr=127.0.0.1:4 laddr=[::ffff:127.0.0.1]:6379 name= flags=N user=default\n\
                    id=9 addr=/run/redis.sock:0 name= flags=U user=default\n\
                    id=10 addr=127.0.0.6:4 laddr=10.0.0.1:6379 name= flags=N user=default\n\
                    id=11 addr=10.0.0.9:5 name=user=vedette- flags=b user=default\n";
        assert_eq!(of_services(list).collect::<Vec<_>>(), [1, 2, 10, 11]);
    }
}
