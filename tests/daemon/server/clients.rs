//! CLIENT and its subcommands.

use super::running::Running;

/// The value of a field in a line of CLIENT LIST.
fn field<'a>(line: &'a str, name: &str) -> &'a str {
    let start = format!("{name}=");
    line.split([' ', '\n'])
        .find_map(|word| word.strip_prefix(&start))
        .unwrap_or_else(|| panic!("no field {name} in {line}"))
}

#[test]
fn client_list_and_client_info_show_and_filter_clients() {
    let server = Running::start();
    let (mut one, mut two) = (server.client(), server.client());
    one.expect_reply("CLIENT SETNAME one", "+OK\n").expect_reply("CLIENT SETINFO LIB-NAME lib", "+OK\n");
    one.expect_reply("client setinfo lib-ver 1.2", "+OK\n").expect_reply("CLIENT NO-EVICT ON", "+OK\n");
    two.expect_reply("SUBSCRIBE a b", "*3\n$9\nsubscribe\n$1\na\n:1\n*3\n$9\nsubscribe\n$1\nb\n:2\n");
    let info = one.command(&["CLIENT", "INFO"]).bulk();
    let names: Vec<&str> = info.trim_end().split(' ').filter_map(|word| word.split('=').next()).collect();
    assert_eq!(
        names.join(" "),
        "id addr laddr fd name age idle flags capa db sub psub ssub multi watch qbuf qbuf-free argv-mem multi-mem rbs rbp obl \
         oll omem omem-shared omem-unshared tot-mem events cmd user redir resp lib-name lib-ver io-thread tot-net-in \
         tot-net-out tot-cmds read-events avg-pipeline-len-sum avg-pipeline-len-cnt"
    );
    for (name, value) in [
        ("id", "1"),
        ("addr", &one.stream.local_addr().unwrap().to_string()),
        ("laddr", &format!("127.0.0.1:{}", server.port)),
        ("name", "one"),
        ("flags", "e"),
        ("cmd", "client|info"),
        ("user", "default"),
        ("redir", "-1"),
        ("resp", "2"),
        ("lib-name", "lib"),
        ("lib-ver", "1.2"),
    ] {
        assert_eq!(field(&info, name), value, "{name}");
    }
    let list = one.command(&["CLIENT", "LIST"]).bulk();
    assert_eq!(list.lines().map(|line| field(line, "id")).collect::<Vec<_>>(), ["1", "2"]);
    let second = list.lines().nth(1).unwrap();
    assert_eq!((field(second, "flags"), field(second, "sub"), field(second, "cmd")), ("P", "2", "subscribe"));
    for (filter, ids) in [
        ("TYPE normal", &["1"][..]),
        ("TYPE pubsub", &["2"]),
        ("TYPE replica", &[]),
        ("TYPE master", &[]),
        ("ID 2 1 7 2", &["2", "1"]),
        ("NAME one", &["1"]),
        ("not-name one", &["2"]),
        ("LIB-NAME lib LIB-VER 1.2", &["1"]),
        ("LIB-NAME lib NAME two", &[]),
        ("FLAGS P", &["2"]),
        ("IP 127.0.0.1 DB 0", &["1", "2"]),
        ("NOT-IP 127.0.0.1", &[]),
        ("NOT-ID 1", &["2"]),
        ("IDLE 1000", &[]),
        ("SKIPME yes", &["2"]),
    ] {
        let words: Vec<&str> = ["CLIENT", "LIST"].into_iter().chain(filter.split(' ')).collect();
        let list = one.command(&words).bulk();
        assert_eq!(list.lines().map(|line| field(line, "id")).collect::<Vec<_>>(), ids, "{filter}");
    }
    one.expect_reply("CLIENT LIST TYPE x", "-ERR Unknown client type 'x'\n");
    one.expect_reply("CLIENT LIST NOT-X 1", "-ERR syntax error\n");
    one.expect_reply("CLIENT LIST ID x", "-ERR Invalid client ID\n")
        .expect_reply("CLIENT LIST ID", "-ERR syntax error\n");
}

#[test]
fn a_client_that_kills_itself_gets_the_reply_first() {
    let server = Running::start();
    for command in
        ["CLIENT KILL USER default SKIPME no", "CLIENT KILL SKIPME no", "CLIENT KILL TYPE normal SKIPME no"]
    {
        let mut client = server.client();
        client.command(&command.split(' ').collect::<Vec<_>>()).send("PING\r\n");
        assert_eq!(client.read_to_end(), ":1\r\n", "{command}");
    }
    let mut client = server.client();
    let own = client.stream.local_addr().unwrap().to_string();
    assert_eq!(client.command(&["CLIENT", "KILL", &own]).read_to_end(), "+OK\r\n");
}

#[test]
fn client_kill_selects_clients() {
    let server = Running::start();
    let mut killer = server.client();
    killer.expect_reply("CLIENT ID", ":1\n");
    let mut victims: Vec<_> = (0..5).map(|_| server.client()).collect();
    for (number, victim) in victims.iter_mut().enumerate() {
        victim.expect_reply("CLIENT ID", &format!(":{}\n", number + 2));
    }
    victims[3].expect_reply("SUBSCRIBE a", "*3\n$9\nsubscribe\n$1\na\n:1\n");
    let addr = victims[1].stream.local_addr().unwrap().to_string();
    killer.expect_reply("CLIENT KILL ID 2", ":1\n").expect_reply("CLIENT KILL ID 2", ":0\n");
    killer
        .expect_reply(&format!("CLIENT KILL {addr}"), "+OK\n")
        .expect_reply(&format!("CLIENT KILL {addr}"), "-ERR No such client\n");
    killer.expect_reply("CLIENT KILL TYPE pubsub", ":1\n");
    killer.expect_reply(&format!("CLIENT KILL ID 6 ADDR {addr}"), ":0\n");
    killer.expect_reply("CLIENT KILL MAXAGE 1000", ":0\n");
    killer.expect_reply(&format!("CLIENT KILL LADDR 127.0.0.1:{} USER default", server.port), ":2\n");
    for victim in &mut victims {
        victim.expect_end();
    }
    for (command, error) in [
        ("CLIENT KILL ID 0", "ERR client-id should be greater than 0"),
        ("CLIENT KILL MAXAGE 0", "ERR maxage should be greater than 0"),
        ("CLIENT KILL MAXAGE x", "ERR maxage is not an integer or out of range"),
        ("CLIENT KILL TYPE x", "ERR Unknown client type 'x'"),
        ("CLIENT KILL USER x", "ERR No such user 'x'"),
        ("CLIENT KILL SKIPME x", "ERR syntax error"),
        ("CLIENT KILL X y", "ERR syntax error"),
        ("CLIENT KILL ID 1 ADDR", "ERR syntax error"),
    ] {
        killer.expect_reply(command, &format!("-{error}\n"));
    }
    server.until("one client is left", |stats| stats.connected_clients == 1);
}

#[test]
fn client_reply_off_and_skip_suppress_replies() {
    let server = Running::start();
    let mut client = server.client();
    client.send("CLIENT REPLY SKIP\r\nPING 1\r\nPING 2\r\n").expect("$1\n2\n");
    client.send("CLIENT REPLY SKIP\r\nSENTINEL GET-MASTER-ADDR-BY-NAME nope\r\nPING 3\r\n").expect("$1\n3\n");
    client.send("CLIENT REPLY OFF\r\nPING\r\nNOSUCH\r\nCLIENT REPLY ON\r\n").expect("+OK\n");
    client.expect_reply("CLIENT REPLY x", "-ERR syntax error\n");
}

#[test]
fn names_are_checked() {
    let server = Running::start();
    let mut client = server.client();
    let error = "-ERR Client names cannot contain spaces, newlines or special characters.\n";
    client.command(&["CLIENT", "SETNAME", "a b"]).expect(error);
    client.command(&["CLIENT", "SETNAME", "a\n"]).expect(error);
    client.command(&["HELLO", "3", "SETNAME", "a b"]).expect(error);
    client.command(&["CLIENT", "SETINFO", "lib-name", "a b"]);
    client.expect("-ERR lib-name cannot contain spaces, newlines or special characters.\n");
    client.expect_reply("CLIENT SETINFO x y", "-ERR Unrecognized option 'x'\n");
    client.expect_reply("CLIENT GETNAME", "$-1\n");
}

#[test]
fn tracking_is_accepted_and_has_no_effect() {
    let server = Running::start();
    let mut client = server.client();
    for command in ["CLIENT TRACKING ON OPTIN", "CLIENT CACHING YES", "CLIENT TRACKING ON BCAST PREFIX a"] {
        client.expect_reply(command, "+OK\n");
    }
    client
        .expect_reply(
            "CLIENT TRACKINGINFO",
            "*6\n$5\nflags\n*1\n$3\noff\n$8\nredirect\n:-1\n$8\nprefixes\n*0\n",
        )
        .expect_reply("CLIENT GETREDIR", ":-1\n");
}

#[test]
fn client_pause_delays_no_request() {
    let server = Running::start();
    let (mut one, mut two) = (server.client(), server.client());
    for mode in ["WRITE", "ALL"] {
        one.expect_reply(&format!("CLIENT PAUSE 300000000000 {mode}"), "+OK\n");
        two.expect_reply("PING", "+PONG\n").expect_reply("PUBLISH __sentinel__:hello x", ":1\n");
        two.expect_reply("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "*2\n$9\n127.0.0.1\n$4\n6379\n");
    }
    two.expect_reply("CLIENT UNPAUSE", "+OK\n");
    for (command, error) in [
        ("CLIENT PAUSE x", "timeout is not an integer or out of range"),
        ("CLIENT PAUSE -1", "timeout is negative"),
        ("CLIENT PAUSE 1 x", "CLIENT PAUSE mode must be WRITE or ALL"),
        ("CLIENT UNBLOCK 1 x", "CLIENT UNBLOCK reason should be TIMEOUT or ERROR"),
        ("CLIENT UNBLOCK x", "value is not an integer or out of range"),
    ] {
        one.expect_reply(command, &format!("-ERR {error}\n"));
    }
    one.expect_reply("CLIENT UNBLOCK 1", ":0\n");
}

#[test]
fn help_is_a_list_of_lines() {
    let server = Running::start();
    let mut client = server.client();
    let count: usize = client.command(&["CLIENT", "HELP"]).line()[1..].parse().unwrap();
    let lines: Vec<String> = (0..count).map(|_| client.line()).collect();
    assert_eq!(lines[0], "+CLIENT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:");
    assert_eq!(lines[count - 2], "+HELP");
    assert!(lines.iter().all(|line| line.starts_with('+')));
}
