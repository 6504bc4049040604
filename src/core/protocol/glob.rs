//! Redis's glob patterns over bytes: `*`, `?`, `[abc]`, `[^abc]`, `[a-z]`, `\x`.
//!
//! Patterns come from clients, so the running time must be bounded. After a mismatch only the *last* star is
//! tried again. That is sufficient because every other element matches exactly one byte. At worst it takes
//! `pattern` times `text` steps.

/// Whether `pattern` matches the whole of `text`. `nocase` ignores the case of ASCII letters.
///
/// As in Redis, a class without `]` extends to the end of the pattern, the ends of a range can be swapped,
/// and a backslash at the end is literal.
#[must_use]
pub fn matches(pattern: &[u8], text: &[u8], nocase: bool) -> bool {
    let (mut p, mut t) = (0, 0);
    // Where to continue after a mismatch: the element after the last star, and the position in `text` to
    // match it with.
    let mut retry: Option<(usize, usize)> = None;
    loop {
        if pattern.get(p) == Some(&b'*') {
            p += 1;
            if p == pattern.len() {
                return true;
            }
            retry = Some((p, t));
            continue;
        }
        match text.get(t) {
            None => return p == pattern.len(),
            Some(&byte) => {
                if let Some(next) = step(pattern, p, byte, nocase) {
                    p = next;
                    t += 1;
                    continue;
                }
            }
        }
        match retry {
            None => return false,
            Some((element, at)) => {
                p = element;
                t = at + 1;
                retry = Some((element, t));
            }
        }
    }
}

/// The pattern that matches only this text.
#[must_use]
pub fn escape(text: &str) -> String {
    let mut pattern = String::with_capacity(text.len());
    for letter in text.chars() {
        if matches!(letter, '*' | '?' | '[' | '\\') {
            pattern.push('\\');
        }
        pattern.push(letter);
    }
    pattern
}

/// Matches one byte with the element at `p`, which is not a star. Returns the position of the next element.
fn step(pattern: &[u8], p: usize, byte: u8, nocase: bool) -> Option<usize> {
    match *pattern.get(p)? {
        b'?' => Some(p + 1),
        b'[' => class(pattern, p + 1, byte, nocase),
        b'\\' => match pattern.get(p + 1) {
            Some(&literal) => same(literal, byte, nocase).then_some(p + 2),
            None => same(b'\\', byte, nocase).then_some(p + 1),
        },
        literal => same(literal, byte, nocase).then_some(p + 1),
    }
}

/// Matches one byte with a class. `p` is the position after `[`.
fn class(pattern: &[u8], mut p: usize, byte: u8, nocase: bool) -> Option<usize> {
    let negated = pattern.get(p) == Some(&b'^');
    if negated {
        p += 1;
    }
    let mut hit = false;
    let end = loop {
        match pattern.get(p..).unwrap_or_default() {
            [] => break p,
            [b'\\', literal, ..] => {
                // Redis never ignores case after a backslash.
                hit |= *literal == byte;
                p += 2;
            }
            [b']', ..] => break p + 1,
            [from, b'-', to, ..] => {
                hit |= in_range(*from, *to, byte, nocase);
                p += 3;
            }
            [literal, ..] => {
                hit |= same(*literal, byte, nocase);
                p += 1;
            }
        }
    };
    (hit != negated).then_some(end)
}

fn in_range(from: u8, to: u8, byte: u8, nocase: bool) -> bool {
    let (from, to) = (from.min(to), from.max(to));
    if nocase {
        (from.to_ascii_lowercase()..=to.to_ascii_lowercase()).contains(&byte.to_ascii_lowercase())
    } else {
        (from..=to).contains(&byte)
    }
}

fn same(a: u8, b: u8, nocase: bool) -> bool {
    a == b || (nocase && a.eq_ignore_ascii_case(&b))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hit(pattern: &str, text: &str) -> bool {
        matches(pattern.as_bytes(), text.as_bytes(), false)
    }

    #[test]
    fn elements() {
        assert!(hit("*", "anything") && hit("*", "") && hit("**", "x") && hit("", ""));
        assert!(hit("h?llo", "hello") && !hit("h?llo", "hllo"));
        assert!(hit("h*llo", "heeeello") && hit("h*llo", "hllo") && !hit("h*llo", "hllo!"));
        assert!(hit("h[ae]llo", "hallo") && !hit("h[ae]llo", "hillo"));
        assert!(hit("h[^e]llo", "hallo") && !hit("h[^e]llo", "hello"));
        assert!(hit("h[a-b]llo", "hbllo") && hit("h[b-a]llo", "hallo") && !hit("h[a-b]llo", "hcllo"));
        assert!(hit(r"a\*b", "a*b") && !hit(r"a\*b", "axb"));
        assert!(hit("a*b*c", "a.b.b.c") && !hit("a*b*c", "a.b.b"));
        assert!(hit("*a", "aaaa") && hit("a**", "a") && !hit("a", "ab") && !hit("ab", "a"));
    }

    #[test]
    fn a_leading_minus_in_a_class_is_literal() {
        assert!(hit("[-+]sdown", "-sdown") && hit("[-+]sdown", "+sdown") && !hit("[-+]sdown", ",sdown"));
    }

    #[test]
    fn malformed_patterns_match_as_in_redis() {
        assert!(hit("[abc", "b") && !hit("[abc", "d") && !hit("[", "a") && hit("[^", "a"));
        assert!(hit("a\\", "a\\") && hit(r"[\]]", "]") && hit("[a-]", "_"));
        assert!(!hit("[]", "]") && hit("[^]", "x"));
    }

    #[test]
    fn nocase_ignores_case() {
        assert!(
            matches(b"ANNOUNCE-*", b"announce-ip", true) && !matches(b"ANNOUNCE-*", b"announce-ip", false)
        );
        assert!(
            matches(b"[A-C]x", b"bX", true)
                && matches(b"[abc]", b"B", true)
                && !matches(br"[\b]", b"B", true)
        );
    }

    #[test]
    fn many_stars_take_polynomial_time() {
        let pattern = "a*".repeat(2000) + "b";
        assert!(!hit(&pattern, &"a".repeat(4000)));
    }

    /// The textbook recursion: exponential, but easy to verify.
    fn slow(pattern: &[u8], text: &[u8]) -> bool {
        match (pattern.first(), text.first()) {
            (None, None) => true,
            (Some(b'*'), _) => slow(&pattern[1..], text) || (!text.is_empty() && slow(pattern, &text[1..])),
            (Some(_), Some(&byte)) => {
                step(pattern, 0, byte, false).is_some_and(|next| slow(&pattern[next..], &text[1..]))
            }
            (Some(_), None) | (None, Some(_)) => false,
        }
    }

    proptest::proptest! {
        #[test]
        fn trying_only_the_last_star_again_is_sufficient(pattern in r"[ab*?\[\]^\\-]{0,12}", text in "[ab-]{0,10}") {
            let (pattern, text) = (pattern.as_bytes(), text.as_bytes());
            proptest::prop_assert_eq!(matches(pattern, text, false), slow(pattern, text));
        }
    }
}
