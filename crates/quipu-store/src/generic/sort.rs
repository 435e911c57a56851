//! `SORT`: the elements of a list, set or sorted set, by themselves or by the values of other keys.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::ops::Range;

use crate::database::{Database, RESERVED};
use crate::keyspace::Content;
use crate::protocol::{
    Args, ErrorReply, OptionParser, Output, Result, ToReply, float, integer, is, reply,
};
use crate::store::Store;
use crate::store::class::LIST;
use crate::types::list::commands::{push_elements, require_format};
use crate::types::string::value::MAX_STRING_LEN;
use crate::types::{ENTRY, Kind, List, Members, SortedSet};

/// Maximum bytes that `SORT` copies from other keys. Patterns can repeat a key, so the size of the data is not a bound.
const MAX_COPIED_BYTES: usize = MAX_STRING_LEN;

const TOO_LARGE: ErrorReply = ErrorReply::new(
    "ERR Insufficient memory, the values that SORT looks up exceed proto-max-bulk-len",
);

/// The options of `SORT`.
struct Sort<'a> {
    /// The database of the keys that patterns name.
    database: Database,
    /// The pattern of the keys with the values by which elements are compared.
    by: Option<&'a [u8]>,
    /// The patterns of the keys with the values of the reply.
    gets: Vec<&'a [u8]>,
    limit: (i64, i64),
    is_descending: bool,
    is_alphabetic: bool,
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

    /// Returns the selected elements in their order.
    fn run<'b>(&self, store: &'b Store, key: &[u8]) -> Result<Vec<&'b [u8]>> {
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
        elements: Vec<&'b [u8]>,
        by: Option<&[u8]>,
    ) -> Result<Vec<&'b [u8]>> {
        let is_alphabetic = self.is_alphabetic || self.by.is_some() && by.is_none();
        let mut weighed = Vec::with_capacity(elements.len());
        let mut copied = 0;
        for element in elements {
            let value = by.map_or(Some(Cow::Borrowed(element)), |pattern| {
                find(store, self.database, pattern, element)
            });
            let weight = if is_alphabetic {
                if let Some(Cow::Owned(copy)) = &value {
                    copied += copy.len();
                }
                if copied > MAX_COPIED_BYTES {
                    return Err(TOO_LARGE);
                }
                Weight::Text(value)
            } else {
                Weight::Number(value.map_or(Ok(0.0), |value| number(&value))?)
            };
            weighed.push((weight, element));
        }

        weighed.sort_by(|one, other| {
            let order = one.0.partial_cmp(&other.0).unwrap_or(Ordering::Equal);
            let order = if is_alphabetic {
                order
            } else {
                order.then_with(|| one.1.cmp(other.1))
            };
            if self.is_descending {
                order.reverse()
            } else {
                order
            }
        });
        Ok(weighed.into_iter().map(|(_, element)| element).collect())
    }

    /// Returns the parts of the result. Each is looked up when the iterator reaches it.
    fn parts<'b>(
        &self,
        store: &'b Store,
        elements: &[&'b [u8]],
    ) -> impl Iterator<Item = Option<Cow<'b, [u8]>>> {
        elements.iter().flat_map(move |element| {
            let own = self
                .gets
                .is_empty()
                .then_some(Some(Cow::Borrowed(*element)));
            own.into_iter().chain(
                self.gets
                    .iter()
                    .map(move |pattern| find(store, self.database, pattern, element)),
            )
        })
    }

    fn write(&self, store: &Store, key: &[u8], out: &mut dyn Output) -> Result {
        let elements = self.run(store, key)?;
        out.array(elements.len().saturating_mul(self.gets.len().max(1)));
        for part in self.parts(store, &elements) {
            if out.is_full() {
                break;
            }
            part.write_to(out);
        }
        Ok(())
    }
}

/// Returns the elements of a key. `indexes` selects some of a list or a sorted set, by its length.
fn elements(content: Content<'_>, indexes: impl Fn(usize) -> Range<usize>) -> Result<Vec<&[u8]>> {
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
            Ok(members.map(|(member, _)| member).collect())
        }
        Some(Kind::List) => Ok(content
            .part()
            .into_iter()
            .flat_map(|list: &List| list.range(indexes(list.len())))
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

fn number(text: &[u8]) -> Result<f64> {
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
fn find<'a>(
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

/// Returns the key that a pattern names for an element, and the field if it names one.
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

/// Returns the patterns of a call that name keys, and the elements for which it may look these up.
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
        .chain(sort.gets)
        .filter(|text| text.contains(&b'*'))
        .collect();
    if patterns.is_empty() {
        return Default::default();
    }

    let content = store.get(&database.name_of(args[0]));
    let elements = content
        .and_then(|content| elements(content, |len| 0..len).ok())
        .unwrap_or_default();
    (patterns, elements.into_iter().map(<[u8]>::to_vec).collect())
}

/// Returns the position of the key after the last `STORE`.
pub(crate) fn target(args: &[&[u8]]) -> Option<usize> {
    let mut at = 1;
    let mut target = None;
    while let Some(option) = args.get(at) {
        let used = match () {
            () if is(option, "limit") => 2,
            () if is(option, "by") || is(option, "get") => 1,
            () if is(option, "store") => {
                target = Some(at + 1).filter(|at| *at < args.len());
                1
            }
            () => 0,
        };
        at += 1 + used;
    }
    target
}

pub(crate) fn sort(
    store: &mut Store,
    database: Database,
    args: Args<'_>,
    out: &mut dyn Output,
) -> Result {
    let sort = Sort::parse(database, &args[1..], true)?;
    let Some(target) = sort.target else {
        return sort.write(store, args[0], out);
    };

    let elements = sort.run(store, args[0])?;
    if !sort.gets.is_empty() {
        let mut sizes = sort
            .parts(store, &elements)
            .map(|part| ENTRY + part.map_or(0, |part| part.len()));
        sizes
            .try_fold(MAX_COPIED_BYTES, usize::checked_sub)
            .ok_or(TOO_LARGE)?;
    }

    let values: Vec<_> = sort
        .parts(store, &elements)
        .map(|part| part.unwrap_or_default().into_owned())
        .collect();

    if values.is_empty() {
        store.clear_destination(target, false);
    } else {
        require_format(store)?;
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
    Sort::parse(database, &args[1..], false)?.write(store, args[0], out)
}
