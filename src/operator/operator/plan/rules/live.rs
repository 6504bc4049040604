//! Changes settings and passwords of running instances, so that they needn't restart.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Pod;

use super::problem::Problem;
use crate::operator::mistakes;
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::servers::{Command, Failure, Report};
use crate::operator::plan::observed::{data, owners, pods, secrets, shards};
use crate::operator::plan::rules::access::certificates::{self, Certificates};
use crate::operator::plan::rules::access::{fleet_login, outside, passwords};
use crate::operator::plan::rules::instances::{formats, maxmemory, safety, strict};
use crate::operator::plan::rules::source::moving;
use crate::operator::render::{
    self, APPENDONLY, AUTH_CLIENTS, BACKUP_USER, FORWARDER_USER, FleetLogin, MAX_LAG, MAXMEMORY,
    MIN_REPLICAS, OPERATOR_USER, PUBLISHER_USER, directives,
};
use crate::operator::types::{PLAIN_PORT, RedisGroup, TLS_PORT};
use crate::types::conditions::Reason;

/// When this directive changes, a server reads its certificate, its key and its CA again.
const CERT_FILE: &str = "tls-cert-file";
/// Two spellings of the same path, because Redis 6.2 ignores a value that hasn't changed.
const CERT_PATHS: [&str; 2] = ["/tls/tls.crt", "/tls/./tls.crt"];
/// The directives whose loss clients would notice most, and their defaults.
pub(super) const COMPARED: [(&str, &str); 8] = [
    (data::DATABASES, "16"),
    ("maxmemory", "0"),
    ("maxmemory-policy", "noeviction"),
    ("notify-keyspace-events", ""),
    ("appendfsync", "everysec"),
    ("min-replicas-to-write", "0"),
    ("timeout", "0"),
    ("proto-max-bulk-len", "536870912"),
];
/// The user and the password by which a replica logs in to its primary.
const LOGIN: [&str; 2] = ["masteruser", "masterauth"];

/// How the operator reaches one server, and what it asks.
#[derive(Clone)]
pub(in crate::operator) struct Inquiry {
    /// The name of the Pod.
    pub(in crate::operator) pod: String,
    pub(in crate::operator) address: String,
    pub(in crate::operator) port: u16,
    /// `None`: the default user of a server that another program created. That server may refuse CONFIG.
    pub(in crate::operator) user: Option<String>,
    /// They are tried in this order.
    pub(in crate::operator) passwords: Vec<String>,
    /// The certificates, with those of former CAs. `None` without TLS.
    pub(in crate::operator) certificates: Option<Certificates>,
    /// Whether it is a node of a Redis Cluster.
    pub(in crate::operator) is_cluster: bool,
    /// The directives whose values are needed.
    pub(in crate::operator) directives: BTreeSet<String>,
}

/// The login of the fleet, if the operator may talk to the servers. It may not before their users are stored.
fn login(group: &RedisGroup, seen: &Observed) -> Option<FleetLogin> {
    let users =
        secrets::users_secret(group, seen).filter(|users| render::text(users, render::OPERATOR).is_some());
    // The status and the metrics of a Redis Cluster have no other source, so it is asked during a pause.
    let is_asked =
        !group.spec.paused || group.is_cluster() || fleet_login::added_during_pause(group, seen).is_some();
    users.filter(|_| is_asked).and_then(|_| fleet_login::live(group, seen))
}

/// The servers to ask, the primary first. `None` if the group isn't far enough.
///
/// Instances that aren't ready are among them: with old certificates or users they may never become ready.
pub(in crate::operator) fn inquiries(group: &RedisGroup, seen: &Observed) -> Option<Vec<Inquiry>> {
    // If the Secret with the users is deleted, only the servers know the passwords of the applications.
    let has_lost_users = secrets::users_secret(group, seen).is_none()
        && !group.spec.paused
        && seen.pods.iter().any(|pod| !pods::is_foreign(pod) && !pods::is_leaving(pod));
    let login = login(group, seen).or_else(|| has_lost_users.then(FleetLogin::default))?;
    let passwords = passwords::passwords(group, seen, &login);
    // The plan reports missing or incomplete certificates.
    let certificates = certificates::certificates(group, seen).ok()?;
    let mut directives: BTreeSet<String> = settings(group).into_keys().collect();
    directives
        .extend([CERT_FILE, MAXMEMORY, data::DATABASES, "save"].into_iter().chain(LOGIN).map(str::to_owned));
    directives.extend(moving::address(group).into_iter().flat_map(|_| moving::DIRECTIVES.map(str::to_owned)));
    directives.extend(strict::asked(group, seen).map(str::to_owned));
    if group.is_cluster() {
        directives
            .extend(outside::DIRECTIVES.into_iter().chain([data::CLUSTER_DATABASES]).map(str::to_owned));
    }
    let inquiry = |pod: &Pod| {
        let certificates = certificates.clone().filter(|_| certificates::has_certificates(pod));
        let own = Inquiry {
            pod: pods::name(pod).to_owned(),
            address: pod.status.as_ref()?.pod_ip.clone()?,
            port: if certificates.is_some() { TLS_PORT } else { PLAIN_PORT },
            user: Some(OPERATOR_USER.to_owned()),
            passwords: passwords.operator_passwords(),
            certificates,
            is_cluster: group.is_cluster(),
            directives: directives.clone(),
        };
        if !pods::is_foreign(pod) {
            return (group.may_change() && (pods::is_ready(pod) || pods::may_run(pod))).then_some(own);
        }
        let known =
            [passwords.default_user.current.clone()].into_iter().chain(secrets::source_password(group, seen));
        let compared = data::FILE_NAMES.iter().chain(&COMPARED).map(|(name, _)| *name);
        let paths = compared.chain(["dir", LOGIN[1]]).map(str::to_owned);
        let foreign = Inquiry { user: None, passwords: known.collect(), directives: paths.collect(), ..own };
        pods::is_ready(pod).then_some(foreign)
    };
    // A node of a Redis Cluster has its slots until it has handed them over.
    let mut all: Vec<Inquiry> = seen
        .pods
        .iter()
        .filter(|pod| group.is_cluster() || !pods::is_leaving(pod))
        .filter_map(inquiry)
        .collect();
    all.sort_by_key(|inquiry| Some(inquiry.pod.as_str()) != seen.primary());
    Some(all)
}

/// The commands for all servers that have reported.
pub(in crate::operator) fn commands(group: &RedisGroup, seen: &Observed) -> BTreeMap<String, Vec<Command>> {
    if let Some(password) = fleet_login::added_during_pause(group, seen) {
        let add = || Command::SetUser("vedette".to_owned(), format!("#{}", render::password_hash(&password)));
        let answering = seen.pods.iter().map(pods::name).filter(|pod| seen.servers.report(pod).is_some());
        return answering.map(|pod| (pod.to_owned(), vec![add()])).collect();
    }
    let Some(fleet) = login(group, seen).filter(|_| !group.spec.paused) else {
        return BTreeMap::new();
    };
    let users = passwords::live_users(group, seen, &passwords::passwords(group, seen, &fleet));
    let for_pod = |pod: &Pod| {
        let report = seen.servers.report(pods::name(pod))?;
        let commands = if pods::is_foreign(pod) {
            for_foreign(group, seen, report, &fleet)
        } else {
            let mut settings = settings_for(group, seen, pod, report);
            let user =
                if formats::is_unreadable(group, seen, report) { "vedette-stopped" } else { "vedette" };
            let login = [user, &fleet.current].map(str::to_owned);
            settings.extend(LOGIN.map(str::to_owned).into_iter().zip(login));
            if group.is_cluster() {
                settings.extend(outside::settings(group, seen, pod, report));
            }
            let (before, after) = moving::adjust(group, seen, pod, report, &mut settings);
            before.into_iter().chain(for_own(&users, settings, report)).chain(after).collect()
        };
        (!commands.is_empty()).then(|| (pods::name(pod).to_owned(), commands))
    };
    seen.pods.iter().filter(|pod| !pods::is_leaving(pod)).filter_map(for_pod).collect()
}

fn for_own(
    users: &BTreeMap<String, String>,
    settings: BTreeMap<String, String>,
    report: &Report,
) -> Vec<Command> {
    let mut commands = Vec::new();
    if report.has_old_certificate {
        let path = CERT_PATHS[usize::from(report.setting(CERT_FILE) == Some(CERT_PATHS[0]))];
        commands.push(Command::Set(CERT_FILE.to_owned(), path.to_owned()));
    }
    // A server lists rules in a form of its own, so they can't be compared.
    let mut in_order = Vec::from_iter(users);
    // The operator's second password follows that of the default user, and must never lag behind it.
    in_order.sort_by_key(|(name, _)| *name != OPERATOR_USER);
    commands.extend(in_order.into_iter().map(|(name, rules)| Command::SetUser(name.clone(), rules.clone())));
    let known = report.users.iter().filter_map(|line| line.split(' ').nth(1));
    let surplus = known.filter(|name| {
        !users.contains_key(*name)
            && (!name.starts_with("vedette") || [BACKUP_USER, FORWARDER_USER, PUBLISHER_USER].contains(name))
    });
    commands.extend(surplus.map(|name| Command::DeleteUser(name.to_owned())));
    let differs = settings.into_iter().filter(|(name, value)| report.setting(name) != Some(value));
    commands.extend(differs.map(|(name, value)| Command::Set(name, value)));
    commands
}

/// An instance that another program created gets the users of the vedettes, the operator and new replicas. After the
/// cutover it also writes the file that its successor loads.
fn for_foreign(group: &RedisGroup, seen: &Observed, report: &Report, fleet: &FleetLogin) -> Vec<Command> {
    if lacks_password(group, report) {
        return Vec::new();
    }
    let file = secrets::users_secret(group, seen).and_then(|users| render::text(users, "users.acl"));
    let user = |line: &str| {
        let (name, rules) = line.strip_prefix("user ")?.split_once(' ')?;
        Some(Command::SetUser(name.to_owned(), format!("reset {rules}")))
    };
    let mut commands: Vec<Command> = file.unwrap_or_default().lines().skip(1).filter_map(user).collect();
    // A server that never was a replica has no login for one, and needs it when it hands over its role.
    let needs_login =
        |known: &str| known.is_empty() && group.spec.auth.enabled || fleet.former.as_deref() == Some(known);
    if group.may_change() && report.setting(LOGIN[1]).is_some_and(needs_login) {
        let login = LOGIN.into_iter().zip(["vedette", &fleet.current]);
        commands.extend(login.map(|(name, value)| Command::Set(name.to_owned(), value.to_owned())));
    }
    if group.may_change() && data::wants_append_only(group) && !report.has_complete_file {
        commands.push(Command::Set(APPENDONLY.to_owned(), "yes".to_owned()));
    }
    commands
}

fn lacks_password(group: &RedisGroup, report: &Report) -> bool {
    let is_open = |user: &String| user.starts_with("user default ") && user.contains(" nopass ");
    group.spec.auth.enabled && report.users.iter().any(is_open)
}

/// The directives that CONFIG knows, with their arguments.
fn settings(group: &RedisGroup) -> BTreeMap<String, String> {
    let all = render::effective::settings(&group.spec).into_iter();
    let known = all.filter(|(name, _)| !directives::AT_START.contains(&name.as_str()));
    known.map(|(name, value)| (name, directives::argument(&value))).collect()
}

/// The directives for one instance.
fn settings_for(group: &RedisGroup, seen: &Observed, pod: &Pod, report: &Report) -> BTreeMap<String, String> {
    let mut settings = settings(group);
    strict::adjust(group, seen, &mut settings);
    safety::adjust(group, seen, &mut settings);
    maxmemory::adjust(group, seen, pod, report, &mut settings);
    if !pods::is_ready(pod) {
        // With an outdated value of the first, the server may refuse the vedettes, and so never get a role. The others
        // protect its data.
        let urgent =
            [AUTH_CLIENTS, APPENDONLY, MAXMEMORY, MIN_REPLICAS, MAX_LAG, render::strict::BACKLOG_TTL];
        settings.retain(|name, _| urgent.contains(&name.as_str()));
    }
    if would_lock_out(group, report) {
        settings.remove(AUTH_CLIENTS);
    }
    settings
}

/// A server that required a certificate would refuse the operator, which then couldn't undo that.
fn would_lock_out(group: &RedisGroup, report: &Report) -> bool {
    report.refuses_certificate && settings(group).get(AUTH_CLIENTS).is_some_and(|value| value != "no")
}

/// The errors of the group's own servers: the subject, the text, and whether a restart would set the directive.
///
/// An unknown directive must stay out of redis.conf: no instance would start any more.
fn errors(seen: &Observed) -> impl Iterator<Item = (&str, &str, bool)> {
    let own = seen.pods.iter().filter(|pod| !pods::is_foreign(pod));
    let all = own.filter_map(|pod| seen.servers.answers.get(pods::name(pod))).flat_map(|answer| {
        answer.errors.iter().map(|(subject, text)| {
            let is_known = answer.report.as_ref().is_some_and(|report| report.setting(subject).is_some());
            // Redis 6.2 says 'Unsupported' for each directive that can't be changed.
            let is_fixed = text.contains("immutable") || text.contains("Unsupported");
            (subject.as_str(), text.as_str(), is_known && is_fixed)
        })
    });
    // Redis 6.2 refuses every setting while it loads its data.
    all.filter(|(_, text, _)| !text.contains("during loading"))
}

/// The settings that only a restart changes.
pub(super) fn needs_restart(group: &RedisGroup, seen: &Observed) -> BTreeMap<String, String> {
    let mut wanted = settings(group);
    wanted.retain(|name, _| errors(seen).any(|(subject, _, needs_restart)| needs_restart && subject == name));
    wanted
}

/// Whether a server refuses the rules of a user.
pub(super) fn has_invalid_user(seen: &Observed) -> bool {
    errors(seen).any(|(subject, ..)| subject.starts_with("user "))
}

/// Reports the first invalid setting or user.
pub(super) fn refused(group: &RedisGroup, seen: &Observed) -> Option<Problem> {
    let describe = |who: &str, name: &str, why: &str| {
        let value = group.spec.config.get(name).map(|value| format!(" {}", directives::argument(value)));
        let value = value.unwrap_or_default();
        let message = format!(
            "The {who} refuses '{name}{value}': {why}. Correct spec.config, spec.users or the Secret"
        );
        Problem::stalled(Reason::SettingRefused, message)
    };
    let mistake = mistakes::of_config(&group.spec).next().map(|(name, why)| describe("operator", name, &why));
    let by_server =
        || errors(seen).find(|(.., needs_restart)| !needs_restart).map(|(name, why, _)| (name, why));
    let locks_out = || {
        let why = "the group's certificate must be valid and have the usage 'client auth'";
        seen.servers.reports().any(|(_, report)| would_lock_out(group, report)).then_some((AUTH_CLIENTS, why))
    };
    let replied = || locks_out().or_else(by_server).map(|(name, why)| describe("server", name, why));
    mistake.or_else(replied)
}

/// Reports the first server that the operator can't reach or use.
pub(super) fn unreachable(group: &RedisGroup, seen: &Observed) -> Option<Problem> {
    let kept = shards::kept(group, seen);
    let stays = |pod: &&Pod| {
        !pods::is_leaving(pod) && owners::shard_of(&pod.metadata).is_none_or(|number| number < kept)
    };
    seen.pods.iter().filter(stays).find_map(|pod| {
        let (name, answer) = (pods::name(pod), seen.servers.answers.get(pods::name(pod))?);
        let message = match &answer.failure {
            Some(Failure::Silent(why) | Failure::Refused(why)) if answer.closes_connections => format!(
                "Pod '{name}' closes each new connection: {why}. It has probably reached maxclients. Stop the client that \
                 opens them, or raise the value in spec.config and run 'kubectl delete pod {name}'"
            ),
            // A server that is starting doesn't answer yet.
            Some(Failure::Silent(_)) if !pods::is_ready(pod) => return None,
            Some(Failure::Silent(why)) => {
                let cause = if seen.servers.reports().next().is_some() {
                    "Other instances answer, so its server may have stopped, or that node may be down or cut off"
                } else {
                    "That node may be down, or a NetworkPolicy doesn't admit the operator"
                };
                format!("Pod '{name}' on the node '{}' doesn't answer: {why}. {cause}", pods::node(pod))
            }
            Some(Failure::Refused(why)) if !pods::is_foreign(pod) => format!(
                "The operator can't log in to Pod '{name}': {why}. If the Secret '{}-users' was deleted together with \
                 the operator's recovery key, delete the Pods one by one",
                group.name()
            ),
            Some(Failure::Refused(why)) => format!("The operator can't log in to Pod '{name}': {why}"),
            None if !pods::is_foreign(pod) => return None,
            None if answer.report.as_ref().is_some_and(|report| lacks_password(group, report)) => format!(
                "Pod '{name}' needs no password, but the group has one. Set spec.auth.enabled to false, or set a \
                 password first"
            ),
            None => {
                let (subject, why) = answer.errors.iter().find(|(subject, _)| *subject != APPENDONLY)?;
                format!("Pod '{name}' refuses the {subject}: {why}")
            }
        };
        Some(Problem::passing(Reason::InstanceUnreachable, message))
    })
}
