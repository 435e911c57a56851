//! `text`: texts that edit at the wrong position, lose characters, or send wrong replies.

use std::sync::Arc;

use quipu_harness::history::{Options, Workload};
use quipu_node::{ErrorKind, Reply, Request, Value};

use crate::verdicts::case::{Case, assert_verdicts};
use crate::verdicts::central::central;
use crate::verdicts::store::{
    Store, replicated, replicated_lazily, under_faults, unreplicated, with_kills,
};

const WRONG_POSITION: &str = "an edit was applied at the wrong position";
const WRONG_DELETION: &str = "a deletion removed the wrong characters";

#[test]
#[ignore = "slow: many seeds"]
fn nodes_get_their_verdicts() {
    let cases = [
        wrong_positions(),
        wrong_insertions(),
        wrong_deletions(),
        rejections(),
        right(),
    ];
    assert_verdicts(
        Workload::Text,
        &cases.into_iter().flatten().collect::<Vec<_>>(),
    );
}

/// A correct text. The *name* of a character is its id and its key in the store. It sorts between the names of the
/// character's neighbours, so the store keeps the characters in order.
fn text(store: &mut Store, request: &Request) -> Reply {
    let names: Vec<Arc<str>> = store.live.keys().cloned().collect();
    let char = |name: &Arc<str>| {
        store.live[name]
            .as_text()
            .and_then(|text| text.chars().next())
    };

    match request {
        Request::Insert { position, text } => {
            let Some((before, after)) = names.split_at_checked(index(*position)) else {
                return beyond_the_end();
            };
            let before = before.last();
            let after = after.first();
            let reply = Reply::Inserted {
                after: before.and_then(char),
                before: after.and_then(char),
            };
            insert(store, before, text, after);
            reply
        }
        Request::Delete { position, length } => {
            let Some(deleted) = names.get(index(*position)..index(position + length)) else {
                return beyond_the_end();
            };
            let text: String = deleted.iter().filter_map(char).collect();
            store.remove_names(deleted);
            Reply::Deleted(text.into())
        }
        Request::Read => Reply::Text(shown(store).into()),
        other => Reply::not_served(other),
    }
}

/// The whole text.
fn shown(store: &Store) -> String {
    store.live.values().filter_map(Value::as_text).collect()
}

fn index(position: u64) -> usize {
    usize::try_from(position).unwrap_or(usize::MAX)
}

fn beyond_the_end() -> Reply {
    Reply::error(
        ErrorKind::PreconditionFailed,
        "the text ends before that place",
    )
}

/// Inserts each character of `text` between two names. A name is a position: a list of numbers of 16 hex digits each.
fn insert(store: &mut Store, before: Option<&Arc<str>>, text: &str, after: Option<&Arc<str>>) {
    let numbers = |name: &Arc<str>| -> Vec<u64> {
        let digits = name
            .as_bytes()
            .chunks(16)
            .filter_map(|digits| std::str::from_utf8(digits).ok());
        digits
            .filter_map(|digits| u64::from_str_radix(digits, 16).ok())
            .collect()
    };

    let mut before = before.map(numbers).unwrap_or_default();
    let after = after.map(numbers);
    for char in text.chars() {
        before = between(&before, after.as_deref(), store.new_number());
        let digits: Vec<String> = before
            .iter()
            .map(|number| format!("{number:016x}"))
            .collect();
        store.put(digits.concat().into(), Value::text(char.to_string()));
    }
}

/// A position between two others. It ends with a unique number, so that no other node creates the same one.
fn between(before: &[u64], mut after: Option<&[u64]>, own: u64) -> Vec<u64> {
    let mut position = Vec::new();
    loop {
        let low = before.get(position.len()).copied().unwrap_or(0);
        let high = after.map_or(u64::MAX, |after| after[position.len()]);
        if high - low > 1 {
            position.extend([low + (high - low) / 2, own]);
            return position;
        }

        position.push(low);
        // Below a smaller number, `after` no longer bounds the following ones.
        if high != low {
            after = None;
        }
    }
}

/// The request with another position.
fn with_position(request: &Request, to: impl Fn(u64) -> u64) -> Request {
    match request {
        Request::Insert { position, text } => Request::Insert {
            position: to(*position),
            text: Arc::clone(text),
        },
        Request::Delete { position, length } => Request::Delete {
            position: to(*position),
            length: *length,
        },
        other => other.clone(),
    }
}

fn wrong_positions() -> Vec<Case> {
    vec![
        Case::wrong(
            "always appends",
            WRONG_POSITION,
            replicated(|store, request| match request {
                Request::Insert { .. } => {
                    let end = store.live.len() as u64;
                    text(store, &with_position(request, |_| end))
                }
                _ => text(store, request),
            }),
        ),
        Case::wrong(
            "counts positions from 1",
            WRONG_POSITION,
            replicated(|store, request| {
                text(
                    store,
                    &with_position(request, |position| position.saturating_sub(1)),
                )
            }),
        ),
        // Most characters in this workload take three bytes.
        Case::wrong(
            "counts positions in bytes",
            WRONG_POSITION,
            replicated(|store, request| {
                text(store, &with_position(request, |position| position / 3))
            }),
        ),
        Case::wrong(
            "counts positions in units of UTF-16",
            WRONG_POSITION,
            replicated(|store, request| {
                let shown = shown(store);
                let units = |position: u64| {
                    let ends = shown.chars().scan(0, |end, char| {
                        *end += char.len_utf16() as u64;
                        Some(*end)
                    });
                    ends.take_while(|end| *end <= position).count() as u64
                };
                text(store, &with_position(request, units))
            }),
        ),
    ]
}

fn rejections() -> Vec<Case> {
    vec![
        Case::wrong(
            "refuses some insertions as beyond the end",
            "serves too few requests",
            replicated(|store, request| match request {
                Request::Insert { text, .. }
                    if text.chars().all(|char| (char as u32).is_multiple_of(4)) =>
                {
                    beyond_the_end()
                }
                _ => text(store, request),
            }),
        )
        .with(available),
    ]
}

fn wrong_insertions() -> Vec<Case> {
    vec![
        Case::wrong(
            "keeps the first character of an insertion",
            "an acknowledged character is lost",
            replicated(|store, request| match request {
                Request::Insert {
                    position,
                    text: inserted,
                } => {
                    let first: String = inserted.chars().take(1).collect();
                    text(
                        store,
                        &Request::Insert {
                            position: *position,
                            text: first.into(),
                        },
                    )
                }
                _ => text(store, request),
            }),
        ),
        Case::wrong(
            "says that everything stands at the end",
            "names the wrong neighbours",
            replicated(|store, request| match text(store, request) {
                Reply::Inserted { after, .. } => Reply::Inserted {
                    after,
                    before: None,
                },
                reply => reply,
            }),
        ),
        Case::wrong(
            "inserts backwards",
            "two characters appear in different orders",
            replicated(|store, request| match request {
                Request::Insert {
                    position,
                    text: inserted,
                } => {
                    let backwards: String = inserted.chars().rev().collect();
                    text(
                        store,
                        &Request::Insert {
                            position: *position,
                            text: backwards.into(),
                        },
                    )
                }
                _ => text(store, request),
            }),
        ),
        Case::wrong(
            "keeps everything to itself",
            "final reads differ",
            unreplicated(text),
        ),
        Case::wrong(
            "forgets what it has acknowledged when it is killed",
            "an acknowledged character is lost",
            replicated_lazily(text),
        )
        .with(with_kills),
    ]
}

fn wrong_deletions() -> Vec<Case> {
    vec![
        Case::wrong(
            "deletes nothing",
            WRONG_DELETION,
            replicated(|store, request| match request {
                Request::Delete { .. } => Reply::Deleted("".into()),
                _ => text(store, request),
            }),
        ),
        Case::wrong(
            "deletes from the beginning",
            WRONG_POSITION,
            replicated(|store, request| match request {
                Request::Delete { .. } => text(store, &with_position(request, |_| 0)),
                _ => text(store, request),
            }),
        ),
        Case::wrong(
            "deletes one character at a time",
            WRONG_DELETION,
            replicated(|store, request| match request {
                Request::Delete { position, length } => text(
                    store,
                    &Request::Delete {
                        position: *position,
                        length: 1.min(*length),
                    },
                ),
                _ => text(store, request),
            }),
        ),
        Case::wrong(
            "deletes a range, with all that others insert into it at the same time",
            "an acknowledged character is lost",
            replicated(|store, request| {
                if let Request::Delete { position, length } = request
                    && *length > 1
                {
                    let range: Vec<_> = store
                        .live
                        .keys()
                        .skip(index(*position))
                        .take(index(*length))
                        .collect();
                    if let [first, .., last] = &range[..] {
                        let mark = format!("{first} {last}");
                        store.tombstones.insert(mark.into());
                    }
                }

                let reply = text(store, request);

                let ranges = store
                    .tombstones
                    .iter()
                    .filter_map(|mark| mark.split_once(' '));
                let ranges: Vec<(String, String)> = ranges
                    .map(|(first, last)| (first.into(), last.into()))
                    .collect();
                store.live.retain(|name, _| {
                    !ranges
                        .iter()
                        .any(|(first, last)| **first <= **name && **name <= **last)
                });
                reply
            }),
        ),
        Case::wrong(
            "deletes other characters than it says",
            "a deleted character came back",
            replicated(|store, request| match request {
                Request::Delete { position, length } if position >= length => {
                    let asked: String = shown(store)
                        .chars()
                        .skip(index(*position))
                        .take(index(*length))
                        .collect();
                    match text(store, &with_position(request, |position| position - length)) {
                        Reply::Deleted(_) => Reply::Deleted(asked.into()),
                        reply => reply,
                    }
                }
                _ => text(store, request),
            }),
        ),
    ]
}

/// Requires that each node serves nearly all edits, except those beyond the end of its text.
fn available(options: &mut Options) {
    options.node_availability = Some(0.95);
}

fn right() -> Vec<Case> {
    vec![
        Case::right(
            "gives each character a position between two others",
            replicated(text),
        )
        .with(available),
        Case::right("lets the first node do all the work", central(text)).with(under_faults),
    ]
}
