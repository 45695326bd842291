//! Filters, which select the messages for a reader.

use engine::Filter;

use crate::boundary;
use crate::error::cairn_error;
use crate::read::{cairn_message_view, viewed};
use crate::status::cairn_status;
use crate::text::cairn_str;

/// A filter for messages. You can use it for any number of reads, of any store, on any number of
/// threads at once. You can free it while tails or consumers still use it.
pub struct cairn_filter {
    filter: Filter,
}

impl cairn_filter {
    /// The engine's filter. Null means all messages.
    pub(crate) fn engine_filter(filter: Option<&Self>) -> Filter {
        filter.map_or_else(Filter::all, |own| own.filter.clone())
    }
}

/// Makes a filter for messages that have one of several tags, for example `A || B || C`. `*` or an
/// empty text is a filter for all messages. An expression that compares something, for example
/// `weight > 5`, is a condition as for `cairn_filter_from_sql`.
///
/// Such a condition also selects the messages that have its whole text as their tag.
///
/// Gives `CAIRN_STATUS_FILTER_ILLEGAL` if the expression names no tag, compares something but is no
/// correct condition, is longer than 64 KiB, or is not UTF-8.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_filter_from_tags(
    expression: cairn_str,
    out_filter: *mut *mut cairn_filter,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_filter = require!(out out_filter).clear();
        let expression = text!(expression, FilterIllegal);
        out_filter.give(cairn_filter { filter: Filter::tags(expression)? });
        Ok(())
    })
}

/// Makes a filter for messages whose properties meet an SQL92 condition, for example `price BETWEEN
/// 10 AND 20 AND region IN ('north', 'west')`.
///
/// The condition can use `AND`, `OR`, `NOT`, `= <> > >= < <=`, `BETWEEN`, `IN`, `CONTAINS`,
/// `STARTSWITH`, `ENDSWITH`, `IS NULL`, numbers, `'text'`, `TRUE` and `FALSE`. `TAGS` and `KEYS`
/// are the tag and the keys. A message does not match if it lacks a property that the condition
/// needs, or if the values cannot be compared.
///
/// Gives `CAIRN_STATUS_FILTER_ILLEGAL` if the condition is wrong, longer than 64 KiB, or not UTF-8.
/// `cairn_error_offset` then gives the position of the fault, in bytes.
///
/// No comparison is true for a missing property, not even `price <> 5`. Numbers are compared by
/// their value, so `price < 15` finds `9.99`. Write parentheses after `NOT`, because
/// `NOT price = 5` means `(NOT price) = 5`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_filter_from_sql(
    expression: cairn_str,
    out_filter: *mut *mut cairn_filter,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_filter = require!(out out_filter).clear();
        let expression = text!(expression, FilterIllegal);
        out_filter.give(cairn_filter { filter: Filter::sql(expression)? });
        Ok(())
    })
}

/// Returns whether a message matches a filter. Use it for messages that you read by physical
/// offset. A NULL filter matches all messages.
///
/// # Safety
/// The batch of `view` is not freed yet.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_filter_matches(
    filter: *const cairn_filter,
    view: *const cairn_message_view,
) -> bool {
    value!(false, {
        // SAFETY: the caller gives the same guarantee.
        let message = unsafe { viewed(view) }?;
        let filter = optional!(filter);
        Some(filter.is_none_or(|own| own.filter.matches(message)))
    })
}

/// Frees a filter.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_filter_free(filter: *mut cairn_filter) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(filter) }
}
