//! One of the two connections over which keys are copied.

use std::io;

use bytes::Bytes;

use super::Error;
use super::fleet::explain;
use super::scratch::REPLY_TIMEOUT;
use crate::link::client::{self, Client};
use crate::link::wire::Wire;
use crate::protocol::resp::Reply;

/// The keys that one SCAN looks at.
const PAGE: &[u8] = b"500";

/// A connection whose errors name the server.
pub(super) struct Peer {
    pub(super) wire: Wire,
    pub(super) name: String,
}

impl Peer {
    pub(super) async fn connect(client: &Client, name: &str) -> Result<Self, Error> {
        let wire = client.wire(REPLY_TIMEOUT).await.map_err(|error| explain(name, "the login", &error))?;
        Ok(Self { wire, name: name.to_owned() })
    }

    pub(super) fn broken(&self, error: &io::Error) -> Error {
        Error::Failed(format!("the connection to {} failed: {error}", self.name))
    }

    pub(super) fn refused(&self, command: &[u8], text: &str) -> Error {
        let refusal = client::Error::of_reply(text.to_owned());
        explain(&self.name, &String::from_utf8_lossy(command), &refusal)
    }

    /// The reply may be an error.
    pub(super) async fn try_ask(&mut self, words: &[&[u8]]) -> Result<Reply, Error> {
        self.wire.ask(words).await.map_err(|error| self.broken(&error))
    }

    pub(super) async fn ask(&mut self, words: &[&[u8]]) -> Result<Reply, Error> {
        let reply = self.try_ask(words).await?;
        if let Reply::Error(text) = &reply { Err(self.refused(words[0], text)) } else { Ok(reply) }
    }

    pub(super) async fn flush(&mut self) -> Result<(), Error> {
        self.wire.flush().await.map_err(|error| self.broken(&error))
    }

    pub(super) async fn reply(&mut self) -> Result<Reply, Error> {
        self.wire.reply().await.map_err(|error| self.broken(&error))
    }

    /// Sends a command for each key, in one pipeline. The key stands between the two parts.
    pub(super) async fn ask_each(
        &mut self,
        [command, options]: [&[&[u8]]; 2],
        keys: &[Bytes],
    ) -> Result<Vec<Reply>, Error> {
        keys.iter().for_each(|key| self.wire.queue(&[command, &[key], options].concat()));
        self.flush().await?;
        let mut replies = Vec::with_capacity(keys.len());
        for _ in keys {
            let reply = self.reply().await?;
            if let Reply::Error(text) = &reply {
                return Err(self.refused(command[0], text));
            }
            replies.push(reply);
        }
        Ok(replies)
    }

    pub(super) async fn select(&mut self, database: u32) -> Result<(), Error> {
        let selected = self.ask(&[b"SELECT", database.to_string().as_bytes()]).await;
        selected.map(drop).map_err(|error| {
            error.map(|text| format!("the snapshot has keys in database {database}, but {text}"))
        })
    }

    /// The next keys of the selected database. `cursor` is `None` after the last.
    pub(super) async fn scan(
        &mut self,
        cursor: &mut Option<Bytes>,
        pattern: Option<&[u8]>,
    ) -> Result<Vec<Bytes>, Error> {
        let at = cursor.take().unwrap_or_default();
        let reply = self.ask(&[b"SCAN", &at, b"COUNT", PAGE, b"MATCH", pattern.unwrap_or(b"*")]).await?;
        let Some([Reply::Bulk(next), keys]) = reply.elements() else {
            return Err(Error::Failed(format!("{} gave no valid reply to SCAN", self.name)));
        };
        *cursor = Some(next.clone()).filter(|next| next != "0");
        Ok(keys.elements().unwrap_or_default().iter().filter_map(bytes).collect())
    }
}

pub(super) fn bytes(reply: &Reply) -> Option<Bytes> {
    if let Reply::Bulk(bytes) = reply { Some(bytes.clone()) } else { None }
}

pub(super) fn number(reply: &Reply) -> u64 {
    if let Reply::Int(number) = reply { u64::try_from(*number).unwrap_or(0) } else { 0 }
}
