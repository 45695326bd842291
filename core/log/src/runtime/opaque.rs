//! `Debug` for trait objects, without their contents.

/// Lets `dyn Trait` print only the name of its trait. With `Debug` as a supertrait, the table of
/// each implementation would make the compiler generate `Debug` for all types that it contains.
#[macro_export]
#[doc(hidden)]
macro_rules! opaque_debug {
    ($name:ident) => {
        impl std::fmt::Debug for dyn $name + '_ {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.debug_struct(stringify!($name)).finish_non_exhaustive()
            }
        }
    };
}

pub use opaque_debug;
