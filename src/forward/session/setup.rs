//! The settings of a connection that are repeated at the next server. They contain a password, so they have no `Debug`.

use bytes::Bytes;

/// In the order in which they are repeated: the others need the login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Setting {
    Auth,
    Hello,
    Database,
    Name,
    Library,
    LibraryVersion,
}

/// The last accepted command for each [`Setting`]. It is empty if there was none.
#[derive(Default)]
pub(super) struct Setup([Vec<Bytes>; 6]);

impl Setup {
    pub(super) fn accept(&mut self, setting: Setting, words: Vec<Bytes>) {
        if setting != Setting::Hello {
            self.0[setting as usize] = words;
            return;
        }
        let Some((start, mut options)) = words.split_at_checked(2) else { return };
        // The name stays in HELLO, because the user may lack the right for CLIENT SETNAME.
        let mut name = self.0[Setting::Hello as usize].get(2..).unwrap_or_default().to_vec();
        loop {
            options = match options {
                [option, _, _, rest @ ..] if option.eq_ignore_ascii_case(b"auth") => {
                    self.0[Setting::Auth as usize] = options[..3].to_vec();
                    rest
                }
                [_, _, rest @ ..] => {
                    name = options[..2].to_vec();
                    self.0[Setting::Name as usize].clear();
                    rest
                }
                _ => break,
            };
        }
        self.0[Setting::Hello as usize] = [start, &name].concat();
    }

    /// After RESET, which keeps the library's name and version.
    pub(super) fn reset(&mut self) {
        self.0[..Setting::Library as usize].fill(Vec::new());
    }

    pub(super) fn is_resp3(&self) -> bool {
        self.0[Setting::Hello as usize].get(1).is_some_and(|version| version == "3")
    }

    pub(super) fn commands(&self) -> impl Iterator<Item = &[Bytes]> {
        self.0.iter().filter(|words| !words.is_empty()).map(Vec::as_slice)
    }
}
