//! The data types. Each has a directory with its state, its writes and its commands.
//!
//! The state is the content of one key, and lies below the keyspace. `writes.rs`, `commands.rs` and `commands/` use the store, and lie
//! above it.
//!
//! - `string/`, `counter/`: scalars, which every key can have without further memory.
//! - `hash/`, `set/`, `zset/`, `list/`, `stream/`, `hll/`: each implements [`Part`]. The list below makes everything else from that.
//! - `stock/`: bounded counters, stored as hashes.
//! - `change.rs`: the changes of all types, as frames encode them.
//! - `parts.rs`: a key has a part for each type that sites concurrently gave it. `merge.rs`: the parts of two snapshots.
//!
//! Imports: `causal`, `collections`, `database`, `format`, `number`, `ordered`, `varint`.
//! Commands import: `causal`, `database`, `format`, `keyspace`, `number`, `ordered`, `protocol`, `store`.

pub(crate) mod change;
pub(crate) mod counter;
pub(crate) mod hash;
pub(crate) mod hll;
pub(crate) mod list;
mod merge;
mod parts;
pub(crate) mod set;
pub(crate) mod stock;
pub(crate) mod stream;
pub(crate) mod string;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod zset;

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::causal::{Author, Dot, Incarnation, Incarnations};
use crate::collections::lazy_free::LARGE;
use change::FieldSum;
pub(crate) use change::{Change, Target};
pub(crate) use counter::ids::Ids;
pub(crate) use hash::Fields;
pub(crate) use hll::Shares;
pub(crate) use list::List;
pub(crate) use parts::{Parts, Typed};
pub(crate) use set::Members;
pub(crate) use stream::{Entry as StreamEntry, Stream};
pub(crate) use zset::SortedSet;

// The types, their content, and the names that `TYPE` replies with. Readers see the first type that has a value. Frames
// and snapshots contain the place of a type in this list, so a new type goes to the end.
parts::types! {
    Hash(Fields) = "hash",
    Set(Members) = "set",
    Sketch(Shares) = "string",
    SortedSet(SortedSet) = "zset",
    List(List) = "list",
    Stream(Stream) = "stream",
    Ids(Ids) = "string",
    #[cfg(test)]
    Notes(tests::Notes) = "notes",
}

/// Estimated size of a key, a field or a member in memory, without its name and its value, in bytes.
pub(crate) const ENTRY: usize = 40;

/// Returns the estimated size of `len` entries, from the sizes of some of them.
fn extrapolate(len: usize, sizes: impl Iterator<Item = usize>) -> usize {
    let (samples, sum) = sizes.fold((0, 0), |(samples, sum), size| (samples + 1, sum + size as u128));
    usize::try_from(sum * len as u128 / samples.max(1)).unwrap_or(usize::MAX)
}

/// The content of one type under a key.
///
/// Sites apply changes in causal order, and concurrent ones in any order. The content must be the same for every order.
/// A store that was restored from a snapshot can apply a change for the second time. All later changes then follow, too.
pub(crate) trait Part {
    /// A change of the content. Frames contain it, so existing forms never change their encoding.
    type Change<'a>: Serialize + Deserialize<'a>
    where
        Self: Sized;

    /// Entries in a snapshot of the store. Their encoding never changes, either.
    type Image<'a>: Serialize + Deserialize<'a>
    where
        Self: Sized;

    /// Creates an empty part. Hashes depend on `seed`.
    fn new(seed: u64) -> Self
    where
        Self: Sized;

    /// Applies a change. It removes only what its author had seen. `around` has all incarnations, and the number of the author's latest
    /// mark: earlier increments belong to another sum, because the key had expired.
    fn apply(&mut self, change: &Self::Change<'_>, author: &Author<'_>, around: (&Incarnations, u64))
    where
        Self: Sized;

    /// Does the same for a type that takes another form when it grows. Hashes then depend on `seed`.
    fn apply_growing(
        &mut self,
        change: &Self::Change<'_>,
        author: &Author<'_>,
        around: (&Incarnations, u64),
        _seed: u64,
    ) where
        Self: Sized,
    {
        self.apply(change, author, around);
    }

    /// Does the same if there is content for which `is_old` is true, and which is kept apart in `older`. Entries that do not
    /// change should keep their cells. This way takes time in proportion to all content.
    fn apply_beside(
        &mut self,
        (older, is_old): (&mut Self, &dyn Fn(Dot) -> bool),
        change: &Self::Change<'_>,
        author: &Author<'_>,
        around: (&Incarnations, u64),
        seed: u64,
    ) where
        Self: Sized,
    {
        self.join(std::mem::replace(older, Self::new(seed)));
        self.apply(change, author, around);
        *older = self.split_off(is_old, seed);
    }

    /// Returns true if a change can add a value.
    fn adds(_: &Self::Change<'_>) -> bool
    where
        Self: Sized,
    {
        true
    }

    /// Removes everything that the author had seen. `seen` has the increments of other incarnations among it, in the order of fields.
    fn clear(&mut self, author: &Author<'_>, seen: &[FieldSum<'_>]);

    /// Returns true if a change is part of the content for which `test` is true.
    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool;

    /// Takes the content out that is old: an expiry hides it, but not the rest. The part has both kinds. Hashes depend on
    /// `seed`.
    fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool, seed: u64) -> Self
    where
        Self: Sized;

    /// Adds content that was split off. Some of it may be known already. The other entries keep their cells.
    fn join(&mut self, other: Self)
    where
        Self: Sized;

    /// Takes a form that can hold any content. This comes before [`Part::join`] and [`Part::restore`]. Hashes depend on `seed`.
    fn spread(&mut self, _seed: u64) {}

    /// Takes the form that needs the least memory, after [`Part::restore`]. Entries can get other cells, so this must not happen
    /// while a snapshot is made.
    fn gather(&mut self) {}

    /// Returns true if something can be left when an author who had seen everything clears the part.
    fn leaves_traces(&self) -> bool {
        false
    }

    /// Returns true if removing the entries one by one would take long.
    fn is_large(&self) -> bool {
        self.end() >= LARGE
    }

    /// Returns true if there is neither a value nor metadata. The part is then dropped.
    fn is_empty(&self) -> bool;

    /// Returns true if there is a value for readers.
    fn is_shown(&self) -> bool {
        !self.is_empty()
    }

    /// Returns true if there is something that others have removed, and that only `incarnation` can drop.
    fn has_leftovers(&self, _incarnation: Incarnation) -> bool {
        false
    }

    /// Drops these leftovers.
    fn drop_leftovers(&mut self, _incarnation: Incarnation) {}

    /// One more than the highest cell in use. A snapshot is made in pieces while the content changes, so an entry keeps its
    /// cell as long as it exists.
    fn end(&self) -> usize;

    /// Returns the approximate size of a cell in a snapshot, in bytes.
    fn size_at(&self, cell: u32) -> usize;

    /// Returns the entries in a range of cells, for a snapshot.
    fn copied(&self, cells: Range<u32>) -> Self::Image<'_>
    where
        Self: Sized;

    /// Adds entries of a snapshot. `name` converts their dots into those of this store.
    fn restore(&mut self, snapshot: Self::Image<'_>, name: &impl Fn(Dot) -> Dot)
    where
        Self: Sized;

    /// Returns the representation that Redis would choose with its default settings.
    fn encoding(&self, incarnations: &Incarnations) -> &'static str;

    /// Returns the estimated size in memory, from the lengths of the names and values of at most `samples` entries.
    fn memory(&self, incarnations: &Incarnations, samples: usize) -> usize;

    /// The content without anything that depends on the site: equal for sites that know the same changes.
    #[cfg(test)]
    fn dump(&self, incarnations: &Incarnations) -> String;
}

/// The changes of a type whose changes all have a [kind](crate::types::change::Change) of their own.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum NoChange {}
