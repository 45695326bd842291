//! Decodes an input by its byte-order mark, and refuses one that is compressed.

use std::io::{self, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

/// The most bytes that one read returns.
const READ_BYTES: usize = 64 * 1024;
/// The most bytes that [`check_begin`] needs.
const BEGIN_BYTES: usize = 10;

/// An input without its byte-order mark. After a mark of UTF-16 it is converted to UTF-8. All other
/// bytes stay unchanged.
pub(super) struct Text<R> {
    source: R,
    has_begun: bool,
    has_ended: bool,
    utf16: Option<Decoder>,
}

impl<R: Read> Text<R> {
    pub(super) fn new(source: R) -> Self {
        Self { source, has_begun: false, has_ended: false, utf16: None }
    }

    /// Appends text to `text`. Returns the number of bytes that were read from the source; 0 at its
    /// end.
    pub(super) fn read_to(&mut self, text: &mut Vec<u8>) -> io::Result<usize> {
        let kept = text.len();
        let count = if self.has_begun { self.read(text)? } else { self.begin(text)? };
        if let Some(decoder) = &mut self.utf16 {
            let units = text.split_off(kept);
            // Two bytes become at most three. The decoder can hold three bytes of an earlier read.
            text.resize(kept + 2 * (units.len() + 3), 0);
            let room = text.get_mut(kept..).unwrap_or_default();
            let (result, _, written) =
                decoder.decode_to_utf8_without_replacement(&units, room, count == 0);
            text.truncate(kept + written);
            if result != DecoderResult::InputEmpty {
                return Err(refused("it is damaged text in UTF-16"));
            }
        }
        Ok(count)
    }

    /// Reads the first bytes, and takes the mark away. It never waits for bytes after a line,
    /// because the next line may be typed much later.
    fn begin(&mut self, text: &mut Vec<u8>) -> io::Result<usize> {
        self.has_begun = true;
        let mut begin = Vec::new();
        while begin.len() < BEGIN_BYTES && !begin.contains(&b'\n') && self.read(&mut begin)? > 0 {}
        check_begin(&begin)?;
        let (encoding, mark_bytes) = Encoding::for_bom(&begin).unwrap_or((UTF_8, 0));
        self.utf16 = (encoding != UTF_8).then(|| encoding.new_decoder_without_bom_handling());
        text.extend_from_slice(begin.get(mark_bytes..).unwrap_or_default());
        Ok(begin.len())
    }

    /// A terminal reports its end only once.
    fn read(&mut self, bytes: &mut Vec<u8>) -> io::Result<usize> {
        let count = if self.has_ended { 0 } else { read_some(&mut self.source, bytes)? };
        self.has_ended = count == 0;
        Ok(count)
    }
}

/// Fails if the first bytes show that the lines of an input would not be those that its user means.
fn check_begin(begin: &[u8]) -> io::Result<()> {
    let is_text = |byte: &u8| !byte.is_ascii_control() || byte.is_ascii_whitespace();
    const UTF_32: &str = "it is text in UTF-32: save it as UTF-8";
    Err(refused(match begin {
        [0x1F, 0x8B, 8, ..] => "it is compressed: unpack it first, for example with gunzip",
        [0x28, 0xB5, 0x2F, 0xFD, ..] => "it is compressed: unpack it first with unzstd",
        [0xFD, b'7', b'z', b'X', b'Z', 0, ..] => "it is compressed: unpack it first with unxz",
        [b'B', b'Z', b'h', _, rest @ ..] if rest.starts_with(b"1AY&SY") => {
            "it is compressed: unpack it first with bunzip2"
        }
        [b'P', b'K', 3, 4, ..] => "it is a zip archive or an office document, not text",
        [0xFF, 0xFE, 0, 0, ..] | [0, 0, 0xFE, 0xFF, ..] => UTF_32,
        [a, 0, 0, 0, b, 0, 0, 0, ..] | [0, 0, 0, a, 0, 0, 0, b, ..] if is_text(a) && is_text(b) => {
            UTF_32
        }
        [a, 0, b, 0, ..] | [0, a, 0, b, ..] if is_text(a) && is_text(b) => {
            "it seems to be text in UTF-16 without a byte-order mark: save it as UTF-8"
        }
        _ => return Ok(()),
    }))
}

fn refused(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

/// Appends the bytes of one read to `bytes`.
fn read_some(source: &mut impl Read, bytes: &mut Vec<u8>) -> io::Result<usize> {
    let kept = bytes.len();
    bytes.resize(kept + READ_BYTES, 0);
    let read = loop {
        match source.read(bytes.get_mut(kept..).unwrap_or_default()) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            read => break read,
        }
    };
    bytes.truncate(kept + read.as_ref().copied().unwrap_or_default());
    read
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns its bytes in reads of this size.
    struct Pieces<'a>(&'a [u8], usize);

    impl Read for Pieces<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            let count = self.1.min(buffer.len());
            (&mut self.0).take(count as u64).read(buffer)
        }
    }

    fn text_of(bytes: &[u8], piece: usize) -> io::Result<(Vec<u8>, usize)> {
        let mut text = Text::new(Pieces(bytes, piece));
        let mut found = Vec::new();
        let mut count = 0;
        loop {
            match text.read_to(&mut found)? {
                0 => return Ok((found, count)),
                read => count += read,
            }
        }
    }

    fn utf16(text: &str, bytes: impl Fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn every_encoding_gives_the_same_text_however_it_is_cut() {
        let text = "20 pears \u{1f350}\r\n3 \u{c4}pfel\n";
        let forms = [
            text.as_bytes().to_vec(),
            format!("\u{feff}{text}").into_bytes(),
            utf16(&format!("\u{feff}{text}"), u16::to_le_bytes),
            utf16(&format!("\u{feff}{text}"), u16::to_be_bytes),
        ];
        for form in &forms {
            for piece in [1, 2, 3, 5, 1000] {
                let found = text_of(form, piece).unwrap();
                assert_eq!(found, (text.as_bytes().to_vec(), form.len()), "{form:?} {piece}");
            }
        }
    }

    #[test]
    fn bytes_without_a_mark_stay_as_they_are() {
        for bytes in [&b""[..], b"P", b"\xFF\0\nx", b"\x01\0\x02\0\n", b"\x1F\x8B", b"BZh\n"] {
            assert_eq!(text_of(bytes, 1).unwrap().0, bytes);
            assert_eq!(text_of(bytes, 100).unwrap().0, bytes);
        }
    }

    #[test]
    fn what_is_no_text_is_refused() {
        for (bytes, cause) in [
            (&b"\x1F\x8B\x08\0"[..], "compressed"),
            (b"BZh11AY&SY", "compressed"),
            (b"PK\x03\x04", "zip"),
            (b"a\0b\0\n\0", "without a byte-order mark"),
            (b"\0a\0\n", "without a byte-order mark"),
            (b"a\0\0\0\n\0\0\0", "UTF-32"),
            (b"\0\0\xFE\xFF\0\0\0a", "UTF-32"),
            (b"\xFF\xFE\0\0a\0\0\0", "UTF-32"),
            (b"\xFF\xFEa", "damaged"),
            (b"\xFF\xFE\x00\xD8a\0", "damaged"),
        ] {
            assert!(text_of(bytes, 100).unwrap_err().to_string().contains(cause), "{bytes:?}");
        }
    }

    #[test]
    fn a_short_first_line_does_not_wait_for_the_next() {
        for line in [&b"\n"[..], b"P\n", b"\xFF\xFEa\0\n\0"] {
            let mut text = Text::new(line.chain(&b"b\0"[..]));
            let mut found = Vec::new();
            assert_eq!(text.read_to(&mut found).unwrap(), line.len());
            assert!(found.ends_with(b"\n"), "{line:?}");
        }
    }
}
