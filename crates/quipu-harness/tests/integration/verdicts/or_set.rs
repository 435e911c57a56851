//! `or-set`: sets that lose, keep or invent elements, or send wrong replies.
//!
//! Each add has a unique id, its *name*. A reply lists the names that it has created and removed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use quipu_harness::history::Workload;
use quipu_node::nodes::BuiltIn;
use quipu_node::{ChangeKind, Cx, ErrorKind, Reply, Request, Value};

use crate::verdicts::case::{Case, assert_verdicts};
use crate::verdicts::central::central;
use crate::verdicts::node::map_requests_and_replies;
use crate::verdicts::store::{
    Store, change_reply, high_latency, replicated, replicated_lazily, single_node, under_faults,
    unreplicated, with_kills,
};

const UNNAMED: &str = "does not name the new change";
const LOST: &str = "an acknowledged add is lost";
const INCOMPLETE: &str = "a removal or replacement was incomplete";

#[test]
#[ignore = "slow: many seeds"]
fn nodes_get_their_verdicts() {
    let cases = [
        wrong_adds(),
        wrong_removes(),
        wrong_merges(),
        wrong_reads(),
        right(),
    ];
    assert_verdicts(
        Workload::OrSet,
        &cases.into_iter().flatten().collect::<Vec<_>>(),
    );
}

/// A correct set. An add replaces the known adds of the element, and a remove removes them.
fn set(store: &mut Store, request: &Request) -> Reply {
    match request {
        Request::AddElement(element) => {
            let replaced = store.remove(|entry| entry == element);
            change_reply(ChangeKind::Add, &[store.create(element.clone())], &replaced)
        }
        Request::RemoveElement(element) => change_reply(
            ChangeKind::Remove,
            &[],
            &store.remove(|entry| entry == element),
        ),
        Request::Read => Reply::Elements(elements(store).into()),
        other => Reply::not_served(other),
    }
}

fn elements(store: &Store) -> Vec<Value> {
    let mut elements: Vec<Value> = store.live.values().cloned().collect();
    elements.sort();
    elements.dedup();
    elements
}

fn has(store: &Store, element: &Value) -> bool {
    store.live.values().any(|entry| entry == element)
}

fn wrong_adds() -> Vec<Case> {
    vec![
        Case::wrong(
            "makes nothing new for an element that is there",
            UNNAMED,
            replicated(|store, request| match request {
                Request::AddElement(element) if has(store, element) => {
                    change_reply(ChangeKind::Add, &[], &[])
                }
                _ => set(store, request),
            }),
        ),
        Case::wrong(
            "names an old add instead of a new one",
            "two changes have the same name",
            replicated(|store, request| match request {
                Request::AddElement(element) if has(store, element) => change_reply(
                    ChangeKind::Add,
                    &store.names_where(|entry| entry == element)[..1],
                    &[],
                ),
                _ => set(store, request),
            }),
        ),
        Case::wrong(
            "makes up a name for an add that it does not keep",
            INCOMPLETE,
            replicated(|store, request| match request {
                Request::AddElement(element) if has(store, element) => {
                    change_reply(ChangeKind::Add, &[store.new_name()], &[])
                }
                _ => set(store, request),
            }),
        ),
        Case::wrong(
            "stores nothing",
            UNNAMED,
            replicated(|store, request| match request {
                Request::AddElement(_) => change_reply(ChangeKind::Add, &[], &[]),
                _ => set(store, request),
            }),
        ),
    ]
}

fn wrong_removes() -> Vec<Case> {
    vec![
        Case::wrong(
            "removes nothing, and says so",
            INCOMPLETE,
            replicated(|store, request| match request {
                Request::RemoveElement(_) => change_reply(ChangeKind::Remove, &[], &[]),
                _ => set(store, request),
            }),
        ),
        Case::wrong(
            "removes nothing, and says otherwise",
            "a removed element came back",
            replicated(|store, request| match request {
                Request::RemoveElement(element) => change_reply(
                    ChangeKind::Remove,
                    &[],
                    &store.names_where(|entry| entry == element),
                ),
                _ => set(store, request),
            }),
        ),
        Case::wrong(
            "removes what it refuses to remove",
            LOST,
            replicated(|store, request| match request {
                Request::RemoveElement(element) => {
                    store.remove(|entry| entry == element);
                    Reply::error(ErrorKind::Abort, "not now")
                }
                _ => set(store, request),
            }),
        ),
        Case::wrong(
            "never takes a removed element back",
            LOST,
            replicated(|store, request| match request {
                Request::RemoveElement(element) => {
                    store.tombstones.insert(removal_mark(element).into());
                    set(store, request)
                }
                Request::Read => {
                    let stays =
                        |element: &Value| !store.tombstones.contains(&*removal_mark(element));
                    Reply::Elements(elements(store).into_iter().filter(stays).collect())
                }
                _ => set(store, request),
            }),
        ),
    ]
}

/// The tombstone of a whole element, which is stored among those of names.
fn removal_mark(element: &Value) -> String {
    format!("never {element}")
}

/// A set in which the last change of an element wins, according to a clock that counts changes.
fn last_change_wins(store: &mut Store, request: &Request) -> Reply {
    let now = Value::from((store.live.len() + store.tombstones.len()) as u64);
    let is_of = |entry: &Value, element: &Value| entry.get("element") == Some(element);

    match request {
        Request::AddElement(element) => {
            let replaced = store.remove(|entry| is_of(entry, element));
            let added = store.create(Value::map([("element", element.clone()), ("at", now)]));
            change_reply(ChangeKind::Add, &[added], &replaced)
        }
        Request::RemoveElement(element) => {
            store.tombstones.insert(format!("{element} {now}").into());
            change_reply(
                ChangeKind::Remove,
                &[],
                &store.remove(|entry| is_of(entry, element)),
            )
        }
        Request::Read => {
            let removals = store.tombstones.iter().filter_map(|mark| {
                let (element, at) = mark.split_once(' ')?;
                Some((element.to_owned(), at.parse::<i128>().ok()?))
            });

            let mut removed: BTreeMap<String, i128> = BTreeMap::new();
            for (element, at) in removals {
                let last = removed.entry(element).or_default();
                *last = at.max(*last);
            }

            let stays = |entry: &&Value| {
                let at = entry.get("at").and_then(Value::as_int);
                at >= entry
                    .get("element")
                    .and_then(|element| removed.get(&element.to_string()))
                    .copied()
            };
            let shown: BTreeSet<Value> = store
                .live
                .values()
                .filter(stays)
                .filter_map(|entry| entry.get("element"))
                .cloned()
                .collect();
            Reply::Elements(shown.into_iter().collect())
        }
        other => Reply::not_served(other),
    }
}

fn wrong_merges() -> Vec<Case> {
    vec![
        Case::wrong(
            "lets the last change of an element win",
            LOST,
            replicated(last_change_wins),
        )
        .with(high_latency),
        Case::wrong(
            "removes an element at its own node only",
            "a removed element came back",
            replicated(|store, request| match request {
                Request::RemoveElement(element) => {
                    let removed = store.names_where(|entry| entry == element);
                    for name in &removed {
                        store.live.remove(name);
                    }
                    change_reply(ChangeKind::Remove, &[], &removed)
                }
                _ => set(store, request),
            }),
        ),
        Case::unknown(
            "leaves a remove of each element without an answer, and never shows the element again",
            "inconclusive",
            map_requests_and_replies(BuiltIn::OrSet, record_removed, hide_removed),
        )
        .with(single_node),
    ]
}

/// The elements whose removes have not been answered yet, and the hidden elements.
type Removed = (VecDeque<Value>, BTreeSet<Value>);

fn record_removed((asked, _): &mut Removed, _: &Cx<'_>, request: Request) -> Request {
    if let Request::RemoveElement(element) = &request {
        asked.push_back(element.clone());
    }
    request
}

fn hide_removed((asked, hidden): &mut Removed, _: &Cx<'_>, reply: Reply) -> Option<Reply> {
    match &reply {
        Reply::Changed(change) if change.kind == ChangeKind::Remove => {
            let is_first = asked
                .pop_front()
                .is_some_and(|element| hidden.insert(element));
            (!is_first).then_some(reply)
        }
        Reply::Elements(elements) => Some(Reply::Elements(
            elements
                .iter()
                .filter(|element| !hidden.contains(element))
                .cloned()
                .collect(),
        )),
        _ => Some(reply),
    }
}

fn wrong_reads() -> Vec<Case> {
    vec![
        Case::wrong(
            "keeps everything to itself",
            "final reads differ",
            unreplicated(set),
        ),
        Case::wrong(
            "forgets what it has acknowledged when it is killed",
            "a read does not match its own node's acknowledged changes",
            replicated_lazily(set),
        )
        .with(|options| {
            with_kills(options);
            options.strict = true;
        }),
        Case::wrong(
            "shows every element twice",
            "an element is shown twice, or was never added",
            replicated(|store, request| match request {
                Request::Read => {
                    Reply::Elements([elements(store), elements(store)].concat().into())
                }
                _ => set(store, request),
            }),
        ),
    ]
}

fn right() -> Vec<Case> {
    vec![
        Case::right("keeps what was removed by name", replicated(set)),
        Case::right("lets the first node do all the work", central(set)).with(under_faults),
        Case::right(
            "keeps the adds of an element side by side, and refuses to remove what is not there",
            replicated(|store, request| match request {
                Request::AddElement(element) => {
                    change_reply(ChangeKind::Add, &[store.create(element.clone())], &[])
                }
                Request::RemoveElement(element) if !has(store, element) => {
                    Reply::error(ErrorKind::PreconditionFailed, "there is no such element")
                }
                _ => set(store, request),
            }),
        ),
    ]
}
