//! Finds the ends of a server's replies, in RESP2 and RESP3, without holding them.

/// Enough for the code of an error, the kind of a message, a cursor, and the id of a stream's entry.
const HEAD: usize = 64;

#[derive(Debug)]
pub(super) struct Unreadable;

/// The reply that is being read, or that has just ended.
#[derive(Clone, Debug)]
pub(super) struct Scanner {
    /// The values that the reply still lacks. Nesting needs no stack: each array adds its elements.
    missing: u64,
    /// The bytes that the present string still lacks.
    payload: u64,
    /// The type of the line that is being read.
    line: Option<u8>,
    /// The number in the last line that had one. `None`: it is negative.
    number: Option<u64>,
    head: [u8; HEAD],
    head_len: usize,
}

impl Default for Scanner {
    fn default() -> Self {
        Self { missing: 0, payload: 0, line: None, number: None, head: [0; HEAD], head_len: 0 }
    }
}

impl Scanner {
    pub(super) const fn is_between_replies(&self) -> bool {
        self.missing == 0
    }

    /// Reads to the end of a reply, or of `input`. Returns the number of bytes.
    pub(super) fn advance(&mut self, input: &[u8]) -> Result<usize, Unreadable> {
        if self.missing == 0 {
            (self.missing, self.head_len) = (1, 0);
        }
        let mut at = 0;
        while at < input.len() && self.missing > 0 {
            if self.payload > 0 {
                let taken = usize::try_from(self.payload).unwrap_or(usize::MAX).min(input.len() - at);
                (self.payload, at) = (self.payload - taken as u64, at + taken);
                self.missing -= u64::from(self.payload == 0);
            } else if let Some(kind) = self.line {
                at += self.read_line(kind, &input[at..])?;
            } else if input[at] == b'>' && self.head_len + at > 0 {
                // Before Redis 7.2 a message can interrupt the reply to EXEC.
                return Err(Unreadable);
            } else {
                (self.line, self.number, at) = (Some(input[at]), Some(0), at + 1);
            }
        }
        let kept = at.min(HEAD - self.head_len);
        self.head[self.head_len..][..kept].copy_from_slice(&input[..kept]);
        self.head_len += kept;
        Ok(at)
    }

    fn read_line(&mut self, kind: u8, input: &[u8]) -> Result<usize, Unreadable> {
        let is_text = matches!(kind, b'+' | b'-' | b'_' | b',' | b'#' | b'(');
        for (at, byte) in input.iter().enumerate() {
            match byte {
                b'\n' => return self.end_line(kind, is_text).map(|()| at + 1),
                _ if is_text => {}
                b'0'..=b'9' => {
                    self.number =
                        self.number.map(|n| n.saturating_mul(10).saturating_add((byte - b'0').into()));
                }
                b'-' => self.number = None,
                b'\r' => {}
                _ => return Err(Unreadable),
            }
        }
        Ok(input.len())
    }

    fn end_line(&mut self, kind: u8, is_text: bool) -> Result<(), Unreadable> {
        self.line = None;
        let further = match (kind, self.number) {
            _ if is_text => 0,
            (b':', _) | (b'$' | b'*', None) => 0,
            (b'$' | b'!' | b'=', Some(size)) => {
                self.payload = size.saturating_add(2);
                1
            }
            (b'*' | b'~' | b'>', Some(count)) => count,
            (b'%', Some(pairs)) => pairs.saturating_mul(2),
            // Attributes precede their value.
            (b'|', Some(pairs)) => pairs.saturating_mul(2).saturating_add(1),
            _ => return Err(Unreadable),
        };
        self.missing = (self.missing - 1).saturating_add(further);
        Ok(())
    }

    /// The reply's first bytes.
    pub(super) fn head(&self) -> &[u8] {
        &self.head[..self.head_len]
    }

    /// Whether [`Self::head`] has all that it will get.
    pub(super) const fn has_head(&self) -> bool {
        self.head_len == HEAD || self.missing == 0
    }

    /// A whole line of the head, counted from 0.
    pub(super) fn line(&self, index: usize) -> Option<&[u8]> {
        self.head().split_inclusive(|byte| *byte == b'\n').nth(index)?.strip_suffix(b"\r\n")
    }

    pub(super) fn starts_with(&self, start: &[u8]) -> bool {
        self.head().starts_with(start)
    }

    pub(super) const fn is_error(&self) -> bool {
        matches!(self.head[0], b'-' | b'!')
    }

    pub(super) const fn is_push(&self) -> bool {
        self.head[0] == b'>'
    }

    /// The first word of an error, such as WRONGPASS. The rest may repeat a password.
    pub(super) fn error_code(&self) -> String {
        let code = self.head().iter().skip(1).take_while(|byte| byte.is_ascii_uppercase());
        code.map(|byte| char::from(*byte)).collect()
    }

    /// The first element of an array or a push, if it is a short string.
    pub(super) fn first_word(&self) -> &[u8] {
        self.line(2).unwrap_or_default()
    }

    /// The last element, if it is an integer.
    pub(super) fn last_number(&self) -> u64 {
        self.number.unwrap_or(0)
    }
}
