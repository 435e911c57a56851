//! The encoding of counter increments at the end of a frame.
//!
//! Most changes are increments of counters, and most keys of an application share a prefix. An increment
//! therefore contains only the part of its key that differs from the previous one:
//!
//! ```text
//! length of the common prefix | length of the rest | rest | author's new sum | amount added
//! ```
//!
//! All numbers are varints. The common prefix is limited, so that corrupt bytes cannot describe
//! keys that are much longer than the frame.

use crate::number::Number;
use crate::varint::{read, unzigzag, write, zigzag};

/// The longest prefix that a key takes from the previous one, in bytes.
const MAX_PREFIX: usize = 64;

/// Maximum number of increments in a [`Lookahead`].
const MAX_LOOKAHEAD: usize = 32;

/// Encodes the increments of one frame.
#[derive(Default)]
pub(crate) struct IncrementWriter {
    bytes: Vec<u8>,
    count: u64,
    /// The previous key, up to [`MAX_PREFIX`] bytes.
    previous: Vec<u8>,
}

impl IncrementWriter {
    pub(crate) const fn count(&self) -> u64 {
        self.count
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Adds an increment. `total` is the author's current sum, and `before` is the author's sum as of its
    /// previous frame.
    pub(crate) fn push(&mut self, key: &[u8], total: i64, before: i64) {
        let common = common_prefix_len(&self.previous, key);
        let rest = &key[common..];
        write_two(&mut self.bytes, [common as u64, rest.len() as u64]);
        self.bytes.extend_from_slice(rest);
        write_two(
            &mut self.bytes,
            [zigzag(total), zigzag(total.wrapping_sub(before))],
        );

        self.previous.truncate(common);
        self.previous
            .extend_from_slice(&rest[..rest.len().min(MAX_PREFIX - common)]);
        self.count += 1;
    }

    pub(crate) fn clear(&mut self) {
        self.bytes.clear();
        self.previous.clear();
        self.count = 0;
    }
}

/// Decodes what an [`IncrementWriter`] wrote.
#[derive(Clone)]
pub(crate) struct IncrementReader<'a> {
    rest: &'a [u8],
    /// The key of the previous increment.
    key: Vec<u8>,
}

impl<'a> IncrementReader<'a> {
    /// Returns the bytes that are not decoded yet.
    pub(super) const fn rest(&self) -> &'a [u8] {
        self.rest
    }
}

/// A decoded increment.
pub(crate) struct Increment<'a> {
    pub(crate) key: &'a [u8],
    /// The sum of the author's increments.
    pub(crate) total: i64,
    /// The sum of the author's increments in its previous frame.
    pub(crate) before: i64,
}

impl Increment<'_> {
    /// Returns the amount that was added since the author's previous frame.
    pub(crate) fn by(&self) -> Number {
        Number::from(self.total).minus(&self.before.into())
    }
}

/// A batch of decoded increments, so that their keys can be looked up together.
#[derive(Default)]
pub(crate) struct Lookahead {
    /// The keys, one after the other.
    keys: Vec<u8>,
    /// For each increment: the end of its key in `keys`, its `total` and its `before`.
    increments: Vec<(usize, i64, i64)>,
}

impl Lookahead {
    /// Replaces the content with the next increments. Returns false if there are none.
    pub(crate) fn fill(&mut self, increments: &mut IncrementReader<'_>) -> bool {
        self.keys.clear();
        self.increments.clear();
        while self.increments.len() < MAX_LOOKAHEAD
            && let Some(Increment { key, total, before }) = increments.next()
        {
            self.keys.extend_from_slice(key);
            self.increments.push((self.keys.len(), total, before));
        }
        !self.increments.is_empty()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Increment<'_>> + Clone {
        let starts = std::iter::once(0).chain(self.increments.iter().map(|(end, ..)| *end));
        let ranges = starts.zip(&self.increments);
        ranges.map(|(start, &(end, total, before))| Increment {
            key: &self.keys[start..end],
            total,
            before,
        })
    }
}

impl<'a> IncrementReader<'a> {
    pub(crate) const fn new(bytes: &'a [u8]) -> Self {
        Self {
            rest: bytes,
            key: Vec::new(),
        }
    }

    /// Decodes the next increment. Returns `None` after the last one, and for invalid bytes.
    pub(crate) fn next(&mut self) -> Option<Increment<'_>> {
        let common = usize::try_from(read(&mut self.rest)?).ok()?;
        if common > self.key.len().min(MAX_PREFIX) {
            return None;
        }

        let length = usize::try_from(read(&mut self.rest)?).ok()?;
        let (rest, after) = self.rest.split_at_checked(length)?;
        self.rest = after;
        self.key.truncate(common);
        self.key.extend_from_slice(rest);

        let total = unzigzag(read(&mut self.rest)?);
        let by = unzigzag(read(&mut self.rest)?);
        Some(Increment {
            key: &self.key,
            total,
            before: total.wrapping_sub(by),
        })
    }

    /// Returns true if the remaining bytes are exactly `count` valid increments.
    pub(crate) fn are_valid(mut self, count: u64) -> bool {
        (0..count).all(|_| self.next().is_some()) && self.rest.is_empty()
    }
}

fn common_prefix_len(one: &[u8], other: &[u8]) -> usize {
    // Compare eight bytes at a time, then the rest one by one.
    let mut same = 0;
    for (one, other) in one.as_chunks::<8>().0.iter().zip(other.as_chunks::<8>().0) {
        let difference = u64::from_le_bytes(*one) ^ u64::from_le_bytes(*other);
        if difference != 0 {
            return same + difference.trailing_zeros() as usize / 8;
        }
        same += 8;
    }

    same + one[same..]
        .iter()
        .zip(&other[same..])
        .take_while(|(one, other)| one == other)
        .count()
}

/// Appends two numbers, which usually take a byte each.
#[inline]
fn write_two(bytes: &mut Vec<u8>, [one, other]: [u64; 2]) {
    if (one | other) < 128 {
        bytes.extend_from_slice(&[(one & 127) as u8, (other & 127) as u8]);
    } else {
        write(bytes, one);
        write(bytes, other);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn increments_round_trip() {
        let long = [b'x'; 200];
        let increments: [(&[u8], i64, i64); 7] = [
            (b"likes:1", 1, 1),
            (b"likes:12", 300, -5),
            (b"", i64::MIN, i64::MAX),
            (&long, 0, 0),
            (&long[..199], 64, 63),
            (&long, -64, -65),
            (b"xy", 7, 7),
        ];
        let mut run = IncrementWriter::default();
        for (key, total, before) in increments {
            run.push(key, total, before);
        }

        let reader = || IncrementReader::new(run.bytes());
        let mut decoded = reader();
        for expected in increments {
            assert_eq!(
                decoded.next().map(|one| (one.key, one.total, one.before)),
                Some(expected)
            );
        }
        assert!(decoded.next().is_none());

        let mut all = reader();
        let mut batch = Lookahead::default();
        assert!(batch.fill(&mut all));
        assert!(
            batch
                .iter()
                .map(|one| (one.key, one.total, one.before))
                .eq(increments)
        );
        assert!(!batch.fill(&mut all));

        assert_eq!(
            [6, 7, 8].map(|count| reader().are_valid(count)),
            [false, true, false]
        );
        assert!(!IncrementReader::new(&run.bytes()[..run.bytes().len() - 1]).are_valid(7));
    }

    #[test]
    fn a_key_cannot_take_more_than_the_previous_one_has() {
        assert!(IncrementReader::new(&[0, 1, b'a', 2, 2]).are_valid(1));
        assert!(!IncrementReader::new(&[1, 1, b'a', 2, 2]).are_valid(1));
        assert!(!IncrementReader::new(&[0, 1, b'a', 2, 2, 2, 0, 2, 2]).are_valid(2));
    }
}
