//! Describes a client in the format of CLIENT LIST.

use std::fmt::Write as _;

use tokio::time::Instant;

use super::client::{Client, Ending, Mode};
use super::peer::Peer;
use crate::acl::session::Session as _;

/// A client's line of CLIENT LIST, without line end. It has the fields of all versions of Redis and Valkey,
/// because programs find fields by name. Fields about keys keep their initial values, because this daemon has
/// no keys.
pub(super) fn line(client: &Client) -> String {
    let now = Instant::now();
    let mut text = String::with_capacity(400);
    let labels = client.labels.borrow();
    let label = |pick: fn(&super::client::Labels) -> &bytes::Bytes| {
        labels.as_ref().map(|labels| String::from_utf8_lossy(pick(labels)).into_owned()).unwrap_or_default()
    };
    let queued = client.queued.get();
    let room = client.queued_room.get();
    let memory = size_of::<Client>() + client.memory();
    let output = client.buffered();
    let output_room = client.output_room();
    // Writing to a String can't fail.
    let _ = write!(
        text,
        "id={} addr={} laddr={} fd={} name={} age={} idle={} flags={} capa= db=0 sub={} psub={} ssub=0 multi=-1 watch=0 \
         qbuf={queued} qbuf-free={} argv-mem=0 multi-mem=0 rbs={output_room} rbp={output_room} obl={output} oll=0 \
         omem=0 omem-shared=0 omem-unshared=0 tot-mem={memory} events={} cmd={} user={} redir=-1 resp={} \
         lib-name={} lib-ver={} io-thread=0 tot-net-in={} tot-net-out={} tot-cmds={} read-events=0 \
         avg-pipeline-len-sum=0 avg-pipeline-len-cnt=0",
        client.id,
        client.peer.remote(),
        client.peer.local(),
        client.fd,
        label(|labels| &labels.name),
        now.duration_since(client.connected_at).as_secs(),
        now.duration_since(client.active_at.get()).as_secs(),
        flags(client),
        client.channels.borrow().len(),
        client.patterns.borrow().len(),
        room.saturating_sub(queued),
        if output > 0 { "rw" } else { "r" },
        client.last_command.get(),
        client.user(),
        client.protocol.get().number(),
        label(|labels| &labels.lib_name),
        label(|labels| &labels.lib_version),
        client.input.get(),
        client.output.get(),
        client.commands.get(),
    );
    text
}

/// The client's flags, one letter each.
fn flags(client: &Client) -> String {
    let mut flags = String::new();
    if client.subscription_count() > 0 {
        flags.push('P');
    }
    match client.mode.get() {
        Mode::Ready => {}
        Mode::Waiting => flags.push('b'),
    }
    match client.ending.get() {
        None => {}
        Some(Ending::Flushed) => flags.push('c'),
        Some(Ending::Now) => flags.push('A'),
    }
    match client.peer {
        Peer::Unix(_) => flags.push('U'),
        Peer::Tcp { .. } => {}
    }
    if client.no_evict.get() {
        flags.push('e');
    }
    if flags.is_empty() {
        flags.push('N');
    }
    flags
}
