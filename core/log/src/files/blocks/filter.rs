//! The Bloom filter of a block. It has separate words for topics, for tags, and for pairs of both,
//! so that many topics do not hide a rare tag. A key sets up to four bits of one word.

use crate::files::codec::Tagging;

const TOPIC_WORDS: usize = 4;
const TAG_WORDS: usize = 2;
const PAIR_WORDS: usize = 2;
pub(super) const FILTER_WORDS: usize = TOPIC_WORDS + TAG_WORDS + PAIR_WORDS;

/// The hash of a topic or a tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Key {
    mask: u64,
    /// Chooses the word.
    choice: u8,
    /// By how many bits a topic rotates the mask of a tag, to make that of their pair.
    rotation: u8,
}

impl Key {
    /// Stands for the tags inside a pack or an inner batch. No real tag is empty.
    pub(crate) const ANY_TAG: Self = Self::of(b"");

    /// FNV-1a, and a last step that spreads the last byte over the high bits.
    #[inline(always)]
    pub(crate) const fn of(mut name: &[u8]) -> Self {
        let mut hash = 0xCBF2_9CE4_8422_2325_u64;
        while let [byte, rest @ ..] = name {
            hash = (hash ^ *byte as u64).wrapping_mul(0x0000_0100_0000_01B3);
            name = rest;
        }
        let hash = (hash ^ hash >> 32).wrapping_mul(0x9E37_79B9_7F4A_7C15);
        Self {
            mask: 1 << (hash >> 58)
                | 1 << (hash >> 52 & 63)
                | 1 << (hash >> 46 & 63)
                | 1 << (hash >> 40 & 63),
            choice: (hash >> 38 & 3) as u8,
            rotation: (hash >> 32 & 63) as u8,
        }
    }
}

/// Bits of one word of a filter.
#[derive(Debug, Clone, Copy)]
struct Bits {
    word: usize,
    mask: u64,
}

impl Bits {
    #[inline(always)]
    fn of_topic(topic: Key) -> Self {
        Self { word: usize::from(topic.choice) % TOPIC_WORDS, mask: topic.mask }
    }

    #[inline(always)]
    fn of_tag(tag: Key) -> Self {
        Self { word: TOPIC_WORDS + usize::from(tag.choice) % TAG_WORDS, mask: tag.mask }
    }

    #[inline(always)]
    fn of_pair(topic: Key, tag: Key) -> Self {
        Self {
            word: TOPIC_WORDS + TAG_WORDS + usize::from(topic.choice ^ tag.choice) % PAIR_WORDS,
            mask: tag.mask.rotate_left(u32::from(topic.rotation)),
        }
    }
}

/// The keys of one record.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Keys {
    topic: Key,
    tag: Option<Key>,
    has_other_tags: bool,
}

impl Keys {
    #[inline(always)]
    pub(crate) fn new(topic: Key, tagging: Tagging<'_>) -> Self {
        Self { topic, tag: tagging.tag.map(Key::of), has_other_tags: tagging.may_have_other_tags() }
    }
}

/// The topics and tags of a part of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BloomFilter(pub(super) [u64; FILTER_WORDS]);

impl BloomFilter {
    pub(super) const NOTHING: Self = Self([0; _]);
    pub(super) const EVERYTHING: Self = Self([u64::MAX; _]);

    #[inline(always)]
    fn has_bits(&self, Bits { word, mask }: Bits) -> bool {
        self.0[word] & mask == mask
    }

    fn set_bits(&mut self, Bits { word, mask }: Bits) {
        self.0[word] |= mask;
    }

    #[inline(always)]
    pub(crate) fn has_topic(&self, topic: Key) -> bool {
        self.has_bits(Bits::of_topic(topic))
    }

    /// Whether a record of this topic, or of any one, can have a tag.
    #[inline(always)]
    pub(crate) fn has_tag(&self, topic: Option<Key>, tag: Key) -> bool {
        self.has_bits(Bits::of_tag(tag))
            && topic.is_none_or(|topic| self.has_bits(Bits::of_pair(topic, tag)))
    }

    #[inline(always)]
    pub(super) fn has(&self, Keys { topic, tag, has_other_tags }: Keys) -> bool {
        self.has_topic(topic)
            && tag.is_none_or(|tag| self.has_tag(Some(topic), tag))
            && (!has_other_tags || self.has_tag(Some(topic), Key::ANY_TAG))
    }

    pub(super) fn add(&mut self, Keys { topic, tag, has_other_tags }: Keys) {
        self.set_bits(Bits::of_topic(topic));
        if let Some(tag) = tag {
            self.add_tag(topic, tag);
        }
        if has_other_tags {
            self.add_tag(topic, Key::ANY_TAG);
        }
    }

    fn add_tag(&mut self, topic: Key, tag: Key) {
        self.set_bits(Bits::of_tag(tag));
        self.set_bits(Bits::of_pair(topic, tag));
    }

    pub(super) fn join(&mut self, other: &Self) {
        self.0.iter_mut().zip(other.0).for_each(|(word, other)| *word |= other);
    }

    /// Whether a record has a tag that no record of any topic has here.
    pub(super) fn lacks_tag(&self, keys: Keys) -> bool {
        keys.tag.is_some_and(|tag| !self.has_tag(None, tag))
    }

    pub(super) fn has_few_keys(&self) -> bool {
        is_sparse(&self.0)
    }

    pub(super) fn has_few_tags(&self) -> bool {
        is_sparse(&self.0[TOPIC_WORDS..TOPIC_WORDS + TAG_WORDS])
    }
}

/// Whether at most a quarter of the bits are set.
fn is_sparse(words: &[u64]) -> bool {
    words.iter().map(|word| word.count_ones() as usize).sum::<usize>() <= words.len() * 16
}
