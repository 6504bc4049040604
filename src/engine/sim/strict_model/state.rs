//! The state of the model in [`super::group`], and what must hold in it.

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Role {
    Primary,
    Parked,
    Follows(usize),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Server {
    pub(super) role: Role,
    pub(super) is_linked: bool,
    pub(super) history: usize,
    /// The history that a primary continues, and where that ends.
    pub(super) earlier: Option<(usize, usize)>,
    pub(super) log: Vec<u8>,
    /// Counts its starts.
    pub(super) life: u8,
    /// The claim that is connected to it.
    pub(super) owner: Option<usize>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Recorded {
    pub(super) replicas: usize,
    pub(super) primary: usize,
    pub(super) history: usize,
    pub(super) earlier: Option<(usize, usize)>,
    /// For each member, the life that counts.
    pub(super) lives: Vec<Option<u8>>,
}

/// No process has this life.
pub(super) const UNRECORDED: u8 = u8::MAX;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Claim {
    /// The record that it read, and what the nodes that it has stopped reported.
    Stops(Recorded, Vec<Option<Server>>),
    Promoted(Recorded),
    Leads(Recorded),
    Over,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Write {
    pub(super) history: usize,
    /// One bit for each replica that has acknowledged it.
    pub(super) holders: u8,
    pub(super) is_confirmed: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct State {
    pub(super) servers: Vec<Server>,
    pub(super) record: Recorded,
    pub(super) claims: Vec<Claim>,
    pub(super) writes: Vec<Write>,
    pub(super) restarts: u8,
    pub(super) changes: u8,
}

impl State {
    pub(super) fn with(&self, change: impl FnOnce(&mut Self)) -> Self {
        let mut next = self.clone();
        change(&mut next);
        next
    }

    pub(super) fn set_role(&mut self, at: usize, role: Role) {
        for (other, server) in self.servers.iter_mut().enumerate() {
            server.is_linked &= other != at && server.role != Role::Follows(at);
        }
        let server = &mut self.servers[at];
        (server.role, server.earlier) = (role, None);
    }

    pub(super) fn acknowledge(&mut self, at: usize) {
        let server = &self.servers[at];
        for (number, write) in (0..).zip(&mut self.writes) {
            if !write.is_confirmed && write.history == server.history && server.log.contains(&number) {
                write.holders |= 1 << at;
                if write.holders.count_ones() as usize >= self.record.replicas {
                    *write = Write { history: 0, holders: 0, is_confirmed: true };
                }
            }
        }
    }

    pub(super) fn linked_to(&self, primary: usize) -> impl Iterator<Item = usize> {
        let is_linked = move |server: &Server| server.is_linked && server.role == Role::Follows(primary);
        (0..self.servers.len()).filter(move |at| is_linked(&self.servers[*at]))
    }

    pub(super) fn violation(&self) -> Option<&'static str> {
        let accepts = |at: &usize| self.linked_to(*at).count() >= self.record.replicas;
        let live: Vec<usize> = (0..self.servers.len()).filter(accepts).collect();
        let lacks = |(number, write): (u8, &Write)| {
            write.is_confirmed && !self.servers[live[0]].log.contains(&number)
        };
        match live.len() {
            0 => None,
            1 => (0..).zip(&self.writes).any(lacks).then_some("the primary lacks a confirmed write"),
            _ => Some("two primaries accept writes"),
        }
    }
}
