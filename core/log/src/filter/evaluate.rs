//! Evaluates a condition for a message. The result is true, false or unknown.
//!
//! An operand that cannot be compared ends the whole evaluation. So the result depends on which
//! operands are evaluated, and these are the same as in RocketMQ, in the same order.

use std::borrow::Cow;
use std::cmp::Ordering;

use super::number::Number;
use crate::files::codec::PropertyIter;

/// A part of a condition. A chain of AND or OR is one node, so that a long chain is not nested
/// deeply.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Node {
    Property(Box<str>),
    Text(Box<str>),
    Number(Number),
    Bool(bool),
    Null,
    Negative(Box<Node>),
    Not(Box<Node>),
    /// A property in the place of a condition. Unknown if the property is missing, else false,
    /// because no text is true.
    Truth(Box<Node>),
    And(Vec<Node>),
    Or(Vec<Node>),
    Equal(Box<[Node; 2]>),
    IsNull(Box<Node>),
    Order(Order, Box<[Node; 2]>),
    /// A value and its bounds.
    Between(Form, Box<[Node; 3]>),
    /// A value, and the text to find in it.
    Part(Form, MatchAt, Box<Node>, Box<str>),
    /// A property, and the values to find it in, in ascending order.
    In(Form, Box<str>, Box<[Box<str>]>),
}

/// Whether NOT is before the operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Affirmed,
    Negated,
}

/// How two numbers are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Greater,
    GreaterOrEqual,
    Less,
    LessOrEqual,
}

/// The part of a value in which the text must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MatchAt {
    Anywhere,
    Start,
    End,
}

/// Two values cannot be compared. The filter then leaves the message out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Incomparable;

type Evaluated<T> = Result<T, Incomparable>;

#[derive(Debug, Clone, PartialEq)]
enum Value<'v> {
    /// Unknown.
    Null,
    Bool(bool),
    Number(Number),
    Text(Cow<'v, str>),
}

impl Node {
    /// Whether the condition is true for a message.
    pub(super) fn wants(&self, properties: &PropertyIter<'_>) -> bool {
        self.truth(properties) == Ok(Some(true))
    }

    /// Whether this has the form of a condition, and not only of a value.
    pub(super) fn is_condition(&self) -> bool {
        !matches!(self, Node::Property(_) | Node::Text(_) | Node::Number(_) | Node::Negative(_))
    }

    /// Whether any part of this is a comparison.
    pub(super) fn compares(&self) -> bool {
        match self {
            Node::Equal(_)
            | Node::IsNull(_)
            | Node::Order(..)
            | Node::Between(..)
            | Node::Part(..)
            | Node::In(..) => true,
            Node::And(nodes) | Node::Or(nodes) => nodes.iter().any(Node::compares),
            Node::Not(node) => node.compares(),
            _ => false,
        }
    }

    /// Whether this is a value that is written in the expression itself.
    pub(super) fn is_constant(&self) -> bool {
        matches!(self, Node::Text(_) | Node::Bool(_) | Node::Null) || self.is_number()
    }

    /// Whether this is a number that is written in the expression itself, without a sign before it.
    pub(super) fn is_number(&self) -> bool {
        matches!(self, Node::Number(_))
    }

    /// The result of the condition for a message. `None` if it is unknown.
    pub(super) fn truth(&self, properties: &PropertyIter<'_>) -> Evaluated<Option<bool>> {
        match self.value(properties)? {
            Value::Bool(truth) => Ok(Some(truth)),
            _ => Ok(None),
        }
    }

    fn value<'v>(&'v self, properties: &PropertyIter<'v>) -> Evaluated<Value<'v>> {
        let truth = match self {
            Node::Property(name) => return Ok(property(name, properties)),
            Node::Text(text) => return Ok(Value::Text(Cow::Borrowed(text))),
            Node::Number(number) => return Ok(Value::Number(*number)),
            Node::Negative(node) => return Ok(node.value(properties)?.negative()),
            Node::Null => None,
            Node::Bool(truth) => Some(*truth),
            Node::Not(node) => node.truth(properties)?.map(|truth| !truth),
            Node::Truth(node) => match node.value(properties)? {
                Value::Null => None,
                value => Some(value == Value::Bool(true)),
            },
            Node::And(nodes) => all_but(false, nodes, properties)?,
            Node::Or(nodes) => all_but(true, nodes, properties)?,
            Node::Equal(sides) => {
                let [left, right] = sides.as_ref();
                equal(&left.value(properties)?, &right.value(properties)?)?
            }
            Node::IsNull(node) => Some(node.value(properties)? == Value::Null),
            Node::Order(order, sides) => {
                let [left, right] = sides.as_ref();
                order.holds(&left.value(properties)?, right, properties)?
            }
            Node::Between(form, nodes) => between(*form, nodes, properties)?,
            Node::Part(form, at, node, part) => Some(
                // If the value is no text, or there is no text to find, both forms are false.
                !part.is_empty()
                    && match node.value(properties)? {
                        Value::Text(text) => at.holds(&text, part) == (*form == Form::Affirmed),
                        _ => false,
                    },
            ),
            Node::In(form, name, values) => match property(name, properties) {
                Value::Text(found) => {
                    let is_in = values.binary_search_by(|value| (**value).cmp(&*found)).is_ok();
                    Some(is_in == (*form == Form::Affirmed))
                }
                _ => None,
            },
        };
        Ok(truth.map_or(Value::Null, Value::Bool))
    }
}

fn property<'v>(name: &str, properties: &PropertyIter<'v>) -> Value<'v> {
    let found = properties.clone().find(name);
    found.map_or(Value::Null, |value| Value::Text(String::from_utf8_lossy(value)))
}

/// Evaluates AND or OR. One part with the value `deciding` decides the result: false for AND, true
/// for OR.
fn all_but(
    deciding: bool,
    nodes: &[Node],
    properties: &PropertyIter<'_>,
) -> Evaluated<Option<bool>> {
    let mut all = Some(!deciding);
    for node in nodes {
        match node.truth(properties)? {
            None => all = None,
            Some(truth) if truth == deciding => return Ok(Some(deciding)),
            Some(_) => {}
        }
    }
    Ok(all)
}

/// Evaluates `low <= value AND value <= high`. With NOT, `value < low OR value > high`.
fn between(
    form: Form,
    nodes: &[Node; 3],
    properties: &PropertyIter<'_>,
) -> Evaluated<Option<bool>> {
    let [value, low, high] = nodes;
    let (deciding, against_low, against_high) = match form {
        Form::Affirmed => (false, Order::GreaterOrEqual, Order::LessOrEqual),
        Form::Negated => (true, Order::Less, Order::Greater),
    };
    let value = value.value(properties)?;
    let first = against_low.holds(&value, low, properties)?;
    if first == Some(deciding) {
        return Ok(first);
    }
    let second = against_high.holds(&value, high, properties)?;
    Ok(if second == Some(deciding) { second } else { first.and(second) })
}

/// Two missing values are equal. If only the left one is missing, the result is unknown. If only
/// the right one is missing, it is false.
fn equal(left: &Value<'_>, right: &Value<'_>) -> Evaluated<Option<bool>> {
    match (left, right) {
        (Value::Null, Value::Null) => Ok(Some(true)),
        (Value::Null, _) => Ok(None),
        (_, Value::Null) => Ok(Some(false)),
        _ => Ok(Some(compare(left, right)? == Some(Ordering::Equal))),
    }
}

impl Order {
    fn holds<'v>(
        self,
        left: &Value<'v>,
        right: &'v Node,
        properties: &PropertyIter<'v>,
    ) -> Evaluated<Option<bool>> {
        if *left == Value::Null {
            return Ok(None);
        }
        let ordering = match (left, &right.value(properties)?) {
            (_, Value::Null) => return Ok(None),
            (Value::Text(left), Value::Text(right)) => Some(number(left)?.compare(number(right)?)),
            (left, right) => compare(left, right)?,
        };
        Ok(Some(ordering.is_some_and(|ordering| match self {
            Order::Greater => ordering.is_gt(),
            Order::GreaterOrEqual => ordering.is_ge(),
            Order::Less => ordering.is_lt(),
            Order::LessOrEqual => ordering.is_le(),
        })))
    }
}

impl MatchAt {
    fn holds(self, text: &str, part: &str) -> bool {
        match self {
            MatchAt::Anywhere => memchr::memmem::find(text.as_bytes(), part.as_bytes()).is_some(),
            MatchAt::Start => text.starts_with(part),
            MatchAt::End => text.ends_with(part),
        }
    }
}

impl Value<'_> {
    fn negative(self) -> Self {
        match self {
            Value::Number(number) => Value::Number(-number),
            Value::Null | Value::Bool(_) | Value::Text(_) => Value::Null,
        }
    }
}

/// Whether the bounds of BETWEEN are in order. True if one of them is not a plain number.
pub(super) fn bounds_ascend(low: &Node, high: &Node) -> bool {
    !matches!((low, high), (Node::Number(low), Node::Number(high)) if low.compare(*high).is_gt())
}

/// Compares two known values. Text is first converted to the type of the other value. `None` for a
/// number and a truth value, which are never equal.
fn compare(left: &Value<'_>, right: &Value<'_>) -> Evaluated<Option<Ordering>> {
    use Value::{Bool, Number, Text};
    let ordering = match (left, right) {
        (Text(left), Text(right)) => left.cmp(right),
        (Text(left), Number(right)) => number(left)?.compare(*right),
        (Text(left), Bool(right)) => left.eq_ignore_ascii_case("true").cmp(right),
        (Number(left), Text(right)) => left.compare(number(right)?),
        // RocketMQ reads text as a truth value only on the left.
        (Bool(_), Text(_)) => return Err(Incomparable),
        (Bool(left), Bool(right)) => left.cmp(right),
        (Number(left), Number(right)) => left.compare(*right),
        (Value::Null, _) | (_, Value::Null) | (Bool(_), _) | (_, Bool(_)) => return Ok(None),
    };
    Ok(Some(ordering))
}

fn number(text: &str) -> Evaluated<Number> {
    Number::parse(text).ok_or(Incomparable)
}
