//! The settings of a group: `vedette get` prints them, and `vedette set` reads their values with units.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::args::{GetArgs, Output};
use super::group::Search;
use super::source::Source;
use super::table::Terminal;
use super::{Exit, Failure, group};
use crate::agent::options::duration;
use crate::types::settings::MAX_STRICT;

/// The options of SENTINEL SET that have one value.
pub(super) const NAMES: [&str; 11] = [
    "quorum",
    "down-after-milliseconds",
    "failover-timeout",
    "parallel-syncs",
    "strict",
    "auth-user",
    "auth-pass",
    "notification-script",
    "client-reconfig-script",
    "master-reboot-down-after-period",
    "primary-reboot-down-after-period",
];
/// The settings in milliseconds. A bare number up to this limit is a usual value in seconds, and too short to work.
const TIMES: [(&str, u64); 4] = [
    ("down-after-milliseconds", 99),
    ("failover-timeout", 600),
    ("master-reboot-down-after-period", 99),
    ("primary-reboot-down-after-period", 99),
];

pub(super) fn is_name(word: &str) -> bool {
    NAMES.iter().any(|name| name.eq_ignore_ascii_case(word))
}

fn doubtful_up_to(name: &str) -> Option<u64> {
    TIMES.iter().find(|(time, _)| *time == name).map(|(_, limit)| *limit)
}

/// Converts a time with a unit to milliseconds. The daemon judges all other values.
pub(super) fn in_milliseconds(name: &str, value: &str) -> Option<String> {
    doubtful_up_to(name)?;
    let millis = match value.trim().strip_suffix("ms") {
        Some(count) => count.trim().parse::<u64>().ok()?.into(),
        None if value.trim().is_empty() => return None,
        None => duration(value).ok()?.as_millis(),
    };
    Some(millis.to_string())
}

/// A warning if a value without a unit is probably meant in seconds.
pub(super) fn doubt(name: &str, value: &str) -> Option<String> {
    let millis: u64 = value.parse().ok()?;
    (1..=doubtful_up_to(name)?).contains(&millis).then(|| {
        format!(
            "{name} counts milliseconds, and {millis} ms is too short for a busy server. For seconds, write {millis}s. \
             If you mean milliseconds, write {millis}ms."
        )
    })
}

/// For a dry run, in which no daemon judges the value. The error doesn't repeat it, because it may be a password.
pub(super) fn check(name: &str, value: &str) -> Result<(), String> {
    let least = match name {
        "quorum" | "down-after-milliseconds" | "failover-timeout" | "parallel-syncs" => 1,
        "strict" | "master-reboot-down-after-period" | "primary-reboot-down-after-period" => 0,
        name if is_name(name) => return Ok(()),
        name => return Err(format!("no setting is named '{name}'; known: {}", NAMES.join(", "))),
    };
    let most = if name == "strict" { MAX_STRICT.into() } else { i64::MAX };
    if value.parse().is_ok_and(|number: i64| (least..=most).contains(&number)) {
        Ok(())
    } else if name == "strict" {
        Err(format!("strict takes a number from 0 to {most}"))
    } else {
        Err(format!("{name} takes a number from {least} on"))
    }
}

impl GetArgs {
    /// Selects the group and one of its daemons, also if the only argument is a setting, as in `vedette get quorum`.
    pub(super) async fn select_group(&mut self) -> Result<(), Failure> {
        let may_name_setting = self.name.is_none() && is_name(&self.group);
        if may_name_setting {
            match self.connect.filed_groups() {
                Some((groups, file)) => self.interpret_argument(groups, &file)?,
                None => return self.select_group_by_daemon().await,
            }
        }
        group::select(&mut self.group, &mut self.connect, Search::Required).await
    }

    /// If no file lists the groups, the addresses don't depend on the group, so any daemon can list them.
    async fn select_group_by_daemon(&mut self) -> Result<(), Failure> {
        self.connect.choose().await?;
        let mut source = Source::new(&self.connect)?;
        let groups = group::names(&mut source).await.map_err(|failure| self.connect.explain(failure))?;
        self.interpret_argument(groups, &source.at)?;
        self.connect.select_group(&self.group);
        Ok(())
    }

    /// The only argument is a group if `place` has one of that name, and otherwise a setting of its only group.
    fn interpret_argument(&mut self, groups: Vec<String>, place: &str) -> Result<(), Failure> {
        if !groups.contains(&self.group) {
            self.name = Some(self.group.clone());
            self.group = group::only(groups, place)?;
        }
        Ok(())
    }
}

pub(super) async fn get(args: &GetArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    let mut source = Source::new(&args.connect)?;
    let mut all = read(&mut source, &args.group).await?;
    if let Some(name) = args.name.as_deref().map(str::to_ascii_lowercase) {
        if !all.contains_key(name.as_str()) {
            let known = all.keys().copied().collect::<Vec<_>>().join(", ");
            return Err(if is_name(&name) {
                Failure::Refused(format!("{} doesn't report {name}. It reports {known}", source.at))
            } else {
                Failure::Usage(format!("no setting is named '{name}'; known: {known}"))
            });
        }
        all.retain(|known, _| *known == name);
    }
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    match args.output {
        Output::Json => terminal.json(&all)?,
        Output::Text if args.name.is_some() => {
            all.values().try_for_each(|value| terminal.line(&text(value)))?;
        }
        Output::Text => {
            let rows: Vec<_> =
                all.iter().map(|(name, value)| vec![(*name).to_owned(), text(value)]).collect();
            terminal.columns(&rows, &[])?;
        }
    }
    Ok(Exit::Done)
}

/// The settings that the daemon reports. No daemon reports a password.
async fn read(source: &mut Source, group: &str) -> Result<BTreeMap<&'static str, Value>, Failure> {
    let facts = source.explain_one(group).await?.facts;
    let row = source.ask(&["SENTINEL", "MASTER", group]).await?.map_err(Failure::Refused)?;
    let value = |text: &str| text.parse::<u64>().map_or_else(|_| json!(text), |number| json!(number));
    let mut all: BTreeMap<_, _> =
        NAMES.iter().filter_map(|name| Some((*name, value(row.field(name)?)))).collect();
    if !source.is_genuine {
        all.insert("strict", json!(facts.strict.as_ref().map_or(0, |strict| strict.wanted)));
        all.insert("auth-user", json!(facts.access.node_user.as_deref().unwrap_or("default")));
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_times_take_units() {
        for (value, millis) in [("5s", "5000"), ("1m30s", "90000"), ("250ms", "250")] {
            assert_eq!(in_milliseconds("failover-timeout", value).as_deref(), Some(millis));
        }
        for value in ["5000", "", "ms", "-5s", "1.5s", "5x"] {
            assert_eq!(in_milliseconds("down-after-milliseconds", value), None, "{value}");
        }
        assert_eq!(in_milliseconds("auth-pass", "5s"), None);
    }

    #[test]
    fn a_small_number_without_a_unit_is_doubted() {
        assert!(doubt("down-after-milliseconds", "5").unwrap().contains("write 5s"));
        assert!(doubt("failover-timeout", "180").is_some());
        for (name, value) in [
            ("down-after-milliseconds", "100"),
            ("down-after-milliseconds", "5ms"),
            ("master-reboot-down-after-period", "0"),
            ("quorum", "2"),
        ] {
            assert_eq!(doubt(name, value), None, "{name} {value}");
        }
    }
}
