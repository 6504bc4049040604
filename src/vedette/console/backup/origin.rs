//! Whose data `vedette restore` takes, and `vedette backup verify` checks.

use super::args::RestoreArgs;
use crate::backup::Screen;
use crate::backup::catalog::{Catalog, backups};
use crate::backup::fleet::Nodes;
use crate::backup::traces::Traces;
use crate::console::Failure;

/// Leaves one origin in the catalog: that of `snapshot`, that in `--origin`, the target's own, or the only one.
pub(super) async fn select(
    args: &RestoreArgs,
    snapshot: Option<&str>,
    catalog: &mut Catalog,
    screen: &Screen,
) -> Result<(), Failure> {
    let (given, logins) = (args.common.store.origin()?, &args.common.logins);
    match snapshot {
        Some(name) => catalog.narrow_to_snapshot(name)?,
        None => catalog.narrow(given.as_deref())?,
    }
    let target = match (&args.into_node, &args.into_group) {
        (Some(node), _) => Some(Nodes::One(node.address.clone())),
        (None, Some(group)) => Some(Nodes::OfGroup(logins.fleet()?, group.clone())),
        (None, None) => None,
    };
    let mut remark = "";
    if let Some(target) =
        target.filter(|_| snapshot.is_none() && given.is_none() && !catalog.origins().is_empty())
        && !catalog.narrow_to_group(&Traces::of(&target, &logins.node_login(args.into_node.as_ref())?).await)
    {
        if let Some((_, why)) = catalog.unread().last() {
            let text = format!("{why}; that snapshot may be the target's own: try again, or add --origin");
            return Err(Failure::Refused(text));
        }
        remark = " The target isn't known as that group.";
    }
    if let Some(origin) = select_default(catalog)? {
        screen.note(&format!("The origin of the data is '{origin}'.{remark}"));
    }
    Ok(())
}

/// Leaves the preferred or the only origin in the catalog, and returns its name.
pub(super) fn select_default(catalog: &mut Catalog) -> Result<Option<String>, Failure> {
    prefer(catalog)?;
    Ok(catalog.narrow_to_only_origin()?)
}

/// A RedisGroup has no field for `--origin`, so the operator names the group whose folder this is. One that has never
/// stored a key must not hide the others.
fn prefer(catalog: &mut Catalog) -> Result<(), Failure> {
    let Ok(name) = std::env::var("VEDETTE_PREFERRED_ORIGIN") else { return Ok(()) };
    let has_keys = backups(&catalog.snapshots)
        .any(|one| one.manifest.server.keys() > 0 && one.origin.as_ref() == Some(&name));
    if catalog.origins().len() > 1 && has_keys {
        catalog.narrow(Some(&name))?;
    }
    Ok(())
}
