//! A set of queue offsets that stays small, both for long runs and for many short ones.

use std::collections::VecDeque;
use std::fmt;
use std::ops::Range;

/// The number of offsets in a word.
const BITS: u64 = 64;
const FULL: u64 = u64::MAX;

/// A bitmap without its empty words, in which neighbouring full words are one entry. It takes at
/// most 3 bits for each offset between its first and its last one.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct OffsetSet {
    /// Sorted. Most changes are near one of the ends.
    entries: VecDeque<Entry>,
}

/// The words from `start` to before `end`, each with these bits. Only full words are repeated.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Entry {
    start: u64,
    end: u64,
    bits: u64,
}

impl Entry {
    /// The entries of a range of offsets. These are at most three.
    fn of(mut offsets: Range<u64>) -> impl Iterator<Item = Self> {
        std::iter::from_fn(move || {
            if offsets.is_empty() {
                return None;
            }
            let start = offsets.start / BITS;
            let first_bit = offsets.start % BITS;
            let count = (offsets.end - offsets.start).min(BITS - first_bit);
            let end = if count == BITS { offsets.end / BITS } else { start + 1 };
            offsets.start = end.saturating_mul(BITS);
            Some(Self { start, end, bits: FULL >> (BITS - count) << first_bit })
        })
    }

    fn is_continued_by(&self, next: &Self) -> bool {
        self.end == next.start && self.bits == FULL && next.bits == FULL
    }

    /// Removes the first run of offsets.
    fn pop_run(&mut self) -> Option<Range<u64>> {
        if self.bits == 0 {
            return None;
        }
        let first_bit = self.bits.trailing_zeros();
        let end_bit = first_bit + (self.bits >> first_bit).trailing_ones();
        self.bits &= FULL.unbounded_shl(end_bit);
        Some(self.start * BITS + u64::from(first_bit)..(self.end - 1) * BITS + u64::from(end_bit))
    }
}

impl OffsetSet {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(crate) fn len(&self) -> u64 {
        self.entries.iter().map(|it| (it.end - it.start) * u64::from(it.bits.count_ones())).sum()
    }

    #[inline]
    pub(crate) fn first(&self) -> Option<u64> {
        self.entries.front().map(|it| it.start * BITS + u64::from(it.bits.trailing_zeros()))
    }

    /// The offset after the last one. 0 for an empty set.
    pub(crate) fn end(&self) -> u64 {
        self.entries.back().map_or(0, |it| (it.end - 1) * BITS + u64::from(it.bits.ilog2()) + 1)
    }

    #[inline]
    pub(crate) fn contains(&self, offset: u64) -> bool {
        !self.is_empty() && self.word(offset / BITS) >> (offset % BITS) & 1 == 1
    }

    /// The runs of neighbouring offsets, in their order.
    pub(crate) fn runs(&self) -> impl Iterator<Item = Range<u64>> {
        self.runs_in(0..u64::MAX)
    }

    /// The parts of the runs that are in a range.
    pub(crate) fn runs_in(&self, within: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        let Range { start, end } = within;
        let entries = self.entries.range(self.index_of(start / BITS)..).copied();
        let runs_of = move |mut entry: Entry| {
            if entry.end - 1 == start / BITS {
                entry.start = start / BITS;
                entry.bits &= FULL << (start % BITS);
            }
            std::iter::from_fn(move || entry.pop_run())
        };
        let mut parts = entries
            .flat_map(runs_of)
            .map(move |run| run.start.max(start)..run.end.min(end))
            .take_while(|run| !run.is_empty())
            .peekable();
        std::iter::from_fn(move || {
            let mut run = parts.next()?;
            while let Some(next) = parts.next_if(|next| next.start == run.end) {
                run.end = next.end;
            }
            Some(run)
        })
    }

    pub(crate) fn insert(&mut self, offsets: Range<u64>) {
        for added in Entry::of(offsets) {
            self.replace(Entry { bits: self.word(added.start) | added.bits, ..added });
        }
    }

    /// Inserts the offset `32 * number + n` for each bit `n` that is set.
    pub(crate) fn insert_half_word(&mut self, number: u64, bits: u32) {
        let start = number / 2;
        let bits = self.word(start) | u64::from(bits) << (number % 2 * 32);
        self.replace(Entry { start, end: start + 1, bits });
    }

    pub(crate) fn remove(&mut self, offsets: Range<u64>) {
        if self.is_empty() {
            return;
        }
        for removed in Entry::of(offsets) {
            self.replace(Entry { bits: self.word(removed.start) & !removed.bits, ..removed });
        }
        if self.is_empty() {
            self.entries.shrink_to(4);
        }
    }

    pub(crate) fn keep_within(&mut self, offsets: Range<u64>) {
        self.remove(0..offsets.start);
        self.remove(offsets.end..u64::MAX);
    }

    pub(crate) fn union(&self, other: &Self) -> Self {
        self.combine(other, |own, other| own | other)
    }

    pub(crate) fn difference(&self, other: &Self) -> Self {
        self.combine(other, |own, other| own & !other)
    }

    fn combine(&self, other: &Self, operation: fn(u64, u64) -> u64) -> Self {
        let mut combined = Self::default();
        let mut sides = [self, other].map(|set| set.entries.iter().peekable());
        let mut start = 0;
        while start < u64::MAX {
            // The words of each side from `start` on, as far as they are equal.
            let [own, other] = sides.each_mut().map(|entries| {
                entries.next_if(|entry| entry.end <= start);
                match entries.peek() {
                    Some(entry) if entry.start <= start => **entry,
                    next => Entry { start, end: next.map_or(u64::MAX, |it| it.start), bits: 0 },
                }
            });
            let end = own.end.min(other.end);
            combined.push(Entry { start, end, bits: operation(own.bits, other.bits) });
            start = end;
        }
        combined
    }

    /// The set as the text that `docs/internals/formats.md` describes.
    pub(crate) fn to_text(&self) -> String {
        let mut text = String::new();
        let mut last_end = 0;
        for Entry { start, end, bits } in &self.entries {
            text += &format!("{:x}:{:x}:{bits:x} ", start - last_end, end - start);
            last_end = *end;
        }
        text.pop();
        text
    }

    /// `None` if the text is not one of [`Self::to_text`].
    pub(crate) fn from_text(text: &str) -> Option<Self> {
        let mut set = Self::default();
        let mut end = 0_u64;
        for item in text.split_ascii_whitespace() {
            let mut numbers = item.splitn(3, ':').map(|it| u64::from_str_radix(it, 16).ok());
            let start = end.checked_add(numbers.next()??)?;
            end = start.checked_add(numbers.next()??)?;
            let bits = numbers.next()??;
            if end == start || end > u64::MAX / BITS || bits != FULL && end - start > 1 {
                return None;
            }
            set.push(Entry { start, end, bits });
        }
        Some(set)
    }

    /// The index of the entry with a word, or of the first one after it.
    fn index_of(&self, word: u64) -> usize {
        self.entries.partition_point(|entry| entry.end <= word)
    }

    fn word(&self, word: u64) -> u64 {
        let entry = self.entries.get(self.index_of(word));
        entry.filter(|entry| entry.start <= word).map_or(0, |entry| entry.bits)
    }

    /// Adds words after all others.
    fn push(&mut self, new: Entry) {
        match self.entries.back_mut() {
            _ if new.bits == 0 => {}
            Some(last) if last.is_continued_by(&new) => last.end = new.end,
            _ => self.entries.push_back(new),
        }
    }

    fn replace(&mut self, new: Entry) {
        let first = self.split_at(new.start);
        let end = self.split_at(new.end);
        if new.bits == 0 {
            self.entries.drain(first..end);
            return;
        }
        if first == end {
            self.entries.insert(first, new);
        } else {
            self.entries[first] = new;
            self.entries.drain(first + 1..end);
        }
        self.join_at(first + 1);
        self.join_at(first);
    }

    /// Splits the entry that has both a word and the one before it. Returns [`Self::index_of`].
    fn split_at(&mut self, word: u64) -> usize {
        let index = self.index_of(word);
        let Some(entry) = self.entries.get_mut(index).filter(|entry| entry.start < word) else {
            return index;
        };
        let rest = Entry { start: word, ..*entry };
        entry.end = word;
        self.entries.insert(index + 1, rest);
        index + 1
    }

    /// Joins an entry with the one before it, if it continues that.
    fn join_at(&mut self, index: usize) {
        if index > 0
            && let Some(entry) = self.entries.get(index).copied()
            && self.entries[index - 1].is_continued_by(&entry)
        {
            self.entries[index - 1].end = entry.end;
            self.entries.remove(index);
        }
    }
}

impl From<Range<u64>> for OffsetSet {
    fn from(offsets: Range<u64>) -> Self {
        Self { entries: Entry::of(offsets).collect() }
    }
}

impl FromIterator<Range<u64>> for OffsetSet {
    fn from_iter<I: IntoIterator<Item = Range<u64>>>(runs: I) -> Self {
        let mut set = Self::default();
        runs.into_iter().for_each(|run| set.insert(run));
        set
    }
}

impl fmt::Debug for OffsetSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.runs()).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn long_runs_and_many_short_ones_take_few_entries() {
        let all = OffsetSet::from(5..u64::MAX);
        assert_eq!(all.entries.len(), 3);
        assert_eq!(all.runs().next(), Some(5..all.end()));
        let even: OffsetSet = (0..6400).step_by(2).map(|at| at..at + 1).collect();
        assert_eq!(even.entries.len(), 100);
    }

    #[test]
    fn a_wrong_text_is_refused() {
        for text in ["1", "0:1", "0:1:1:1", "0:0:1", "0:2:5", "x:1:1", "ffffffffffffffff:1:1"] {
            assert_eq!(OffsetSet::from_text(text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn it_is_a_set(
            steps in prop::collection::vec(
                (any::<bool>(), 0..400_u64, prop_oneof![0..4_u64, 0..300_u64]),
                0..30,
            ),
        ) {
            let mut set = OffsetSet::default();
            let mut model = BTreeSet::new();
            for (inserts, start, length) in steps {
                let range = start..start + length;
                let within = set.runs_in(range.clone()).flatten();
                prop_assert!(within.eq(model.range(range.clone()).copied()));
                prop_assert_eq!(set.contains(start), model.contains(&start));
                let before = set.clone();
                if inserts {
                    set.insert(range.clone());
                    model.extend(range.clone());
                    prop_assert_eq!(&set, &OffsetSet::from(range).union(&before));
                } else {
                    set.remove(range.clone());
                    model.retain(|offset| !range.contains(offset));
                    prop_assert_eq!(&set, &before.difference(&range.into()));
                }
                prop_assert!(set.runs().flatten().eq(model.iter().copied()));
                prop_assert!(set.runs().all(|run| !model.contains(&run.end)));
                prop_assert_eq!(set.len(), model.len() as u64);
                prop_assert_eq!(set.first(), model.first().copied());
                prop_assert_eq!(set.end(), model.last().map_or(0, |last| last + 1));
                prop_assert_eq!(&set, &OffsetSet::from_text(&set.to_text()).unwrap());
            }
        }
    }
}
