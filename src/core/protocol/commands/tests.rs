use std::collections::BTreeSet;

use super::*;

fn words(text: &str) -> Vec<Bytes> {
    text.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
}

#[test]
fn each_command_has_its_own_id() {
    let ids: BTreeSet<u8> = all().map(|spec| spec.id).collect();
    assert_eq!(ids.len(), all().count());
    assert!(ids.iter().all(|id| usize::from(*id) < MAX_COMMANDS));
}

#[test]
fn every_command_is_documented() {
    for spec in all().filter(|spec| spec.name != "quit") {
        assert!(!spec.since.is_empty() && !spec.summary.is_empty(), "{}", spec.full_name);
        assert!(!spec.summary.ends_with('.'), "{}", spec.full_name);
    }
}

#[test]
fn names_fit_their_containers() {
    for top in &rows::TOP {
        assert_eq!(top.name, top.full_name);
        for sub in top.subcommands {
            assert_eq!(sub.full_name, format!("{}|{}", top.name, sub.name));
        }
    }
}

#[test]
fn every_command_is_either_fast_or_slow() {
    for spec in all() {
        assert_ne!(
            spec.categories.contains(Category::FAST),
            spec.categories.contains(Category::SLOW),
            "{}",
            spec.full_name
        );
        assert_eq!(
            spec.flags.contains(Flags::FAST),
            spec.categories.contains(Category::FAST),
            "{}",
            spec.full_name
        );
        if spec.flags.contains(Flags::ADMIN) {
            assert!(spec.categories.contains(Category::ADMIN), "{}", spec.full_name);
            assert!(spec.categories.contains(Category::DANGEROUS), "{}", spec.full_name);
        }
    }
}

#[test]
fn each_identity_lists_the_commands_of_its_product() {
    for (identity, top, flat) in [
        (Identity::Redis70, 15, 72),
        (Identity::Redis80, 15, 73),
        (Identity::Valkey80, 15, 77),
        (Identity::Valkey91, 15, 77),
    ] {
        let table = Table::new(identity);
        assert_eq!(table.listed().count(), top);
        assert_eq!(table.listed_flat().count(), flat);
    }
}

#[test]
fn the_permission_for_a_listed_command_covers_an_unlisted_one() {
    for identity in [Identity::Redis70, Identity::Redis80, Identity::Valkey80, Identity::Valkey91] {
        for spec in all().filter(|spec| spec.name != "quit") {
            let listed = acl_command(spec, identity);
            assert!(
                listed.listing.by(identity) || listed.covered_by == listed.full_name,
                "{}",
                spec.full_name
            );
            assert_eq!(listed.categories, spec.categories, "{}", spec.full_name);
        }
    }
    let forget = lookup_full(b"sentinel|forget").unwrap();
    assert_eq!(acl_command(forget, Identity::Redis80).full_name, "sentinel|reset");
    let primary = lookup_full(b"sentinel|primary").unwrap();
    assert_eq!(acl_command(primary, Identity::Redis70).full_name, "sentinel|master");
    assert_eq!(acl_command(primary, Identity::Valkey80).full_name, "sentinel|primary");
}

#[test]
fn lookup_ignores_case() {
    let table = Table::new(Identity::Redis70);
    assert_eq!(table.find(&words("pInG")).unwrap().full_name, "ping");
    assert_eq!(table.find(&words("sentinel Master x")).unwrap().full_name, "sentinel|master");
    assert_eq!(table.find(&words("SENTINEL PRIMARIES")).unwrap().full_name, "sentinel|primaries");
    assert_eq!(table.find(&words("client setinfo lib-name x")).unwrap().full_name, "client|setinfo");
    assert_eq!(table.find(&words("COMMAND")).unwrap().full_name, "command");
    assert_eq!(table.lookup(b"QUIT").unwrap().full_name, "quit");
    assert!(
        lookup(b"QUIT").is_none() && lookup_full(b"ping|x").is_none() && lookup_full(b"sentinel|").is_none()
    );
}

#[test]
fn each_mistake_in_a_request_has_its_own_error() {
    let table = Table::new(Identity::Redis70);
    let error = |text: &str| table.find(&words(text)).unwrap_err();
    assert!(matches!(error("get a b"), LookupError::UnknownCommand));
    assert!(matches!(error("get"), LookupError::UnknownCommand));
    assert!(matches!(table.find(&[]).unwrap_err(), LookupError::UnknownCommand));
    assert!(matches!(error("client NO-TOUCH on"), LookupError::UnknownSubcommand));
    let arity = |text: &str| match error(text) {
        LookupError::Arity(spec) => spec.arity_text(),
        LookupError::UnknownCommand | LookupError::UnknownSubcommand => panic!("{text}"),
    };
    assert_eq!(arity("sentinel"), "ERR wrong number of arguments for 'sentinel' command");
    assert_eq!(arity("SENTINEL MASTER"), "ERR wrong number of arguments for 'sentinel|master' command");
    assert_eq!(arity("COMMAND COUNT x"), "ERR wrong number of arguments for 'command|count' command");
    assert_eq!(arity("publish x"), "ERR wrong number of arguments for 'publish' command");
}

#[test]
fn renamed_commands_keep_their_full_name() {
    let mut table = Table::new(Identity::Redis70);
    table.rename("PING", "Pong").unwrap();
    table.rename("sentinel", "SX").unwrap();
    table.rename("role", "").unwrap();
    assert_eq!(table.rename("get", "x"), Err("No such command in rename-command"));
    assert_eq!(table.rename("info", "auth"), Err("Target command name already exists"));
    assert_eq!(table.find(&words("PONG")).unwrap().full_name, "ping");
    assert_eq!(table.find(&words("sx masters")).unwrap().full_name, "sentinel|masters");
    assert_eq!(table.lookup_full(b"sx|master").unwrap().full_name, "sentinel|master");
    assert!(table.lookup(b"ping").is_none() && table.lookup(b"role").is_none());
    assert!(matches!(table.find(&words("sx nope")), Err(LookupError::UnknownSubcommand)));
    assert!(!table.listed().any(|spec| spec.name == "role"));
}
