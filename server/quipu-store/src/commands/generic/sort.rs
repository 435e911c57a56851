//! `SORT`: sorts the elements of a list, set or sorted set by their own values, or by the values of other keys.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::ops::Range;

use crate::commands::list::push_elements;
use crate::database::{Database, RESERVED};
use crate::keyspace::Content;
use crate::protocol::{
    Args, ErrorReply, OptionParser, Output, Result, ToReply, float, integer, is, reply,
};
use crate::store::Store;
use crate::store::class::LIST;
use crate::types::string::value::MAX_STRING_LEN;
use crate::types::{ENTRY, Kind, List, Members, SortedSet};

/// Maximum number of bytes that `SORT` copies from other keys: once for the weights of `BY`, and once for the result of
/// `GET` with `STORE`. Patterns can name one key many times, so the size of the data does not bound the copies.
const MAX_COPIED_BYTES: usize = MAX_STRING_LEN;

const TOO_LARGE: ErrorReply = ErrorReply::new(
    "ERR Insufficient memory, the values that SORT looks up exceed proto-max-bulk-len",
);

/// The options of `SORT`.
struct Sort<'a> {
    /// The database of the keys that patterns name.
    database: Database,
    /// The `BY` pattern, which names the key that each element is sorted by.
    by: Option<&'a [u8]>,
    /// The `GET` patterns, which name the keys whose values replace each element in the result.
    gets: Vec<&'a [u8]>,
    /// The offset and the count of `LIMIT`. A negative count means all.
    limit: (i64, i64),
    is_descending: bool,
    is_alphabetic: bool,
    /// The key after `STORE`.
    target: Option<&'a [u8]>,
}

impl<'a> Sort<'a> {
    fn parse(database: Database, args: Args<'a>, can_store: bool) -> Result<Self> {
        let mut sort = Self {
            database,
            by: None,
            gets: Vec::new(),
            limit: (0, -1),
            is_descending: false,
            is_alphabetic: false,
            target: None,
        };
        let mut options = OptionParser(args);
        while options.has_more() {
            match () {
                () if options.flag("asc") => sort.is_descending = false,
                () if options.flag("desc") => sort.is_descending = true,
                () if options.flag("alpha") => sort.is_alphabetic = true,
                () if let Some([offset, count]) = options.values("limit", 2) => {
                    sort.limit = (integer(offset)?, integer(count)?);
                }
                () if let Some(pattern) = options.value("by") => sort.by = Some(pattern),
                () if let Some(pattern) = options.value("get") => sort.gets.push(pattern),
                () if can_store && let Some(key) = options.value("store") => {
                    sort.target = Some(key);
                }
                () => return Err(ErrorReply::SYNTAX),
            }
        }
        Ok(sort)
    }

    /// Returns the elements of `key` in the requested order, within the limit.
    fn select<'b>(&self, store: &'b Store, key: &[u8]) -> Result<Vec<Cow<'b, [u8]>>> {
        // A pattern without `*` disables sorting.
        let by = self.by.filter(|pattern| pattern.contains(&b'*'));
        let keeps_order = self.by.is_some() && by.is_none();
        let from = usize::try_from(self.limit.0).unwrap_or(0);
        let count = usize::try_from(self.limit.1).unwrap_or(usize::MAX);
        let Some(content) = store.get(key) else {
            return Ok(Vec::new());
        };

        if keeps_order && content.kind() != Some(Kind::Set) {
            let mut elements = elements(content, |len| {
                let [from, until] = [from, from.saturating_add(count)].map(|index| index.min(len));
                if self.is_descending {
                    len - until..len - from
                } else {
                    from..until
                }
            })?;
            if self.is_descending {
                elements.reverse();
            }
            return Ok(elements);
        }

        let elements = self.sorted(store, elements(content, |len| 0..len)?, by)?;
        Ok(elements.into_iter().skip(from).take(count).collect())
    }

    /// Sorts elements by their own values, or by the values of the keys that the `BY` pattern names.
    fn sorted<'b>(
        &self,
        store: &'b Store,
        elements: Vec<Cow<'b, [u8]>>,
        by: Option<&[u8]>,
    ) -> Result<Vec<Cow<'b, [u8]>>> {
        // A set has no order to keep, so a `BY` pattern without `*` sorts it alphabetically.
        let is_alphabetic = self.is_alphabetic || self.by.is_some() && by.is_none();
        let mut weighed = Vec::with_capacity(elements.len());
        let mut copied = 0;
        for element in elements {
            let value = match by {
                Some(pattern) => look_up(store, self.database, pattern, &element),
                None => Some(element.clone()),
            };
            let weight = if is_alphabetic {
                if let Some(Cow::Owned(copy)) = &value {
                    copied += copy.len();
                }
                if copied > MAX_COPIED_BYTES {
                    return Err(TOO_LARGE);
                }
                Weight::Text(value)
            } else {
                Weight::Number(value.map_or(Ok(0.0), |value| parse_weight(&value))?)
            };
            weighed.push((weight, element));
        }

        weighed.sort_by(|one, other| {
            let order = one.0.partial_cmp(&other.0).unwrap_or(Ordering::Equal);
            let order = if is_alphabetic {
                order
            } else {
                order.then_with(|| one.1.cmp(&other.1))
            };
            if self.is_descending {
                order.reverse()
            } else {
                order
            }
        });
        Ok(weighed.into_iter().map(|(_, element)| element).collect())
    }

    /// Returns the values of the result: each element, or the value of each `GET` pattern for it. A value is looked
    /// up only when the iterator reaches it.
    fn result_values<'b>(
        &self,
        store: &'b Store,
        elements: &'b [Cow<'_, [u8]>],
    ) -> impl Iterator<Item = Option<Cow<'b, [u8]>>> {
        elements.iter().flat_map(move |element| {
            let own = self
                .gets
                .is_empty()
                .then_some(Some(Cow::Borrowed(&element[..])));
            own.into_iter().chain(
                self.gets
                    .iter()
                    .map(move |pattern| look_up(store, self.database, pattern, element)),
            )
        })
    }

    /// Sorts the elements of `key`, and writes the result as the reply.
    fn write_reply(&self, store: &Store, key: &[u8], out: &mut dyn Output) -> Result {
        let elements = self.select(store, key)?;
        out.array(elements.len().saturating_mul(self.gets.len().max(1)));
        for part in self.result_values(store, &elements) {
            if out.is_full() {
                break;
            }
            part.write_to(out);
        }
        Ok(())
    }
}

/// Returns the elements of a key. For a list or a sorted set, `indexes` maps its length to the range to return.
fn elements(
    content: Content<'_>,
    indexes: impl Fn(usize) -> Range<usize>,
) -> Result<Vec<Cow<'_, [u8]>>> {
    match content.kind() {
        Some(Kind::Set) => Ok(content
            .part()
            .into_iter()
            .flat_map(Members::names)
            .collect()),
        Some(Kind::SortedSet) => {
            let members = content
                .part()
                .into_iter()
                .flat_map(|set: &SortedSet| set.range(indexes(set.len())));
            Ok(members.map(|(member, _)| member.into()).collect())
        }
        Some(Kind::List) => Ok(content
            .part()
            .into_iter()
            .flat_map(|list: &List| list.range(indexes(list.len())))
            .map(Cow::Borrowed)
            .collect()),
        _ => Err(ErrorReply::WRONG_TYPE),
    }
}

/// A value by which elements are compared.
#[derive(PartialEq, PartialOrd)]
enum Weight<'a> {
    Text(Option<Cow<'a, [u8]>>),
    Number(f64),
}

/// Parses a value as a numeric weight. An empty value is 0.
fn parse_weight(text: &[u8]) -> Result<f64> {
    let number = if text.is_empty() {
        Some(0.0)
    } else {
        float(text.trim_ascii_start())
    };
    number.ok_or(ErrorReply::new(
        "ERR One or more scores can't be converted into double",
    ))
}

/// Returns the value that a pattern names for an element. The element replaces the `*` in the name of a key,
/// `->` comes before a field of a hash, and `#` stands for the element itself.
fn look_up<'a>(
    store: &'a Store,
    database: Database,
    pattern: &[u8],
    element: &[u8],
) -> Option<Cow<'a, [u8]>> {
    if pattern == b"#" {
        return Some(Cow::Owned(element.to_vec()));
    }
    let (key, field) = key_for_element(pattern, element)?;
    let key = database.name_of(&key);
    match field {
        None => store.string(&key).ok()?,
        Some(field) => store.field(&key, field).ok()??.to_bytes(),
    }
}

/// Returns the key that a pattern names for an element, and the field if it names one. Returns `None` if the
/// pattern has no `*`, or if the key would be reserved.
pub(crate) fn key_for_element<'a>(
    pattern: &'a [u8],
    element: &[u8],
) -> Option<(Vec<u8>, Option<&'a [u8]>)> {
    let star = pattern.iter().position(|byte| *byte == b'*')?;
    let after = &pattern[star + 1..];
    let arrow = after
        .windows(2)
        .position(|bytes| bytes == b"->")
        .filter(|at| at + 2 < after.len());
    let field = arrow.map(|at| &after[at + 2..]);
    let key = [
        &pattern[..star],
        element,
        &after[..arrow.unwrap_or(after.len())],
    ]
    .concat();
    (!key.starts_with(RESERVED)).then_some((key, field))
}

/// Returns the `BY` and `GET` patterns of a call that contain `*`, and the elements to which it may apply them. Together
/// they name the other keys that the call may read. Both are empty if there is no such pattern, or if the call is invalid.
pub(crate) fn patterns_and_elements<'a>(
    store: &Store,
    database: Database,
    args: Args<'a>,
) -> (Vec<&'a [u8]>, Vec<Vec<u8>>) {
    let Ok(sort) = Sort::parse(database, &args[1..], true) else {
        return Default::default();
    };

    let patterns: Vec<_> = sort
        .by
        .into_iter()
        .chain(sort.gets.iter().copied())
        .filter(|text| text.contains(&b'*'))
        .collect();
    if patterns.is_empty() {
        return Default::default();
    }

    // The selection is known in advance unless it depends on weights in other keys.
    let key = database.name_of(args[0]);
    let has_weights = sort.by.is_some_and(|pattern| pattern.contains(&b'*'));
    let elements = match store.get(&key) {
        Some(content) if has_weights => elements(content, |len| 0..len),
        _ => sort.select(store, &key),
    };
    let elements = elements.unwrap_or_default();
    (
        patterns,
        elements.into_iter().map(Cow::into_owned).collect(),
    )
}

/// Returns the index in `args` of the key after the last `STORE`.
pub(crate) fn destination_index(args: &[&[u8]]) -> Option<usize> {
    let mut at = 1;
    let mut target = None;
    while let Some(option) = args.get(at) {
        let value_count = match () {
            () if is(option, "limit") => 2,
            () if is(option, "by") || is(option, "get") => 1,
            () if is(option, "store") => {
                target = Some(at + 1).filter(|at| *at < args.len());
                1
            }
            () => 0,
        };
        at += 1 + value_count;
    }
    target
}

/// `SORT`. With `STORE`, replaces the destination with a list of the result, and replies with its length.
pub(crate) fn sort(
    store: &mut Store,
    database: Database,
    args: Args<'_>,
    out: &mut dyn Output,
) -> Result {
    let sort = Sort::parse(database, &args[1..], true)?;
    let Some(target) = sort.target else {
        return sort.write_reply(store, args[0], out);
    };

    let elements = sort.select(store, args[0])?;
    if !sort.gets.is_empty() {
        // Check the size of the result before copying it.
        let mut sizes = sort
            .result_values(store, &elements)
            .map(|part| ENTRY + part.map_or(0, |part| part.len()));
        sizes
            .try_fold(MAX_COPIED_BYTES, usize::checked_sub)
            .ok_or(TOO_LARGE)?;
    }

    let values: Vec<_> = sort
        .result_values(store, &elements)
        .map(|part| part.unwrap_or_default().into_owned())
        .collect();
    store
        .pending_frames
        .check_room_for(values.iter().map(Vec::len))?;

    if values.is_empty() {
        store.clear_destination(target, false);
    } else {
        let values: Vec<_> = values.iter().map(Vec::as_slice).collect();
        store.clear_destination(target, true);
        store.refresh(target);
        push_elements(store, target, false, &values);
        store.raise(LIST, "sortstore", target);
    }
    reply(out, values.len())
}

pub(crate) fn sort_ro(
    store: &mut Store,
    database: Database,
    args: Args<'_>,
    out: &mut dyn Output,
) -> Result {
    Sort::parse(database, &args[1..], false)?.write_reply(store, args[0], out)
}
