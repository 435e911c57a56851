//! The encoding of changes in frames, for the WAL and for other sites.

use quipu_crdt::ReplicaId;
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;
use smallvec::SmallVec;

use super::counter::ids::IdChange;
use super::expiries::{NewExpiry, Since};
use super::hll::HllChange;
use super::packed_sums::PackedSums;
use super::raft_group::RaftGroup;
use super::{AnyChange, Few, Kind};
use crate::causal::{Dot, History, Incarnation, NEVER};
use crate::database::RESERVED;
use crate::format::OLDEST_WRITTEN;
use crate::mode::Mode;
use crate::number::Number;
use crate::types::string::Digit;
use crate::types::string::edit::Edit;
use crate::types::string::expiry::{FieldChange, UntimedExpiry};

/// One replicated change, usually of one key. It removes only content that its author had seen.
///
/// The position of a variant is part of the encoding, so new variants go to the end. A `seen` field lists the
/// increments of other incarnations that the change removes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Change<'a> {
    /// Increments a counter. `total` is the new sum of the author's increments, and `by` is the difference
    /// from the author's previous sum.
    Increment {
        #[serde(borrow)]
        at: Target<'a>,
        total: Number,
        by: Number,
    },
    /// Drops the author's share of an HLL, after other sites have removed it.
    DropOwn { key: &'a Bytes },
    /// Writes a value in place of everything that the author had seen under the key or field. Unless
    /// `keeps_expiry` is set, the key then has no expiry.
    Write {
        #[serde(borrow)]
        at: Target<'a>,
        /// The author's wall clock in milliseconds. The high bits can hold the epoch of the home that decided the
        /// write, and the flag [`RANKED`](super::expiries::RANKED).
        time: u64,
        value: &'a Bytes,
        keeps_expiry: bool,
        seen: SeenSums<'a>,
    },
    /// Removes everything that the author had seen under the key or field.
    Clear {
        #[serde(borrow)]
        at: Target<'a>,
        seen: SeenSums<'a>,
    },
    /// Adds members to a set.
    Add {
        key: &'a Bytes,
        #[serde(borrow, deserialize_with = "super::small_vec")]
        members: Few<&'a Bytes>,
    },
    /// Removes members from a set.
    Remove {
        key: &'a Bytes,
        #[serde(borrow, deserialize_with = "super::small_vec")]
        members: Few<&'a Bytes>,
    },
    /// Hides the key from `expiry` on, in milliseconds since 1970. `u64::MAX` means never. In contrast,
    /// [`Change::Expiry`] hides only the values that were written before the expiry.
    Expire { key: &'a Bytes, expiry: u64 },
    /// Adds registers to the author's share of an HLL. Up to format 8.
    Hll {
        key: &'a Bytes,
        registers: &'a Bytes,
    },
    /// Replaces the increments of the earlier incarnations of the author's site by their sum, `total`. `last` is
    /// the latest of these increments, and its author had seen all the others.
    Fold {
        #[serde(borrow)]
        at: Target<'a>,
        last: (ReplicaId, u64),
        total: Number,
        seen: SeenSums<'a>,
    },
    /// Changes the part of one type. All types without variants of their own use this one.
    Part {
        key: &'a Bytes,
        #[serde(borrow)]
        change: AnyChange<'a>,
    },
    /// Writes a value that is `base` with `bytes` written at the offset `from`. It replaces
    /// everything that the author had seen under the key, except the expiry.
    Patch {
        key: &'a Bytes,
        base: Base,
        /// The author's wall clock in milliseconds.
        time: u64,
        from: u64,
        bytes: &'a Bytes,
        #[serde(borrow)]
        seen: SeenSums<'a>,
    },
    /// Carries the full result of the earlier patch `of`, for sites that could not apply it.
    Value {
        key: &'a Bytes,
        of: (ReplicaId, u64),
        value: &'a Bytes,
    },
    /// Hides the values written before `until`, and replaces the expiries that the author had seen,
    /// except those at the times in `keeps`. The author's expiries have kept the key alive since
    /// `since`. If that is not before `until`, this is a *mark*: the author writes to an expired key.
    Expiry {
        key: &'a Bytes,
        since: Since,
        until: u64,
        keeps: Vec<u64>,
    },
    /// Removes the values that the author had seen and that were written at a time in `from..until`. Also removes
    /// the expiries that it had seen, except those at the times in `keeps`.
    ///
    /// `marks` lists a change number for some incarnations, and their later values stay. `increments` are the
    /// removed increments of other incarnations.
    Free {
        key: &'a Bytes,
        from: u64,
        until: u64,
        marks: Vec<(ReplicaId, u64)>,
        #[serde(borrow)]
        increments: Vec<FreedIncrements<'a>>,
        keeps: Vec<u64>,
    },
    /// Removes everything that the author had seen, except the [reserved](crate::RESERVED) key.
    Flush,
    /// Sets the home of the keys with a prefix.
    Home { prefix: &'a Bytes, home: Home },
    /// The reply to the request `number` that `incarnation` forwarded to the author, a home. An empty reply means
    /// that the request never runs. `incarnation` already has the results of all its requests with a number below
    /// `before`.
    Result {
        incarnation: ReplicaId,
        number: u64,
        before: u64,
        reply: &'a Bytes,
    },
    /// Changes one bit of a string.
    Bit {
        key: &'a Bytes,
        at: u32,
        digit: Digit,
    },
    /// Begins a series of fencing tokens at the change `from` of the author, `incarnation`.
    Series {
        incarnation: ReplicaId,
        from: u64,
        token: u64,
    },
    /// Chooses the consistency mode of the keys with a prefix.
    Mode {
        prefix: &'a Bytes,
        choice: ModeChoice,
    },
    /// A keyspace event of the author, for subscribers at other sites. It changes nothing. `client` is the
    /// site that has forwarded the command.
    Event {
        key: &'a Bytes,
        class: char,
        name: &'a str,
        client: Option<&'a str>,
    },
    /// Repeats the expiry that the author saw when it wrote to the key in this frame. `since` is as in
    /// [`Change::Expiry`].
    Retain {
        key: &'a Bytes,
        since: u64,
        until: u64,
    },
    /// Sets the expiry of a hash field, or repeats the one that the author saw. Only in format 6.
    UntimedExpiry {
        key: &'a Bytes,
        field: &'a Bytes,
        expiry: UntimedExpiry,
    },
    /// Writes fields of a hash in order, each like a [`Change::Write`] without `seen`.
    WriteFields {
        key: &'a Bytes,
        /// The author's wall clock in milliseconds.
        time: u64,
        #[serde(borrow, deserialize_with = "super::small_vec")]
        fields: Few<(&'a Bytes, &'a Bytes)>,
    },
    /// Starts the Raft group of an elected home, or records its term and its voters.
    RaftGroup(RaftGroup),
    /// Changes the expiries of a hash field, or its value apart from them.
    Field {
        key: &'a Bytes,
        field: &'a Bytes,
        #[serde(borrow)]
        change: FieldChange<'a>,
    },
    /// Edits a string, and replaces nothing. `time` orders it after the edits that the author had seen.
    Edit {
        key: &'a Bytes,
        time: u64,
        #[serde(borrow)]
        edit: Edit<&'a Bytes>,
    },
    /// Records the id of a sale from a stock, after the sale's decrements. If another site has made the same sale,
    /// the units are refunded to the field `share`. `sale.by` is the negated number of units, and `sale.total` is
    /// the author's sum in that field, which does not change.
    Sale {
        key: &'a Bytes,
        share: &'a Bytes,
        sale: IdChange,
    },
    /// Names a key that a transaction in this frame has watched. It changes nothing. A site whose write of the key
    /// the author had not seen reports a race.
    Watched { key: &'a Bytes },
    /// Lowers the time of the write `of` to `time`, because it repeats an earlier one. That also applies to the expiry
    /// which was set with it.
    Backdate {
        #[serde(borrow)]
        at: Target<'a>,
        of: (ReplicaId, u64),
        time: u64,
    },
    /// Removes the hash and the sorted set of a key, and leaves its expiries. It precedes the removal of a key with many
    /// counters, which then has none of their sums to list.
    ClearMaps {
        key: &'a Bytes,
        /// The sums of other incarnations that the author had seen, in pieces.
        #[serde(borrow)]
        seen: Vec<(ReplicaId, PackedSums<'a>)>,
    },
    /// Like [`Change::ClearMaps`], but the author lists no sums. A site derives those that it needs from the frames that
    /// the author had not seen. Only in format 10.
    UnlinkMaps {
        key: &'a Bytes,
        /// Some of the sums that the author had seen. A site that had to search its WAL for them adds them before it logs
        /// the frame, so two copies of a frame can differ here.
        #[serde(borrow)]
        found: Vec<(ReplicaId, PackedSums<'a>)>,
    },
}

// Decoding moves each change several times, and the compiler calls `memcpy` for anything larger.
const _: () = assert!(size_of::<Change<'_>>() <= 128);

/// The site that runs the decisions for the keys with a prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Home {
    /// The number of moves of homes, including this move. Of two concurrent moves, the higher epoch wins.
    pub epoch: u64,
    /// The name of the home site. Empty if there is no home, and each site runs these commands locally.
    pub site: String,
    /// The previous home, if it has agreed to the move. A new home then confirms it with a move to itself.
    pub(crate) from: String,
    /// The previous home's clock at the move, in milliseconds since 1970.
    pub(crate) time: u64,
    /// The time by which the clock of the author's store was behind its wall clock, in milliseconds.
    pub(crate) lag: u64,
}

/// An operator's choice of a mode. Of two concurrent choices, the higher epoch wins, and within one epoch
/// the stronger mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ModeChoice {
    /// The number of choices for the prefix, including this choice.
    pub(crate) epoch: u64,
    /// `None` lets the next shorter prefix apply.
    pub(crate) mode: Option<Mode>,
}

/// The value that a patch changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Base {
    /// An empty string.
    Empty,
    /// The value of the author's change with this number.
    Own(u64),
    /// The value of another incarnation's change.
    Other(ReplicaId, u64),
}

impl Base {
    /// Returns the change that wrote the base, or `None` for an empty string. `author` is the patch's own dot.
    ///
    /// Only a corrupt frame names an unknown incarnation. The result is then `author`, so the base is not found.
    pub(crate) fn dot(self, author: Dot, history: &History) -> Option<Dot> {
        let (incarnation, number) = match self {
            Self::Empty => return None,
            Self::Own(number) => (Some(author.incarnation()), number),
            Self::Other(incarnation, number) => (history.find(incarnation), number),
        };
        Some(incarnation.map_or(author, |incarnation| Dot::new(incarnation, number.max(1))))
    }
}

/// A key, or a field of a hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Target<'a> {
    #[serde(borrow)]
    pub(crate) key: &'a Bytes,
    #[serde(borrow)]
    pub(crate) field: Option<&'a Bytes>,
}

/// The sum of another incarnation's increments that the author of a change had seen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SeenSum<L = Incarnation> {
    pub(crate) incarnation: L,
    pub(crate) total: Number,
}

/// The sums of other incarnations' increments that a change removes. Each has its field if the change removes a
/// whole hash.
pub(crate) type SeenSums<'a> = Vec<(Option<&'a Bytes>, SeenSum<ReplicaId>)>;

/// A removed sum and its field, with the index of its incarnation in this store.
pub(crate) type FieldSum<'a> = (Option<&'a [u8]>, SeenSum);

/// A sum of another incarnation that a [`Change::Free`] removes: its field (`None` for the key's own counter), the
/// id of its last increment, and its total.
pub(crate) type FreedIncrements<'a> = (Option<&'a Bytes>, (ReplicaId, u64), Number);

/// Translates the incarnations in `seen` to this store's indexes, and drops the sums of unknown ones. The result
/// is sorted by field, so the sums without a field come first.
pub(crate) fn known_sums<'a>(seen: &'a SeenSums<'_>, history: &History) -> Vec<FieldSum<'a>> {
    let known = seen.iter().filter_map(|(field, sum)| {
        let incarnation = history.find(sum.incarnation)?;
        let total = sum.total.clone();
        Some((
            field.map(|field| &field[..]),
            SeenSum { incarnation, total },
        ))
    });
    let mut sums: Vec<_> = known.collect();
    sums.sort_by_key(|(field, _)| *field);
    sums
}

impl<'a> Target<'a> {
    pub(crate) fn key(key: &'a [u8]) -> Self {
        Self {
            key: Bytes::new(key),
            field: None,
        }
    }

    pub(crate) fn field(key: &'a [u8], field: &'a [u8]) -> Self {
        Self {
            key: Bytes::new(key),
            field: Some(Bytes::new(field)),
        }
    }
}

impl Change<'_> {
    /// The oldest format in which a store may write this change. A kind that a later format adds needs a case here.
    #[expect(
        clippy::unused_self,
        reason = "the newest format adds no kind of change yet"
    )]
    pub(crate) const fn format(&self) -> u8 {
        OLDEST_WRITTEN
    }

    /// Returns true if the change can add a value. Removals and expiries add none.
    pub(crate) fn can_add_value(&self) -> bool {
        match self {
            Self::Part { change, .. } => change.adds(),
            Self::Bit { digit, .. } => *digit != Digit::Zero,
            Self::Increment { .. }
            | Self::Write { .. }
            | Self::Add { .. }
            | Self::Hll { .. }
            | Self::Patch { .. }
            | Self::WriteFields { .. }
            | Self::Field {
                change: FieldChange::Write { .. },
                ..
            }
            | Self::Edit { .. }
            | Self::Sale { .. } => true,
            _ => false,
        }
    }

    /// Returns the hash field that an `Increment`, `Write`, `Clear` or `Fold` targets, and otherwise `None`.
    pub(crate) fn field(&self) -> Option<&[u8]> {
        match self {
            Self::Increment { at, .. }
            | Self::Write { at, .. }
            | Self::Clear { at, .. }
            | Self::Fold { at, .. } => at.field.map(|field| &field[..]),
            _ => None,
        }
    }

    /// Like [`Self::field`], but also returns the field of an `UntimedExpiry` or a `Field` change.
    pub(crate) fn named_field(&self) -> Option<&[u8]> {
        match self {
            Self::UntimedExpiry { field, .. } | Self::Field { field, .. } => Some(field),
            _ => self.field(),
        }
    }

    /// Returns the field, or the first member of a set or sorted set, for a prefetch. Empty if there is none.
    pub(crate) fn member(&self) -> &[u8] {
        match self {
            Self::Add { members, .. } | Self::Remove { members, .. } => {
                members.first().map(|name| &name[..])
            }
            Self::Part {
                change: AnyChange::SortedSet(change),
                ..
            } => change.member(),
            Self::WriteFields { fields, .. } => fields.first().map(|(field, _)| &field[..]),
            _ => self.field(),
        }
        .unwrap_or_default()
    }

    /// Returns the type of the only part that the change touches, if that type has a compact encoding.
    /// Returns `None` for all other changes, and for those that concern the expiries of a field.
    pub(crate) fn part(&self) -> Option<Kind> {
        match self {
            Self::Add { .. } | Self::Remove { .. } => Some(Kind::Set),
            Self::Part {
                change: AnyChange::SortedSet(_),
                ..
            } => Some(Kind::SortedSet),
            Self::Part {
                change: AnyChange::List(_),
                ..
            } => Some(Kind::List),
            Self::Part {
                change: AnyChange::Hll(_),
                ..
            } => Some(Kind::Hll),
            Self::WriteFields { .. } => Some(Kind::Hash),
            _ => self.field().map(|_| Kind::Hash),
        }
    }

    /// Returns true for the fold of an HLL, which is no write for the clients that watch or track its key.
    pub(crate) const fn is_hll_fold(&self) -> bool {
        matches!(
            self,
            Self::Part {
                change: AnyChange::Hll(HllChange::Fold(_)),
                ..
            }
        )
    }

    pub(crate) const fn is_flush(&self) -> bool {
        matches!(self, Self::Flush)
    }

    pub(crate) const fn is_unlink(&self) -> bool {
        matches!(self, Self::UnlinkMaps { .. })
    }

    /// Returns true if the change deletes a key, a field or all keys, and writes nothing in their place.
    pub(crate) const fn is_removal(&self) -> bool {
        match self {
            Self::Clear { .. }
            | Self::Flush
            | Self::Field {
                change: FieldChange::Delete { .. },
                ..
            } => true,
            Self::Free {
                from: 0,
                until: NEVER,
                marks,
                ..
            } => marks.is_empty(),
            _ => false,
        }
    }

    /// Returns true if the change can affect the expiries of its key.
    pub(crate) const fn affects_expiries(&self) -> bool {
        match self {
            Self::Write {
                at, keeps_expiry, ..
            } => at.field.is_none() && !*keeps_expiry,
            Self::Clear { at, .. } | Self::Backdate { at, .. } => at.field.is_none(),
            Self::Expire { .. } | Self::Expiry { .. } | Self::Retain { .. } | Self::Free { .. } => {
                true
            }
            _ => false,
        }
    }

    /// Returns the start and the end of the expiry or the mark that the change sets on a key or a field. Returns `None`
    /// for `Expire`, `UntimedExpiry` and `Retain`, and for the expiry that a `Write` implies.
    pub(crate) const fn expiry(&self) -> Option<(Since, u64)> {
        match self {
            Self::Expiry { since, until, .. }
            | Self::Field {
                change: FieldChange::Expiry(NewExpiry { since, until, .. }),
                ..
            } => Some((*since, *until)),
            _ => None,
        }
    }

    /// Returns true for a `Clear` or a `Write` of a whole key, which removes all values that the author had seen under
    /// it. Returns false for a `Patch`, a `Free` and a `Flush`.
    pub(crate) const fn removes_key(&self) -> bool {
        matches!(self, Self::Clear { at, .. } | Self::Write { at, .. } if at.field.is_none())
    }

    /// Returns true if the change removes all fields and scores that the author had seen under its key.
    pub(crate) const fn clears_maps(&self) -> bool {
        match self {
            Self::ClearMaps { .. } => true,
            Self::Free { .. } => self.is_removal(),
            _ => self.removes_key(),
        }
    }

    /// Returns the key that changes. That is empty for a flush, and the reserved key for metadata, events and
    /// watched keys.
    #[inline]
    pub(crate) fn key(&self) -> &[u8] {
        match self {
            Self::Increment { at, .. }
            | Self::Write { at, .. }
            | Self::Clear { at, .. }
            | Self::Fold { at, .. }
            | Self::Backdate { at, .. } => at.key,
            Self::DropOwn { key }
            | Self::Add { key, .. }
            | Self::Remove { key, .. }
            | Self::Expire { key, .. }
            | Self::Hll { key, .. }
            | Self::Patch { key, .. }
            | Self::Value { key, .. }
            | Self::Part { key, .. }
            | Self::Expiry { key, .. }
            | Self::Retain { key, .. }
            | Self::UntimedExpiry { key, .. }
            | Self::Field { key, .. }
            | Self::WriteFields { key, .. }
            | Self::Free { key, .. }
            | Self::Edit { key, .. }
            | Self::Sale { key, .. }
            | Self::ClearMaps { key, .. }
            | Self::UnlinkMaps { key, .. }
            | Self::Bit { key, .. } => key,
            Self::Flush => &[],
            Self::Home { .. }
            | Self::Result { .. }
            | Self::Series { .. }
            | Self::Mode { .. }
            | Self::RaftGroup(_)
            | Self::Watched { .. }
            | Self::Event { .. } => RESERVED,
        }
    }
}

/// Returns the sums without a field, which belong to the changed scalar itself. `sums` must be sorted by field.
pub(crate) fn own_sums(sums: &[FieldSum<'_>]) -> SmallVec<[SeenSum; 1]> {
    sums.iter()
        .take_while(|(field, _)| field.is_none())
        .map(|(_, sum)| sum.clone())
        .collect()
}
