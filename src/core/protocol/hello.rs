//! Sentinel's hello message, by which a daemon announces itself and the primary that it knows.

use super::resp::Reply;

/// Epochs from this value on are refused. No real fleet reaches it, and the highest possible epoch would
/// prevent all further elections. The configuration file can't hold higher ones either.
pub const ABSURD_EPOCH: u64 = u64::MAX / 2;

/// The channel on data nodes. Daemons accept PUBLISH only for this channel.
#[doc(hidden)]
pub const CHANNEL: &str = "__sentinel__:hello";

/// Maximum length of a hello. Real hellos are shorter, even with vedette's signature.
const LONGEST: usize = 1500;

/// The eight fields.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Hello<'a> {
    pub host: &'a str,
    pub port: u16,
    pub run_id: &'a str,
    pub epoch: u64,
    pub group: &'a str,
    pub primary_host: &'a str,
    pub primary_port: u16,
    pub config_epoch: u64,
}

impl<'a> Hello<'a> {
    /// `None` unless the text has eight well-formed fields.
    pub fn parse(text: &'a str) -> Option<Self> {
        if text.len() > LONGEST {
            return None;
        }
        let fields: Vec<&str> = text.split(',').collect();
        let [host, port, run_id, current_epoch, group, primary_host, primary_port, config_epoch] = fields[..]
        else {
            return None;
        };
        let epoch = |text: &str| text.parse().ok().filter(|epoch| *epoch < ABSURD_EPOCH);
        Some(Self {
            host,
            port: port.parse().ok()?,
            run_id: Some(run_id).filter(|id| is_run_id(id))?,
            epoch: epoch(current_epoch)?,
            group,
            primary_host,
            primary_port: primary_port.parse().ok()?,
            config_epoch: epoch(config_epoch)?,
        })
    }
}

/// The payload, if `reply` is a message on [`CHANNEL`].
#[doc(hidden)]
pub fn message(reply: &Reply) -> Option<&str> {
    match reply.elements()? {
        [kind, channel, payload] if kind.text() == Some("message") && channel.text() == Some(CHANNEL) => {
            payload.text()
        }
        _ => None,
    }
}

/// Whether a text can be a daemon's id. Ids must be short and contain no blanks, because events and the
/// configuration file contain them as one word.
#[doc(hidden)]
pub fn is_run_id(text: &str) -> bool {
    (1..=64).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hello_has_exactly_eight_fields() {
        let text = "10.0.0.1,26379,abc,7,mymaster,::1,6379,6";
        let hello = Hello::parse(text).unwrap();
        assert_eq!((hello.host, hello.port, hello.run_id, hello.epoch), ("10.0.0.1", 26379, "abc", 7));
        assert_eq!(
            (hello.group, hello.primary_host, hello.primary_port, hello.config_epoch),
            ("mymaster", "::1", 6379, 6)
        );
        for bad in [
            "",
            "a,1,b,2,c,d,3",
            "a,1,b,2,c,d,3,4,5",
            "a,x,b,2,c,d,3,4",
            "a,1,b,-2,c,d,3,4",
            "a,99999,b,2,c,d,3,4",
            "a,1,b b,2,c,d,3,4",
            "a,1,b\nb,2,c,d,3,4",
            "a,1,\u{e9},2,c,d,3,4",
        ] {
            assert_eq!(Hello::parse(bad), None, "{bad}");
        }
    }
}
