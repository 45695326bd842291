//! The native methods of `io.cairnlog.Scratch`.
#![allow(unsafe_code, reason = "memory that the virtual machine neither counts nor frees")]

use std::alloc::{Layout, alloc_zeroed, dealloc};

use cairnlog::{Error, Result, Status};
use jni::Env;
use jni::objects::{JByteBuffer, JClass};
use jni::sys::{jint, jlong};

use crate::boundary::Outcome;
use crate::handle::ScratchAddress;

pub(crate) fn scratch_address<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    scratch: JByteBuffer<'local>,
) -> Outcome<jlong> {
    let address = env.get_direct_buffer_address(&scratch)?;
    Ok((address.expose_provenance() as u64).cast_signed())
}

fn no_memory() -> Error {
    Error::new(Status::OutOfMemory, "there is no memory for the request")
}

fn layout(capacity: jint) -> Result<Layout> {
    Layout::array::<u8>(usize::try_from(capacity).unwrap_or(0).max(1)).map_err(|_| no_memory())
}

/// Returns a buffer of zeros. Java passes its address and its capacity to [`scratch_free`] once,
/// after its last use.
pub(crate) fn scratch_allocate<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    capacity: jint,
) -> Outcome<JByteBuffer<'local>> {
    let layout = layout(capacity)?;
    // SAFETY: the size is not zero.
    let memory = unsafe { alloc_zeroed(layout) };
    if memory.is_null() {
        return Err(no_memory().into());
    }
    // SAFETY: the memory has this size, and Java does not use the buffer after `scratch_free`.
    let buffer = unsafe { env.new_direct_byte_buffer(memory, layout.size()) };
    // SAFETY: without a buffer, nothing else has the address.
    Ok(buffer.inspect_err(|_| unsafe { dealloc(memory, layout) })?)
}

pub(crate) fn scratch_free<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    scratch: ScratchAddress,
    capacity: jint,
) -> Outcome<()> {
    let address = jlong::from(scratch).cast_unsigned() as usize;
    let layout = layout(capacity)?;
    // SAFETY: address and capacity came from `scratch_allocate`, and are passed only once.
    unsafe { dealloc(std::ptr::with_exposed_provenance_mut(address), layout) };
    Ok(())
}
