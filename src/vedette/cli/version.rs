//! `vedette version`.

use crate::console::Output;

/// The number of digits in the name of Cargo's checkout of a commit.
const DIGITS: usize = 7;

/// The commit of a program that `cargo install --git` builds: its folder is `.../git/checkouts/REPOSITORY/COMMIT`. As a
/// constant, the result keeps the rest of the path out of the program.
#[doc(hidden)]
#[must_use]
pub const fn commit_of_checkout(folder: &str) -> Option<[u8; DIGITS]> {
    const PARENT: &[u8] = b"/git/checkouts";
    let Some((repository, commit)) = split_last(folder.as_bytes()) else { return None };
    let Some((parent, _)) = split_last(repository) else { return None };
    let (Some(digits), Some(end)) = (commit.first_chunk::<DIGITS>(), parent.last_chunk::<{ PARENT.len() }>())
    else {
        return None;
    };
    if end.eq_ignore_ascii_case(PARENT) { Some(*digits) } else { None }
}

/// A path's folder, and its last name.
const fn split_last(path: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut end = path.len();
    while end > 0 {
        if path[end - 1] == b'/' {
            return Some((path.split_at(end - 1).0, path.split_at(end).1));
        }
        end -= 1;
    }
    None
}

pub(super) fn text(commit: Option<&str>, output: Output) -> String {
    let (version, commit) =
        (env!("CARGO_PKG_VERSION"), commit.filter(|commit| !commit.is_empty()).unwrap_or("unknown"));
    match output {
        Output::Text => format!("vedette {version}, commit {commit}\n"),
        Output::Json => format!("{:#}\n", serde_json::json!({"version": version, "commit": commit})),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_checkout_of_cargo_names_a_commit() {
        assert_eq!(
            commit_of_checkout("/home/a/.cargo/git/checkouts/vedette-12ab/0123abc"),
            Some(*b"0123abc")
        );
        for folder in ["", "/", "/home/a/src/0123abc", "/home/a/git/checkouts/vedette"] {
            assert_eq!(commit_of_checkout(folder), None, "{folder}");
        }
        assert!(text(Some(""), Output::Text).ends_with(", commit unknown\n"));
        assert!(text(Some("0123abc"), Output::Json).contains("\"commit\": \"0123abc\""));
    }
}
