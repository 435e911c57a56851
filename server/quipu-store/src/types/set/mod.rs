//! The members of a set. A removal affects only the additions that its author had seen, so a concurrent
//! addition wins.

mod member_name;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;

use quipu_rdb::type_byte;
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;
use smallvec::SmallVec;

use super::change::FieldSum;
use super::{ApplyContext, NoChange, Part, put_texts};
use crate::causal::{Author, Dot, History, Sides};
use crate::collections::memory;
use crate::collections::{
    Block, Container, Either, MAX_PACKED_ENTRIES, OVERHEAD, Origin, Packed, Table,
};
use member_name::{decode, decode_into, with_encoded};

/// Maximum number of members of a set that Redis stores as a list of integers.
const MAX_INTSET_ENTRIES: usize = 512;

/// The number of cells that [`Members::spread_names`] visits in one pass over a table.
const SAMPLE_SIZE: u32 = 16;

/// One addition of a member, as the bytes of its dot. They need no alignment, so a table entry takes 29 bytes.
type First = [u8; size_of::<Dot>()];

/// The members of a set, each with the additions that keep it in the set.
#[derive(Clone)]
pub(crate) enum Members {
    /// The names in the block are [encoded](member_name).
    Small(Block<Additions>),
    Large(Box<MemberTable>),
}

/// The dots of the additions that keep a member in the set. There are several only if they were concurrent.
type Additions = SmallVec<[Dot; 1]>;

/// The members of a set that is too large for a block.
#[derive(Clone)]
pub(crate) struct MemberTable {
    /// The first addition of each member.
    table: Table<First>,
    /// Further, concurrent additions, by the cell of the member.
    more: BTreeSet<(u32, Dot)>,
}

/// A member in a snapshot, with its additions.
#[derive(Serialize, Deserialize)]
pub(crate) struct Member<'a> {
    #[serde(borrow, with = "serde_bytes")]
    name: Cow<'a, [u8]>,
    #[serde(deserialize_with = "super::small_vec")]
    additions: Additions,
}

impl<'a> Member<'a> {
    fn new((name, additions): (impl Into<Cow<'a, [u8]>>, Additions)) -> Self {
        Self {
            name: name.into(),
            additions,
        }
    }
}

/// A member's additions in a [block](Block). Dots are stored relative to the block's [`Origin`]. Encoding 0 is a single
/// addition by the incarnation of that origin, and encoding 1 a list. The origin's own dot takes no bytes.
impl Packed for Additions {
    fn origin(&self) -> Origin {
        Origin {
            dot: self.first().copied().unwrap_or(Dot::MIN),
            time: 0,
        }
    }

    fn is_vacant(&self) -> bool {
        self.is_empty()
    }

    fn pack(&self, origin: &Origin, bytes: &mut Vec<u8>) -> Option<u8> {
        match self[..] {
            [dot] if dot == origin.dot => Some(0),
            [dot] if dot.incarnation() == origin.dot.incarnation() => {
                origin.pack_number(dot, bytes);
                Some(0)
            }
            _ => {
                for dot in self {
                    origin.pack(*dot, bytes);
                }
                Some(1)
            }
        }
    }

    fn unpack(encoding: u8, mut bytes: &[u8], origin: &Origin) -> Self {
        if encoding == 0 {
            return Self::from_buf([origin.take_number(&mut bytes)]);
        }

        let mut additions = Self::new();
        while !bytes.is_empty() {
            additions.push(origin.take(&mut bytes));
        }
        additions
    }

    fn visit_dots(
        encoding: u8,
        bytes: &[u8],
        origin: &Origin,
        on_dot: impl FnMut(Dot),
    ) -> Option<()> {
        let additions = Self::unpack(encoding, bytes, origin);
        additions.iter().copied().for_each(on_dot);
        (!additions.is_empty()).then_some(())
    }
}

impl Default for Members {
    fn default() -> Self {
        Self::Small(Block::default())
    }
}

impl Members {
    /// Creates a set from a block of a snapshot. Returns `None` if a name in it is invalid.
    pub(crate) fn from_block(block: Block<Additions>) -> Option<Self> {
        let is_valid = block.parts().all(|(name, ..)| member_name::is_valid(name));
        is_valid.then_some(Self::Small(block))
    }

    /// Creates a set from a block whose names are not encoded.
    pub(crate) fn from_unencoded_block(block: &Block<Additions>) -> Self {
        let members = block.iter().map(Member::new).collect();
        let mut set = Self::default();
        set.restore(members, &|dot| dot, 0);
        set
    }

    /// Creates a small set of `count` members. Returns `None` if they do not fit into a block.
    fn small<'a>(
        count: usize,
        members: impl Iterator<Item = (&'a [u8], Additions)>,
    ) -> Option<Self> {
        if count > MAX_PACKED_ENTRIES {
            return None;
        }

        let encode = |member| with_encoded(member, SmallVec::<[u8; 24]>::from_slice);
        let encoded: Vec<_> = members
            .map(|(member, dots)| (encode(member), dots))
            .collect();
        let entries = encoded.iter().map(|(name, dots)| (&name[..], dots));
        Block::of(count, entries).map(Self::Small)
    }

    /// Adds members. The new addition of each replaces those that the author had seen.
    pub(crate) fn add(&mut self, author: &Author<'_>, members: &[&Bytes], seed: u64) {
        if members.len() > MAX_PACKED_ENTRIES {
            self.large_mut(seed);
        }

        for member in members {
            let add = |additions: &mut Additions| {
                additions.retain(|dot| !author.has_seen(*dot));
                additions.push(author.dot);
            };
            let is_added = if let Self::Small(block) = self {
                with_encoded(member, |name| block.change(name, add)).is_ok()
            } else {
                false
            };
            if !is_added {
                self.large_mut(seed).add(author, member);
            }
        }
    }

    /// Removes the additions of `members` that the author had seen. A member with a concurrent addition stays.
    pub(crate) fn remove(&mut self, author: &Author<'_>, members: &[&Bytes]) {
        for member in members {
            match self {
                Self::Large(large) => {
                    if let Some(cell) = large.table.find(member) {
                        large.remove_at(author, cell);
                    }
                }
                Self::Small(block) => with_encoded(member, |name| {
                    if let Ok(entry) = block.find(name) {
                        let mut additions = block.value(&entry);
                        additions.retain(|dot| !author.has_seen(*dot));
                        block.put(entry.span, name, &additions);
                    }
                }),
            }
        }
    }

    /// Takes the whole set, and puts back the additions of some members that the author of a removal had not seen.
    pub(crate) fn take_seen(
        &mut self,
        author: &Author<'_>,
        added: &BTreeSet<Vec<u8>>,
        seed: u64,
    ) -> Self {
        let old = std::mem::take(self);
        for member in added {
            let additions = old.additions_of(member).into_iter();
            for dot in additions.filter(|dot| !author.has_seen(*dot)) {
                self.large_mut(seed).insert(member, dot);
            }
        }
        old
    }

    /// Returns the table of the members. A block is converted first.
    fn large_mut(&mut self, seed: u64) -> &mut MemberTable {
        if let Self::Small(_) = self {
            let mut large = MemberTable {
                table: Table::new(seed),
                more: BTreeSet::new(),
            };
            large.insert_all(self);
            *self = Self::Large(Box::new(large));
        }

        let Self::Large(large) = self else {
            unreachable!("the table was just made")
        };
        large
    }

    /// Returns the table of the members, unless they are in a block.
    pub(crate) fn table(&self) -> Option<&Table<First>> {
        if let Self::Large(large) = self {
            Some(&large.table)
        } else {
            None
        }
    }

    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Small(block) => block.parts().count(),
            Self::Large(large) => large.table.len(),
        }
    }

    #[inline]
    pub(crate) fn contains(&self, member: &[u8]) -> bool {
        match self {
            Self::Small(block) => with_encoded(member, |name| block.find(name)).is_ok(),
            Self::Large(large) => large.table.find(member).is_some(),
        }
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = Cow<'_, [u8]>> {
        match self {
            Self::Small(block) => Either::Small(block.parts().map(|(name, ..)| decode(name))),
            Self::Large(large) => Either::Large(large.table.iter().map(|(name, _)| name.into())),
        }
    }

    /// Returns the members in an order whose first ones are a sample of all. [`Self::names`] begins with the oldest.
    pub(crate) fn spread_names(&self) -> impl Iterator<Item = Cow<'_, [u8]>> {
        let Some(table) = self.table() else {
            return Either::Small(self.names());
        };
        let end = u32::try_from(table.end()).unwrap_or(u32::MAX);
        let stride = end.div_ceil(SAMPLE_SIZE);
        let cells = (0..stride).flat_map(move |first| (first..end).step_by(stride as usize));
        Either::Large(cells.filter_map(|cell| Some(table.at(cell)?.0.into())))
    }

    /// Visits the members in the order of [`Self::names`], without an allocation for each integer.
    pub(crate) fn for_each_name(&self, mut visit: impl FnMut(&[u8])) {
        match self {
            Self::Small(block) => {
                for (name, ..) in block.parts() {
                    visit(decode_into(name, &mut itoa::Buffer::new()));
                }
            }
            Self::Large(large) => large.table.iter().for_each(|(name, _)| visit(name)),
        }
    }

    /// Returns a member by its index in [`Self::names`].
    pub(crate) fn nth(&self, index: usize) -> Option<Cow<'_, [u8]>> {
        match self {
            Self::Small(block) => block.parts().nth(index).map(|(name, ..)| decode(name)),
            Self::Large(large) => large
                .table
                .at(large.table.cells().nth(index)?)
                .map(|(name, _)| name.into()),
        }
    }

    fn iter(&self) -> impl Iterator<Item = (Cow<'_, [u8]>, Additions)> {
        match self {
            Self::Small(block) => {
                Either::Small(block.iter().map(|(name, dots)| (decode(name), dots)))
            }
            Self::Large(large) => {
                let members = large.range(0..u32::MAX);
                Either::Large(members.map(|(name, dots)| (name.into(), dots)))
            }
        }
    }

    pub(crate) fn additions_of(&self, member: &[u8]) -> Additions {
        let additions = match self {
            Self::Small(block) => with_encoded(member, |name| block.find(name))
                .ok()
                .map(|entry| block.value(&entry)),
            Self::Large(large) => large
                .table
                .find(member)
                .map(|cell| large.additions_at(cell)),
        };
        additions.unwrap_or_default()
    }
}

impl MemberTable {
    /// Adds a member. The new addition replaces those that the author had seen.
    fn add(&mut self, author: &Author<'_>, member: &[u8]) {
        let cell = self.table.find_or_insert(member, || author.dot.to_bytes());
        self.remove_seen_more(author, cell);
        let Some(first) = self.table.at_mut(cell) else {
            return;
        };
        let first_dot = Dot::from_bytes(*first);
        if first_dot == author.dot {
            return;
        }

        if author.has_seen(first_dot) {
            *first = author.dot.to_bytes();
        } else {
            self.more.insert((cell, author.dot));
        }
    }

    /// Removes the additions at a cell that the author had seen, and the member if none remains.
    fn remove_at(&mut self, author: &Author<'_>, cell: u32) {
        self.remove_seen_more(author, cell);
        let next = self.more_of(cell).next();
        let Some(first) = self.table.at_mut(cell) else {
            return;
        };
        if !author.has_seen(Dot::from_bytes(*first)) {
            return;
        }

        if let Some(next) = next {
            *first = next.to_bytes();
            self.more.remove(&(cell, next));
        } else {
            self.table.remove(cell);
        }
    }

    /// Removes the further additions of the member at a cell that the author had seen.
    fn remove_seen_more(&mut self, author: &Author<'_>, cell: u32) {
        if self.more.is_empty() {
            return;
        }
        let seen: SmallVec<[Dot; 1]> = self
            .more_of(cell)
            .filter(|dot| author.has_seen(*dot))
            .collect();
        for dot in seen {
            self.more.remove(&(cell, dot));
        }
    }

    /// Returns the further additions of the member at a cell.
    fn more_of(&self, cell: u32) -> impl Iterator<Item = Dot> {
        self.more
            .range((cell, Dot::MIN)..=(cell, Dot::MAX))
            .map(|(_, dot)| *dot)
    }

    /// Records an addition of a member, and removes no other.
    fn insert(&mut self, member: &[u8], dot: Dot) {
        let cell = self.table.find_or_insert(member, || dot.to_bytes());
        if self
            .table
            .at(cell)
            .is_some_and(|(_, first)| *first != dot.to_bytes())
        {
            self.more.insert((cell, dot));
        }
    }

    fn insert_all(&mut self, members: &Members) {
        for (member, additions) in members.iter() {
            for dot in additions {
                self.insert(&member, dot);
            }
        }
    }

    fn additions_at(&self, cell: u32) -> Additions {
        let first = self.table.at(cell).map(|(_, dot)| Dot::from_bytes(*dot));
        first.into_iter().chain(self.more_of(cell)).collect()
    }

    fn range(&self, cells: Range<u32>) -> impl Iterator<Item = (&[u8], Additions)> {
        self.table
            .range(cells)
            .map(|(cell, name, _)| (name, self.additions_at(cell)))
    }

    /// Removes everything that the author had seen. Usually that is everything, which is fast.
    fn clear(&mut self, author: &Author<'_>) {
        let has_seen = |first: &First| author.has_seen(Dot::from_bytes(*first));
        if self.table.iter().all(|(_, first)| has_seen(first))
            && self.more.iter().all(|(_, dot)| author.has_seen(*dot))
        {
            self.table.clear();
            self.more.clear();
            return;
        }

        for cell in 0..u32::try_from(self.table.end()).unwrap_or(u32::MAX) {
            if self.table.at(cell).is_some() {
                self.remove_at(author, cell);
            }
        }
    }

    /// Moves the additions for which `is_old` is true to `older`.
    fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool, older: &mut Self) {
        for cell in 0..u32::try_from(self.table.end()).unwrap_or(u32::MAX) {
            let Some((name, first)) = self.table.at(cell) else {
                continue;
            };

            let all = std::iter::once(Dot::from_bytes(*first)).chain(self.more_of(cell));
            let (old, new): (Additions, Additions) = all.partition(|dot| is_old(*dot));
            if old.is_empty() {
                continue;
            }
            for dot in &old {
                older.insert(name, *dot);
            }

            // Store the remaining additions anew.
            for dot in old.iter().chain(&new) {
                self.more.remove(&(cell, *dot));
            }
            if let (Some((first, more)), Some(known)) = (new.split_first(), self.table.at_mut(cell))
            {
                *known = first.to_bytes();
                self.more.extend(more.iter().map(|dot| (cell, *dot)));
            } else {
                self.table.remove(cell);
            }
        }
    }
}

impl Part for Members {
    type Change<'a> = NoChange;

    fn apply(&mut self, change: &NoChange, _: &ApplyContext<'_>) {
        match *change {}
    }

    fn clear(&mut self, author: &Author<'_>, _: &[FieldSum<'_>]) {
        match self {
            Self::Small(block) => {
                block.change_all(|_, additions| additions.retain(|dot| !author.has_seen(*dot)));
            }
            Self::Large(large) => large.clear(author),
        }
    }

    fn encoding(&self, _: &History) -> &'static str {
        let is_small = self.len() <= MAX_INTSET_ENTRIES
            && self
                .names()
                .all(|name| crate::number::parse_integer(&name).is_some());
        if is_small { "intset" } else { "hashtable" }
    }

    fn put_rdb(&self, bytes: &mut Vec<u8>, _: &History) -> u8 {
        put_texts(bytes, self.names());
        type_byte::SET
    }

    fn memory(&self, samples: usize) -> usize {
        match self {
            Self::Small(block) => block.size(),
            Self::Large(large) => {
                let more = memory::of_btree::<(u32, Dot)>(large.more.len());
                size_of::<MemberTable>() + large.table.memory(samples, |_| 0) + more
            }
        }
    }

    #[cfg(test)]
    fn dump(&self, history: &History) -> String {
        let dots =
            |additions: Additions| super::sorted(additions.iter().map(|dot| history.wire_id(*dot)));
        let members = self.iter().map(|(name, found)| (name, dots(found)));
        format!("{:?}", super::sorted(members))
    }
}

impl Container for Members {
    type Snapshot<'a> = Vec<Member<'a>>;

    fn new(_: u64) -> Self {
        Self::default()
    }

    fn share(&mut self) {
        if let Self::Large(large) = self {
            large.table.share();
        }
    }

    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        let is_match = |(_, additions): (&[u8], Additions)| additions.into_iter().any(test);
        match self {
            Self::Small(block) => block.iter().any(is_match),
            Self::Large(large) => large.range(0..u32::MAX).any(is_match),
        }
    }

    fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool, seed: u64) -> Self {
        let mut older = Self::new(seed);
        self.large_mut(seed)
            .split_off(is_old, older.large_mut(seed));
        older
    }

    fn join(&mut self, other: Self) {
        self.large_mut(0).insert_all(&other);
    }

    fn expand(&mut self, seed: u64) {
        self.large_mut(seed);
    }

    fn compact(&mut self) {
        if let Self::Large(large) = self
            && let Some(small) = Self::small(large.table.len(), large.range(0..u32::MAX))
        {
            *self = small;
        }
    }

    fn rebuild(&mut self, seed: u64) {
        let old = std::mem::take(self);
        self.large_mut(seed).insert_all(&old);
        self.compact();
    }

    fn is_empty(&self) -> bool {
        match self {
            Self::Small(block) => block.is_empty(),
            Self::Large(large) => large.table.is_empty(),
        }
    }

    fn end(&self) -> usize {
        self.table()
            .map_or(usize::from(!self.is_empty()), Table::end)
    }

    fn size_at(&self, cell: u32) -> usize {
        match self {
            Self::Small(block) if cell == 0 => block.snapshot_size(),
            Self::Small(_) => 0,
            Self::Large(large) => large
                .table
                .at(cell)
                .map_or(0, |(name, _)| OVERHEAD + name.len()),
        }
    }

    fn snapshot(&self, cells: Range<u32>) -> Self::Snapshot<'_> {
        match self {
            Self::Small(_) if cells.contains(&0) => self.iter().map(Member::new).collect(),
            Self::Small(_) => Vec::new(),
            Self::Large(large) => large.range(cells).map(Member::new).collect(),
        }
    }

    fn restore(&mut self, mut snapshot: Self::Snapshot<'_>, name: &impl Fn(Dot) -> Dot, seed: u64) {
        for dot in snapshot.iter_mut().flat_map(|member| &mut member.additions) {
            *dot = name(*dot);
        }

        let entries = snapshot
            .iter()
            .map(|member| (&member.name[..], member.additions.clone()));
        if self.is_empty()
            && let Some(small) = Self::small(snapshot.len(), entries)
        {
            *self = small;
            return;
        }

        let large = self.large_mut(seed);
        for member in snapshot {
            let mut additions = member.additions.into_iter();
            if let Some(first) = additions.next() {
                let cell = large
                    .table
                    .find_or_insert(&member.name, || first.to_bytes());
                large.more.extend(additions.map(|dot| (cell, dot)));
            }
        }
    }

    fn merge(&mut self, other: &Self, sides: &Sides, _: &History, seed: u64) {
        let ours = std::mem::take(self);
        let only_theirs = other.names().filter(|name| !ours.contains(name));
        for name in ours.names().chain(only_theirs) {
            let our_additions = ours.additions_of(&name);
            let their_additions = other.additions_of(&name);
            for dot in sides.merge(&our_additions, &their_additions, |dot| *dot) {
                self.add(&Author { dot, seen: &[] }, &[Bytes::new(&name)], seed);
            }
        }
    }
}
