//! The overflow error, and how the crate handles large numbers.
//!
//! Numbers that one replica increases, and that others join by taking the larger, are 64 bits wide. Only the
//! mutator that increases them checks for overflow, because a join selects one of two existing numbers. Sums
//! over replicas are 128 bits wide, which no number of replicas that fits into memory can exceed. So:
//! - none of these numbers wraps, saturates or is truncated, in any build;
//! - a mutator that fails has changed nothing, and the same call with a smaller amount may succeed;
//! - a replica whose number is full can continue under a new incarnation.

use core::fmt;

/// The change would increase the replica's own count beyond 2^64 - 1. Nothing was changed.
///
/// The limit applies to each replica and direction, not to the counter: its value is 128 bits wide and exact
/// for any number of full replicas. Counts do not wrap, because a wrapped count would be *smaller* than the
/// one that others have seen, and their joins would silently undo the change.
///
/// ```
/// use quipu_crdt::{GCounter, Overflow, fresh_replica_id};
///
/// let n0 = fresh_replica_id!("n0");
/// let mut counter = GCounter::default();
/// counter.increment(n0, u64::MAX)?;
/// assert_eq!(counter.increment(n0, 1), Err(Overflow));
/// counter.increment(fresh_replica_id!("n0"), 1)?;
/// assert_eq!(counter.value(), 1 << 64);
/// # Ok::<(), Overflow>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Overflow;

impl fmt::Display for Overflow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad("overflow: this replica's count would pass 2^64 - 1; nothing was changed")
    }
}

impl core::error::Error for Overflow {}
