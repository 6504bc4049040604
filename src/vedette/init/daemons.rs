//! Finds the daemons that monitor the group already. A new daemon needs their name for the group, their address of
//! the primary, and their settings.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::timeout;

use super::connect::{Connector, Node, Place};
use super::primary::Primary;
use super::{Error, InitArgs, args};
use crate::link::Login;
use crate::link::client::{self, Client};
use crate::protocol::hello::{self, CHANNEL, Hello};
use crate::protocol::resp::Reply;
use crate::protocol::signature;
use crate::types::explanation::Explanation;
use crate::types::settings::MAX_STRICT;
use crate::types::text::with_port;

/// How long to wait for hellos. Each daemon sends one every two seconds.
const LISTEN_FOR: Duration = Duration::from_secs(5);
/// Limit for the daemons that are noted.
const MOST_DAEMONS: usize = 32;
const DEFAULT_NAME: &str = "mymaster";
/// The settings that all daemons should share, with their values for a new fleet. `sentinel monitor` takes the first.
const SETTINGS: [(&str, u64); 4] =
    [("quorum", 2), ("down-after-milliseconds", 5000), ("failover-timeout", 60_000), ("parallel-syncs", 1)];

pub(super) struct Fleet {
    /// The group's name.
    pub(super) name: String,
    /// The daemons that run already.
    pub(super) daemons: Vec<Place>,
    /// As in [`SETTINGS`].
    pub(super) settings: [(&'static str, u64); 4],
    /// `vedette strict`. 0 is off.
    pub(super) strict: u32,
}

/// What a daemon announces besides its address.
struct Announcement {
    group: String,
    primary: Place,
    is_signed: bool,
    /// Whether the key in `--fleet-key-file` has signed it.
    has_own_key: bool,
}

pub(super) async fn find(
    primary: &mut Primary,
    args: &InitArgs,
    connector: &Connector,
) -> Result<Fleet, Error> {
    let heard = listen(&primary.node, connector).await?;
    let name = choose_name(&heard, args.name.as_deref(), &primary.node.place)?;
    let heard: Vec<_> = heard.into_iter().filter(|(_, one)| one.group == name).collect();
    let daemons = heard.iter().map(|(place, _)| place.clone()).collect();
    let mut fleet = Fleet { name, daemons, settings: SETTINGS, strict: args.strict.unwrap_or(0) };
    let Some((daemon, first)) = heard.first() else { return Ok(fleet) };
    if first.is_signed != args.fleet_key_file.is_some() {
        let (has, verb) = if first.is_signed { ("a", "add") } else { ("no", "leave out") };
        return Err(Error(format!("the daemon {daemon} uses {has} fleet key: {verb} --fleet-key-file")));
    }
    // Nothing is sent to an address from a forged hello.
    if let Some((daemon, _)) = heard.iter().find(|(_, one)| first.is_signed && !one.has_own_key) {
        return Err(Error(format!(
            "a hello that names the daemon {daemon} is not signed with the key in --fleet-key-file"
        )));
    }
    if first.primary != primary.node.place {
        // Daemons that name the primary differently don't agree that it is down.
        let theirs = connector.node(&first.primary).await.ok().filter(|other| other.is_same(&primary.node));
        primary.node = theirs.ok_or_else(|| {
            Error(format!(
                "the daemon {daemon} names {} as the primary of '{}'. From here, that address doesn't lead to {}. \
                 Correct that daemon first, or wait for the end of a failover",
                first.primary, fleet.name, primary.node.place
            ))
        })?;
        primary
            .notes
            .push(format!("The other daemons name the primary {}. So does the file.", first.primary));
    }
    let mut first_error = None;
    for (daemon, _) in &heard {
        let daemon = daemon.clone().seen_from(&primary.node.place);
        match copy_settings(&daemon, &mut fleet, args.strict, connector, &mut primary.notes).await {
            Ok(()) => return Ok(fleet),
            Err(error) => drop(first_error.get_or_insert(error)),
        }
    }
    first_error
        .map_or(Ok(fleet), |error| Err(Error(format!("another daemon monitors this group, but {error}"))))
}

/// The hellos on the primary, by daemon.
async fn listen(node: &Node, connector: &Connector) -> Result<Vec<(Place, Announcement)>, Error> {
    let mut client = Login::of(&node.client).client(&node.place.address());
    // A user with the least rights may not count the subscribers.
    let subscribers = match client.ask(&["PUBSUB", "NUMSUB", CHANNEL]).await.as_ref().map(Reply::elements) {
        Ok(Some([_, Reply::Int(count)])) => usize::try_from(*count).unwrap_or(0).min(MOST_DAEMONS),
        Ok(_) | Err(_) => MOST_DAEMONS,
    };
    if subscribers == 0 {
        return Ok(Vec::new());
    }
    client.ask(&["SUBSCRIBE", CHANNEL]).await.map_err(|error| {
        let error = connector.failure(&node.place, &error);
        Error(format!("a daemon must subscribe to '{CHANNEL}', but {error}"))
    })?;
    let mut heard = BTreeMap::new();
    let collect = async {
        while heard.len() < subscribers {
            let reply = client.receive().await?;
            if let Some((daemon, one)) =
                hello::message(&reply).and_then(|text| announcement(text, &connector.fleet_keys))
            {
                heard.insert((daemon, one.group.clone()), one);
            }
        }
        Ok(())
    };
    if let Ok(Err(error)) = timeout(LISTEN_FOR, collect).await {
        return Err(connector.failure(&node.place, &client::Error::Silent(error)));
    }
    Ok(heard.into_iter().map(|((daemon, _), one)| (daemon, one)).collect())
}

fn announcement(text: &str, keys: &[Bytes]) -> Option<(Place, Announcement)> {
    let plain = Hello::parse(text);
    let is_signed = plain.is_none();
    let hello = plain.or_else(|| Hello::parse(text.rsplit_once(',')?.0))?;
    let verifies = |key: &Bytes| signature::verify(&String::from_utf8_lossy(key), CHANNEL, text).is_some();
    let has_own_key = keys.iter().any(verifies);
    let primary = Place { host: hello.primary_host.to_owned(), port: hello.primary_port };
    let daemon = Place { host: hello.host.to_owned(), port: hello.port };
    Some((daemon, Announcement { group: args::name(hello.group).ok()?, primary, is_signed, has_own_key }))
}

/// Daemons with different names for one group would each promote a replica of their own choice.
fn choose_name(heard: &[(Place, Announcement)], wanted: Option<&str>, at: &Place) -> Result<String, Error> {
    let names = Vec::from_iter(heard.iter().map(|(_, one)| one.group.as_str()).collect::<BTreeSet<_>>());
    match (wanted, &names[..]) {
        (None, []) => Ok(DEFAULT_NAME.to_owned()),
        (Some(name), []) => Ok(name.to_owned()),
        (None, [name]) => Ok((*name).to_owned()),
        (Some(name), names) if names.contains(&name) => Ok(name.to_owned()),
        (_, names) => Err(Error(format!(
            "other daemons monitor {at} as '{}'. A new daemon must use their name: give it in --name",
            names.join("' and '")
        ))),
    }
}

/// Asks a daemon for its settings. This also shows whether the new daemon will be able to log in there.
async fn copy_settings(
    daemon: &Place,
    fleet: &mut Fleet,
    strict: Option<u32>,
    connector: &Connector,
    notes: &mut Vec<String>,
) -> Result<(), Error> {
    let mut client = log_in(daemon, connector).await?;
    let reply = client.ask(&["SENTINEL", "MASTER", &fleet.name]).await;
    let reply = reply.map_err(|error| connector.failure(daemon, &error))?;
    for (name, value) in &mut fleet.settings {
        let found = reply.field(name).and_then(|text| text.parse().ok());
        *value = found.ok_or_else(|| Error(format!("{daemon} doesn't report its {name}")))?;
    }
    let groups = client.ask(&["SENTINEL", "MASTERS"]).await;
    notes.extend(groups.ok().and_then(|reply| other_groups(&reply, &fleet.name, daemon)));
    let explained = client.ask(&["SENTINEL", "EXPLAIN", &fleet.name]).await;
    if let Some(theirs) = explained.as_ref().ok().and_then(strict_of) {
        fleet.strict = strict.unwrap_or(theirs);
        if fleet.strict != theirs {
            notes.push(format!(
                "{daemon} has the setting 'strict {theirs}'. The value {} applies only when all daemons have it: use \
                 'vedette set'.",
                fleet.strict
            ));
        }
    }
    if matches!(explained, Err(client::Error::Refused(kind, _)) if kind.is_unknown()) {
        if fleet.strict > 0 {
            return Err(Error(format!(
                "{daemon} is a redis-sentinel or valkey-sentinel, which has no strict mode. Replace it first, or leave \
                 out --strict"
            )));
        }
        notes.push(format!(
            "{daemon} is a redis-sentinel or valkey-sentinel. The new daemon votes together with it. To replace a \
             Sentinel instead, start vedette with that Sentinel's file: see docs/machines/migrate.md."
        ));
    }
    Ok(())
}

/// A note about the other groups in a daemon's reply to SENTINEL MASTERS. Their logins are unknown here.
fn other_groups(reply: &Reply, own: &str, daemon: &Place) -> Option<String> {
    const MOST_NAMED: usize = 10;
    let describe = |row: &Reply| {
        let name = row.field("name").filter(|name| *name != own)?;
        Some(format!("'{name}' at {}", with_port(row.field("ip")?, row.field("port")?)))
    };
    let mut others: Vec<String> = reply.elements()?.iter().filter_map(describe).collect();
    if others.len() > MOST_NAMED {
        let more = others.split_off(MOST_NAMED).len();
        others.push(format!("and {more} more"));
    }
    (!others.is_empty()).then(|| {
        format!(
            "The new daemon lacks groups that {daemon} monitors: {}. Their failovers may need its vote. When it runs, \
             add each by 'vedette add NAME HOST:PORT'.",
            others.join(", ")
        )
    })
}

/// The setting `strict` in a reply to SENTINEL EXPLAIN.
fn strict_of(reply: &Reply) -> Option<u32> {
    let explanation: Explanation = serde_json::from_str(reply.text()?).ok()?;
    let wanted = explanation.facts.strict.map_or(0, |strict| strict.wanted);
    Some(wanted).filter(|wanted| *wanted <= MAX_STRICT)
}

/// Anyone who may publish can forge a hello, so the password is only sent to a daemon that requires one.
async fn log_in(daemon: &Place, connector: &Connector) -> Result<Client, Error> {
    let mut client = connector.client(daemon);
    let password = match (client.ask(&["PING"]).await, &connector.daemon_password) {
        (Ok(_), None) => return Ok(client),
        (Ok(_), Some(_)) => {
            return Err(Error(format!("{daemon} requires no password: leave out --sentinel-pass-file")));
        }
        (Err(client::Error::Refused(kind, _)), password) if kind.is_about_login() => password,
        (Err(error), _) => return Err(connector.failure(daemon, &error)),
    };
    let missing = || Error(format!("{daemon} requires a password: add --sentinel-pass-file FILE"));
    let mut client = connector.client(daemon);
    client.passwords.push(password.clone().ok_or_else(missing)?);
    match client.ask(&["PING"]).await {
        Ok(_) => Ok(client),
        Err(client::Error::Refused(..)) => {
            Err(Error(format!("{daemon} refuses the password in --sentinel-pass-file")))
        }
        Err(error) => Err(connector.failure(daemon, &error)),
    }
}

#[cfg(test)]
mod signature_tests {
    use super::*;

    #[test]
    fn only_the_own_key_makes_a_hello_genuine() {
        let hello = format!("10.0.0.1,26379,{},0,mymaster,10.0.0.2,6379,0", "a".repeat(40));
        let has_own_key = |text: &str| announcement(text, &[Bytes::from("key")]).unwrap().1.has_own_key;
        assert!(has_own_key(&signature::sign("key", CHANNEL, &hello)));
        assert!(!has_own_key(&signature::sign("other", CHANNEL, &hello)) && !has_own_key(&hello));
    }
}
