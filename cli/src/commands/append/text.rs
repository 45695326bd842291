//! Decodes text as other programs save it: with a byte-order mark, in UTF-16, with the line ends
//! of Windows or of the old Mac OS.

use std::fs::File;
use std::io::{self, Read, Seek};

use crate::sys::files::FileExt;

/// The most bytes that one read returns.
pub(super) const READ_BYTES: usize = 64 * 1024;

/// The first bytes of files that are not plain UTF-8. If one mark begins with another one, the
/// longer mark comes first.
const MARKS: [(&[u8], Kind); 9] = [
    (b"\xEF\xBB\xBF", Kind::Utf8),
    (b"\xFF\xFE\0\0", Kind::Foreign("it is text in UTF-32: save it as UTF-8")),
    (b"\xFF\xFE", Kind::Utf16 { big_endian: false }),
    (b"\xFE\xFF", Kind::Utf16 { big_endian: true }),
    (b"\x1F\x8B\x08", Kind::Foreign("it is compressed: unpack it first, for example with gunzip")),
    (b"\x28\xB5\x2F\xFD", Kind::Foreign("it is compressed: unpack it first with unzstd")),
    (b"\xFD7zXZ\0", Kind::Foreign("it is compressed: unpack it first with unxz")),
    (b"BZh91AY&SY", Kind::Foreign("it is compressed: unpack it first with bunzip2")),
    (b"PK\x03\x04", Kind::Foreign("it is a zip archive or an office document, not text")),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Utf8,
    Utf16 { big_endian: bool },
    Foreign(&'static str),
}

/// Decodes an input to UTF-8. Recognizes byte-order marks, and UTF-16 also without one. Returns all
/// other bytes unchanged.
pub(super) struct Text<R> {
    source: R,
    kind: Option<Kind>,
    /// Bytes that were read but not yet returned.
    ahead: Vec<u8>,
}

impl<R: Read> Text<R> {
    pub(super) fn new(source: R) -> Self {
        Self { source, kind: None, ahead: Vec::new() }
    }

    /// Appends text to `text`. Returns the number of bytes that were read from the source; 0 at its
    /// end.
    pub(super) fn read_to(&mut self, text: &mut Vec<u8>) -> io::Result<usize> {
        let (kind, found) = match self.kind {
            Some(kind) => (kind, 0),
            None => self.find_kind()?,
        };
        let Kind::Utf16 { big_endian } = kind else {
            text.append(&mut self.ahead);
            return if found > 0 { Ok(found) } else { read_some(&mut self.source, text) };
        };
        // If `find_kind` has read something, another read could block until the user types the next
        // line.
        let count = if found > 0 { found } else { read_some(&mut self.source, &mut self.ahead)? };
        self.decode(big_endian, count == 0, text)?;
        Ok(count)
    }

    /// Fails if the input is not text.
    pub(super) fn check(&mut self) -> io::Result<()> {
        self.find_kind().map(|_| ())
    }

    /// Finds the encoding. Also returns the number of bytes that it read. It reads no more than it
    /// needs, because the next line may be typed much later.
    fn find_kind(&mut self) -> io::Result<(Kind, usize)> {
        let is_begun = |begin: &[u8]| {
            MARKS.iter().any(|(mark, _)| mark.len() > begin.len() && mark.starts_with(begin))
        };
        while is_begun(&self.ahead) && read_some(&mut self.source, &mut self.ahead)? > 0 {}
        let count = self.ahead.len();
        let kind = match MARKS.iter().find(|(mark, _)| self.ahead.starts_with(mark)) {
            Some((_, Kind::Foreign(what))) => {
                return Err(io::Error::new(io::ErrorKind::InvalidData, *what));
            }
            Some((mark, kind)) => {
                self.ahead.drain(..mark.len());
                *kind
            }
            None => unmarked_utf16(&self.ahead).unwrap_or(Kind::Utf8),
        };
        self.kind = Some(kind);
        Ok((kind, count))
    }

    /// Decodes all complete characters that were read.
    fn decode(&mut self, big_endian: bool, is_end: bool, text: &mut Vec<u8>) -> io::Result<()> {
        let unit = |pair: &[u8]| match *pair {
            [high, low] if big_endian => u16::from_be_bytes([high, low]),
            [low, high] => u16::from_le_bytes([low, high]),
            _ => 0,
        };
        let mut units: Vec<u16> = self.ahead.chunks_exact(2).map(unit).collect();
        // The second half of this surrogate pair may follow in the next read.
        if !is_end && units.last().is_some_and(|last| (0xD800..0xDC00).contains(last)) {
            units.pop();
        }
        self.ahead.drain(..units.len() * 2);
        let broken = || io::Error::new(io::ErrorKind::InvalidData, "it is damaged text in UTF-16");
        for character in char::decode_utf16(units) {
            let character = character.map_err(|_| broken())?;
            text.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        }
        if is_end && !self.ahead.is_empty() {
            return Err(broken());
        }
        Ok(())
    }
}

/// Recognizes UTF-16 without a mark. In Latin text every other byte is 0, also in line ends.
fn unmarked_utf16(begin: &[u8]) -> Option<Kind> {
    let begin = begin.get(..begin.len().min(1024)).unwrap_or(begin);
    let is = |newline: [u8; 2], zero: usize| {
        let mut pairs = begin.chunks_exact(2);
        pairs.clone().any(|pair| pair == newline)
            && pairs.all(|pair| pair.get(zero) == Some(&0) && pair.get(1 - zero) != Some(&0))
    };
    if is([b'\n', 0], 1) {
        return Some(Kind::Utf16 { big_endian: false });
    }
    is([0, b'\n'], 0).then_some(Kind::Utf16 { big_endian: true })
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

/// Reads a file from its current position on, without changing that position.
pub(super) struct PeekReader<'a> {
    file: &'a File,
    position: u64,
}

impl<'a> PeekReader<'a> {
    pub(super) fn new(mut file: &'a File) -> io::Result<Self> {
        Ok(Self { file, position: file.stream_position()? })
    }
}

impl Read for PeekReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read_at(buffer, self.position)?;
        self.position += count as u64;
        Ok(count)
    }
}

/// How all lines of an input end.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum LineEnd {
    /// With a newline. Carriage returns belong to the lines.
    #[default]
    Newline,
    /// With a carriage return and a newline.
    Windows,
    /// With a carriage return. The input has no newline.
    CarriageReturn,
}

impl LineEnd {
    /// Reads as much of an input as is needed to know. Stops in a line that is too long.
    pub(super) fn of(source: impl Read, max_line_bytes: usize) -> io::Result<Self> {
        let mut text = Text::new(source);
        let mut bytes = Vec::new();
        let mut found = Self::Newline;
        let mut last = 0;
        let mut line_bytes = 0;
        while line_bytes <= max_line_bytes && text.read_to(&mut bytes)? > 0 {
            for byte in bytes.drain(..) {
                (found, line_bytes) = match (last, byte, found) {
                    (b'\r', b'\n', _) => (Self::Windows, 0),
                    (_, b'\n', _) => return Ok(Self::Newline),
                    (_, b'\r', Self::Newline | Self::CarriageReturn) => (Self::CarriageReturn, 0),
                    (_, b'\r', Self::Windows) => (found, line_bytes),
                    _ => (found, line_bytes + 1),
                };
                last = byte;
            }
        }
        Ok(found)
    }

    /// The last byte of a line end.
    pub(super) fn byte(self) -> u8 {
        if self == Self::CarriageReturn { b'\r' } else { b'\n' }
    }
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
        for bytes in [u16::to_le_bytes, u16::to_be_bytes] {
            assert_eq!(text_of(&utf16("a\nb\n", bytes), 1000).unwrap().0, b"a\nb\n");
        }
    }

    #[test]
    fn bytes_without_a_mark_stay_as_they_are() {
        for bytes in [&b""[..], b"P", b"\xFF\0\nx", b"a\0b\0\n", b"a\0b\0", b"\x1F\x8B", b"BZh\n"] {
            assert_eq!(text_of(bytes, 1).unwrap().0, bytes);
            assert_eq!(text_of(bytes, 100).unwrap().0, bytes);
        }
    }

    #[test]
    fn what_is_no_text_is_refused() {
        for (bytes, cause) in [
            (&b"\x1F\x8B\x08\0"[..], "compressed"),
            (b"PK\x03\x04", "zip"),
            (b"\xFF\xFE\0\0a\0\0\0", "UTF-32"),
            (b"\xFF\xFEa", "damaged"),
            (b"\xFF\xFE\x00\xD8a\0", "damaged"),
        ] {
            assert!(text_of(bytes, 100).unwrap_err().to_string().contains(cause), "{bytes:?}");
        }
    }

    #[test]
    fn line_ends_are_those_of_all_lines() {
        for (text, expected) in [
            (&b"a\r\n\r\nb\r\n"[..], LineEnd::Windows),
            (b"a\r\nb", LineEnd::Windows),
            (b"a\rb\r\nc\r", LineEnd::Windows),
            (b"a\r\nb\n", LineEnd::Newline),
            (b"a\rb\n", LineEnd::Newline),
            (b"a\rb", LineEnd::CarriageReturn),
            (b"", LineEnd::Newline),
        ] {
            assert_eq!(LineEnd::of(Pieces(text, 2), 9).unwrap(), expected, "{text:?}");
        }
        assert_eq!(LineEnd::of(io::repeat(b'a'), 9).unwrap(), LineEnd::Newline);
    }
}
