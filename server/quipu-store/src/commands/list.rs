//! `LPUSH` and the other list commands. Their changes refer to positions, because indexes differ between sites.
//!
//! A *position* ([`ListPosition`]) identifies an element, and never changes. An *event* is a keyspace notification.
//! Blocking commands never wait here: they reply with a null if there is no element.

use std::ops::Range;

use quipu_rdb::Value;
use serde_bytes::Bytes;
use smallvec::smallvec;

use crate::collections::Element;
use crate::database::key_at;
use crate::keyspace::Content;
use crate::protocol::{
    Args, ErrorReply, Null, NullArray, OK, OptionParser, Output, Result, ToReply, at_least, choice,
    index_range, integer, keys_and_end, keys_before_timeout, optional_count, pop_count,
    popped_elements, reply, seconds, zero_as_unlimited,
};
use crate::store::class::LIST;
use crate::store::{Portable, Store, races};
use crate::types::list::position::{ListPosition, Step, author_hash};
use crate::types::list::{List, ListChange, Spans};
use crate::types::{AnyChange, Change, Few, as_bytes};

const ZERO_RANK: ErrorReply = ErrorReply::new(
    "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... \
     or use negative to start from the end of the list",
);

const fn push_event(is_head: bool) -> &'static str {
    if is_head { "lpush" } else { "rpush" }
}

const fn pop_event(is_head: bool) -> &'static str {
    if is_head { "lpop" } else { "rpop" }
}

/// A popped value, with its encoded position if it may have to be [put back](return_elements).
struct Popped {
    position: Option<Vec<u8>>,
    value: Vec<u8>,
}

impl Popped {
    fn new(element: Element<'_, Step>, keeps_position: bool) -> Self {
        let position = keeps_position
            .then(|| postcard::to_vec(&element.position()).ok())
            .flatten();
        Self {
            position,
            value: element.value().to_vec(),
        }
    }
}

impl ToReply for Popped {
    fn write_to(&self, out: &mut dyn Output) {
        match &self.position {
            Some(position) => out.element(position, &self.value),
            None => out.bulk(&self.value),
        }
    }
}

/// Undoes a pop, given its recorded reply. Each element goes back to its original position, so the list
/// regains its order no matter which pop is undone first.
///
/// Returns false and changes nothing if the reply has no positions, or if the key now has another type.
pub fn return_elements(store: &mut Store, name: &[u8], is_head: bool, reply: &[u8]) -> bool {
    let elements = popped_elements(reply).into_iter();
    let values = elements
        .filter_map(|(at, value)| Some((postcard::from_bytes(at).ok()?, Bytes::new(value))));
    let values: Vec<_> = values.collect();
    if values.is_empty() || store.part::<List>(name).is_err() {
        return false;
    }

    store.open_for_write(name);
    store.change(&part(
        name,
        ListChange::Put {
            time: store.now(),
            values,
        },
    ));
    store.raise(LIST, push_event(is_head), name);
    true
}

/// Pops up to `count` elements from an end of a list, and raises the event. Returns them in the order of popping.
/// Writes nothing to `out`, which only decides whether they carry their positions.
fn pop_elements(
    store: &mut Store,
    key: &[u8],
    is_head: bool,
    count: usize,
    out: &dyn Output,
) -> Vec<Popped> {
    let Some(list) = store.part::<List>(key).ok().flatten() else {
        return Vec::new();
    };

    let len = list.len();
    let count = count.min(len);
    let range = if is_head { 0..count } else { len - count..len };
    let keeps = out.keeps_positions();
    let mut popped: Vec<_> = list
        .elements(range.start)
        .take(count)
        .map(|it| Popped::new(it, keeps))
        .collect();
    if !is_head {
        popped.reverse();
    }

    if count > 0 {
        let removed = span_of(list, range).into_iter().collect();
        cut_and_record(store, key, removed);
        store.raise_removal(LIST, pop_event(is_head), key);
    }
    popped
}

/// Pops the element at an end of a list, and raises the event. Returns the result of `read` for the element.
fn pop_element<T>(
    store: &mut Store,
    key: &[u8],
    is_head: bool,
    read: impl FnOnce(Element<'_, Step>) -> T,
) -> Result<Option<T>> {
    let popped = remove_end(store, key, is_head, read)?;
    if popped.is_some() {
        store.raise_removal(LIST, pop_event(is_head), key);
    }
    Ok(popped)
}

/// Removes the element at an end of a list without an event, and returns the result of `read` for it.
fn remove_end<T>(
    store: &mut Store,
    key: &[u8],
    is_head: bool,
    read: impl FnOnce(Element<'_, Step>) -> T,
) -> Result<Option<T>> {
    let Some(element) = store
        .part::<List>(key)?
        .and_then(|list| list.end_element(is_head))
    else {
        return Ok(None);
    };
    let position = element.position();
    let result = read(element);
    cut_and_record(store, key, smallvec![(position, None)]);
    Ok(Some(result))
}

/// Returns the first and the last position of a range of indexes, as an item of [`Spans`]. Returns `None` if the
/// range is empty.
fn span_of(list: &List, range: Range<usize>) -> Option<(ListPosition, Option<ListPosition>)> {
    let first = list.position(range.clone().next()?)?;
    let end = if range.len() > 1 {
        list.position(range.end - 1)
    } else {
        None
    };
    Some((first, end))
}

/// Parses `LEFT` or `RIGHT`. Returns true for `LEFT`, the head.
fn parse_is_head(arg: &[u8]) -> Result<bool> {
    choice(arg, &[("left", true), ("right", false)]).ok_or(ErrorReply::SYNTAX)
}

/// `LPUSH` and `RPUSH`, and `LPUSHX` and `RPUSHX`, which need an existing list.
pub(crate) fn push(
    store: &mut Store,
    args: Args<'_>,
    is_head: bool,
    only_existing: bool,
    out: &mut dyn Output,
) -> Result {
    let key = args[0];
    let len = store.part::<List>(key)?.map_or(0, List::len);
    if len == 0 && only_existing {
        return reply(out, len);
    }

    let values = &args[1..];
    store.open_for_write(key);
    if is_head && values.len() > 1 {
        let reversed: Vec<_> = values.iter().rev().copied().collect();
        push_elements(store, key, is_head, &reversed);
    } else {
        push_elements(store, key, is_head, values);
    }
    races::record_pushed(store, key);
    store.raise(LIST, push_event(is_head), key);
    reply(out, len + values.len())
}

/// `LPOP` and `RPOP`.
pub(crate) fn pop(
    store: &mut Store,
    args: Args<'_>,
    is_head: bool,
    out: &mut dyn Output,
) -> Result {
    if args.len() > 2 {
        let command = if is_head { "lpop" } else { "rpop" };
        return Err(ErrorReply::wrong_arity(command));
    }

    let key = args[0];
    match optional_count(&args[1..])? {
        None if out.keeps_positions() => {
            let popped = pop_element(store, key, is_head, |it| Popped::new(it, true))?;
            reply(out, popped)
        }
        // The value goes straight to the output, without a copy.
        None => match pop_element(store, key, is_head, |it| out.bulk(it.value()))? {
            Some(()) => Ok(()),
            None => reply(out, Null),
        },
        Some(_) if store.part::<List>(key)?.is_none() => reply(out, NullArray),
        Some(count) => {
            let popped = pop_elements(store, key, is_head, count, out);
            reply(out, popped)
        }
    }
}

pub(crate) fn llen(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    races::record_counted(store, args[0]);
    reply(out, store.part::<List>(args[0])?.map_or(0, List::len))
}

pub(crate) fn lrange(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let start = integer(args[1])?;
    let stop = integer(args[2])?;
    let Some(list) = store.part::<List>(args[0])? else {
        return reply(out, Vec::<Null>::new());
    };

    let range = index_range(list.len(), start, stop);
    out.array(range.len());
    list.elements(range.start)
        .visit_values(range.len(), |value| out.bulk(value));
    Ok(())
}

pub(crate) fn lindex(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let Some(list) = store.part::<List>(args[0])? else {
        return reply(out, Null);
    };
    let index = integer(args[1])?;
    reply(
        out,
        list.range(index_range(list.len(), index, index)).next(),
    )
}

pub(crate) fn lset(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let [key, index, value] = *args else {
        return Err(ErrorReply::SYNTAX);
    };
    let list = store.part::<List>(key)?.ok_or(ErrorReply::NO_SUCH_KEY)?;
    let index = integer(index)?;
    let position = index_range(list.len(), index, index)
        .next()
        .and_then(|index| list.position(index));
    let position = position.ok_or("ERR index out of range")?;

    store.refresh(key);
    put_element(store, key, position, value);
    store.raise(LIST, "lset", key);
    reply(out, OK)
}

/// `LINSERT key BEFORE|AFTER pivot element`.
pub(crate) fn linsert(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let [key, side, pivot, value] = *args else {
        return Err(ErrorReply::SYNTAX);
    };
    let is_after = choice(side, &[("after", true), ("before", false)]).ok_or(ErrorReply::SYNTAX)?;
    let Some(list) = store.part::<List>(key)? else {
        return reply(out, 0_i64);
    };
    let Some(found) = list.range(0..usize::MAX).position(|other| other == pivot) else {
        return reply(out, -1_i64);
    };

    let index = found + usize::from(is_after);
    let left = index.checked_sub(1).and_then(|left| list.position(left));
    let neighbours = left.and_then(|left| Some((left, list.position(index)?)));

    store.refresh(key);
    if let Some((left, right)) = neighbours {
        let (author, number) = next_step(store);
        let position = ListPosition::between(&left, &right, author, number);
        put_element(store, key, position, value);
    } else {
        push_elements(store, key, !is_after, &[value]);
    }
    store.raise(LIST, "linsert", key);
    llen(store, args, out)
}

/// `LREM key count element`: removes the first `count` matching elements. A negative count removes from the
/// tail, and 0 removes all matches.
pub(crate) fn lrem(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let [key, count, value] = *args else {
        return Err(ErrorReply::SYNTAX);
    };
    let count = integer(count)?;
    let max = zero_as_unlimited(usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX));

    let list = store.part::<List>(key)?;
    let mut found = list.map_or_else(Few::new, |list| {
        list.search(value, count < 0, usize::MAX)
            .take(max)
            .collect()
    });

    found.len().write_to(out);
    if !found.is_empty() {
        if count < 0 {
            // The search ran from the tail.
            found.reverse();
        }
        cut_and_record(store, key, merge_adjacent(found));
        store.raise_removal(LIST, "lrem", key);
    }
    Ok(())
}

/// Returns the position ranges that cover some elements, which are sorted by index. Neighbours share a range.
fn merge_adjacent(elements: Few<(usize, ListPosition)>) -> Spans {
    let mut ranges = Spans::new();
    let mut next = 0;
    for (index, position) in elements {
        match ranges.last_mut() {
            Some((_, last)) if index == next => *last = Some(position),
            _ => ranges.push((position, None)),
        }
        next = index + 1;
    }
    ranges
}

pub(crate) fn ltrim(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let start = integer(args[1])?;
    let stop = integer(args[2])?;
    if let Some(list) = store.part::<List>(args[0])? {
        let len = list.len();
        let kept = index_range(len, start, stop);
        let removed = [0..kept.start, kept.end..len].into_iter();
        let removed = removed.filter_map(|range| span_of(list, range)).collect();
        cut_elements(store, args[0], removed);
        store.raise_removal(LIST, "ltrim", args[0]);
    }
    reply(out, OK)
}

/// `LMOVE source destination LEFT|RIGHT LEFT|RIGHT`.
pub(crate) fn lmove(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    move_element(
        store,
        args,
        (parse_is_head(args[2])?, parse_is_head(args[3])?),
        out,
    )
}

pub(crate) fn rpoplpush(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    move_element(store, args, (false, true), out)
}

/// Moves an element from an end of a list to an end of another one.
fn move_element(
    store: &mut Store,
    args: Args<'_>,
    (from_head, to_head): (bool, bool),
    out: &mut dyn Output,
) -> Result {
    let from = args[0];
    let to = args[1];
    if store.part::<List>(from)?.is_none() {
        return reply(out, Null);
    }
    store.part::<List>(to)?;

    // Rotating a list of one element empties it for a moment, but the list must keep its expiry.
    store.open_for_write(to);
    let popped = remove_end(store, from, from_head, |it| it.value().to_vec())?;
    if let Some(value) = &popped {
        push_elements(store, to, to_head, &[value]);
        // Redis reports the destination first.
        store.raise(LIST, push_event(to_head), to);
        store.raise_removal(LIST, pop_event(from_head), from);
    }
    reply(out, popped)
}

/// `LMPOP numkeys key ... LEFT|RIGHT [COUNT count]`.
pub(crate) fn lmpop(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let (keys, end, options) = keys_and_end(args)?;
    let is_head = parse_is_head(end)?;
    let count = pop_count(options)?;
    for key in keys {
        if store.part::<List>(key)?.is_some() {
            let popped = pop_elements(store, key, is_head, count, out);
            return reply(out, (key_at(key), popped));
        }
    }
    reply(out, NullArray)
}

/// `LPOS key element [RANK rank] [COUNT count] [MAXLEN length]`: replies with the indexes of a value.
pub(crate) fn lpos(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let mut rank = 1;
    let mut count = None;
    let mut max = 0;
    let mut options = OptionParser(&args[2..]);
    while options.has_more() {
        if let Some(number) = options.value("rank") {
            rank = integer(number)?;
            if rank == 0 {
                return Err(ZERO_RANK);
            }
        } else if let Some(number) = options.value("count") {
            count = Some(at_least(0, number, "ERR COUNT can't be negative")?);
        } else {
            let number = options.value("maxlen").ok_or(ErrorReply::SYNTAX)?;
            max = at_least(0, number, "ERR MAXLEN can't be negative")?;
        }
    }

    let skipped = usize::try_from(rank.unsigned_abs() - 1).unwrap_or(usize::MAX);
    let found: Vec<usize> = store.part::<List>(args[0])?.map_or_else(Vec::new, |list| {
        let found = list
            .search(args[1], rank < 0, zero_as_unlimited(max))
            .map(|(index, _)| index);
        found
            .skip(skipped)
            .take(count.map_or(1, zero_as_unlimited))
            .collect()
    });

    if count.is_some() {
        reply(out, found)
    } else {
        reply(out, found.first())
    }
}

/// `BLPOP key ... timeout` and `BRPOP`.
pub(crate) fn blocking_pop(
    store: &mut Store,
    args: Args<'_>,
    is_head: bool,
    out: &mut dyn Output,
) -> Result {
    let keeps = out.keeps_positions();
    for key in keys_before_timeout(args)? {
        if let Some(value) = pop_element(store, key, is_head, |it| Popped::new(it, keeps))? {
            return reply(out, (key_at(key), value));
        }
    }
    reply(out, NullArray)
}

/// `BLMOVE source destination LEFT|RIGHT LEFT|RIGHT timeout`.
pub(crate) fn blmove(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let ends = (parse_is_head(args[2])?, parse_is_head(args[3])?);
    seconds(args[4])?;
    move_element(store, args, ends, out)
}

/// `BRPOPLPUSH source destination timeout`.
pub(crate) fn brpoplpush(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    seconds(args[2])?;
    move_element(store, args, (false, true), out)
}

/// `BLMPOP timeout numkeys key ... LEFT|RIGHT [COUNT count]`.
pub(crate) fn blmpop(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    seconds(args[0])?;
    lmpop(store, &args[1..], out)
}

/// Adds elements at an end of a list, without an event. `values` are in list order, also for the head.
pub(crate) fn push_elements(store: &mut Store, key: &[u8], is_head: bool, values: &[&[u8]]) {
    let end = store
        .keys
        .content(key)
        .and_then(Content::part::<List>)
        .and_then(|list| list.end_step(is_head));
    let (author, number) = next_step(store);
    let Step { time, .. } = Step::beyond(end, is_head, store.now().cast_signed(), author, number);
    let values = as_bytes(values);
    store.change(&part(
        key,
        ListChange::Push {
            is_head,
            time,
            values,
        },
    ));
}

fn put_element(store: &mut Store, key: &[u8], at: ListPosition, value: &[u8]) {
    let put = ListChange::Put {
        time: store.now(),
        values: vec![(at, Bytes::new(value))],
    };
    store.change(&part(key, put));
}

/// Removes the elements in ranges of positions. Without any range, only notifies the clients that watch or track
/// the key.
fn cut_elements(store: &mut Store, key: &[u8], ranges: Spans) {
    if ranges.is_empty() {
        store.notify(key);
    } else {
        store.change(&part(key, ListChange::Cut(ranges)));
    }
}

/// Removes the elements between positions, and records the removal of the first for the race detector. For
/// commands whose reply reveals that they removed these elements.
fn cut_and_record(store: &mut Store, key: &[u8], ranges: Spans) {
    let first = ranges.first().map(|(first, _)| first.clone());
    cut_elements(store, key, ranges);
    races::record_removed(store, key, first);
}

/// Returns the `author` and the `number` for a new [`Step`]: this incarnation's hash, and the lowest number that its
/// next change can have.
fn next_step(store: &Store) -> (u32, i64) {
    (
        author_hash(store.id()),
        (store.last_number() + 1).cast_signed(),
    )
}

fn part<'a>(key: &'a [u8], change: ListChange<'a>) -> Change<'a> {
    Change::Part {
        key: Bytes::new(key),
        change: AnyChange::List(change),
    }
}

impl Portable for List {
    fn copy_to(&self, store: &mut Store, key: &[u8]) {
        let values: Vec<_> = self.range(0..usize::MAX).collect();
        push_elements(store, key, false, &values);
    }

    fn write_dump(store: &mut Store, key: &[u8], value: &Value) -> Option<()> {
        let Value::List(elements) = value else {
            return None;
        };
        push_elements(store, key, false, &elements.iter().collect::<Vec<_>>());
        Some(())
    }
}
