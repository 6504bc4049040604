//! Writes one hash to the primary that has its key.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use crate::link::client::{Client, Error, Refusal};
use crate::operator::controller::servers::connect;
use crate::operator::plan::{Fields, Obstacle, Server};
use crate::protocol::cluster::{Nodes, slot_of};
use crate::protocol::info::Info;
use crate::protocol::resp::Reply;
use crate::types::conditions::Reason;

/// Seconds after which a hash expires unless it is written again.
pub(super) const LIFETIME: u64 = 60;

/// Replaces or deletes a hash in one atomic step. The arguments are whether the database may be empty, the lifetime, and
/// the fields with their values. HSET is the first write, so a full server refuses the whole change.
const SCRIPT: &str = "\
local key, kept = KEYS[1], {publisher = true}
local kind = redis.call('TYPE', key).ok
if kind ~= 'none' and (kind ~= 'hash' or redis.call('HGET', key, 'publisher') ~= 'vedette') then return 'taken' end
if #ARGV == 2 then
  if kind ~= 'none' then redis.call('DEL', key) end
  return 'done'
end
if ARGV[1] == 'no' and redis.call('DBSIZE') == 0 then return 'empty' end
redis.call('HSET', key, 'publisher', 'vedette', unpack(ARGV, 3))
for index = 3, #ARGV, 2 do kept[ARGV[index]] = true end
for _, name in ipairs(redis.call('HKEYS', key)) do
  if not kept[name] then redis.call('HDEL', key, name) end
end
redis.call('EXPIRE', key, ARGV[2])
return 'done'";

/// Most servers that are tried for one write.
const MOST_HOPS: usize = 3;

/// Why a hash wasn't written.
pub(super) enum Failure {
    /// The key has a value that the operator didn't write.
    Taken,
    /// The server with this address doesn't accept the write, and probably no other one.
    Server(String, Obstacle),
}

/// The connections to the servers of one group, by their addresses.
#[derive(Default)]
pub(super) struct Hashes {
    servers: Arc<[Server]>,
    clients: BTreeMap<String, Client>,
    /// The slots, as the last server that has redirected a write knew them.
    nodes: Option<Nodes>,
}

fn refused(message: String) -> Obstacle {
    Obstacle { reason: Reason::HashRefused, message }
}

impl Hashes {
    /// Takes the servers that the last reconcile has found. Returns whether there is a new primary, which may lack the last
    /// writes.
    pub(super) fn follow(&mut self, servers: Arc<[Server]>) -> bool {
        let was_primary =
            |server: &Server| self.at(&server.login.address).is_some_and(|known| known.is_primary);
        let has_new_primary = servers.iter().any(|server| server.is_primary && !was_primary(server));
        self.clients.retain(|address, _| servers.iter().any(|server| server.login.address == *address));
        self.servers = servers;
        has_new_primary
    }

    /// The address of the server that is asked first for a key.
    pub(super) fn first_address(&self, key: &str) -> Option<&str> {
        let slot = slot_of(key.as_bytes());
        let nodes = self.nodes.iter().flat_map(|nodes| &nodes.0);
        let owner = nodes
            .filter(|node| node.is_primary && node.slots.contains(slot))
            .find_map(|node| self.at(&node.ip));
        let mut primaries = self.servers.iter().filter(|server| server.is_primary);
        // A former owner may be down. Any primary that works redirects the write.
        let works = |server: &&Server| self.clients.contains_key(&server.login.address);
        let owner = owner.filter(|owner| owner.is_primary || works(owner));
        let server = owner.or_else(|| primaries.clone().find(works)).or_else(|| primaries.next())?;
        Some(&server.login.address)
    }

    fn at(&self, address: &str) -> Option<&Server> {
        self.servers.iter().find(|server| server.login.address == address)
    }

    /// Writes a hash, or deletes it if there are no fields.
    pub(super) async fn write(&mut self, key: &str, fields: &Fields) -> Result<(), Failure> {
        let (mut address, mut is_asking) = (self.first_address(key).unwrap_or_default().to_owned(), false);
        for _ in 0..MOST_HOPS {
            // A redirection never leads the password to a server outside the group.
            let Some(server) = self.at(&address).cloned() else { break };
            let error = match self.write_to(&server, key, fields, is_asking).await {
                Ok(outcome) => return outcome,
                Err(Error::Refused(kind @ (Refusal::Moved | Refusal::Ask), _)) => {
                    is_asking = kind == Refusal::Ask;
                    match self.redirection(&server, key, is_asking).await {
                        Ok(next) => {
                            address = next;
                            continue;
                        }
                        Err(error) => error,
                    }
                }
                Err(error) => error,
            };
            // The next attempt gets the newest password, certificates and roles.
            self.clients.remove(&address);
            let message = format!("Pod '{}' doesn't accept the hash '{key}': {error}", server.login.pod);
            return Err(Failure::Server(address, refused(message)));
        }
        self.nodes = None;
        Err(Failure::Server(address, refused(format!("No primary is known for the hash '{key}'"))))
    }

    async fn client(&mut self, server: &Server) -> Result<&mut Client, Error> {
        Ok(match self.clients.entry(server.login.address.clone()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => place.insert(connect(&server.login).await?),
        })
    }

    /// The address to which a server has redirected a key. Its own reply may name one that only outside clients reach.
    async fn redirection(&mut self, server: &Server, key: &str, is_asking: bool) -> Result<String, Error> {
        let reply = self.client(server).await?.ask(&["CLUSTER", "NODES"]).await?;
        let nodes = Nodes::parse(reply.text().unwrap_or_default())
            .map_err(|error| Error::other(error.to_string()))?;
        let slot = slot_of(key.as_bytes());
        let target = if is_asking {
            nodes.myself().and_then(|own| nodes.get(own.migrating.get(&slot)?))
        } else {
            nodes.0.iter().find(|node| node.is_primary && node.slots.contains(slot))
        };
        let address = target.map(|node| node.ip.clone()).unwrap_or_default();
        self.nodes = Some(nodes);
        Ok(address)
    }

    async fn write_to(
        &mut self,
        server: &Server,
        key: &str,
        fields: &Fields,
        is_asking: bool,
    ) -> Result<Result<(), Failure>, Error> {
        let servers = Arc::clone(&self.servers);
        let client = self.client(server).await?;
        let mut reply = evaluate(client, key, fields, is_asking, false).await?;
        // An empty primary may have lost its data. The fleet and the operator then protect the copy of another instance, but
        // only until the primary has a key.
        if reply.text() == Some("empty") {
            let info = client.ask(&["INFO", "replication"]).await?;
            let replicas = info.text().and_then(Info::parse).map(|info| info.replicas).unwrap_or_default();
            // Another group or a backup may replicate from it, too.
            let follows = |own: &&Server| {
                replicas.iter().any(|replica| replica.online && replica.host == own.login.address)
            };
            if servers.iter().filter(follows).count() < server.other_copies {
                let message = format!(
                    "The primary '{}' is empty, and another instance may have data. The hashes wait until all instances follow it",
                    server.login.pod
                );
                let obstacle = Obstacle { reason: Reason::WaitingForReplicas, message };
                return Ok(Err(Failure::Server(server.login.address.clone(), obstacle)));
            }
            reply = evaluate(client, key, fields, is_asking, true).await?;
        }
        match reply.text() {
            Some("done") => Ok(Ok(())),
            Some("taken") => Ok(Err(Failure::Taken)),
            other => Err(Error::other(format!("unexpected reply '{}'", other.unwrap_or_default()))),
        }
    }
}

async fn evaluate(
    client: &mut Client,
    key: &str,
    fields: &Fields,
    is_asking: bool,
    may_be_empty: bool,
) -> Result<Reply, Error> {
    if is_asking {
        client.ask(&["ASKING"]).await?;
    }
    let lifetime = LIFETIME.to_string();
    let mut words = vec!["EVAL", SCRIPT, "1", key, if may_be_empty { "yes" } else { "no" }, &lifetime];
    words.extend(fields.iter().flat_map(|(name, value)| [*name, value]));
    client.ask(&words).await
}
