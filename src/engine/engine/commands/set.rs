//! SENTINEL SET: changes options of a group, from left to right. If an option is invalid, the options before
//! it stay changed and are saved.

use std::collections::BTreeMap;
use std::time::Duration;

use super::outcome;
use super::outcome::{BUSY, Outcome, finish, refuse_when_saved, when_saved};
use super::words::Words;
use crate::engine::coordination::Coordination;
use crate::engine::monitor::access;
use crate::engine::state::State;
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::InstanceRef;
use crate::engine::state::waiting::Parked;
use crate::protocol::resp::Reply;
use crate::types::action::{Action, Actions, Level};
use crate::types::ids::{CheckId, ClientId};
use crate::types::settings::{MAX_STRICT, parse_strict};
use crate::types::time::Time;

/// Limit for the number of renamed commands in a group. The daemon sends about a dozen different commands.
const MAX_RENAMED: usize = 64;

const DENIED: Reply = Reply::err(
    "ERR Reconfiguration of scripts path is denied for security reasons. Check the deny-scripts-reconfig \
     configuration directive in your Sentinel configuration",
);

/// The options that can be set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Name {
    DownAfter,
    FailoverTimeout,
    ParallelSyncs,
    Quorum,
    RebootDownAfter,
    NotificationScript,
    ReconfigScript,
    AuthPass,
    AuthUser,
    RenameCommand,
    Strict,
}

impl Name {
    fn parse(word: &[u8]) -> Option<Self> {
        Some(match word.to_ascii_lowercase().as_slice() {
            b"down-after-milliseconds" => Self::DownAfter,
            b"failover-timeout" => Self::FailoverTimeout,
            b"parallel-syncs" => Self::ParallelSyncs,
            b"quorum" => Self::Quorum,
            b"master-reboot-down-after-period" | b"primary-reboot-down-after-period" => Self::RebootDownAfter,
            b"notification-script" => Self::NotificationScript,
            b"client-reconfig-script" => Self::ReconfigScript,
            b"auth-pass" => Self::AuthPass,
            b"auth-user" => Self::AuthUser,
            b"rename-command" => Self::RenameCommand,
            b"strict" => Self::Strict,
            _ => return None,
        })
    }

    const fn values(self) -> usize {
        if matches!(self, Self::RenameCommand) { 2 } else { 1 }
    }

    /// The annotation of a Service that holds this option, for groups that come from a Service's label.
    /// `None`: such groups have no scripts and no renamed commands, and a password must not be stored in an
    /// annotation.
    const fn annotation(self) -> Option<&'static str> {
        match self {
            Self::DownAfter => Some("down-after-milliseconds"),
            Self::FailoverTimeout => Some("failover-timeout"),
            Self::ParallelSyncs => Some("parallel-syncs"),
            Self::Quorum => Some("quorum"),
            Self::RebootDownAfter => Some("master-reboot-down-after-period"),
            Self::AuthUser => Some("auth-user"),
            Self::Strict => Some("strict"),
            Self::NotificationScript | Self::ReconfigScript | Self::AuthPass | Self::RenameCommand => None,
        }
    }

    const fn is_credential(self) -> bool {
        matches!(self, Self::AuthPass | Self::AuthUser)
    }

    const fn is_script(self) -> bool {
        matches!(self, Self::NotificationScript | Self::ReconfigScript)
    }
}

/// An option of the command: the position of its name, and the name unless it is unknown or lacks a value.
#[derive(Clone, Copy, Debug)]
struct Opt {
    at: usize,
    name: Option<Name>,
}

/// The options of the command, up to and including the first invalid one.
fn options(words: &Words<'_>) -> Vec<Opt> {
    let mut options = Vec::new();
    let mut at = 3;
    while at < words.len() {
        let name = Name::parse(words.bytes(at)).filter(|name| at + name.values() < words.len());
        options.push(Opt { at, name });
        let Some(name) = name else { break };
        at += 1 + name.values();
    }
    options
}

/// `executables` tells which of the script paths can be executed. If it is missing and the command contains
/// such paths, the check is requested first.
pub(crate) fn set(
    state: &mut State,
    coordination: &mut dyn Coordination,
    client: ClientId,
    words: &Words<'_>,
    executables: Option<&Executables>,
    now: Time,
    out: &mut Actions,
) -> Outcome {
    let Some(id) = outcome::named_id(state, words, 2) else { return Reply::NO_SUCH_GROUP.into() };
    let options = options(words);
    let secret = |index: usize| {
        options.iter().any(|opt| opt.at + 1 == index && opt.name.is_some_and(Name::is_credential))
    };
    if let Some(refusal) = words.refusal("SET", secret) {
        return refusal.into();
    }
    // Numbers and empty values need no room, so they can be set in a full file.
    let adds_text = |opt: &Opt| words.integer(opt.at + 1).is_none() && !words.bytes(opt.at + 1).is_empty();
    let renames = |opt: &Opt| opt.name == Some(Name::RenameCommand);
    if options.iter().any(|opt| adds_text(opt) || renames(opt))
        && let Some(refusal) = super::room::refusal(state, words)
    {
        return refusal.into();
    }
    if executables.is_none() && state.shared.allow_scripts_reconfig {
        let scripts = options.iter().filter(|opt| opt.name.is_some_and(Name::is_script));
        let paths = scripts.filter_map(|opt| words.text(opt.at + 1)).filter(|path| !path.is_empty());
        let paths: Vec<String> = paths.map(str::to_owned).collect();
        if !paths.is_empty() {
            return park(state, client, words, paths, out);
        }
    }
    let service = state.groups.get(&id).and_then(|group| group.service.clone());
    if let Some(service) = &service
        && let Some(opt) = options.iter().find(|opt| opt.name.is_some_and(|name| name.annotation().is_none()))
    {
        let option = words.shown(opt.at);
        let text = format!("ERR '{option}' can't be set for a group that comes from Service '{service}'");
        return Reply::error(text).into();
    }
    let annotations: Vec<(&'static str, String)> = options
        .iter()
        .filter_map(|opt| Some((opt.name?.annotation()?, words.text(opt.at + 1)?.to_owned())))
        .collect();
    let (mut cx, groups) = state.split(now, out);
    let Some(group) = groups.get_mut(&id) else { return Reply::NO_SUCH_GROUP.into() };
    cx.shared.marked.insert(id);
    let mut changed = false;
    for opt in options {
        if let Err(refusal) = apply(opt, words, executables, group, &mut cx) {
            return if changed { refuse_when_saved(client, refusal, &mut cx) } else { refusal.into() };
        }
        changed = true;
    }
    if let Some(service) = service {
        coordination.save_to_service(service, annotations, client, out);
        return Outcome::Later;
    }
    when_saved(client, Reply::OK, &mut cx)
}

fn apply(
    opt: Opt,
    words: &Words<'_>,
    executables: Option<&Executables>,
    group: &mut Group,
    cx: &mut Context<'_>,
) -> Result<(), Reply> {
    let option = words.shown(opt.at);
    let Some(name) = opt.name else {
        let text = "ERR Unknown option or number of arguments for SENTINEL SET";
        return Err(Reply::error(format!("{text} '{option}'")));
    };
    let at = opt.at + 1;
    let value = words.text(at).unwrap_or_default();
    let invalid =
        |value: &str| Reply::error(format!("ERR Invalid argument '{value}' for SENTINEL SET '{option}'"));
    let at_least = |least: i64| words.integer(at).filter(|n| *n >= least).and_then(|n| u64::try_from(n).ok());
    let millis = |least| at_least(least).map(Duration::from_millis).ok_or_else(|| invalid(value));
    // Sentinel stores these two as a C int.
    let count = || {
        let number = at_least(1).filter(|number| *number <= i32::MAX.unsigned_abs().into());
        number.and_then(|number| u32::try_from(number).ok()).ok_or_else(|| invalid(value))
    };
    let text = || Some(value.to_owned()).filter(|value| !value.is_empty());
    let mut shown = value.to_owned();
    match name {
        Name::DownAfter => group.options.down_after = millis(1)?,
        Name::FailoverTimeout => group.options.failover_timeout = millis(1)?,
        Name::RebootDownAfter => group.options.reboot_down_after = millis(0)?,
        Name::ParallelSyncs => group.options.parallel_syncs = count()?,
        Name::Strict => {
            group.options.strict = parse_strict(value).ok_or_else(|| {
                Reply::error(format!(
                    "ERR Invalid argument '{}' for SENTINEL SET '{option}': it takes a number of replicas from 0 \
                     (off) to {MAX_STRICT}",
                    words.shown(at)
                ))
            })?;
        }
        Name::Quorum => {
            let (quorum, least) = (count()?, group.least_quorum());
            if quorum < least {
                return Err(Reply::error(format!(
                    "ERR Invalid argument '{value}' for SENTINEL SET '{option}': 'vedette quorum {} majority' \
                     requires at least {least}",
                    group.name
                )));
            }
            group.options.quorum = quorum;
        }
        Name::NotificationScript => {
            let script = script("Notification", words, at, executables, cx)?;
            group.options.notification_script = script;
        }
        Name::ReconfigScript => {
            let script = script("Client reconfiguration", words, at, executables, cx)?;
            group.options.client_reconfig_script = script;
        }
        Name::AuthPass => {
            let options = &mut group.options;
            // A repeated command must not discard the password that still works.
            if options.auth_pass != text() {
                options.former_pass = std::mem::replace(&mut options.auth_pass, text());
            }
            "******".clone_into(&mut shown);
            access::use_new_login(group, cx);
        }
        Name::AuthUser => {
            group.options.auth_user = text();
            shown = value.replace(|c: char| c.is_ascii_control(), " ");
            access::use_new_login(group, cx);
        }
        Name::RenameCommand => {
            let to = words.text(at + 1).unwrap_or_default();
            if value.is_empty() || to.is_empty() {
                return Err(invalid(if value.is_empty() { value } else { to }));
            }
            let renamed = &mut group.options.renamed;
            renamed.retain(|(from, _)| !from.eq_ignore_ascii_case(value));
            if renamed.len() >= MAX_RENAMED {
                return Err(Reply::error(format!(
                    "ERR {MAX_RENAMED} commands are renamed already, which is the limit"
                )));
            }
            if !value.eq_ignore_ascii_case(to) {
                renamed.push((value.to_owned(), to.to_owned()));
            }
            shown = format!("{value} {to}");
        }
    }
    cx.event(Level::Warning, "+set", group, &InstanceRef::Primary, &format!(" {option} {shown}"));
    Ok(())
}

/// The script path at `at`. `None` for an empty text, which removes the script.
fn script(
    what: &str,
    words: &Words<'_>,
    at: usize,
    executables: Option<&Executables>,
    cx: &Context<'_>,
) -> Result<Option<String>, Reply> {
    if !cx.shared.allow_scripts_reconfig {
        return Err(DENIED);
    }
    let path = words.text(at).filter(|path| !path.is_empty());
    let executable = |path: &str| executables.and_then(|paths| paths.get(path)).copied().unwrap_or(false);
    if path.is_some_and(|path| !executable(path)) {
        return Err(Reply::error(format!("ERR {what} script seems non existing or non executable")));
    }
    Ok(path.map(str::to_owned))
}

/// Limit for the number of commands that wait for a check of their scripts.
const MAX_PARKED: usize = 64;

/// For each path that was checked, whether it can be executed.
pub(crate) type Executables = BTreeMap<String, bool>;

/// Postpones a SENTINEL SET until it is known which of `paths` can be executed.
pub(crate) fn park(
    state: &mut State,
    client: ClientId,
    words: &Words<'_>,
    paths: Vec<String>,
    out: &mut Actions,
) -> Outcome {
    let checks = &mut state.checks;
    if checks.parked.len() >= MAX_PARKED {
        return BUSY.into();
    }
    checks.next += 1;
    let id = CheckId(checks.next);
    checks.parked.insert(id, Parked { client, args: words.0.to_vec(), paths: paths.clone() });
    out.push(Action::CheckExecutable { id, paths });
    Outcome::Later
}

/// Executes a postponed command. `ok` has a result for each path; a missing one counts as "not executable".
pub(crate) fn checked(
    state: &mut State,
    coordination: &mut dyn Coordination,
    id: CheckId,
    ok: &[bool],
    now: Time,
    out: &mut Actions,
) {
    let Some(Parked { client, args, paths }) = state.checks.parked.remove(&id) else { return };
    let ok = ok.iter().copied().chain(std::iter::repeat(false));
    let executables: Executables = paths.into_iter().zip(ok).collect();
    let outcome = set(state, coordination, client, &Words(&args), Some(&executables), now, out);
    finish(client, outcome, out);
}
