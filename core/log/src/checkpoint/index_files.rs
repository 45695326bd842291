//! The checkpoint's note on the files of the key index. It is in the same sector as
//! [`Notes`](super::Notes), so a crash leaves both old or both new.

const MAGIC: &[u8; 8] = b"CAIRNIX1";
/// The fingerprint of the files, and a checksum.
pub(super) const INDEX_FILES_BYTES: usize = 8;

/// The checksum also covers the letters and `index_end`, which are not in the block.
pub(super) fn encode(fingerprint: u32, index_end: u64) -> Vec<u8> {
    let fingerprint = fingerprint.to_be_bytes();
    let crc = crc32fast::hash(&[&MAGIC[..], &index_end.to_be_bytes(), &fingerprint].concat());
    [fingerprint, crc.to_be_bytes()].concat()
}

/// `None` if the checksum is wrong, or if a version before 0.4.0 wrote the file.
pub(super) fn decode(block: &[u8], index_end: u64) -> Option<u32> {
    let fingerprint = u32::from_be_bytes(*block.first_chunk()?);
    block.starts_with(&encode(fingerprint, index_end)).then_some(fingerprint)
}
