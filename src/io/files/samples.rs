//! Input for the tests of every reader of files.

/// The same text as editors and shells save it, with a name for each form.
pub fn saved_forms(text: &str) -> Vec<(&'static str, Vec<u8>)> {
    let windows = text.replace('\n', "\r\n");
    let marked = format!("\u{feff}{windows}");
    let utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
    vec![
        ("clean", text.into()),
        ("no final line break", text.trim_end().into()),
        ("CRLF", windows.clone().into()),
        ("CR", text.replace('\n', "\r").into()),
        ("UTF-8 with a mark", marked.clone().into()),
        ("UTF-16LE", utf16(&marked, u16::to_le_bytes)),
        ("UTF-16BE", utf16(&marked, u16::to_be_bytes)),
        ("UTF-16LE without a mark", utf16(&windows, u16::to_le_bytes)),
        ("UTF-16BE without a mark", utf16(&windows, u16::to_be_bytes)),
        ("blank lines", format!("\n \t\n{}", text.replace('\n', "\n\n")).into()),
        ("blanks", text.lines().flat_map(|line| ["  ", line, " \t\n"]).collect::<String>().into()),
    ]
}
