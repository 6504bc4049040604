//! Collects the answers of all daemons, and sets the route by them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::time::Duration;

use tokio::task::spawn_local;
use tokio::time::{Instant, sleep_until};
use tokio_util::task::AbortOnDropHandle;

use crate::choice::{Change, Choice, View};
use crate::daemon::{Answer, Daemon};
use crate::hold::Holds;
use crate::link::login::Address;
use crate::metrics;
use crate::probe::Probe;
use crate::settings::shown;
use crate::shared::{Holding, Route, Shared};

/// At the start, the other daemons get this time after the first answer. That one may be outdated.
const START_WAIT: Duration = Duration::from_secs(1);
/// Daemons that are asked besides those in `--at`.
const MAX_LISTED: usize = 32;

/// An address, with the id that another daemon has listed for it.
type Key = (Address, Option<String>);

struct Member {
    /// `None` until the first attempt has ended.
    answer: Option<Answer>,
    /// The daemons that it has last listed.
    peers: Vec<(Address, String)>,
    _task: AbortOnDropHandle<()>,
}

impl Member {
    const fn view(&self) -> Option<&View> {
        if let Some(Answer::Primary(view, _)) = &self.answer { Some(view) } else { None }
    }
}

pub(crate) struct Fleet {
    shared: Rc<Shared>,
    this: Weak<RefCell<Self>>,
    /// This forwarder's id at the daemons.
    id: String,
    holds: Rc<Holds>,
    /// One switchover can have several holds, and counts once.
    is_switchover_counted: bool,
    members: BTreeMap<Key, Member>,
    choice: Choice,
    first_answer_at: Option<Instant>,
    probe: Option<AbortOnDropHandle<()>>,
    is_denied: Rc<Cell<bool>>,
    timer: Option<AbortOnDropHandle<()>>,
}

impl Fleet {
    /// Its tasks run until the result is dropped.
    pub(crate) fn start(shared: Rc<Shared>) -> Rc<RefCell<Self>> {
        let host = rustix::system::uname()
            .nodename()
            .to_string_lossy()
            .replace(|c: char| !c.is_ascii_graphic(), "_");
        let fleet = Rc::new_cyclic(|this| {
            RefCell::new(Self {
                shared,
                this: this.clone(),
                id: format!("{host}-{:016x}", vedette_io::random::seed()),
                holds: Rc::default(),
                is_switchover_counted: false,
                members: BTreeMap::new(),
                choice: Choice::default(),
                first_answer_at: None,
                probe: None,
                is_denied: Rc::default(),
                timer: None,
            })
        });
        fleet.borrow_mut().update_members();
        fleet
    }

    fn take(&mut self, key: &Key, answer: Answer) {
        let Some(member) = self.members.get_mut(key) else { return };
        match &answer {
            Answer::Primary(_, peers) => member.peers.clone_from(peers),
            // Listed daemons that are gone would keep each other in the list.
            Answer::Refusal(_) | Answer::None if key.1.is_some() => member.peers.clear(),
            Answer::Refusal(_) | Answer::None => {}
        }
        member.answer = Some(answer);
        self.update_members();
        self.update_route();
    }

    /// Any daemon may lead a switchover, and those in `--at` may be cut off. So all are asked.
    fn update_members(&mut self) {
        let given = &self.shared.settings.daemons;
        let mut wanted: BTreeSet<Key> = given.iter().map(|at| (at.clone(), None)).collect();
        let listed =
            self.members.values().flat_map(|member| &member.peers).filter(|(at, _)| !given.contains(at));
        for key in listed.map(|(at, id)| (at.clone(), Some(id.clone()))) {
            if wanted.len() < given.len() + MAX_LISTED {
                wanted.insert(key);
            }
        }
        self.members.retain(|key, _| wanted.remove(key));
        for key in wanted {
            let (this, own, (at, listed_id)) = (self.this.clone(), key.clone(), key.clone());
            let report = Box::new(move |answer| {
                if let Some(fleet) = this.upgrade() {
                    fleet.borrow_mut().take(&own, answer);
                }
            });
            let daemon = Daemon {
                shared: Rc::clone(&self.shared),
                holds: Rc::clone(&self.holds),
                at,
                listed_id,
                me: self.id.clone(),
                report,
            };
            self.members.insert(key, Member { answer: None, peers: Vec::new(), _task: spawn(daemon.run()) });
        }
    }

    fn update_route(&mut self) {
        let (shared, now) = (Rc::clone(&self.shared), Instant::now());
        let views: Vec<&View> = self.members.values().filter_map(Member::view).collect();
        let ids = |is_counted: fn(&View) -> bool| {
            views.iter().filter(|view| is_counted(view)).map(|view| &view.id).collect::<BTreeSet<_>>().len()
        };
        metrics::set(&shared.metrics.daemons, ids(|_| true));
        metrics::set(&shared.metrics.holding_daemons, ids(|view| view.is_registered));
        if self.choice.followed.is_none() {
            let is_complete = self.members.values().all(|member| member.answer.is_some());
            shared.refuse(self.refusal().filter(|_| is_complete && views.is_empty()));
            if views.is_empty() {
                return;
            }
            let end = *self.first_answer_at.get_or_insert(now) + START_WAIT;
            if !is_complete && now < end {
                return self.update_at(Some(end));
            }
        }
        if !take_strict(&shared, &views) {
            return;
        }
        let change = self.choice.update(&views, self.is_denied.get(), now);
        let held_until = self.choice.held_until(&views, now);
        let has_notice = self.choice.has_notice(&views);
        self.follow(change);
        self.hold(held_until.is_some(), has_notice);
        self.update_at(held_until);
    }

    fn hold(&mut self, is_wanted: bool, has_notice: bool) {
        let route = self.shared.route.borrow();
        let before = route.holding;
        let holding = match before {
            _ if is_wanted => Holding::Yes,
            // A daemon that gives notice again has changed no server.
            Holding::Yes if route.primary.is_some() && !has_notice => Holding::UntilChecked,
            Holding::Yes | Holding::No => Holding::No,
            Holding::UntilChecked => Holding::UntilChecked,
        };
        if holding == before && has_notice == route.has_notice {
            return;
        }
        drop(route);
        if is_wanted && !self.is_switchover_counted {
            self.shared.metrics.holds.inc();
        }
        self.is_switchover_counted = is_wanted || has_notice && self.is_switchover_counted;
        self.shared.change_route(|route| {
            route.holding = holding;
            route.has_notice = has_notice;
        });
        if holding == Holding::UntilChecked && before != holding {
            self.check_anew();
        }
    }

    fn refusal(&self) -> Option<String> {
        let mut answers = self.members.values().map(|member| &member.answer);
        answers
            .find_map(|answer| if let Some(Answer::Refusal(why)) = answer { Some(why.clone()) } else { None })
    }

    fn follow(&mut self, change: Option<Change>) {
        let (shared, Some(View { primary, epoch, .. })) = (&self.shared, &self.choice.followed) else {
            return;
        };
        metrics::set(&shared.metrics.epoch, *epoch);
        let result = match change {
            None => return,
            Some(Change::Name) => "",
            Some(Change::Switchover) => {
                shared.change_route(|route| route.primary = None);
                ". The switchover has lost no write, so connections move"
            }
            Some(Change::Failover) => {
                shared.change_route(Route::lose_primary);
                ". Writes may be lost, so all connections are closed"
            }
        };
        let group = &shared.settings.group;
        shared.note(&format!("The primary of '{group}' in epoch {epoch} is '{}'{result}", shown(primary)));
        shared.refuse(None);
        self.check_anew();
    }

    /// A check that has begun earlier is void.
    fn check_anew(&mut self) {
        self.is_denied.set(false);
        self.probe = self.choice.followed.as_ref().map(|view| {
            spawn(Probe::new(Rc::clone(&self.shared), view.primary.clone(), Rc::clone(&self.is_denied)).run())
        });
    }

    fn update_at(&mut self, at: Option<Instant>) {
        let this = self.this.clone();
        self.timer = at.map(|at| {
            spawn(async move {
                sleep_until(at).await;
                this.upgrade().inspect(|fleet| fleet.borrow_mut().update_route());
            })
        });
    }
}

/// Takes the group's strict number. Returns false while `--confirm` has none.
fn take_strict(shared: &Shared, views: &[&View]) -> bool {
    let (group, known) = (&shared.settings.group, views.iter().filter_map(|view| view.strict));
    let (replicas, before) = (known.clone().map(|strict| strict.replicas).max(), shared.strict.get());
    match replicas {
        Some(replicas) if replicas > 0 || shared.settings.confirm.is_none() => shared.strict.set(replicas),
        None if before > 0 || shared.settings.confirm.is_none() => {}
        Some(_) if before > 0 => shared.warn(&format!(
            "Strict mode of '{group}' has ended. Writes still wait for {before} replicas, but a failover can lose them"
        )),
        Some(_) if known.clone().any(|strict| strict.is_wanted) => {
            shared.warn(&format!("Clients wait until strict mode is in force. See 'vedette doctor {group}'"));
        }
        Some(_) => shared.fail(format!(
            "--confirm needs strict mode, because a failover of '{group}' could still lose confirmed writes. Turn it on \
             with 'vedette set {group} strict 1'"
        )),
        None => shared.fail(format!(
            "--confirm needs strict mode, and no daemon says whether '{group}' has it. The daemons must be vedette, and \
             the user there needs +sentinel|forwarder"
        )),
    }
    shared.settings.confirm.is_none() || shared.strict.get() > 0
}

fn spawn(task: impl Future<Output = ()> + 'static) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(spawn_local(task))
}
