//! A byte buffer made of several pieces, which shares the large pieces instead of copying them.

use std::convert::Infallible;
use std::ops::Deref;
use std::sync::OnceLock;

use postcard::ser_flavors::Flavor;
use serde::Serialize;

use super::shared::SharedBytes;

/// Minimum length at which a whole frame or message is shared. Copying a shorter one stays within
/// the CPU cache.
const MIN_SHARED_FRAME: usize = 64 << 10;

/// A growable buffer that references large slices instead of copying them. Without large slices,
/// it is a plain `Vec<u8>`.
///
/// Frames, records, messages and the chunks of snapshots are ropes. Code that only passes them on uses
/// [`pieces`](Self::pieces). Dereferencing a rope of several pieces joins them, which costs a copy.
#[derive(Clone, Debug, Default)]
pub struct Rope {
    /// Everything up to the end of the last shared piece.
    front: Option<Box<RopeFront>>,
    tail: Vec<u8>,
}

/// The part of a rope up to the end of its last shared piece.
#[derive(Debug, Default)]
struct RopeFront {
    /// The shared pieces, each with the owned bytes that precede it.
    pieces: Vec<(Vec<u8>, SharedBytes)>,
    /// The total length of `pieces`, in bytes.
    len: usize,
    /// A contiguous copy of the whole rope, made on the first dereference.
    joined: OnceLock<Vec<u8>>,
}

impl Rope {
    /// Creates an empty rope with room for bytes that are not shared.
    pub fn with_capacity(capacity: usize) -> Self {
        Vec::with_capacity(capacity).into()
    }

    /// Creates a rope from a buffer. A large buffer becomes a [`SharedBytes`], so that clones, other ropes and the
    /// keyspace can reference it.
    #[inline]
    pub fn sharing(bytes: Vec<u8>) -> Self {
        let mut rope = Self::from(bytes);
        rope.share_tail();
        rope
    }

    /// Turns a long tail into a shared piece, so that clones and other ropes need not copy it.
    pub(crate) fn share_tail(&mut self) {
        if self.tail.len() >= MIN_SHARED_FRAME {
            let tail = std::mem::take(&mut self.tail);
            self.push_shared(SharedBytes::new(tail));
        }
    }

    /// Appends bytes. A slice of at least [`SharedBytes::MIN`] bytes becomes a shared piece. It is copied only if
    /// it is not part of a shared buffer already.
    #[inline]
    pub fn push(&mut self, bytes: &[u8]) {
        if bytes.len() < SharedBytes::MIN {
            self.tail_mut().extend_from_slice(bytes);
        } else {
            self.push_large(bytes);
        }
    }

    /// Appends another rope. Copies its owned bytes, and references its shared pieces.
    #[inline]
    pub fn append(&mut self, other: &Self) {
        if let Some(front) = &other.front {
            self.append_front(front);
        }
        self.tail_mut().extend_from_slice(&other.tail);
    }

    /// Appends the postcard encoding of a value. Large byte slices in it are shared, as by [`Self::push`].
    pub(crate) fn encode(&mut self, value: &impl Serialize) {
        // Drops the joined copy once, so that the flavor can write to the tail directly.
        self.tail_mut();
        postcard::serialize_with_flavor(value, RopeFlavor(self)).expect("a rope accepts all bytes");
    }

    /// Removes the first `count` bytes.
    pub fn remove_front(&mut self, mut count: usize) {
        let Some(front) = self.front.take() else {
            self.tail.drain(..count);
            return;
        };

        let tail = std::mem::take(&mut self.tail);
        let mut skip = |len: usize| {
            let skipped = count.min(len);
            count -= skipped;
            skipped
        };

        for (before, mut shared) in front.pieces {
            self.tail.extend_from_slice(&before[skip(before.len())..]);
            shared.advance(skip(shared.len()));
            if !shared.is_empty() {
                self.push_shared(shared);
            }
        }

        self.tail.extend_from_slice(&tail[skip(tail.len())..]);
    }

    /// Removes all bytes. Keeps the capacity of the tail.
    #[inline]
    pub fn clear(&mut self) {
        self.front = None;
        self.tail.clear();
    }

    /// Shrinks the capacity of the tail, like [`Vec::shrink_to`].
    pub fn shrink_to(&mut self, capacity: usize) {
        self.tail.shrink_to(capacity);
    }

    /// Returns the number of bytes.
    #[inline]
    pub fn len(&self) -> usize {
        self.front.as_ref().map_or(0, |front| front.len) + self.tail.len()
    }

    /// Returns true if there are no bytes.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the number of bytes in shared pieces.
    #[inline]
    pub fn shared_len(&self) -> usize {
        self.front_pieces()
            .iter()
            .map(|(_, shared)| shared.len())
            .sum()
    }

    /// Returns the number of bytes outside of shared pieces.
    #[inline]
    pub fn owned_len(&self) -> usize {
        self.len() - self.shared_len()
    }

    /// Returns the allocated memory without the shared pieces, which [`SharedBytes`] counts, and without the copy that
    /// a dereference has cached.
    #[inline]
    pub fn memory(&self) -> usize {
        let front = self.front_pieces().iter();
        let front_capacity: usize = front.map(|(before, _)| before.capacity()).sum();
        front_capacity + self.tail.capacity()
    }

    /// Returns the bytes from `offset` to the end of its piece. Empty only at the end of the rope.
    #[inline]
    pub fn piece_at(&self, mut offset: usize) -> &[u8] {
        for (before, shared) in self.front_pieces() {
            for piece in [&before[..], shared] {
                if offset < piece.len() {
                    return &piece[offset..];
                }
                offset -= piece.len();
            }
        }
        self.tail.get(offset..).unwrap_or_default()
    }

    /// Returns the bytes from an offset on, in pieces that are not empty.
    pub fn pieces(&self, mut offset: usize) -> impl Iterator<Item = &[u8]> {
        std::iter::from_fn(move || {
            let piece = self.piece_at(offset);
            offset += piece.len();
            (!piece.is_empty()).then_some(piece)
        })
    }

    /// Returns true if the rope begins with these bytes.
    pub fn starts_with(&self, prefix: &[u8]) -> bool {
        self.pieces(0).flatten().take(prefix.len()).eq(prefix)
    }

    /// Returns the bytes in one buffer. Copies them if there are shared pieces.
    pub fn into_vec(self) -> Vec<u8> {
        if self.front.is_none() {
            self.tail
        } else {
            self.join()
        }
    }

    /// Returns the tail for writing, and drops the joined copy, which the write would outdate.
    #[inline]
    fn tail_mut(&mut self) -> &mut Vec<u8> {
        if let Some(front) = &mut self.front {
            front.drop_joined();
        }
        &mut self.tail
    }

    #[cold]
    fn push_large(&mut self, bytes: &[u8]) {
        self.push_shared(SharedBytes::of(bytes));
    }

    #[cold]
    fn append_front(&mut self, front: &RopeFront) {
        for (before, shared) in &front.pieces {
            self.tail.extend_from_slice(before);
            self.push_shared(shared.clone());
        }
    }

    /// Appends a shared piece. The current tail moves to the front, and a new, empty tail begins.
    #[cold]
    fn push_shared(&mut self, shared: SharedBytes) {
        let before = std::mem::take(self.tail_mut());
        let front = self.front.get_or_insert_default();
        front.len += before.len() + shared.len();
        front.pieces.push((before, shared));
    }

    #[inline]
    fn front_pieces(&self) -> &[(Vec<u8>, SharedBytes)] {
        self.front.as_ref().map_or(&[], |front| &front.pieces)
    }

    /// Returns the whole rope as one slice. Makes and caches a copy if there are several pieces.
    #[cold]
    fn contiguous<'a>(&'a self, front: &'a RopeFront) -> &'a [u8] {
        let first = self.piece_at(0);
        if first.len() == self.len() {
            first
        } else {
            front.joined.get_or_init(|| self.join())
        }
    }

    /// Copies all pieces into one vector.
    fn join(&self) -> Vec<u8> {
        self.pieces(0).collect::<Vec<_>>().concat()
    }
}

impl RopeFront {
    #[cold]
    fn drop_joined(&mut self) {
        self.joined.take();
    }
}

impl Clone for RopeFront {
    fn clone(&self) -> Self {
        Self {
            pieces: self.pieces.clone(),
            len: self.len,
            joined: OnceLock::new(),
        }
    }
}

impl From<Vec<u8>> for Rope {
    #[inline]
    fn from(tail: Vec<u8>) -> Self {
        Self { front: None, tail }
    }
}

impl From<&[u8]> for Rope {
    #[inline]
    fn from(bytes: &[u8]) -> Self {
        let mut rope = Self::default();
        if bytes.len() >= MIN_SHARED_FRAME
            && let Some(shared) = SharedBytes::filled_by(bytes)
        {
            rope.push_shared(shared);
        } else {
            rope.push(bytes);
        }
        rope
    }
}

impl Deref for Rope {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        self.front
            .as_ref()
            .map_or(&self.tail, |front| self.contiguous(front))
    }
}

impl PartialEq for Rope {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for Rope {}

/// A postcard flavor that writes to a rope. The rope must have no joined copy.
struct RopeFlavor<'a>(&'a mut Rope);

impl Flavor for RopeFlavor<'_> {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    #[inline]
    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.0.tail.push(byte);
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        match bytes {
            // Most tags and lengths are one byte, which needs no call of `memcpy`.
            [byte] => self.0.tail.push(*byte),
            _ if bytes.len() < SharedBytes::MIN => self.0.tail.extend_from_slice(bytes),
            _ => self.0.push_large(bytes),
        }
        Ok(())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rope_has_the_bytes_of_a_vector_after_the_same_random_changes() {
        for seed in 0..300 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let mut rope = Rope::default();
            let mut expected = Vec::new();

            for _ in 0..12 {
                let bytes: Vec<u8> = (0..rng.usize(1..9)).map(|_| rng.u8(..)).collect();
                match rng.u8(..4) {
                    0 => rope.push(&bytes),
                    1 => rope.push_shared(SharedBytes::new(bytes.clone())),
                    2 => {
                        rope.append(&rope.clone());
                        expected.extend_from_within(..);
                        continue;
                    }
                    _ => {
                        let count = rng.usize(..=expected.len());
                        rope.remove_front(count);
                        expected.drain(..count);
                        continue;
                    }
                }
                expected.extend(bytes);

                let offset = rng.usize(..=expected.len());
                assert_eq!(
                    (&*rope, rope.len()),
                    (&expected[..], expected.len()),
                    "seed {seed}"
                );
                assert_eq!(
                    rope.pieces(offset).collect::<Vec<_>>().concat(),
                    expected[offset..]
                );
                assert!(rope.starts_with(&expected[..offset]));
            }

            assert_eq!(rope.into_vec(), expected, "seed {seed}");
        }
    }

    #[test]
    fn a_frame_is_shared_with_its_message_but_not_with_a_whole_file() {
        let buffer = Rope::sharing(vec![7; 4 * MIN_SHARED_FRAME]);
        let is_shared = |slice: &[u8]| Rope::from(slice).clone().as_ptr() == slice.as_ptr();
        assert!(is_shared(&buffer[4..]) && !is_shared(&buffer[..2 * MIN_SHARED_FRAME]));
    }

    #[test]
    fn an_encoding_shares_a_large_slice() {
        let input = Rope::sharing(vec![7; SharedBytes::MIN + 10]);
        let value = (1_u8, serde_bytes::Bytes::new(&input[10..]), 2_u8);
        let mut rope = Rope::default();
        rope.encode(&value);

        assert!(
            rope.pieces(0)
                .any(|piece| piece.as_ptr() == input[10..].as_ptr())
        );
        assert!(*rope == postcard::to_vec(&value).unwrap());
    }
}
