//! Errors in the ACL configuration that prevent the start.

/// Why the daemon can't start with its ACL configuration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AclError {
    /// A `user` line contains an invalid rule.
    #[error("Error loading ACL rule '{rule}' for the user named '{user}': {reason}")]
    Rule {
        /// The user.
        user: String,
        /// The rule. If it contains a password, only its first character.
        rule: String,
        /// The reason.
        reason: String,
    },
    /// The user's name in a `user` line contains a blank or a control character.
    #[error("Spaces not allowed in ACL usernames")]
    Name,
    /// The configuration contains both `user` lines and `aclfile`.
    #[error(
        "Configuring Redis with users defined in redis.conf and at the same setting an ACL file path is invalid. This \
         setup is very likely to lead to configuration errors and security holes, please define either an ACL file or \
         declare users directly in your redis.conf, but not both."
    )]
    Both,
    /// The ACL file can't be loaded.
    #[error("Aborting Redis startup because of ACL errors: {0}")]
    File(String),
}

impl AclError {
    /// The log lines that Sentinel writes before it exits.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let mut lines = vec![self.to_string()];
        if matches!(self, Self::Rule { .. } | Self::Name) {
            lines.push("Critical error while loading ACLs. Exiting.".to_owned());
        }
        lines
    }
}
