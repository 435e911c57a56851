//! Matches the items of a changed copy of a list with those of the original.
//!
//! Plain values have no identity, so the passes go from strong evidence to weak:
//!
//! 1. Equal items match, at the same place if possible.
//! 2. Records match by an id field, or by values that no other item has.
//! 3. The remaining items between two matches are edits in place, if they are similar.
//!
//! Any matching gives the writer the same value. It decides only which item a concurrent edit lands in.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;
use core::iter::successors;
use core::ops::Range;

use super::Json;
use super::digest::{Numbers, digest, digest_key};

/// The fields that identify a record. Records with different ids never match.
const ID_FIELDS: [&str; 3] = ["id", "_id", "uuid"];

/// The third pass compares an item only with those at most this far from its place, which keeps it linear.
const MAX_SHIFT: usize = 16;

/// A possible match: its score, the old index and the new index.
type Candidate = (usize, usize, usize);

/// For each new item, the index of the old item that it is a copy of.
#[inline]
pub(super) fn sources(old: &[Json], new: &[Json]) -> Vec<Option<usize>> {
    let mut matching = Matching {
        old,
        new,
        sources: vec![None; new.len()],
        is_taken: vec![false; old.len()],
    };
    matching.match_equal();
    if matching.sources.contains(&None) && matching.is_taken.contains(&false) {
        matching.match_unique_values();
        matching.match_gaps();
    }
    matching.sources
}

/// The pairs of an old and a new index that need no move: a longest increasing subsequence of the sources.
#[inline]
pub(super) fn unmoved(sources: &[Option<usize>]) -> Vec<(usize, usize)> {
    // `ends[n]` is the pair with the smallest source that ends a subsequence of length n + 1.
    let mut ends: Vec<(usize, usize)> = Vec::new();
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

struct Matching<'a> {
    old: &'a [Json],
    new: &'a [Json],
    sources: Vec<Option<usize>>,
    is_taken: Vec<bool>,
}

impl Matching<'_> {
    #[inline]
    fn match_equal(&mut self) {
        let [old, new] =
            [self.old, self.new].map(|items| items.iter().map(hash).collect::<Vec<_>>());
        let is_equal = |&(from, to): &(usize, usize)| old[from] == new[to];

        // Matching by place first keeps duplicates where they are.
        let forwards = (0..old.len()).zip(0..new.len());
        let backwards = (0..old.len()).rev().zip((0..new.len()).rev());
        if old.len() == new.len() {
            forwards
                .filter(is_equal)
                .for_each(|(from, to)| self.pair(from, to));
        } else {
            let ends = forwards
                .take_while(is_equal)
                .chain(backwards.take_while(is_equal));
            ends.for_each(|(from, to)| self.pair(from, to));
        }

        let mut free = BTreeMap::<u64, Vec<usize>>::new();
        for from in (0..old.len()).rev().filter(|from| !self.is_taken[*from]) {
            free.entry(old[from]).or_default().push(from);
        }
        for (to, hash) in new.iter().enumerate() {
            if self.sources[to].is_none()
                && let Some(from) = free.get_mut(hash).and_then(Vec::pop)
            {
                self.pair(from, to);
            }
        }
    }

    #[inline]
    fn match_unique_values(&mut self) {
        let [old, new] = [self.old, self.new].map(owners);
        let mut pairs = Vec::new();
        for (value, owners) in &new {
            if let (Some(&[from]), &[to]) = (old.get(value).map(Vec::as_slice), owners.as_slice()) {
                pairs.push((0, from, to));
            }
        }
        self.pair_most_similar(pairs);
    }

    #[inline]
    fn match_gaps(&mut self) {
        let end = (self.old.len(), self.new.len());
        let mut start = (0, 0);
        for (from, to) in unmoved(&self.sources).into_iter().chain([end]) {
            self.match_gap(start.0..from, start.1..to);
            start = (from + 1, to + 1);
        }
    }

    #[inline]
    fn match_gap(&mut self, old: Range<usize>, new: Range<usize>) {
        let old: Vec<usize> = old.filter(|from| !self.is_taken[*from]).collect();
        let new: Vec<usize> = new.filter(|to| self.sources[*to].is_none()).collect();

        if old.len() == new.len() {
            for (from, to) in old.into_iter().zip(new) {
                if may_be_edit(&self.old[from], &self.new[to]) {
                    self.pair(from, to);
                }
            }
            return;
        }

        let mut pairs = Vec::new();
        for (place, to) in new.into_iter().enumerate() {
            if matches!(self.new[to], Json::Object(_) | Json::List(_)) {
                let near = old
                    .iter()
                    .take(place + MAX_SHIFT)
                    .skip(place.saturating_sub(MAX_SHIFT));
                pairs.extend(near.map(|from| (0, *from, to)));
            }
        }
        self.pair_most_similar(pairs);
    }

    /// Scores the candidates, and matches those with anything in common, the best first.
    #[inline]
    fn pair_most_similar(&mut self, mut candidates: Vec<Candidate>) {
        let sort = |all: &mut [Candidate]| {
            all.sort_unstable_by_key(|&(score, from, to)| (usize::MAX - score, from, to));
        };
        candidates.retain(|&(_, from, to)| self.are_free(from, to));
        sort(&mut candidates);
        candidates.dedup();

        for (score, from, to) in &mut candidates {
            *score = similarity(&self.old[*from], &self.new[*to]);
        }
        sort(&mut candidates);
        for (_, from, to) in candidates.into_iter().take_while(|(score, ..)| *score > 0) {
            self.pair(from, to);
        }
    }

    #[inline]
    fn pair(&mut self, from: usize, to: usize) {
        if self.are_free(from, to) {
            self.sources[to] = Some(from);
            self.is_taken[from] = true;
        }
    }

    #[inline]
    fn are_free(&self, from: usize, to: usize) -> bool {
        !self.is_taken[from] && self.sources[to].is_none()
    }
}

/// The indexes of the items that contain each distinctive value, by its hash.
#[inline]
fn owners(items: &[Json]) -> BTreeMap<u64, Vec<usize>> {
    let mut owners = BTreeMap::<u64, Vec<usize>>::new();
    for (index, item) in items.iter().enumerate() {
        let mut add = |key: &str, value: &Json| {
            if is_distinctive(value) || ID_FIELDS.contains(&key) {
                owners
                    .entry(digest_key(hash(value), key))
                    .or_default()
                    .push(index);
            }
        };
        match item {
            Json::Object(fields) => fields.iter().for_each(|(key, value)| add(key, value)),
            Json::List(values) => values.iter().for_each(|value| add("", value)),
            _ => {}
        }
    }
    owners
}

/// False for the values that unrelated records often share.
#[inline]
fn is_distinctive(value: &Json) -> bool {
    match value {
        Json::Null | Json::Bool(_) | Json::Int(0) | Json::Counter(0) => false,
        Json::Text(text) => !text.is_empty(),
        Json::List(items) => !items.is_empty(),
        Json::Object(fields) => !fields.is_empty(),
        _ => true,
    }
}

/// True unless `new`, at the place of `old`, is evidently another item.
#[inline]
fn may_be_edit(old: &Json, new: &Json) -> bool {
    match (old, new) {
        (Json::Object(fields), Json::Object(_)) => {
            !ids_differ(old, new) && (fields.len() <= 1 || similarity(old, new) > 0)
        }
        (Json::List(_), Json::List(_)) => true,
        (Json::Object(_) | Json::List(_), _) | (_, Json::Object(_) | Json::List(_)) => false,
        _ => true,
    }
}

/// A score for what two values have in common. Texts count most, because numbers may be ranks that follow the index.
#[inline]
fn similarity(old: &Json, new: &Json) -> usize {
    match (old, new) {
        _ if ids_differ(old, new) => 0,
        (Json::Object(old), Json::Object(new)) => old
            .iter()
            .filter_map(|(key, old)| Some(similarity(old, new.get(key)?)))
            .sum(),
        (Json::List(old), Json::List(new)) if !old.is_empty() => old
            .iter()
            .zip(new)
            .map(|(old, new)| similarity(old, new))
            .sum(),
        (Json::Text(old), Json::Text(new)) if old == new => 4,
        (Json::Text(old), Json::Text(new)) => {
            let head = old
                .bytes()
                .zip(new.bytes())
                .take_while(|(a, b)| a == b)
                .count();
            let tail = old
                .bytes()
                .rev()
                .zip(new.bytes().rev())
                .take_while(|(a, b)| a == b)
                .count();
            let shorter = old.len().min(new.len());
            usize::from(2 * (head + tail) > shorter) + usize::from(head + tail >= shorter)
        }
        _ => usize::from(hash(old) == hash(new)),
    }
}

#[inline]
fn ids_differ(old: &Json, new: &Json) -> bool {
    let (Json::Object(old), Json::Object(new)) = (old, new) else {
        return false;
    };
    let ids = ID_FIELDS
        .iter()
        .find_map(|key| old.get(*key).zip(new.get(*key)));
    ids.is_some_and(|(old, new)| hash(old) != hash(new))
}

#[inline]
fn hash(value: &Json) -> u64 {
    digest(value, Numbers::Untyped)
}
