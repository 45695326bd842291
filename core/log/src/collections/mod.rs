//! Maps and sorting that cost the compiler little.
//!
//! The compiler makes a copy of generic code for each type that uses it, and the standard library's
//! B-tree and sort are large. So the engine uses this module, with two exceptions for the B-tree:
//! public signatures, and long-lived maps that grow with the number of messages.
//!
//! With aliases of `BTreeMap` and `BTreeSet`, and with `sort_by`, the C library is 8.8% larger
//! (17.9 instead of 16.5 MB), and the small one 3.3%. These are the files that the profiles
//! `release` and `lite` build for x86_64 with Rust 1.95.

mod json;
mod ordered_map;
mod ordered_set;
mod queue_map;
mod sort;

use std::collections::BTreeMap;

pub use json::{json_fields, json_object};
pub use ordered_map::OrderedMap;
pub use ordered_set::OrderedSet;
pub use queue_map::QueueMap;
pub use sort::Sort;

/// Replaces `collect`, which would compile a sort for each caller.
pub fn b_tree_of<K: Ord, V>(entries: impl Iterator<Item = (K, V)>) -> BTreeMap<K, V> {
    let mut map = BTreeMap::new();
    map.extend(entries);
    map
}
