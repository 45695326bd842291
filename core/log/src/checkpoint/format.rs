//! The number of the store's format.
//!
//! Every later version must keep this block in its place and in its form, so that earlier versions
//! can refuse a store that they would misread.

use std::path::Path;

use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// The format that this version writes. It also reads all earlier ones.
const FORMAT: u32 = 4;
const MAGIC: &[u8; 8] = b"CAIRNFMT";
/// The letters, the number, and a checksum.
pub(super) const FORMAT_BYTES: usize = 16;

/// The block with the format of this version.
pub(super) fn encode() -> Vec<u8> {
    block_of(FORMAT)
}

fn block_of(format: u32) -> Vec<u8> {
    let mut bytes = [&MAGIC[..], &format.to_be_bytes()].concat();
    bytes.extend_from_slice(&crc32fast::hash(&bytes).to_be_bytes());
    bytes
}

/// `None` if the checksum is wrong, or if RocketMQ or a version before 0.3.0 wrote the file.
fn decode(bytes: &[u8]) -> Option<u32> {
    let number = bytes.strip_prefix(MAGIC)?.first_chunk()?;
    let format = u32::from_be_bytes(*number);
    bytes.starts_with(&block_of(format)).then_some(format)
}

/// Fails if the block at the start of `bytes` names a format that this version does not know.
pub(super) fn check(bytes: &[u8], store_path: &Path) -> Result<()> {
    match decode(bytes) {
        Some(format) if format > FORMAT => {
            let what = "a later version of cairnlog wrote this store";
            Err(Error::new(Status::Unsupported, what)
                .at_path(store_path)
                .expected(format!("format {FORMAT} or an earlier one"), format!("format {format}"))
                .advise("upgrade cairnlog"))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_intact_block_names_a_later_format() {
        let check = |bytes: &[u8]| check(bytes, Path::new("store")).map_err(|error| error.status());
        assert_eq!(encode().len(), FORMAT_BYTES);
        assert_eq!(check(&encode()), Ok(()));
        assert_eq!(check(&[0; FORMAT_BYTES]), Ok(()));

        let later = block_of(FORMAT + 1);
        assert_eq!(check(&later), Err(Status::Unsupported));
        for index in 0..FORMAT_BYTES {
            let mut damaged = later.clone();
            damaged[index] ^= 0x10;
            assert_eq!(check(&damaged), Ok(()), "byte {index}");
            assert_eq!(check(&later[..index]), Ok(()), "{index} bytes");
        }
    }
}
