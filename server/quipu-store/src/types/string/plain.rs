//! *Plain* strings: one whole written value, and nothing else. Most keys of a cache are plain.
//!
//! A short one is a single allocation. The numbers of its write are varints, and usually take 10 to 12 bytes:
//!
//! ```text
//! offset of the value | incarnation | change number | time | value
//! ```

use std::borrow::Cow;

use super::Scalar;
use super::value::{ScalarWrite, Value, clock};
use crate::causal::{Dot, Incarnation, NEVER};
use crate::collections::cache;
use crate::types::expiries::{Expiry, Since, SingleExpiry};
use crate::varint;

/// The length from which a value has an allocation of its own. Converting it to a [`Scalar`] then needs no copy, and
/// the header cannot push a length such as 1024 into the allocator's next size class.
const LONG: usize = 256;

/// A written value with its dot and time.
#[derive(Clone)]
pub(crate) enum PlainString {
    Short(Box<[u8]>),
    Long(Box<Scalar>),
}

impl PlainString {
    /// Creates a string. `at` is the [time](ScalarWrite::at) of its write.
    pub(crate) fn new(dot: Dot, at: u64, value: &[u8]) -> Self {
        if value.len() < LONG {
            return Self::Short(encode(Vec::new(), dot, at, value));
        }
        let value = Value::new(value);
        Self::Long(Box::new(Scalar::of_write(ScalarWrite { dot, at, value })))
    }

    /// Converts a scalar, which may be left empty. Returns `None` and changes nothing if it is not plain.
    pub(crate) fn take_from(scalar: &mut Scalar) -> Option<Self> {
        let write = scalar
            .only_write()
            .filter(|write| write.value.state().is_none())?;
        Some(if write.value.bytes().len() < LONG {
            Self::new(write.dot, write.at, write.value.bytes())
        } else {
            Self::Long(Box::new(std::mem::take(scalar)))
        })
    }

    /// Converts the string to a scalar. It must not be used afterwards.
    pub(crate) fn take_scalar(&mut self) -> Scalar {
        match self {
            Self::Short(_) => self.scalar().into_owned(),
            Self::Long(scalar) => std::mem::take(scalar),
        }
    }

    /// Returns the string as a scalar, which copies a short value.
    pub(crate) fn scalar(&self) -> Cow<'_, Scalar> {
        if let Self::Long(scalar) = self {
            return Cow::Borrowed(scalar);
        }
        let (dot, at) = self.dot_and_time();
        let value = Value::new(self.bytes());
        Cow::Owned(Scalar::of_write(ScalarWrite { dot, at, value }))
    }

    /// Replaces the write. A value of the same length reuses the allocation.
    #[inline]
    pub(crate) fn set(&mut self, dot: Dot, at: u64, value: &[u8]) {
        match self {
            Self::Short(bytes) if value.len() < LONG => {
                *bytes = encode(std::mem::take(bytes).into_vec(), dot, at, value);
            }
            Self::Long(scalar) if value.len() >= LONG => {
                let write = scalar.write.as_mut().expect("a plain string has a write");
                (write.dot, write.at) = (dot, at);
                write.value.set(value);
            }
            _ => *self = Self::new(dot, at, value),
        }
    }

    #[inline]
    pub(crate) fn bytes(&self) -> &[u8] {
        match self {
            Self::Short(bytes) => &bytes[usize::from(bytes[0])..],
            Self::Long(scalar) => write_of(scalar).value.bytes(),
        }
    }

    /// Returns the change that wrote the value, and its [time](ScalarWrite::at).
    #[inline]
    pub(crate) fn dot_and_time(&self) -> (Dot, u64) {
        let mut header = match self {
            Self::Short(bytes) => &bytes[1..],
            Self::Long(scalar) => return (write_of(scalar).dot, write_of(scalar).at),
        };
        (take_dot(&mut header), varint::take(&mut header))
    }

    /// Returns the change that wrote the value.
    #[inline]
    pub(crate) fn dot(&self) -> Dot {
        match self {
            Self::Short(bytes) => take_dot(&mut &bytes[1..]),
            Self::Long(scalar) => write_of(scalar).dot,
        }
    }

    /// Returns the expiry [`NEVER`] that an ordinary `SET` gives its key. It follows from the write, and is not stored.
    #[inline]
    pub(crate) fn implied_expiry((dot, at): (Dot, u64)) -> Option<SingleExpiry> {
        SingleExpiry::new(Expiry {
            dot,
            since: Since::at(clock(at)),
            until: NEVER,
        })
    }

    /// Returns the memory outside of this value, in bytes.
    pub(crate) fn memory(&self) -> usize {
        match self {
            Self::Short(bytes) => bytes.len(),
            Self::Long(scalar) => size_of::<Scalar>() + scalar.memory(),
        }
    }

    #[inline]
    pub(crate) fn prefetch(&self) {
        match self {
            Self::Short(bytes) => cache::prefetch(&**bytes),
            Self::Long(scalar) => scalar.prefetch(),
        }
    }
}

const fn write_of(scalar: &Scalar) -> &ScalarWrite {
    scalar.write.as_ref().expect("a plain string has a write")
}

/// Decodes and consumes the dot in the header of a short string.
#[inline]
fn take_dot(header: &mut &[u8]) -> Dot {
    let incarnation = Incarnation::try_from(varint::take(header));
    let incarnation = incarnation.expect("the header was encoded from a dot");
    Dot::new(incarnation, varint::take(header))
}

/// Encodes a short string into the allocation of `bytes`.
fn encode(mut bytes: Vec<u8>, dot: Dot, at: u64, value: &[u8]) -> Box<[u8]> {
    let numbers = [dot.incarnation().into(), dot.number(), at];
    let offset = 1 + numbers.into_iter().map(varint::size).sum::<usize>();

    bytes.clear();
    bytes.reserve_exact(offset + value.len());
    bytes.push(u8::try_from(offset).expect("three numbers have at most 30 bytes"));
    for number in numbers {
        varint::write(&mut bytes, number);
    }
    bytes.extend_from_slice(value);
    bytes.into()
}
