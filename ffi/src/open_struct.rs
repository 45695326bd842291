//! Structs that can get new fields in later versions. The program and the library each have their
//! own size of a struct, and use the fields that both know.
//!
//! - When the library reads a struct, missing fields at the end count as zero. If the struct has
//!   more fields than the library knows, these must be zero. Otherwise the call fails, because the
//!   caller wants something that this library cannot do.
//! - When the library writes a struct, it writes only the fields that the caller knows.
//! - In an array, all elements must have the size of the first one.

use std::mem::MaybeUninit;
use std::ops::Deref;
use std::ptr::NonNull;

use engine::Result;

use crate::arguments::{invalid, null_argument, refusal};

/// All structs are smaller than this. A larger `struct_size` was not initialized.
pub(crate) const MAX_STRUCT_SIZE: usize = 4096;

/// A C struct that begins with `uint32_t struct_size`.
///
/// # Safety
///
/// - `repr(C)`, the first field is the `u32` size, and there is no padding. A test compares the
///   sizes with `abi/layout.txt`.
/// - Every byte pattern, all zeroes too, is a valid value. This holds for numbers and raw pointers.
/// - `MIN_SIZE` is at least 4 and at most the size of the struct.
pub(crate) unsafe trait OpenStruct: Copy {
    /// The smallest useful `struct_size`. It includes the last field without a default.
    const MIN_SIZE: usize;
}

/// Reads and checks the `struct_size` at the beginning of a struct.
///
/// # Safety
///
/// - `pointer` is readable for four bytes.
#[inline(always)]
unsafe fn checked_size<T: OpenStruct>(pointer: *const T, name: &'static str) -> Result<usize> {
    let head = pointer.cast::<u32>();
    // SAFETY: the caller guarantees that four bytes are readable. The read does not need alignment.
    let size = unsafe { head.read_unaligned() } as usize;
    if (T::MIN_SIZE..=MAX_STRUCT_SIZE).contains(&size) {
        return Ok(size);
    }
    Err(refusal(move || {
        invalid(format!("struct_size of {name} is not set or too small"))
            .expected(format!("{} to {MAX_STRUCT_SIZE}", T::MIN_SIZE), size)
    }))
}

/// Copies a struct of the caller to one of the library's size.
///
/// # Safety
///
/// - `pointer` is null, or readable for as many bytes as its `struct_size` says.
pub(crate) unsafe fn read<T: OpenStruct>(pointer: *const T, name: &'static str) -> Result<T> {
    if pointer.is_null() {
        return Err(null_argument(name));
    }
    // SAFETY: the pointer is not null, so at least its `struct_size` is readable.
    let size = unsafe { checked_size(pointer, name) }?;
    // SAFETY: the caller guarantees that `size` bytes are readable.
    unsafe { copy_in(pointer, size, name) }
}

/// A struct of the caller. It is borrowed if it has the library's layout, and copied otherwise. The
/// copy of a message costs as much as a small append.
pub(crate) enum Lent<'a, T> {
    InPlace(&'a T),
    Copied(Box<T>),
}

impl<T> Deref for Lent<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        match self {
            Self::InPlace(value) => value,
            Self::Copied(value) => value,
        }
    }
}

/// Borrows a struct of the caller during a call.
///
/// # Safety
///
/// - `pointer` is null, or readable for as many bytes as its `struct_size` says, and not changed,
///   during `'a`.
#[inline(always)]
pub(crate) unsafe fn lend<'a, T: OpenStruct>(
    pointer: *const T,
    name: &'static str,
) -> Result<Lent<'a, T>> {
    if pointer.is_null() {
        return Err(null_argument(name));
    }
    // SAFETY: the pointer is not null, so at least its `struct_size` is readable.
    let size = unsafe { checked_size(pointer, name) }?;
    // SAFETY: the caller guarantees that `size` bytes are readable and not changed.
    unsafe { lend_sized(pointer, size, name) }
}

/// # Safety
///
/// - `pointer` is readable for `size` bytes, and not changed, during `'a`.
#[inline(always)]
unsafe fn lend_sized<'a, T: OpenStruct>(
    pointer: *const T,
    size: usize,
    name: &'static str,
) -> Result<Lent<'a, T>> {
    if size == size_of::<T>() && pointer.is_aligned() {
        // SAFETY: the struct is aligned and as long as a T, and every byte pattern is a valid T.
        // The caller guarantees that nothing changes it during `'a`.
        return Ok(Lent::InPlace(unsafe { &*pointer }));
    }
    // SAFETY: the caller guarantees that `size` bytes are readable.
    unsafe { copy_in(pointer, size, name) }.map(|copy| Lent::Copied(Box::new(copy)))
}

/// # Safety
///
/// - `pointer` is readable for `size` bytes.
#[inline(never)]
unsafe fn copy_in<T: OpenStruct>(pointer: *const T, size: usize, name: &'static str) -> Result<T> {
    let known = size.min(size_of::<T>());
    // SAFETY: the caller guarantees that `size` bytes are readable, and bytes need no alignment.
    let bytes = unsafe { std::slice::from_raw_parts(pointer.cast::<u8>(), size) };
    if bytes[known..].iter().any(|&byte| byte != 0) {
        return Err(invalid(format!(
            "{name} has fields that this version of the library does not know"
        ))
        .expected(format!("a struct_size of {}", size_of::<T>()), size));
    }
    let mut value = MaybeUninit::<T>::zeroed();
    // SAFETY: both are valid for `known` bytes, which is at most the size of T. `value` is new, so
    // they do not overlap.
    unsafe { std::ptr::copy_nonoverlapping(bytes.as_ptr(), value.as_mut_ptr().cast(), known) };
    // SAFETY: all bytes are set, and `OpenStruct` guarantees that every byte pattern is a valid T.
    Ok(unsafe { value.assume_init() })
}

/// A struct of the caller for a result. Its size was checked.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OutStruct<T> {
    pointer: NonNull<T>,
    size: usize,
}

impl<T: OpenStruct> OutStruct<T> {
    /// Takes a struct of the caller. Call this before the function does anything else.
    ///
    /// # Safety
    ///
    /// - `pointer` is null, or readable and writable for as many bytes as its `struct_size` says,
    ///   for the rest of the call.
    #[inline(always)]
    pub(crate) unsafe fn new(pointer: *mut T, name: &'static str) -> Result<Self> {
        let pointer = NonNull::new(pointer).ok_or_else(|| null_argument(name))?;
        // SAFETY: the pointer is not null, so at least its `struct_size` is readable.
        let size = unsafe { checked_size(pointer.as_ptr().cast_const(), name) }?;
        Ok(Self { pointer, size })
    }

    /// Like [`OutStruct::new`], but accepts null if the caller does not want the result.
    ///
    /// # Safety
    ///
    /// - As for [`OutStruct::new`].
    #[inline]
    pub(crate) unsafe fn optional(pointer: *mut T, name: &'static str) -> Result<Option<Self>> {
        if pointer.is_null() {
            return Ok(None);
        }
        // SAFETY: the caller gives the same guarantee.
        unsafe { Self::new(pointer, name) }.map(Some)
    }

    /// Reads a field that the caller has set. It is 0 if the caller does not know the field.
    #[inline(always)]
    pub(crate) fn read_u32(&self, offset: usize) -> u32 {
        if offset + size_of::<u32>() > self.size {
            return 0;
        }
        let field = self.pointer.as_ptr().wrapping_byte_add(offset).cast::<u32>();
        // SAFETY: the field is within the size that the caller guarantees to be readable. The read
        // does not need alignment.
        unsafe { field.read_unaligned() }
    }

    /// Writes the fields that the caller knows. Its `struct_size` stays as it is.
    #[inline(always)]
    pub(crate) fn write(self, value: T) {
        if self.size == size_of::<T>() {
            // The compiler knows this length, so it writes each field directly.
            self.write_bytes(&value, size_of::<T>());
        } else {
            self.write_known(value);
        }
    }

    /// Writes to a struct of another size. This is a function of its own because it takes the
    /// address of `value`, which would slow down the usual case.
    #[inline(never)]
    fn write_known(self, value: T) {
        self.write_bytes(&value, self.size.min(size_of::<T>()));
    }

    /// Writes the first `size` bytes, except `struct_size`. Both structs have at least this size.
    #[inline(always)]
    fn write_bytes(self, value: &T, size: usize) {
        const HEAD: usize = size_of::<u32>();
        let from = std::ptr::from_ref(value).cast::<u8>().wrapping_add(HEAD);
        let to = self.pointer.as_ptr().cast::<u8>().wrapping_add(HEAD);
        // SAFETY: the sizes were checked, so both structs have `size` bytes, and the first four are
        // the head. One belongs to this function and the other to the caller, so they do not
        // overlap.
        unsafe { std::ptr::copy_nonoverlapping(from, to, size - HEAD) };
    }
}

/// An array of the caller's structs. All have the size of the first one.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StructArray<T> {
    first: NonNull<T>,
    stride: usize,
    count: usize,
    name: &'static str,
}

impl<T: OpenStruct> StructArray<T> {
    /// Takes an array, and checks that all elements have the same size. An empty array may be null.
    ///
    /// # Safety
    ///
    /// - `pointer` is null, or readable (and writable, if [`StructArray::out`] is used) for `count`
    ///   elements, each as long as the first one's `struct_size`, for the rest of the call.
    pub(crate) unsafe fn new(
        pointer: *mut T,
        count: usize,
        name: &'static str,
    ) -> Result<Option<Self>> {
        if count == 0 {
            return Ok(None);
        }
        let first = NonNull::new(pointer).ok_or_else(|| null_argument(name))?;
        // SAFETY: the caller guarantees that at least one element is readable.
        let stride = unsafe { checked_size(pointer.cast_const(), name) }?;
        if count > isize::MAX as usize / stride {
            return Err(invalid(format!("the count of {name} exceeds the memory"))
                .expected(format!("at most {}", isize::MAX as usize / stride), count));
        }
        let array = Self { first, stride, count, name };
        for index in 1..count {
            // SAFETY: the element is inside the array, so its head is readable.
            let size = unsafe { checked_size(array.at(index).cast_const(), name) }?;
            if size != stride {
                return Err(invalid(format!(
                    "struct_size of {name}[{index}] differs from that of {name}[0]"
                ))
                .expected(stride, size));
            }
        }
        Ok(Some(array))
    }

    fn at(&self, index: usize) -> *mut T {
        let offset = index * self.stride;
        self.first.as_ptr().wrapping_byte_add(offset)
    }

    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Borrows an element.
    ///
    /// # Safety
    ///
    /// - The elements are not changed during `'a`.
    pub(crate) unsafe fn lend<'a>(&self, index: usize) -> Result<Lent<'a, T>> {
        if index >= self.count {
            return Err(invalid(format!("{} has no element {index}", self.name)));
        }
        // SAFETY: the element is inside the array, so it is readable for `stride` bytes. The caller
        // guarantees that nothing changes it.
        unsafe { lend_sized(self.at(index).cast_const(), self.stride, self.name) }
    }

    /// An element for a result. `None` after the end of the array.
    pub(crate) fn out(&self, index: usize) -> Option<OutStruct<T>> {
        if index >= self.count {
            return None;
        }
        NonNull::new(self.at(index)).map(|pointer| OutStruct { pointer, size: self.stride })
    }
}
