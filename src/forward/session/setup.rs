//! The settings of a connection that are repeated at the next server. They contain a password, so they have no `Debug`.

use bytes::Bytes;

use super::requests::number;
use crate::types::text::cut;

/// In the order in which they are repeated: the others need the login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Setting {
    Auth,
    Hello,
    Database,
    Name,
    NoEvict,
    NoTouch,
    Tracking,
    Library,
    LibraryVersion,
}

/// The libraries that are tested to empty their cache when the server invalidates all keys. That of Lettuce fails.
/// valkey-go calls itself "valkey".
const EMPTY_THEIR_CACHE: [&[u8]; 4] = [b"redis-py", b"node-redis", b"valkey", b"rueidis"];
/// Longer names are cut in the log.
const LONGEST_SHOWN: usize = 48;

#[derive(Clone, Default)]
pub(super) struct Setup {
    /// The last accepted command for each [`Setting`]. It is empty if there was none.
    accepted: [Vec<Bytes>; 9],
    /// The library's name from a refused CLIENT SETINFO. Servers before Redis 7.2 don't know that command.
    pub(super) refused_library: Option<Bytes>,
}

impl Setup {
    /// Returns false if repeating the commands would not give the same state.
    pub(super) fn accept(&mut self, setting: Setting, mut words: Vec<Bytes>) -> bool {
        if setting == Setting::Hello {
            self.accept_hello(&words);
            return true;
        }
        if setting == Setting::Tracking && words.get(2).is_some_and(|word| word.eq_ignore_ascii_case(b"off"))
        {
            words.clear();
        }
        // The prefixes of two CLIENT TRACKING ON add up.
        let adds_up = setting == Setting::Tracking && self.is_tracking() && !words.is_empty();
        let before = std::mem::replace(&mut self.accepted[setting as usize], words);
        !adds_up || before == self.accepted[setting as usize]
    }

    fn accept_hello(&mut self, words: &[Bytes]) {
        let Some((start, mut options)) = words.split_at_checked(2) else { return };
        // The name stays in HELLO, because the user may lack the right for CLIENT SETNAME.
        let mut name = self.accepted[Setting::Hello as usize].get(2..).unwrap_or_default().to_vec();
        loop {
            options = match options {
                [option, _, _, rest @ ..] if option.eq_ignore_ascii_case(b"auth") => {
                    self.accepted[Setting::Auth as usize] = options[..3].to_vec();
                    rest
                }
                [_, _, rest @ ..] => {
                    name = options[..2].to_vec();
                    self.accepted[Setting::Name as usize].clear();
                    rest
                }
                _ => break,
            };
        }
        self.accepted[Setting::Hello as usize] = [start, &name].concat();
    }

    /// After RESET, which keeps the library's name and version.
    pub(super) fn reset(&mut self) {
        self.accepted[..Setting::Library as usize].fill(Vec::new());
    }

    pub(super) fn is_resp3(&self) -> bool {
        self.accepted[Setting::Hello as usize].get(1).is_some_and(|version| version == "3")
    }

    pub(super) const fn is_tracking(&self) -> bool {
        !self.accepted[Setting::Tracking as usize].is_empty()
    }

    /// The id after REDIRECT would be that of another client at the next server.
    pub(super) fn can_repeat_tracking(&self) -> bool {
        !self.is_tracking()
            || self.is_resp3()
                && redirect_target(&self.accepted[Setting::Tracking as usize]).is_none()
                && EMPTY_THEIR_CACHE.contains(&self.library())
    }

    /// The connection's name and its library in printable ASCII, as in `name=shop lib-name=redis-py`.
    pub(super) fn description(&self) -> String {
        let name =
            self.accepted[Setting::Name as usize].get(2).or(self.accepted[Setting::Hello as usize].get(3));
        let fields = [("name", name), ("lib-name", self.full_library())];
        let known = fields.into_iter().filter_map(|(field, value)| {
            Some(format!("{field}={}", cut(&value?.escape_ascii().to_string(), LONGEST_SHOWN)))
        });
        known.collect::<Vec<_>>().join(" ")
    }

    fn full_library(&self) -> Option<&Bytes> {
        self.accepted[Setting::Library as usize].get(3).or(self.refused_library.as_ref())
    }

    /// Its name, without those of the programs that use it.
    pub(super) fn library(&self) -> &[u8] {
        let name = self.full_library();
        name.and_then(|name| name.split(|byte| *byte == b'(').next()).unwrap_or_default()
    }

    /// Each with whether it turns tracking on.
    pub(super) fn commands(&self) -> impl Iterator<Item = (&[Bytes], bool)> {
        let all = self.accepted.iter().enumerate().filter(|(_, words)| !words.is_empty());
        all.map(|(index, words)| (words.as_slice(), index == Setting::Tracking as usize))
    }
}

/// The id after REDIRECT in the words of CLIENT TRACKING.
pub(super) fn redirect_target(words: &[Bytes]) -> Option<u64> {
    words
        .windows(2)
        .filter(|pair| pair[0].eq_ignore_ascii_case(b"redirect"))
        .find_map(|pair| number(&pair[1]))
}
