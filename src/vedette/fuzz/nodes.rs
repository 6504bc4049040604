//! The fuzz target `nodes`: the file `nodes.conf` of a Redis Cluster, and the change of its addresses.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};

use crate::protocol::cluster::file::{is_complete, with_addresses, with_shards_of_primaries};
use crate::protocol::cluster::{Node, Nodes};

/// `data` is a file. New addresses must change nothing else in it, and it must stay readable.
pub fn nodes(data: &[u8]) {
    assert_eq!(with_addresses(data, &BTreeMap::new()), data);
    assert_eq!(is_complete(&with_shards_of_primaries(data)), is_complete(data));
    let Ok(before) = Nodes::parse(&String::from_utf8_lossy(data)) else { return };
    let ips = [Some(IpAddr::from([10, 0, 0, 1])), Some(Ipv6Addr::LOCALHOST.into()), None];
    let addresses = before.0.iter().map(|node| node.id.clone()).zip(ips.into_iter().cycle()).collect();
    let changed = with_addresses(data, &addresses);
    assert_eq!(with_addresses(&changed, &addresses), changed);
    assert_eq!(is_complete(&changed), is_complete(data));
    assert_eq!(after_flags(&changed), after_flags(data));
    let after = Nodes::parse(&String::from_utf8_lossy(&changed)).unwrap();
    assert_eq!(after.0.len(), before.0.len());
    for (old, new) in before.0.into_iter().zip(after.0) {
        assert_eq!(old.slots.to_string().parse(), Ok(old.slots.clone()));
        let (port, bus_port) =
            if old.has_no_address { (new.port, new.bus_port) } else { (old.port, old.bus_port) };
        assert_eq!(
            Node { ip: new.ip.clone(), port, bus_port, has_no_address: new.has_no_address, ..old },
            new
        );
    }
}

/// What follows the third word of each line.
fn after_flags(file: &[u8]) -> Vec<Option<&[u8]>> {
    file.split(|byte| *byte == b'\n').map(|line| line.splitn(4, |byte| *byte == b' ').nth(3)).collect()
}
