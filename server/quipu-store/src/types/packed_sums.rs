//! One incarnation's sums in a large hash or sorted set, as a removal lists them.
//!
//! A removal lists every sum that its author had seen. A site that has received a concurrent increment has only the
//! new total, and needs the old one to keep exactly that increment. The list stays encoded, because a site without such
//! increments does not look up its items.
//!
//! ```text
//! item: length of the name, and flags | name | total
//! ```

use quipu_crdt::ReplicaId;
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use super::removed_sum::Place;
use crate::number::Number;
use crate::varint::{read, unzigzag, write, zigzag};

/// The size from which a list continues in another piece, in bytes. Each piece becomes one batch of tombstones.
const PIECE_BYTES: usize = 2048;

/// The number of low bits beside the length of a name that hold these flags.
const FLAG_BITS: u32 = 2;

/// The name is a member of a sorted set, and not a field.
const SCORE: u64 = 1;
/// The total is an `i64`, and a varint. Any other is a [packed](Number::pack) number.
const INTEGER: u64 = 2;

/// Encoded pairs of a place and a total. Of several sums at one place, the latest comes first.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct PackedSums<'a>(#[serde(borrow)] &'a Bytes);

/// Builds a list of [`PackedSums`].
#[derive(Default)]
pub(crate) struct PackedSumsWriter {
    /// The pieces that are full.
    full: Vec<Vec<u8>>,
    last: Vec<u8>,
}

impl PackedSumsWriter {
    /// Appends the sum of a field or a score.
    #[inline]
    pub(crate) fn push(&mut self, place: Place<'_>, total: &Number) {
        if self.last.len() >= PIECE_BYTES {
            let next = Vec::with_capacity(PIECE_BYTES + PIECE_BYTES / 8);
            self.full.push(std::mem::replace(&mut self.last, next));
        }

        let (name, kind) = match place {
            Place::Field(field) => (field, 0),
            Place::Score(member) => (member, SCORE),
            Place::String => unreachable!("the removal of the key lists the sums of its string"),
        };
        let integer = total.as_integer();
        let flags = kind | integer.map_or(0, |_| INTEGER);

        write(&mut self.last, (name.len() as u64) << FLAG_BITS | flags);
        self.last.extend_from_slice(name);
        match integer {
            Some(integer) => write(&mut self.last, zigzag(integer)),
            None => total.pack(&mut self.last),
        }
    }

    fn pieces(&self) -> impl Iterator<Item = PackedSums<'_>> {
        let pieces = self.full.iter().chain([&self.last]);
        pieces.map(|piece| PackedSums::new(piece))
    }
}

/// Returns the lists of several incarnations as a change holds them.
pub(crate) fn pieces(lists: &[(ReplicaId, PackedSumsWriter)]) -> Vec<(ReplicaId, PackedSums<'_>)> {
    let lists = lists.iter();
    lists
        .flat_map(|(of, list)| list.pieces().map(|piece| (*of, piece)))
        .collect()
}

impl<'a> PackedSums<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self(Bytes::new(bytes))
    }

    pub(crate) fn bytes(self) -> &'a [u8] {
        self.0
    }

    /// Decodes the items, up to the first invalid one. Checking them when a frame arrives would take linear time.
    pub(crate) fn iter(self) -> impl Iterator<Item = (Place<'a>, Number)> {
        let mut rest = self.bytes();
        std::iter::from_fn(move || {
            let header = read(&mut rest)?;
            let length = usize::try_from(header >> FLAG_BITS).ok()?;
            let name = Bytes::new(rest.split_off(..length)?);
            let place = if header & SCORE > 0 {
                Place::Score(name)
            } else {
                Place::Field(name)
            };

            let total = if header & INTEGER > 0 {
                unzigzag(read(&mut rest)?).into()
            } else {
                let total;
                (total, rest) = postcard::take_from_bytes(rest).ok()?;
                total
            };
            Some((place, total))
        })
    }
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;

    use super::*;

    #[test]
    fn sums_round_trip_across_pieces() {
        let names: Vec<_> = (0..100).map(|length| vec![b'n'; 7 * length]).collect();
        let totals = [
            "0",
            "-9223372036854775808",
            "9223372036854775808",
            "0.1",
            "1e30",
        ];
        let totals = totals.map(|text| Number::parse(text.as_bytes()).unwrap());
        let places = names.iter().map(|name| Bytes::new(name));
        let places = places.flat_map(|name| [Place::Field(name), Place::Score(name)]);
        let sums: Vec<_> = places.zip(totals.into_iter().cycle()).collect();

        let mut writer = PackedSumsWriter::default();
        for (place, total) in &sums {
            writer.push(*place, total);
        }

        assert!(writer.pieces().count() > 1);
        assert!(writer.pieces().flat_map(PackedSums::iter).eq(sums));
    }

    #[test]
    fn the_encoding_never_changes() {
        let mut writer = PackedSumsWriter::default();
        writer.push(Place::Field(Bytes::new(b"f")), &Number::from(-2_i64));
        writer.push(
            Place::Score(Bytes::new(b"m")),
            &Number::parse(b"1e-17").unwrap(),
        );
        assert_eq!(writer.last, b"\x06f\x03\x05m\x01\x02");
    }

    #[test]
    fn invalid_bytes_end_the_list() {
        for seed in 0..2000 {
            let mut rng = Rng::with_seed(seed);
            let bytes: Vec<_> = (0..rng.usize(..40))
                .map(|_| rng.u8(..) >> rng.u8(..8))
                .collect();
            let items = PackedSums::new(&bytes).iter().count();
            assert!(2 * items <= bytes.len(), "seed {seed}");
        }
    }
}
