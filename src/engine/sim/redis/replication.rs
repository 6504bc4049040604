//! Both sides of replication: PSYNC, full copies, the stream, promotion.

use super::*;

impl FakeRedis {
    /// Does what is due: copies, PINGs, retries, time-outs.
    pub(crate) fn timer(&mut self, now: Time, effects: &mut Vec<Effect>) {
        self.end_expired(now);
        self.serve_held(now, effects);
        let ready: Vec<ClientKey> = self
            .clients
            .iter()
            .filter(|(_, client)| {
                client.replica.as_ref().is_some_and(|replica| replica.copy_at.is_some_and(|at| at <= now))
            })
            .map(|(key, _)| *key)
            .collect();
        for key in ready {
            self.send_copy(key, now, effects);
        }
        if self.next_ack_at <= now {
            self.acknowledge(now, effects);
        }
        match &self.role {
            Role::Primary => {
                if self.next_ping_at <= now {
                    self.next_ping_at = now + self.ping_period();
                    if self.clients.values().any(|client| client.replica.is_some()) {
                        self.feed(Item::Ping, effects);
                    }
                }
            }
            Role::Replica(f) => match f.link {
                Link::Down { retry_at } if retry_at <= now && self.loading_until.is_none() => {
                    self.dial(now, effects);
                }
                Link::Down { .. } => {}
                Link::Dialing | Link::Handshake | Link::Transfer | Link::Up => {
                    if f.last_io + self.config.repl_timeout <= now {
                        effects.push(Effect::HangUp);
                        self.primary_gone(now);
                    }
                }
            },
        }
    }

    /// The link to the primary is open.
    pub(crate) fn primary_up(&mut self, now: Time, effects: &mut Vec<Effect>) {
        if let Role::Replica(f) = &mut self.role {
            f.link = Link::Handshake;
            f.last_io = now;
            effects.push(Effect::ToPrimary(ReplMsg::Psync {
                ip: self.config.ip.clone(),
                port: self.config.port,
                history: self.history.clone(),
                offset: self.offset,
            }));
        }
    }

    /// The link to the primary failed or ended. The node continues to serve its own replicas.
    pub(crate) fn primary_gone(&mut self, now: Time) {
        if let Role::Replica(f) = &mut self.role {
            if f.link == Link::Up {
                f.down_since = Some(now);
            }
            f.link = Link::Down { retry_at: now + RETRY_AFTER };
        }
    }

    /// A message from the primary.
    pub(crate) fn receive_from_primary(&mut self, message: ReplMsg, now: Time, effects: &mut Vec<Effect>) {
        let Role::Replica(f) = &mut self.role else { return };
        f.last_io = now;
        match message {
            ReplMsg::Refused => {
                effects.push(Effect::HangUp);
                self.primary_gone(now);
            }
            ReplMsg::FullStart => f.link = Link::Transfer,
            ReplMsg::FullData { history, offset, data, mark } => {
                f.link = Link::Up;
                f.down_since = None;
                self.history = history;
                self.old_history = None;
                self.offset = offset;
                (self.data, self.mark) = (data, mark);
                self.base = Base { writes: self.data.len(), offset };
                (self.has_backlog, self.has_position) = (true, true);
                self.replace_snapshot();
                self.backlog.clear();
                self.drop_replicas(effects);
                let loading = self.rng.below(200);
                self.loading_until = (loading > 50).then(|| now + Duration::from_millis(loading));
            }
            ReplMsg::Continue { history } => {
                f.link = Link::Up;
                f.down_since = None;
                self.has_backlog = true;
                if history != self.history {
                    let old = std::mem::replace(&mut self.history, history);
                    self.old_history = Some((old, self.offset + 1));
                    self.drop_replicas(effects);
                }
            }
            ReplMsg::Item { item, offset } => {
                match item {
                    Item::Write(id) => self.data.push(id),
                    Item::Mark(mark) => self.mark = mark,
                    Item::Ping | Item::Hello => {}
                }
                self.count_command();
                self.feed(item, effects);
                debug_assert_eq!(self.offset, offset, "the stream has a hole");
            }
            ReplMsg::Psync { .. } | ReplMsg::Ack(_) => {}
        }
        // A real replica waits for its timer, unless the client sends WAIT, as it does in a strict group.
        if self.min_replicas > 0 || self.details.is_none() {
            self.acknowledge(now, effects);
        }
    }

    const fn ping_period(&self) -> Duration {
        if self.details.is_some() { details::DEFAULT_PING_PERIOD } else { PING_EVERY }
    }

    /// Acknowledgements are simulated only where something reads them.
    pub(super) const fn sends_acknowledgements(&self) -> bool {
        self.min_replicas > 0 || self.details.is_some()
    }

    fn acknowledge(&mut self, now: Time, effects: &mut Vec<Effect>) {
        self.next_ack_at = now + RETRY_AFTER;
        if self.sends_acknowledgements() && self.following().is_some_and(|(.., is_up)| is_up) {
            effects.push(Effect::ToPrimary(ReplMsg::Ack(self.offset)));
        }
    }

    fn acknowledgements(&self) -> impl Iterator<Item = (u64, Time)> {
        let replicas = self.clients.values().filter_map(|client| client.replica.as_ref());
        replicas.filter(|replica| replica.copy_at.is_none()).map(|replica| replica.acknowledged)
    }

    /// The replicas that count for `min-replicas-to-write`.
    pub(super) fn good_replicas(&self, now: Time) -> usize {
        self.acknowledgements().filter(|(_, at)| now.since(*at) < LONGEST_LAG).count()
    }

    /// The reply to WAIT after a write that ends at this offset.
    #[cfg(test)]
    pub(crate) fn replicas_at(&self, offset: u64) -> usize {
        self.acknowledgements().filter(|(acknowledged, _)| *acknowledged >= offset).count()
    }

    /// A message from a replica.
    pub(crate) fn receive_from_replica(
        &mut self,
        client: ClientKey,
        message: ReplMsg,
        now: Time,
        effects: &mut Vec<Effect>,
    ) {
        self.end_expired(now);
        if let (ReplMsg::Ack(offset), Some(Client { replica: Some(replica), .. })) =
            (&message, self.clients.get_mut(&client))
        {
            replica.acknowledged = (*offset, now);
        }
        let ReplMsg::Psync { ip, port, history, offset } = message else { return };
        if !self.clients.contains_key(&client) {
            return;
        }
        let linked = match &self.role {
            Role::Primary => true,
            Role::Replica(f) => f.link == Link::Up,
        };
        if !linked || self.loading_until.is_some() {
            effects.push(Effect::ToReplica(client, ReplMsg::Refused));
            return;
        }
        let mut replica = Replica { ip, port, copy_at: None, acknowledged: (0, now) };
        if self.can_continue(&history, offset) {
            effects.push(Effect::ToReplica(client, ReplMsg::Continue { history: self.history.clone() }));
            for (after, item) in self.backlog.iter().filter(|(after, _)| *after > offset) {
                effects.push(Effect::ToReplica(client, ReplMsg::Item { item: *item, offset: *after }));
            }
        } else if self.persistence.is_some() {
            self.create_backlog();
            self.full_syncs += 1;
            replica.copy_at = Some(now + SYNC_DELAY);
        } else {
            effects.push(Effect::ToReplica(client, ReplMsg::FullStart));
            replica.copy_at = Some(now + self.config.transfer);
        }
        if let Some(client) = self.clients.get_mut(&client) {
            client.replica = Some(replica);
        }
    }

    /// SLAVEOF NO ONE.
    pub(super) fn promote(&mut self, now: Time, effects: &mut Vec<Effect>) {
        if self.is_primary() {
            return;
        }
        self.role = Role::Primary;
        self.role_since = now;
        effects.push(Effect::HangUp);
        let new = self.rng.run_id();
        let old = std::mem::replace(&mut self.history, new);
        self.old_history = Some((old, self.offset + 1));
        self.next_ping_at = now + PING_EVERY;
        self.drop_replicas(effects);
    }

    /// SLAVEOF host port. Returns false if the node follows that address already.
    pub(super) fn follow(&mut self, host: String, port: u16, now: Time, effects: &mut Vec<Effect>) -> bool {
        if self.following().is_some_and(|(h, p, _)| h == host && p == port) {
            return false;
        }
        let down_since = match &self.role {
            Role::Primary => Some(now),
            Role::Replica(f) => {
                effects.push(Effect::HangUp);
                f.down_since.or(Some(now))
            }
        };
        self.has_position |= self.is_primary();
        // A real server has no such time until a link was up.
        let was_linked =
            matches!(&self.role, Role::Replica(f) if f.link == Link::Up || f.down_since.is_some());
        let down_since = down_since.filter(|_| was_linked || self.persistence.is_none());
        let link = Link::Down { retry_at: now };
        self.role = Role::Replica(Following { host, port, link, down_since, last_io: now });
        self.drop_replicas(effects);
        true
    }

    /// The replicas in the order of their connections: address, port, whether they get the stream.
    pub(super) fn replicas(&self) -> impl Iterator<Item = (&str, u16, bool)> {
        self.clients
            .values()
            .filter_map(|client| client.replica.as_ref())
            .map(|replica| (replica.ip.as_str(), replica.port, replica.copy_at.is_none()))
    }

    fn dial(&mut self, now: Time, effects: &mut Vec<Effect>) {
        if let Role::Replica(f) = &mut self.role {
            f.link = Link::Dialing;
            f.last_io = now;
            effects.push(Effect::Dial(f.host.clone(), f.port));
        }
    }

    fn can_continue(&self, history: &str, offset: u64) -> bool {
        let known = history == self.history
            || self.old_history.as_ref().is_some_and(|(old, end)| history == old && offset < *end);
        let oldest = self.backlog.front().map_or(self.offset, |(after, item)| after - item.bytes());
        self.has_backlog && known && (oldest..=self.offset).contains(&offset)
    }

    fn send_copy(&mut self, key: ClientKey, now: Time, effects: &mut Vec<Effect>) {
        let Some(replica) = self.clients.get_mut(&key).and_then(|client| client.replica.as_mut()) else {
            return;
        };
        (replica.copy_at, replica.acknowledged) = (None, (0, now));
        let (history, offset, data) = (self.history.clone(), self.offset, self.data.clone());
        effects.push(Effect::ToReplica(key, ReplMsg::FullData { history, offset, data, mark: self.mark }));
    }

    /// Adds an item to the stream, and sends it to the replicas that don't wait for a copy.
    pub(super) fn feed(&mut self, item: Item, effects: &mut Vec<Effect>) {
        self.offset += item.bytes();
        self.backlog.push_back((self.offset, item));
        if self.backlog.len() > self.config.backlog {
            self.backlog.pop_front();
        }
        for (key, client) in &self.clients {
            if client.replica.as_ref().is_some_and(|replica| replica.copy_at.is_none()) {
                effects.push(Effect::ToReplica(*key, ReplMsg::Item { item, offset: self.offset }));
            }
        }
    }

    /// Closes the connections of all replicas, because the history has changed: they must send PSYNC again.
    fn drop_replicas(&mut self, effects: &mut Vec<Effect>) {
        self.clients.retain(|key, client| {
            if client.replica.is_some() {
                effects.push(Effect::Close(*key));
            }
            client.replica.is_none()
        });
    }
}
