//! A piece of a large collection that its clones can share.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

/// A value that clones share after [`share`](Self::share), until one of them changes it.
///
/// A plain `Arc` would cost every write an atomic operation. Here only the first write after `share` pays.
#[derive(Clone)]
pub(crate) enum CopyOnWrite<T> {
    Owned(T),
    Shared(Arc<T>),
}

impl<T: Default> CopyOnWrite<T> {
    /// Makes the next clones take constant time.
    pub(crate) fn share(&mut self) {
        if let Self::Owned(value) = self {
            *self = Self::Shared(Arc::new(std::mem::take(value)));
        }
    }
}

impl<T: Clone + Default> CopyOnWrite<T> {
    /// Returns the value. Clones it only if another clone still shares it.
    pub(crate) fn into_owned(self) -> T {
        match self {
            Self::Owned(value) => value,
            Self::Shared(value) => Arc::unwrap_or_clone(value),
        }
    }

    #[cold]
    #[inline(never)]
    fn unshare(&mut self) {
        *self = Self::Owned(std::mem::take(self).into_owned());
    }
}

impl<T: Default> Default for CopyOnWrite<T> {
    fn default() -> Self {
        Self::Owned(T::default())
    }
}

impl<T> Deref for CopyOnWrite<T> {
    type Target = T;

    #[inline]
    fn deref(&self) -> &T {
        match self {
            Self::Owned(value) => value,
            Self::Shared(value) => value,
        }
    }
}

impl<T: Clone + Default> DerefMut for CopyOnWrite<T> {
    #[inline]
    fn deref_mut(&mut self) -> &mut T {
        if matches!(self, Self::Shared(_)) {
            self.unshare();
        }
        let Self::Owned(value) = self else {
            unreachable!("the value was just unshared")
        };
        value
    }
}
