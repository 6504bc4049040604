//! Changes the addresses and the shard ids in `nodes.conf`.

use std::collections::BTreeMap;
use std::net::IpAddr;

/// Most replicas of replicas that are followed.
const LONGEST_CHAIN: usize = 16;

/// Whether the file has its last line, which holds the epochs. A server accepts a file that is cut off between two
/// lines, and then lacks nodes and slots.
pub fn is_complete(file: &[u8]) -> bool {
    let mut lines = file.split_inclusive(|byte| *byte == b'\n');
    lines.any(|line| line.starts_with(b"vars ") && line.ends_with(b"\n"))
}

/// Gives the nodes with these ids new IP addresses. `None` removes the address, so that the server connects to nothing
/// until it learns a new one. All other bytes stay, except that a node with the flag `noaddr` loses the flag when it
/// gets an address. The server has set the ports of such a node to 0, so it gets those of the file's own node.
pub fn with_addresses(file: &[u8], addresses: &BTreeMap<String, Option<IpAddr>>) -> Vec<u8> {
    let lines = || file.split_inclusive(|byte| *byte == b'\n');
    let own_ports = lines().filter_map(Line::split).find(|line| line.has(b"myself")).map(|line| line.ports);
    let change = |text| {
        let line = Line::split(text)?;
        let ip = addresses.get(std::str::from_utf8(line.id).ok()?)?;
        let is_restored = ip.is_some() && line.has(b"noaddr");
        let ports = own_ports.filter(|_| is_restored && line.ports.ends_with(b"@0")).unwrap_or(line.ports);
        let flags: Vec<&[u8]> = line.flags().filter(|flag| !is_restored || *flag != b"noaddr").collect();
        let flags = if flags.is_empty() { b"noflags".to_vec() } else { flags.join(&b',') };
        let ip = ip.map(|ip| ip.to_string()).unwrap_or_default();
        Some([line.id, b" ", ip.as_bytes(), b":", ports, line.names, b" ", &flags, b" ", line.rest].concat())
    };
    lines().flat_map(|line| change(line).unwrap_or_else(|| line.to_vec())).collect()
}

/// Gives each replica the shard id of its primary. A node learns the role and the shard id of another in separate messages,
/// and saves the file in between. Valkey 8.0 and others refuse to start with such a file.
pub fn with_shards_of_primaries(file: &[u8]) -> Vec<u8> {
    let lines = || file.split_inclusive(|byte| *byte == b'\n');
    let nodes: BTreeMap<&[u8], Line<'_>> =
        lines().filter_map(Line::split).map(|line| (line.id, line)).collect();
    let change = |text: &[u8]| {
        let line = nodes.get(Line::split(text)?.id)?;
        // The primary may be listed as a replica itself.
        let chain = std::iter::successors(Some(line), |known| nodes.get(known.primary()?));
        let (old, new) =
            (line.shard()?, chain.take(LONGEST_CHAIN).find(|known| !known.has(b"slave"))?.shard()?);
        let start = text.windows(old.len()).position(|part| part == old)?;
        Some([&text[..start], new, &text[start + old.len()..]].concat())
    };
    lines().flat_map(|line| change(line).unwrap_or_else(|| line.to_vec())).collect()
}

/// The line `ID IP:PORTS[,NAMES] FLAGS REST`.
struct Line<'a> {
    id: &'a [u8],
    ports: &'a [u8],
    /// With the comma before them.
    names: &'a [u8],
    flags: &'a [u8],
    rest: &'a [u8],
}

impl<'a> Line<'a> {
    fn split(line: &'a [u8]) -> Option<Self> {
        let mut words = line.splitn(4, |byte| *byte == b' ');
        let (id, address, flags, rest) = (words.next()?, words.next()?, words.next()?, words.next()?);
        let (address, names) = address.split_at(address.iter().take_while(|byte| **byte != b',').count());
        let ports = &address[address.iter().rposition(|byte| *byte == b':')? + 1..];
        // With other separators than single blanks, the words are not these fields.
        let is_plain = |word: &&[u8]| !word.iter().any(u8::is_ascii_whitespace);
        let is_known = !flags.is_empty() && [id, address, names, flags].iter().all(is_plain);
        is_known.then_some(Self { id, ports, names, flags, rest })
    }

    fn flags(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        self.flags.split(|byte| *byte == b',')
    }

    fn primary(&self) -> Option<&'a [u8]> {
        self.rest.split(|byte| *byte == b' ').next()
    }

    /// The field `shard-id=ID`.
    fn shard(&self) -> Option<&'a [u8]> {
        self.names.split(|byte| *byte == b',').find(|field| field.starts_with(b"shard-id="))
    }

    fn has(&self, flag: &[u8]) -> bool {
        self.flags().any(|word| word == flag)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};

    use super::*;

    #[test]
    fn a_node_without_an_address_gets_the_own_ports_and_loses_the_flag() {
        let file =
            "a :0@0,h,tls-port=0 master,noaddr - 5\nb :0@0 noaddr -\nc :0@0 noaddr -\nd :7@8 myself -\n";
        let ip = "::1".parse().ok();
        let addresses = [("a".to_owned(), ip), ("b".to_owned(), ip), ("c".to_owned(), None)].into();
        assert_eq!(
            String::from_utf8(with_addresses(file.as_bytes(), &addresses)).unwrap(),
            "a ::1:7@8,h,tls-port=0 master - 5\nb ::1:7@8 noflags -\nc :0@0 noaddr -\nd :7@8 myself -\n"
        );
    }

    #[test]
    fn replicas_get_the_shard_of_their_primary() {
        let file = |[b, c]: [&str; 2]| {
            format!(
                "c :7@8,,shard-id={c},x=y slave b 0\na :7@8,,shard-id=1 master - 0\nb :7@8,,shard-id={b} myself,slave a 0\n\
                 d :7@8,,shard-id=4 slave gone 0\ne :7@8,,shard-id=5 slave e 0\nf :7@8 slave a 0\nvars currentEpoch 1\n"
            )
        };
        assert_eq!(with_shards_of_primaries(file(["2", "3"]).as_bytes()), file(["1", "1"]).as_bytes());
    }

    #[test]
    fn a_file_that_is_cut_off_anywhere_is_incomplete() {
        let file = b"a :7@8 myself,master - 0 0 0 connected\nvars currentEpoch 12 lastVoteEpoch 10\n";
        assert!(is_complete(file));
        assert!((0..file.len()).all(|length| !is_complete(&file[..length])));
    }

    proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() })]

        #[test]
        fn only_the_addresses_change(
            nodes in vec((any::<Option<IpAddr>>(), any::<Option<Option<IpAddr>>>(), vec(any::<u8>(), 0..40)), 0..8),
        ) {
            let (mut before, mut after, mut addresses) = (Vec::new(), Vec::new(), BTreeMap::new());
            for (index, (old, new, unknown)) in nodes.iter().enumerate() {
                let id = format!("{index:040}");
                let line = |ip: Option<IpAddr>| {
                    let ip = ip.map(|ip| ip.to_string()).unwrap_or_default();
                    let known = format!("{id} {ip}:6379@16379,host,new=a:b master,new - 0 0 1 connected ");
                    [known.as_bytes(), unknown, b"\n"].concat()
                };
                before.extend(line(*old));
                after.extend(line(new.unwrap_or(*old)));
                addresses.extend(new.map(|new| (id, new)));
            }
            prop_assert_eq!(with_addresses(&before, &addresses), after);
        }
    }
}
