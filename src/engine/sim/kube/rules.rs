//! The rules that are checked after every event.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::world::World;
use crate::engine::leases::failover::GroupLease;
use crate::sim::redis::{ClientKey, ReplMsg};

/// How often in a row a daemon may ask to be woken at once.
const MOST_IDLE: u32 = 200;

#[derive(Debug, Default)]
pub(crate) struct Rules {
    pub(crate) broken: Option<(&'static str, String)>,
    /// The committed primary of each epoch: Pod uid, Pod name, run id.
    committed: BTreeMap<u64, (String, String, String)>,
    /// The highest epochs of the Lease and of the Service.
    lease: u64,
    service: u64,
    /// The last answer of each daemon to clients: address and epoch.
    answers: BTreeMap<usize, (String, u64)>,
    idle: BTreeMap<usize, u32>,
    /// Pods that Sentinels have announced as primaries. Daemons that observe may route the Service there.
    pub(super) named: BTreeSet<String>,
    /// SLAVEOF commands, in order.
    pub(crate) commands: Vec<String>,
}

impl Rules {
    pub(super) fn break_rule(&mut self, rule: &'static str, what: String) {
        self.broken.get_or_insert((rule, what));
    }

    /// An administrator may lower epochs; daemons may not.
    #[cfg(test)]
    pub(super) const fn allow_lower_epochs(&mut self) {
        (self.lease, self.service) = (0, 0);
    }

    pub(super) fn forget_member(&mut self, at: usize) {
        self.answers.remove(&at);
    }

    pub(super) fn count_idle(&mut self, at: usize, why: &'static str) {
        let idle = self.idle.entry(at).or_default();
        *idle += 1;
        if *idle > MOST_IDLE {
            self.break_rule(
                "a daemon comes to rest",
                format!("d{at} has the deadline '{why}' again and again"),
            );
        }
    }
}

impl World {
    /// The group's Lease.
    pub(super) fn lease(&self) -> Option<GroupLease> {
        let (_, fields) = self.api.leases.get("v-group-g")?;
        GroupLease::parse(fields).ok()
    }

    /// Checks the Lease and the Service after a write.
    pub(super) fn written(&mut self) {
        if let Some(lease) = self.lease() {
            let epoch = lease.epoch();
            if epoch < self.rules.lease && lease.primary.is_some() {
                let what = format!("{epoch} after {}", self.rules.lease);
                self.rules.break_rule("the epoch of a Lease never decreases", what);
            }
            self.rules.lease = self.rules.lease.max(epoch);
            if let Some(primary) = &lease.primary {
                let instance = &primary.instance;
                let committed = (instance.uid.to_string(), instance.pod.clone(), instance.run_id.to_string());
                let known = self.rules.committed.entry(epoch).or_insert_with(|| committed.clone());
                if *known != committed {
                    let what = format!("{epoch}: {known:?} and {committed:?}");
                    self.rules.break_rule("one primary is committed at an epoch", what);
                }
            }
            if let Some(failover) = &lease.failover
                && failover.why == "down"
                // A strict primary that is found parked needs none.
                && lease.strict_record().is_none()
                && failover.opinions.len() < 2
            {
                let what = format!("{:?}", failover.opinions);
                self.rules.break_rule("a claim needs the opinions of a quorum", what);
            }
        }
        if let Some(service) = self.api.services.get("redis") {
            let epoch = service.annotations.get("vedette.dev/epoch").and_then(|text| text.parse().ok());
            let epoch: u64 = epoch.unwrap_or(0);
            if epoch < self.rules.service {
                let what = format!("{epoch} after {}", self.rules.service);
                self.rules.break_rule("the epoch of a Service never decreases", what);
            }
            self.rules.service = epoch;
        }
    }

    /// Checks a daemon's answer to clients after an input.
    pub(super) fn check_answer(&mut self, at: usize) {
        let Some((host, epoch)) = self.answer(at) else { return };
        let known = self.rules.answers.get(&at);
        if known.is_some_and(|(known, since)| known == host && *since == epoch) {
            return;
        }
        let (answer, known) = ((host.to_owned(), epoch), known.cloned());
        if known.as_ref().is_some_and(|(_, known)| epoch < *known) {
            let what = format!("d{at}: {epoch} after {known:?}");
            self.rules.break_rule("the epoch in a daemon's answers never decreases", what);
        }
        self.rules.answers.insert(at, answer);
        self.rules.idle.remove(&at);
    }

    /// Checks a patch of the Service: it may select only the Pod that was committed at its epoch.
    pub(super) fn observe_patch(&mut self, pod: Option<&str>, epoch: Option<&str>) {
        let committed = epoch
            .and_then(|epoch| epoch.parse().ok())
            .and_then(|epoch: u64| self.rules.committed.get(&epoch));
        let named = self.lease().is_none() && pod.is_some_and(|pod| self.rules.named.contains(pod));
        if !named && committed.is_none_or(|(_, name, _)| pod != Some(name.as_str())) {
            let what = format!("{pod:?} at {epoch:?}");
            self.rules.break_rule("the Service selects only a committed Pod", what);
        }
    }

    /// The Pod that a Service selects.
    pub(super) fn selected(&self, service: &str) -> Option<String> {
        let service = self.api.services.get(service)?;
        service.selector.get("statefulset.kubernetes.io/pod-name").cloned()
    }

    pub(super) fn observe_request(&mut self, pod: usize, key: ClientKey, args: &[Bytes]) {
        const HARMLESS: [&str; 4] = ["PING", "INFO", "ROLE", "SUBSCRIBE"];
        let observer = self.clients.get(&key).is_some_and(|conn| self.daemons[conn.daemon.0].observes);
        let is =
            |at: usize, word: &str| args.get(at).is_some_and(|arg: &Bytes| arg.as_ref() == word.as_bytes());
        let harmless = HARMLESS.iter().any(|word| is(0, word)) || is(0, "CLIENT") && is(1, "SETNAME");
        if observer && !harmless {
            self.rules
                .break_rule("observing daemons send only read commands", format!("redis-{pod} {args:?}"));
        }
        if args.first().is_some_and(|word| word.as_ref() == b"SLAVEOF") {
            let words: Vec<String> =
                args.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect();
            let from = self.clients.get(&key).map(|conn| conn.daemon.0);
            let line = format!("redis-{pod} {}", words.join(" "));
            self.note(|| format!("{line} (by d{from:?})"));
            self.rules.commands.push(line);
        }
    }

    /// A full copy is about to replace the data of a node.
    pub(super) fn observe_copy(&mut self, pod: usize, message: &ReplMsg) {
        // A strict group is checked by its confirmed writes, and a sequence by those that it requires.
        let (ReplMsg::FullData { data, history, .. }, 0, None) =
            (message, self.min_replicas, self.persistence)
        else {
            return;
        };
        let held = self.pods[pod].redis.as_ref().map_or(0, |redis| redis.data().len());
        if data.is_empty() && held > 0 {
            let what = format!("redis-{pod} loses {held} writes");
            self.rules.break_rule("data are never overwritten by an empty data set", what);
        }
        let related = self.pods[pod].redis.as_ref().is_some_and(|redis| redis.shares_history(history))
            || self.pods.iter().filter_map(|other| other.redis.as_ref()).any(|other| {
                let mine = self.pods[pod].redis.as_ref().map(|redis| redis.durable().history);
                other.shares_history(history) && mine.is_some_and(|mine| other.shares_history(&mine))
            });
        // Without a SLAVEOF command, a node follows the primary that its own configuration names.
        let order = format!("redis-{pod} SLAVEOF ");
        let is_ordered = self.rules.commands.iter().any(|command| command.starts_with(&order));
        if held > 0 && !related && is_ordered && !self.is_recorded(pod) {
            let what = format!("redis-{pod} loses {held} writes to {history}");
            self.rules.break_rule("only data of the group are overwritten by another history", what);
        }
    }

    /// Whether the Lease lists the Pod as one that held the group's data. True if no primary is committed,
    /// because then nothing is recorded.
    pub(super) fn is_recorded(&self, pod: usize) -> bool {
        let Some(lease) = self.lease() else { return true };
        let Some(primary) = &lease.primary else { return true };
        let (name, uid) = (&self.pods[pod].name, format!("uid-{}", self.pods[pod].uid));
        primary.instance.pod == *name
            || lease.replicas.names.contains(name)
            || lease.replicas.allowed.iter().any(|known| known.as_str() == uid)
    }
}
