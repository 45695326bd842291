//! The compression of RocketMQ's clients.

use std::io::{self, Read};

use ruzstd::decoding::StreamingDecoder;

/// The bits that say how it is compressed. Older clients leave them 0, and use zlib.
const METHOD: i32 = 0x700;
const LZ4: i32 = 0x100;
const ZSTD: i32 = 0x200;

/// No content can be larger. Otherwise a small body could fill the memory.
const MAX_BYTES: u64 = if cfg!(test) { 1 << 20 } else { 1 << 30 };

/// The largest window that zstd's own decoder accepts by default.
const MAX_WINDOW_BYTES: u64 = 128 << 20;
/// A zstd decoder returns nothing before it has filled the window that the frame names. Levels up
/// to 19 need no larger one than this.
const MAX_WINDOW_BYTES_OF_PREFIX: u64 = 8 << 20;

/// Decompresses a body. With `prefix_bytes`, stops after this many bytes.
pub(super) fn decompress(
    body: &[u8],
    sys_flag: i32,
    prefix_bytes: Option<usize>,
) -> io::Result<Vec<u8>> {
    let max_bytes = prefix_bytes.map_or(u64::MAX, |bytes| bytes as u64);
    match sys_flag & METHOD {
        LZ4 if !has_lz4_end(body) => Err(io::ErrorKind::UnexpectedEof.into()),
        LZ4 => read_all(lz4_flex::frame::FrameDecoder::new(body).take(max_bytes)),
        ZSTD => {
            let window_bytes = max_bytes.clamp(MAX_WINDOW_BYTES_OF_PREFIX, MAX_WINDOW_BYTES);
            let decoder = StreamingDecoder::new_with_max_window_size(body, window_bytes);
            read_all(decoder.map_err(io::Error::other)?.take(max_bytes))
        }
        _ => read_all(flate2::read::ZlibDecoder::new(body).take(max_bytes)),
    }
}

/// Whether an LZ4 frame has its end mark, four zeros. A checksum can follow. The decoder takes a
/// frame that ends after any block.
fn has_lz4_end(frame: &[u8]) -> bool {
    const HAS_CHECKSUM: u8 = 0x4;
    let checksum = if frame.get(4).is_some_and(|flags| flags & HAS_CHECKSUM != 0) { 4 } else { 0 };
    frame.len() >= 11 && frame[..frame.len() - checksum].ends_with(&[0; 4])
}

fn read_all(from: impl Read) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    let read = from.take(MAX_BYTES + 1).read_to_end(&mut content)? as u64;
    if read > MAX_BYTES {
        return Err(io::Error::other(format!("it has more than {MAX_BYTES} bytes")));
    }
    Ok(content)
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

    #[test]
    fn a_small_body_does_not_fill_the_memory() {
        let mut packed = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::best());
        packed.write_all(&vec![0; 2 << 20]).unwrap();
        let packed = packed.finish().unwrap();
        assert_eq!(*content(&packed, COMPRESSED, Some(9)).unwrap(), [0; 9]);
        let error = content(&packed, COMPRESSED, None).unwrap_err();
        assert!(error.to_string().contains("more than 1048576 bytes"), "{error}");
    }
}
