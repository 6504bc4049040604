//! Sorts the lost writes of a client by the phases of a network partition.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use crate::support::group::NAME;
use crate::support::writer::{PAUSE, set_bit};
use crate::support::{Client, Host, Node, Value, Writer};

/// Timeout of a client's connection attempts and requests.
const TIMEOUT: Duration = Duration::from_millis(500);
/// A client that follows the daemons asks them at this interval.
const ASKED_AGAIN: Duration = Duration::from_millis(100);

/// How a client notices a new primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientKind {
    /// It keeps its connection until that fails, as simple client libraries do.
    Stays,
    /// It also asks the daemons regularly.
    Follows,
}

/// The acknowledged writes that a client lost.
#[derive(Clone, Debug)]
pub(crate) struct Loss {
    /// The number of acknowledged writes.
    pub(crate) acknowledged: usize,
    /// Lost writes that were acknowledged before the cut.
    pub(crate) before: usize,
    /// Lost writes that were acknowledged during the cut.
    pub(crate) during: usize,
    /// Lost writes that were acknowledged after the cut was healed.
    pub(crate) after: usize,
    /// The time from the end of the network partition to the last lost write.
    pub(crate) last: Option<Duration>,
}

/// A client that notes which port acknowledged each write.
#[derive(Debug)]
pub(crate) struct Ledger(Writer<u16>);

impl Ledger {
    /// Starts a client on `host`. It asks `daemons` in turn for the primary. Each client needs its own `key`.
    pub(crate) fn start(
        host: &Host,
        key: &str,
        client_kind: ClientKind,
        daemons: Vec<(String, u16)>,
    ) -> Self {
        let (mut open, mut asked) = (None, Instant::now());
        Self(Writer::repeat(Some(host.clone()), key, PAUSE, move |key, number| {
            if client_kind == ClientKind::Follows && asked.elapsed() > ASKED_AGAIN {
                open.take_if(|(_, node)| named(&daemons).is_some_and(|(_, port)| port != *node));
                asked = Instant::now();
            }
            let (mut client, node) = open.take().or_else(|| primary(&daemons))?;
            set_bit(&mut client, key, number).then(|| open.insert((client, node)).1)
        }))
    }

    /// Waits until `node`, or any data node, has acknowledged twenty more writes.
    #[track_caller]
    pub(crate) fn wait_for_writes(&self, node: Option<u16>) {
        self.0.wait_for(|port| node.is_none_or(|node| node == port));
    }

    /// Ends the client and compares its record with the data of `primary`. Writes that `primary` itself
    /// acknowledged after the cut must not be lost.
    #[track_caller]
    pub(crate) fn lost(mut self, primary: &Node, cut: Instant, healed: Instant) -> Loss {
        self.0.end();
        let lost = self.0.missing_on(&mut primary.connect().unwrap());
        let own = lost.iter().filter(|write| write.note == primary.port() && write.at > cut).count();
        assert_eq!(own, 0, "the final primary lost writes that it acknowledged itself");
        let count = |keep: &dyn Fn(Instant) -> bool| lost.iter().filter(|write| keep(write.at)).count();
        Loss {
            acknowledged: self.0.acknowledged().len(),
            before: count(&|at| at <= cut),
            during: count(&|at| at > cut && at <= healed),
            after: count(&|at| at > healed),
            last: lost.last().and_then(|write| write.at.checked_duration_since(healed)),
        }
    }
}

fn connect(address: &(String, u16)) -> io::Result<Client> {
    let address = SocketAddr::new(address.0.parse().map_err(io::Error::other)?, address.1);
    let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    Client::over(stream)
}

/// The address that the first answering daemon names.
fn named(daemons: &[(String, u16)]) -> Option<(String, u16)> {
    daemons.iter().find_map(|daemon| {
        let words = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME];
        match connect(daemon).and_then(|mut client| client.command(&words)) {
            Ok(Value::Array(items)) => Some((items[0].text(), items[1].text().parse().ok()?)),
            _ => None,
        }
    })
}

/// A connection to the named data node, if it reports that it is a primary.
fn primary(daemons: &[(String, u16)]) -> Option<(Client, u16)> {
    let address = named(daemons)?;
    let mut client = connect(&address).ok()?;
    match client.command(&["ROLE"]) {
        Ok(Value::Array(items)) if items[0].text() == "master" => Some((client, address.1)),
        _ => None,
    }
}
