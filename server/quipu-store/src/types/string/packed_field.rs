//! The encoding of a field with a TTL in the table of a large hash. It has the bytes of a [block's entry](super::packed).

use super::expiry::Timing;
use super::{Scalar, Visible, packed};
use crate::causal::Dot;
use crate::collections::{Origin, Packed};

/// A field with annotations, of which none has passed or needs a cleanup. Decoded, it takes six allocations.
#[derive(Clone)]
pub(crate) struct PackedField {
    origin: Origin,
    bytes: Box<[u8]>,
}

impl PackedField {
    /// Encodes a field with this timing. Returns `None` if it has no encoding.
    pub(crate) fn of(field: &Scalar, timing: Timing) -> Option<Self> {
        if timing.until == 0 || packed::needs_table(timing) {
            return None;
        }

        let origin = field.origin();
        let mut bytes = Vec::with_capacity(field.size());
        packed::pack_with_timing(field, timing, &origin, &mut bytes)?;
        Some(Self {
            origin,
            bytes: bytes[..].into(),
        })
    }

    pub(crate) fn to_scalar(&self) -> Scalar {
        Scalar::unpack(packed::ANNOTATED, &self.bytes, &self.origin)
    }

    /// Returns the value, even if the field has expired.
    #[inline]
    pub(crate) fn visible(&self) -> Visible<'_> {
        packed::visible(packed::ANNOTATED, &self.bytes)
    }

    #[inline]
    pub(crate) fn timing(&self) -> Option<Timing> {
        let until = packed::expiry(packed::ANNOTATED, &self.bytes)?;
        Some(Timing { until, cleanup: 0 })
    }

    /// See [`Scalar::has`].
    pub(crate) fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        self.to_scalar().has(test)
    }

    /// Returns the memory outside of this value, in bytes.
    pub(crate) fn memory(&self) -> usize {
        self.bytes.len()
    }
}
