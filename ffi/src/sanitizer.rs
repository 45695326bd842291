//! Tells ThreadSanitizer how the library orders the threads of the program.
//!
//! A program with this sanitizer usually links a library without it. The sanitizer then does not
//! see the locks of the engine, and would report a race between an append and its callback. So each
//! hand-over between threads is named here with an [`Order`]. Other calls order nothing for the
//! sanitizer, because each needless order hides races of the program.
//!
//! The functions of the sanitizer are looked up at run time. In a process without them, a hand-over
//! costs one comparison.

use std::ffi::{CStr, c_char, c_int, c_void};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ptr;
use std::sync::atomic::{AtomicPtr, AtomicU64, Ordering};

/// Everything that a thread did before [`Order::release`] happens before everything that another
/// thread does after a later [`Order::acquire`].
#[derive(Debug, Clone, Copy, Hash)]
pub(crate) enum Order<'a> {
    /// From an append to the threads that read messages.
    Messages,
    /// From the call that takes a callback with this `user_data` to the calls of the callback.
    Callback(*mut c_void),
    /// From the end of each callback to the return of a call that waits for callbacks.
    CallbacksEnded,
    /// From one attempt of the job with this id to the next one.
    Job(&'a str),
    /// From one delivery to the next one, in a queue that is consumed in order.
    Queue(&'a str, i32),
}

/// The sanitizer knows an order by an address. If two orders get the same one, it can miss a race,
/// but it never reports a false one.
static ADDRESSES: [AtomicU64; 1024] = [const { AtomicU64::new(0) }; 1024];

static ACQUIRE: Function = Function::named(c"__tsan_acquire");
static RELEASE: Function = Function::named(c"__tsan_release");

impl Order<'_> {
    #[inline(always)]
    pub(crate) fn acquire(self) {
        if ACQUIRE.may_exist() {
            ACQUIRE.call(self);
        }
    }

    #[inline(always)]
    pub(crate) fn release(self) {
        if RELEASE.may_exist() {
            RELEASE.call(self);
        }
    }

    fn address(self) -> *mut c_void {
        let mut hasher = DefaultHasher::new();
        self.hash(&mut hasher);
        ADDRESSES[hasher.finish() as usize % ADDRESSES.len()].as_ptr().cast()
    }
}

/// Whether it is worth computing an order. False in a process without the sanitizer.
#[inline(always)]
pub(crate) fn may_be_present() -> bool {
    ACQUIRE.may_exist()
}

/// Runs `call`, which calls a function of the program with this `user_data`.
pub(crate) fn call_back<T>(user_data: *mut c_void, call: impl FnOnce() -> T) -> T {
    Order::Callback(user_data).acquire();
    let result = call();
    Order::CallbacksEnded.release();
    result
}

/// A function of the sanitizer. Its address is null if the process does not have it.
struct Function {
    name: &'static CStr,
    address: AtomicPtr<c_void>,
}

const NOT_LOOKED_UP: *mut c_void = ptr::without_provenance_mut(1);
const RTLD_LAZY: c_int = 1;

unsafe extern "C" {
    fn dlopen(path: *const c_char, flags: c_int) -> *mut c_void;
    fn dlsym(library: *mut c_void, name: *const c_char) -> *mut c_void;
    fn dlerror() -> *mut c_char;
}

impl Function {
    const fn named(name: &'static CStr) -> Self {
        // In an instrumented library, the sanitizer sees the real locks. More orders would hide
        // races of the engine.
        let address = if cfg!(cairnlog_thread_sanitizer) { ptr::null_mut() } else { NOT_LOOKED_UP };
        Self { name, address: AtomicPtr::new(address) }
    }

    #[inline(always)]
    fn may_exist(&self) -> bool {
        !self.address.load(Ordering::Relaxed).is_null()
    }

    /// Takes no lock, because a child of `fork()` could inherit it. So several threads can search.
    fn look_up(&self) -> *mut c_void {
        let known = self.address.load(Ordering::Relaxed);
        if known != NOT_LOOKED_UP {
            return known;
        }
        // SAFETY: without a path, the call loads nothing and returns the handle of the program.
        let program = unsafe { dlopen(ptr::null(), RTLD_LAZY) };
        let found = if program.is_null() {
            ptr::null_mut()
        } else {
            // SAFETY: the handle is valid, and the name ends with a zero byte.
            unsafe { dlsym(program, self.name.as_ptr()) }
        };
        if found.is_null() {
            // SAFETY: the call only takes this thread's last error, which the program must not see.
            unsafe { dlerror() };
        }
        self.address.store(found, Ordering::Relaxed);
        found
    }

    #[cold]
    #[inline(never)]
    fn call(&self, order: Order<'_>) {
        type Annotation = Option<unsafe extern "C" fn(*mut c_void)>;
        // SAFETY: the address is null, or that of a function with this signature.
        let function = unsafe { std::mem::transmute::<*mut c_void, Annotation>(self.look_up()) };
        if let Some(function) = function {
            // SAFETY: the function takes any address of the process, and does not access it.
            unsafe { function(order.address()) };
        }
    }
}

/// Looks up the functions now. Otherwise a thread of a store could be the first, and wait for the
/// dynamic linker while the constructor of a plugin waits for that thread.
pub(crate) fn prepare() {
    ACQUIRE.look_up();
    RELEASE.look_up();
}
