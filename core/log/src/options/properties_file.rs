//! Reads and writes the text files of `java.util.Properties`, such as a `broker.conf`.

use std::fmt::Write;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use crate::files::text;
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// White space that Java skips around a name.
const BLANK: [char; 3] = [' ', '\t', '\u{c}'];
/// A file with all settings of a broker and their comments has a tenth of this.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// Reads a file of options, which can be a pipe or a device without an end. Bytes that are not
/// UTF-8 become replacement characters, which [`parse`] accepts only in comments.
pub(crate) fn read(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    if File::open(path)?.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)? as u64 > MAX_FILE_BYTES {
        return Err(io::Error::other("a text file of options has at most 1 MiB"));
    }
    Ok(String::from_utf8_lossy(&text::decode(&bytes)).into_owned())
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Property {
    /// The line on which the name begins, counted from 1.
    pub line: usize,
    /// The line on which the value ends.
    last_line: usize,
    pub name: String,
    pub value: String,
}

/// A file of settings as a broker reads it, in ISO 8859-1. A change of one setting leaves the other
/// lines as they are.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct PropertiesFile {
    /// Each with its line ends, in the order of the file.
    parts: Vec<Part>,
}

/// The lines of one setting, or a line without a setting.
#[derive(Debug)]
struct Part {
    text: String,
    setting: Option<(String, String)>,
}

impl PropertiesFile {
    /// Reads the bytes of a file.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: the bytes are no text, or an escape is wrong.
    pub fn parse(bytes: &[u8]) -> Result<Self> {
        let text: String = bytes.iter().copied().map(char::from).collect();
        let mut lines = Vec::<String>::new();
        for piece in text.split_inclusive(['\n', '\r']) {
            match lines.last_mut().filter(|line| line.ends_with('\r') && piece == "\n") {
                Some(line) => line.push('\n'),
                None => lines.push(piece.to_owned()),
            }
        }
        let mut properties = parse(&text)?.into_iter().peekable();
        let mut lines = lines.into_iter().zip(1..);
        let mut parts = Vec::new();
        while let Some((mut text, number)) = lines.next() {
            let property = properties.next_if(|property| property.line == number);
            let more = property.as_ref().map_or(0, |property| property.last_line - number);
            text.extend(lines.by_ref().take(more).map(|(line, _)| line));
            parts.push(Part { text, setting: property.map(|it| (it.name, it.value)) });
        }
        Ok(Self { parts })
    }

    /// The value of a setting. If the file has it several times, the last one counts.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        let mut settings = self.parts.iter().rev().filter_map(|part| part.setting.as_ref());
        settings.find(|setting| setting.0 == name).map(|setting| setting.1.as_str())
    }

    /// Changes a setting, or adds it at the end. The name has only letters and digits. The value
    /// can be any text.
    pub fn set(&mut self, name: &str, value: &str) {
        let text = format!("{name}={}\n", escape(value));
        let new = Part { text, setting: Some((name.to_owned(), value.to_owned())) };
        let has_name = |part: &&mut Part| part.setting.as_ref().is_some_and(|it| it.0 == name);
        if let Some(part) = self.parts.iter_mut().rfind(has_name) {
            *part = new;
            return;
        }
        if let Some(Part { text, .. }) = self.parts.last_mut() {
            if !text.ends_with('\n') {
                text.push('\n');
            }
            // After a backslash, the new line would continue the last value.
            if goes_on(text[..text.len() - 1].trim_end_matches('\r')) {
                text.push('\n');
            }
        }
        self.parts.push(new);
    }

    /// The bytes of the file.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let text = self.parts.iter().flat_map(|part| part.text.chars());
        text.filter_map(|c| u8::try_from(c).ok()).collect()
    }
}

/// Writes a value in ASCII, so that Java reads it back unchanged.
fn escape(value: &str) -> String {
    let mut text = String::new();
    for (index, unit) in value.encode_utf16().enumerate() {
        match u8::try_from(unit) {
            Ok(b'\\') => text.push_str("\\\\"),
            Ok(b' ') if index == 0 => text.push_str("\\ "),
            Ok(byte @ b' '..=b'~') => text.push(byte.into()),
            // Writing to a String does not fail.
            _ => write!(text, "\\u{unit:04x}").unwrap_or_default(),
        }
    }
    text
}

/// The properties in the order of the text. If a name occurs several times, Java uses the last one.
pub(crate) fn parse(text: &str) -> Result<Vec<Property>> {
    // A program that has read a file itself passes the mark on.
    let text = text.trim_prefix('\u{feff}').replace("\r\n", "\n");
    if text.contains('\0') {
        let what = "this is not a text file in UTF-8, or in UTF-16 with a byte-order mark";
        return Err(Error::new(Status::InvalidArgument, what));
    }
    let mut lines = text.split(['\n', '\r']).map(|line| line.trim_start_matches(BLANK)).zip(1..);
    let mut properties = Vec::new();
    while let Some((first, line)) = lines.next() {
        if first.starts_with(['#', '!']) {
            continue;
        }
        let mut whole = first.to_owned();
        let mut last = first;
        let mut last_line = line;
        while goes_on(last) {
            whole.pop();
            if whole.is_empty() {
                break;
            }
            (last, last_line) = lines.next().unwrap_or(("", last_line));
            whole.push_str(last);
        }
        if whole.contains(char::REPLACEMENT_CHARACTER) {
            let what = format!("line {line}: the setting is not UTF-8: save the file as UTF-8");
            return Err(Error::new(Status::InvalidArgument, what));
        }
        if !whole.is_empty() {
            let (name, value) = split(&whole);
            properties.push(Property {
                line,
                last_line,
                name: unescape(name, line)?,
                value: unescape(value, line)?,
            });
        }
    }
    Ok(properties)
}

/// Whether a line ends in a backslash that is not escaped by another one.
fn goes_on(line: &str) -> bool {
    line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1
}

/// Splits at the first `=`, `:` or blank that is not escaped.
fn split(line: &str) -> (&str, &str) {
    let mut escaped = false;
    let end = line.find(|c| {
        let ends = !escaped && (matches!(c, '=' | ':') || BLANK.contains(&c));
        escaped = c == '\\' && !escaped;
        ends
    });
    let (name, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(BLANK);
    (name, rest.trim_prefix(['=', ':']).trim_start_matches(BLANK))
}

/// Replaces escapes: `\t`, `\n`, `\r`, `\f`, and `\u` with four hexadecimal digits of UTF-16.
/// Before any other character the backslash is dropped.
fn unescape(text: &str, line: usize) -> Result<String> {
    let mut units = Vec::new();
    let mut rest = text.chars();
    while let Some(c) = rest.next() {
        let c = match c {
            '\\' => match rest.next() {
                Some('u') => {
                    let (digits, after) = rest.as_str().split_at_checked(4).unwrap_or_default();
                    let unit = if digits.contains('+') {
                        None
                    } else {
                        u16::from_str_radix(digits, 16).ok()
                    };
                    units.push(unit.ok_or_else(|| {
                        let what = format!("line {line}: \\u needs four hexadecimal digits");
                        Error::new(Status::InvalidArgument, what)
                    })?);
                    rest = after.chars();
                    continue;
                }
                Some('t') => '\t',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('f') => '\u{c}',
                Some(other) => other,
                None => break,
            },
            other => other,
        };
        units.extend_from_slice(c.encode_utf16(&mut [0; 2]));
    }
    Ok(String::from_utf16_lossy(&units))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(text: &str) -> Vec<(usize, String, String)> {
        let properties = parse(text).unwrap();
        properties.into_iter().map(|it| (it.line, it.name, it.value)).collect()
    }

    #[test]
    fn reads_what_java_reads() {
        // These are the results of `java.util.Properties`.
        for (text, name, value) in [
            ("a=1", "a", "1"),
            ("\u{feff}a=1", "a", "1"),
            ("  a\t:  1 ", "a", "1 "),
            ("a 1", "a", "1"),
            ("a = = 1", "a", "= 1"),
            ("a", "a", ""),
            ("=1", "", "1"),
            ("a=1\\\r\n   2", "a", "12"),
            ("a=1\\\r#2", "a", "1#2"),
            ("a=1\\\n\nb", "a", "1"),
            ("a=1\\\\\n", "a", "1\\"),
            ("a=1\\", "a", "1"),
            ("a\\ b\\=c\\:=1", "a b=c:", "1"),
            ("\\u0061=\\t\\u00fc\\ud83c\\udf50\\z", "a", "\t\u{fc}\u{1f350}z"),
        ] {
            let (_, found_name, found) = pairs(text).swap_remove(0);
            assert_eq!((&*found_name, &*found), (name, value), "{text:?}");
        }
    }

    #[test]
    fn counts_lines_and_skips_comments() {
        let text = "# one\\\r\n\r\na=1\\\r\n  2\r\n ! b=2\r\n\\\r\nc=3";
        let expected = [(3, "a".into(), "12".into()), (7, "c".into(), "3".into())];
        assert_eq!(pairs(text), expected);
        assert!(parse("a=1\nb=\\u12").unwrap_err().to_string().starts_with("line 2: "));
        assert!(parse("a=\\u+123").is_err());
        assert!(parse("a=\\u12\u{fc}").is_err());
    }

    #[test]
    fn any_value_is_read_back_and_stays_one_setting() {
        for value in ["", " a ", "a\\", "a\\u0041", "a\nb=c\r", "=#:!", "\u{fc}\u{8ba2}\u{1f350}"] {
            let mut file = PropertiesFile::default();
            file.set("a", value);
            let text = String::from_utf8(file.to_bytes()).unwrap();
            assert!(text.is_ascii(), "{text}");
            assert_eq!(pairs(&text), [(1, "a".into(), value.into())], "{text}");
        }
    }

    #[test]
    fn a_change_leaves_the_other_lines() {
        for (before, after) in [
            (
                &b"# \xfc\r\na=0\r\na : 1\\\r\n 2\r\nc=3"[..],
                &b"# \xfc\r\na=0\r\na=x\nc=3\nb=y\n"[..],
            ),
            (b"c=3\\", b"c=3\\\n\na=x\nb=y\n"),
            (b"c=3\\\r\n", b"c=3\\\r\n\na=x\nb=y\n"),
            (b"c=3\rb=1\\\n", b"c=3\rb=1\\\n\na=x\n"),
        ] {
            let mut file = PropertiesFile::parse(before).unwrap();
            assert_eq!(file.to_bytes(), before);
            file.set("a", "x");
            if file.get("b").is_none() {
                file.set("b", "y");
            }
            assert_eq!(file.to_bytes(), after, "{}", before.escape_ascii());
            let read = PropertiesFile::parse(after).unwrap();
            assert_eq!((read.get("a"), read.get("c")), (Some("x"), Some("3")));
        }
    }
}
