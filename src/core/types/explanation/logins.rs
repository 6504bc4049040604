//! Finds out whether a data node would accept the logins of the other nodes as its replicas.
//!
//! An open connection proves nothing: it outlives a change of the password, and each node has its own users. So the
//! node is asked. AUTH answers for the asker's own login, and ACL GETUSER for the others.

use std::collections::{BTreeMap, BTreeSet};

use sha2::{Digest as _, Sha256};

use crate::protocol::hex::hex;
use crate::protocol::resp::Reply;

/// From this version on a server has users, and a failed AUTH doesn't end the login of its connection.
pub(super) const HAS_USERS: (u32, u32) = (6, 0);
/// Most different logins that a node is asked about.
const MOST_LOGINS: usize = 4;
/// What a replica must be allowed to send, as arguments of ACL DRYRUN.
const REPLICA_COMMANDS: [[&str; 3]; 2] = [["PSYNC", "?", "-1"], ["REPLCONF", "ACK", "0"]];

/// The SHA-256 of a password, as ACL GETUSER shows it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Digest(String);

impl Digest {
    pub(super) fn of(password: &str) -> Self {
        Self(hex(&Sha256::digest(password.as_bytes())))
    }

    pub(super) fn hex(&self) -> &str {
        &self.0
    }

    pub(super) fn is_of_no_password(&self) -> bool {
        *self == Self::of("")
    }
}

impl std::fmt::Debug for Digest {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Digest").finish_non_exhaustive()
    }
}

/// What a replica logs in with.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[doc(hidden)]
pub struct SentLogin {
    /// Empty if AUTH names no user. Unlike `default`, that fails at a node without a password.
    pub(super) user: String,
    pub(super) password: Digest,
}

/// The name of the user in a login. An empty `masteruser` means the default user.
pub(super) const fn account(user: &str) -> &str {
    if user.is_empty() { "default" } else { user }
}

/// Who asks a node.
#[derive(Default)]
#[doc(hidden)]
pub struct Asker {
    /// Its user on the node. Empty for the default user.
    pub user: String,
    pub passwords: Vec<String>,
    /// Whether it sends ACL commands also about a login that can be judged without them.
    pub is_thorough: bool,
}

impl Asker {
    fn password_of(&self, login: &SentLogin) -> Option<&String> {
        let is_own = account(&self.user) == account(&login.user) && !login.password.is_of_no_password();
        self.passwords.iter().find(|password| is_own && Digest::of(password) == login.password)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Topic {
    Auth,
    User,
    Right([&'static str; 3]),
}

/// One request about one login. It changes nothing on the node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[doc(hidden)]
pub struct LoginQuestion {
    login: SentLogin,
    topic: Topic,
}

impl LoginQuestion {
    /// The request. That for AUTH contains the asker's password.
    pub fn words<'a>(&'a self, asker: &'a Asker) -> Vec<&'a str> {
        let user = self.login.user.as_str();
        match self.topic {
            Topic::Auth => {
                let password = asker.password_of(&self.login).map_or("", String::as_str);
                if user.is_empty() { vec!["AUTH", password] } else { vec!["AUTH", user, password] }
            }
            Topic::User => vec!["ACL", "GETUSER", account(user)],
            Topic::Right(command) => ["ACL", "DRYRUN", account(user)].into_iter().chain(command).collect(),
        }
    }

    /// Whether the reply is in favor of the login. `None` if the reply proves nothing.
    fn judge(&self, reply: &Reply) -> Option<bool> {
        match (self.topic, reply) {
            // The second error comes from a node without a password.
            (Topic::Auth, Reply::Error(text)) => {
                (text.starts_with("WRONGPASS") || text.starts_with("ERR AUTH")).then_some(false)
            }
            (Topic::User | Topic::Right(_), Reply::Error(_)) => None,
            (Topic::Auth | Topic::Right(_), _) => Some(reply.text() == Some("OK")),
            (Topic::User, Reply::Nil | Reply::NilArray) => Some(false),
            (Topic::User, _) => self.fits_user(reply),
        }
    }

    fn fits_user(&self, user: &Reply) -> Option<bool> {
        let lists = |name: &str, word: &str| {
            let pair = user.elements()?.chunks_exact(2).find(|pair| pair[0].text() == Some(name))?;
            Some(pair[1].elements()?.iter().any(|item| item.text() == Some(word)))
        };
        let SentLogin { user, password } = &self.login;
        let fits = if lists("flags", "nopass")? {
            password.is_of_no_password() || !user.is_empty()
        } else {
            !password.is_of_no_password() && lists("passwords", password.hex())?
        };
        Some(fits && lists("flags", "on")?)
    }
}

/// A node's last answers.
#[derive(Clone, Debug, Default)]
#[doc(hidden)]
pub struct LoginAnswers(BTreeMap<LoginQuestion, Option<bool>>);

impl LoginAnswers {
    /// What to ask now. Answers to other questions are forgotten. `required` is the node's `requirepass`.
    pub(super) fn questions(
        &mut self,
        logins: &BTreeSet<SentLogin>,
        required: &Digest,
        asker: &Asker,
    ) -> Vec<LoginQuestion> {
        let mut all = Vec::new();
        for login in logins.iter().take(MOST_LOGINS) {
            let about = |topic| LoginQuestion { login: login.clone(), topic };
            let is_own = asker.password_of(login).is_some();
            if is_own {
                all.push(about(Topic::Auth));
            }
            let is_required = login.password == *required && account(&login.user) == "default";
            let follows_from_setting =
                !required.is_of_no_password() && (is_required || login.password.is_of_no_password());
            if asker.is_thorough || !(is_own || follows_from_setting) {
                all.push(about(Topic::User));
                // Each refused command is an entry in the node's ACL LOG, so one comes first.
                if self.0.get(&about(Topic::User)) == Some(&Some(true)) {
                    all.extend(REPLICA_COMMANDS.map(|command| about(Topic::Right(command))));
                }
            }
        }
        self.0.retain(|question, _| all.contains(question));
        all
    }

    /// Takes a reply. Returns whether further questions follow from it.
    pub fn note(&mut self, question: &LoginQuestion, reply: &Reply) -> bool {
        let answer = question.judge(reply);
        let before = self.0.insert(question.clone(), answer).flatten();
        question.topic == Topic::User && answer == Some(true) && before != answer
    }

    /// Whether the node has refused to show a user.
    pub fn has_refusal(&self) -> bool {
        self.0.iter().any(|(question, answer)| question.topic == Topic::User && answer.is_none())
    }

    /// The logins with a certain result, and whether the node accepts each.
    pub(super) fn results(&self) -> BTreeMap<&SentLogin, bool> {
        let mut results = BTreeMap::new();
        for (LoginQuestion { login, topic }, answer) in &self.0 {
            let has_rights_answer = |command| {
                self.0.contains_key(&LoginQuestion { login: login.clone(), topic: Topic::Right(command) })
            };
            let is_proof = match topic {
                Topic::Auth => true,
                Topic::User => REPLICA_COMMANDS.into_iter().all(has_rights_answer),
                Topic::Right(_) => false,
            };
            if let Some(is_accepted) = *answer
                && (is_proof || !is_accepted)
            {
                *results.entry(login).or_insert(true) &= is_accepted;
            }
        }
        results
    }
}
