use super::*;

/// Replaces `<a>`, `<b>` and `<c>` by ids.
fn with_ids(text: &str) -> String {
    ["a", "b", "c"].iter().fold(text.to_owned(), |text, id| text.replace(&format!("<{id}>"), &id.repeat(40)))
}

fn parse(text: &str) -> Result<Nodes, Error> {
    Nodes::parse(&with_ids(text))
}

#[test]
fn a_reply_has_roles_flags_and_slots() {
    let nodes = parse(
        "<a> 10.0.0.1:6379@16379 myself,master - 0 0 7 connected 0-5460 6000 [5->-<c>] [7000-<-<c>]\n\
         <b> 10.0.0.2:6379@16379,b.example slave,fail?,nofailover <a> 1 2 7 disconnected\n\
         <c> :0@0 master,fail,noaddr - 1 2 3 disconnected 16383\n",
    )
    .unwrap();
    let [a, b, c] = nodes.0.as_slice() else { panic!("{nodes:?}") };
    assert_eq!((nodes.myself(), nodes.get(&c.id), nodes.get("x")), (Some(a), Some(c), None));
    assert_eq!(
        (a.slots.to_string(), a.epoch, a.is_primary, a.is_connected),
        ("0-5460,6000".into(), 7, true, true)
    );
    assert_eq!((&a.migrating[&5], &a.importing[&7000]), (&c.id, &c.id));
    assert_eq!((b.primary.as_ref(), b.hostname.as_deref()), (Some(&a.id), Some("b.example")));
    assert!(b.is_suspected && !b.has_failed && !b.is_primary && !b.is_connected);
    assert!(c.has_failed && c.has_no_address && !c.is_suspected && c.ip.is_empty());
}

#[test]
fn addresses_of_all_versions_are_read() {
    for (address, expected) in [
        ("10.0.0.1:7000", ("10.0.0.1", 7000, 17000, None, None)),
        (":6379@16379", ("", 6379, 16379, None, None)),
        ("10.0.0.1:6379@16379,", ("10.0.0.1", 6379, 16379, None, None)),
        ("fd00::1:6379@16379,h", ("fd00::1", 6379, 16379, Some("h"), None)),
        ("::1:6379@16379,,tls-port=6380,shard-id=<c>", ("::1", 6379, 16379, None, None)),
        (
            "10.0.0.1:0@16379,h,nodename=n.x,tls-port=6380,new=a:b",
            ("10.0.0.1", 6380, 16379, Some("h"), Some("n.x")),
        ),
    ] {
        let text = format!(
            "<a> {address} myself,master - 0 0 0 connected\r\n\nvars currentEpoch 6 lastVoteEpoch 0\n"
        );
        let nodes = parse(&text).unwrap();
        let [node] = nodes.0.as_slice() else { panic!("{nodes:?}") };
        let (hostname, nodename) = (node.hostname.as_deref(), node.nodename.as_deref());
        assert_eq!((node.ip.as_str(), node.port, node.bus_port, hostname, nodename), expected);
    }
}

#[test]
fn an_error_names_the_line_and_the_value() {
    for (line, expected) in [
        ("ab :1@2 master", "'ab :1@2 master' is not a node with at least 8 fields"),
        ("ab :1@2 master - 0 0 0 connected", "'ab' is not a node id of 40 letters and digits"),
        ("<a> host master - 0 0 0 connected", "'host' is not an address like IP:PORT@PORT"),
        ("<a> :1@2 master - 0 0 x connected", "'x' is not an epoch"),
        ("<a> :1@2 master - 0 0 0 connected 9-16384", "'9-16384' is not a slot from 0 to 16383, or a range"),
        ("<a> :1@2 master - 0 0 0 connected [5->-", "'[5->-' is not an open slot"),
    ] {
        assert_eq!(parse(&format!("\n{line}")).unwrap_err().to_string(), format!("line 2: {expected}"));
    }
}

#[test]
fn slots_are_a_set() {
    let slots = |text: &str| text.parse::<Slots>().unwrap();
    for text in ["", "0", "63-64", "0-16383", "1-62,64,127-300,16383"] {
        assert_eq!(slots(text).to_string(), text);
        assert_eq!(slots(text).iter().collect::<Slots>(), slots(text));
    }
    let (mut low, high) = (slots("0-99"), slots("50-199"));
    assert_eq!(low.union(&high), slots("0-199"));
    assert_eq!(low.difference(&high), slots("0-49"));
    assert_eq!(low.intersection(&high), slots("50-99"));
    assert!(low.insert(200) && !low.insert(200) && !low.insert(SLOTS));
    assert_eq!((low.len(), Slots::all().len(), low.is_empty()), (101, 16384, false));
    assert!("9-5".parse::<Slots>().is_err() && "1,,2".parse::<Slots>().is_err());
}

#[test]
fn a_hash_tag_selects_the_slot() {
    assert_eq!((slot_of(b"foo"), slot_of(b"a{foo}b")), (12182, 12182));
}
