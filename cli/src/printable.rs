//! Shows control codes as text. A message, or the name of a topic or file that another program
//! wrote, could otherwise change the title of a terminal, clear it, or hide other lines.

use std::fmt::Write;

/// Writes control codes as text, as in `\u{1b}`.
pub(crate) fn name(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        if character.is_control() {
            shown.extend(character.escape_debug());
        } else {
            shown.push(character);
        }
    }
    shown
}

/// The same for lines of text, which keep their tabs and line ends. Bytes that are not UTF-8 become
/// text, too, as in `\x9b`.
pub(crate) fn lines(bytes: &[u8]) -> String {
    let mut shown = String::with_capacity(bytes.len());
    for line in bytes.split_inclusive(|byte| *byte == b'\n') {
        let ends = [&b"\r\n"[..], b"\n", b"\r"];
        let end = ends.into_iter().find(|end| line.ends_with(end)).unwrap_or_default();
        for chunk in line[..line.len() - end.len()].utf8_chunks() {
            let cells: Vec<String> = chunk.valid().split('\t').map(name).collect();
            shown.push_str(&cells.join("\t"));
            for byte in chunk.invalid() {
                // Writing to a String does not fail.
                let _ = write!(shown, "\\x{byte:02x}");
            }
        }
        shown.extend(end.iter().copied().map(char::from));
    }
    shown
}

/// Text for a row that a program reads. Each character at which that may end a line is a space.
pub(crate) fn one_line(text: &str) -> String {
    let ends_line =
        |it| matches!(it, '\n'..='\r' | '\x1c'..='\x1e' | '\u{85}' | '\u{2028}' | '\u{2029}');
    text.replace(ends_line, " ")
}

/// Like [`name`] for JSON, which writes control codes above 0x7e as they are.
pub(crate) fn json(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        if character.is_control() {
            let _ = write!(shown, "\\u{:04x}", u32::from(character));
        } else {
            shown.push(character);
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_codes_become_text_and_lines_stay() {
        for (bytes, expected) in [
            (&b"20 pears\t\xc3\xa9\r\n5 apples\n"[..], "20 pears\t\u{e9}\r\n5 apples\n"),
            (
                b"\x1b]0;title\x07paid\x1b[2K\rnot paid",
                "\\u{1b}]0;title\\u{7}paid\\u{1b}[2K\\rnot paid",
            ),
            (b"\x9b2K \xc2\x9b2K \x7f\r", "\\x9b2K \\u{9b}2K \\u{7f}\r"),
        ] {
            assert_eq!(lines(bytes), expected);
        }
        assert_eq!(name("a\tb\r\n"), "a\\tb\\r\\n");
        assert_eq!(json("{\"a\":\"\u{7f}\u{9b}\"}"), "{\"a\":\"\\u007f\\u009b\"}");
    }
}
