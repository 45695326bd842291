//! Compresses and decompresses bodies, in the forms of RocketMQ's clients.

use std::io::{self, Read, Write};
use std::ops::RangeInclusive;

use lz4_flex::frame::{BlockSize, FrameDecoder, FrameEncoder, FrameInfo};

use super::record::sys_flag::{COMPRESSION_METHOD, LZ4, ZSTD};

/// zstd's quickest level with Huffman codes. Higher ones gain little on lines of JSON or text.
const ZSTD_LEVEL: i32 = 1;
/// Up to this size, zstd decompresses in one step, which is faster. A larger content grows step by
/// step, so that a lack of memory is an error.
const MAX_BYTES_AT_ONCE: usize = 8 << 20;
const LZ4_MAGIC: u32 = 0x184D_2204;
/// LZ4 and zstd both skip a frame that begins with one of these numbers.
const SKIPPABLE_MAGIC: RangeInclusive<u32> = 0x184D_2A50..=0x184D_2A5F;

/// Compresses a content with the method that these bits of a system flag name.
pub(super) fn compress(content: &[u8], sys_flag: i32) -> io::Result<Vec<u8>> {
    let body = if sys_flag & COMPRESSION_METHOD == LZ4 {
        // Encoder and decoder allocate two blocks. The allocator would map larger ones each time.
        let frame = FrameInfo::new().block_size(BlockSize::Max64KB);
        let mut encoder = FrameEncoder::with_frame_info(frame, Vec::new());
        encoder.write_all(content)?;
        encoder.finish()?
    } else {
        zrip::compress(content, ZSTD_LEVEL).map_err(io::Error::other)?
    };
    // The CRCs cover only the result. A fault of the encoder would show when the content is gone.
    let mut again = Vec::with_capacity(content.len().min(MAX_BYTES_AT_ONCE));
    decompress(&body, sys_flag, content.len() + 1, &mut again)?;
    if again != content {
        return Err(io::Error::other("the result does not give the content back"));
    }
    Ok(body)
}

/// Decompresses all frames of a body into an empty buffer, but stops after `max_bytes`. Only zeros
/// can follow the last frame, because other bytes could be a damaged one.
pub(super) fn decompress(
    body: &[u8],
    sys_flag: i32,
    max_bytes: usize,
    content: &mut Vec<u8>,
) -> io::Result<()> {
    let decompress_frame = match sys_flag & COMPRESSION_METHOD {
        LZ4 => decompress_lz4_frame,
        ZSTD => decompress_zstd_frame,
        _ => decompress_zlib_stream,
    };
    let mut rest = body;
    loop {
        decompress_frame(&mut rest, max_bytes, content)?;
        if content.len() >= max_bytes || rest.iter().all(|byte| *byte == 0) {
            return Ok(());
        }
    }
}

fn decompress_zlib_stream(
    rest: &mut &[u8],
    max_bytes: usize,
    content: &mut Vec<u8>,
) -> io::Result<()> {
    read_up_to(flate2::bufread::ZlibDecoder::new(rest), max_bytes, content)
}

fn decompress_zstd_frame(
    rest: &mut &[u8],
    max_bytes: usize,
    content: &mut Vec<u8>,
) -> io::Result<()> {
    if pass_skippable_frame(rest)? {
        return Ok(());
    }
    let size = zrip::frame::find_frame_compressed_size(rest).map_err(io::Error::other)?;
    let frame = take(rest, size)?;
    let at_once = max_bytes.min(MAX_BYTES_AT_ONCE).saturating_sub(content.len());
    match zrip::decompress_frame_into(frame, content, at_once) {
        Ok(_) => Ok(()),
        Err(zrip::DecompressError::OutputTooSmall) => {
            read_up_to(zrip::FrameDecoder::with_limit(frame, usize::MAX), max_bytes, content)
        }
        Err(error) => Err(io::Error::other(error)),
    }
}

fn decompress_lz4_frame(
    rest: &mut &[u8],
    max_bytes: usize,
    content: &mut Vec<u8>,
) -> io::Result<()> {
    if pass_skippable_frame(rest)? {
        return Ok(());
    }
    let mut decoder = FrameDecoder::new(take(rest, lz4_frame_size(rest)?)?);
    // The decoder also reports an end after an empty block.
    while !decoder.get_ref().is_empty() && content.len() < max_bytes {
        read_up_to(&mut decoder, max_bytes, content)?;
    }
    Ok(())
}

/// The size of the LZ4 frame at the beginning of these bytes. Fails if it lacks its end mark.
fn lz4_frame_size(bytes: &[u8]) -> io::Result<usize> {
    const HAS_DICTIONARY_ID: u8 = 0x01;
    const HAS_CONTENT_CHECKSUM: u8 = 0x04;
    const HAS_CONTENT_SIZE: u8 = 0x08;
    const HAS_BLOCK_CHECKSUMS: u8 = 0x10;
    const IS_UNCOMPRESSED_BLOCK: u32 = 1 << 31;
    let mut rest = bytes;
    if take_u32(&mut rest)? != LZ4_MAGIC {
        return Err(io::Error::other("a frame does not begin with the magic number of LZ4"));
    }
    let flags = take(&mut rest, 1)?[0];
    let optional = |flag: u8, size: usize| if flags & flag == 0 { 0 } else { size };
    // The size of the blocks, the optional fields, and the checksum of the header.
    take(&mut rest, 1 + optional(HAS_CONTENT_SIZE, 8) + optional(HAS_DICTIONARY_ID, 4) + 1)?;
    while let block @ 1.. = take_u32(&mut rest)? {
        let size = (block & !IS_UNCOMPRESSED_BLOCK) as usize;
        take(&mut rest, size + optional(HAS_BLOCK_CHECKSUMS, 4))?;
    }
    take(&mut rest, optional(HAS_CONTENT_CHECKSUM, 4))?;
    Ok(bytes.len() - rest.len())
}

/// Returns false, and takes no bytes, if the next frame is not skippable.
fn pass_skippable_frame(rest: &mut &[u8]) -> io::Result<bool> {
    let mut after = *rest;
    if !SKIPPABLE_MAGIC.contains(&take_u32(&mut after)?) {
        return Ok(false);
    }
    let size = take_u32(&mut after)?;
    take(&mut after, size as usize)?;
    *rest = after;
    Ok(true)
}

fn take<'a>(rest: &mut &'a [u8], count: usize) -> io::Result<&'a [u8]> {
    rest.split_off(..count).ok_or_else(cut_frame)
}

fn take_u32(rest: &mut &[u8]) -> io::Result<u32> {
    let (number, after) = rest.split_first_chunk().ok_or_else(cut_frame)?;
    *rest = after;
    Ok(u32::from_le_bytes(*number))
}

fn cut_frame() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "it ends inside a frame")
}

/// Reads to the end, or until the content has `max_bytes`.
fn read_up_to(from: impl Read, max_bytes: usize, content: &mut Vec<u8>) -> io::Result<()> {
    from.take(max_bytes.saturating_sub(content.len()) as u64).read_to_end(content).map(drop)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use crate::files::codec::content::content;
    use crate::files::codec::record::sys_flag::COMPRESSED;
    use crate::types::status::Status;

    /// `"20 pears, "` 20 times, as RocketMQ 5.3.3 compresses it.
    const BY_ROCKETMQ: [(i32, &str); 4] = [
        (0x101, "04224D1860707314000000AF32302070656172732C200A00A6506172732C2000000000"),
        (0x201, "28B52FFD00588C00005032302070656172732C200100BB520509010000"),
        (0x301, "785E33325028484D2C2AD651301AD22C00D29E3A35"),
        (0x001, "785E33325028484D2C2AD651301AD22C00D29E3A35"),
    ];

    fn bytes(digits: &str) -> Vec<u8> {
        let byte = |at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap();
        (0..digits.len()).step_by(2).map(byte).collect()
    }

    #[test]
    fn what_rocketmq_compressed_is_read() {
        for (flag, digits) in BY_ROCKETMQ {
            let body = bytes(digits);
            assert_eq!(*content(&body, flag, None).unwrap(), *"20 pears, ".repeat(20).as_bytes());
            assert_eq!(*content(&body, flag - 1, None).unwrap(), body);
            assert_eq!(*content(&body, flag, Some(8)).unwrap(), *b"20 pears");
            assert_eq!(*content(&body, flag - 1, Some(8)).unwrap(), body[..8]);
            for length in 0..body.len() {
                let cut = content(&body[..length], flag, None).unwrap_err();
                assert_eq!(cut.status(), Status::Corruption, "{flag:#x} {length}");
            }
        }
    }

    const SKIPPABLE: &[u8] = b"\x53\x2A\x4D\x18\x03\0\0\0abc";

    #[test]
    fn a_body_of_several_frames_gives_all_of_them_or_an_error() {
        let pears = "20 pears, ".repeat(20);
        for (flag, digits) in BY_ROCKETMQ {
            let frame = bytes(digits);
            let two = frame.repeat(2);
            assert_eq!(*content(&two, flag, None).unwrap(), *pears.repeat(2).as_bytes());
            assert_eq!(*content(&two, flag, Some(208)).unwrap(), pears.repeat(2).as_bytes()[..208]);
            for length in frame.len() + 1..two.len() {
                assert!(content(&two[..length], flag, None).is_err(), "{flag:#x} {length}");
            }
            let followed_by =
                |end: &[u8]| content(&[&frame, end].concat(), flag, None).map(Vec::from);
            assert_eq!(followed_by(&[0; 9]).unwrap(), pears.as_bytes());
            assert_eq!(followed_by(b"\0\0\0\0 plums").unwrap_err().status(), Status::Corruption);
            assert!(content(&[0; 30], flag, None).is_err());
        }
    }

    #[test]
    fn skippable_frames_have_no_content() {
        for (flag, digits) in &BY_ROCKETMQ[..2] {
            let frame = bytes(digits);
            let body = [SKIPPABLE, &frame, SKIPPABLE, SKIPPABLE, &frame, SKIPPABLE].concat();
            assert_eq!(*content(&body, *flag, None).unwrap(), *"20 pears, ".repeat(40).as_bytes());
            assert_eq!(*content(&body, *flag, Some(8)).unwrap(), *b"20 pears");
            assert!(content(&body[..body.len() - 1], *flag, None).is_err());
        }
    }

    #[test]
    fn an_empty_block_does_not_end_a_frame_of_lz4() {
        let frame = bytes(BY_ROCKETMQ[0].1);
        let (head, block) = frame[..frame.len() - 4].split_at(7);
        let empty_block = [1, 0, 0, 0, 0];
        let cut = [head, block, &empty_block].concat();
        assert!(content(&cut, 0x101, None).is_err());
        let whole = [&cut, block, &[0; 4]].concat();
        assert_eq!(*content(&whole, 0x101, None).unwrap(), *"20 pears, ".repeat(40).as_bytes());
    }

    #[test]
    fn a_frame_of_lz4_can_have_checksums_and_its_size() {
        let text = "20 pears, ".repeat(20_000);
        let info = super::FrameInfo::new()
            .block_size(super::BlockSize::Max64KB)
            .block_mode(lz4_flex::frame::BlockMode::Linked)
            .block_checksums(true)
            .content_checksum(true)
            .content_size(Some(text.len() as u64));
        let mut encoder = super::FrameEncoder::with_frame_info(info, Vec::new());
        encoder.write_all(text.as_bytes()).unwrap();
        let mut two = encoder.finish().unwrap().repeat(2);
        assert_eq!(*content(&two, 0x101, None).unwrap(), *text.repeat(2).as_bytes());
        *two.last_mut().unwrap() ^= 1;
        assert!(content(&two, 0x101, None).is_err());
    }

    #[test]
    fn a_small_body_does_not_fill_the_memory() {
        let zeros = vec![0; 2 << 20];
        let mut zlib = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::best());
        zlib.write_all(&zeros).unwrap();
        let zstd = zrip::compress(&zeros, 1).unwrap();
        let frames = zrip::compress(&zeros[..1 << 16], 1).unwrap().repeat(32);
        for (flag, body) in [(COMPRESSED, zlib.finish().unwrap()), (0x201, zstd), (0x201, frames)] {
            assert_eq!(*content(&body, flag, Some(9)).unwrap(), [0; 9]);
            let error = content(&body, flag, None).unwrap_err();
            assert!(error.to_string().contains("more than 1048576 bytes"), "{error}");
        }
    }
}
