//! What the other tasks see of the clients' tasks.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::rc::Rc;
use std::task::Waker;

use axum::Router;
use axum::routing::get;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::spawn_local;

use crate::metrics::OBSTACLES;
use crate::session::{Awaited, Obstacle};

/// A daemon gets the names of this many clients that can't move. They fit into its limit of 2,048 characters.
const LISTED: usize = 6;

/// What a hold would have to wait for if it began now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Load {
    #[default]
    Light,
    /// A transaction, a command or a reply has begun. Its end depends on the client.
    Unfinished,
    /// Too many commands are in flight. The server works them off during the notice.
    Backlog,
}

/// What a switchover knows about a client. A relay updates it only during a notice or a hold.
#[derive(Default)]
pub(crate) struct Outlook {
    pub(crate) load: Load,
    /// What the client would lose if the switchover went ahead now.
    pub(crate) obstacle: Option<Obstacle>,
    /// Its address, its name and its library. It is set once the client has an obstacle.
    pub(crate) name: Option<String>,
}

/// What a hold knows about a blocked command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Unblocking {
    #[default]
    Unasked,
    /// Holds the connection's id at the server.
    Due(u64),
    Done,
}

#[derive(Default)]
pub(crate) struct Client {
    /// `None` at a Unix socket.
    peer: Option<SocketAddr>,
    /// The address that the server sees.
    own: Cell<Option<SocketAddr>>,
    awaited: Cell<Awaited>,
    needs_standby: Cell<bool>,
    unblocking: Cell<Unblocking>,
    pub(crate) outlook: RefCell<Outlook>,
}

impl Client {
    pub(crate) fn new(peer: Option<SocketAddr>) -> Self {
        Self { peer, ..Self::default() }
    }

    pub(crate) fn connected(&self, own: Option<SocketAddr>) {
        self.own.set(own);
    }

    pub(crate) fn address(&self) -> String {
        self.peer.map_or_else(|| "unix".to_owned(), |peer| peer.to_string())
    }

    pub(crate) fn is_awaited(&self) -> bool {
        self.awaited.get() != Awaited::Nothing
    }

    pub(crate) fn needs_standby(&self) -> bool {
        self.needs_standby.get()
    }

    /// The server has ended the blocked command of the connection with this id.
    pub(crate) fn unblocked(&self, id: u64) {
        if self.unblocking.get() == Unblocking::Due(id) {
            self.unblocking.set(Unblocking::Done);
        }
    }
}

#[derive(Default)]
pub(crate) struct Clients {
    all: RefCell<BTreeMap<u64, (Rc<Client>, Waker)>>,
    /// The number of clients for each [`Awaited`]. That for `Nothing` is never read.
    awaited: [Cell<isize>; 5],
    needing_standby: Cell<isize>,
    /// How many tasks wait for `progress`. Without one, no command pays for it.
    watchers: Cell<usize>,
    progress: Notify,
}

impl Clients {
    pub(crate) fn add(&self, id: u64, client: &Rc<Client>, waker: Waker) {
        self.all.borrow_mut().insert(id, (Rc::clone(client), waker));
    }

    pub(crate) fn remove(&self, id: u64) {
        let removed = self.all.borrow_mut().remove(&id);
        removed.inspect(|(client, _)| self.set(client, Awaited::Nothing, false));
    }

    pub(crate) fn wake(&self, is_meant: impl Fn(&Client) -> bool) {
        self.all
            .borrow()
            .values()
            .filter(|(client, _)| is_meant(client))
            .for_each(|(_, waker)| waker.wake_by_ref());
    }

    /// Asks the relays that have work in progress for their outlook. Until one answers, the worst is assumed of it.
    pub(crate) fn survey(&self) {
        for (client, waker) in self.all.borrow().values() {
            if client.is_awaited() {
                client.outlook.borrow_mut().load = Load::Backlog;
                waker.wake_by_ref();
            }
        }
    }

    pub(crate) fn heaviest_load(&self) -> Load {
        let all = self.all.borrow();
        let awaited = all.values().filter(|(client, _)| client.is_awaited());
        awaited.map(|(client, _)| client.outlook.borrow().load).max().unwrap_or_default()
    }

    /// The clients that can't move now, in words.
    pub(crate) fn unmoved(&self) -> Option<String> {
        let all = self.all.borrow();
        let mut unmoved = all.values().filter_map(|(client, _)| {
            let outlook = client.outlook.borrow();
            Some(format!("{}: {}", outlook.name.as_ref()?, OBSTACLES[outlook.obstacle? as usize].1))
        });
        let mut listed: Vec<String> = unmoved.by_ref().take(LISTED).collect();
        let further = unmoved.count();
        if further > 0 {
            listed.push(format!("and {further} more"));
        }
        (!listed.is_empty()).then(|| listed.join("; "))
    }

    /// Takes what a hold has to wait for at one client.
    pub(crate) fn set(&self, client: &Client, awaited: Awaited, needs_standby: bool) {
        let before = (client.awaited.replace(awaited), client.needs_standby.replace(needs_standby));
        if before == (awaited, needs_standby) {
            return;
        }
        if awaited != Awaited::Unblock {
            client.unblocking.take();
        }
        self.awaited[before.0 as usize].update(|count| count - 1);
        self.awaited[awaited as usize].update(|count| count + 1);
        self.needing_standby.update(|count| count + isize::from(needs_standby) - isize::from(before.1));
        self.tell();
    }

    /// Asks for CLIENT UNBLOCK, once for each blocked command.
    pub(crate) fn unblock(&self, client: &Client, id: impl FnOnce() -> Option<u64>) {
        if client.unblocking.get() == Unblocking::Unasked {
            client.unblocking.set(id().map_or(Unblocking::Done, Unblocking::Due));
            self.tell();
        }
    }

    /// The clients that wait for CLIENT UNBLOCK, with their ids at the server.
    pub(crate) fn to_unblock(&self) -> Vec<(Rc<Client>, u64)> {
        let due = |(client, _): &(Rc<Client>, Waker)| {
            if let Unblocking::Due(id) = client.unblocking.get() {
                Some((Rc::clone(client), id))
            } else {
                None
            }
        };
        self.all.borrow().values().filter_map(due).collect()
    }

    pub(crate) fn any(&self, awaited: Awaited) -> bool {
        self.awaited[awaited as usize].get() > 0
    }

    pub(crate) fn any_needs_standby(&self) -> bool {
        self.needing_standby.get() > 0
    }

    fn tell(&self) {
        if self.watchers.get() > 0 {
            self.progress.notify_waiters();
        }
    }

    /// Waits until a condition on the clients holds.
    pub(crate) async fn until(&self, holds: impl Fn(&Self) -> bool) {
        struct Watcher<'a>(&'a Cell<usize>);
        impl Drop for Watcher<'_> {
            fn drop(&mut self) {
                self.0.update(|count| count - 1);
            }
        }
        self.watchers.update(|count| count + 1);
        let _watcher = Watcher(&self.watchers);
        while !holds(self) {
            self.progress.notified().await;
        }
    }

    /// A line for each client: its address, and that of its last connection to a server, as CLIENT LIST shows it.
    pub(crate) fn list(&self) -> String {
        let mut text = String::new();
        for (id, (client, _)) in &*self.all.borrow() {
            let peer = client.address();
            let own = client.own.get().map(|own| own.to_string()).unwrap_or_default();
            // Writing to a String can't fail.
            let _ = writeln!(text, "id={id} client={peer} addr={own}");
        }
        text
    }
}

/// `/clients`. The admin port has a thread of its own, so it asks this one for the list.
pub(crate) fn route(list: impl Fn() -> String + 'static) -> Router {
    let (sender, mut requests) = mpsc::channel::<oneshot::Sender<String>>(1);
    spawn_local(async move {
        while let Some(request) = requests.recv().await {
            let _ = request.send(list());
        }
    });
    let answer = move || async move {
        let (request, reply) = oneshot::channel();
        let _ = sender.send(request).await;
        reply.await.unwrap_or_default()
    };
    Router::new().route("/clients", get(answer))
}
