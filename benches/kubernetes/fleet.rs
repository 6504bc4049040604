//! Three data nodes in Pods behind a Service, and three daemons of one kind that monitor them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use crate::common::discovery::{AskDaemons, FollowEvents};
use crate::common::{Events, Kind, Writer};
use crate::endpoints::{ByService, Endpoints};
use crate::k8s::container::PORT;
use crate::k8s::member;
use crate::support::hosts::Family;
use crate::support::sentinel::SentinelSpec;
use crate::support::{Sentinel, Value, poll};
use crate::world::{GROUP, Layout, REDIS, SERVICE, World};

/// How long a fleet must stay in agreement before the next round.
const SETTLE_TIME: Duration = Duration::from_secs(1);
/// The annotations in the test's manifest, to which further options are appended.
const OPTIONS: &str = "vedette.dev/down-after-milliseconds: '1000'";
/// The line of the container in the test's manifest, after which the preStop hook is added.
const CONTAINER: &str = "          ports: [{containerPort: 6379}]\n";

pub(crate) struct Fleet {
    // Dropped in this order.
    sentinels: Vec<Sentinel>,
    endpoints: Arc<Endpoints>,
    pub(crate) world: World,
    pub(crate) kind: Kind,
}

/// Options of a fleet.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Options {
    /// `fast-down-after-milliseconds`, if set.
    pub(crate) fast_down: Option<u64>,
    /// Whether Pods have a preStop hook that hands the primary's role over. Only with vedette.
    pub(crate) leave: bool,
    /// Number of Pods that can be replaced.
    pub(crate) spare: usize,
}

impl Fleet {
    /// Starts everything and waits until all daemons agree.
    pub(crate) fn start(kind: Kind, script: Options) -> Self {
        let mut objects = REDIS.to_owned();
        if let Some(ms) = script.fast_down {
            let more = format!("{OPTIONS}, vedette.dev/fast-down-after-milliseconds: '{ms}'");
            objects = objects.replace(OPTIONS, &more);
        }
        if script.leave && kind == Kind::Vedette {
            // Any member can handle the request. In a real cluster, a Service chooses the member.
            let hook = format!(
                "          lifecycle: {{preStop: {{exec: {{command: [/vedette/vedette, leave, {GROUP}, --within, '4', \
                 --vedettes, '10.77.0.2:{}']}}}}}}\n",
                member::PORT
            );
            objects = objects.replace(CONTAINER, &format!("{CONTAINER}{hook}"));
        }
        let layout = Layout {
            family: Family::V4,
            spare: script.spare,
            others: 0,
            objects,
            lines: &[],
            audited: kind == Kind::Vedette,
        };
        let mut world = World::without_members(&layout);
        let mut sentinels = Vec::new();
        if kind == Kind::Vedette {
            world = world.start_members();
        } else {
            let primary = give_roles(&world, None);
            sentinels =
                (0..world.members.len()).map(|number| genuine(&world, kind, number, &primary)).collect();
        }
        let place = world.network.host(World::host_of_api());
        let endpoints = Arc::new(Endpoints::watch(&world.plane, place, &world.namespace));
        let fleet = Self { sentinels, endpoints, world, kind };
        fleet.wait_until_agreed();
        fleet
    }

    /// The addresses of the daemons.
    pub(crate) fn daemons(&self) -> Vec<SocketAddr> {
        if self.kind == Kind::Vedette {
            let members = self.world.members.iter();
            members.map(|one| SocketAddr::new(one.address().parse().unwrap(), member::PORT)).collect()
        } else {
            let sentinels = self.sentinels.iter();
            sentinels.map(|one| SocketAddr::new(one.host().parse().unwrap(), one.port())).collect()
        }
    }

    /// Subscribes to the events of the daemons.
    pub(crate) fn events(&self) -> Arc<Events> {
        Arc::new(Events::follow(Some(&self.world.client()), &self.daemons()))
    }

    /// A client of Sentinel's protocol that follows events.
    pub(crate) fn by_sentinel(&self, events: &Arc<Events>) -> Writer {
        Writer::start(Some(&self.world.client()), FollowEvents::new(&self.daemons(), events))
    }

    /// A client of Sentinel's protocol that doesn't follow events: it asks the daemons only after its
    /// connection failed.
    pub(crate) fn non_follower(&self) -> Writer {
        Writer::start(Some(&self.world.client()), AskDaemons::new(&self.daemons()))
    }

    /// A client of the Service. `None` for the other daemons, which change no Service.
    pub(crate) fn by_service(&self) -> Option<Writer> {
        let discovery = || ByService::new(&self.endpoints, SERVICE);
        (self.kind == Kind::Vedette).then(|| Writer::start(Some(&self.world.client()), discovery()))
    }

    /// The address of a Pod's Redis.
    pub(crate) fn node(&self, pod: &str) -> SocketAddr {
        SocketAddr::new(self.world.kubelet.address(pod).unwrap().parse().unwrap(), PORT)
    }

    /// Waits until all daemons agree, before the next round. For the other daemons it also assigns the roles
    /// of the data nodes. Returns the primary's Pod.
    pub(crate) fn restore(&self) -> String {
        loop {
            let primary = self.wait_until_agreed();
            thread::sleep(SETTLE_TIME);
            if self.agreed().as_ref() == Ok(&primary) {
                return primary;
            }
        }
    }

    /// Sends SENTINEL RESET to the other daemons, so that they forget deleted Pods.
    pub(crate) fn reset_sentinels(&self) {
        for sentinel in &self.sentinels {
            sentinel.call(&["SENTINEL", "RESET", GROUP]);
        }
    }

    fn wait_until_agreed(&self) -> String {
        poll("the fleet agrees on a primary", || self.agreed())
    }

    fn agreed(&self) -> Result<String, String> {
        if self.kind == Kind::Vedette {
            return self.world.agreed();
        }
        let pods = self.world.pods();
        if pods.len() < 3 {
            return Err(format!("only {} Pods", pods.len()));
        }
        let named: Vec<_> = self.sentinels.iter().map(|one| one.address(GROUP).map(|one| one.0)).collect();
        let Some((primary, ..)) = pods.iter().find(|(.., address)| named[0].as_ref() == Some(address)) else {
            return Err(format!("{named:?} isn't the address of a Pod"));
        };
        if named.iter().any(|one| *one != named[0]) {
            return Err(format!("the daemons name {named:?}"));
        }
        if self.world.role(primary)? != "master" {
            return Err(format!("{primary} isn't a primary"));
        }
        give_roles(&self.world, Some(primary));
        for sentinel in &self.sentinels {
            let rows = sentinel.rows("REPLICAS", GROUP);
            let known = |row: &std::collections::BTreeMap<String, String>| {
                row["flags"] == "slave" && row["role-reported"] == "slave" && !row["runid"].is_empty()
            };
            let others = sentinel.master_field(GROUP, "num-other-sentinels");
            if rows.len() != 2 || !rows.iter().all(known) || others != "2" {
                return Err(format!("a daemon knows {others} other daemons and the replicas {rows:?}"));
            }
        }
        Ok(primary.clone())
    }
}

/// A redis-sentinel or valkey-sentinel on the host of a member.
fn genuine(world: &World, kind: Kind, number: usize, primary: &str) -> Sentinel {
    let host = world.network.host(World::host_of_member(number));
    let address = world.kubelet.address(primary).unwrap();
    Sentinel::start(&SentinelSpec {
        program: kind.program(),
        host: host.address().to_owned(),
        place: Some(host.clone()),
        lines: vec![
            format!("sentinel monitor {GROUP} {address} {PORT} 2"),
            format!("sentinel down-after-milliseconds {GROUP} 1000"),
            format!("sentinel failover-timeout {GROUP} 10000"),
        ],
        ..SentinelSpec::default()
    })
}

/// Makes `primary`, or the first Pod, the primary and all others its replicas, because no other component
/// does it for these daemons. Returns the primary's Pod.
fn give_roles(world: &World, primary: Option<&str>) -> String {
    let pods = poll("three Pods run", || {
        let pods = world.pods();
        let answer = |(pod, ..): &(String, String, String)| world.role(pod).is_ok();
        if pods.len() == 3 && pods.iter().all(answer) { Ok(pods) } else { Err(pods) }
    });
    let (primary, _, address) =
        pods.iter().find(|(pod, ..)| primary.is_none_or(|primary| primary == pod)).expect("that Pod");
    let command = |pod: &str, host: &str, port: &str| {
        let reply = world.kubelet.connect(pod).and_then(|mut node| node.command(&["REPLICAOF", host, port]));
        assert!(matches!(reply, Ok(Value::Simple(_))), "{reply:?}");
    };
    if world.role(primary).as_deref() != Ok("master") {
        command(primary, "NO", "ONE");
    }
    let port = PORT.to_string();
    for (pod, ..) in pods.iter().filter(|(pod, ..)| pod != primary) {
        let follows = |role: &str| role.starts_with(&format!("slave of {address} "));
        if !world.role(pod).is_ok_and(|role| follows(&role)) {
            command(pod, address, &port);
        }
    }
    for (pod, ..) in pods.iter().filter(|(pod, ..)| pod != primary) {
        poll("the replica is connected", || match world.role(pod) {
            Ok(role) if role == format!("slave of {address} connected") => Ok(()),
            other => Err(other),
        });
    }
    primary.clone()
}
