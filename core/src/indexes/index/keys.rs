//! The keys of a record that go into the index, and their hashes.

use crate::files::codec::continue_java_hash;
use crate::files::codec::properties::split_keys;

/// The fields of a record that the index needs.
#[derive(Debug, Clone)]
pub(crate) struct IndexRecord<'a> {
    pub(crate) topic: &'a [u8],
    /// The unique key that the producer set. It is indexed before the others.
    pub(crate) unique_key: Option<&'a [u8]>,
    /// The other keys as stored in the record: separated by spaces, or empty.
    pub(crate) keys: &'a [u8],
    pub(crate) physical_offset: u64,
    pub(crate) store_timestamp_ms: i64,
}

/// One key of one record.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Keyed {
    pub(crate) hash: u32,
    /// The physical offset of the record.
    pub(super) offset: u64,
    pub(super) time_ms: i64,
}

impl IndexRecord<'_> {
    /// Adds the record's keys to `into`, in the order in which they go into the file.
    pub(crate) fn keyed(&self, into: &mut Vec<Keyed>) {
        let prefix = prefix_hash(self.topic);
        for key in self.unique_key.into_iter().chain(split_keys(self.keys)) {
            into.push(Keyed {
                hash: without_sign(continue_java_hash(prefix, key)),
                offset: self.physical_offset,
                time_ms: self.store_timestamp_ms,
            });
        }
    }
}

/// The hash of `topic#key`: the absolute value of Java's `String.hashCode`.
pub(crate) fn key_hash(topic: &str, key: &str) -> u32 {
    without_sign(continue_java_hash(prefix_hash(topic.as_bytes()), key.as_bytes()))
}

/// Java's hash of `topic#`.
fn prefix_hash(topic: &[u8]) -> i32 {
    continue_java_hash(continue_java_hash(0, topic), b"#")
}

/// The absolute value. Like in RocketMQ, it is 0 for `i32::MIN`, which has none.
fn without_sign(hash: i32) -> u32 {
    if hash == i32::MIN { 0 } else { hash.unsigned_abs() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::codec::java_hash;

    #[test]
    fn hashes_are_java_s_of_topic_and_key_without_sign() {
        assert_eq!(key_hash("TopicTest", "k1"), 2_746_024);
        for (topic, key) in [("t", "\u{1F680} k"), ("\u{e9}", "a"), ("Log_Topic%A", "key-17")] {
            let whole = java_hash(&format!("{topic}#{key}"));
            assert_eq!(key_hash(topic, key), whole.unsigned_abs());
        }
        assert_eq!(without_sign(java_hash("polygenelubricants")), 0);
        assert_eq!(without_sign(-7), 7);
    }

    #[test]
    fn the_unique_key_comes_first_and_empty_parts_count_for_nothing() {
        let record = IndexRecord {
            topic: b"t",
            unique_key: Some(b"u"),
            keys: b"  a b  a ",
            physical_offset: 9,
            store_timestamp_ms: 5,
        };
        let mut keyed = Vec::new();
        record.keyed(&mut keyed);
        let hashes: Vec<_> = keyed.iter().map(|key| key.hash).collect();
        assert_eq!(hashes, ["u", "a", "b", "a"].map(|key| key_hash("t", key)));
        assert!(keyed.iter().all(|key| (key.offset, key.time_ms) == (9, 5)));
    }
}
