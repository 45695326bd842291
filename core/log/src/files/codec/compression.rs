//! The names and the stored bits of the compressions.

use std::str::FromStr;

use super::record::sys_flag;
use crate::runtime::error::{Error, Result};
use crate::types::message::{Compression, Message};
use crate::types::status::Status;

/// No content can be larger. Otherwise a small body could fill the memory.
pub const MAX_CONTENT_BYTES: usize = if cfg!(test) { 1 << 20 } else { 1 << 30 };

impl Compression {
    /// The bits that the system flag of a record has for it.
    pub(crate) fn stored_bits(self) -> i32 {
        match self {
            Self::None => 0,
            Self::Lz4 => sys_flag::COMPRESSED | sys_flag::LZ4,
            Self::Zstd => sys_flag::COMPRESSED | sys_flag::ZSTD,
        }
    }
}

impl Message<'_> {
    /// Whether the system flag marks the body as compressed.
    #[doc(hidden)]
    #[must_use]
    #[inline(always)]
    pub fn is_compressed(&self) -> bool {
        self.sys_flag & sys_flag::COMPRESSED != 0
    }

    /// Whether the body is compressed, or is to be.
    #[inline(always)]
    pub(crate) fn involves_compression(&self) -> bool {
        self.compression != Compression::None || self.is_compressed()
    }
}

impl FromStr for Compression {
    type Err = Error;

    /// Reads `none`, `lz4` or `zstd`, also in capitals.
    fn from_str(name: &str) -> Result<Self> {
        match name.to_ascii_lowercase().as_str() {
            "none" => Ok(Self::None),
            "lz4" => Ok(Self::Lz4),
            "zstd" => Ok(Self::Zstd),
            _ => Err(Error::new(Status::InvalidArgument, "there is no such compression")
                .expected(r#""lz4" or "zstd""#, format!("{name:?}"))),
        }
    }
}
