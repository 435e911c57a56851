//! Prefetching: asks the CPU to load memory into its cache, and does not wait for it.

use smallvec::SmallVec;

/// The size of a cache line on most CPUs, in bytes.
const LINE: usize = 64;

/// The locality hint that selects the L1 cache.
const L1: i32 = 0;

/// Maximum number of bytes to prefetch for one value. The CPU detects a longer sequential read by itself.
const MAX_PREFETCHED: usize = 8 * LINE;

/// Prefetches a value or a slice, but nothing that it points to.
#[inline]
pub(crate) fn prefetch<T: ?Sized>(value: &T) {
    let start = std::ptr::from_ref(value).cast::<u8>();
    let prefetch_at = |offset| branches::prefetch_read_data::<u8, L1>(start.wrapping_add(offset));
    let Some(last) = size_of_val(value).min(MAX_PREFETCHED).checked_sub(1) else {
        return;
    };

    for line in 0..=last / LINE {
        prefetch_at(line * LINE);
    }
    // An unaligned value can reach into one more line.
    if align_of_val(value) < LINE {
        prefetch_at(last);
    }
}

/// Prefetches values that lie far apart.
///
/// A prefetch still stalls on a TLB miss. Such misses overlap only within the few hundred instructions that a CPU
/// looks ahead, and finding an address takes dozens. So this finds all addresses first, and then prefetches them in a
/// short loop.
#[inline]
pub(super) fn prefetch_all<'a, T: ?Sized + 'a>(values: impl Iterator<Item = &'a T>) {
    let mut addresses = SmallVec::<[&T; 64]>::new();
    addresses.extend(values);
    addresses.iter().copied().for_each(prefetch);
}
