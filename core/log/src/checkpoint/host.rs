//! The checkpoint's note on the store host. It is in the same sector as [`Notes`](super::Notes),
//! so a crash leaves both old or both new.

use std::net::Ipv4Addr;

const MAGIC: &[u8; 8] = b"CAIRNHS1";
const CRC_BYTES: usize = 4;
pub(super) const HOST_BYTES: usize = 25;
/// Tells an offset from the number of a disk, which earlier versions store in its place.
const IS_OFFSET: u64 = 1 << 63;

/// The store host that the last opening has chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HostNote {
    pub address: Ipv4Addr,
    /// The physical offset at which that opening began to append. `None` in a slave, and if a
    /// version before 0.7.0 wrote the note.
    pub(crate) appends_from: Option<u64>,
    /// Whether appends returned while their records were only in the memory of the process.
    pub(crate) buffers_appends: bool,
}

impl HostNote {
    pub(super) fn encode(self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        bytes.extend_from_slice(&self.address.octets());
        bytes.extend_from_slice(&self.appends_from.map_or(0, |it| it | IS_OFFSET).to_be_bytes());
        bytes.push(self.buffers_appends.into());
        bytes.extend_from_slice(&crc32fast::hash(&bytes).to_be_bytes());
        bytes
    }

    /// `None` if the checksum is wrong, or if an older cairnlog or RocketMQ wrote the file.
    pub(super) fn decode(block: &[u8]) -> Option<Self> {
        let (covered, crc) = block.get(..HOST_BYTES)?.split_last_chunk::<CRC_BYTES>()?;
        if u32::from_be_bytes(*crc) != crc32fast::hash(covered) {
            return None;
        }
        let (address, rest) = covered.strip_prefix(MAGIC)?.split_first_chunk::<4>()?;
        let (number, flag) = rest.split_first_chunk()?;
        let number = u64::from_be_bytes(*number);
        Some(Self {
            address: Ipv4Addr::from(*address),
            appends_from: (number & IS_OFFSET != 0).then_some(number & !IS_OFFSET),
            buffers_appends: flag != [0],
        })
    }
}
