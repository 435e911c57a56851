//! The data types. Each has a directory with its state, which is the content of one key, and with its changes.
//!
//! The types lie below the keyspace, and never use the store. Their commands do, and are in [`crate::commands`].
//!
//! # Terms
//!
//! - A *scalar* ([`Scalar`]) is a string or a counter: the value of a key or a hash field, or a member's score.
//! - A *sum* is an entry of a counter: the total of consecutive increments of one incarnation.
//! - A *part* ([`Part`]) is a key's content of one other type. Concurrent writes can give a key several parts.
//! - A *block* ([`crate::collections::Block`]) holds a small hash, set or sorted set in one allocation, like a
//!   listpack in Redis. A large one is a *table*.
//! - The author of a change *had seen* its own earlier changes, and those that it had applied by then. A removal
//!   affects only these (observed-remove semantics).
//! - *Hidden* content was written before an expiry that has passed. It is not freed at once, because another site
//!   may have extended the TTL in time.
//! - A *mark* records that a site writes to an expired key. [`expiries`] has the rules.
//! - A *format* is a [version of the encoding](crate::FORMAT) of frames and snapshots.
//!
//! # Files
//!
//! - `string/`, `counter/`: scalars. Every key holds one inline. `counter/` also has two parts: the ids of increments,
//!   and the flag that protects a source's position from eviction.
//! - `hash/`, `set/`, `zset/`, `list/`, `stream/`, `hll/`, `state/`: each implements [`Part`], and is listed below.
//! - `stock/`: bounded counters, stored as hashes. `transaction/`: the ids of transactions, an invisible part.
//! - `removed_sum.rs`: the increments that a change removes, for their tombstones.
//! - `packed_sums.rs`: the same for a large hash or sorted set, as one string of bytes.
//! - `concurrent.rs`: the writes to a key that its removal had not seen.
//! - `change.rs`: the changes of all types, as frames encode them.
//! - `expiries/`: the expiries of a key or a field, and the rules that decide which of them take effect.
//! - `raft_group.rs`: the replicated state of an elected home.
//! - `parts.rs`: the parts of a key, one for each type that sites concurrently gave it.
//! - `scalar_map.rs`: the map from names to scalars that hashes and sorted sets share.

pub(crate) mod change;
pub(crate) mod concurrent;
pub(crate) mod counter;
pub(crate) mod expiries;
pub(crate) mod hash;
pub(crate) mod hll;
pub(crate) mod list;
pub(crate) mod packed_sums;
mod parts;
pub(crate) mod raft_group;
pub(crate) mod removed_sum;
mod scalar_map;
pub(crate) mod set;
pub(crate) mod state;
pub(crate) mod stock;
pub(crate) mod stream;
pub(crate) mod string;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod transaction;
pub(crate) mod zset;

use std::fmt;
use std::marker::PhantomData;

use quipu_rdb::{put_number, put_text, type_byte};
use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_bytes::Bytes;
use smallvec::SmallVec;

use crate::causal::{Author, Dot, History, Incarnation, Sides};
use crate::collections::Container;
use change::FieldSum;
pub(crate) use change::{Change, FreedIncrements, Home, ModeChoice, SeenSum, SeenSums, Target};
pub(crate) use counter::few_ids::CounterWithIds;
pub(crate) use counter::ids::Ids;
pub(crate) use counter::merge::Increments;
pub(crate) use counter::source::SourceMarks;
pub(crate) use hash::{FieldTimes, Fields};
pub(crate) use hll::Hll;
pub(crate) use list::List;
pub(crate) use parts::{Parts, Typed};
pub(crate) use set::Members;
pub(crate) use state::Generations;
pub(crate) use stream::{Stream, StreamEntry};
pub(crate) use string::{
    Bits, EditLog, PackedCounter, PlainString, Scalar, Text, Visible, WrittenCounter,
};
#[cfg(test)]
pub(crate) use tests::Notes;
pub(crate) use transaction::TransactionIds;
pub(crate) use zset::SortedSet;

/// Passes the list of types to a macro: each with its content, and the name that `TYPE` replies with.
///
/// Readers see the first type that has a value. A type's index is stored, so a new one goes to the end.
macro_rules! with_types {
    ($generate:path) => {
        $generate! {
            Hash(Fields) = "hash",
            Set(Members) = "set",
            Hll(Hll) = "string",
            SortedSet(SortedSet) = "zset",
            List(List) = "list",
            Stream(Stream) = "stream",
            Ids(Ids) = "string",
            State(Generations) = "state",
            Source(SourceMarks) = "string",
            Runs(TransactionIds) = "string",
            #[cfg(test)]
            Notes(Notes) = "notes",
        }
    };
}
pub(crate) use with_types;

with_types!(parts::types);

/// Estimated size of a key, a field or a member in memory, without its name and its value, in bytes.
pub(crate) const ENTRY: usize = 40;

/// Sorts values and removes duplicates.
pub(crate) fn distinct<T: Ord>(mut values: Vec<T>) -> Vec<T> {
    values.sort_unstable();
    values.dedup();
    values
}

/// Returns names in order and without duplicates.
#[inline]
pub(crate) fn distinct_names<'a>(names: impl Iterator<Item = &'a [u8]>) -> Few<&'a [u8]> {
    let mut all = Few::new();
    for name in names {
        all.push(name);
    }
    if all.len() > 1 {
        distinct(all.into_vec()).into()
    } else {
        all
    }
}

/// Appends a count and that many strings, as RDB.
fn put_texts(bytes: &mut Vec<u8>, texts: impl Iterator<Item = impl AsRef<[u8]>>) {
    let texts: Vec<_> = texts.collect();
    put_number(bytes, texts.len() as u64);
    for text in texts {
        put_text(bytes, text.as_ref());
    }
}

/// Returns true if the other store of a merge knows more changes of the dot's incarnation than this store
/// does.
fn is_behind(dot: Dot, sides: &Sides) -> bool {
    sides.ours.of(dot.incarnation()) < sides.theirs.of(dot.incarnation())
}

/// Returns true if two ranges of changes belong to one incarnation and overlap. Each range is given by the number
/// of its first change and the dot of its last.
fn overlap((first, last): (u64, Dot), (other_first, other_last): (u64, Dot)) -> bool {
    last.incarnation() == other_last.incarnation()
        && other_first <= last.number()
        && first <= other_last.number()
}

/// A list that most often has one item, and then needs no allocation. It is encoded like a `Vec`.
pub(crate) type Few<T> = SmallVec<[T; 1]>;

/// Converts names or values to the type that [`Change`] holds.
#[inline]
pub(crate) fn as_bytes<'a>(texts: &[&'a [u8]]) -> Few<&'a Bytes> {
    match texts {
        [one] => Few::from_buf([Bytes::new(one)]),
        _ => Few::from_vec(texts.iter().map(|text| Bytes::new(text)).collect()),
    }
}

/// Decodes a [`Few`]. Its own decoder would reserve as much memory as a corrupt length claims.
fn small_vec<'de, D: Deserializer<'de>, T: Deserialize<'de>>(input: D) -> Result<Few<T>, D::Error> {
    struct FewVisitor<T>(PhantomData<T>);

    impl<'de, T: Deserialize<'de>> Visitor<'de> for FewVisitor<T> {
        type Value = Few<T>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a sequence")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut input: A) -> Result<Few<T>, A::Error> {
            let mut items = Few::new();
            while let Some(item) = input.next_element()? {
                items.push(item);
            }
            Ok(items)
        }
    }

    input.deserialize_seq(FewVisitor(PhantomData))
}

/// The context in which a change is applied.
pub(crate) struct ApplyContext<'a> {
    pub(crate) author: &'a Author<'a>,
    pub(crate) history: &'a History,
    /// The change number of the author's latest mark on the key. Its increments before the mark belong to
    /// another sum, because the key had expired.
    pub(crate) mark: u64,
    /// The seed of new hash tables.
    pub(crate) seed: u64,
}

/// The content of one data type under a key.
///
/// Sites apply changes in causal order, and concurrent ones in any order. The content must be the same for
/// every order. A store that was restored from a snapshot can apply a change that its content already has. It then
/// applies all later changes again, too.
pub(crate) trait Part: Container {
    /// A change of the content. Frames contain it, so existing variants never change their encoding.
    type Change<'a>: Serialize + Deserialize<'a>
    where
        Self: Sized;

    /// Applies a change. It removes only what its author had seen.
    fn apply(&mut self, change: &Self::Change<'_>, cx: &ApplyContext<'_>)
    where
        Self: Sized;

    /// Applies a change to a part whose hidden content has been split off into `older`. Content for which `is_old`
    /// is true must end up in `older`, and the rest in `self`.
    ///
    /// Entries that do not change should keep their cells. The default joins both halves and splits them again, in
    /// linear time.
    fn apply_beside(
        &mut self,
        (older, is_old): Older<'_, Self>,
        change: &Self::Change<'_>,
        cx: &ApplyContext<'_>,
    ) where
        Self: Sized,
    {
        self.join(std::mem::replace(older, Self::new(cx.seed)));
        self.apply(change, cx);
        *older = self.split_off(is_old, cx.seed);
    }

    /// Returns true if a change can add a value.
    fn adds(_: &Self::Change<'_>) -> bool
    where
        Self: Sized,
    {
        true
    }

    /// Removes the content that the author had seen. `seen` lists the sums of other incarnations' increments that
    /// it had seen, sorted by field.
    fn clear(&mut self, author: &Author<'_>, seen: &[FieldSum<'_>]);

    /// Returns true if metadata can remain after [`Self::clear`], even if its author had seen all content.
    fn leaves_traces(&self) -> bool {
        false
    }

    /// Returns true if there are leftovers: content removed by others, which only `incarnation` can drop.
    fn has_leftovers(&self, _incarnation: Incarnation) -> bool {
        false
    }

    /// Drops the content that others have removed, and that only `incarnation` can drop.
    fn drop_leftovers(&mut self, _incarnation: Incarnation) {}

    /// Returns the `OBJECT ENCODING` that Redis would choose with its default settings.
    fn encoding(&self, history: &History) -> &'static str;

    /// Appends the content in the simplest RDB encoding of Redis 7.0, for `DUMP` and `SAVE`, and
    /// returns the type byte. The default, for a type that Redis lacks, is an empty string.
    fn put_rdb(&self, bytes: &mut Vec<u8>, _: &History) -> u8 {
        put_text(bytes, b"");
        type_byte::STRING
    }

    /// Returns the memory outside of this value, in bytes. It is estimated from at most `samples` entries or chunks.
    fn memory(&self, samples: usize) -> usize;

    /// Returns the content without site-specific data: equal for sites that know the same changes.
    #[cfg(test)]
    fn dump(&self, history: &History) -> String;
}

/// The hidden content that was split off, and a predicate that is true for the changes that belong to it.
pub(crate) type Older<'a, T> = (&'a mut T, &'a dyn Fn(Dot) -> bool);

/// Collects items in ascending order, for a [dump](Part::dump).
#[cfg(test)]
fn sorted<T: Ord>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut items: Vec<_> = items.into_iter().collect();
    items.sort_unstable();
    items
}

/// The uninhabited [`Part::Change`] of hashes and sets. Their changes are variants of [`Change`] itself.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum NoChange {}
