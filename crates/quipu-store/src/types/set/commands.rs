//! Sets. A removal affects only the additions that its author had seen, so a concurrent addition wins.

use std::collections::BTreeSet;

use super::Members;
use super::writes::{add_members, remove_members};
use crate::protocol::{
    Arguments, Failure, Output, Random, Result, Scan, Scanned, bulk_or_null, distinct_indexes, integer,
    integer_of, is, positive,
};
use crate::store::Store;

/// The factor by which a set must be smaller for a difference to collect its members instead of searching in it.
pub(crate) const SMALLER: usize = 8;

/// Sorts members and removes duplicates.
fn distinct(mut members: Vec<&[u8]>) -> Vec<&[u8]> {
    members.sort_unstable();
    members.dedup();
    members
}

/// Returns the members of a set, in no particular order.
fn names(set: Option<&Members>) -> Vec<&[u8]> {
    set.map_or_else(Vec::new, |set| set.names().collect())
}

pub(crate) fn sadd(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let (key, members) = (args[0], &args[1..]);
    let set = store.part::<Members>(key)?;
    let new = members.iter().copied().filter(|member| set.is_none_or(|set| !set.contains(member)));
    let new = distinct(new.collect()).len();
    store.refresh(key);
    add_members(store, key, members);
    integer_of(new, out);
    Ok(())
}

pub(crate) fn srem(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let (key, members) = (args[0], &args[1..]);
    let set = store.part::<Members>(key)?;
    let there = members.iter().copied().filter(|member| set.is_some_and(|set| set.contains(member)));
    let there = distinct(there.collect());
    if !there.is_empty() {
        remove_members(store, key, &there);
    }
    integer_of(there.len(), out);
    Ok(())
}

pub(crate) fn smove(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let [from, to, member] = [args[0], args[1], args[2]];
    let Some(set) = store.part::<Members>(from)? else {
        out.integer(0);
        return Ok(());
    };
    let is_there = set.contains(member);
    store.part::<Members>(to)?;
    if is_there && from != to {
        remove_members(store, from, &[member]);
        store.refresh(to);
        add_members(store, to, &[member]);
    }
    out.integer(i64::from(is_there));
    Ok(())
}

pub(crate) fn scard(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    integer_of(store.part::<Members>(args[0])?.map_or(0, Members::len), out);
    Ok(())
}

pub(crate) fn sismember(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let is_there = store.part::<Members>(args[0])?.is_some_and(|set| set.contains(args[1]));
    out.integer(i64::from(is_there));
    Ok(())
}

pub(crate) fn smismember(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let set = store.part::<Members>(args[0])?;
    out.array(args.len() - 1);
    for member in &args[1..] {
        out.integer(i64::from(set.is_some_and(|set| set.contains(member))));
    }
    Ok(())
}

pub(crate) fn smembers(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let set = store.part::<Members>(args[0])?;
    out.set(set.map_or(0, Members::len));
    set.into_iter().flat_map(Members::names).for_each(|member| out.bulk(member));
    Ok(())
}

pub(crate) fn sscan(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let scan = Scan::of_parts(store.has_small_encoding(args[0]), args, Scanned::Members)?;
    let set = store.part::<Members>(args[0])?;
    let (next, found) = match set.map(|set| (set, set.table())) {
        None => (0, Vec::new()),
        Some((set, None)) => (0, scan.all(set.names(), |name| name)),
        Some((_, Some(table))) => {
            let (next, found) = scan.page(table, table.cells(), |_, _| true);
            (next, found.into_iter().map(|(member, _)| member).collect())
        }
    };
    out.array(2);
    out.bulk(next.to_string().as_bytes());
    out.array(found.len());
    for member in found {
        out.bulk(member);
    }
    Ok(())
}

pub(crate) fn srandmember(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let mut rng = store.rng.clone();
    let set = store.part::<Members>(args[0])?;
    if args.len() > 2 {
        return Err(Failure::SYNTAX);
    }
    let entry = |index| Some((set?.nth(index)?, ()));
    Random::parse(&args[1..], "")?.reply(set.map_or(0, Members::len), &mut rng, entry, |(), _| {}, out);
    store.rng = rng;
    Ok(())
}

pub(crate) fn spop(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let count = match &args[1..] {
        [] => None,
        [count] => Some(usize::try_from(positive(count)?).unwrap_or(usize::MAX)),
        _ => return Err(Failure::SYNTAX),
    };
    let mut rng = store.rng.clone();
    let key = args[0];
    let taken: Vec<Vec<u8>> = store.part::<Members>(key)?.map_or_else(Vec::new, |set| {
        let indexes = distinct_indexes(set.len(), count.unwrap_or(1), &mut rng);
        indexes.into_iter().filter_map(|index| set.nth(index)).map(<[u8]>::to_vec).collect()
    });
    store.rng = rng;
    if !taken.is_empty() {
        remove_members(store, key, &taken.iter().map(Vec::as_slice).collect::<Vec<_>>());
    }
    if count.is_some() {
        out.set(taken.len());
        for member in &taken {
            out.bulk(member);
        }
    } else {
        bulk_or_null(taken.first().map(Vec::as_slice), out);
    }
    Ok(())
}

/// Combines sets. The result is sorted.
type Combine = for<'a> fn(&'a Store, &[&[u8]]) -> Result<Vec<&'a [u8]>>;

fn union<'a>(store: &'a Store, keys: &[&[u8]]) -> Result<Vec<&'a [u8]>> {
    let (mut union, mut sorted) = (Vec::new(), 0);
    for key in keys {
        union.append(&mut names(store.part::<Members>(key)?));
        // Removing duplicates whenever the length has doubled bounds the memory if the sets overlap.
        if union.len() > 2 * sorted {
            union = distinct(union);
            sorted = union.len();
        }
    }
    Ok(distinct(union))
}

fn intersection<'a>(store: &'a Store, keys: &[&[u8]]) -> Result<Vec<&'a [u8]>> {
    Ok(distinct(common(store, keys)?.collect()))
}

/// Returns the members that all sets have. Each is searched when the iterator reaches it.
fn common<'a>(store: &'a Store, keys: &[&[u8]]) -> Result<impl Iterator<Item = &'a [u8]> + use<'a>> {
    let sets = keys.iter().map(|key| store.part::<Members>(key)).collect::<Result<Vec<_>, _>>()?;
    let sets: Vec<_> = sets.into_iter().collect::<Option<_>>().unwrap_or_default();
    let smallest = sets.iter().copied().min_by_key(|set| set.len());
    let members = smallest.into_iter().flat_map(Members::names);
    Ok(members.filter(move |member| sets.iter().all(|set| set.contains(member))))
}

fn difference<'a>(store: &'a Store, keys: &[&[u8]]) -> Result<Vec<&'a [u8]>> {
    let (mut difference, mut removed) = (names(store.part::<Members>(keys[0])?), BTreeSet::new());
    for key in &keys[1..] {
        // Each key costs time in proportion to its own size at most.
        match store.part::<Members>(key)? {
            Some(other) if other.len() < difference.len() / SMALLER => removed.extend(other.names()),
            Some(other) => difference.retain(|member| !other.contains(member)),
            None => {}
        }
    }
    difference.retain(|member| !removed.contains(member));
    Ok(distinct(difference))
}

fn answer(store: &Store, keys: Arguments<'_>, combine: Combine, out: &mut dyn Output) -> Result {
    let members = combine(store, keys)?;
    out.set(members.len());
    for member in &members {
        out.bulk(member);
    }
    Ok(())
}

fn keep(store: &mut Store, args: Arguments<'_>, combine: Combine, out: &mut dyn Output) -> Result {
    let members: Vec<_> = combine(store, &args[1..])?.into_iter().map(<[u8]>::to_vec).collect();
    if store.keys.table().find(args[0]).is_some() {
        store.clear(args[0]);
    }
    if !members.is_empty() {
        store.refresh(args[0]);
        add_members(store, args[0], &members.iter().map(Vec::as_slice).collect::<Vec<_>>());
    }
    integer_of(members.len(), out);
    Ok(())
}

pub(crate) fn sunion(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    answer(store, args, union, out)
}

pub(crate) fn sinter(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    answer(store, args, intersection, out)
}

pub(crate) fn sdiff(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    answer(store, args, difference, out)
}

pub(crate) fn sunionstore(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    keep(store, args, union, out)
}

pub(crate) fn sinterstore(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    keep(store, args, intersection, out)
}

pub(crate) fn sdiffstore(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    keep(store, args, difference, out)
}

pub(crate) fn sintercard(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let count =
        integer(args[0]).ok().and_then(|count| usize::try_from(count).ok()).filter(|count| *count > 0);
    let count = count.ok_or(Failure::new("ERR numkeys should be greater than 0"))?;
    let keys = args.get(1..=count);
    let keys = keys.ok_or(Failure::new("ERR Number of keys can't be greater than number of args"))?;
    let limit = match &args[count + 1..] {
        [] => 0,
        [arg, limit] if is(arg, "limit") => {
            let limit = integer(limit).ok().and_then(|limit| usize::try_from(limit).ok());
            limit.ok_or(Failure::new("ERR LIMIT can't be negative"))?
        }
        _ => return Err(Failure::SYNTAX),
    };
    integer_of(common(store, keys)?.take(if limit == 0 { usize::MAX } else { limit }).count(), out);
    Ok(())
}
