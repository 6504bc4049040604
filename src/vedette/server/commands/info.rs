//! INFO.

use bytes::Bytes;

use super::{info_text, is};
use crate::protocol::identity::Identity;
use crate::protocol::resp::Reply;
use crate::server::client::Client;
use crate::server::inner::Inner;

/// The sections of this daemon, in the order of the reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Section {
    Server,
    Clients,
    Stats,
    Cpu,
    Sentinel,
}

impl Section {
    const ALL: [Self; 5] = [Self::Server, Self::Clients, Self::Stats, Self::Cpu, Self::Sentinel];

    const fn name(self) -> &'static str {
        match self {
            Self::Server => "server",
            Self::Clients => "clients",
            Self::Stats => "stats",
            Self::Cpu => "cpu",
            Self::Sentinel => "sentinel",
        }
    }

    fn text(self, server: &Inner, client: &Client) -> String {
        match self {
            Self::Server => info_text::server(server),
            Self::Clients => info_text::clients(server),
            Self::Stats => info_text::stats(server),
            Self::Cpu => info_text::cpu(server.config.identity),
            Self::Sentinel => sentinel(server, client),
        }
    }

    /// Whether a word of the request selects this section. Unknown words select none.
    fn is_selected_by(self, word: &[u8]) -> bool {
        ["default", "all", "everything", self.name()].iter().any(|name| is(word, name))
    }
}

/// The engine's section. Only Valkey 9 and Redis 8.8 have the field `sentinel_total_tilt`.
fn sentinel(server: &Inner, client: &Client) -> String {
    let mut text = server.backend.info_sentinel();
    if server.is_outside(client) {
        text = server.backend.outside().info(&text);
    }
    match server.config.identity {
        Identity::Valkey91 | Identity::Redis88 => text,
        Identity::Redis70 | Identity::Redis80 | Identity::Valkey80 => {
            text.split_inclusive('\n').filter(|line| !line.starts_with("sentinel_total_tilt:")).collect()
        }
    }
}

/// `INFO [section ...]`: the selected sections, separated by empty lines.
pub(crate) fn info(server: &Inner, client: &Client, args: &[Bytes]) -> Reply {
    let words = &args[1..];
    let sections: Vec<String> = Section::ALL
        .into_iter()
        .filter(|section| words.is_empty() || words.iter().any(|word| section.is_selected_by(word)))
        .map(|section| section.text(server, client))
        .collect();
    Reply::bulk(sections.join("\r\n"))
}
