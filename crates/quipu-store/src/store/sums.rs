//! The increments of other incarnations that a removal takes: their sums at that time.

use std::borrow::Cow;

use quipu_crdt::ReplicaId;
use serde_bytes::Bytes;

use super::Store;
use crate::keyspace::Content;
use crate::number::Number;
use crate::types::change::{SeenSum, SeenSums};
use crate::types::counter::tally::Packed;
use crate::types::string::Scalar;
use crate::types::{Fields, Target};

/// [`SeenSums`], owned while the store changes.
pub(crate) type OwnedSums = Vec<(Option<Vec<u8>>, SeenSum<ReplicaId>)>;

impl Store {
    /// Returns the increments of other incarnations in the string and all fields of a key, which is to be removed. Of several sums of one
    /// incarnation, the latest is the first. Those in a sorted set are removed at once.
    pub(crate) fn increments_under(&mut self, key: &[u8]) -> OwnedSums {
        self.free_scores(key);
        match self.keys.content(key) {
            None | Some(Content::Set(_) | Content::SortedSet(_) | Content::List(_)) => Vec::new(),
            Some(Content::Tallies(tallies)) => self.plain_increments(tallies),
            Some(Content::Hash(fields)) => self.increments_of(None, Some(fields)),
            Some(Content::Object(object)) if object.is_written_string() => Vec::new(),
            Some(Content::Object(object)) => {
                let parts =
                    std::iter::once(object).chain(object.expired.iter().map(|expired| &expired.content));
                parts.flat_map(|part| self.increments_of(Some(&part.scalar), part.part())).collect()
            }
        }
    }

    /// Returns the same for a string and the fields of a hash.
    fn increments_of(&self, string: Option<&Scalar>, fields: Option<&Fields>) -> OwnedSums {
        let fields = fields.into_iter().flat_map(Fields::counters);
        let scalars = fields.map(|(name, scalar)| (Some(name), scalar));
        let mut seen = Vec::new();
        for (field, scalar) in string.map(|string| (None, Cow::Borrowed(string))).into_iter().chain(scalars) {
            for sum in scalar.seen_sums(self.me) {
                seen.push((field.map(<[u8]>::to_vec), self.named(sum)));
            }
        }
        seen
    }

    /// Returns the same for a counter without an object.
    fn plain_increments(&self, tallies: &[Packed]) -> OwnedSums {
        let others = tallies.iter().filter(|tally| tally.incarnation() != self.me && !tally.is_folded());
        let sums = others
            .map(|tally| SeenSum { incarnation: tally.incarnation(), total: Number::from(tally.total()) });
        sums.map(|sum| (None, self.named(sum))).collect()
    }

    /// Returns the increments of other incarnations in a field of a hash.
    pub(crate) fn increments_in(&self, key: &[u8], field: &[u8]) -> OwnedSums {
        let (content, at) = (self.keys.content(key), Target::field(key, field));
        let expired = content.and_then(Content::object).and_then(|object| object.expired.as_ref());
        let scalars = content.and_then(|content| content.counter_at(&at)).into_iter();
        let scalars = scalars.chain(expired.and_then(|expired| expired.content.counter_at(&at)));
        let sums = scalars.flat_map(|scalar| scalar.seen_sums(self.me).collect::<Vec<_>>());
        sums.map(|sum| (None, self.named(sum))).collect()
    }

    pub(crate) fn named(&self, SeenSum { incarnation, total }: SeenSum) -> SeenSum<ReplicaId> {
        SeenSum { incarnation: self.incarnations.id(incarnation), total }
    }
}

pub(crate) fn borrowed(sums: &OwnedSums) -> SeenSums<'_> {
    sums.iter().map(|(field, sum)| (field.as_deref().map(Bytes::new), sum.clone())).collect()
}
