//! A RESP value: a reply to a client, or one from a data node or another daemon.

use std::borrow::Cow;

use bytes::Bytes;

/// A RESP value. Variants whose encoding differs between RESP2 and RESP3 describe both.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// `+text`. Must not contain CR or LF.
    Simple(Cow<'static, str>),
    /// `-text`, beginning with the error code (`ERR ...`). Must not contain CR or LF.
    Error(Cow<'static, str>),
    /// `:n`.
    Int(i64),
    /// `$n`, followed by the bytes.
    Bulk(Bytes),
    /// A missing bulk string: `$-1`, or `_` in RESP3.
    Nil,
    /// A missing array: `*-1`, or `_` in RESP3.
    NilArray,
    /// `*n`.
    Array(Vec<Self>),
    /// `%n` in RESP3. In RESP2 an array that alternates keys and values.
    Map(Vec<(Self, Self)>),
    /// `~n` in RESP3, `*n` in RESP2.
    Set(Vec<Self>),
    /// `>n` in RESP3, `*n` in RESP2: a message that isn't the reply to a request.
    Push(Vec<Self>),
    /// `,x` in RESP3, a bulk string with the same digits in RESP2.
    Double(f64),
    /// `=n` with the format `txt` in RESP3, a bulk string in RESP2: human-readable text.
    Verbatim(Bytes),
}

impl Reply {
    /// `+OK`.
    pub const OK: Self = Self::Simple(Cow::Borrowed("OK"));

    /// Sentinel's reply to a command about a group that it doesn't monitor.
    pub const NO_SUCH_GROUP: Self = Self::err("ERR No such master with that name");

    /// A bulk string.
    #[must_use]
    pub fn bulk(text: impl Into<Bytes>) -> Self {
        Self::Bulk(text.into())
    }

    /// A number as a bulk string. Sentinel's fields are bulk strings, even numbers.
    #[must_use]
    pub fn number(value: impl std::fmt::Display) -> Self {
        Self::Bulk(Bytes::from(value.to_string()))
    }

    /// An error with a fixed text.
    #[must_use]
    pub const fn err(text: &'static str) -> Self {
        Self::Error(Cow::Borrowed(text))
    }

    /// An error with a computed text. CR and LF are replaced by blanks, because they would end the reply.
    #[must_use]
    pub fn error(text: impl Into<String>) -> Self {
        let text: String = text.into();
        Self::Error(Cow::Owned(if text.contains(['\r', '\n']) {
            text.replace(['\r', '\n'], " ")
        } else {
            text
        }))
    }

    /// The text of a simple string, error or bulk string, if it is UTF-8.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        match self {
            Self::Simple(text) | Self::Error(text) => Some(text),
            Self::Bulk(bytes) | Self::Verbatim(bytes) => std::str::from_utf8(bytes).ok(),
            Self::Int(_)
            | Self::Nil
            | Self::NilArray
            | Self::Array(_)
            | Self::Map(_)
            | Self::Set(_)
            | Self::Push(_)
            | Self::Double(_) => None,
        }
    }

    /// The text of the field `name` in a map, or in the array of names and values that RESP2 uses for maps.
    #[must_use]
    pub fn field(&self, name: &str) -> Option<&str> {
        if let Self::Map(rows) = self {
            return rows.iter().find(|(key, _)| key.text() == Some(name))?.1.text();
        }
        self.elements()?.chunks_exact(2).find(|pair| pair[0].text() == Some(name))?[1].text()
    }

    /// The elements of an array, set or push.
    #[must_use]
    pub fn elements(&self) -> Option<&[Self]> {
        match self {
            Self::Array(items) | Self::Set(items) | Self::Push(items) => Some(items),
            Self::Simple(_)
            | Self::Error(_)
            | Self::Int(_)
            | Self::Bulk(_)
            | Self::Nil
            | Self::NilArray
            | Self::Map(_)
            | Self::Double(_)
            | Self::Verbatim(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_found_in_a_map_and_in_a_flat_list() {
        let pairs = [("ip", "10.0.0.1"), ("flags", "ip")]
            .map(|(name, value)| (Reply::bulk(name), Reply::bulk(value)));
        let flat = pairs.iter().flat_map(|(name, value)| [name.clone(), value.clone()]).collect();
        for reply in [Reply::Array(flat), Reply::Map(pairs.to_vec())] {
            assert_eq!(reply.field("flags"), Some("ip"), "{reply:?}");
            assert_eq!(reply.field("ip"), Some("10.0.0.1"), "{reply:?}");
            assert_eq!(reply.field("10.0.0.1"), None, "{reply:?}");
        }
        assert_eq!(Reply::OK.field("ip"), None);
    }
}
