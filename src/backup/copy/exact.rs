//! Finds the keys of the primaries that a snapshot lacks.

use bytes::Bytes;

use super::request::Links;
use super::selection::Selection;
use crate::Error;
use crate::peer::{START, number};
use crate::protocol::cluster::{Slots, slot_of};
use crate::targets::Targets;
use crate::transfer::writer::Writer;

/// Calls `visit` with the number of a primary, its connection, a database, and some of the selected keys there that the
/// scratch server lacks. The scratch server decides only about its own `slots`. `see` gets all keys, selected or not.
pub(super) async fn for_extra_keys(
    Links { from, to }: &mut Links,
    targets: &Targets,
    (selection, slots): (&Selection, &Slots),
    mut see: impl FnMut(&[u8]),
    mut visit: impl AsyncFnMut(usize, &mut Writer, u32, &[Bytes]) -> Result<(), Error>,
) -> Result<(), Error> {
    let own = from.peer.databases().await?;
    for (index, (to, target)) in to.iter_mut().zip(&targets.primaries).enumerate() {
        let slots = slots.intersection(&target.slots);
        if slots.is_empty() {
            continue;
        }
        for database in to.peer.databases().await?.into_iter().filter(|one| selection.has_database(*one)) {
            to.peer.select(database).await?;
            let mut cursor = START;
            while cursor.is_some() {
                let mut keys = to.peer.scan(&mut cursor, None).await?;
                keys.iter().for_each(|key| see(key));
                keys.retain(|key| selection.has_key(key) && slots.contains(slot_of(key)));
                if own.contains(&database) {
                    from.peer.select(database).await?;
                    let mut counts = from.peer.ask_each([&[b"EXISTS"], &[]], &keys).await?.into_iter();
                    keys.retain(|_| counts.next().is_some_and(|count| number(&count) == 0));
                }
                if !keys.is_empty() {
                    visit(index, to, database, &keys).await?;
                }
            }
        }
    }
    Ok(())
}

/// Deletes the selected keys that the backup lacks, and adds their number to `deleted`.
pub(super) async fn delete_extra_keys(
    links: &mut Links,
    targets: &Targets,
    scope: (&Selection, &Slots),
    deleted: &mut u64,
) -> Result<(), Error> {
    for_extra_keys(
        links,
        targets,
        scope,
        |_| (),
        async |_, to, _, keys| {
            keys.iter().for_each(|key| to.write(&[b"UNLINK", key]));
            *deleted += to.settle(&keys[0]).await?;
            Ok(())
        },
    )
    .await?;
    for to in &mut links.to {
        to.peer.wait_until_freed().await?;
    }
    Ok(())
}
