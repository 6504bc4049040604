//! The checks of SENTINEL FAILOVER with OVERWRITE, for both coordinations and both modes.

use crate::engine::manual;
use crate::engine::state::State;
use crate::engine::switchover::Order;
use crate::protocol::resp::Reply;
use crate::types::action::Actions;
use crate::types::ids::GroupId;
use crate::types::time::Time;

/// Why the named node can't become the primary.
pub(super) fn refusal(
    state: &mut State,
    id: GroupId,
    order: &Order,
    now: Time,
    out: &mut Actions,
) -> Option<Reply> {
    let (cx, groups) = state.split(now, out);
    let to = order.to.as_ref().filter(|_| order.overwrites)?;
    let why = manual::overwriting_node(groups.get(&id)?, to, &cx).err()?;
    Some(Reply::error(format!("NOGOODSLAVE '{to}' {why}")))
}
