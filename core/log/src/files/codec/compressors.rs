//! Compresses and decompresses bodies, in the forms of RocketMQ's clients.
//!
//! Each thread [keeps](super::kept) its encoders and its decoder of zstd. The libraries for zstd
//! and zlib build their tables on the stack, so they are only called through [`with_stack`].

use std::io::{self, Read, Write};
use std::ops::RangeInclusive;

use lz4_flex::frame::{BlockSize, FrameDecoder, FrameEncoder, FrameInfo};
use zrip::{CompressContext, DecompressContext};

use super::kept::{Buffer, Slot};
use super::record::sys_flag::{COMPRESSION_METHOD, LZ4, ZSTD};
use crate::sys::stack::with_stack;

/// zstd's quickest level with Huffman codes. Higher ones gain little on lines of JSON or text.
const ZSTD_LEVEL: i32 = 1;
/// Up to this size, a frame is decompressed in one step, which is faster. A larger content grows
/// step by step, so that a lack of memory is an error.
const MAX_BYTES_AT_ONCE: usize = 8 << 20;
const LZ4_MAGIC: u32 = 0x184D_2204;
/// LZ4 and zstd both skip a frame that begins with one of these numbers.
const SKIPPABLE_MAGIC: RangeInclusive<u32> = 0x184D_2A50..=0x184D_2A5F;
/// That number, and the size of the rest.
const SKIPPABLE_HEAD_BYTES: usize = 8;
/// The blocks that we write. An encoder has two buffers of this size.
const LZ4_BLOCK_BYTES: usize = 64 << 10;
const ZSTD_BLOCK_BYTES: usize = 128 << 10;
/// The most that the tables of an encoder or a decoder take for a short content.
const TABLES_BYTES: usize = 48 << 10;
/// The stack that the libraries need, with room to spare. They use 27 and 53 KiB on x86-64.
const ZSTD_STACK_BYTES: usize = 48 << 10;
const ZLIB_STACK_BYTES: usize = 96 << 10;

thread_local! {
    static LZ4_ENCODER: Slot<Box<FrameEncoder<Vec<u8>>>> = const { Slot::new() };
    static ZSTD_ENCODER: Slot<Box<CompressContext>> = const { Slot::new() };
    static ZSTD_DECODER: Slot<DecompressContext> = const { Slot::new() };
}

/// Compresses a content with the method that these bits of a system flag name.
pub(super) fn compress(content: &[u8], sys_flag: i32) -> io::Result<Vec<u8>> {
    let is_lz4 = sys_flag & COMPRESSION_METHOD == LZ4;
    let body = if is_lz4 { compress_lz4(content) } else { compress_zstd(content) }?;
    // The CRCs cover only the result. A fault of the encoder would show when the content is gone.
    let mut again = Buffer::for_check();
    again.reserve(content.len().min(MAX_BYTES_AT_ONCE));
    decompress(&body, sys_flag, content.len() + 1, &mut again)?;
    if *again != content {
        return Err(io::Error::other("the result does not give the content back"));
    }
    Ok(body)
}

fn compress_lz4(content: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = Slot::take(&LZ4_ENCODER).unwrap_or_else(|| {
        let frame = FrameInfo::new().block_size(BlockSize::Max64KB);
        Box::new(FrameEncoder::with_frame_info(frame, Vec::new()))
    });
    // A short frame then needs one allocation.
    encoder.get_mut().reserve(content.len().min(1024) + 32);
    encoder.write_all(content)?;
    encoder.try_finish()?;
    let body = std::mem::take(encoder.get_mut());
    Slot::keep(&LZ4_ENCODER, encoder, TABLES_BYTES + 4 * content.len().min(LZ4_BLOCK_BYTES));
    Ok(body)
}

fn compress_zstd(content: &[u8]) -> io::Result<Vec<u8>> {
    let mut kept = Slot::take(&ZSTD_ENCODER);
    let mut body = Vec::new();
    with_stack(ZSTD_STACK_BYTES, &mut || {
        let mut encoder = kept.take().map_or_else(new_zstd_encoder, Ok)?;
        body = encoder.compress(content).map_err(io::Error::other)?.into_owned();
        kept = Some(encoder);
        Ok(())
    })?;
    if let Some(encoder) = kept {
        // It has the matches and the literals of one block, and room for a short result.
        let buffers = 12 * content.len().min(ZSTD_BLOCK_BYTES) + 2 * content.len().min(1 << 20);
        Slot::keep(&ZSTD_ENCODER, encoder, TABLES_BYTES + buffers);
    }
    Ok(body)
}

/// It is built on the stack. In the frame of its caller, it would add to what the encoder needs.
#[inline(never)]
fn new_zstd_encoder() -> io::Result<Box<CompressContext>> {
    match CompressContext::new(ZSTD_LEVEL) {
        Ok(encoder) => Ok(Box::new(encoder)),
        Err(error) => Err(io::Error::other(error)),
    }
}

/// Lengthens a body to at least `min_bytes`, with bytes that the decoders of its method ignore.
pub(super) fn pad(body: &[u8], sys_flag: i32, min_bytes: usize) -> io::Result<Vec<u8>> {
    let frame_size = match sys_flag & COMPRESSION_METHOD {
        LZ4 => |bytes: &[u8]| Ok(Lz4Frame::at_start_of(bytes)?.size),
        ZSTD => zstd_frame_size,
        // A decoder of zlib stops at the end of its stream.
        _ => return Ok([body, &vec![0; min_bytes.saturating_sub(body.len())]].concat()),
    };
    // No frame can follow zeros, so it takes their place.
    let mut rest = body;
    while !is_end(rest) {
        if !pass_skippable_frame(&mut rest)? {
            let size = frame_size(rest)?;
            take(&mut rest, size)?;
        }
    }
    let frames = &body[..body.len() - rest.len()];
    let zeros = min_bytes.saturating_sub(frames.len() + SKIPPABLE_HEAD_BYTES);
    let size = u32::try_from(zeros).map_err(io::Error::other)?;
    let magic = SKIPPABLE_MAGIC.start();
    Ok([frames, &magic.to_le_bytes(), &size.to_le_bytes(), &vec![0; zeros]].concat())
}

fn is_end(rest: &[u8]) -> bool {
    rest.iter().all(|byte| *byte == 0)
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
        if content.len() >= max_bytes || is_end(rest) {
            return Ok(());
        }
    }
}

fn decompress_zlib_stream(
    rest: &mut &[u8],
    max_bytes: usize,
    content: &mut Vec<u8>,
) -> io::Result<()> {
    with_stack(ZLIB_STACK_BYTES, &mut || {
        read_up_to(flate2::bufread::ZlibDecoder::new(&mut *rest), max_bytes, content)
    })
}

fn decompress_zstd_frame(
    rest: &mut &[u8],
    max_bytes: usize,
    content: &mut Vec<u8>,
) -> io::Result<()> {
    if pass_skippable_frame(rest)? {
        return Ok(());
    }
    let frame = take(rest, zstd_frame_size(rest)?)?;
    let at_once = max_bytes.min(MAX_BYTES_AT_ONCE).saturating_sub(content.len());
    let mut kept = Slot::take(&ZSTD_DECODER);
    with_stack(ZSTD_STACK_BYTES, &mut || match kept
        .get_or_insert_default()
        .decompress_frame_into(frame, content, at_once)
    {
        Ok(_) => Ok(()),
        Err(zrip::DecompressError::OutputTooSmall) => {
            kept = None;
            read_up_to(zrip::FrameDecoder::with_limit(frame, usize::MAX), max_bytes, content)
        }
        Err(error) => Err(io::Error::other(error)),
    })?;
    if let Some(decoder) = kept {
        // It has the literals of one block.
        Slot::keep(&ZSTD_DECODER, decoder, TABLES_BYTES + 2 * content.len().min(ZSTD_BLOCK_BYTES));
    }
    Ok(())
}

fn zstd_frame_size(bytes: &[u8]) -> io::Result<usize> {
    zrip::frame::find_frame_compressed_size(bytes).map_err(io::Error::other)
}

fn decompress_lz4_frame(
    rest: &mut &[u8],
    max_bytes: usize,
    content: &mut Vec<u8>,
) -> io::Result<()> {
    if pass_skippable_frame(rest)? {
        return Ok(());
    }
    let frame = Lz4Frame::at_start_of(rest)?;
    let mut decoder = FrameDecoder::new(take(rest, frame.size)?);
    let wanted = max_bytes.saturating_sub(content.len()).min(MAX_BYTES_AT_ONCE);
    if frame.has_small_blocks && frame.blocks <= wanted.div_ceil(LZ4_BLOCK_BYTES) {
        // This call has no limit, but writes straight into the content, without a buffer.
        if frame.blocks > 1 {
            content.reserve(frame.blocks * LZ4_BLOCK_BYTES);
        }
        decoder.read_to_end(content)?;
        content.truncate(max_bytes);
        return Ok(());
    }
    // The decoder also reports an end after an empty block.
    while !decoder.get_ref().is_empty() && content.len() < max_bytes {
        read_up_to(&mut decoder, max_bytes, content)?;
    }
    Ok(())
}

struct Lz4Frame {
    size: usize,
    blocks: usize,
    /// Whether each block gives at most [`LZ4_BLOCK_BYTES`].
    has_small_blocks: bool,
}

impl Lz4Frame {
    /// Fails if the frame lacks its end mark.
    fn at_start_of(bytes: &[u8]) -> io::Result<Self> {
        const HAS_DICTIONARY_ID: u8 = 0x01;
        const HAS_CONTENT_CHECKSUM: u8 = 0x04;
        const HAS_CONTENT_SIZE: u8 = 0x08;
        const HAS_BLOCK_CHECKSUMS: u8 = 0x10;
        const SMALL_BLOCKS: u8 = 0x40;
        const IS_UNCOMPRESSED_BLOCK: u32 = 1 << 31;
        let mut rest = bytes;
        if take_u32(&mut rest)? != LZ4_MAGIC {
            return Err(io::Error::other("a frame does not begin with the magic number of LZ4"));
        }
        let flags = take(&mut rest, 1)?[0];
        let has_small_blocks = take(&mut rest, 1)?[0] == SMALL_BLOCKS;
        let optional = |flag: u8, size: usize| if flags & flag == 0 { 0 } else { size };
        // The optional fields, and the checksum of the header.
        take(&mut rest, optional(HAS_CONTENT_SIZE, 8) + optional(HAS_DICTIONARY_ID, 4) + 1)?;
        let mut blocks = 0;
        while let block @ 1.. = take_u32(&mut rest)? {
            let size = (block & !IS_UNCOMPRESSED_BLOCK) as usize;
            take(&mut rest, size + optional(HAS_BLOCK_CHECKSUMS, 4))?;
            blocks += 1;
        }
        take(&mut rest, optional(HAS_CONTENT_CHECKSUM, 4))?;
        Ok(Self { size: bytes.len() - rest.len(), blocks, has_small_blocks })
    }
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

    use crate::files::codec::content::{compressed, content, padded};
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

    /// Lines that shrink, but need all parts of an encoder.
    fn orders(bytes: usize) -> Vec<u8> {
        let line = |number: usize| format!("order {} of pears, ", number * 7919).into_bytes();
        (0..).flat_map(line).take(bytes).collect()
    }

    #[test]
    fn a_body_does_not_depend_on_earlier_calls() {
        for flag in [0x101, 0x201] {
            for bytes in [130, 300_000, 1, 65_536, 13_000, 65_537, 131_072, 130] {
                let text = orders(bytes);
                let body = compressed(&text, flag).unwrap();
                assert!(content(&body[..body.len() - 1], flag, None).is_err());
                assert_eq!(*content(&body, flag, Some(100)).unwrap(), text[..bytes.min(100)]);
                assert_eq!(*content(&body, flag, None).unwrap(), text);
                let of_new_thread = std::thread::spawn(move || compressed(&text, flag).unwrap());
                assert!(body == of_new_thread.join().unwrap(), "{flag:#x} {bytes}");
            }
        }
    }

    fn use_each_method() {
        let text = orders(200_000);
        for flag in [0x101, 0x201] {
            let body = compressed(&text, flag).unwrap();
            assert_eq!(*content(&body, flag, None).unwrap(), text);
            assert_eq!(*content(&body, flag, Some(5)).unwrap(), *b"order");
        }
        assert_eq!(*content(&bytes(BY_ROCKETMQ[2].1), 0x301, Some(8)).unwrap(), *b"20 pears");
    }

    #[test]
    fn each_method_works_on_any_stack() {
        for kib in (32..=256).step_by(16) {
            let thread = std::thread::Builder::new().stack_size(kib << 10);
            thread.spawn(use_each_method).unwrap().join().unwrap();
        }
    }

    #[test]
    fn each_method_works_while_a_thread_ends() {
        struct Last;
        impl Drop for Last {
            fn drop(&mut self) {
                use_each_method();
            }
        }
        thread_local! {
            static BEFORE: Last = const { Last };
            static AFTER: Last = const { Last };
        }
        for kib in [32, 2048] {
            let between = || {
                BEFORE.with(|_| ());
                use_each_method();
                AFTER.with(|_| ());
            };
            let thread = std::thread::Builder::new().stack_size(kib << 10);
            thread.spawn(between).unwrap().join().unwrap();
        }
    }

    #[test]
    fn padding_changes_no_content() {
        let pears = "20 pears, ".repeat(20);
        for (flag, digits) in BY_ROCKETMQ {
            let frame = bytes(digits);
            for body in [frame.clone(), [&frame[..], &[0; 3]].concat()] {
                for min_bytes in body.len() + 1..body.len() + 20 {
                    let longer = padded(&body, flag, min_bytes).unwrap();
                    assert!((min_bytes..min_bytes + 8).contains(&longer.len()));
                    let twice = padded(&longer, flag, 100).unwrap();
                    assert_eq!(twice.len(), 100);
                    for body in [longer, twice] {
                        assert_eq!(*content(&body, flag, None).unwrap(), *pears.as_bytes());
                    }
                }
            }
        }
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
