//! The checkpoint's note on the store host. It is in the same sector as [`Notes`](super::Notes),
//! so a crash leaves both old or both new.

use std::net::Ipv4Addr;

const MAGIC: &[u8; 8] = b"CAIRNHS1";
const CRC_BYTES: usize = 4;
pub(super) const HOST_BYTES: usize = 25;

/// The store host that the last opening has chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HostNote {
    pub address: Ipv4Addr,
    /// The number of the disk that had the store. 0 if unknown.
    pub device: u64,
    /// Whether appends returned while their records were only in the memory of the process.
    pub(crate) buffers_appends: bool,
}

impl HostNote {
    pub(super) fn encode(self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        bytes.extend_from_slice(&self.address.octets());
        bytes.extend_from_slice(&self.device.to_be_bytes());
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
        let (device, flag) = rest.split_first_chunk()?;
        Some(Self {
            address: Ipv4Addr::from(*address),
            device: u64::from_be_bytes(*device),
            buffers_appends: flag != [0],
        })
    }
}
