//! Merging the parts of a key in two snapshots.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use serde_bytes::Bytes;

use super::counter::ids::Ids;
use super::hash::Fields;
use super::hll::Shares;
use super::list::List;
use super::parts::Parts;
use super::set::Members;
use super::stream::Stream;
use super::string::Scalar;
use super::zset::SortedSet;
use super::{AnyPart, AnySnapshot, Kind, Part};
use crate::causal::{Author, Dot, Incarnations, Sides};
use crate::ordered;

/// The fields of a hash, or the members of a sorted set.
type Scalars<'a> = Vec<(&'a Bytes, Cow<'a, Scalar>)>;

impl Parts {
    /// Returns the parts that follow from the changes of both stores.
    pub(crate) fn merged(
        mut self,
        mut other: Self,
        sides: &Sides,
        (incarnations, seed): (&Incarnations, u64),
    ) -> Self {
        let kinds: BTreeSet<Kind> = ordered::collect(self.iter().chain(other.iter()).map(AnyPart::kind));
        let (mut all, same) = (Self::default(), |dot: Dot| dot);
        for kind in kinds {
            match kind {
                Kind::Hash => {
                    let [ours, theirs] =
                        [&mut self, &mut other].map(|parts| whole(parts.get_mut::<Fields>(seed)));
                    all.restore(AnySnapshot::Hash(merge_scalars(ours, theirs, sides)), &same, seed);
                }
                Kind::SortedSet => {
                    let [ours, theirs] =
                        [&mut self, &mut other].map(|parts| whole(parts.get_mut::<SortedSet>(seed)));
                    all.restore(AnySnapshot::SortedSet(merge_scalars(ours, theirs, sides)), &same, seed);
                }
                Kind::Set => {
                    *all.get_mut(seed) = merge_sets(self.get_mut(seed), other.get_mut(seed), sides, seed);
                }
                Kind::Sketch => {
                    *all.get_mut(seed) = self.get_mut::<Shares>(seed).merged(other.get_mut(seed), sides);
                }
                Kind::List => {
                    *all.get_mut::<List>(seed) =
                        self.get_mut::<List>(seed).merged(other.get_mut::<List>(seed), sides);
                }
                Kind::Ids => {
                    *all.get_mut(seed) =
                        self.get_mut::<Ids>(seed).merged(other.get_mut(seed), sides, (incarnations, seed));
                }
                Kind::Stream => {
                    let stream = all.get_mut::<Stream>(seed);
                    *stream = std::mem::take(self.get_mut(seed));
                    stream.merge(other.get_mut(seed), sides);
                }
                Kind::String => {}
                #[cfg(test)]
                Kind::Notes => {}
            }
        }
        all.tidy();
        all
    }
}

/// Returns all entries of a part.
fn whole<T: Part>(part: &T) -> T::Image<'_> {
    part.copied(0..u32::try_from(part.end()).unwrap_or(u32::MAX))
}

fn merge_scalars<'a>(ours: Scalars<'a>, theirs: Scalars<'a>, sides: &Sides) -> Scalars<'a> {
    let mut pairs: BTreeMap<&Bytes, [Cow<'_, Scalar>; 2]> = BTreeMap::new();
    for (side, scalars) in [ours, theirs].into_iter().enumerate() {
        for (name, scalar) in scalars {
            pairs.entry(name).or_default()[side] = scalar;
        }
    }
    let merged = pairs.into_iter().map(|(name, [ours, theirs])| (name, ours.merged(&theirs, sides)));
    merged.filter(|(_, scalar)| !scalar.is_empty()).map(|(name, scalar)| (name, Cow::Owned(scalar))).collect()
}

fn merge_sets(ours: &Members, theirs: &Members, sides: &Sides, seed: u64) -> Members {
    let mut all = Members::default();
    for name in ours.names().chain(theirs.names().filter(|name| !ours.contains(name))) {
        for dot in sides.merge(&ours.additions_of(name), &theirs.additions_of(name), |dot| *dot) {
            all.add(&Author { dot, seen: &[] }, &[Bytes::new(name)], seed);
        }
    }
    all
}
