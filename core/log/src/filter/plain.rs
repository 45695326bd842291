//! Decides whether a plain text has tags, or is a condition that a program passed by mistake.

use super::evaluate::Node;
use super::parser;
use crate::runtime::error::Result;

/// Operators that are words, each with the quote that begins its value.
const WORDS: [&str; 5] = [" IN ('", " LIKE '", " CONTAINS '", " STARTSWITH '", " ENDSWITH '"];

/// Parses a text that is a condition. `None` if the text compares nothing, and so can only be tags.
///
/// Fails if the text compares something with a value, but is no correct condition.
pub(super) fn condition(text: &str) -> Result<Option<Node>> {
    match parser::parse(text) {
        Ok(node) => Ok(node.compares().then_some(node)),
        Err(error) if compares_with_value(text) => Err(error),
        Err(_) => Ok(None),
    }
}

/// Whether a text has an operator before a string, or a comparison sign and a space before a
/// number. The tags `size=10x20` and `home > garden` have neither.
fn compares_with_value(text: &str) -> bool {
    let text = text.to_ascii_uppercase().replace('"', "'");
    let mut signs = text.match_indices(['=', '<', '>']);
    let before_value = |(at, _): (usize, &str)| {
        let behind = text.get(at + 1..).unwrap_or_default();
        let value = behind.trim_start();
        value.starts_with('\'')
            || behind != value && value.starts_with(|c: char| c.is_ascii_digit())
    };
    signs.any(before_value) || WORDS.iter().any(|word| text.contains(word))
}

#[cfg(test)]
mod tests {
    use super::condition;

    #[test]
    fn a_text_that_compares_is_a_condition_or_refused() {
        let conditions = [
            "weight > 5",
            "weight>5",
            "a > 5 AND region IN ('x', 'y')",
            "NOT (region = 'x')",
            "region IS NULL",
            "price between 1 and 5",
            "level=5",
            "env=prod",
        ];
        for text in conditions {
            assert!(condition(text).unwrap().is_some(), "{text}");
        }
        let malformed = [
            "weight == 5",
            "weight != 5",
            "weight > 5 kg",
            "weight > 5 && region = 'x'",
            "weight > 5 || region = 'x'",
            "region = \"north\"",
            "region='x",
            "region LIKE 'n%'",
            "region in (\"north\")",
        ];
        for text in malformed {
            let error = condition(text).unwrap_err().to_string();
            assert!(error.contains("malformed at"), "{text}: {error}");
        }
    }

    #[test]
    fn every_other_text_is_tags() {
        let tags = [
            "new",
            "new || paid",
            "two words",
            "TRUE",
            "not new",
            "new OR paid",
            "made in 2024",
            "between 1 and 5",
            "size=10x20",
            "home > garden > roses",
            "a -> b",
            "=>",
            "next >",
            "it's",
            "5",
            "gr\u{fc}n",
        ];
        for text in tags {
            assert!(condition(text).unwrap().is_none(), "{text}");
        }
    }
}
