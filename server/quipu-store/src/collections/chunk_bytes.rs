//! The memory of one *chunk* of a large list or stream: consecutive elements, encoded in one allocation.

use std::ops::Deref;

use crate::buffer::{SharedBytes, StoredBytes};

/// The encoded elements of a chunk.
#[derive(Clone)]
pub(super) enum ChunkBytes {
    Owned(Vec<u8>),
    /// One very long element. Snapshots share its bytes.
    Shared(Box<StoredBytes>),
}

impl ChunkBytes {
    /// Stores a chunk in a shared buffer.
    pub(super) fn shared(bytes: Vec<u8>) -> Self {
        Self::Shared(Box::new(SharedBytes::new(bytes).into()))
    }

    /// Returns the bytes for writing. Copies them first if they are shared.
    #[inline]
    pub(super) fn to_mut(&mut self) -> &mut Vec<u8> {
        if let Self::Shared(shared) = self {
            *self = Self::Owned(shared.to_vec());
        }
        let Self::Owned(bytes) = self else {
            unreachable!("the bytes were just copied")
        };
        bytes
    }

    pub(super) fn shrink_to_fit(&mut self) {
        if let Self::Owned(bytes) = self {
            bytes.shrink_to_fit();
        }
    }

    pub(super) fn memory(&self) -> usize {
        match self {
            Self::Owned(bytes) => bytes.capacity(),
            Self::Shared(bytes) => bytes.len(),
        }
    }
}

impl Default for ChunkBytes {
    fn default() -> Self {
        Self::Owned(Vec::new())
    }
}

impl Deref for ChunkBytes {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match self {
            Self::Owned(bytes) => bytes,
            Self::Shared(bytes) => bytes,
        }
    }
}
