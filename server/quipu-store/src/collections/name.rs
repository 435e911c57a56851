//! Compact storage for the names in a [table](super::table): short names inline, long ones on the heap.

use std::num::NonZeroU8;

use super::cache;
use super::slab::Slab;

/// Longest name that is stored inline.
const MAX_INLINE: usize = 20;

/// The `length` that marks a name as stored in [`LongNames`].
const OUT_OF_LINE: NonZeroU8 = NonZeroU8::MAX;

/// The name of a key, field or member, in 21 bytes. A name over 20 bytes is stored in
/// [`LongNames`], and this holds its cell there.
#[derive(Clone, Copy)]
pub(crate) struct Name {
    /// One more than the length, so that an `Option` needs no further byte.
    length: NonZeroU8,
    /// The name, padded with zeros.
    bytes: [u8; MAX_INLINE],
}

/// The names that are too long to be stored inline. Most tables have none.
/// `BLOCK` is the number of cells in each allocation of the [`Slab`].
#[derive(Clone, Default)]
pub(crate) struct LongNames<const BLOCK: usize>(Option<Box<Slab<Box<[u8]>, BLOCK>>>);

impl<const BLOCK: usize> LongNames<BLOCK> {
    /// Makes the names copy-on-write, so that the following clones are cheap.
    pub(super) fn share(&mut self) {
        if let Some(names) = &mut self.0 {
            names.share();
        }
    }

    /// Returns the [`Name`] for these bytes. Stores them here if they are too long to be inline.
    pub(crate) fn insert(&mut self, name: &[u8]) -> Name {
        let mut bytes = [0; MAX_INLINE];
        if let Some(inline) = bytes.get_mut(..name.len())
            && let Some(length) = u8::try_from(name.len() + 1).ok().and_then(NonZeroU8::new)
        {
            inline.copy_from_slice(name);
            return Name { length, bytes };
        }

        let cell = self.0.get_or_insert_default().insert(name.into());
        bytes[..4].copy_from_slice(&cell.to_le_bytes());
        Name {
            length: OUT_OF_LINE,
            bytes,
        }
    }

    /// Returns the bytes of a name that [`Self::insert`] returned.
    #[inline]
    pub(crate) fn get<'a>(&'a self, name: &'a Name) -> &'a [u8] {
        if name.length == OUT_OF_LINE {
            let names = self.0.as_deref();
            names
                .and_then(|names| names.get(name.cell()))
                .map_or(&[], |name| name)
        } else {
            &name.bytes[..usize::from(name.length.get() - 1)]
        }
    }

    /// Prefetches the long names among `names`: first their pointers, and then their bytes.
    #[inline]
    pub(super) fn prefetch_all<'a>(&self, names: impl Iterator<Item = &'a Name> + Clone) {
        let Some(long) = &self.0 else { return };
        let cells = names
            .filter(|name| name.length == OUT_OF_LINE)
            .map(Name::cell);
        long.prefetch_all(cells.clone());
        cache::prefetch_all(cells.filter_map(|cell| long.get(cell).map(Box::as_ref)));
    }

    /// Frees the memory of a name, if it is long.
    pub(crate) fn remove(&mut self, name: &Name) {
        if name.length == OUT_OF_LINE
            && let Some(names) = &mut self.0
        {
            names.take(name.cell());
        }
    }
}

impl Name {
    /// Returns the memory that a name takes outside of its entry, in bytes.
    pub(crate) const fn memory(name: &[u8]) -> usize {
        if name.len() > MAX_INLINE {
            size_of::<Box<[u8]>>() + name.len()
        } else {
            0
        }
    }

    /// Returns the cell of a long name in [`LongNames`].
    const fn cell(&self) -> u32 {
        let [a, b, c, d, ..] = self.bytes;
        u32::from_le_bytes([a, b, c, d])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_every_length_round_trip() {
        let mut long = LongNames::<4>::default();
        for length in [
            0,
            1,
            MAX_INLINE - 1,
            MAX_INLINE,
            MAX_INLINE + 1,
            254,
            255,
            300,
        ] {
            let bytes = vec![7; length];
            let name = long.insert(&bytes);
            assert_eq!(long.get(&name), bytes);
            long.remove(&name);
        }
        assert_eq!(size_of::<Option<Name>>(), 21);
    }
}
