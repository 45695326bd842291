//! Filters choose messages by tag, or by a condition on their properties.
//!
//! A filter by tag checks a message twice. The first check needs only the queue unit, which has a
//! hash of the tag. So most records that do not match are never read. The second check compares the
//! tag in the record, because two tags can have the same hash.

mod evaluate;
mod lexer;
mod number;
mod parser;
mod plain;
mod select;
mod tags;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;

use self::evaluate::Node;
pub use self::select::Selection;
use self::tags::TagSet;
use crate::commit_log::MessageView;
use crate::files::codec::{PropertyIter, RecordView};
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// The most bytes an expression may have.
const MAX_EXPRESSION_BYTES: usize = 64 * 1024;

/// Which messages a reader or a consumer wants.
///
/// There are two kinds, both as in RocketMQ: tags ([`Filter::tags`]) and SQL92 conditions on
/// properties ([`Filter::sql`]). Clones share the parsed expression. As text ([`fmt::Display`]), a
/// filter is the expression it was made from, or `*` for all messages.
///
/// ```
/// use cairnlog_log::{Filter, Status};
///
/// let filter = Filter::sql("price BETWEEN 10 AND 20 AND region IN ('north', 'west')")?;
/// assert!(!filter.is_all());
/// let error = Filter::sql("price >").unwrap_err();
/// assert_eq!(error.status(), Status::FilterIllegal);
/// # Ok::<(), cairnlog_log::Error>(())
/// ```
#[derive(Debug, Clone)]
pub struct Filter {
    text: Arc<str>,
    kind: Kind,
}

#[derive(Debug, Clone)]
enum Kind {
    All,
    Tags(Arc<TagSet>),
    Sql(Arc<Node>),
    /// A plain text that is a condition, and may also be a tag.
    Either(Arc<(TagSet, Node)>),
}

impl Filter {
    /// The text for a broker, if this is a filter by tags alone.
    #[doc(hidden)]
    pub fn tag_expression(&self) -> Option<&str> {
        matches!(self.kind, Kind::Tags(_)).then_some(&*self.text)
    }

    /// The tags of which a wanted message has one. `None` if it needs no tag.
    fn needed_tags(&self) -> Option<&[Box<str>]> {
        match &self.kind {
            Kind::Tags(tags) => Some(tags.tags()),
            Kind::All | Kind::Sql(_) | Kind::Either(_) => None,
        }
    }

    /// Creates a filter for all messages.
    #[must_use]
    pub fn all() -> Self {
        Self { text: Arc::from("*"), kind: Kind::All }
    }

    /// Creates a filter for messages with one of the tags in `A || B || C`. The empty text and `*`
    /// mean all messages.
    ///
    /// Spaces around a tag do not count, and neither do empty parts between `||`. A `*` beside
    /// other tags is a tag with this name. The expression has at most 64 KiB.
    ///
    /// An expression that compares something, such as `weight > 5`, is a condition as for
    /// [`Filter::sql`]. The filter then wants the messages that meet it, and those with this whole
    /// text as their tag.
    ///
    /// # Errors
    ///
    /// - [`Status::FilterIllegal`]: the expression has no tag, is too long, or compares something
    ///   but is no correct condition, such as `weight == 5`.
    pub fn tags(expression: &str) -> Result<Self> {
        if expression.is_empty() || expression == "*" {
            return Ok(Self::all());
        }
        check_length(expression)?;
        let tags = TagSet::parse(expression)?;
        let kind = match plain::condition(expression)? {
            Some(condition) => Kind::Either(Arc::new((tags, condition))),
            None => Kind::Tags(Arc::new(tags)),
        };
        Ok(Self { text: Arc::from(expression), kind })
    }

    /// Creates a filter for messages whose properties meet a condition.
    ///
    /// ```text
    /// condition:  condition OR condition, condition AND condition, NOT condition, (condition),
    ///             TRUE, FALSE
    /// comparison: > >= < <= with numbers, = <> with numbers, strings, TRUE and FALSE,
    ///             BETWEEN 1 AND 5, NOT BETWEEN 1 AND 5, IN ('a', 'b'), NOT IN ('a', 'b'),
    ///             CONTAINS 'a', NOT CONTAINS 'a', STARTSWITH 'a', NOT STARTSWITH 'a',
    ///             ENDSWITH 'a', NOT ENDSWITH 'a', IS NULL, IS NOT NULL
    /// numbers:    5, 5L, 5.25, .5, 5E10, -5
    /// strings:    'text', a quote inside is written twice: 'it''s'
    /// properties: a letter, _ or $, then letters, digits, _ and $; TAGS and KEYS are such names
    /// ```
    ///
    /// Keywords can be in upper or lower case; property names must match exactly. Comments are
    /// `/* .. */`, and `-- ..` up to a line break. `NOT` binds more tightly than a comparison, so
    /// write `NOT (a = 1)`.
    ///
    /// **Missing properties.** A comparison with a missing property is unknown, and only a true
    /// condition lets a message through. So `a <> 1` and `NOT (a = 1)` both leave out a message
    /// without `a`. `CONTAINS`, `STARTSWITH`, `ENDSWITH` and their `NOT` forms are false for it.
    ///
    /// **Types.** The values of properties are text. The comparison decides how to read them:
    ///
    /// - with a number, or by order with another property: as a number. Only its value counts, so
    ///   `a < 15` matches `9.99`, and `a = 5` matches `5.0`. Whole numbers of up to 38 digits are
    ///   compared exactly, and others as doubles;
    /// - with TRUE or FALSE: as a truth value.
    ///
    /// If a value cannot be read so, the filter leaves the message out, whatever the rest of the
    /// condition says. For example, `a > 4` does so if `a` is `five`. The part after a true side
    /// of `OR`, or after a false side of `AND`, is not evaluated.
    ///
    /// **Differences from RocketMQ.** RocketMQ compares an integer only with integers of its size.
    /// Text after a complete condition is an error; RocketMQ ignores it. An expression has at most
    /// 64 KiB, and its parts can be nested 64 deep. Property values such as `NaN`, `5d` or `0x1p3`,
    /// or with digits other than 0 to 9, are not numbers.
    ///
    /// # Errors
    ///
    /// - [`Status::FilterIllegal`]: the expression is malformed or exceeds a limit; it orders by
    ///   something that is not a number, or compares with NULL; an integer has more than 64 bits; a
    ///   decimal number is too small or too large for a double; or the bounds of BETWEEN are in the
    ///   wrong order. The error has the position, in bytes from the start.
    pub fn sql(expression: &str) -> Result<Self> {
        check_length(expression)?;
        let node = parser::parse(expression)?;
        Ok(Self { text: Arc::from(expression), kind: Kind::Sql(Arc::new(node)) })
    }

    /// Whether the filter wants all messages.
    #[must_use]
    pub fn is_all(&self) -> bool {
        matches!(self.kind, Kind::All)
    }

    /// A text that is equal for two filters only if they want the same messages.
    #[doc(hidden)]
    pub fn identity(&self) -> String {
        let kind = if matches!(self.kind, Kind::Sql(_)) { "sql" } else { "tags" };
        format!("{kind} {}\n", self.text)
    }

    /// Its text without the differences that do not count in a list of tags.
    pub(crate) fn canonical_text(&self) -> String {
        self.needed_tags().map_or_else(|| self.text.trim().to_owned(), |tags| tags.join(" || "))
    }

    /// Whether two filters have the same [`Filter::identity`].
    #[doc(hidden)]
    pub fn is_same(&self, other: &Self) -> bool {
        let is_sql = |filter: &Self| matches!(filter.kind, Kind::Sql(_));
        self.text == other.text && is_sql(self) == is_sql(other)
    }

    /// The filter with this [`Filter::identity`].
    #[doc(hidden)]
    pub fn with_identity(identity: &str) -> Result<Self> {
        let text = identity.trim_end_matches('\n');
        match text.split_once(' ') {
            Some(("sql", condition)) => Self::sql(condition),
            _ => Self::tags(text.trim_prefix("tags ")),
        }
    }

    /// Whether the filter may want a message whose queue unit has this tags code. Tags can share a
    /// code, so [`Filter::matches`] must decide.
    #[inline(always)]
    #[doc(hidden)]
    pub fn may_match_tags_code(&self, tags_code: i64) -> bool {
        match &self.kind {
            Kind::Tags(tags) => tags.has_code(tags_code),
            Kind::All | Kind::Sql(_) | Kind::Either(_) => true,
        }
    }

    /// Whether the filter wants a message.
    #[must_use]
    #[inline]
    pub fn matches(&self, message: &MessageView) -> bool {
        self.matches_record(&message.record())
    }

    /// Whether the filter wants the message in a record.
    #[must_use]
    #[inline(always)]
    pub fn matches_record(&self, record: &RecordView<'_>) -> bool {
        matches!(self.kind, Kind::All) || self.matches_properties(record.own_properties_raw())
    }

    #[inline(always)]
    fn matches_properties(&self, encoded: &[u8]) -> bool {
        let properties = || PropertyIter::to_forward(encoded);
        match &self.kind {
            Kind::All => true,
            Kind::Tags(tags) => tags.wants(properties()),
            Kind::Sql(node) => node.wants(&properties()),
            Kind::Either(either) => {
                let (tags, node) = &**either;
                tags.wants(properties()) || node.wants(&properties())
            }
        }
    }
}

impl Default for Filter {
    /// A filter for all messages.
    fn default() -> Self {
        Self::all()
    }
}

impl fmt::Display for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

fn check_length(expression: &str) -> Result<()> {
    if expression.len() <= MAX_EXPRESSION_BYTES {
        return Ok(());
    }
    let expected = format!("at most {MAX_EXPRESSION_BYTES} bytes");
    Err(Error::new(Status::FilterIllegal, "the filter expression is too long")
        .expected(expected, expression.len()))
}
