//! Converts arguments and results that many native methods have.

use std::time::Duration;

use cairnlog::{ANY_QUEUE, Error, PhysicalOffset, QueueOffset, Result, Status};
use jni::Env;
use jni::objects::{JByteArray, JLongArray};
use jni::sys::{jint, jlong};

use crate::boundary::Outcome;
use crate::wire::{Reader, Writer, utf8};

pub(crate) fn physical_offset(offset: jlong) -> Result<PhysicalOffset> {
    PhysicalOffset::from_i64(offset).ok_or_else(|| {
        Error::new(Status::OffsetOutOfRange, "a physical offset is negative")
            .expected("at least 0", offset)
    })
}

pub(crate) fn milliseconds(time: jlong) -> Duration {
    Duration::from_millis(u64::try_from(time).unwrap_or(0))
}

pub(crate) fn queue_offset(offset: i64) -> Result<QueueOffset> {
    QueueOffset::from_i64(offset).ok_or_else(|| {
        Error::new(Status::OffsetOutOfRange, "a queue offset is negative")
            .expected("at least 0", offset)
    })
}

pub(crate) fn limit(value: i32, what: &'static str) -> Result<usize> {
    usize::try_from(value)
        .map_err(|_| Error::new(Status::InvalidArgument, what).expected("at least 0", value))
}

/// The queue of a request, in which [`jint::MIN`] means that Java named none. A program cannot name
/// queue -1, which is the engine's number for that.
pub(crate) fn queue_or_any(queue_id: jint) -> Result<i32> {
    match queue_id {
        jint::MIN => Ok(ANY_QUEUE),
        ANY_QUEUE => Err(Error::new(Status::QueueIdIllegal, "the queue id is negative")
            .expected("0 or more", queue_id)),
        queue_id => Ok(queue_id),
    }
}

/// Makes a Java array of the bytes that are written.
pub(crate) fn byte_array<'local>(
    env: &mut Env<'local>,
    write: impl FnOnce(&mut Writer),
) -> Outcome<JByteArray<'local>> {
    let mut writer = Writer::default();
    write(&mut writer);
    Ok(env.byte_array_from_slice(writer.as_slice())?)
}

/// Copies bytes to a Java array. Fails if they do not fit.
#[allow(unsafe_code, reason = "the bytes of Java have a sign")]
pub(crate) fn set_bytes(
    env: &Env<'_>,
    array: &JByteArray<'_>,
    index: usize,
    bytes: &[u8],
) -> Outcome<()> {
    // SAFETY: both types have the same size and alignment, and each of their values is valid.
    let signed = unsafe { std::slice::from_raw_parts(bytes.as_ptr().cast::<i8>(), bytes.len()) };
    Ok(array.set_region(env, jint::try_from(index).unwrap_or(jint::MAX), signed)?)
}

/// Reads a text that Java passed on its own.
pub(crate) fn text(env: &mut Env<'_>, bytes: &JByteArray<'_>) -> Outcome<String> {
    Ok(utf8(&env.convert_byte_array(bytes)?)?.to_owned())
}

/// Like [`text`], for an array that can be null.
pub(crate) fn optional_text(env: &mut Env<'_>, bytes: &JByteArray<'_>) -> Outcome<Option<String>> {
    (!bytes.is_null()).then(|| text(env, bytes)).transpose()
}

/// Reads what `io.cairnlog.Failures` writes: the texts of the causes, and the stack trace.
pub(crate) fn exception(
    env: &mut Env<'_>,
    bytes: &JByteArray<'_>,
) -> Outcome<(Vec<String>, String)> {
    let bytes = env.convert_byte_array(bytes)?;
    let mut reader = Reader::new(&bytes);
    let causes = (0..reader.length()?).map(|_| reader.text().map(str::to_owned));
    Ok((causes.collect::<Result<_>>()?, reader.text()?.to_owned()))
}

/// Makes a Java array of numbers.
pub(crate) fn long_array<'local>(
    env: &mut Env<'local>,
    numbers: &[jlong],
) -> Outcome<JLongArray<'local>> {
    let array = env.new_long_array(numbers.len())?;
    array.set_region(env, 0, numbers)?;
    Ok(array)
}

/// How many bytes a read reads ahead. Each read takes its first message.
pub(crate) fn window(bytes: jint) -> usize {
    usize::try_from(bytes).unwrap_or(0).max(1)
}
