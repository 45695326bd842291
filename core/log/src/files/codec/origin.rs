//! The mark of a record that was built in memory from a [pack](super::unpack).

/// What an unpacked record says of the stored one. `io.cairnlog.Records` reads it, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Origin {
    /// The distance from its physical offset to the end of the stored record.
    pub(super) rest_bytes: u32,
    /// Whether no other message of that record follows.
    pub(super) is_last: bool,
    /// Whether all messages of that record have its physical offset.
    pub(super) shares_offset: bool,
}

impl Origin {
    /// Like the batch mark, the field has two letters and the physical offset added to it. So it
    /// means nothing in a record at another place.
    const LETTERS: i64 = i64::from_be_bytes(*b"CU\0\0\0\0\0\0");
    const LAST: u64 = 1 << 31;
    const SHARES_OFFSET: u64 = 1 << 32;

    #[inline(always)]
    pub(super) fn to_field(self, physical_offset: u64) -> i64 {
        let value = u64::from(self.rest_bytes)
            | if self.is_last { Self::LAST } else { 0 }
            | if self.shares_offset { Self::SHARES_OFFSET } else { 0 };
        Self::LETTERS.wrapping_add_unsigned(physical_offset).wrapping_add_unsigned(value)
    }

    #[inline(always)]
    pub(super) fn of_field(field: i64, physical_offset: u64) -> Option<Self> {
        let value = field.wrapping_sub(Self::LETTERS).cast_unsigned().wrapping_sub(physical_offset);
        (value < 2 * Self::SHARES_OFFSET).then_some(Self {
            rest_bytes: (value % Self::LAST) as u32,
            is_last: value & Self::LAST != 0,
            shares_offset: value & Self::SHARES_OFFSET != 0,
        })
    }
}
