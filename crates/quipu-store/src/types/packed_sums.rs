//! One incarnation's sums in a large hash or sorted set, as a removal lists them.
//!
//! A removal must list every sum that its author had seen. A site that has received a concurrent increment has only the
//! new total, and needs the old one to keep exactly that increment. The list stays encoded, because a site without such
//! increments does not look up its items.

use serde::{Deserialize, Deserializer, Serialize, de};
use serde_bytes::Bytes;

use super::removed_sum::Place;
use crate::number::Number;

/// The size from which a list continues in another piece, in bytes. Each piece becomes one batch of tombstones.
const PIECE_BYTES: usize = 2048;

/// Encoded pairs of a place and a total. Of several sums at one place, the latest comes first.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct PackedSums<'a>(&'a Bytes);

/// Builds a list of [`PackedSums`].
#[derive(Default)]
pub(crate) struct PackedSumsWriter {
    bytes: Vec<u8>,
    /// The offsets at which the second and later pieces begin.
    starts: Vec<usize>,
}

impl PackedSumsWriter {
    pub(crate) fn push(&mut self, place: Place<'_>, total: &Number) {
        if self.bytes.len() >= self.starts.last().unwrap_or(&0) + PIECE_BYTES {
            self.starts.push(self.bytes.len());
        }

        let bytes = std::mem::take(&mut self.bytes);
        self.bytes = postcard::to_extend(&(place, total), bytes).expect("a vector has room");
    }

    pub(crate) fn pieces(&self) -> impl Iterator<Item = PackedSums<'_>> {
        let starts = std::iter::once(0).chain(self.starts.iter().copied());
        let ends = self.starts.iter().copied().chain([self.bytes.len()]);
        starts
            .zip(ends)
            .map(|(start, end)| PackedSums(Bytes::new(&self.bytes[start..end])))
    }
}

impl<'a> PackedSums<'a> {
    pub(crate) fn bytes(self) -> &'a [u8] {
        self.0
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = (Place<'a>, Number)> {
        decode_all(self.0).flatten()
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for PackedSums<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = <&Bytes>::deserialize(deserializer)?;
        for sum in decode_all::<(Place<'_>, Number)>(bytes) {
            sum.map_err(de::Error::custom)?;
        }
        Ok(Self(bytes))
    }
}

/// Decodes consecutive values, up to the end of the bytes or the first error.
pub(crate) fn decode_all<'a, T: Deserialize<'a>>(
    mut rest: &'a [u8],
) -> impl Iterator<Item = postcard::Result<T>> {
    std::iter::from_fn(move || {
        let bytes = Some(std::mem::take(&mut rest)).filter(|bytes| !bytes.is_empty())?;
        Some(postcard::take_from_bytes(bytes).map(|(value, after)| {
            rest = after;
            value
        }))
    })
}
