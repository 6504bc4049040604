//! RESP commands, their subcommands and keywords, and the fields of the replies about instances.

use super::list::{Items, UNKNOWN, candidates, check};
use super::{GROUP, Monitor};
use crate::support::Value;

/// The keys and values of a map in RESP2.
fn pairs(map: &Value) -> impl Iterator<Item = (String, &Value)> {
    map.items().chunks(2).map(|pair| (pair[0].text(), &pair[1]))
}

/// Adds what COMMAND DOCS says about a command or about one of its arguments.
fn add_docs(command: &str, docs: &Value, items: &mut Items) {
    items.insert(command.to_owned());
    for (key, value) in pairs(docs) {
        match key.as_str() {
            "subcommands" => pairs(value).for_each(|(name, docs)| add_docs(&name, docs, items)),
            "arguments" => value.items().iter().for_each(|argument| add_docs(command, argument, items)),
            "token" => drop(items.insert(format!("{command} keyword {}", value.text()))),
            _ => {}
        }
    }
}

#[test]
fn commands_and_their_options_still_exist() {
    let monitor = Monitor::start();
    let (daemon, mut items) = (&monitor.daemon, Items::new());
    let mut client = daemon.connect().unwrap();
    let words = candidates("resp", &["src/core/protocol/commands", "src/engine/engine/commands/set.rs"]);

    // COMMAND DOCS describes the commands that only vedette has if the request names them.
    let request: Vec<&str> =
        ["COMMAND", "DOCS"].into_iter().chain(words.iter().map(String::as_str)).collect();
    pairs(&client.call(&request)).for_each(|(name, docs)| add_docs(&name, docs, &mut items));
    if !daemon.call(&["QUIT"]).is_error() {
        items.insert("quit".to_owned());
    }
    for (command, fields) in [
        ("master", daemon.master(GROUP)),
        ("replicas", daemon.rows("REPLICAS", GROUP).remove(0)),
        ("sentinels", daemon.rows("SENTINELS", GROUP).remove(0)),
    ] {
        items.extend(fields.keys().map(|field| format!("sentinel|{command} field {field}")));
    }
    for (command, reply) in [
        ("config", client.call(&["SENTINEL", "CONFIG", "GET", "*"])),
        ("debug", client.call(&["SENTINEL", "DEBUG"])),
    ] {
        items.extend(pairs(&reply).map(|(name, _)| format!("sentinel|{command} option {name}")));
    }
    // No command lists the options of SENTINEL SET.
    let mut set = |option: &str| client.call(&["SENTINEL", "SET", GROUP, option, "x", "x"]).text();
    let unknown = set(UNKNOWN);
    let options = words.iter().filter(|word| set(word) != unknown.replace(UNKNOWN, word));
    items.extend(options.map(|option| format!("sentinel|set option {option}")));
    check("resp", &items);
}
