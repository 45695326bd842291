//! The files of the block index, as `docs/internals/formats.md` describes them.

use std::fs::File;
use std::io::{self, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use cairnlog::{PROPERTY_PACK, PropertyIter, RecordView};

use super::{i32_at, i64_at, read_full};
use crate::rocketmq::INNER_BATCH;

pub(crate) const DIRECTORY: &str = "blockindex";
const ENTRY_BYTES: usize = 96;
const NODE_ENTRIES: usize = 64;
const ANCHOR_AT: usize = 80;
const CHECKSUM_AT: usize = 92;
/// The levels below the root.
const HEIGHT: u32 = 2;

/// Identifies the last record of a block. The positions are in the log file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Anchor {
    pub(crate) start: u32,
    pub(crate) end: u32,
    pub(crate) crc: u32,
}

impl Anchor {
    /// The CRC that the anchor of a record has.
    pub(crate) fn crc_of(record: &RecordView<'_>) -> u32 {
        let (head, after_body) = record.around_body();
        crc32fast::hash(&[head, after_body].concat())
    }
}

/// The entry of a block, or one that sums up others.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry {
    pub(crate) oldest_ms: i64,
    pub(crate) newest_ms: i64,
    filter: [u64; 8],
    pub(crate) anchor: Anchor,
}

impl Entry {
    /// `None` if it is damaged, or does not follow the `previous` anchor.
    fn decode(bytes: &[u8], previous: Anchor) -> Option<Self> {
        let word = |at| i32_at(bytes, at).cast_unsigned();
        let mut checksum = crc32fast::Hasher::new();
        checksum.update(b"CAIRNBI1");
        checksum.update(
            [previous.start, previous.end, previous.crc].map(u32::to_be_bytes).as_flattened(),
        );
        checksum.update(bytes.get(..CHECKSUM_AT)?);
        let [start, end, crc] = [0, 4, 8].map(|at| word(ANCHOR_AT + at));
        let is_sound =
            checksum.finalize() == word(CHECKSUM_AT) && (previous.end..end).contains(&start);
        is_sound.then(|| Self {
            oldest_ms: i64_at(bytes, 0),
            newest_ms: i64_at(bytes, 8),
            filter: std::array::from_fn(|number| i64_at(bytes, 16 + 8 * number).cast_unsigned()),
            anchor: Anchor { start, end, crc },
        })
    }

    /// Keeps only what the entry above it has, too. A scan must pass both.
    fn limit_to(&mut self, above: &Self) {
        self.oldest_ms = self.oldest_ms.max(above.oldest_ms);
        self.newest_ms = self.newest_ms.min(above.newest_ms);
        self.filter.iter_mut().zip(above.filter).for_each(|(word, above)| *word &= above);
    }

    /// Whether each scan that wants a record would read this block.
    pub(crate) fn has(&self, record: &RecordView<'_>) -> bool {
        let has = |word: usize, mask: u64| self.filter[word] & mask == mask;
        let topic = Key::of(record.topic_bytes());
        let has_tag = |tag: &[u8]| {
            let tag = Key::of(tag);
            has(4 + tag.choice % 2, tag.mask)
                && has(6 + (topic.choice ^ tag.choice) % 2, tag.mask.rotate_left(topic.rotation))
        };
        let mut tag = None;
        let mut is_pack = false;
        let mut has_tags = true;
        for (name, value) in PropertyIter::new(record.own_properties_raw()) {
            if name == b"TAGS" {
                tag = Some(value);
            } else if name == PROPERTY_PACK.as_bytes() {
                is_pack = value == b"1";
            } else if name == b"CAIRN_PACK_HAS" {
                has_tags = value.contains(&b't');
            }
        }
        let has_other_tags = is_pack && has_tags || record.sys_flag() & INNER_BATCH != 0;
        (self.oldest_ms..=self.newest_ms).contains(&record.store_timestamp_ms())
            && has(topic.choice, topic.mask)
            && tag.is_none_or(has_tag)
            && (!has_other_tags || has_tag(b""))
    }
}

/// The bits of a topic or a tag.
struct Key {
    mask: u64,
    choice: usize,
    rotation: u32,
}

impl Key {
    fn of(name: &[u8]) -> Self {
        let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01B3);
        let hash = name.iter().fold(0xCBF2_9CE4_8422_2325, step);
        let hash = (hash ^ hash >> 32).wrapping_mul(0x9E37_79B9_7F4A_7C15);
        let mask = [40, 46, 52, 58].iter().fold(0, |mask, at| mask | 1 << (hash >> at & 63));
        Self { mask, choice: (hash >> 38 & 3) as usize, rotation: (hash >> 32 & 63) as u32 }
    }
}

/// The index of the log file that begins at a physical offset.
pub(crate) fn path_of(store: &Path, start: u64) -> PathBuf {
    store.join(DIRECTORY).join(format!("{start:020}"))
}

/// The blocks of a file, up to the first one that is damaged or missing. Nobody has compared them
/// with the log. Empty if there is no such file, or if it cannot be read.
pub(crate) fn read_blocks(path: &Path) -> Vec<Entry> {
    let mut blocks = Vec::new();
    // To open a pipe would wait for its writer.
    if let Some(mut file) = path.is_file().then(|| File::open(path).ok()).flatten() {
        let _ = read_below(&mut file, 0, HEIGHT, &mut blocks);
    }
    blocks
}

/// Adds the blocks below a node.
fn read_below(
    file: &mut File,
    node: usize,
    height: u32,
    blocks: &mut Vec<Entry>,
) -> io::Result<()> {
    let last_anchor = |blocks: &[Entry]| blocks.last().map(|it| it.anchor).unwrap_or_default();
    let mut bytes = [0; NODE_ENTRIES * ENTRY_BYTES];
    file.seek(SeekFrom::Start((node * bytes.len()) as u64))?;
    read_full(file, &mut bytes)?;
    for (number, encoded) in bytes.chunks(ENTRY_BYTES).enumerate() {
        let entry = Entry::decode(encoded, last_anchor(blocks));
        if height == 0 {
            let Some(entry) = entry else { break };
            blocks.push(entry);
            continue;
        }
        let first = blocks.len();
        let nodes_in_each = if height == HEIGHT { 1 + NODE_ENTRIES } else { 1 };
        read_below(file, node + 1 + number * nodes_in_each, height - 1, blocks)?;
        // The child after the last entry is not full yet.
        let Some(entry) = entry.filter(|it| it.anchor == last_anchor(blocks)) else { break };
        blocks.iter_mut().skip(first).for_each(|block| block.limit_to(&entry));
    }
    Ok(())
}
