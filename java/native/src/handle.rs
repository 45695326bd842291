//! The objects that Java refers to by a `long`: objects on the Rust heap, and scratch memory.
//!
//! The types of this module replace `long` in the signatures of native methods. Java must keep
//! these invariants:
//!
//! - `NativeHandle` passes a handle only after its creation and before its release. It counts the
//!   running calls, and releases the handle once, after the last call.
//! - `Scratch` lends its memory to one call at a time, and neither frees nor drops it during the
//!   call.
#![allow(
    unsafe_code,
    reason = "a long from Java is an address; this module alone turns it into a reference"
)]

use std::marker::PhantomData;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use cairnlog::{Consumer, Error, MessageView, QueueAppender, Result, Status, Store};
use jni::sys::jlong;

use crate::kept_scans::KeptScans;

/// The number of objects that Java refers to.
static LIVE: AtomicI64 = AtomicI64::new(0);

/// The number of objects that Java refers to: stores, queues, tails, consumers, listeners,
/// checkers, waits, batches and pins.
pub(crate) fn live_objects() -> i64 {
    LIVE.load(Ordering::Acquire)
}

/// A handle. Its object exists during the call to which the handle is passed.
#[repr(transparent)]
pub(crate) struct Handle<T> {
    address: jlong,
    kind: PhantomData<T>,
}

/// A store or a reader, and the scans that Java has begun in it.
pub(crate) struct OpenStore {
    pub(crate) scans: KeptScans,
    pub(crate) engine: cairnlog::bindings::StoreHandle,
}

impl From<cairnlog::bindings::StoreHandle> for OpenStore {
    fn from(engine: cairnlog::bindings::StoreHandle) -> Self {
        Self { scans: KeptScans::default(), engine }
    }
}

impl Deref for OpenStore {
    type Target = cairnlog::bindings::StoreHandle;

    fn deref(&self) -> &cairnlog::bindings::StoreHandle {
        &self.engine
    }
}

/// A store.
pub(crate) type StoreHandle = Handle<OpenStore>;

impl StoreHandle {
    /// The store, for a call that only a writer has.
    pub(crate) fn writer(&self) -> Result<&Store> {
        self.get()?.writer()
    }
}
/// A prepared topic and queue.
pub(crate) type QueueHandle = Handle<QueueAppender>;
/// A member of a consumer group.
pub(crate) type ConsumerHandle = Handle<Arc<Consumer>>;
/// A message whose mapping a Java buffer shows.
pub(crate) type PinHandle = Handle<MessageView>;

impl<T> From<Handle<T>> for jlong {
    fn from(handle: Handle<T>) -> jlong {
        handle.address
    }
}

impl<T> Handle<T> {
    /// Gives an object to Java, which must release it with [`Handle::release`].
    pub(crate) fn give(value: T) -> jlong {
        LIVE.fetch_add(1, Ordering::AcqRel);
        (Box::into_raw(Box::new(value)).expose_provenance() as u64).cast_signed()
    }

    fn pointer(&self) -> *mut T {
        std::ptr::with_exposed_provenance_mut(self.address.cast_unsigned() as usize)
    }

    /// The object, for the duration of the call.
    pub(crate) fn get(&self) -> Result<&T> {
        // SAFETY: by the invariants of this module, the address is zero, or it came from `give` and
        // was not released. Zero gives `None`.
        let object = unsafe { self.pointer().as_ref() };
        object.ok_or_else(|| Error::new(Status::Internal, "the Java package passed no handle"))
    }

    /// Drops the object. Java does not use the handle after this.
    pub(crate) fn release(self) {
        let pointer = self.pointer();
        if pointer.is_null() {
            return;
        }
        // SAFETY: the address came from `give`. By the invariants of this module, no call uses it
        // and nothing releases it again.
        drop(unsafe { Box::from_raw(pointer) });
        // Count only after the drop, because a store closes its files in it.
        LIVE.fetch_sub(1, Ordering::AcqRel);
    }
}

/// The address of scratch memory. It may be used during the call to which it is passed.
#[repr(transparent)]
pub(crate) struct ScratchAddress(jlong);

impl From<ScratchAddress> for jlong {
    fn from(address: ScratchAddress) -> jlong {
        address.0
    }
}

impl ScratchAddress {
    /// The memory. Java guarantees that it has `capacity` bytes.
    pub(crate) fn bytes(&mut self, capacity: i32) -> Result<&mut [u8]> {
        let wrong = || Error::new(Status::Internal, "the Java package passed no scratch memory");
        let capacity = usize::try_from(capacity).map_err(|_| wrong())?;
        let start: *mut u8 = std::ptr::with_exposed_provenance_mut(self.0.cast_unsigned() as usize);
        if start.is_null() {
            return Err(wrong());
        }
        // SAFETY: by the invariants of this module, the address is that of a direct buffer with
        // this capacity. The buffer stays reachable, and nothing else uses it during the call.
        Ok(unsafe { std::slice::from_raw_parts_mut(start, capacity) })
    }
}
