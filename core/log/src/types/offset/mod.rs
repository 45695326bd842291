//! Where a message is. The two kinds of offset have different types, so that they cannot be
//! confused.

use std::fmt;

mod append_result;
pub mod host;
mod message_id;

pub use append_result::AppendResult;
pub use message_id::decode_offset_message_id;
pub use message_id::offset_message_id;

macro_rules! offset_type {
    ($(#[doc = $doc:literal])+ $name:ident) => {
        $(#[doc = $doc])+
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub struct $name(u64);

        impl $name {
            /// Creates the offset. The largest value is 2^63 - 1; larger ones count as that.
            #[must_use]
            pub const fn new(value: u64) -> Self {
                if value > i64::MAX as u64 { Self(i64::MAX as u64) } else { Self(value) }
            }

            /// The offset as a number.
            #[must_use]
            pub const fn get(self) -> u64 {
                self.0
            }

            /// The offset as the signed number that is in the files.
            #[must_use]
            pub const fn to_i64(self) -> i64 {
                self.0.cast_signed()
            }

            /// The offset from a signed number. `None` if it is negative.
            #[must_use]
            pub const fn from_i64(value: i64) -> Option<Self> {
                if value < 0 { None } else { Some(Self(value.cast_unsigned())) }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

offset_type! {
    /// A byte position in the commit log. The first byte that was ever written to the log has
    /// offset 0.
    PhysicalOffset
}
offset_type! {
    /// The index of a message in its queue. The first message that was ever in the queue has offset
    /// 0.
    QueueOffset
}
