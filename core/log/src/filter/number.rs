//! The numbers of a condition. They are compared by their value, however they are written.

use std::cmp::Ordering;
use std::ops::Neg;

/// A whole number keeps all its digits, which a double would lose.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Number {
    Whole(i128),
    /// Never NaN.
    Double(f64),
}

impl Number {
    /// Reads digits with an optional sign, fraction and exponent, or `Infinity`. Ignores white
    /// space around them. `None` if the text is no number.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let text = text.trim_matches(|character| character <= ' ');
        let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
        if fraction.bytes().all(|digit| digit == b'0')
            && let Ok(whole) = whole.parse()
        {
            return Some(Self::Whole(whole));
        }
        let is_plain = text.bytes().all(|byte| byte.is_ascii_digit() || b".eE+-".contains(&byte));
        let is_number = is_plain || text.trim_prefix(['+', '-']) == "Infinity";
        text.parse().ok().filter(|_| is_number).map(Self::Double)
    }

    pub(super) fn compare(self, other: Self) -> Ordering {
        match (self, other) {
            (Self::Whole(left), Self::Whole(right)) => left.cmp(&right),
            (Self::Whole(left), Self::Double(right)) => compare_exactly(left, right),
            (Self::Double(left), Self::Whole(right)) => compare_exactly(right, left).reverse(),
            (Self::Double(left), Self::Double(right)) => compare_doubles(left, right),
        }
    }
}

impl Neg for Number {
    type Output = Self;

    fn neg(self) -> Self {
        match self {
            Self::Whole(number) => Self::Whole(number.saturating_neg()),
            Self::Double(number) => Self::Double(-number),
        }
    }
}

/// Rounding keeps the order of two numbers, unless it makes them equal. The double is then whole.
#[expect(clippy::cast_precision_loss, clippy::cast_possible_truncation, reason = "see above")]
fn compare_exactly(whole: i128, double: f64) -> Ordering {
    compare_doubles(whole as f64, double).then_with(|| whole.cmp(&(double as i128)))
}

fn compare_doubles(left: f64, right: f64) -> Ordering {
    left.partial_cmp(&right).unwrap_or(Ordering::Equal)
}
