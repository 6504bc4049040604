//! Errors in ACL rules, and the first step of parsing them.

/// Why a rule is refused. The texts are Sentinel's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    /// There is no such rule.
    #[error("Syntax error")]
    Syntax,
    /// The rule contains an unknown command or category.
    #[error("Unknown command or category name in ACL")]
    UnknownCommand,
    /// `+container|subcommand|argument`.
    #[error("Allowing first-arg of a subcommand is not supported")]
    FirstArgOfSubcommand,
    /// A key pattern after "all keys".
    #[error(
        "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try \
         'resetkeys' to start with an empty list of patterns"
    )]
    AfterAllKeys,
    /// A channel pattern after "all channels".
    #[error(
        "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. \
         Try 'resetchannels' to start with an empty list of channels"
    )]
    AfterAllChannels,
    /// The user doesn't have the password that the rule removes.
    #[error("The password you are trying to remove from the user does not exist")]
    NoSuchPassword,
    /// The hash of a password is not a SHA-256 in lower-case hexadecimal digits.
    #[error(
        "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters"
    )]
    BadHash,
}

/// Joins the words of each selector, because `(+ping ~a)` arrives as several words.
///
/// # Errors
/// The first word of a selector without a closing parenthesis.
pub(super) fn merge<'a>(words: impl IntoIterator<Item = &'a [u8]>) -> Result<Vec<Vec<u8>>, Vec<u8>> {
    let mut merged = Vec::new();
    // The present selector if it is incomplete, and its first word.
    let mut open: Option<(Vec<u8>, &[u8])> = None;
    for word in words {
        let (text, first) = match open.take() {
            Some((mut text, first)) => {
                text.push(b' ');
                text.extend(word);
                (text, first)
            }
            None => (word.to_vec(), word),
        };
        if text.starts_with(b"(") && !word.ends_with(b")") {
            open = Some((text, first));
        } else {
            merged.push(text);
        }
    }
    match open {
        Some((_, first)) => Err(first.to_vec()),
        None => Ok(merged),
    }
}

/// Checks a name or a pattern. Rules are stored as words in a line, so they can't contain blanks and control
/// characters.
pub(super) fn check_text(text: &[u8]) -> Result<(), RuleError> {
    if text.iter().any(|byte| byte.is_ascii_control() || *byte == b' ') {
        Err(RuleError::Syntax)
    } else {
        Ok(())
    }
}

/// A word for an error text. Redis formats it in C, where it ends at a zero byte.
pub(super) fn shown(word: &[u8]) -> String {
    let end = word.iter().position(|byte| *byte == 0).unwrap_or(word.len());
    String::from_utf8_lossy(&word[..end]).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merged(words: &[&str]) -> Result<Vec<String>, String> {
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
        match merge(words.iter().map(|word| word.as_bytes())) {
            Ok(rules) => Ok(rules.into_iter().map(text).collect()),
            Err(open) => Err(text(open)),
        }
    }

    #[test]
    fn the_words_of_a_selector_are_joined() {
        assert_eq!(merged(&["on", "(+ping", "~a)", "off"]).unwrap(), ["on", "(+ping ~a)", "off"]);
        assert_eq!(merged(&["(+ping)", "()"]).unwrap(), ["(+ping)", "()"]);
        assert_eq!(merged(&["+ping)"]).unwrap(), ["+ping)"]);
        assert_eq!(merged(&["", "on"]).unwrap(), ["", "on"]);
    }

    #[test]
    fn an_incomplete_selector_is_refused() {
        assert_eq!(merged(&["on", "(+ping", "~a"]).unwrap_err(), "(+ping");
        assert_eq!(merged(&["(+ping) "]).unwrap_err(), "(+ping) ");
    }
}
