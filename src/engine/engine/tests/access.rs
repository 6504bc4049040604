//! Nodes that refuse this daemon because of its certificate or its credentials.

use super::*;

fn warnings<'w>(world: &'w World, part: &str) -> Vec<&'w String> {
    world.logs.iter().filter(|line| line.contains(part)).collect()
}

/// Breaks the connections to a port. New ones wait for their TLS handshake: see [`fail_handshakes`].
fn without_tls(world: &mut World, port: u16) {
    world.kill(port);
    world.fake(port).refuses = false;
}

/// Lets all TLS handshakes that wait at a port fail.
fn fail_handshakes(world: &mut World, port: u16) {
    let waiting: Vec<ConnId> =
        world.conns.iter().filter(|(_, (at, _))| *at == port).map(|(conn, _)| *conn).collect();
    for conn in waiting {
        world.handle(Input::TlsFailed { conn, cause: "it does not trust".to_owned(), alive: true });
        world.cut(conn);
    }
}

#[test]
fn a_primary_that_never_accepted_the_certificate_is_not_failed_over() {
    let mut settings = settings();
    settings.groups[0].quorum = 1;
    settings.groups[0].known_sentinels.clear();
    let mut world = World::new(settings);
    without_tls(&mut world, PRIMARY);
    // The connections of the start succeeded. Forget that, as if TLS had never worked in this process.
    let (link, _) = world.engine.state.shared.links.find(world.command(REPLICA_A)).unwrap();
    assert!(world.engine.state.shared.links.get(link).unwrap().was_ok);
    let primary = world.engine.state.groups.values().next().unwrap().primary.link;
    world.engine.state.shared.links.get_mut(primary).unwrap().was_ok = false;
    for _ in 0..100 {
        world.run(50);
        fail_handshakes(&mut world, PRIMARY);
    }
    assert!(world.saw("+sdown master") && !world.saw("+odown"), "{:#?}", world.events);
    assert_eq!(warnings(&world, "it does not trust").len(), 1, "{:#?}", world.logs);
    // Now nothing listens there, and the certificate is no longer the reason.
    world.fake(PRIMARY).refuses = true;
    world.until("+odown");
    world.until("+switch-master");
}

#[test]
fn refused_credentials_are_logged_once_with_the_directive() {
    for (pass, pong, advice) in [
        (None, "NOAUTH Authentication required.", "asks for a password: set 'sentinel auth-pass mymaster'"),
        (Some("x"), "NOAUTH Authentication required.", "correct 'sentinel auth-pass mymaster'"),
        (None, "NOPERM no rights to run the 'ping' command", "give the user 'default' this right"),
    ] {
        let mut settings = settings();
        settings.groups[0].auth_pass = pass.map(str::to_owned);
        let mut world = World::new(settings);
        world.fake(PRIMARY).refusal = Some(pong);
        world.run(5_000);
        assert_eq!(warnings(&world, advice).len(), 1, "{:#?}", world.logs);
    }
}

#[test]
fn a_refused_login_is_repeated_after_a_pause() {
    let mut settings = settings();
    settings.groups[0].auth_pass = Some("x".to_owned());
    let mut world = World::new(settings);
    let first = world.command(REPLICA_A);
    world.fake(REPLICA_A).refusal = Some("NOAUTH Authentication required.");
    world.run(10_000);
    assert_eq!(world.command(REPLICA_A), first);
    world.run(10_000);
    assert_ne!(world.command(REPLICA_A), first);
}

#[test]
fn no_reply_is_awaited_from_a_connection_that_the_daemon_has_closed() {
    let mut world = World::new(settings());
    world.run(100);
    let first = world.command(REPLICA_A);
    (world.fake(REPLICA_A).up, world.fake(REPLICA_A).refuses) = (false, false);
    world.run(15_500);
    assert!(!world.conns.contains_key(&first));
    let group = world.engine.state.groups.values().next().unwrap();
    assert_eq!(group.replicas.values().map(|replica| replica.data().unwrap().info_pending).max(), Some(1));
}

#[test]
fn a_daemon_that_refuses_the_password_is_logged() {
    let node = Node { port: 26379, requirepass: Some("x".to_owned()), ..Node::default() };
    let mut world = World::on(node, settings());
    world.fake(PEER_A).refusal = Some("WRONGPASS invalid username-password pair or user is disabled.");
    world.run(5_000);
    assert_eq!(warnings(&world, "correct 'requirepass'").len(), 1, "{:#?}", world.logs);
}

#[test]
fn another_daemon_with_the_same_id_is_logged_once() {
    let mut world = World::new(settings());
    world.run(100);
    let own = format!("127.0.0.1,26379,{},0,mymaster,127.0.0.1,{PRIMARY},0", id('a'));
    world.receive_hello(&own);
    assert_eq!(warnings(&world, "same id").len(), 0);
    let copy = own.replacen("127.0.0.1,26379", "10.0.0.9,26379", 1);
    world.receive_hello(&copy);
    world.receive_hello(&copy);
    let warnings = warnings(&world, "same id");
    assert!(warnings.len() == 1 && warnings[0].contains("'10.0.0.9:26379'"), "{warnings:?}");
}

#[test]
fn a_corrected_password_causes_no_failover_if_the_replicas_answer_first() {
    let mut world = World::new(settings());
    world.run(3_000);
    for port in [PRIMARY, REPLICA_A, REPLICA_B] {
        world.fake(port).refusal = Some("NOAUTH Authentication required.");
    }
    assert_eq!(world.primary_after(30, true), PRIMARY);
    (world.fake(REPLICA_A).refusal, world.fake(REPLICA_B).refusal) = (None, None);
    world.ask(&["SENTINEL", "SET", "mymaster", "auth-pass", "new"]);
    for _ in 0..10 {
        let epoch = world.engine.snapshot().current_epoch;
        world.peers_answer(&opinion(true, &id('a'), epoch.try_into().unwrap()));
        world.run(70);
    }
    world.fake(PRIMARY).refusal = None;
    assert_eq!(world.primary_after(5, true), PRIMARY, "{:#?}", world.events);
}
