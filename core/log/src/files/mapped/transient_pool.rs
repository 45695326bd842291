//! `TransientStorePool`: private buffers, locked in memory. Each has the size of one log file.

use std::sync::Arc;

use crate::runtime::error::{Error, Result};
use crate::sys::region::Region;
use crate::sys::sync::Mutex;

const NEEDS_LESS: &str = "each buffer needs the address space of a log file: choose a smaller \
                          transient_store_pool_size or segment_size_bytes";

/// A fixed number of buffers. Their content is lost when the process ends.
#[derive(Debug, Clone)]
pub struct TransientStorePool {
    free: Arc<Mutex<Vec<Region>>>,
}

impl TransientStorePool {
    /// Maps `count` buffers of `size_bytes`. Their memory is allocated and locked when it is first
    /// used.
    pub fn new(count: usize, size_bytes: usize) -> Result<Self> {
        let buffers = (0..count)
            .map(|_| Region::anonymous_locked(size_bytes))
            .collect::<std::io::Result<Vec<_>>>()
            .map_err(|source| Error::io("cannot map the transient store pool", source))
            .map_err(|error| error.advise(NEEDS_LESS))?;
        Ok(Self { free: Arc::new(Mutex::new(buffers)) })
    }

    /// Takes a buffer, if one is free. It still has its old content.
    pub fn borrow(&self) -> Option<PoolBuffer> {
        let region = self.free.lock().pop()?;
        Some(PoolBuffer { region: Some(region), pool: Arc::clone(&self.free) })
    }
}

/// A borrowed buffer. It goes back to the pool when it is dropped.
#[derive(Debug)]
pub struct PoolBuffer {
    region: Option<Region>,
    pool: Arc<Mutex<Vec<Region>>>,
}

impl PoolBuffer {
    pub fn region(&self) -> Option<&Region> {
        self.region.as_ref()
    }
}

impl Drop for PoolBuffer {
    fn drop(&mut self) {
        self.pool.lock().extend(self.region.take());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffers_are_lent_once_and_come_back() {
        let pool = TransientStorePool::new(2, 8192).unwrap();
        let first = pool.borrow().unwrap();
        let second = pool.borrow().unwrap();
        assert!(pool.borrow().is_none());
        drop(first);
        assert_eq!(pool.borrow().unwrap().region().unwrap().len(), 8192);
        drop(second);
    }
}
