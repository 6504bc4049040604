//! A user: whether it is enabled, its passwords and its permissions.

use super::password::Digest;
use super::rule::RuleError;
use super::selector::Selector;
use crate::protocol::identity::Identity;

/// Settings that influence how rules are applied.
#[derive(Clone, Copy, Debug)]
pub(super) struct RuleOptions {
    /// The product whose commands exist in rules.
    pub(super) identity: Identity,
    /// `acl-pubsub-default allchannels`: new users can use every channel.
    pub(super) all_channels: bool,
}

/// A user.
#[derive(Clone, Debug)]
pub(super) struct User {
    pub(super) enabled: bool,
    pub(super) nopass: bool,
    /// Has no effect in this daemon and is only kept for the file. `None` until a rule sets the flag.
    sanitize: Option<bool>,
    passwords: Vec<Digest>,
    root: Selector,
    /// Additional selectors, in parentheses. One selector must allow the whole request.
    selectors: Vec<Selector>,
}

impl User {
    /// A new user of `ACL SETUSER`: disabled, without passwords and permissions.
    pub(super) fn new(options: RuleOptions) -> Self {
        Self {
            enabled: false,
            nopass: false,
            sanitize: None,
            passwords: Vec::new(),
            root: Selector::new(options.all_channels),
            selectors: Vec::new(),
        }
    }

    /// The user `default`, if the configuration doesn't change it.
    pub(super) fn unlimited() -> Self {
        Self {
            enabled: true,
            nopass: true,
            sanitize: None,
            passwords: Vec::new(),
            root: Selector::unlimited(),
            selectors: Vec::new(),
        }
    }

    /// Applies one rule.
    pub(super) fn apply(&mut self, rule: &[u8], options: RuleOptions) -> Result<(), RuleError> {
        let is = |word: &str| rule.eq_ignore_ascii_case(word.as_bytes());
        if rule.is_empty() {
        } else if is("on") {
            self.enabled = true;
        } else if is("off") {
            self.enabled = false;
        } else if is("nopass") {
            self.nopass = true;
            self.passwords.clear();
        } else if is("resetpass") {
            self.nopass = false;
            self.passwords.clear();
        } else if is("sanitize-payload") {
            self.sanitize = Some(true);
        } else if is("skip-sanitize-payload") {
            self.sanitize = Some(false);
        } else if is("clearselectors") {
            self.selectors.clear();
        } else if is("reset") {
            *self = Self { sanitize: Some(true), ..Self::new(options) };
        } else {
            match rule {
                [b'>', password @ ..] => self.add_password(Digest::of(password)),
                [b'#', hex @ ..] => self.add_password(Digest::parse(hex).ok_or(RuleError::BadHash)?),
                [b'<', password @ ..] => self.remove_password(&Digest::of(password))?,
                [b'!', hex @ ..] => self.remove_password(&Digest::parse(hex).ok_or(RuleError::BadHash)?)?,
                [b'(', inner @ .., b')'] => {
                    let mut selector = Selector::new(options.all_channels);
                    for word in inner.split(|byte| *byte == b' ').filter(|word| !word.is_empty()) {
                        selector.apply(word, options.identity)?;
                    }
                    self.selectors.push(selector);
                }
                _ => self.root.apply(rule, options.identity)?,
            }
        }
        Ok(())
    }

    /// Adds a password, and removes `nopass`.
    pub(super) fn add_password(&mut self, digest: Digest) {
        self.nopass = false;
        if !self.passwords.iter().any(|known| known.same(&digest)) {
            self.passwords.push(digest);
        }
    }

    fn remove_password(&mut self, digest: &Digest) -> Result<(), RuleError> {
        let at =
            self.passwords.iter().position(|known| known.same(digest)).ok_or(RuleError::NoSuchPassword)?;
        self.passwords.remove(at);
        Ok(())
    }

    /// Whether the user is enabled and has this password. All passwords are compared, so that the duration
    /// doesn't reveal which one matches.
    pub(super) fn accepts(&self, password: &[u8]) -> bool {
        let digest = Digest::of(password);
        let known = self.passwords.iter().fold(false, |seen, known| seen | known.same(&digest));
        self.enabled && (self.nopass || known)
    }

    /// All selectors, beginning with the root selector.
    pub(super) fn all_selectors(&self) -> impl Iterator<Item = &Selector> {
        std::iter::once(&self.root).chain(&self.selectors)
    }

    /// The selector outside of parentheses.
    pub(super) const fn root(&self) -> &Selector {
        &self.root
    }

    /// The selectors in parentheses.
    pub(super) fn selectors(&self) -> &[Selector] {
        &self.selectors
    }

    /// The names of the flags that are set.
    pub(super) fn flags(&self) -> impl Iterator<Item = &'static str> {
        [
            Some(if self.enabled { "on" } else { "off" }),
            self.nopass.then_some("nopass"),
            self.sanitize.map(|yes| if yes { "sanitize-payload" } else { "skip-sanitize-payload" }),
        ]
        .into_iter()
        .flatten()
    }

    /// The digests of the passwords, in the order in which they were added.
    pub(super) fn passwords(&self) -> &[Digest] {
        &self.passwords
    }

    /// All rules of this user, separated by blanks.
    pub(super) fn describe(&self, identity: Identity) -> Vec<u8> {
        let mut out = Vec::new();
        for flag in self.flags() {
            out.extend(flag.bytes());
            out.push(b' ');
        }
        for digest in &self.passwords {
            out.extend(format!("#{digest} ").into_bytes());
        }
        self.root.describe(&mut out, identity);
        for selector in &self.selectors {
            out.extend(b" (");
            selector.describe(&mut out, identity);
            out.push(b')');
        }
        out
    }
}
