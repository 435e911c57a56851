//! Reference-counted byte buffers. A process-wide registry finds the buffer that contains a given slice.

use std::ops::{Deref, Range};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// All shared buffers of the process, in the order of their addresses.
static BUFFERS: Mutex<Vec<(usize, Weak<SharedBuffer>)>> = Mutex::new(Vec::new());

/// The total size of all shared buffers, in bytes.
static MEMORY: AtomicUsize = AtomicUsize::new(0);

/// The total size of the shared buffers that hold a stored value, in bytes.
static STORED_MEMORY: AtomicUsize = AtomicUsize::new(0);

/// Limits wasted memory: a long-lived slice keeps at most `len / WASTE_DIVISOR` other bytes of its
/// buffer alive.
const WASTE_DIVISOR: usize = 16;

/// A part of an immutable buffer. Clones share the buffer, also between threads.
#[derive(Clone, Debug)]
pub struct SharedBytes {
    buffer: Arc<SharedBuffer>,
    range: Range<usize>,
}

/// Shared bytes that are stored as the value of a key. [`SharedBytes::memory_in_transit`] excludes their buffer.
#[derive(Debug)]
pub(crate) struct StoredBytes(SharedBytes);

/// An allocation that is listed in [`BUFFERS`] until it is dropped.
#[derive(Debug)]
struct SharedBuffer {
    bytes: Vec<u8>,
    /// The number of [`StoredBytes`] that reference this buffer.
    values: AtomicUsize,
}

impl SharedBytes {
    /// Minimum length of a shared slice. Shorter ones are copied, which needs no lock or lookup.
    pub const MIN: usize = 4 << 20;

    /// Takes ownership of a buffer and registers it, so that slices of it can be shared.
    pub fn new(mut bytes: Vec<u8>) -> Self {
        bytes.shrink_to_fit();
        MEMORY.fetch_add(bytes.len(), Relaxed);

        let address = bytes.as_ptr().addr();
        let range = 0..bytes.len();
        let buffer = Arc::new(SharedBuffer {
            bytes,
            values: AtomicUsize::new(0),
        });

        let mut buffers = buffers();
        let at = buffers.partition_point(|(other, _)| *other < address);
        buffers.insert(at, (address, Arc::downgrade(&buffer)));
        Self { buffer, range }
    }

    /// Returns the memory of the shared buffers that hold no stored value, in bytes.
    pub fn memory_in_transit() -> usize {
        MEMORY
            .load(Relaxed)
            .saturating_sub(STORED_MEMORY.load(Relaxed))
    }

    /// Shares `slice` if it lies in a shared buffer. Otherwise copies it into a new buffer.
    pub(super) fn of(slice: &[u8]) -> Self {
        Self::find(slice).unwrap_or_else(|| Self::new(slice.to_vec()))
    }

    /// Shares `slice` if it fills nearly all of a shared buffer. Otherwise returns `None`.
    pub(super) fn filled_by(slice: &[u8]) -> Option<Self> {
        Self::find(slice)
            .filter(|found| found.buffer.bytes.len() - slice.len() <= slice.len() / WASTE_DIVISOR)
    }

    /// Takes the bytes out of the buffer, reusing its allocation. Returns `Err(self)` if the buffer has other
    /// references.
    pub fn try_into_vec(self) -> Result<Vec<u8>, Self> {
        let Self { buffer, range } = self;
        match Arc::try_unwrap(buffer) {
            Ok(mut buffer) => {
                let mut bytes = buffer.release();
                bytes.truncate(range.end);
                bytes.drain(..range.start);
                Ok(bytes)
            }
            Err(buffer) => Err(Self { buffer, range }),
        }
    }

    /// Skips the first `count` bytes.
    pub(super) const fn advance(&mut self, count: usize) {
        self.range.start += count;
    }

    /// Looks up the shared buffer that contains `slice`, by its address.
    fn find(slice: &[u8]) -> Option<Self> {
        let address = slice.as_ptr().addr();

        // Dropping a buffer takes the lock, so release it before `buffer` can be dropped.
        let (start, buffer) = {
            let buffers = buffers();
            let after = buffers.partition_point(|(other, _)| *other <= address);
            let (start, buffer) = buffers[..after].last()?;
            (*start, buffer.upgrade()?)
        };

        let offset = address - start;
        let range = offset..offset + slice.len();
        (range.end <= buffer.bytes.len()).then_some(Self { buffer, range })
    }
}

impl Deref for SharedBytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.buffer.bytes[self.range.clone()]
    }
}

impl StoredBytes {
    /// Shares `slice` if it fills nearly all of a shared buffer. Otherwise copies it into a new buffer.
    pub(crate) fn of(slice: &[u8]) -> Self {
        SharedBytes::filled_by(slice)
            .unwrap_or_else(|| SharedBytes::new(slice.to_vec()))
            .into()
    }

    /// Returns the bytes. Copies them only if the buffer has other references.
    pub(crate) fn into_vec(self) -> Vec<u8> {
        let bytes = self.0.clone();
        drop(self);
        bytes.try_into_vec().unwrap_or_else(|bytes| bytes.to_vec())
    }
}

impl From<SharedBytes> for StoredBytes {
    fn from(bytes: SharedBytes) -> Self {
        if bytes.buffer.values.fetch_add(1, Relaxed) == 0 {
            STORED_MEMORY.fetch_add(bytes.buffer.bytes.len(), Relaxed);
        }
        Self(bytes)
    }
}

impl Clone for StoredBytes {
    fn clone(&self) -> Self {
        self.0.clone().into()
    }
}

impl Drop for StoredBytes {
    fn drop(&mut self) {
        if self.0.buffer.values.fetch_sub(1, Relaxed) == 1 {
            STORED_MEMORY.fetch_sub(self.0.buffer.bytes.len(), Relaxed);
        }
    }
}

impl Deref for StoredBytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl PartialEq for StoredBytes {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for StoredBytes {}

impl SharedBuffer {
    /// Removes the buffer from [`BUFFERS`] and takes its bytes.
    fn release(&mut self) -> Vec<u8> {
        let address = self.bytes.as_ptr().addr();
        let mut buffers = buffers();
        if let Ok(at) = buffers.binary_search_by_key(&address, |(address, _)| *address) {
            buffers.remove(at);
        }

        MEMORY.fetch_sub(self.bytes.len(), Relaxed);
        std::mem::take(&mut self.bytes)
    }
}

impl Drop for SharedBuffer {
    fn drop(&mut self) {
        self.release();
    }
}

/// Locks [`BUFFERS`].
fn buffers() -> MutexGuard<'static, Vec<(usize, Weak<SharedBuffer>)>> {
    // No update of the list can panic halfway, so a poisoned list is still valid.
    BUFFERS.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_slices_of_a_shared_buffer_are_found() {
        let shared = SharedBytes::new(vec![1; 100]);
        let plain = [1; 100];
        for range in [0..100, 0..1, 99..100, 20..50] {
            let slice = &shared[range.clone()];
            assert_eq!(SharedBytes::of(slice).as_ptr_range(), slice.as_ptr_range());
            assert!(SharedBytes::find(&plain[range]).is_none());
        }

        let plain = shared.try_into_vec().unwrap();
        assert!(SharedBytes::find(&plain).is_none());
    }

    #[test]
    fn a_value_keeps_its_buffer_only_if_it_nearly_fills_it() {
        let shared = SharedBytes::new((0..170).collect());
        assert_ne!(
            StoredBytes::of(&shared[20..]).as_ptr(),
            shared[20..].as_ptr()
        );

        let value = StoredBytes::of(&shared[5..165]);
        assert_eq!(value.as_ptr_range(), shared[5..165].as_ptr_range());

        let shared = shared.try_into_vec().unwrap_err();
        assert_eq!(value.clone().into_vec(), shared[5..165]);

        let address = shared.as_ptr();
        drop(shared);
        let bytes = value.into_vec();
        assert_eq!((bytes.as_ptr(), bytes), (address, (5..165).collect()));
    }
}
