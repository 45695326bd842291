//! The functions that make a result of one class again, for `copy` and `pickle`.

use pyo3::prelude::*;

/// Makes a result from an object with the same attributes.
pub(crate) type Restore = for<'py> fn(&Bound<'py, PyAny>) -> PyResult<Bound<'py, PyAny>>;

/// The name of each class, and its [`Restore`].
macro_rules! restorers {
    ($($class:ident),+ $(,)?) => {
        &[$((stringify!($class), |fields| {
            Ok(Bound::new(fields.py(), fields.extract::<$class>()?)?.into_any())
        })),+]
    };
}
pub(crate) use restorers;
