//! The values that the type of an option allows. Parsing, errors, the reference and the types of
//! the other languages all come from here.

use std::net::SocketAddr;
use std::path::PathBuf;

use super::values::Parsed;
use super::{
    AppendLockKind, DamagePolicy, FlushMode, Preset, RetentionRule, Role, Secret, WhenFull,
};

/// The type of an option.
pub trait Choices: Sized + 'static {
    /// Its values by name. Empty if it has more than a few.
    const ALL: &'static [(&'static str, Self)] = &[];

    /// The names in words, such as `spin, mutex or adaptive`.
    fn in_words() -> String {
        let names: Vec<_> = Self::ALL.iter().map(|(name, _)| *name).collect();
        match names.split_last() {
            Some((last, others)) => format!("{} or {last}", others.join(", ")),
            None => String::new(),
        }
    }
}

/// Reads the name of a value, in any case.
pub fn choice<T: Choices + Copy>(text: &str) -> Parsed<T> {
    let found = T::ALL.iter().find(|(name, _)| name.eq_ignore_ascii_case(text));
    found.map(|(_, value)| *value).ok_or_else(T::in_words)
}

/// Names the values of enums. It does not compile if one is missing.
#[doc(hidden)]
#[macro_export]
macro_rules! choices {
    ($($type:ident { $($value:ident = $name:literal),+ })+) => {$(
        impl $crate::options::choices::Choices for $type {
            const ALL: &'static [(&'static str, Self)] = &[$(($name, Self::$value)),+];
        }
        const _: fn($type) = |value| match value { $($type::$value)|+ => {} };
    )+};
}
pub use choices;

choices! {
    AppendLockKind { Spin = "spin", Mutex = "mutex", Adaptive = "adaptive" }
    DamagePolicy { Refuse = "refuse", Truncate = "truncate" }
    FlushMode { Async = "async", Sync = "sync" }
    Preset { None = "none", Jobs = "jobs" }
    RetentionRule { Age = "age", Jobs = "jobs" }
    Role {
        None = "none", AsyncMaster = "async_master", SyncMaster = "sync_master", Slave = "slave"
    }
    WhenFull { Delete = "delete", Refuse = "refuse" }
}

impl Choices for bool {}
impl Choices for u32 {}
impl Choices for u64 {}
impl Choices for usize {}
impl Choices for String {}
impl Choices for Secret {}
impl Choices for SocketAddr {}
impl Choices for Vec<PathBuf> {}
