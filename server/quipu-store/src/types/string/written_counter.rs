//! *Written* counters: a written integer with increments on top, as after `SET seats 100` and `DECR seats`.
//!
//! Many rate limiters begin a window with `SET key 0 EX 60 NX`, and an import from Redis writes all counters.

use smallvec::SmallVec;

use super::{PlainString, Scalar};
use crate::collections::memory;
use crate::number::parse_integer;
use crate::types::counter::partial_sum::PackedSum;

/// The limit for the magnitude of the written integer. Adding packed sums to it cannot overflow.
const MAX_BASE: u64 = 1 << 62;

/// The compact encoding of a written counter.
#[derive(Clone)]
pub(crate) struct WrittenCounter {
    written: PlainString,
    /// The sum of each writer. There is at least one.
    pub(crate) sums: SmallVec<[PackedSum; 1]>,
}

impl WrittenCounter {
    /// Returns `None` unless the written value is an integer that fits.
    pub(crate) fn new(written: PlainString, sums: SmallVec<[PackedSum; 1]>) -> Option<Self> {
        is_base(written.bytes()).then_some(Self { written, sums })
    }

    /// Converts a scalar. Returns `None` if it has other content, or numbers that do not fit.
    pub(crate) fn of(scalar: &Scalar) -> Option<Self> {
        let sums = scalar.packed_sums()?;
        let write = scalar
            .write
            .as_ref()
            .filter(|write| write.value.state().is_none())?;

        is_base(write.value.bytes()).then(|| Self {
            written: PlainString::new(write.dot, write.at, write.value.bytes()),
            sums: SmallVec::from_slice(&sums),
        })
    }

    pub(crate) fn to_scalar(&self) -> Scalar {
        Scalar {
            write: self.written.scalar().into_owned().write,
            ..Scalar::of_partials(&self.sums)
        }
    }

    pub(crate) const fn written(&self) -> &PlainString {
        &self.written
    }

    /// Returns the written integer.
    pub(crate) fn base(&self) -> i64 {
        parse_integer(self.written.bytes()).expect("the written value is an integer")
    }

    /// Returns the value that readers see.
    pub(crate) fn value(&self) -> i64 {
        self.base() + self.sums.iter().map(PackedSum::total).sum::<i64>()
    }

    /// Returns the memory outside of this value, in bytes.
    pub(crate) fn memory(&self) -> usize {
        self.written.memory() + memory::of_small_vec(&self.sums)
    }
}

fn is_base(value: &[u8]) -> bool {
    parse_integer(value).is_some_and(|base| base.unsigned_abs() < MAX_BASE)
}
