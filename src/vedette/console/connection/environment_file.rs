//! The grammar of systemd's `EnvironmentFile=`. It expands no variables, and a `#` after a value is no comment.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

/// The variables of a file. As in systemd, the last assignment wins, and a line that is no assignment is ignored.
pub(super) fn parse(text: &str) -> BTreeMap<String, String> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let mut rest = text.chars().peekable();
    let mut variables = BTreeMap::new();
    while let Some(first) = rest.find(|letter| !letter.is_whitespace()) {
        let is_comment = matches!(first, '#' | ';');
        let mut name = String::from(first);
        while let Some(letter) = rest.next_if(|letter| *letter != '\n' && (is_comment || *letter != '=')) {
            name.push(letter);
        }
        if rest.next() == Some('=') {
            variables.insert(name.trim_end().to_owned(), value(&mut rest));
        }
    }
    variables
}

/// Reads to the end of the assignment. Quotes count only before the first unquoted character.
fn value(rest: &mut Peekable<Chars<'_>>) -> String {
    let mut value = String::new();
    while let Some(letter) = rest.next_if(|letter| matches!(letter, ' ' | '\t' | '"' | '\'')) {
        if !letter.is_whitespace() {
            quoted(rest, letter, &mut value);
        }
    }
    let mut length = value.len();
    while let Some(letter) = rest.next_if(|letter| *letter != '\n') {
        if letter == '\\' {
            value.extend(rest.next().filter(|next| *next != '\n'));
        } else {
            value.push(letter);
        }
        if !letter.is_ascii_whitespace() {
            length = value.len();
        }
    }
    value.truncate(length);
    value
}

/// Appends the text before the closing quote.
fn quoted(rest: &mut Peekable<Chars<'_>>, quote: char, out: &mut String) {
    while let Some(letter) = rest.next().filter(|letter| *letter != quote) {
        if letter != '\\' || quote == '\'' {
            out.push(letter);
        } else if rest.next_if_eq(&'\n').is_none() {
            out.push(rest.next_if(|next| matches!(next, '"' | '\\' | '`' | '$')).unwrap_or(letter));
        }
    }
}

/// The arguments that `$NAME` becomes in `ExecStart=`.
pub(super) fn words(value: &str) -> Vec<String> {
    let mut rest = value.chars().peekable();
    let mut words = Vec::new();
    let mut word = String::new();
    while let Some(letter) = rest.next() {
        match letter {
            '"' | '\'' => quoted(&mut rest, letter, &mut word),
            '\\' => word.extend(rest.next()),
            // Unlike in systemd, this includes a pasted no-break space, which must not hide --encrypt-to.
            _ if letter.is_whitespace() => words.push(std::mem::take(&mut word)),
            _ => word.push(letter),
        }
    }
    words.push(word);
    words.retain(|word| !word.is_empty());
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_as_systemd_reads_them() {
        for (text, expected) in [
            (" A = b c \r\n", "b c"),
            ("A=a\nA=b\n# A='c\n;A=d\nexport A=e\nA\n", "b"),
            ("A=\"b \\\" \\n \"\n", "b \" \\n "),
            ("A='b\n\\c'", "b\n\\c"),
            ("A=b \\\nc", "b c"),
            ("A=b='$c' # d", "b='$c' # d"),
            ("A=\nB=c", ""),
        ] {
            assert_eq!(parse(text)["A"], expected, "{text}");
        }
        assert_eq!(words(" --store\u{a0} '/a b' --as=\"c d\""), ["--store", "/a b", "--as=c d"]);
    }
}
