//! Reads JSON as fastjson does, and takes values out of it.
//!
//! Fastjson writes integer keys without quotes. It also reads what people type: identifiers as
//! keys, single quotes, comments, extra commas, tabs in strings, numbers in quotes, and a
//! byte-order mark. This module first changes such text to strict JSON. Then `serde_json` parses
//! it.

use std::iter::Peekable;
use std::str::Chars;

use serde_json::{Map, Value};

use crate::collections::{OrderedMap, json_object};
use crate::files::text;

/// The largest number of values in a file. Each value takes about fifty bytes of memory, even if it
/// is one byte in the file. Each topic has ten values.
pub const MAX_VALUES: usize = 1 << 23;

/// The largest number of values that a text can have.
pub fn count_values(text: &str) -> usize {
    memchr::memchr3_iter(b',', b'[', b'{', text.as_bytes()).count()
}

/// The fields of the object in a file. `None` if the file is blank.
pub fn parse(bytes: &[u8]) -> Result<Option<Map<String, Value>>, String> {
    let bytes = text::decode(bytes);
    let text = std::str::from_utf8(&bytes).map_err(|error| error.to_string())?;
    if text.trim().is_empty() {
        return Ok(None);
    }
    if count_values(text) > MAX_VALUES {
        return Err(format!("it has more than {MAX_VALUES} values"));
    }
    // A column in an error message is that of the strict text. The line is the same in both.
    match serde_json::from_str(&strict(text)) {
        Ok(Value::Object(fields)) => Ok(Some(fields)),
        Ok(other) => Err(format!("an object was expected, not {}", kind(&other))),
        Err(error) => Err(error.to_string()),
    }
}

/// Writes the fields as strict JSON, which fastjson reads, too.
pub fn encode(fields: Map<String, Value>) -> Result<Vec<u8>, String> {
    serde_json::to_vec_pretty(&Value::Object(fields)).map_err(|error| error.to_string())
}

/// Changes a text to strict JSON.
fn strict(text: &str) -> String {
    let mut strict = String::with_capacity(text.len() + text.len() / 4);
    let mut rest = text.chars().peekable();
    // The position of the last copied comma, if only white space followed it.
    let mut comma = None;
    // Whether a comma at this position would be an extra one.
    let mut needs_none = true;
    while let Some(next) = rest.next() {
        match next {
            next if next.is_ascii_whitespace() => {
                strict.push(next);
                continue;
            }
            '/' if matches!(rest.peek(), Some('/' | '*')) => {
                skip_comment(&mut rest, &mut strict);
                continue;
            }
            ',' if needs_none => continue,
            ',' => comma = Some(strict.len()),
            '}' | ']' => {
                if let Some(at) = comma.take() {
                    strict.replace_range(at..=at, " ");
                }
            }
            _ => comma = None,
        }
        needs_none = matches!(next, ',' | '{' | '[');
        match next {
            '"' | '\'' => copy_string(&mut rest, next, &mut strict),
            next if in_word(next) => copy_word(&mut rest, next, &mut strict),
            next => strict.push(next),
        }
    }
    strict
}

/// Skips the rest of a comment after its first slash. Copies its line ends, so that line numbers
/// stay the same.
fn skip_comment(rest: &mut Peekable<Chars<'_>>, strict: &mut String) {
    let is_line = rest.next() == Some('/');
    let mut before = ' ';
    for next in rest.by_ref() {
        if next == '\n' {
            strict.push(next);
        }
        if (is_line && next == '\n') || (!is_line && before == '*' && next == '/') {
            return;
        }
        before = next;
    }
}

/// Copies a string up to its closing `quote`, or to the end of the text if there is none.
fn copy_string(rest: &mut Peekable<Chars<'_>>, quote: char, strict: &mut String) {
    strict.push('"');
    while let Some(next) = rest.next() {
        match next {
            next if next == quote => {
                strict.push('"');
                return;
            }
            '"' => strict.push_str("\\\""),
            '\\' => match rest.next() {
                Some('\'') => strict.push('\''),
                Some(escaped) => strict.extend(['\\', escaped]),
                None => strict.push('\\'),
            },
            next if next.is_ascii_control() => {
                strict.push_str(&format!("\\u{:04x}", u32::from(next)));
            }
            next => strict.push(next),
        }
    }
}

/// Copies a number, a literal or a bare key. A key is followed by a colon and gets quotes.
fn copy_word(rest: &mut Peekable<Chars<'_>>, first: char, strict: &mut String) {
    let mut word = String::from(first);
    while let Some(next) = rest.next_if(|next| in_word(*next)) {
        word.push(next);
    }
    let mut blanks = String::new();
    while let Some(next) = rest.next_if(|next| next.is_ascii_whitespace()) {
        blanks.push(next);
    }
    if rest.peek() == Some(&':') {
        word = format!("\"{word}\"");
    } else if let Ok(number) = word.trim_suffix('L').parse::<i64>() {
        // Removes the `L` of a Java long, and leading zeros.
        word = number.to_string();
    }
    strict.push_str(&word);
    strict.push_str(&blanks);
}

fn in_word(character: char) -> bool {
    character.is_alphanumeric() || "_$+-.".contains(character)
}

/// Names the type of a value.
fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a truth value",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "an array",
        Value::Object(_) => "an object",
    }
}

fn wrong(name: &str, expected: &str, value: &Value) -> String {
    format!("{name}: {expected} was expected, not {}", kind(value))
}

/// Takes an object out of the fields. It is empty if the field is missing or null.
pub fn take_object(
    fields: &mut Map<String, Value>,
    name: &str,
) -> Result<Map<String, Value>, String> {
    fields.remove(name).map_or_else(|| Ok(Map::new()), |value| object(name, value))
}

/// The fields of an object. Null counts as an empty object.
pub fn object(name: &str, value: Value) -> Result<Map<String, Value>, String> {
    match value {
        Value::Object(object) => Ok(object),
        Value::Null => Ok(Map::new()),
        other => Err(wrong(name, "an object", &other)),
    }
}

/// Reads an integer, which may be in quotes.
fn integer(value: &Value) -> Option<i64> {
    value.as_i64().or_else(|| value.as_str()?.trim().parse().ok())
}

/// Takes a 32-bit integer out of the fields. Returns `default` if the field is missing or null.
pub fn take_i32(fields: &mut Map<String, Value>, name: &str, default: i32) -> Result<i32, String> {
    match fields.remove(name) {
        None | Some(Value::Null) => Ok(default),
        Some(value) => integer(&value)
            .and_then(|value| i32::try_from(value).ok())
            .ok_or_else(|| wrong(name, "a 32-bit integer", &value)),
    }
}

/// Takes a truth value out of the fields. False if the field is missing or null.
pub fn take_bool(fields: &mut Map<String, Value>, name: &str) -> Result<bool, String> {
    match fields.remove(name) {
        None | Some(Value::Null) => Ok(false),
        Some(Value::Bool(value)) => Ok(value),
        Some(Value::String(text)) if text.eq_ignore_ascii_case("true") => Ok(true),
        Some(Value::String(text)) if text.eq_ignore_ascii_case("false") => Ok(false),
        Some(other) => Err(wrong(name, "a truth value", &other)),
    }
}

/// Takes a string out of the fields. Returns `default` if the field is missing or null.
pub fn take_string(
    fields: &mut Map<String, Value>,
    name: &str,
    default: &str,
) -> Result<String, String> {
    match fields.remove(name) {
        None | Some(Value::Null) => Ok(default.to_owned()),
        Some(Value::String(value)) => Ok(value),
        Some(other) => Err(wrong(name, "a string", &other)),
    }
}

pub fn offset(name: &str, value: &Value) -> Result<i64, String> {
    integer(value).ok_or_else(|| wrong(name, "an integer", value))
}

/// Reads a map from 32-bit integers to offsets.
pub fn offsets(name: &str, table: Map<String, Value>) -> Result<OrderedMap<i32, i64>, String> {
    table
        .into_iter()
        .map(|(key, value)| {
            let number = key.parse().map_err(|_| {
                format!("{name}: a 32-bit integer was expected as key, not {key:?}")
            })?;
            Ok((number, offset(&format!("{name}.{key}"), &value)?))
        })
        .collect()
}

/// Writes a map from 32-bit integers to offsets.
pub fn offsets_object(offsets: &OrderedMap<i32, i64>) -> Value {
    json_object(offsets.iter().map(|(key, offset)| (key.to_string(), *offset)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bare_keys_and_single_quotes_become_strict() {
        for (lenient, expected) in [
            ("{0:123}", r#"{"0":123}"#),
            ("{ -1 :\t2, 11\n:-3}", "{ \"-1\" :\t2, \"11\"\n:-3}"),
            ("{a_b:true,$c:null, \u{e9}t\u{e9}:1.5e-3}", r#"{"a_b":true,"$c":null, "~":1.5e-3}"#),
            (r#"{"a:b,{0:1}":"x\"y:1"}"#, r#"{"a:b,{0:1}":"x\"y:1"}"#),
            (r#"{'a"b':'it\'s \n'}"#, r#"{"a\"b":"it's \n"}"#),
            (r#"{"it's":[1,2]}"#, r#"{"it's":[1,2]}"#),
        ] {
            assert_eq!(strict(lenient), expected.replace("~", "\u{e9}t\u{e9}"));
            assert!(parse(lenient.as_bytes()).unwrap().is_some(), "{lenient}");
        }
    }

    #[test]
    fn what_people_type_is_read_as_fastjson_reads_it() {
        let typed = "\u{feff}// as of Monday\n{,'a': 007, /* 9, } */ b:[1,,2,\n],,\n\
                     \"c\":\"x\ty/*\",\n\
                     d: 5L, 'e': {1: 2,},}\n// end";
        let fields = parse(typed.as_bytes()).unwrap().unwrap();
        let expected =
            serde_json::json!({"a": 7, "b": [1, 2], "c": "x\ty/*", "d": 5, "e": {"1": 2}});
        assert_eq!(Value::Object(fields), expected);
        let mut fields = parse(b"{a:'12',b:'True',c:'x'}").unwrap().unwrap();
        assert_eq!(take_i32(&mut fields, "a", 0), Ok(12));
        assert_eq!(take_bool(&mut fields, "b"), Ok(true));
        assert!(take_i32(&mut fields, "c", 0).is_err());
        let error = parse(b"{\n/* one\ntwo */\na:}").unwrap_err();
        assert!(error.contains("line 4"), "{error}");
    }

    #[test]
    fn what_is_no_object_is_an_error() {
        for text in [
            "[1]",
            "null",
            "7",
            "{",
            "{\"a\":",
            "{\"a",
            "{'a",
            "{\"a\\",
            "{a:b}",
            "{a:1:2}",
            "{1 2:3}",
            "{}x",
            "\u{0}\u{0}",
            "{\"a\":\"\\ud800\"}",
        ] {
            assert!(parse(text.as_bytes()).is_err(), "{text}");
        }
        assert!(parse(&[b'{', 0xff, b'}']).is_err());
        assert_eq!(parse(b"\xFF\xFE{\0}\0"), Ok(Some(Map::new())));
        for blank in ["", " \r\n\t"] {
            assert_eq!(parse(blank.as_bytes()), Ok(None));
        }
    }

    /// Without a limit, deep nesting would overflow the stack.
    #[test]
    fn deep_nesting_is_an_error() {
        for (open, close) in [("{a:", "}"), ("[", "]")] {
            for (depth, accepted) in [(100, true), (1_000_000, false)] {
                let text = format!("{{x:{}1{}}}", open.repeat(depth), close.repeat(depth));
                assert_eq!(parse(text.as_bytes()).is_ok(), accepted, "{open} {depth}");
            }
        }
    }
}
