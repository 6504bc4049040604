//! Findings that several data nodes or daemons have in common.

/// Each different finding with its places, in the order of their first appearance.
pub(super) fn by_finding<'a, T: PartialEq>(
    all: impl IntoIterator<Item = (&'a str, T)>,
) -> Vec<(T, Vec<&'a str>)> {
    let mut merged: Vec<(T, Vec<&str>)> = Vec::new();
    for (at, finding) in all {
        match merged.iter_mut().find(|(known, _)| *known == finding) {
            Some((_, places)) => places.push(at),
            None => merged.push((finding, vec![at])),
        }
    }
    merged
}
