//! Everything that the tool needs from an operating system, beyond what the engine does for it.

pub(crate) mod closed;
pub(crate) mod files;
pub(crate) mod interrupt;
pub(crate) mod machine;
pub(crate) mod pipe;
pub(crate) mod process;
