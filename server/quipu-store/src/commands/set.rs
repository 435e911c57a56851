//! `SADD` and the other set commands.
//!
//! A removal affects only the additions that its author had seen, so a concurrent addition wins.

use std::borrow::Cow;
use std::collections::BTreeSet;

use quipu_rdb::Value;
use serde_bytes::Bytes;

use crate::keyspace::Content;
use crate::protocol::{
    Args, ErrorReply, Null, Output, Random, Result, Scan, Scanned, ToReply, at_least,
    distinct_indexes, is, optional_count, reply, zero_as_unlimited,
};
use crate::store::class::SET;
use crate::store::{Portable, Store, races};
use crate::types::set::Members;
use crate::types::{Change, as_bytes, distinct, distinct_names};

/// A set difference collects the members of a subtracted set, instead of looking up each candidate in it, if there
/// are this many times more candidates than members.
pub(crate) const COLLECT_RATIO: usize = 8;

/// Returns the members of a set, in no particular order.
fn names(set: Option<&Members>) -> Vec<Cow<'_, [u8]>> {
    set.map_or_else(Vec::new, |set| set.names().collect())
}

pub(crate) fn sadd(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let [key, members @ ..] = args else {
        return Err(ErrorReply::SYNTAX);
    };
    let set = store.part::<Members>(key)?;
    let new = members
        .iter()
        .copied()
        .filter(|member| set.is_none_or(|set| !set.contains(member)));
    let new = distinct_names(new);

    store.open_for_write(key);
    write_members(store, key, members, new.is_empty());
    races::record_added(store, key, new.iter().copied());
    if !new.is_empty() {
        store.raise(SET, "sadd", key);
    }
    reply(out, new.len())
}

pub(crate) fn srem(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let [key, members @ ..] = args else {
        return Err(ErrorReply::SYNTAX);
    };
    let set = store.part::<Members>(key)?;
    let present = members
        .iter()
        .copied()
        .filter(|member| set.is_some_and(|set| set.contains(member)));
    let present = distinct_names(present);
    if !present.is_empty() {
        remove_members(store, key, &present);
        store.raise_removal(SET, "srem", key);
    }
    reply(out, present.len())
}

pub(crate) fn smove(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let [from, to, member] = *args else {
        return Err(ErrorReply::SYNTAX);
    };
    let Some(set) = store.part::<Members>(from)? else {
        return reply(out, 0_i64);
    };
    let is_member = set.contains(member);
    store.part::<Members>(to)?;

    if is_member && from != to {
        remove_members(store, from, &[member]);
        store.raise_removal(SET, "srem", from);
        store.open_for_write(to);
        if add_members(store, to, &[member]) {
            store.raise(SET, "sadd", to);
        }
    }
    reply(out, is_member)
}

pub(crate) fn scard(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    races::record_counted(store, args[0]);
    reply(out, store.part::<Members>(args[0])?.map_or(0, Members::len))
}

pub(crate) fn sismember(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let set = store.part::<Members>(args[0])?;
    reply(out, set.is_some_and(|set| set.contains(args[1])))
}

pub(crate) fn smismember(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let set = store.part::<Members>(args[0])?;
    out.array(args.len() - 1);
    for member in &args[1..] {
        set.is_some_and(|set| set.contains(member)).write_to(out);
    }
    Ok(())
}

pub(crate) fn smembers(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let set = store.part::<Members>(args[0])?;
    out.set(set.map_or(0, Members::len));
    if let Some(set) = set {
        set.for_each_name(|member| out.bulk(member));
    }
    Ok(())
}

pub(crate) fn sscan(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let mut scan =
        Scan::parse_for_collection(store.has_small_encoding(args[0]), args, Scanned::Members)?;
    let set = store.part::<Members>(args[0])?;
    let (next, found) = match set.map(|set| (set, set.table())) {
        None => (0, Vec::new()),
        Some((set, None)) => (0, scan.all(set.names(), |name| name)),
        Some((_, Some(table))) => {
            let (next, found) = scan.page(table, table.cells(), |_, _| true)?;
            (
                next,
                found.into_iter().map(|(member, _)| member.into()).collect(),
            )
        }
    };
    reply(out, (next.to_string(), found))
}

pub(crate) fn srandmember(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let mut rng = store.rng.clone();
    let set = store.part::<Members>(args[0])?;
    if args.len() > 2 {
        return Err(ErrorReply::SYNTAX);
    }
    let entry = |index| Some((set?.nth(index)?, Null));
    Random::parse(&args[1..], "")?.write(set.map_or(0, Members::len), &mut rng, entry, out);
    store.rng = rng;
    Ok(())
}

pub(crate) fn spop(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let count = optional_count(&args[1..])?;
    let mut rng = store.rng.clone();
    let key = args[0];
    let popped: Vec<Vec<u8>> = store.part::<Members>(key)?.map_or_else(Vec::new, |set| {
        let indexes = distinct_indexes(set.len(), count.unwrap_or(1), &mut rng);
        indexes
            .into_iter()
            .filter_map(|index| set.nth(index))
            .map(Cow::into_owned)
            .collect()
    });
    store.rng = rng;
    store
        .pending_frames
        .check_room_for(popped.iter().map(Vec::len))?;

    if !popped.is_empty() {
        let members: Vec<_> = popped.iter().map(Vec::as_slice).collect();
        remove_members(store, key, &members);
        store.raise_removal(SET, "spop", key);
    }

    if count.is_some() {
        reply_with_set(&popped, out)
    } else {
        reply(out, popped.first())
    }
}

/// A union, intersection or difference of the sets under some keys. The result is sorted.
type Combine = for<'a> fn(&'a Store, &[&[u8]]) -> Result<Vec<Cow<'a, [u8]>>>;

pub(crate) fn union<'a>(store: &'a Store, keys: &[&[u8]]) -> Result<Vec<Cow<'a, [u8]>>> {
    let mut union = Vec::new();
    let mut sorted = 0;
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

pub(crate) fn intersection<'a>(store: &'a Store, keys: &[&[u8]]) -> Result<Vec<Cow<'a, [u8]>>> {
    let sets = sets_by_size(store, keys)?;
    let members = sets.iter().take(1).flat_map(|set| set.names());
    Ok(distinct(
        members.filter(|it| is_in_all(&sets[1..], it)).collect(),
    ))
}

/// Returns the sets under some keys, the smallest first. Returns none if a key is missing.
fn sets_by_size<'a>(store: &'a Store, keys: &[&[u8]]) -> Result<Vec<&'a Members>> {
    let sets = keys
        .iter()
        .map(|key| store.part::<Members>(key))
        .collect::<Result<Vec<_>, _>>()?;
    let mut sets: Vec<_> = sets.into_iter().collect::<Option<_>>().unwrap_or_default();
    sets.sort_by_cached_key(|set| set.len());
    Ok(sets)
}

fn is_in_all(sets: &[&Members], member: &[u8]) -> bool {
    sets.iter().all(|set| set.contains(member))
}

pub(crate) fn difference<'a>(store: &'a Store, keys: &[&[u8]]) -> Result<Vec<Cow<'a, [u8]>>> {
    let mut difference = names(store.part::<Members>(keys[0])?);
    let mut removed = BTreeSet::new();
    for key in &keys[1..] {
        // Each key costs time in proportion to its own size at most.
        match store.part::<Members>(key)? {
            Some(other) if other.len() < difference.len() / COLLECT_RATIO => {
                removed.extend(other.names());
            }
            Some(other) => difference.retain(|member| !other.contains(member)),
            None => {}
        }
    }
    difference.retain(|member| !removed.contains(member));
    Ok(distinct(difference))
}

#[expect(clippy::unnecessary_wraps, reason = "a command returns this")]
pub(crate) fn reply_with_set(members: &[impl ToReply], out: &mut dyn Output) -> Result {
    out.set(members.len());
    for member in members {
        member.write_to(out);
    }
    Ok(())
}

/// Replaces the content of the first key with a combination of the others, and raises `event`.
pub(crate) fn store_result(
    store: &mut Store,
    args: Args<'_>,
    combine: Combine,
    event: &'static str,
    out: &mut dyn Output,
) -> Result {
    let members: Vec<_> = combine(store, &args[1..])?
        .into_iter()
        .map(Cow::into_owned)
        .collect();
    store
        .pending_frames
        .check_room_for(members.iter().map(Vec::len))?;

    let key = args[0];
    store.clear_destination(key, !members.is_empty());
    if !members.is_empty() {
        let members: Vec<_> = members.iter().map(Vec::as_slice).collect();
        store.refresh(key);
        add_members(store, key, &members);
        store.raise(SET, event, key);
    }
    reply(out, members.len())
}

pub(crate) fn sintercard(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let count = at_least(1, args[0], "ERR numkeys should be greater than 0")?;
    let keys = args.get(1..=count);
    let keys = keys.ok_or("ERR Number of keys can't be greater than number of args")?;
    let limit = match &args[count + 1..] {
        [] => 0,
        [arg, limit] if is(arg, "limit") => at_least(0, limit, "ERR LIMIT can't be negative")?,
        _ => return Err(ErrorReply::SYNTAX),
    };

    let sets = sets_by_size(store, keys)?;
    let members = sets.iter().take(1).flat_map(|set| set.spread_names());
    let common = members.filter(|member| is_in_all(&sets[1..], member));
    reply(out, common.take(zero_as_unlimited(limit)).count())
}

/// Adds members, and returns true if any of them is new. Adding an existing member again protects it from
/// concurrent removals, but wakes no watcher.
pub(crate) fn add_members(store: &mut Store, key: &[u8], members: &[&[u8]]) -> bool {
    let set = store.get(key).and_then(Content::part::<Members>);
    let all_exist = set.is_some_and(|set| members.iter().all(|member| set.contains(member)));
    write_members(store, key, members, all_exist);
    !all_exist
}

/// Adds members. Notifies the clients that watch or track the key, unless `all_exist` says that none is new.
fn write_members(store: &mut Store, key: &[u8], members: &[&[u8]], all_exist: bool) {
    store.change_silently(&Change::Add {
        key: Bytes::new(key),
        members: as_bytes(members),
    });
    if !all_exist {
        store.notify(key);
    }
}

/// Removes members, and records that for the race detector. Raises no event.
fn remove_members(store: &mut Store, key: &[u8], members: &[&[u8]]) {
    store.change(&Change::Remove {
        key: Bytes::new(key),
        members: as_bytes(members),
    });
    races::record_removed(store, key, members);
}

impl Portable for Members {
    fn copy_to(&self, store: &mut Store, key: &[u8]) {
        let members: Vec<_> = self.names().collect();
        let members: Vec<_> = members.iter().map(Cow::as_ref).collect();
        add_members(store, key, &members);
    }

    fn write_dump(store: &mut Store, key: &[u8], value: &Value) -> Option<()> {
        let Value::Set(members) = value else {
            return None;
        };
        add_members(store, key, &members.iter().collect::<Vec<_>>());
        Some(())
    }
}
