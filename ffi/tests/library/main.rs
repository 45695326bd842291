//! The built C library, its header and its installation. These tests are one program, because each
//! program takes seconds to link.
#![allow(clippy::unwrap_used, clippy::panic, reason = "a failure here is a failed test")]

mod abi;
mod common;
mod generated;
mod header;
mod install;
