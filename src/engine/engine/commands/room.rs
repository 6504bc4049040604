//! Limits the names and values that clients add, so that the configuration file stays below its limit of 64 MiB.

use super::words::Words;
use crate::engine::state::State;
use crate::engine::state::group::Group;
use crate::protocol::resp::Reply;

/// Limit for the names and values in all lines of the file, in bytes. The other half is left for the fixed words,
/// addresses, users and comments.
const MAX_TEXT: usize = 32 << 20;
/// Lines that a group can have besides those of its replicas, other daemons and renamed commands.
const OWN_LINES: usize = 11;

/// As [`refusal`]. A usual name is accepted without a look at all groups: 4096 such names need little room.
pub(super) fn monitor_refusal(state: &State, words: &Words<'_>) -> Option<Reply> {
    if written(words.bytes(2)) <= 128 { None } else { refusal(state, words) }
}

/// Refuses a command whose words may not fit into the file any more.
pub(super) fn refusal(state: &State, words: &Words<'_>) -> Option<Reply> {
    let added: usize = words.from(2).iter().map(|word| written(word) * OWN_LINES).sum();
    let present: usize = state.groups.values().map(text_of).sum();
    (present + added > MAX_TEXT).then(|| {
        let limit = MAX_TEXT >> 20;
        Reply::error(format!(
            "ERR names and values would need more than {limit} MiB in the configuration file"
        ))
    })
}

fn text_of(group: &Group) -> usize {
    let options = &group.options;
    let lines = OWN_LINES + group.replicas.len() + group.peers.len() + options.renamed.len();
    let values = [
        &options.notification_script,
        &options.client_reconfig_script,
        &options.auth_pass,
        &options.auth_user,
    ];
    let values = values.into_iter().flatten().chain(options.renamed.iter().flat_map(|(old, new)| [old, new]));
    written(group.name.as_str().as_bytes()) * lines
        + values.map(|text| written(text.as_bytes())).sum::<usize>()
}

/// The longest form of a word in the file, where `\xHH` stands for a byte.
fn written(word: &[u8]) -> usize {
    word.iter().map(|byte| if byte.is_ascii_graphic() && !b"\"\\".contains(byte) { 1 } else { 4 }).sum()
}
