//! Translates the addresses in replies and events for clients outside of the cluster.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use super::settings::HostPort;
use crate::protocol::resp::Reply;

/// The channel of the event that informs clients about a new primary.
pub const SWITCH: &str = "+switch-master";

/// Maps the address of each data node and daemon inside of the cluster to the address by which outside
/// clients reach it.
///
/// An inside address without an outside one is never sent. The translation omits it, or replaces it by port 0
/// with an empty host or `?`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OutsideAddresses(BTreeMap<(IpAddr, u16), HostPort>);

impl FromIterator<((IpAddr, u16), HostPort)> for OutsideAddresses {
    fn from_iter<T: IntoIterator<Item = ((IpAddr, u16), HostPort)>>(pairs: T) -> Self {
        Self(pairs.into_iter().collect())
    }
}

impl OutsideAddresses {
    /// Translates a reply of SENTINEL or ROLE. If an instance has no outside address, the reply to a question
    /// for its address is null (as if no primary were known), lists omit it, and `SENTINEL MASTER` shows an
    /// empty host and port 0.
    #[must_use]
    pub fn reply(&self, reply: &Reply) -> Reply {
        if let Reply::Map(row) = reply {
            return Reply::Map(self.row(row));
        }
        let Reply::Array(items) = reply else { return reply.clone() };
        if let [Reply::Bulk(_), Reply::Bulk(_)] = items.as_slice()
            && is_port(text(&items[1]))
        {
            return self.find(text(&items[0]), text(&items[1])).map_or(Reply::NilArray, |to| {
                Reply::Array(vec![Reply::bulk(to.host.clone()), Reply::number(to.port)])
            });
        }
        Reply::Array(items.iter().filter_map(|item| self.listed(item)).collect())
    }

    /// Translates the payload of an event. An address without an outside one becomes `? 0`.
    #[must_use]
    pub fn payload(&self, payload: &str) -> String {
        let mut words = payload.split(' ').peekable();
        let mut translated: Vec<String> = Vec::new();
        while let Some(word) = words.next() {
            if word.parse::<IpAddr>().is_ok()
                && let Some(port) = words.next_if(|next| is_port(next))
            {
                let to = self.find(word, port);
                translated.push(to.map_or_else(|| "?".to_owned(), |to| to.host.clone()));
                translated.push(to.map_or(0, |to| to.port).to_string());
            } else if let Ok(at) = word.parse::<SocketAddr>() {
                let to = self.0.get(&(at.ip(), at.port()));
                translated.push(to.map_or_else(|| "?:0".to_owned(), ToString::to_string));
            } else {
                translated.push(word.to_owned());
            }
        }
        translated.join(" ")
    }

    /// Translates the Sentinel section of INFO. An address without an outside one becomes `address=:0`, as
    /// for an unknown primary.
    #[must_use]
    pub fn info(&self, section: &str) -> String {
        let line = |line: &str| {
            let (before, rest) = line.rsplit_once(",address=")?;
            let (address, after) = rest.split_once(',')?;
            let (host, port) = address.rsplit_once(':')?;
            let (host, port) = self.find(host, port).map_or(("", 0), |to| (to.host.as_str(), to.port));
            Some(format!("{before},address={host}:{port},{after}"))
        };
        section.split_inclusive('\n').map(|text| line(text).unwrap_or_else(|| text.to_owned())).collect()
    }

    fn find(&self, host: &str, port: &str) -> Option<&HostPort> {
        self.0.get(&(host.parse().ok()?, port.parse().ok()?))
    }

    /// Translates an element of a list. `None` for an instance without an outside address.
    fn listed(&self, item: &Reply) -> Option<Reply> {
        let Reply::Map(row) = item else { return Some(item.clone()) };
        let known = item.field("ip").is_none_or(|ip| {
            let port = item.field("port").unwrap_or_default();
            self.find(ip, port).is_some()
        });
        known.then(|| Reply::Map(self.row(row)))
    }

    /// Translates the fields of an instance. A map without addresses stays unchanged.
    fn row(&self, row: &[(Reply, Reply)]) -> Vec<(Reply, Reply)> {
        let field =
            |name: &str| row.iter().find(|(key, _)| key.text() == Some(name)).map(|(_, value)| text(value));
        let find = |host: &str, port: &str| self.find(field(host)?, field(port)?);
        let (own, primary) = (find("ip", "port"), find("master-host", "master-port"));
        let is_address = |name: &str| name.parse::<SocketAddr>().is_ok();
        let translate = |(key, value): &(Reply, Reply)| {
            let value = match key.text() {
                Some("ip") => Reply::bulk(own.map_or_else(String::new, |to| to.host.clone())),
                Some("port") => Reply::number(own.map_or(0, |to| to.port)),
                Some("master-host") => {
                    Reply::bulk(primary.map_or_else(|| "?".to_owned(), |to| to.host.clone()))
                }
                Some("master-port") => Reply::number(primary.map_or(0, |to| to.port)),
                // The name of a replica is its address.
                Some("name") if is_address(text(value)) => {
                    Reply::bulk(own.map_or_else(String::new, ToString::to_string))
                }
                _ => value.clone(),
            };
            (key.clone(), value)
        };
        row.iter().map(translate).collect()
    }
}

fn text(reply: &Reply) -> &str {
    reply.text().unwrap_or_default()
}

fn is_port(word: &str) -> bool {
    word.parse::<u16>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three instances with outside addresses. 10.0.0.3 has none.
    fn addresses() -> OutsideAddresses {
        let pairs = [
            ("10.0.0.1:6379", "203.0.113.5", 31000),
            ("[fd00::2]:6379", "redis-1.example.org", 6379),
            ("10.0.0.9:26379", "2001:db8::9", 26380),
        ];
        let pair = |(inside, host, port): (&str, &str, u16)| {
            let inside: SocketAddr = inside.parse().unwrap();
            ((inside.ip(), inside.port()), HostPort { host: host.to_owned(), port })
        };
        pairs.into_iter().map(pair).collect()
    }

    fn list(words: &[&str]) -> Reply {
        Reply::Array(words.iter().map(|word| Reply::bulk((*word).to_owned())).collect())
    }

    fn row(fields: &[(&'static str, &'static str)]) -> Reply {
        Reply::Map(fields.iter().map(|(name, value)| (Reply::bulk(*name), Reply::bulk(*value))).collect())
    }

    #[test]
    fn the_address_of_a_primary_is_translated_or_null() {
        let table = addresses();
        assert_eq!(table.reply(&list(&["10.0.0.1", "6379"])), list(&["203.0.113.5", "31000"]));
        assert_eq!(table.reply(&list(&["fd00::2", "6379"])), list(&["redis-1.example.org", "6379"]));
        for (host, port) in [("10.0.0.3", "6379"), ("10.0.0.1", "6380"), ("redis-0.redis", "6379")] {
            assert_eq!(table.reply(&list(&[host, port])), Reply::NilArray, "{host} {port}");
        }
    }

    #[test]
    fn replies_without_addresses_are_not_changed() {
        let flags = list(&["crash-after-election", "crash-after-promotion"]);
        let role = Reply::Array(vec![Reply::bulk("sentinel"), list(&["one", "two"])]);
        let vote = Reply::Array(vec![Reply::Int(0), Reply::bulk("*"), Reply::Int(0)]);
        let settings = row(&[("announce-ip", "10.0.0.9"), ("loglevel", "notice")]);
        for reply in [flags, role, vote, settings, Reply::OK, Reply::Nil, Reply::NilArray] {
            assert_eq!(addresses().reply(&reply), reply);
        }
    }

    #[test]
    fn lists_omit_instances_without_an_outside_address() {
        let replica = |name, ip, primary| {
            row(&[
                ("name", name),
                ("ip", ip),
                ("port", "6379"),
                ("flags", "slave"),
                ("master-host", primary),
                ("master-port", "6379"),
            ])
        };
        let replicas = Reply::Array(vec![
            replica("10.0.0.3:6379", "10.0.0.3", "10.0.0.1"),
            replica("[fd00::2]:6379", "fd00::2", "10.0.0.1"),
            replica("10.0.0.1:6379", "10.0.0.1", "10.0.0.3"),
        ]);
        let expected = [
            ["redis-1.example.org:6379", "redis-1.example.org", "6379", "slave", "203.0.113.5", "31000"],
            ["203.0.113.5:31000", "203.0.113.5", "31000", "slave", "?", "0"],
        ];
        let names = ["name", "ip", "port", "flags", "master-host", "master-port"];
        let translated = addresses().reply(&replicas);
        let rows: Vec<Vec<_>> = translated
            .elements()
            .unwrap()
            .iter()
            .map(|row| names.iter().map(|name| row.field(name).unwrap()).collect())
            .collect();
        assert_eq!(rows, expected);
    }

    #[test]
    fn sentinel_master_hides_a_primary_without_an_outside_address() {
        let primary = row(&[("name", "redis"), ("ip", "10.0.0.3"), ("port", "6379"), ("num-slaves", "2")]);
        let shown = row(&[("name", "redis"), ("ip", ""), ("port", "0"), ("num-slaves", "2")]);
        assert_eq!(addresses().reply(&primary), shown);
        assert_eq!(addresses().reply(&Reply::Array(vec![primary])), Reply::Array(vec![]));
    }

    #[test]
    fn only_the_addresses_in_an_event_are_translated() {
        for (inside, outside) in [
            ("master redis 10.0.0.1 6379", "master redis 203.0.113.5 31000"),
            (
                "slave [fd00::2]:6379 fd00::2 6379 @ redis 10.0.0.1 6379",
                "slave redis-1.example.org:6379 redis-1.example.org 6379 @ redis 203.0.113.5 31000",
            ),
            (
                "slave 10.0.0.3:6379 10.0.0.3 6379 @ redis 10.0.0.1 6379",
                "slave ?:0 ? 0 @ redis 203.0.113.5 31000",
            ),
            (
                "sentinel 5f0c 10.0.0.9 26379 @ redis 10.0.0.3 6379",
                "sentinel 5f0c 2001:db8::9 26380 @ redis ? 0",
            ),
            ("master redis 10.0.0.1 6379 #quorum 2/2", "master redis 203.0.113.5 31000 #quorum 2/2"),
            ("17", "17"),
            ("#tilt mode entered", "#tilt mode entered"),
        ] {
            assert_eq!(addresses().payload(inside), outside);
        }
    }

    #[test]
    fn info_shows_outside_addresses() {
        let section = "# Sentinel\r\nsentinel_masters:3\r\n\
                       master0:name=a,status=ok,address=10.0.0.1:6379,slaves=2,sentinels=3\r\n\
                       master1:name=b,status=ok,address=fd00::2:6379,slaves=2,sentinels=3\r\n\
                       master2:name=c,status=odown,address=10.0.0.3:6379,slaves=2,sentinels=3\r\n";
        let expected = "# Sentinel\r\nsentinel_masters:3\r\n\
                        master0:name=a,status=ok,address=203.0.113.5:31000,slaves=2,sentinels=3\r\n\
                        master1:name=b,status=ok,address=redis-1.example.org:6379,slaves=2,sentinels=3\r\n\
                        master2:name=c,status=odown,address=:0,slaves=2,sentinels=3\r\n";
        assert_eq!(addresses().info(section), expected);
    }
}
