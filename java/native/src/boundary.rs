//! Turns the errors and panics of all native methods into Java exceptions.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use cairnlog::{AppendResult, Error, Status};
use jni::errors::Error::JniCall;
use jni::errors::ErrorPolicy;
use jni::errors::JniError::NoMemory;
use jni::objects::{JByteArray, JObject, JString, JThrowable, JValue};
use jni::refs::{LoaderContext, Reference};
use jni::sys::{JNIEnv, JNINativeInterface__1_1};
use jni::{Env, EnvUnowned, exceptions, jni_sig, jni_str};

use crate::outcome::write_append_result;
use crate::wire::Writer;

/// Why a native method fails.
pub(crate) enum Failure {
    /// The core returned an error, or the request was malformed. Has the results of messages that
    /// were appended all the same.
    Core(Error, Vec<AppendResult>),
    /// The virtual machine returned an error, usually because an exception is pending.
    Jni(jni::errors::Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let appended = error.appended().into_iter().collect();
        Self::Core(error, appended)
    }
}

impl From<jni::errors::Error> for Failure {
    fn from(error: jni::errors::Error) -> Self {
        Self::Jni(error)
    }
}

/// The result of every native method.
pub(crate) type Outcome<T> = Result<T, Failure>;

/// Writes an error in the format that `CairnException.read` expects: status, error number of the
/// operating system, text, path, offset.
pub(crate) fn write_error(writer: &mut Writer, error: &Error) {
    let path = error.path().map(|path| path.display().to_string());
    writer
        .i32(error.status().code())
        .i32(error.os_code().unwrap_or(0))
        .text(&error.to_string())
        .optional_text(path.as_deref())
        .i64(offset_of(error));
}

/// Writes what `CairnException.readOptional` expects.
pub(crate) fn write_optional_error(writer: &mut Writer, error: Option<&Error>) {
    writer.flag(error.is_some());
    error.into_iter().for_each(|error| write_error(writer, error));
}

fn offset_of(error: &Error) -> i64 {
    error.offset().and_then(|offset| i64::try_from(offset).ok()).unwrap_or(-1)
}

/// Makes the crate `jni` look up all classes with which it compares an exception. Otherwise it does
/// so at the first exception. If that look-up throws, too, as with a full heap, the crate calls
/// itself until the stack overflows and the process ends.
///
/// These classes belong to the virtual machine, so they keep no class loader of a program alive.
pub(crate) fn load_exception_classes(env: &Env<'_>) -> jni::errors::Result<()> {
    let loader = LoaderContext::None;
    exceptions::JArrayIndexOutOfBoundsException::lookup_class(env, &loader)?;
    exceptions::JArrayStoreException::lookup_class(env, &loader)?;
    exceptions::JClassCircularityError::lookup_class(env, &loader)?;
    exceptions::JClassFormatError::lookup_class(env, &loader)?;
    exceptions::JClassNotFoundException::lookup_class(env, &loader)?;
    exceptions::JExceptionInInitializerError::lookup_class(env, &loader)?;
    exceptions::JIllegalArgumentException::lookup_class(env, &loader)?;
    exceptions::JIllegalMonitorStateException::lookup_class(env, &loader)?;
    exceptions::JInstantiationException::lookup_class(env, &loader)?;
    exceptions::JLinkageError::lookup_class(env, &loader)?;
    exceptions::JNoClassDefFoundError::lookup_class(env, &loader)?;
    exceptions::JNoSuchFieldError::lookup_class(env, &loader)?;
    exceptions::JNoSuchMethodError::lookup_class(env, &loader)?;
    exceptions::JNumberFormatException::lookup_class(env, &loader)?;
    exceptions::JOutOfMemoryError::lookup_class(env, &loader)?;
    exceptions::JRuntimeException::lookup_class(env, &loader)?;
    exceptions::JSecurityException::lookup_class(env, &loader)?;
    exceptions::JStringIndexOutOfBoundsException::lookup_class(env, &loader)?;
    Ok(())
}

/// Looks the class up each time. A reference to it would keep its class loader in memory, with all
/// classes of a program that a server has stopped.
fn try_throw(
    env: &mut Env<'_>,
    error: &Error,
    appended: &[AppendResult],
) -> jni::errors::Result<()> {
    let mut encoded = Writer::default();
    for result in appended {
        write_append_result(&mut encoded, result);
    }
    let text = env.new_string(error.to_string())?;
    let path = match error.path() {
        Some(path) => env.new_string(path.display().to_string())?,
        None => JString::null(),
    };
    let appended: JByteArray<'_> = env.byte_array_from_slice(encoded.as_slice())?;
    let class = env.find_class(jni_str!("io/cairnlog/CairnException"))?;
    let made = env.call_static_method(
        class,
        jni_str!("fromNative"),
        jni_sig!("(IILjava/lang/String;Ljava/lang/String;J[B)Ljava/lang/Throwable;"),
        &[
            JValue::Int(error.status().code()),
            JValue::Int(error.os_code().unwrap_or(0)),
            JValue::Object(&text),
            JValue::Object(&path),
            JValue::Long(offset_of(error)),
            JValue::Object(&appended),
        ],
    );
    let made: JObject<'_> = made?.l()?;
    let throwable = env.cast_local::<JThrowable<'_>>(made)?;
    match env.throw(throwable) {
        Err(jni::errors::Error::JavaException) => Ok(()),
        other => other,
    }
}

/// Throws the exception for an error. Only a full heap can prevent that.
fn throw(env: &mut Env<'_>, error: &Error, appended: &[AppendResult]) {
    if try_throw(env, error, appended).is_err() && !env.exception_check() {
        throw_out_of_memory(env);
    }
}

/// The functions of JNI, without the checks of the crate `jni`.
///
/// # Safety
///
/// The environment must be that of this thread.
#[allow(unsafe_code, reason = "the table of functions is behind two pointers")]
#[inline]
pub(crate) unsafe fn functions(env: *mut JNIEnv) -> &'static JNINativeInterface__1_1 {
    // SAFETY: the caller guarantees that the environment is valid.
    let table = unsafe { *env };
    // SAFETY: the table of functions lives as long as the virtual machine.
    let table = unsafe { &*table };
    // SAFETY: each version of JNI has these functions.
    unsafe { &table.v1_1 }
}

/// If the heap has no room for this error either, the virtual machine throws its own. The crate
/// `jni` would clear that one, and the native method would seem to have succeeded.
#[allow(unsafe_code, reason = "only the functions of JNI itself are sure to leave an exception")]
fn throw_out_of_memory(env: &mut Env<'_>) {
    let raw = env.get_raw();
    // SAFETY: the environment is that of this thread.
    let functions = unsafe { functions(raw) };
    // SAFETY: no exception is pending, and the name ends with a zero.
    let class = unsafe { (functions.FindClass)(raw, c"java/lang/OutOfMemoryError".as_ptr()) };
    if !class.is_null() {
        // SAFETY: as above, and the class is a throwable.
        unsafe { (functions.ThrowNew)(raw, class, c"Java heap space".as_ptr()) };
    }
}

/// Runs a native method that needs the virtual machine only to throw an exception. Preparing an
/// environment for each call would cost as much as the call from Java itself.
pub(crate) fn without_env<T: Default>(
    mut env: EnvUnowned<'_>,
    body: impl FnOnce() -> Outcome<T>,
) -> T {
    let ended = catch_unwind(AssertUnwindSafe(body));
    if let Ok(Ok(result)) = ended {
        return result;
    }
    env.with_env(|_| ended.unwrap_or_else(|payload| resume_unwind(payload)))
        .resolve::<CairnErrorPolicy>()
}

/// Turns an error or panic of a native method into a `CairnException`. The method then returns zero
/// or null, which Java never sees. If an exception is pending already, that one stays.
pub(crate) struct CairnErrorPolicy;

impl<T: Default> ErrorPolicy<T, Failure> for CairnErrorPolicy {
    type Captures<'unowned_env_local: 'native_method, 'native_method> = ();

    fn on_error<'unowned_env_local: 'native_method, 'native_method>(
        env: &mut Env<'unowned_env_local>,
        _captures: &mut Self::Captures<'unowned_env_local, 'native_method>,
        failure: Failure,
    ) -> jni::errors::Result<T> {
        if env.exception_check() {
            return Ok(T::default());
        }
        match failure {
            Failure::Core(error, appended) => throw(env, &error, &appended),
            // The crate `jni` has caught the error of the virtual machine.
            Failure::Jni(JniCall(NoMemory)) => throw_out_of_memory(env),
            Failure::Jni(error) => {
                let error = Error::new(Status::Internal, format!("a JNI call failed: {error}"));
                throw(env, &error, &[]);
            }
        }
        Ok(T::default())
    }

    fn on_panic<'unowned_env_local: 'native_method, 'native_method>(
        env: &mut Env<'unowned_env_local>,
        _captures: &mut Self::Captures<'unowned_env_local, 'native_method>,
        payload: Box<dyn Any + Send + 'static>,
    ) -> jni::errors::Result<T> {
        let text = match payload.downcast_ref::<&'static str>() {
            Some(text) => (*text).to_owned(),
            None => payload.downcast_ref::<String>().cloned().unwrap_or_default(),
        };
        // The payload is never dropped, because its drop could run code that panics again.
        std::mem::forget(payload);
        if !env.exception_check() {
            let error = Error::new(Status::Internal, format!("cairnlog panicked: {text}"));
            throw(env, &error, &[]);
        }
        Ok(T::default())
    }
}
