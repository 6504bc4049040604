//! Small rules for texts that several folders need.

use std::fmt::Display;

/// `host:port`, `[v6]:port`.
#[must_use]
pub fn with_port(host: &str, port: impl Display) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Whether a text can only be a host: `localhost`, or an IP address with or without brackets.
#[doc(hidden)]
#[must_use]
pub fn is_host_literal(text: &str) -> bool {
    text == "localhost" || text.trim_matches(['[', ']']).parse::<std::net::IpAddr>().is_ok()
}

/// The first `most` bytes of a text, or a little less, so that no character is cut in two.
#[must_use]
pub fn cut(text: &str, most: usize) -> &str {
    let end = (0..=text.len().min(most)).rev().find(|&end| text.is_char_boundary(end));
    &text[..end.unwrap_or_default()]
}
