//! Unions, intersections and differences of sorted sets. Members of plain sets have the score 1.

#![expect(clippy::similar_names, reason = "a store has scores")]

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use super::{owned, store_scores};
use crate::commands::set::COLLECT_RATIO;
use crate::protocol::{
    Args, ErrorReply, OptionParser, Output, Result, at_least, choice, float, integer, reply,
    write_entries, zero_as_unlimited,
};
use crate::store::Store;
use crate::types::zset::SortedSet;
use crate::types::{Kind, Members};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    Union,
    Intersection,
    Difference,
}

/// A set under a key, of either type. A missing key is an empty one.
#[derive(Clone, Copy)]
enum Operand<'a> {
    None,
    Set(&'a Members),
    Sorted(&'a SortedSet),
}

impl<'a> Operand<'a> {
    fn of(store: &'a Store, key: &[u8]) -> Result<Self> {
        let Some(content) = store.get(key) else {
            return Ok(Self::None);
        };
        match content.kind() {
            Some(Kind::Set) => Ok(content.part().map_or(Self::None, Self::Set)),
            Some(Kind::SortedSet) => Ok(content.part().map_or(Self::None, Self::Sorted)),
            _ => Err(ErrorReply::WRONG_TYPE),
        }
    }

    fn len(self) -> usize {
        match self {
            Self::None => 0,
            Self::Set(set) => set.len(),
            Self::Sorted(set) => set.len(),
        }
    }

    fn score(self, member: &[u8]) -> Option<f64> {
        match self {
            Self::None => None,
            Self::Set(set) => set.contains(member).then_some(1.0),
            Self::Sorted(set) => set.score(member),
        }
    }

    fn members(self) -> Box<dyn Iterator<Item = (Cow<'a, [u8]>, f64)> + 'a> {
        match self {
            Self::None => Box::new(std::iter::empty()),
            Self::Set(set) => Box::new(set.names().map(|name| (name, 1.0))),
            Self::Sorted(set) => {
                let members = set.range(0..usize::MAX);
                Box::new(members.map(|(name, score)| (name.into(), score)))
            }
        }
    }
}

/// The options of `ZUNION`, `ZINTER`, `ZDIFF` and their relatives.
struct UnionOptions {
    weights: Vec<f64>,
    combine: fn(f64, f64) -> f64,
    with_scores: bool,
    limit: usize,
}

/// The kind of command, which decides the allowed options: `ZUNION`, `ZUNIONSTORE` or `ZINTERCARD`, for example.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Reply,
    Store,
    Count,
}

impl UnionOptions {
    /// Parses the options that follow the keys. `keys` is the number of keys.
    fn parse(args: Args<'_>, keys: usize, operation: Operation, purpose: Purpose) -> Result<Self> {
        let mut parsed = Self {
            weights: vec![1.0; keys],
            combine: sum,
            with_scores: false,
            limit: 0,
        };
        let has_scores = operation != Operation::Difference && purpose != Purpose::Count;
        let mut options = OptionParser(args);
        while options.has_more() {
            if has_scores && let Some(weights) = options.values("weights", keys) {
                let weight = |text: &&[u8]| {
                    float(text).ok_or(ErrorReply::new("ERR weight value is not a float"))
                };
                parsed.weights = weights.iter().map(weight).collect::<Result<_>>()?;
            } else if has_scores && let Some(name) = options.value("aggregate") {
                let functions = [
                    ("sum", sum as _),
                    ("min", f64::min as _),
                    ("max", f64::max as _),
                ];
                parsed.combine = choice(name, &functions).ok_or(ErrorReply::SYNTAX)?;
            } else if purpose == Purpose::Reply && options.flag("withscores") {
                parsed.with_scores = true;
            } else if purpose == Purpose::Count
                && let Some(limit) = options.value("limit")
            {
                parsed.limit = at_least(0, limit, "ERR LIMIT can't be negative")?;
            } else {
                return Err(ErrorReply::SYNTAX);
            }
        }
        Ok(parsed)
    }
}

/// Adds scores. Redis defines that opposite infinities add up to 0.
fn sum(one: f64, other: f64) -> f64 {
    nan_to_zero(one + other)
}

const fn nan_to_zero(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}

/// Members in the order of their scores.
type Combined<'a> = Vec<(Cow<'a, [u8]>, f64)>;

/// Computes a result from `numkeys key ... [options]`. Returns the members in the order of their scores.
fn combine<'a>(
    store: &'a Store,
    command: &str,
    args: &[&[u8]],
    operation: Operation,
    purpose: Purpose,
) -> Result<(Combined<'a>, UnionOptions)> {
    let count = integer(args[0])?;
    if count < 1 {
        return Err(format!("ERR at least 1 input key is needed for '{command}' command").into());
    }
    let keys = usize::try_from(count)
        .ok()
        .and_then(|count| args[1..].split_at_checked(count));
    let (keys, rest) = keys.ok_or(ErrorReply::SYNTAX)?;
    let sources = keys
        .iter()
        .map(|key| Operand::of(store, key))
        .collect::<Result<Vec<_>>>()?;
    let options = UnionOptions::parse(rest, keys.len(), operation, purpose)?;

    let mut sources: Vec<_> = sources
        .into_iter()
        .zip(options.weights.iter().copied())
        .collect();
    if operation != Operation::Difference {
        // Start with the smallest set, as Redis does: the order of floating-point additions affects the result.
        sources.sort_by_key(|(source, _)| source.len());
    }

    let mut scores: BTreeMap<Cow<'a, [u8]>, f64> = BTreeMap::new();
    let weighted = |(source, weight): (Operand<'a>, f64)| {
        source
            .members()
            .map(move |(member, score)| (member, nan_to_zero(score * weight)))
    };
    let (first, others) = sources.split_first().ok_or(ErrorReply::SYNTAX)?;

    match operation {
        Operation::Union => {
            for (member, score) in sources.iter().copied().flat_map(weighted) {
                let entry = scores.entry(member);
                entry
                    .and_modify(|known| *known = (options.combine)(*known, score))
                    .or_insert(score);
            }
        }
        Operation::Intersection => {
            let common = weighted(*first).filter_map(|(member, score)| {
                let mut more = others
                    .iter()
                    .map(|(other, weight)| Some(nan_to_zero(other.score(&member)? * weight)));
                let score =
                    more.try_fold(score, |known, score| Some((options.combine)(known, score?)))?;
                Some((member, score))
            });
            scores.extend(common.take(zero_as_unlimited(options.limit)));
        }
        Operation::Difference => {
            // Each key costs time in proportion to its own size at most.
            let mut removed = BTreeSet::new();
            let mut large = Vec::new();
            let len = first.0.len();
            for (other, _) in others {
                if other.len() < len / COLLECT_RATIO {
                    removed.extend(other.members().map(|(member, _)| member));
                } else {
                    large.push(other);
                }
            }

            let is_elsewhere = |member: &[u8]| {
                removed.contains(member) || large.iter().any(|other| other.score(member).is_some())
            };
            scores.extend(weighted(*first).filter(|(member, _)| !is_elsewhere(member)));
        }
    }

    let mut members: Vec<_> = scores.into_iter().collect();
    // The members are already sorted by name.
    members.sort_by(|(_, one), (_, other)| one.partial_cmp(other).unwrap_or(Ordering::Equal));
    Ok((members, options))
}

/// `ZUNION`, `ZINTER` and `ZDIFF`. `command` is the name for errors.
pub(crate) fn reply_with_result(
    store: &Store,
    command: &str,
    args: Args<'_>,
    operation: Operation,
    out: &mut dyn Output,
) -> Result {
    let (members, options) = combine(store, command, args, operation, Purpose::Reply)?;
    write_entries(members.len(), members, options.with_scores, out);
    Ok(())
}

/// `ZUNIONSTORE`, `ZINTERSTORE` and `ZDIFFSTORE`. `command` is the name for errors and for the event.
pub(crate) fn store_result(
    store: &mut Store,
    command: &'static str,
    args: Args<'_>,
    operation: Operation,
    out: &mut dyn Output,
) -> Result {
    let (members, _) = combine(store, command, &args[1..], operation, Purpose::Store)?;
    store_scores(store, args[0], &owned(members), command, out)
}

pub(crate) fn zintercard(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let (members, _) = combine(
        store,
        "zintercard",
        args,
        Operation::Intersection,
        Purpose::Count,
    )?;
    reply(out, members.len())
}
