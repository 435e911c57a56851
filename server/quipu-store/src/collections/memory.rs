//! Estimates of allocated memory, in bytes. Like `used_memory`, they leave out the allocator's rounding.

use smallvec::{Array, SmallVec};

/// Returns the estimated size of `len` entries, from the sizes of some of them.
pub(crate) fn extrapolate(len: usize, sizes: impl Iterator<Item = usize>) -> usize {
    let (samples, sum) = sizes.fold((0, 0), |(samples, sum), size| {
        (samples + 1, sum + size as u128)
    });
    usize::try_from(sum * len as u128 / samples.max(1)).unwrap_or(usize::MAX)
}

/// Returns the memory that a vector has allocated, without that of its items' own allocations.
pub(crate) const fn of_vec<T>(items: &Vec<T>) -> usize {
    items.capacity() * size_of::<T>()
}

/// Returns the memory that a small vector has allocated, which is 0 while its items are inline.
pub(crate) fn of_small_vec<A: Array>(items: &SmallVec<A>) -> usize {
    usize::from(items.spilled()) * items.capacity() * size_of::<A::Item>()
}

/// Returns the memory of a B-tree of the standard library with `len` items. Its nodes have room for 11 items, and hold
/// about 6.
pub(crate) const fn of_btree<T>(len: usize) -> usize {
    const NODE_HEADER: usize = 16;
    len.div_ceil(6) * (NODE_HEADER + 11 * size_of::<T>())
}
