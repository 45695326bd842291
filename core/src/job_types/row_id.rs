//! The id of a row of an outbox, which also names its job.

use std::fmt;

/// A UUID. Its dashes tell it from the id of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RowId(pub(crate) u128);

impl RowId {
    /// A UUID of version 7. It begins with the time, so that the index of a table grows at its end.
    pub(crate) fn new(now_ms: i64, random: u128) -> Self {
        let version = 0x7 << 76;
        let variant = 0b10 << 62;
        let random = random & ((1 << 76) - 1) & !(0b11 << 62);
        Self(u128::from(now_ms.unsigned_abs()) << 80 | version | variant | random)
    }

    /// The `UNIQ_KEY` of the row's job on a cluster, if the job has a delay.
    #[cfg(feature = "cluster")]
    pub(crate) fn broker_key(self) -> String {
        format!("{:032X}", self.0)
    }

    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        let add = |sum: u128, (at, byte): (usize, &u8)| match at {
            8 | 13 | 18 | 23 => (*byte == b'-').then_some(sum),
            _ => Some(sum << 4 | u128::from(char::from(*byte).to_digit(16)?)),
        };
        (text.len() == 36).then(|| text.iter().enumerate().try_fold(0, add).map(Self))?
    }
}

impl fmt::Display for RowId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = |shift: u32, bits: u32| (self.0 >> shift & ((1 << bits) - 1)) as u64;
        let time = part(96, 32);
        let rest = part(0, 48);
        write!(
            f,
            "{time:08x}-{:04x}-{:04x}-{:04x}-{rest:012x}",
            part(80, 16),
            part(64, 16),
            part(48, 16)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_comes_back_from_its_text() {
        let id = RowId::new(0x0102_0304_0506, u128::MAX);
        assert_eq!(id.to_string(), "01020304-0506-7fff-bfff-ffffffffffff");
        assert_eq!(RowId::parse(id.to_string().to_uppercase().as_bytes()), Some(id));
        for wrong in
            ["", "0102030405067fffbfffffffffffffff", "01020304-0506-7fff-bfff+ffffffffffff"]
        {
            assert_eq!(RowId::parse(wrong.as_bytes()), None);
        }
    }
}
