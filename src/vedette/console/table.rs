//! Text for terminals: at most 80 columns, colours only where they carry a meaning.

use std::io::{self, IsTerminal as _, Write};

use super::connection::Paste;
use crate::types::explanation::{Answer, Explanation, Moment, Text, Tone};

/// The widest line.
pub(super) const WIDTH: usize = 80;
/// Where the answers begin: after "Clients can write".
const ANSWERS: usize = 20;

/// Stands for a blank within quotes.
const NO_BREAK: char = '\u{a0}';

/// Standard output, or a text in tests.
pub(super) struct Terminal {
    out: Box<dyn Write>,
    color: bool,
    /// Completes the commands of remedies.
    pub(super) paste: Paste,
}

impl Terminal {
    /// Standard output. Colours only on a terminal, and not if `NO_COLOR` is set.
    pub(super) fn standard() -> Self {
        let plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        Self {
            color: !plain && io::stdout().is_terminal(),
            out: Box::new(io::stdout()),
            paste: Paste::default(),
        }
    }

    /// Standard error, for the sentences of a command whose standard output has JSON.
    pub(super) fn standard_error() -> Self {
        Self { color: false, out: Box::new(io::stderr()), paste: Paste::default() }
    }

    /// Writes a line.
    pub(super) fn line(&mut self, text: &str) -> io::Result<()> {
        writeln!(self.out, "{}", printable(text.trim_end()))
    }

    /// Writes a line in the colour of `tone`.
    pub(super) fn toned(&mut self, tone: Tone, text: &str) -> io::Result<()> {
        let code = match tone {
            Tone::Plain => "",
            Tone::Acting => "\x1b[34m",
            Tone::Warning => "\x1b[33m",
            Tone::Failure => "\x1b[31m",
        };
        if self.color && !code.is_empty() {
            writeln!(self.out, "{code}{}\x1b[0m", printable(text.trim_end()))
        } else {
            self.line(text)
        }
    }

    /// Writes `start`, then the wrapped text. Further lines are indented by the width of `start`.
    pub(super) fn paragraph(&mut self, start: &str, text: &str) -> io::Result<()> {
        let indent = start.chars().count();
        for (index, line) in wrap(text, WIDTH - indent).iter().enumerate() {
            self.line(&format!("{:indent$}{line}", if index == 0 { start } else { "" }))?;
        }
        Ok(())
    }

    /// Writes the commands of a remedy, one a line. A long one continues on the next line, as a shell reads it.
    pub(super) fn commands(&mut self, indent: usize, text: &str) -> io::Result<()> {
        for command in self.paste.complete(text).lines() {
            // A quoted word is never broken.
            let mut quote = None;
            let mark = |letter: char| {
                match quote {
                    None if letter == '"' || letter == '\'' => quote = Some(letter),
                    Some(open) if letter == open => quote = None,
                    Some(_) | None => {}
                }
                if quote.is_some() && letter == ' ' { NO_BREAK } else { letter }
            };
            let text: String = command.chars().map(mark).collect();
            let lines = wrap(&text, WIDTH - indent - 4);
            for (index, line) in lines.iter().enumerate() {
                let more = if index > 0 { "  " } else { "" };
                let end = if index + 1 < lines.len() { " \\" } else { "" };
                self.line(&format!("{:indent$}{more}{}{end}", "", line.replace(NO_BREAK, " ")))?;
            }
        }
        Ok(())
    }

    /// Writes values as JSON.
    pub(super) fn json(&mut self, value: &impl serde::Serialize) -> io::Result<()> {
        serde_json::to_writer_pretty(&mut self.out, value).map_err(io::Error::other)?;
        writeln!(self.out)
    }

    /// Writes the answers to the three questions.
    pub(super) fn answers(&mut self, answers: [&Answer; 3], now: Moment) -> io::Result<()> {
        for (question, answer) in ["Clients can write", "vedette is", "You should"].iter().zip(answers) {
            let mut lines = wrap(&sentence(&answer.line, now), WIDTH - ANSWERS).into_iter();
            let first = lines.next().unwrap_or_default();
            self.toned(answer.tone, &format!("{question:ANSWERS$}{first}"))?;
            for line in lines {
                self.toned(answer.tone, &format!("{:ANSWERS$}{line}", ""))?;
            }
        }
        Ok(())
    }

    /// Writes the answers for a group.
    pub(super) fn explanation(&mut self, explanation: &Explanation) -> io::Result<()> {
        let answers = [&explanation.can_write, &explanation.doing, &explanation.advice];
        self.answers(answers, explanation.facts.now)?;
        if let Some(loss) = explanation.loss() {
            self.paragraph(&format!("{:ANSWERS$}", "Lost writes"), loss)?;
        }
        let Some(protection) = &explanation.protection else { return Ok(()) };
        self.paragraph(&format!("{:ANSWERS$}", "Strict mode"), &protection.text)
    }

    /// Writes columns that are as wide as their cells, two blanks apart. The last one is wrapped. `right` lists the
    /// right-aligned columns.
    pub(super) fn columns(&mut self, rows: &[Vec<String>], right: &[usize]) -> io::Result<()> {
        let count = rows.iter().map(Vec::len).max().unwrap_or(0);
        let width = |column: usize| {
            rows.iter().filter_map(|row| row.get(column)).map(|cell| cell.chars().count()).max()
        };
        let widths: Vec<usize> = (0..count).map(|column| width(column).unwrap_or(0)).collect();
        let last = count.saturating_sub(1);
        let before: usize = widths.iter().take(last).map(|width| width + 2).sum();
        for row in rows {
            let mut line = String::new();
            for (column, cell) in row.iter().enumerate().take(last) {
                let width = widths.get(column).copied().unwrap_or(0);
                if right.contains(&column) {
                    line.push_str(&format!("{cell:>width$}  "));
                } else {
                    line.push_str(&format!("{cell:width$}  "));
                }
            }
            let room = WIDTH.saturating_sub(before).max(20);
            let mut rest = row.get(last).map(|cell| wrap(cell, room)).unwrap_or_default().into_iter();
            let first = rest.next().unwrap_or_default();
            let own = widths.get(last).copied().unwrap_or(0).min(room);
            let first = if right.contains(&last) { format!("{first:>own$}") } else { first };
            self.line(&format!("{line}{first}"))?;
            for more in rest {
                self.line(&format!("{:before$}{more}", ""))?;
            }
        }
        Ok(())
    }
}

/// A sentence as it reads at `now`, with dates and times of day of this machine's time zone.
pub(super) fn sentence(text: &Text, now: Moment) -> String {
    text.render(now, &|at| clock(now.saturating_sub(at)))
}

/// The date or time of day that was `ago` milliseconds ago.
fn clock(ago: u64) -> String {
    let present = jiff::Zoned::now();
    let ago = jiff::SignedDuration::from_millis(i64::try_from(ago).unwrap_or(i64::MAX));
    let Ok(then) = present.checked_sub(ago) else { return "an unknown time".to_owned() };
    let form = if then.date() == present.date() { "%H:%M:%S" } else { "%-d %b %H:%M" };
    then.strftime(form).to_string()
}

fn local(unix_ms: u64) -> Option<jiff::Zoned> {
    let at = jiff::Timestamp::from_millisecond(i64::try_from(unix_ms).ok()?).ok()?;
    Some(at.to_zoned(jiff::tz::TimeZone::system()))
}

/// The date and time of day of a moment in milliseconds since 1970.
pub(super) fn date(unix_ms: u64) -> String {
    local(unix_ms).map_or_else(String::new, |at| at.strftime("%-d %b %H:%M").to_string())
}

/// The time of day of such a moment, or its date if that isn't today.
pub(super) fn day(unix_ms: u64) -> String {
    let form = |at: &jiff::Zoned| if at.date() == jiff::Zoned::now().date() { "%H:%M" } else { "%-d %b" };
    local(unix_ms).map_or_else(String::new, |at| at.strftime(form(&at)).to_string())
}

/// Writes as escapes what a terminal would interpret. Names and replies come from other programs.
pub(super) fn printable(text: &str) -> String {
    let reorders = |letter| matches!(letter, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let show = |letter: char| {
        if letter.is_control() || reorders(letter) {
            letter.escape_default().to_string()
        } else {
            letter.to_string()
        }
    };
    text.chars().map(show).collect()
}

/// Breaks a text between words, and makes it printable.
pub(super) fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in printable(text).split(' ') {
        let Some(line) = lines.last_mut() else { continue };
        if line.is_empty() {
            line.push_str(word);
        } else if line.chars().count() + 1 + word.chars().count() <= width {
            line.push(' ');
            line.push_str(word);
        } else {
            lines.push(word.to_owned());
        }
    }
    lines
}

#[cfg(test)]
pub(super) mod tests {
    use std::cell::RefCell;
    use std::rc::Rc;

    use super::*;

    /// Terminal output that a test reads.
    #[derive(Clone, Default)]
    pub(in crate::console) struct Paper(Rc<RefCell<Vec<u8>>>);

    impl Write for Paper {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.borrow_mut().write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    impl Paper {
        pub(in crate::console) fn terminal(&self) -> Terminal {
            Terminal { out: Box::new(self.clone()), color: false, paste: Paste::default() }
        }

        pub(in crate::console) fn text(&self) -> String {
            String::from_utf8(self.0.borrow().clone()).unwrap()
        }
    }

    #[test]
    fn escape_sequences_stay_off_the_terminal_and_quoted_words_stay_whole() {
        let paper = Paper::default();
        let mut terminal = paper.terminal();
        terminal.line("a\x1b[31m\u{9b}\n\u{202e}b").unwrap();
        let name = format!("'{}'", "a \" ".repeat(30));
        terminal.commands(0, &format!("vedette status {name}")).unwrap();
        assert_eq!(
            paper.text(),
            format!("a\\u{{1b}}[31m\\u{{9b}}\\n\\u{{202e}}b\nvedette status \\\n  {name}\n")
        );
    }

    #[test]
    fn columns_fit_on_a_terminal() {
        let paper = Paper::default();
        let long =
            "the link to the primary was down for 3 h 12 min before the primary failed; allowed are 50 s";
        let rows = [["REPLICA", "BEHIND", "WHY NOT"], ["10.20.2.31:6379", "13.1 MB", long]];
        let rows = rows.map(|row| row.map(str::to_owned).to_vec());
        paper.terminal().columns(&rows, &[1]).unwrap();
        let text = paper.text();
        assert!(text.lines().all(|line| line.chars().count() <= WIDTH), "{text}");
        assert!(
            text.starts_with("REPLICA           BEHIND  WHY NOT\n10.20.2.31:6379  13.1 MB  the link"),
            "{text}"
        );
        assert_eq!(text.lines().count(), 3);
    }
}
