//! Descriptors that a child made by `fork` closes at once. Otherwise the locks and connections of a
//! dead process would last for as long as its child lives.
#![allow(unsafe_code, reason = "the fork handler is a C call")]

use std::os::fd::RawFd;
use std::sync::Once;
use std::sync::atomic::{AtomicI32, AtomicPtr, Ordering};

use super::process::Origin;

/// Keeps a descriptor from children, until dropped. Drop this before the descriptor is closed.
#[derive(Debug)]
pub(super) struct NotInherited {
    entry: &'static Descriptor,
    origin: Origin,
}

impl NotInherited {
    pub(super) fn new(descriptor: RawFd) -> Self {
        Self { entry: Descriptor::watch(descriptor), origin: Origin::here() }
    }

    /// All such descriptors of this process.
    pub(super) fn all() -> impl Iterator<Item = RawFd> {
        all().map(|one| one.0.load(Ordering::Acquire)).filter(|descriptor| *descriptor != NONE)
    }
}

impl Drop for NotInherited {
    fn drop(&mut self) {
        // A child may use the entry for a descriptor of its own.
        if !self.origin.is_parent() {
            self.entry.0.store(NONE, Ordering::Release);
        }
    }
}

const NONE: RawFd = -1;

/// A descriptor that a forked child must not keep, in a list that only grows: the child may find
/// the locks of this process taken, so it can use nothing but atomics.
#[derive(Debug)]
struct Descriptor(AtomicI32, AtomicPtr<Descriptor>);

static DESCRIPTORS: AtomicPtr<Descriptor> = AtomicPtr::new(std::ptr::null_mut());

impl Descriptor {
    fn watch(descriptor: RawFd) -> &'static Self {
        static HANDLER: Once = Once::new();
        HANDLER.call_once(|| {
            // SAFETY: the handler uses atomics and system calls that a forked child may make.
            let failed = unsafe { libc::pthread_atfork(None, None, Some(close_all)) };
            if failed != 0 {
                tracing::warn!("no fork handler: a store stays locked while a forked child lives");
            }
        });
        let set = Ordering::AcqRel;
        let unset = Ordering::Relaxed;
        let unused = |one: &&Self| one.0.compare_exchange(NONE, descriptor, set, unset).is_ok();
        all().find(unused).unwrap_or_else(|| {
            let next = AtomicPtr::new(DESCRIPTORS.load(Ordering::Acquire));
            let new: &'static Self = Box::leak(Box::new(Self(AtomicI32::new(descriptor), next)));
            let mut first = new.1.load(Ordering::Relaxed);
            while let Err(now) = DESCRIPTORS.compare_exchange_weak(
                first,
                std::ptr::from_ref(new).cast_mut(),
                Ordering::AcqRel,
                Ordering::Acquire,
            ) {
                new.1.store(now, Ordering::Relaxed);
                first = now;
            }
            new
        })
    }
}

fn all() -> impl Iterator<Item = &'static Descriptor> {
    // SAFETY: null, or from `Box::leak`; nothing is ever removed or changed but by atomics.
    let get = |pointer: &AtomicPtr<Descriptor>| unsafe {
        pointer.load(Ordering::Acquire).cast_const().as_ref()
    };
    std::iter::successors(get(&DESCRIPTORS), move |one| get(&one.1))
}

/// Runs in a forked child. The owners of the descriptors find there that they are closed.
extern "C" fn close_all() {
    for one in all() {
        let descriptor = one.0.swap(NONE, Ordering::AcqRel);
        if descriptor != NONE {
            // SAFETY: it is open in this process, which has a single thread.
            unsafe { libc::close(descriptor) };
        }
    }
}
