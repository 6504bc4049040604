//! The role of a data node, and its reply to ROLE.

use super::resp::Reply;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Role {
    Primary,
    Replica,
}

impl Role {
    /// The role with this name in Redis's replies.
    pub(crate) fn parse(word: &str) -> Option<Self> {
        [Self::Primary, Self::Replica].into_iter().find(|role| role.word() == word)
    }

    /// The name in Redis's replies.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Primary => "master",
            Self::Replica => "slave",
        }
    }
}

/// A role, and for a replica its primary.
#[derive(Debug)]
#[doc(hidden)]
pub struct RoleReport<'a> {
    pub role: Role,
    pub primary: Option<(&'a str, u16)>,
    pub link_up: bool,
}

impl<'a> RoleReport<'a> {
    /// The reply to ROLE.
    pub fn parse(reply: &'a Reply) -> Option<Self> {
        let (kind, rest) = reply.elements()?.split_first()?;
        match (Role::parse(kind.text()?)?, rest) {
            (role @ Role::Primary, _) => Some(Self { role, primary: None, link_up: false }),
            (role @ Role::Replica, [host, Reply::Int(port), state, ..]) => Some(Self {
                role,
                primary: host.text().zip(u16::try_from(*port).ok()),
                link_up: state.text() == Some("connected"),
            }),
            (Role::Replica, _) => None,
        }
    }
}
