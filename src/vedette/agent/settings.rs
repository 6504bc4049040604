//! Reads the settings of data nodes that decide whether clients can write after a promotion.

use std::collections::BTreeSet;

use crate::link::client::{Client, Error};
use crate::protocol::resp::Reply;
use crate::types::explanation::{Asker, ConfigReplies, NodeRules, RulesReader, SentLogin};

/// `None` if the node refuses CONFIG GET, or doesn't answer.
async fn read_config(client: &mut Client) -> Option<ConfigReplies> {
    let mut config = ConfigReplies::default();
    for pattern in ConfigReplies::LOGIN.into_iter().chain([ConfigReplies::WRITES]) {
        config.read(&client.ask(&["CONFIG", "GET", pattern]).await.ok()?);
    }
    Some(config)
}

/// The rules of a group's nodes, which are given by their addresses. A node that doesn't answer INFO is left out.
pub(crate) async fn read_rules(nodes: Vec<(String, &mut Client)>) -> Vec<NodeRules> {
    let mut read = Vec::new();
    for (address, client) in nodes {
        let Ok(reply) = client.ask(&["INFO"]).await else { continue };
        let info = reply.text().unwrap_or_default().to_owned();
        let config = read_config(client).await.unwrap_or_default();
        read.push((address, client, info, config));
    }
    let logins = read.iter().filter_map(|(.., config)| config.sent_login()).collect();
    let (mut reader, mut rules) = (RulesReader::default(), Vec::new());
    for (address, client, info, mut config) in read {
        // The second round has the questions that follow from the first one's answers.
        if ask_about_logins(client, &info, &logins, &mut config).await {
            ask_about_logins(client, &info, &logins, &mut config).await;
        }
        rules.extend(reader.rules(address, info.as_bytes(), &config));
    }
    rules
}

/// Returns whether further questions follow from the answers.
async fn ask_about_logins(
    client: &mut Client,
    info: &str,
    logins: &BTreeSet<SentLogin>,
    config: &mut ConfigReplies,
) -> bool {
    let asker = Asker {
        user: client.user.clone().unwrap_or_default(),
        passwords: client.passwords.iter().map(|bytes| String::from_utf8_lossy(bytes).into_owned()).collect(),
        is_thorough: true,
    };
    let mut has_more = false;
    for question in config.questions(logins, info.as_bytes(), &asker) {
        let reply = match client.ask(&question.words(&asker)).await {
            Ok(reply) => reply,
            Err(Error::Refused(_, text)) => Reply::error(text),
            Err(Error::Silent(_)) => return false,
        };
        has_more |= config.answers.note(&question, &reply);
    }
    has_more
}
