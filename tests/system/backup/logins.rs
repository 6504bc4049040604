//! Passwords, ACL users with the least rights, TLS, and secrets.

use std::fs;
use std::rc::Rc;

use super::data::{assert_equal, fill, filled, slow_down_snapshots, wait_for_snapshot, wait_until_equal};
use super::site::{NAME, NOTHING, Site, address, files, server, take};
use crate::support::node::{NodeSpec, server_of_this_test};
use crate::support::stores::{S3, SECRET_KEY};
use crate::support::{Certs, Login, Node, Program, Spec};

const PASSWORD: &str = "password-of-the-node";

fn protected() -> Node {
    let lines = vec![format!("requirepass {PASSWORD}")];
    Node::start(&NodeSpec { lines, login: Login::password(PASSWORD), ..NodeSpec::default() })
}

/// The line that `vedette acl` prints for this role, with the password `secret`.
fn documented_user(role: &str) -> String {
    let printed = Site::new().shell(&format!("$VEDETTE acl {role}")).ok().out;
    printed.trim().replace(">PASSWORD", ">secret")
}

#[test]
fn the_name_in_a_certificate_is_checked_on_request() {
    let (site, certs) = (Site::new(), Rc::new(Certs::new()));
    certs.issue_for(&["localhost"]);
    let node = Node::start(&NodeSpec { certs: Some(Rc::clone(&certs)), ..NodeSpec::default() });
    let (dir, port) = (certs.dir().display(), node.port());
    let take = format!(
        "backup take {NAME} --cacert {dir}/ca.crt --cert {dir}/node.crt --key {dir}/node.key --verify checksum"
    );
    site.run(&format!("{take} --node 127.0.0.1:{port} --check-names")).exits(3).says("certificate");
    site.run(&format!("{take} --node localhost:{port} --check-names")).ok();
    site.run(&format!("{take} --node 127.0.0.1:{port}")).ok();
    site.run(&format!("{take} --node rediss://127.0.0.1:{port}")).exits(3).says("certificate");
}

#[test]
fn a_url_has_the_login_and_trusts_the_authorities_of_the_machine() {
    let (mut site, certs) = (Site::new(), Rc::new(Certs::new()));
    certs.issue_for(&["localhost"]);
    let node = Node::start(&NodeSpec { certs: Some(Rc::clone(&certs)), ..NodeSpec::default() });
    node.set("tls-auth-clients", "no");
    assert_eq!(node.call(&["ACL", "SETUSER", "ada", "on", ">top/secret", "~*", "+@all"]).text(), "OK");
    let url = |password: &str| format!("rediss://ada:{password}@localhost:{}", node.port());
    let take = |password: &str| format!("backup take {NAME} --node {}", url(password));
    site.run(&take("top%2Fsecret")).exits(3).says("certificate");
    site.variables.push(("SSL_CERT_FILE", certs.dir().join("ca.crt").display().to_string()));
    site.run(&take("top/secret")).exits(2).says("%2F").hides("secret");
    site.run(&take("secret")).exits(3).says("WRONGPASS").hides("secret");
    site.run(&take("top%2Fsecret")).ok().hides("secret");
    let (target, server) = (url("top%2Fsecret"), NodeSpec::default().program);
    site.run(&format!("restore {NAME} --time latest --yes --into-node {target} --server {server}")).ok();
}

#[test]
fn each_url_of_a_copy_says_whether_its_server_has_tls() {
    let site = Site::new();
    let certs = Rc::new(Certs::new());
    certs.issue_for(&["localhost"]);
    let secure = Node::start(&NodeSpec { certs: Some(Rc::clone(&certs)), ..NodeSpec::default() });
    let plain = protected();
    let dir = certs.dir().display();
    let tls = format!("--cacert {dir}/ca.crt --cert {dir}/node.crt --key {dir}/node.key");
    let secure_url = format!("rediss://localhost:{}", secure.port());
    let plain_url = format!("redis://:{PASSWORD}@{}", address(&plain));
    let copy = format!("restore {NAME} --live --yes {tls} --server {}", server_of_this_test());

    secure.call(&["SET", "first", "1"]);
    site.run(&format!("{copy} --node {secure_url} --into-node {plain_url}")).ok();
    assert_eq!(plain.call(&["GET", "first"]).text(), "1");
    plain.call(&["SET", "second", "2"]);
    site.run(&format!("{copy} --scan --node {plain_url} --into-node {secure_url}")).ok();
    assert_eq!(secure.call(&["GET", "second"]).text(), "2");

    let take = format!("backup take {NAME} {tls} --node");
    site.run(&format!("{take} redis://localhost:{}", secure.port())).ok();
    // Outside such a copy, whoever answers in plaintext must not get the password.
    site.run(&format!("{take} {plain_url}")).exits(3);
}

#[test]
fn the_documented_rights_suffice_with_tls() {
    let certs = Rc::new(Certs::new());
    let spec = Spec {
        replicas: 1,
        programs: vec![Program::subject()],
        quorum: 1,
        node_lines: vec![documented_user("backup"), documented_user("restore")],
        head: vec![documented_user("backup --on daemons")],
        certs: Some(Rc::clone(&certs)),
        ..Spec::default()
    };
    let (site, group) = (Site::new(), spec.start_after(|group| fill(&group.nodes[0])));
    let primary = &group.nodes[0];
    let original = filled();
    for node in [primary, &original] {
        node.call(&["RPUSH", "large", &"x".repeat(600_000)]);
    }
    wait_until_equal(&group.nodes[1], primary);
    site.write("password", "secret\n");
    let (dir, port) = (certs.dir().display(), group.sentinels[0].port());
    let login = format!(
        "--at 127.0.0.1:{port} --sentinel-user backup-daemon --sentinel-pass-file password --node-pass-file password \
         --cert {dir}/node.crt --key {dir}/node.key"
    );
    let (trusted, stranger) = (format!("{login} --cacert {dir}/ca.crt"), Certs::new());

    site.run(&format!("backup take {NAME} --node-user backup {login} --cacert {}", stranger.ca().display()))
        .exits(3)
        .says("certificate");
    site.run(&format!("backup take {NAME} --node-user backup {trusted}")).ok();
    primary.call(&["FLUSHALL"]);
    primary.call(&["FUNCTION", "FLUSH"]);
    let server = group.spec.server;
    site.run(&format!(
        "restore {NAME} --into-group {NAME} --yes --server {server} --node-user restore {trusted}"
    ))
    .ok();
    assert_equal(primary, &original);
    for node in &group.nodes {
        assert!(node.call(&["ACL", "LOG"]).items().is_empty(), "{:?}", node.call(&["ACL", "LOG"]));
    }
}

#[test]
fn a_password_comes_from_a_file_or_from_the_environment() {
    let (mut site, node) = (Site::new(), protected());
    site.run(&take(&node)).exits(3).says(&address(&node));
    site.write("wrong", "not-the-password\n");
    site.run(&format!("{} --node-pass-file wrong", take(&node))).exits(3).hides("not-the-password");
    assert_eq!(site.objects(), NOTHING);

    site.write("changing", format!("next-password\r\n{PASSWORD}\r\n"));
    site.take(&node, "--node-pass-file changing");
    let target = protected();
    let nodes = format!(
        "--node {} --into-node {} --server {}",
        address(&node),
        address(&target),
        server_of_this_test()
    );
    site.shell(&format!("$VEDETTE restore {NAME} --live --yes {nodes} --node-pass-file <(cat changing)"))
        .ok();
    site.variables.push(("REDISCLI_AUTH", PASSWORD.to_owned()));
    site.take(&node, "");
}

#[test]
fn a_server_that_refuses_psync_is_named_with_its_reply() {
    let site = Site::new();
    for (line, word) in
        [("rename-command PSYNC \"\"", "PSYNC"), ("user default on nopass ~* +@all -psync", "+psync")]
    {
        let node = server(server_of_this_test(), &[line]);
        let ended = site.run(&take(&node)).says(&address(&node)).says(word);
        assert_ne!(ended.status, Some(0));
        assert_eq!(site.objects(), NOTHING);
    }
}

#[test]
fn no_secret_is_shown_or_stored() {
    let (s3, node) = (S3::start(None), protected());
    let mut site = Site::with_s3(&s3, s3.port());
    site.variables.push(("REDISCLI_AUTH", PASSWORD.to_owned()));
    let public = site.key("key.txt");
    let private = site.shell("grep AGE-SECRET-KEY key.txt").ok().out.trim().to_owned();
    let assert_clean = |text: &[u8]| {
        let text = String::from_utf8_lossy(text);
        assert!([PASSWORD, SECRET_KEY, &private].iter().all(|secret| !text.contains(secret)), "{text}");
    };

    // The scratch server records what it gets from vedette.
    let record = "#!/bin/sh\n{ echo \"$@\"; env; cat /proc/$PPID/cmdline; } >>\"$0.seen\"";
    site.write("server", format!("{record}\nexec {} \"$@\"\n", server_of_this_test()));
    site.shell("chmod +x server").ok();
    let options = format!("--encrypt-to {public} --identity key.txt --verify load --server ./server");
    let taken = site.run(&format!("{} {options} --report-file report", take(&node))).ok();
    assert_clean(format!("{taken:?}").as_bytes());
    assert_clean(&fs::read(site.path("report")).unwrap());
    assert_clean(&fs::read(site.path("server.seen")).unwrap());
    for object in files(&s3.bucket()) {
        assert_clean(&fs::read(s3.bucket().join(object)).unwrap());
    }

    // Secrets in the wrong place.
    site.run(&format!("{} --encrypt-to {private}", take(&node))).exits(2).hides(&private);
    site.write("cut.txt", &private[..private.len() - 1]);
    let cut = site
        .run(&format!("restore {NAME} --into data --identity cut.txt"))
        .says("cut.txt")
        .hides(&private[16..40]);
    assert_ne!(cut.status, Some(0));
    let pasted = site.run(&format!("restore {NAME} --into data --identity {private}")).hides(&private);
    assert_ne!(pasted.status, Some(0));
    let url = site
        .run(&format!("backup list --allow-http --store s3://tester:{SECRET_KEY}@backups/redis"))
        .hides(SECRET_KEY);
    assert_ne!(url.status, Some(0));

    slow_down_snapshots(&node);
    let running = site.start(&take(&node));
    wait_for_snapshot(&node);
    assert_clean(&fs::read(format!("/proc/{}/cmdline", running.process.pid())).unwrap());
}
