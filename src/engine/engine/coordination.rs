//! What the engine needs from a coordination, which decides together with the other daemons when a primary is
//! replaced. There are two: [`super::votes`], by Sentinel's protocol, and [`super::leases`], on Kubernetes.
//! The rest of the engine knows only this trait.

use super::monitor::opinions::Question;
use super::policy::Situation;
use super::state::context::{Context, Saved, Shared};
use super::state::group::Group;
use super::state::instance::InstanceRef;
use super::state::links::{LinkId, Request};
use super::state::{Groups, State};
use super::switchover::{HandOver, Order};
use crate::protocol::resp::Reply;
use crate::protocol::role::Role;
use crate::types::action::{Action, Actions};
use crate::types::explanation::{Activity, KubernetesNames, WriteRefusal};
use crate::types::history::FailoverRecord;
use crate::types::ids::{ClientId, ConnId, GroupId};
use crate::types::objects::{Answered, Seen, Service};
use crate::types::outside::OutsideAddresses;
use crate::types::strict::Ask;
use crate::types::time::Time;

/// What a coordination knows about a group, for its explanation.
pub(crate) struct Plan {
    /// The facts from which it would decide now.
    pub(crate) situation: Situation,
    /// The current step for the group, or what the coordination waits for.
    pub(crate) activity: Activity,
    /// Number of daemons that a failover needs.
    pub(crate) majority: usize,
    /// What prevents a failover although enough daemons are up.
    pub(crate) problems: Vec<String>,
    /// The names of the group's objects on Kubernetes.
    pub(crate) kubernetes: Option<KubernetesNames>,
    /// Why clients don't reach a primary that works.
    pub(crate) no_route: Option<WriteRefusal>,
}

/// A coordination. Methods that only one implementation needs do nothing by default.
pub(crate) trait Coordination: std::fmt::Debug {
    // === After each input ===

    /// Whether [`Self::prepare`] and [`Self::finish`] have nothing to do.
    fn is_idle(&self, _state: &State) -> bool {
        true
    }

    /// Called before the marked groups are evaluated. May add and remove groups.
    fn prepare(&mut self, state: &mut State, now: Time, out: &mut Actions);

    /// Does everything that is due for a group. Monitoring has just checked all its instances.
    fn evaluate(&mut self, group: &mut Group, cx: &mut Context<'_>);

    /// Called after all marked groups were evaluated.
    fn finish(&mut self, _state: &mut State, _now: Time, _out: &mut Actions) {}

    // === Planned switchovers ===

    /// Whether this daemon leads a failover of the group, or holds its Lease.
    fn leads(&self, group: &Group) -> bool;

    /// The steps of the planned switchover that this daemon leads.
    fn hand_over<'a>(&'a mut self, group: &'a mut Group) -> Option<&'a mut HandOver>;

    /// The replica that it has chosen.
    fn candidate(&self, group: &Group, shared: &Shared) -> Option<InstanceRef>;

    /// That switchover has passed a gate. An evaluation of the group follows.
    fn continue_hand_over(&mut self, _group: &mut Group, _cx: &mut Context<'_>) {}

    // === Messages ===

    /// A data node has reported its role.
    fn on_role(&mut self, _group: &mut Group, _which: &InstanceRef, _role: Role, _cx: &mut Context<'_>) {}

    /// A hello of another daemon. `from` is the link of the data node on whose channel it was published;
    /// `None` if the daemon sent it here.
    fn on_hello(&mut self, state: &mut State, from: Option<LinkId>, text: &str, now: Time, out: &mut Actions);

    /// The reply to a request of the coordination, on a link of monitoring.
    fn on_reply(
        &mut self,
        _group: &mut Group,
        _which: &InstanceRef,
        _request: Request,
        _reply: &Reply,
        _cx: &mut Context<'_>,
    ) {
    }

    /// A reply on a connection that the coordination opened itself.
    fn on_own_reply(&mut self, state: &mut State, conn: ConnId, reply: &Reply, now: Time, out: &mut Actions);

    /// A connection that the coordination opened itself has ended.
    fn on_own_disconnect(&mut self, state: &mut State, conn: ConnId, now: Time, out: &mut Actions);

    /// The save of a vote, a promotion or a newer configuration has succeeded or failed.
    fn on_saved(&mut self, _group: &mut Group, _what: Saved, _cx: &mut Context<'_>) {}

    /// A watch of the Kubernetes API reported something.
    fn on_seen(&mut self, _state: &mut State, _seen: Seen, _now: Time, _out: &mut Actions) {}

    /// The Kubernetes API answered a call.
    fn on_answer(&mut self, _state: &mut State, _answered: Answered, _now: Time, _out: &mut Actions) {}

    // === Commands ===

    /// SENTINEL IS-MASTER-DOWN-BY-ADDR. Replies to the client, possibly later.
    fn on_question(
        &mut self,
        question: &Question<'_>,
        client: ClientId,
        groups: &mut Groups,
        cx: &mut Context<'_>,
    );

    /// SENTINEL STRICT with a request of another daemon's claim. Returns whether it is accepted.
    fn on_claim(&self, _group: &mut Group, _ask: &Ask, _cx: &mut Context<'_>) -> bool {
        false
    }

    /// SENTINEL CKQUORUM: whether the group could fail over now.
    fn check_quorum(&self, group: &Group, now: Time) -> Reply;

    /// For SENTINEL EXPLAIN and the web page: which replica would be promoted, and the current step.
    /// Everything comes from the functions that decide it.
    fn explain(&self, group: &Group, cx: &Context<'_>) -> Plan;

    /// The finished failovers that the coordination has recorded for a group.
    fn history(&self, _group: GroupId) -> Vec<FailoverRecord> {
        Vec::new()
    }

    /// Why [`Self::history`] may lack failovers.
    fn history_problem(&self, _group: GroupId) -> Option<String> {
        None
    }

    /// SENTINEL FAILOVER. The error is the reply's text.
    fn start_failover(
        &mut self,
        state: &mut State,
        id: GroupId,
        order: Order,
        now: Time,
        out: &mut Actions,
    ) -> Result<(), &'static str>;

    /// Carries the last SENTINEL FAILOVER out without the primary's help. Returns false if that isn't possible now.
    fn force_request(&mut self, group: &mut Group, cx: &mut Context<'_>) -> bool;

    /// SENTINEL RESET: ends a failover that this daemon leads.
    fn end_failover(&mut self, _group: &mut Group, _cx: &mut Context<'_>) {}

    /// Whether Kubernetes objects hold the groups and their pauses, instead of each daemon's file.
    fn is_on_kubernetes(&self) -> bool {
        false
    }

    /// The Service that leads to a group's primary.
    fn service(&self, _group: &Group) -> Option<&Service> {
        None
    }

    /// SENTINEL SET for a group that a Service defines, or a pause. Each setting is a directive with its value. An
    /// empty value removes it. Replies to the client when the Service has them.
    fn save_to_service(
        &mut self,
        _service: String,
        _settings: Vec<(&'static str, String)>,
        _client: ClientId,
        _out: &mut Actions,
    ) {
    }

    /// The process ends. [`Action::Ended`] follows when everything is handed over.
    fn terminate(&mut self, _state: &mut State, _now: Time, out: &mut Actions) {
        out.push(Action::Ended);
    }

    /// The addresses that clients outside the Kubernetes cluster need.
    fn outside(&self) -> OutsideAddresses {
        OutsideAddresses::default()
    }
}
