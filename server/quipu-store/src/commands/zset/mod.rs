//! `ZADD` and the other commands on single members of a sorted set, and the pops.
//!
//! [`ranges`] has `ZRANGE` and its relatives, [`unions`] the set operations, and [`geo`] the geospatial commands.

#![expect(clippy::float_cmp, reason = "scores are compared exactly")]

pub(crate) mod geo;
pub(crate) mod ranges;
pub(crate) mod unions;
pub(crate) mod writes;

use std::borrow::Cow;
use std::collections::BTreeMap;

use crate::database::key_at;
use crate::number::Number;
use crate::protocol::{
    Args, ErrorReply, Null, NullArray, Output, Random, Result, Scan, Scanned, ToReply, choice,
    float, format_double, is, keys_and_end, keys_before_timeout, optional_count, pop_count, reply,
    seconds, write_entries,
};
use crate::store::class::SORTED_SET;
use crate::store::{Store, races};
use crate::types::string::Rule;
use crate::types::zset::SortedSet;
use crate::types::{Few, distinct_names};
use writes::{increment_score, remove_scores, write_scores};

const NOT_A_NUMBER: ErrorReply = ErrorReply::new("ERR resulting score is not a number (NaN)");

/// Replaces the content of a key with a sorted set, raises `event`, and replies with the length. Without members, it
/// removes the key instead.
pub(crate) fn store_scores(
    store: &mut Store,
    key: &[u8],
    members: &[(Vec<u8>, f64)],
    event: &'static str,
    out: &mut dyn Output,
) -> Result {
    check_room(store, members)?;
    store.clear_destination(key, !members.is_empty());
    if !members.is_empty() {
        let members: Vec<_> = members
            .iter()
            .map(|(member, score)| (&member[..], *score))
            .collect();
        store.refresh(key);
        write_scores(store, key, Rule::Set, &members);
        store.raise(SORTED_SET, event, key);
    }
    reply(out, members.len())
}

/// The options of `ZADD`.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is an option")]
struct ZaddOptions {
    only_new: bool,
    only_existing: bool,
    greater: bool,
    less: bool,
    /// `ABS`, which Redis lacks: `GT` compares absolute values.
    is_absolute: bool,
    counts_changes: bool,
    increments: bool,
}

impl ZaddOptions {
    /// Parses the options at the start of `args`. Returns them, and the number of arguments that they occupy.
    fn parse(args: &[&[u8]]) -> (Self, usize) {
        let mut options = Self::default();
        for (at, arg) in args.iter().enumerate() {
            let option = match () {
                () if is(arg, "nx") => &mut options.only_new,
                () if is(arg, "xx") => &mut options.only_existing,
                () if is(arg, "gt") => &mut options.greater,
                () if is(arg, "lt") => &mut options.less,
                () if options.greater && is(arg, "abs") => &mut options.is_absolute,
                () if is(arg, "ch") => &mut options.counts_changes,
                () if is(arg, "incr") => &mut options.increments,
                () => return (options, at),
            };
            *option = true;
        }
        (options, args.len())
    }

    /// Fails if the options conflict with each other, or with the number of score-member `pairs`.
    fn check(&self, pairs: usize) -> Result {
        if self.only_new && self.only_existing {
            return Err("ERR XX and NX options at the same time are not compatible".into());
        }
        if u8::from(self.only_new) + u8::from(self.greater) + u8::from(self.less) > 1 {
            return Err("ERR GT, LT, and/or NX options at the same time are not compatible".into());
        }
        if self.is_absolute && self.increments {
            return Err("ERR ABS and INCR options at the same time are not compatible".into());
        }
        if self.increments && pairs > 1 {
            return Err("ERR INCR option supports a single increment-element pair".into());
        }
        Ok(())
    }

    /// Returns the new score of a member whose score is `current`, or `None` if the options reject the update.
    fn new_score(&self, current: Option<f64>, score: f64) -> Result<Option<f64>> {
        let Some(current) = current else {
            return Ok(if self.only_existing {
                None
            } else {
                Some(score)
            });
        };
        if self.only_new {
            return Ok(None);
        }

        let new = if self.increments {
            current + score
        } else {
            score
        };
        if new.is_nan() {
            return Err(NOT_A_NUMBER);
        }
        let is_rejected = if self.is_absolute {
            new.abs() <= current.abs()
        } else {
            self.greater && new <= current || self.less && new >= current
        };
        Ok((!is_rejected).then_some(new))
    }

    const fn rule(&self) -> Rule {
        match (self.only_new, self.greater, self.less) {
            (true, _, _) => Rule::New,
            (_, true, _) if self.is_absolute => Rule::GreaterAbsolute,
            (_, true, _) => Rule::Greater,
            (_, _, true) => Rule::Less,
            _ => Rule::Set,
        }
    }
}

pub(crate) fn zadd(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let (options, count) = ZaddOptions::parse(&args[1..]);
    let (pairs, rest) = args[1 + count..].as_chunks::<2>();
    if pairs.is_empty() || !rest.is_empty() {
        return Err(ErrorReply::SYNTAX);
    }
    options.check(pairs.len())?;

    let mut scores = Few::with_capacity(pairs.len());
    for [score, member] in pairs {
        scores.push((*member, float(score).ok_or(ErrorReply::NOT_FLOAT)?));
    }

    if options.increments {
        return increment(store, args[0], scores[0], &options, out);
    }
    let (added, changed) = add(store, args[0], &scores, &options)?;
    let count = if options.counts_changes {
        added + changed
    } else {
        added
    };
    reply(out, count)
}

/// Runs a `ZADD` without `INCR`, and raises its event. Returns the numbers of added members and of changed scores.
fn add(
    store: &mut Store,
    key: &[u8],
    scores: &[(&[u8], f64)],
    options: &ZaddOptions,
) -> Result<(usize, usize)> {
    let set = store.part::<SortedSet>(key)?;
    let mut added = Few::<&[u8]>::new();
    let mut changed = 0;
    // The scores that this command has set so far, because it can name a member several times.
    let mut latest = BTreeMap::new();
    let mut written = Few::with_capacity(scores.len());
    for (member, score) in scores {
        let current = latest.get(member).copied().or_else(|| set?.score(member));
        let Some(new) = options.new_score(current, *score)? else {
            continue;
        };
        if current.is_none() {
            added.push(member);
        }
        changed += usize::from(current.is_some_and(|current| current != new));
        written.push((*member, new));
        if scores.len() > 1 {
            latest.insert(*member, new);
        }
    }

    if !written.is_empty() {
        store.open_for_write(key);
        write_scores(store, key, options.rule(), &written);
        races::record_added(store, key, added.iter().copied());
    }
    if added.len() + changed > 0 {
        store.raise(SORTED_SET, "zadd", key);
    }
    Ok((added.len(), changed))
}

pub(crate) fn zincrby(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let by = float(args[1]).ok_or(ErrorReply::NOT_FLOAT)?;
    let options = ZaddOptions {
        increments: true,
        ..ZaddOptions::default()
    };
    increment(store, args[0], (args[2], by), &options, out)
}

/// Adds to a score, and replies with the result, or with null if the options reject it.
///
/// Concurrent increments add up. If the result is infinite, or there is no [`amount`], the result is written as a plain
/// score instead.
fn increment(
    store: &mut Store,
    key: &[u8],
    (member, by): (&[u8], f64),
    options: &ZaddOptions,
    out: &mut dyn Output,
) -> Result {
    let current = store
        .part::<SortedSet>(key)?
        .and_then(|set| set.score(member));
    let new = options.new_score(current, by)?;
    let Some(new) = new else {
        return reply(out, Null);
    };

    if by != 0.0 || current.is_none() {
        store.open_for_write(key);
        match amount(store, by) {
            Some(by) if new.is_finite() => increment_score(store, key, member, by),
            _ => write_scores(store, key, Rule::Set, &[(member, new)]),
        }
    }

    // The stored sum is exact, so it can differ from `new` in the last digit.
    let set = store.part::<SortedSet>(key)?;
    let result = set.and_then(|set| set.score(member)).unwrap_or(new);
    if current != Some(result) {
        store.raise(SORTED_SET, "zincr", key);
    }
    reply(out, result)
}

/// Returns the amount that an increment adds to a score's sum. It is rounded to 17 places if other sites can increment
/// too. Returns `None` if that would leave nothing, or if a single site can keep more digits in a plain score.
fn amount(store: &Store, by: f64) -> Option<Number> {
    let exact = Number::of_float(by);
    if exact.is_some() || store.history.is_alone() {
        return exact;
    }
    Number::nearest(by).filter(|rounded| *rounded != Number::ZERO)
}

pub(crate) fn zrem(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let set = store.part::<SortedSet>(args[0])?;
    let present = args[1..]
        .iter()
        .filter(|member| set.is_some_and(|set| set.score(member).is_some()));
    let present = distinct_names(present.copied());

    remove_scores(store, args[0], &present);
    races::record_removed(store, args[0], &present);
    if !present.is_empty() {
        store.raise_removal(SORTED_SET, "zrem", args[0]);
    }
    reply(out, present.len())
}

pub(crate) fn zcard(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    races::record_counted(store, args[0]);
    reply(
        out,
        store.part::<SortedSet>(args[0])?.map_or(0, SortedSet::len),
    )
}

pub(crate) fn zscore(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let set = store.part::<SortedSet>(args[0])?;
    reply(out, set.and_then(|set| set.score(args[1])))
}

pub(crate) fn zmscore(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let set = store.part::<SortedSet>(args[0])?;
    out.array(args.len() - 1);
    for member in &args[1..] {
        set.and_then(|set| set.score(member)).write_to(out);
    }
    Ok(())
}

/// `ZRANK key member [WITHSCORE]`, or `ZREVRANK` if `is_reversed`.
pub(crate) fn zrank(
    store: &Store,
    args: Args<'_>,
    is_reversed: bool,
    out: &mut dyn Output,
) -> Result {
    let with_score = match args[2..] {
        [] => false,
        [option] if is(option, "withscore") => true,
        [_] => return Err(ErrorReply::SYNTAX),
        _ => return Err(ErrorReply::MISUSE),
    };

    let set = store.part::<SortedSet>(args[0])?;
    let rank = |set: &SortedSet| {
        let rank = set.rank(args[1])?;
        Some(if is_reversed {
            set.len() - 1 - rank
        } else {
            rank
        })
    };
    match set.and_then(rank) {
        rank if !with_score => reply(out, rank),
        Some(rank) => reply(out, (rank, set.and_then(|set| set.score(args[1])))),
        None => reply(out, NullArray),
    }
}

pub(crate) fn zrandmember(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let random = Random::parse(&args[1..], "withscores")?;
    let mut rng = store.rng.clone();
    let set = store.part::<SortedSet>(args[0])?;
    let entry = |index| set?.nth(index);
    random.write(set.map_or(0, SortedSet::len), &mut rng, entry, out);
    store.rng = rng;
    Ok(())
}

pub(crate) fn zscan(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let mut scan =
        Scan::parse_for_collection(store.has_small_encoding(args[0]), args, Scanned::Members)?;
    let set = store.part::<SortedSet>(args[0])?;
    let (next, found) = match set.map(|set| (set, set.table())) {
        None => (0, Vec::new()),
        Some((set, None)) => (0, scan.all(set.range(0..usize::MAX), |(member, _)| member)),
        // A small set can be in a table with many members without a score.
        Some((set, Some(_))) if set.is_small() => {
            (0, scan.all(set.range(0..usize::MAX), |(member, _)| member))
        }
        Some((_, Some(table))) => {
            let (next, found) =
                scan.page(table, table.cells(), |_, entry| entry.score().is_some())?;
            let found = found
                .into_iter()
                .filter_map(|(member, entry)| Some((member, entry.score()?)));
            (next, found.collect())
        }
    };

    let found = found.iter().flat_map(|(member, score)| {
        [
            Cow::from(*member),
            format_double(*score).into_bytes().into(),
        ]
    });
    reply(out, (next.to_string(), found.collect::<Vec<_>>()))
}

/// `ZPOPMIN` and `ZPOPMAX`.
pub(crate) fn pop(store: &mut Store, args: Args<'_>, is_max: bool, out: &mut dyn Output) -> Result {
    let count = optional_count(&args[1..])?;
    store.part::<SortedSet>(args[0])?;
    let popped = pop_members(store, args[0], count.unwrap_or(1), is_max)?;
    match (count, &popped[..]) {
        (None, [member]) => member.write_to(out),
        _ => write_entries(
            popped.len(),
            popped.iter().map(|(member, score)| (&member[..], *score)),
            true,
            out,
        ),
    }
    Ok(())
}

/// Pops up to `count` members with the lowest scores, or the highest if `is_max`, and raises the event. Returns them
/// in the order of popping. A missing key or another type yields none.
fn pop_members(
    store: &mut Store,
    key: &[u8],
    count: usize,
    is_max: bool,
) -> Result<Vec<(Vec<u8>, f64)>> {
    let Ok(Some(set)) = store.part::<SortedSet>(key) else {
        return Ok(Vec::new());
    };

    let count = count.min(set.len());
    let ranks = if is_max {
        set.len() - count..set.len()
    } else {
        0..count
    };
    let mut popped = owned(set.range(ranks));
    if is_max {
        popped.reverse();
    }

    remove(store, key, &popped)?;
    races::record_removed(store, key, popped.iter().map(|(member, _)| &member[..]));
    if !popped.is_empty() {
        let event = if is_max { "zpopmax" } else { "zpopmin" };
        store.raise_removal(SORTED_SET, event, key);
    }
    Ok(popped)
}

/// Copies members, which ends the borrow of the store.
fn owned(members: impl IntoIterator<Item = (impl Into<Vec<u8>>, f64)>) -> Vec<(Vec<u8>, f64)> {
    members
        .into_iter()
        .map(|(member, score)| (member.into(), score))
        .collect()
}

/// Fails if a change that names these members would be too large.
fn check_room(store: &Store, members: &[(Vec<u8>, f64)]) -> Result {
    let lengths = members.iter().map(|(member, _)| member.len());
    store.pending_frames.check_room_for(lengths)
}

fn remove(store: &mut Store, key: &[u8], members: &[(Vec<u8>, f64)]) -> Result {
    check_room(store, members)?;
    let names: Vec<_> = members.iter().map(|(member, _)| &member[..]).collect();
    remove_scores(store, key, &names);
    Ok(())
}

/// `ZMPOP numkeys key ... MIN|MAX [COUNT count]`.
pub(crate) fn zmpop(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let (keys, end, options) = keys_and_end(args)?;
    let count = pop_count(options)?;
    let is_max = choice(end, &[("min", false), ("max", true)]).ok_or(ErrorReply::SYNTAX)?;
    for key in keys {
        if store.part::<SortedSet>(key)?.is_some() {
            return reply(out, (key_at(key), pop_members(store, key, count, is_max)?));
        }
    }
    reply(out, NullArray)
}

/// `BZPOPMIN key ... timeout` and `BZPOPMAX`. It never blocks here: the reply is null if all keys are empty.
pub(crate) fn blocking_pop(
    store: &mut Store,
    args: Args<'_>,
    is_max: bool,
    out: &mut dyn Output,
) -> Result {
    for key in keys_before_timeout(args)? {
        store.part::<SortedSet>(key)?;
        if let Some((member, score)) = pop_members(store, key, 1, is_max)?.pop() {
            return reply(out, (key_at(key), member, score));
        }
    }
    reply(out, NullArray)
}

/// `BZMPOP timeout numkeys key ... MIN|MAX [COUNT count]`. It never blocks here, and only validates the timeout.
pub(crate) fn bzmpop(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    seconds(args[0])?;
    zmpop(store, &args[1..], out)
}
