//! Which replicas have no data for clients to read, or would disconnect them.
//!
//! An empty replica answers that no key exists, and one that loads its data answers with errors. Client libraries read
//! from every replica that lacks the flag `s_down`.

use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::protocol::info::Info;
use crate::protocol::role::Role;
use crate::types::action::Level;

/// Updates the list. Libraries that keep their own list read it again after `+slave`, so that event is repeated for a
/// replica that has got the data, or is closed or opened.
pub(crate) fn update(group: &mut Group, cx: &mut Context<'_>) {
    let before = std::mem::take(&mut group.syncs.without_data);
    for replica in group.replicas.values() {
        let since = before.get(&replica.name).copied();
        let is_closed = group.syncs.is_closed(&replica.address);
        if is_closed || lacks_data(group, replica, cx).unwrap_or(since.is_some()) {
            group.syncs.without_data.insert(replica.name.clone(), since.unwrap_or(cx.now));
        }
        let is_hidden = group.syncs.without_data.contains_key(&replica.name);
        if is_closed && since.is_none() || !is_hidden && since.is_some() {
            cx.event(Level::Notice, "+slave", group, &InstanceRef::Replica(replica.name.clone()), "");
        }
    }
}

/// `None` if that is unknown.
fn lacks_data(group: &Group, replica: &Instance, cx: &Context<'_>) -> Option<bool> {
    let data = replica.data().filter(|_| !replica.is_down())?;
    let restart = group.copies.restart().filter(|_| group.primary.is_down());
    let line = restart.map(|restart| restart.before.copy).or(group.copies.of_primary());
    // A primary that this daemon has never reached may have keys.
    if !line.map_or(group.primary.is_down(), |line| !line.is_empty()) {
        return Some(false);
    }
    if data.info_at.is_some() {
        let is_linked = data.role == Role::Replica && data.link_up;
        return Some(!is_linked && (data.loading || data.copy?.is_empty()));
    }
    // Clients ask right after a replica's discovery. Until it answers, the primary's report counts.
    let text = group.primary.data().filter(|data| data.info_at == Some(cx.now))?.info_text.as_ref()?;
    let info = Info::parse(text)?;
    let mut waiting = info.replicas.iter().filter(|listed| !listed.online);
    waiting.any(|listed| cx.shared.names.equals(&replica.address, listed.host, listed.port)).then_some(true)
}
