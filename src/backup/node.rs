//! What a backup needs to know of a data node, from its INFO.

use super::format::Server;
use crate::protocol::info::{Details, Info, Mode, fields};
use crate::protocol::resp::Reply;
use crate::protocol::role::Role;
use crate::types::explanation::size;

/// The memory that a fork may always cost, in bytes.
const HARMLESS_COPY: u64 = 64 << 20;

/// One reply to INFO.
#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) address: String,
    pub(super) info: String,
}

/// Why a node can't be used.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Unfit {
    ForNow(&'static str),
    ForGood(&'static str),
}

impl Node {
    pub(super) fn new(address: &str, reply: &Reply) -> Self {
        let info = if let Reply::Bulk(bytes) = reply { String::from_utf8_lossy(bytes) } else { "".into() };
        Self { address: address.to_owned(), info: info.into_owned() }
    }

    pub(super) fn parsed(&self) -> Info<'_> {
        Info::parse(&self.info).unwrap_or_default()
    }

    pub(super) fn details(&self) -> Details<'_> {
        Details::parse(&self.info)
    }

    /// The sum of these counters of INFO. A missing one counts as 0.
    pub(super) fn sum(&self, names: &[&str]) -> u64 {
        let counts = fields(self.info.as_bytes()).filter(|(name, _)| names.contains(name));
        counts.filter_map(|(_, count)| count.parse::<u64>().ok()).sum()
    }

    /// Whether it has keys, and INFO shows that none of them has a TTL.
    pub(super) fn has_only_lasting_keys(&self) -> bool {
        let is_database =
            |name: &str| name.strip_prefix("db").is_some_and(|rest| rest.parse::<u32>().is_ok());
        let mut databases = fields(self.info.as_bytes()).filter(|(name, _)| is_database(name)).peekable();
        databases.peek().is_some()
            && databases.all(|(_, counts)| counts.split(',').any(|one| one == "expires=0"))
    }

    /// `maxmemory` in bytes, if it reports a limit.
    pub(super) fn memory_limit(&self) -> Option<u64> {
        self.details().memory_limit.filter(|limit| *limit > 0)
    }

    pub(super) fn is_primary(&self) -> bool {
        self.parsed().role == Some(Role::Primary)
    }

    pub(super) fn server(&self) -> Server {
        let details = self.details();
        let (product, version) = details.product().unwrap_or(("Redis", "unknown"));
        Server {
            address: self.address.clone(),
            role: if self.is_primary() { "primary" } else { "replica" }.to_owned(),
            product: product.to_ascii_lowercase(),
            version: version.to_owned(),
            modules: details.modules.iter().map(|name| (*name).to_owned()).collect(),
            // The stored format requires a number. With 0, a restore skips its checks of memory.
            memory: details.data_bytes().unwrap_or(0),
            databases: details.databases,
        }
    }

    /// Whether a replica with this port waits for a snapshot or receives one. A follower is online, and stays.
    pub(super) fn sends_snapshot_to(&self, port: &str) -> bool {
        self.details().synchronizing_ports.contains(&port)
    }

    pub(super) fn is_in_cluster(&self) -> bool {
        self.details().mode == Some(Mode::Cluster)
    }

    /// Why it is no data node.
    pub(super) fn wrong_kind(&self) -> Option<&'static str> {
        if self.details().mode == Some(Mode::Sentinel) {
            Some("is a Sentinel, and has no data: name it in --at")
        } else {
            self.parsed().role.is_none().then_some("has no role in its INFO")
        }
    }

    /// Why no snapshot should be requested from it.
    pub(super) fn unfit(&self) -> Option<Unfit> {
        self.lacks_data().or_else(|| self.is_needed().map(Unfit::ForNow))
    }

    /// Why it may not have the data of its group.
    pub(super) fn lacks_data(&self) -> Option<Unfit> {
        let info = self.parsed();
        if let Some(why) = self.wrong_kind() {
            Some(Unfit::ForGood(why))
        } else if info.loading || info.async_loading {
            Some(Unfit::ForNow("is loading its data"))
        } else if !self.is_primary() && !info.link_up {
            Some(Unfit::ForNow("has no link to its primary"))
        } else if self.details().is_read_only == Some(false) {
            Some(Unfit::ForGood("has 'replica-read-only no', so its data may differ from the primary's"))
        } else {
            None
        }
    }

    /// Why a connection that receives a snapshot is in the way.
    pub(super) fn is_needed(&self) -> Option<&'static str> {
        // Connections that only fetch a snapshot have no port, and so aren't listed.
        let replicas = self.parsed().replicas;
        if self.details().is_shutting_down {
            Some("is shutting down")
        } else {
            replicas.iter().any(|replica| !replica.online).then_some("has to synchronize a replica")
        }
    }

    /// How a fork harms it that lives long.
    pub(super) fn suffers(&self) -> Option<String> {
        let details = self.details();
        if details.is_rewrite_scheduled == Some(true) {
            Some("waits to rewrite its AOF".to_owned())
        } else {
            let copied = details.copied_bytes?;
            let is_much = copied > HARMLESS_COPY && details.used_bytes.is_none_or(|used| copied > used / 4);
            is_much.then(|| format!("needs {} more memory for the snapshot", size(copied)))
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn node(address: &str, info: &str) -> Node {
        Node::new(address, &Reply::bulk(info.replace(' ', "\r\n")))
    }

    #[test]
    fn ttls_are_assumed_unless_info_shows_none() {
        let none = "db0:keys=2,expires=0,avg_ttl=0";
        assert!(node("a", none).has_only_lasting_keys());
        for info in ["", "db0:keys=2", &format!("{none} db3:keys=1,expires=1")] {
            assert!(!node("a", info).has_only_lasting_keys(), "{info}");
        }
    }

    #[test]
    fn only_a_real_replica_that_waits_has_precedence() {
        let with =
            |replica: &str| node("a", &format!("role:master slave0:ip=h,{replica},offset=0,lag=0")).unfit();
        for harmless in ["port=65536,state=wait_bgsave", "port=0,state=wait_bgsave", "port=7,state=online"] {
            assert_eq!(with(harmless), None);
        }
        assert!(matches!(with("port=7,state=wait_bgsave"), Some(Unfit::ForNow(_))));
    }

    #[test]
    fn a_follower_receives_no_snapshot() {
        let sends =
            |replica| node("a", &format!("slave0:ip=h,{replica},offset=0")).sends_snapshot_to("65536");
        assert!(sends("port=65536,state=wait_bgsave") && sends("port=65536,state=send_bulk"));
        assert!(!sends("port=65536,state=online") && !sends("port=7,state=send_bulk"));
    }

    #[test]
    fn a_large_copy_or_a_waiting_rewrite_is_harm() {
        let suffers = |info| node("a", info).suffers().is_some();
        assert!(
            suffers("aof_rewrite_scheduled:1")
                && suffers("used_memory:1000000000 current_cow_size:300000000")
        );
        assert!(!suffers("used_memory:1000000000 current_cow_size:200000000"));
        assert!(!suffers("used_memory:1000000 current_cow_size:2000000"));
    }

    #[test]
    fn the_server_is_described() {
        let info = "redis_version:7.2.4 valkey_version:9.1.0 role:slave module:name=json,ver=1 \
                    db0:keys=5,expires=1 db17:keys=2,expires=0 used_memory:900 used_memory_startup:800";
        let server = node("a", info).server();
        assert_eq!(
            (server.program(), server.keys(), server.databases_needed()),
            ("valkey 9.1.0".to_owned(), 7, 18)
        );
        assert_eq!((server.modules, server.memory, &*server.role), (vec!["json".to_owned()], 100, "replica"));
    }
}
