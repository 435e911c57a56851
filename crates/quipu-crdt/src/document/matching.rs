//! Matches the items of a changed copy of a list with those of the original.
//!
//! 1. Records match by their ids, and only these matches can be moves. The id of an unchanged record without an id field
//!    is its whole content, if that is unique. Sorting would otherwise write one record's fields into another.
//! 2. In a list of distinct strings, such as tags, equal strings match as far as they keep their order.
//! 3. Between the items that stay, an equal number of items match by their places, like the cells of a row.
//! 4. Where the number differs, the items keep their order, and the fewest are inserted, removed or overwritten.
//!
//! Any matching gives the writer the same value. It decides only which item a concurrent edit lands in.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec;
use alloc::vec::Vec;
use core::iter::{successors, zip};

use super::Json;
use super::digest::{Numbers, digest, digest_key};
use super::records::id_of;

/// The largest table of edit distances. Longer lists are aligned by their equal items alone.
const MAX_TABLE_CELLS: usize = 1 << 20;

/// An old and a new index.
type Pair = (usize, usize);

pub(super) struct Matching<'a> {
    /// For each new item, the index of the old item that it is a copy of.
    pub(super) sources: Vec<Option<usize>>,
    /// The matches that need no move, ascending.
    pub(super) unmoved: Vec<Pair>,
    old: &'a [Json],
    new: &'a [Json],
    is_taken: Vec<bool>,
}

impl<'a> Matching<'a> {
    #[inline]
    pub(super) fn of(old: &'a [Json], new: &'a [Json], numbers: Numbers) -> Self {
        let mut matching = Self {
            sources: vec![None; new.len()],
            unmoved: Vec::new(),
            old,
            new,
            is_taken: vec![false; old.len()],
        };

        matching.match_ids(numbers);
        if are_distinct_strings(old) && are_distinct_strings(new) {
            // A string that has kept its place comes first, so that no other one shifts past an unchanged cell of a row.
            matching.match_gaps(Self::unchanged_in_place);
            matching.match_gaps(Self::by_equality);
        }
        matching.match_gaps(Self::by_edit_distance);
        matching.match_gaps(Self::by_place);
        matching
    }

    #[inline]
    fn match_ids(&mut self, numbers: Numbers) {
        let identity = |item| match id_of(item) {
            Some((key, id)) => digest_key(digest(id, numbers), key),
            None => hash(item),
        };
        let [old, new] =
            [self.old, self.new].map(|items| items.iter().map(identity).collect::<Vec<_>>());

        for [from, to] in indexes_by_hash(&old, &new).into_values() {
            let has_id = match (&from[..], &to[..]) {
                (&[first, ..], _) if id_of(&self.old[first]).is_some() => true,
                (&[only], [_]) => is_record(&self.old[only]),
                _ => false,
            };
            if has_id {
                zip(from, to).for_each(|pair| self.pair(pair));
            }
        }
        self.unmoved = increasing_pairs(&self.sources);
    }

    /// Applies a rule to the unmatched old and new indexes between each two unmoved items.
    #[inline]
    fn match_gaps(&mut self, rule: fn(&Self, &[usize], &[usize]) -> Vec<Pair>) {
        let end = (self.old.len(), self.new.len());
        let mut start = (0, 0);

        for next in core::mem::take(&mut self.unmoved).into_iter().chain([end]) {
            let old: Vec<_> = (start.0..next.0)
                .filter(|from| !self.is_taken[*from])
                .collect();
            let new: Vec<_> = (start.1..next.1)
                .filter(|to| self.sources[*to].is_none())
                .collect();
            for pair in rule(self, &old, &new) {
                self.pair(pair);
                self.unmoved.push(pair);
            }

            self.unmoved.extend((next != end).then_some(next));
            start = (next.0 + 1, next.1 + 1);
        }
    }

    #[inline]
    fn unchanged_in_place(&self, old: &[usize], _: &[usize]) -> Vec<Pair> {
        let is_unchanged = |at: &&usize| self.new.get(**at) == Some(&self.old[**at]);
        old.iter()
            .filter(is_unchanged)
            .map(|at| (*at, *at))
            .collect()
    }

    #[inline]
    fn by_equality(&self, old: &[usize], new: &[usize]) -> Vec<Pair> {
        let pairs = equal_items(&hashes(self.old, old), &hashes(self.new, new));
        let indexes = |(from, to): Pair| (old[from], new[to]);
        pairs.into_iter().map(indexes).collect()
    }

    #[inline]
    fn by_place(&self, old: &[usize], new: &[usize]) -> Vec<Pair> {
        if old.len() != new.len() {
            return Vec::new();
        }

        let pairs = zip(old, new).map(|(from, to)| (*from, *to));
        pairs
            .filter(|(from, to)| may_be_edit(&self.old[*from], &self.new[*to]))
            .collect()
    }

    #[inline]
    fn by_edit_distance(&self, old: &[usize], new: &[usize]) -> Vec<Pair> {
        if old.len() == new.len() {
            return Vec::new();
        }

        let (before, after) = (hashes(self.old, old), hashes(self.new, new));

        // A changed object or list could be any of its removed neighbours.
        let is_certain = |&(from, to): &Pair| {
            before[from] == after[to]
                || (is_scalar(&self.old[old[from]]) && is_scalar(&self.new[new[to]]))
        };
        let pairs = align(&before, &after).into_iter().filter(is_certain);
        pairs.map(|(from, to)| (old[from], new[to])).collect()
    }

    #[inline]
    fn pair(&mut self, (from, to): Pair) {
        self.sources[to] = Some(from);
        self.is_taken[from] = true;
    }
}

#[inline]
fn hash(value: &Json) -> u64 {
    digest(value, Numbers::Untyped)
}

fn hashes(items: &[Json], indexes: &[usize]) -> Vec<u64> {
    indexes.iter().map(|at| hash(&items[*at])).collect()
}

fn are_distinct_strings(items: &[Json]) -> bool {
    let mut seen = BTreeSet::new();
    items
        .iter()
        .all(|item| matches!(item, Json::Text(_)) && seen.insert(hash(item)))
}

/// The items that stay or are overwritten when `old` becomes `new`, ascending.
fn align(old: &[u64], new: &[u64]) -> Vec<Pair> {
    let head = zip(old, new).take_while(|(a, b)| a == b).count();
    let backwards = zip(old[head..].iter().rev(), new[head..].iter().rev());
    let tail = backwards.take_while(|(a, b)| a == b).count();
    let [old_end, new_end] = [old.len() - tail, new.len() - tail];

    let [before, after] = [&old[head..old_end], &new[head..new_end]];
    let middle = if before.len().saturating_mul(after.len()) <= MAX_TABLE_CELLS {
        fewest_edits(before, after)
    } else {
        equal_items(before, after)
    };

    let mut pairs: Vec<Pair> = zip(0..head, 0..head).collect();
    pairs.extend(
        middle
            .into_iter()
            .map(|(from, to)| (head + from, head + to)),
    );
    pairs.extend(zip(old_end..old.len(), new_end..new.len()));
    pairs
}

/// An alignment with the Levenshtein distance. Of several, it is the one that shifts items last.
fn fewest_edits(old: &[u64], new: &[u64]) -> Vec<Pair> {
    let cell = |from: usize, to: usize| from * (new.len() + 1) + to;
    let overwrite = |from: usize, to: usize| usize::from(old[from] != new[to]);

    // Each cell has the distance between `old[from..]` and `new[to..]`.
    let mut distances = vec![0; cell(old.len(), new.len()) + 1];
    for from in (0..=old.len()).rev() {
        for to in (0..=new.len()).rev() {
            distances[cell(from, to)] = if from == old.len() || to == new.len() {
                (old.len() - from) + (new.len() - to)
            } else {
                let shifted = 1 + distances[cell(from + 1, to)].min(distances[cell(from, to + 1)]);
                shifted.min(overwrite(from, to) + distances[cell(from + 1, to + 1)])
            };
        }
    }

    let mut pairs = Vec::new();
    let (mut from, mut to) = (0, 0);
    while from < old.len() && to < new.len() {
        let distance = distances[cell(from, to)];
        if distance == overwrite(from, to) + distances[cell(from + 1, to + 1)] {
            pairs.push((from, to));
            (from, to) = (from + 1, to + 1);
        } else if distance == 1 + distances[cell(from + 1, to)] {
            from += 1;
        } else {
            to += 1;
        }
    }
    pairs
}

/// An alignment of equal items, in O(n log n).
fn equal_items(old: &[u64], new: &[u64]) -> Vec<Pair> {
    let mut sources = vec![None; new.len()];
    for [from, to] in indexes_by_hash(old, new).into_values() {
        zip(from, to).for_each(|(from, to)| sources[to] = Some(from));
    }
    increasing_pairs(&sources)
}

/// The old and the new indexes of each hash.
fn indexes_by_hash(old: &[u64], new: &[u64]) -> BTreeMap<u64, [Vec<usize>; 2]> {
    let mut indexes = BTreeMap::<u64, [Vec<usize>; 2]>::new();
    for (side, hashes) in [old, new].into_iter().enumerate() {
        for (index, hash) in hashes.iter().enumerate() {
            indexes.entry(*hash).or_default()[side].push(index);
        }
    }
    indexes
}

/// The pairs of an old and a new index that need no move: a longest increasing subsequence of the sources.
#[inline]
fn increasing_pairs(sources: &[Option<usize>]) -> Vec<Pair> {
    // `ends[n]` is the pair with the smallest source that ends a subsequence of length n + 1.
    let mut ends: Vec<Pair> = Vec::new();
    let mut previous = vec![None; sources.len()];

    for (new, source) in sources.iter().enumerate() {
        let Some(old) = *source else { continue };
        let length = ends.partition_point(|(end, _)| *end < old);
        previous[new] = ends[..length].last().copied();
        match ends.get_mut(length) {
            Some(end) => *end = (old, new),
            None => ends.push((old, new)),
        }
    }

    let mut pairs: Vec<_> = successors(ends.pop(), |(_, new)| previous[*new]).collect();
    pairs.reverse();
    pairs
}

/// True for an object with a string or a counter. An object of numbers and flags is a cell, like these themselves.
#[inline]
fn is_record(item: &Json) -> bool {
    let is_named =
        |field: &Json| matches!(field, Json::Text(_) | Json::Counter(_)) || is_record(field);
    matches!(item, Json::Object(fields) if fields.values().any(is_named))
}

const fn is_scalar(item: &Json) -> bool {
    !matches!(item, Json::Object(_) | Json::List(_))
}

/// False if `new`, at the place of `old`, has another kind or id, or is a record that keeps none of several fields.
#[inline]
fn may_be_edit(old: &Json, new: &Json) -> bool {
    match (old, new) {
        _ if id_of(old).is_some() && id_of(new).is_some() => false,
        (Json::Object(before), Json::Object(after)) => {
            let is_kept = |(key, field)| after.get(key).map(hash) == Some(hash(field));
            before.len() <= 1 || !is_record(old) || before.iter().any(is_kept)
        }
        (Json::List(_), Json::List(_)) => true,
        _ => is_scalar(old) && is_scalar(new),
    }
}
