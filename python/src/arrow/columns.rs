//! The columns of the types that a message has, in Arrow's layouts.

use std::borrow::Cow;
use std::ffi::CStr;

use super::abi::{Array, Buffer, Field};

pub(super) trait Column: Default {
    fn field(name: &'static CStr) -> Field;

    /// An empty column with space for a little more than this one has.
    fn next_batch(&self) -> Self;

    fn finish(self) -> Array;
}

/// Batches have about the same size. So a buffer need not grow, which would copy it.
fn with_space_of<T>(last: &[T]) -> Vec<T> {
    Vec::with_capacity(last.len() + last.len() / 8)
}

pub(super) fn field(name: &'static CStr, format: &'static CStr, children: Vec<Field>) -> Field {
    Field { name, format, is_nullable: false, children }
}

impl Column for Vec<i32> {
    fn field(name: &'static CStr) -> Field {
        field(name, c"i", Vec::new())
    }

    fn next_batch(&self) -> Self {
        with_space_of(self)
    }

    fn finish(self) -> Array {
        Array { length: self.len(), buffers: vec![Buffer::I32(self)], ..Array::default() }
    }
}

impl Column for Vec<i64> {
    fn field(name: &'static CStr) -> Field {
        field(name, c"l", Vec::new())
    }

    fn next_batch(&self) -> Self {
        with_space_of(self)
    }

    fn finish(self) -> Array {
        Array { length: self.len(), buffers: vec![Buffer::I64(self)], ..Array::default() }
    }
}

/// Milliseconds since the Unix epoch.
#[derive(Default)]
pub(super) struct Times(pub(super) Vec<i64>);

impl Column for Times {
    fn field(name: &'static CStr) -> Field {
        field(name, c"tsm:UTC", Vec::new())
    }

    fn next_batch(&self) -> Self {
        Self(self.0.next_batch())
    }

    fn finish(self) -> Array {
        self.0.finish()
    }
}

/// Where each value of a column ends in its bytes or in its child.
struct Offsets(Vec<i32>);

impl Default for Offsets {
    fn default() -> Self {
        Self(vec![0])
    }
}

impl Offsets {
    fn next_batch(&self) -> Self {
        let mut offsets = Self(with_space_of(&self.0));
        offsets.push(0);
        offsets
    }

    /// A batch has far less than 2 GiB, also with the largest body.
    #[inline]
    fn push(&mut self, end: usize) {
        self.0.push(end as i32);
    }

    #[inline]
    fn count(&self) -> usize {
        self.0.len() - 1
    }

    fn around(self, children: Vec<Array>) -> Array {
        let length = self.count();
        Array { length, buffers: vec![Buffer::I32(self.0)], children, ..Array::default() }
    }
}

#[derive(Default)]
pub(super) struct Binary {
    offsets: Offsets,
    bytes: Vec<u8>,
}

impl Binary {
    #[inline]
    pub(super) fn push(&mut self, value: &[u8]) {
        self.bytes.extend_from_slice(value);
        self.offsets.push(self.bytes.len());
    }

    fn values(&self) -> impl Iterator<Item = &[u8]> {
        self.offsets
            .0
            .array_windows()
            .map(|[begin, end]| &self.bytes[*begin as usize..*end as usize])
    }
}

impl Column for Binary {
    fn field(name: &'static CStr) -> Field {
        field(name, c"z", Vec::new())
    }

    fn next_batch(&self) -> Self {
        Self { offsets: self.offsets.next_batch(), bytes: with_space_of(&self.bytes) }
    }

    fn finish(self) -> Array {
        let mut array = self.offsets.around(Vec::new());
        array.buffers.push(Buffer::Bytes(self.bytes));
        array
    }
}

/// Bytes that are not UTF-8 are replaced.
fn text_of(bytes: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(bytes)
}

#[derive(Default)]
pub(super) struct Texts(Binary);

impl Texts {
    #[inline]
    pub(super) fn push(&mut self, value: &[u8]) {
        self.0.push(value);
    }
}

impl Column for Texts {
    fn field(name: &'static CStr) -> Field {
        field(name, c"u", Vec::new())
    }

    fn next_batch(&self) -> Self {
        Self(self.0.next_batch())
    }

    /// Checks all values at once, which takes far less time than a check of each.
    fn finish(self) -> Array {
        if self.0.bytes.is_ascii() {
            return self.0.finish();
        }
        let mut texts = self.0.next_batch();
        self.0.values().for_each(|value| texts.push(text_of(value).as_bytes()));
        texts.finish()
    }
}

#[derive(Default)]
pub(super) struct OptionalTexts {
    texts: Texts,
    validity: Vec<u8>,
    null_count: usize,
}

impl OptionalTexts {
    #[inline]
    pub(super) fn push(&mut self, value: Option<&[u8]>) {
        let index = self.texts.0.offsets.count();
        self.validity.resize(index / 8 + 1, 0);
        self.validity[index / 8] |= u8::from(value.is_some()) << (index % 8);
        self.null_count += usize::from(value.is_none());
        self.texts.push(value.unwrap_or_default());
    }
}

impl Column for OptionalTexts {
    fn field(name: &'static CStr) -> Field {
        Field { is_nullable: true, ..Texts::field(name) }
    }

    fn next_batch(&self) -> Self {
        Self { texts: self.texts.next_batch(), ..Self::default() }
    }

    fn finish(self) -> Array {
        Array { null_count: self.null_count, validity: self.validity, ..self.texts.finish() }
    }
}

#[derive(Default)]
pub(super) struct TextLists {
    offsets: Offsets,
    items: Texts,
}

impl TextLists {
    #[inline]
    pub(super) fn push<'a>(&mut self, items: impl Iterator<Item = &'a [u8]>) {
        items.for_each(|item| self.items.push(item));
        self.offsets.push(self.items.0.offsets.count());
    }
}

impl Column for TextLists {
    fn field(name: &'static CStr) -> Field {
        field(name, c"+l", vec![OptionalTexts::field(c"item")])
    }

    fn next_batch(&self) -> Self {
        Self { offsets: self.offsets.next_batch(), items: self.items.next_batch() }
    }

    fn finish(self) -> Array {
        self.offsets.around(vec![self.items.finish()])
    }
}

#[derive(Default)]
pub(super) struct TextMaps {
    offsets: Offsets,
    keys: Texts,
    values: Texts,
}

impl TextMaps {
    /// Of pairs with one key, the last counts. A map cannot have a key twice.
    #[inline]
    pub(super) fn push(&mut self, pairs: &[(&[u8], &[u8])]) {
        for (index, (key, value)) in pairs.iter().enumerate() {
            // Other bytes can become the same text when they are replaced.
            let is_ascii = key.is_ascii();
            let is_same = |later: &[u8]| {
                if is_ascii { later == *key } else { text_of(later) == text_of(key) }
            };
            if !pairs[index + 1..].iter().any(|(later, _)| is_same(later)) {
                self.keys.push(key);
                self.values.push(value);
            }
        }
        self.offsets.push(self.keys.0.offsets.count());
    }
}

impl Column for TextMaps {
    fn field(name: &'static CStr) -> Field {
        let pair = vec![Texts::field(c"key"), OptionalTexts::field(c"value")];
        field(name, c"+m", vec![field(c"entries", c"+s", pair)])
    }

    fn next_batch(&self) -> Self {
        Self {
            offsets: self.offsets.next_batch(),
            keys: self.keys.next_batch(),
            values: self.values.next_batch(),
        }
    }

    fn finish(self) -> Array {
        let length = self.keys.0.offsets.count();
        let children = vec![self.keys.finish(), self.values.finish()];
        self.offsets.around(vec![Array { length, children, ..Array::default() }])
    }
}
