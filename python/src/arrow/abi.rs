//! Arrow's C data interface and C stream interface, for a producer.
//!
//! A consumer takes a struct over by copying it, and clearing `release` in the original. It can do
//! that with each child, too. So each struct owns what it points to, and releases that when it is
//! dropped, unless it was taken.
#![allow(unsafe_code, reason = "these are interfaces in C")]

use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::ptr::{null, null_mut};

const FLAG_NULLABLE: i64 = 2;
const EIO: c_int = 5;

/// The name and the type of a column, or of a part of one.
pub(super) struct Field {
    pub(super) name: &'static CStr,
    pub(super) format: &'static CStr,
    pub(super) is_nullable: bool,
    pub(super) children: Vec<Self>,
}

/// The values of a [`Field`], with the buffers and children that its format has.
#[derive(Default)]
pub(super) struct Array {
    pub(super) length: usize,
    pub(super) null_count: usize,
    /// A bit for each value that is not null. It does not count if no value is.
    pub(super) validity: Vec<u8>,
    pub(super) buffers: Vec<Buffer>,
    pub(super) children: Vec<Self>,
}

pub(super) enum Buffer {
    Bytes(Vec<u8>),
    I32(Vec<i32>),
    I64(Vec<i64>),
}

impl Buffer {
    fn address(&self) -> *const c_void {
        match self {
            Self::Bytes(values) => values.as_ptr().cast(),
            Self::I32(values) => values.as_ptr().cast(),
            Self::I64(values) => values.as_ptr().cast(),
        }
    }
}

/// What a stream reads. A consumer calls it on any thread, but on one at a time.
pub(super) trait Batches: Send {
    fn schema(&self) -> Field;

    /// `None` at the end.
    fn next(&mut self) -> cairnlog::Result<Option<Array>>;
}

/// Boxes, as the array of pointers that the interface has.
struct Children<T>(Vec<*mut T>);

impl<T> FromIterator<T> for Children<T> {
    fn from_iter<I: IntoIterator<Item = T>>(children: I) -> Self {
        Self(children.into_iter().map(|child| Box::into_raw(Box::new(child))).collect())
    }
}

impl<T> Drop for Children<T> {
    fn drop(&mut self) {
        for child in self.0.drain(..) {
            // SAFETY: it is from `Box::into_raw`, and a consumer frees no struct of its producer.
            drop(unsafe { Box::from_raw(child) });
        }
    }
}

/// Defines `release` for a struct whose `private_data` is a box of this type.
macro_rules! owns {
    ($struct:ty, $private:ty) => {
        impl $struct {
            /// # Safety
            ///
            /// The struct is one of ours, or a consumer's copy of one, and is not released.
            unsafe extern "C" fn release(this: *mut Self) {
                // SAFETY: the caller guarantees that it is valid.
                let this = unsafe { &mut *this };
                this.release = None;
                // SAFETY: it is from `Box::into_raw`, and only one copy of the struct is released.
                drop(unsafe { Box::from_raw(this.private_data.cast::<$private>()) });
            }
        }

        impl Drop for $struct {
            fn drop(&mut self) {
                if self.release.is_some() {
                    // SAFETY: it is neither released nor taken.
                    unsafe { Self::release(self) }
                }
            }
        }
    };
}

#[repr(C)]
struct ArrowSchema {
    format: *const c_char,
    name: *const c_char,
    metadata: *const c_char,
    flags: i64,
    n_children: i64,
    children: *mut *mut Self,
    dictionary: *mut Self,
    release: Option<unsafe extern "C" fn(*mut Self)>,
    private_data: *mut c_void,
}

owns!(ArrowSchema, Children<ArrowSchema>);

impl From<Field> for ArrowSchema {
    fn from(field: Field) -> Self {
        let mut children: Children<_> = field.children.into_iter().map(Self::from).collect();
        Self {
            format: field.format.as_ptr(),
            name: field.name.as_ptr(),
            metadata: null(),
            flags: if field.is_nullable { FLAG_NULLABLE } else { 0 },
            n_children: children.0.len() as i64,
            children: children.0.as_mut_ptr(),
            dictionary: null_mut(),
            release: Some(Self::release),
            private_data: Box::into_raw(Box::new(children)).cast(),
        }
    }
}

#[repr(C)]
struct ArrowArray {
    length: i64,
    null_count: i64,
    offset: i64,
    n_buffers: i64,
    n_children: i64,
    buffers: *mut *const c_void,
    children: *mut *mut Self,
    dictionary: *mut Self,
    release: Option<unsafe extern "C" fn(*mut Self)>,
    private_data: *mut c_void,
}

/// The memory to which an [`ArrowArray`] points.
struct ArrayMemory {
    _array: Array,
    addresses: Vec<*const c_void>,
    children: Children<ArrowArray>,
}

owns!(ArrowArray, ArrayMemory);

impl From<Array> for ArrowArray {
    fn from(mut array: Array) -> Self {
        let validity = if array.null_count == 0 { null() } else { array.validity.as_ptr().cast() };
        let addresses = [validity].into_iter().chain(array.buffers.iter().map(Buffer::address));
        let addresses = addresses.collect();
        let children = array.children.drain(..).map(Self::from).collect();
        let length = array.length as i64;
        let null_count = array.null_count as i64;
        let mut memory = ArrayMemory { _array: array, addresses, children };
        Self {
            length,
            null_count,
            offset: 0,
            n_buffers: memory.addresses.len() as i64,
            n_children: memory.children.0.len() as i64,
            buffers: memory.addresses.as_mut_ptr(),
            children: memory.children.0.as_mut_ptr(),
            dictionary: null_mut(),
            release: Some(Self::release),
            private_data: Box::into_raw(Box::new(memory)).cast(),
        }
    }
}

#[repr(C)]
pub(super) struct ArrowArrayStream {
    get_schema: unsafe extern "C" fn(*mut Self, *mut ArrowSchema) -> c_int,
    get_next: unsafe extern "C" fn(*mut Self, *mut ArrowArray) -> c_int,
    get_last_error: unsafe extern "C" fn(*mut Self) -> *const c_char,
    release: Option<unsafe extern "C" fn(*mut Self)>,
    private_data: *mut c_void,
}

// SAFETY: its pointer is a box of a `StreamState`, which is `Send`.
unsafe impl Send for ArrowArrayStream {}

struct StreamState {
    batches: Box<dyn Batches>,
    /// Once there is one, each call for a batch fails.
    error: Option<CString>,
}

owns!(ArrowArrayStream, StreamState);

impl ArrowArrayStream {
    pub(super) fn new(batches: Box<dyn Batches>) -> Self {
        Self {
            get_schema: Self::get_schema,
            get_next: Self::get_next,
            get_last_error: Self::get_last_error,
            release: Some(Self::release),
            private_data: Box::into_raw(Box::new(StreamState { batches, error: None })).cast(),
        }
    }

    /// # Safety
    ///
    /// The stream is not released, and no other call uses it while the result lives.
    unsafe fn state<'a>(this: *mut Self) -> &'a mut StreamState {
        // SAFETY: the caller guarantees that it is valid.
        let state = unsafe { (*this).private_data };
        // SAFETY: it is the box that `new` has made.
        unsafe { &mut *state.cast() }
    }

    unsafe extern "C" fn get_schema(this: *mut Self, out: *mut ArrowSchema) -> c_int {
        // SAFETY: the interface demands this of a consumer.
        let schema = unsafe { Self::state(this) }.batches.schema();
        // SAFETY: the interface says that it is writable.
        unsafe { out.write(schema.into()) };
        0
    }

    unsafe extern "C" fn get_next(this: *mut Self, out: *mut ArrowArray) -> c_int {
        // SAFETY: the interface demands this of a consumer.
        let state = unsafe { Self::state(this) };
        if state.error.is_some() {
            return EIO;
        }
        let why = match catch_unwind(AssertUnwindSafe(|| state.batches.next())) {
            Ok(Ok(Some(batch))) => {
                // SAFETY: the interface says that it is writable.
                unsafe { out.write(batch.into()) };
                return 0;
            }
            Ok(Ok(None)) => {
                // SAFETY: it is writable, and zeros make a released array, which marks the end.
                unsafe { out.write_bytes(0, 1) };
                return 0;
            }
            Ok(Err(error)) => format!("{}: {error}", error.status().name()),
            Err(_) => "cairnlog has panicked".to_owned(),
        };
        state.error = Some(CString::new(why.replace('\0', " ")).unwrap_or_default());
        EIO
    }

    unsafe extern "C" fn get_last_error(this: *mut Self) -> *const c_char {
        // SAFETY: the interface demands this of a consumer.
        unsafe { Self::state(this) }.error.as_deref().map_or(null(), CStr::as_ptr)
    }
}
