//! Numbers with their nouns, in the singular or the plural.

use std::fmt::Display;

/// A number and its noun, such as "1 message" or "2 messages".
pub(crate) fn counted<N: Copy + Display + PartialEq + From<u8>>(number: N, noun: &str) -> String {
    counted_as(number, noun, &format!("{noun}s"))
}

/// A number with one of two texts, such as "1 message waits" or "2 messages wait".
pub(crate) fn counted_as<N: Copy + Display + PartialEq + From<u8>>(
    number: N,
    singular: &str,
    plural: &str,
) -> String {
    let text = if number == N::from(1) { singular } else { plural };
    format!("{number} {text}")
}
