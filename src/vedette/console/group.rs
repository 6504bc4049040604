//! The only group is the default of each command that needs one.

use super::connection::ConnectArgs;
use super::source::Source;
use super::{Failure, sentinel};

/// The value of an argument GROUP that is left out. No command line can contain it, so an empty variable in a script
/// doesn't select the only group.
pub(super) const ONLY: &str = "\0";
/// Most names that an error lists.
const MOST_LISTED: usize = 10;

/// When a command looks for a daemon that answers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Search {
    /// It fails if none answers.
    Required,
    /// It goes on if none answers.
    Optional,
    /// Only if a daemon must name the group.
    ForName,
}

/// Selects the group and one of its daemons. Replaces [`ONLY`] by the name of the only group.
pub(super) async fn select(
    group: &mut String,
    connect: &mut ConnectArgs,
    search: Search,
) -> Result<(), Failure> {
    if group == ONLY
        && let Some((names, file)) = connect.filed_groups()
    {
        *group = only(names, &file)?;
    }
    // Only the daemons of this group are tried.
    if group != ONLY {
        connect.select_group(group);
    }
    if search != Search::ForName || group == ONLY {
        let chosen = connect.choose().await;
        if search != Search::Optional {
            chosen?;
        }
    }
    if group == ONLY {
        *group = only_of_daemon(connect).await.map_err(|failure| connect.explain(failure))?;
        connect.select_group(group);
    }
    Ok(())
}

async fn only_of_daemon(connect: &ConnectArgs) -> Result<String, Failure> {
    let mut source = Source::new(connect)?;
    only(names(&mut source).await?, &source.at)
}

/// The groups that a daemon monitors.
pub(super) async fn names(source: &mut Source) -> Result<Vec<String>, Failure> {
    match source.ask(&["SENTINEL", "MASTERS"]).await? {
        Ok(reply) => Ok(sentinel::names(&reply)),
        Err(text) => Err(Failure::Usage(format!("name the group: {} lists none: {text}", source.at))),
    }
}

/// `place` is a daemon, a file or a store.
pub(super) fn only(mut names: Vec<String>, place: &str) -> Result<String, Failure> {
    names.sort();
    let more = names.len().saturating_sub(MOST_LISTED);
    let more = if more == 0 { String::new() } else { format!(" and {more} more") };
    match &names[..] {
        [name] => Ok(name.clone()),
        [] => Err(Failure::Usage(format!("no group is named, and {place} has none"))),
        all => Err(Failure::Usage(format!(
            "name the group: {place} has {}{more}",
            all[..all.len().min(MOST_LISTED)].join(", ")
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_single_group_is_the_default() {
        let among = |names: &[&str]| {
            only(names.iter().map(|&name| name.to_owned()).collect(), "h:1")
                .map_err(|error| error.to_string())
        };
        assert_eq!(among(&["a"]).unwrap(), "a");
        assert_eq!(among(&["b", "a"]).unwrap_err(), "name the group: h:1 has a, b");
        assert!(among(&["a"; 12]).unwrap_err().ends_with("a and 2 more") && among(&[]).is_err());
    }
}
