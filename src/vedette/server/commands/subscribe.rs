//! SUBSCRIBE, PSUBSCRIBE, UNSUBSCRIBE, PUNSUBSCRIBE.

use std::rc::Rc;

use bytes::Bytes;

use crate::protocol::resp::Reply;
use crate::server::client::Client;
use crate::server::inner::Inner;
use crate::server::pubsub::{Kind, MAX_NAME, MAX_SUBSCRIPTIONS, subscriptions};

/// Runs one of these four commands. Each channel or pattern is confirmed separately, even if CLIENT REPLY
/// disables replies.
pub(crate) fn execute(server: &Inner, client: &Rc<Client>, command: &'static str, args: &[Bytes]) {
    let kind = if command.starts_with('p') { Kind::Pattern } else { Kind::Channel };
    if command.ends_with("unsubscribe") {
        unsubscribe(server, client, command, kind, &args[1..]);
        return;
    }
    if client.subscription_count() + args.len() - 1 > MAX_SUBSCRIPTIONS {
        server.answer(client, &Reply::err("ERR too many subscriptions"));
        return;
    }
    if args[1..].iter().any(|name| name.len() > MAX_NAME) {
        let text = format!("ERR the name of a channel is too long, the limit is {MAX_NAME} bytes");
        server.answer(client, &Reply::error(text));
        return;
    }
    for name in &args[1..] {
        server.pubsub.borrow_mut().subscribe(client, kind, name);
        confirm(server, client, command, Some(name));
    }
    if server.pubsub.borrow().has_too_many_patterns() {
        server.close_largest("too many patterns", |client| client.patterns.borrow().len());
    }
}

fn unsubscribe(server: &Inner, client: &Rc<Client>, command: &'static str, kind: Kind, names: &[Bytes]) {
    if !names.is_empty() {
        for name in names {
            server.pubsub.borrow_mut().unsubscribe(client, kind, name);
            confirm(server, client, command, Some(name));
        }
        return;
    }
    let all: Vec<Bytes> = subscriptions(client, kind).borrow().iter().cloned().collect();
    if all.is_empty() {
        confirm(server, client, command, None);
    }
    for name in all {
        server.pubsub.borrow_mut().unsubscribe(client, kind, &name);
        confirm(server, client, command, Some(&name));
    }
}

fn confirm(server: &Inner, client: &Client, command: &'static str, name: Option<&Bytes>) {
    let count = i64::try_from(client.subscription_count()).unwrap_or(i64::MAX);
    let name = name.map_or(Reply::Nil, |name| Reply::Bulk(name.clone()));
    server.push_reply(client, &Reply::Push(vec![Reply::bulk(command), name, Reply::Int(count)]));
}
