//! The identity of a table's assignment of entries to cells.
//!
//! The cursor of a scan is a cell, which means nothing in another table. It therefore carries the table's *tag*.
//!
//! A draft works on a copy of a table, which comes and goes between the pages of a scan. The copy and its original can
//! give a new entry different cells. They share their tag all the same, as long as these entries are few enough for
//! the first page to include them.

/// The number of a copy's new entries from which it has a tag of its own.
const MAX_NEW: usize = 256;

/// The layout of one table. Cloning it makes the layout of a copy.
pub(crate) struct CellLayout {
    tag: u64,
    copy: Option<Box<Copied>>,
}

/// The differences of a copy from its original.
#[derive(Clone)]
struct Copied {
    /// The cells that have got an entry since the copy was made, up to [`MAX_NEW`].
    new: Vec<u32>,
    /// A digest of those insertions. It is the copy's own tag.
    digest: u64,
}

impl Clone for CellLayout {
    fn clone(&self) -> Self {
        let unchanged = || {
            Box::new(Copied {
                new: Vec::new(),
                digest: self.tag,
            })
        };
        Self {
            tag: self.tag,
            copy: Some(self.copy.clone().unwrap_or_else(unchanged)),
        }
    }
}

impl CellLayout {
    /// Creates the layout of a new table. Tables with different seeds get different tags.
    pub(crate) const fn new(seed: u64) -> Self {
        Self {
            tag: seed,
            copy: None,
        }
    }

    /// Records that a cell has got an entry whose name has this hash.
    #[inline]
    pub(super) fn record_insertion(&mut self, cell: u32, hash: u64) {
        if let Some(copy) = &mut self.copy
            && copy.new.len() < MAX_NEW
        {
            copy.new.push(cell);
            copy.digest = mix(copy.digest ^ hash, cell.into());
        }
    }

    /// Records that the table has become empty. A command that replaces a collection refills it in another order.
    pub(super) fn record_emptied(&mut self) {
        *self = Self::new(mix(self.tag, self.copy.is_some().into()));
    }

    /// Returns the tag for a scan that begins now, and the cells that its first page must include.
    pub(crate) fn start(&self) -> (u64, &[u32]) {
        match self.copy.as_deref() {
            None => (self.tag, &[]),
            Some(copy) if copy.new.len() < MAX_NEW => (self.tag, &copy.new),
            Some(copy) => (copy.digest, &[]),
        }
    }

    /// Returns the tags of the scans that can continue in this table.
    pub(crate) fn tags(&self) -> [u64; 2] {
        [self.tag, self.start().0]
    }
}

/// Combines two numbers into one that looks random. The result is the same on every machine.
pub(crate) fn mix(one: u64, other: u64) -> u64 {
    let scramble = |seed| fastrand::Rng::with_seed(seed).u64(..);
    scramble(scramble(one) ^ other)
}
