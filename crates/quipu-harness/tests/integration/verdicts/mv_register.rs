//! `mv-register`: registers that replace too much or too little, or send wrong replies.

use std::sync::Arc;

use quipu_harness::history::Workload;
use quipu_node::{ChangeKind, Reply, Request, Value};

use crate::verdicts::case::{Case, assert_verdicts};
use crate::verdicts::central::central;
use crate::verdicts::store::{
    Store, change_reply, high_latency, replicated, replicated_lazily, under_faults, unreplicated,
    with_kills,
};

const LOST: &str = "an acknowledged write is lost";
const INCOMPLETE: &str = "a removal or replacement was incomplete";

#[test]
#[ignore = "slow: many seeds"]
fn nodes_get_their_verdicts() {
    assert_verdicts(
        Workload::MvRegister,
        &[wrong_replacements(), wrong_values(), right()]
            .into_iter()
            .flatten()
            .collect::<Vec<_>>(),
    );
}

/// A correct register. Each write creates an entry of the [`Store`] with a unique *name*. The context of a read is the
/// list of the names that it showed.
fn register(store: &mut Store, request: &Request) -> Reply {
    match request {
        Request::Write { value, context } => {
            let mut replaced = store.names_where(|_| true);
            if let Some(context) = context {
                let read = names(context);
                replaced.retain(|name| read.contains(name));
            }

            store.remove_names(&replaced);
            change_reply(ChangeKind::Write, &[store.create(value.clone())], &replaced)
        }
        Request::Read => {
            let context = store
                .live
                .keys()
                .map(|name| Value::Text(Arc::clone(name)))
                .collect();
            Reply::Siblings {
                values: store.live.values().cloned().collect(),
                context: Value::List(context),
            }
        }
        other => Reply::not_served(other),
    }
}

fn names(context: &Value) -> Vec<Arc<str>> {
    let Value::List(names) = context else {
        return Vec::new();
    };
    names
        .iter()
        .filter_map(Value::as_text)
        .map(Arc::from)
        .collect()
}

/// Serves a request as if a write had another context.
fn write_over(store: &mut Store, request: &Request, context: Option<Value>) -> Reply {
    match request {
        Request::Write { value, .. } => register(
            store,
            &Request::Write {
                value: value.clone(),
                context,
            },
        ),
        _ => register(store, request),
    }
}

fn wrong_replacements() -> Vec<Case> {
    vec![
        Case::wrong(
            "replaces nothing if there is no context",
            INCOMPLETE,
            replicated(|store, request| match request {
                Request::Write { context: None, .. } => {
                    write_over(store, request, Some(Value::Null))
                }
                _ => register(store, request),
            }),
        ),
        Case::wrong(
            "claims to replace what nobody has written yet",
            "cannot have been present",
            replicated(|store, request| match (request, register(store, request)) {
                (Request::Write { context: None, .. }, Reply::Changed(mut change)) => {
                    let next = store.new_name();
                    change.removed = change.removed.iter().cloned().chain([next]).collect();
                    Reply::Changed(change)
                }
                (_, reply) => reply,
            }),
        ),
        Case::wrong(
            "replaces what the client has not read",
            LOST,
            replicated(|store, request| write_over(store, request, None)),
        ),
        Case::wrong(
            "keeps what the client has read",
            INCOMPLETE,
            replicated(|store, request| match request {
                Request::Write {
                    context: Some(_), ..
                } => write_over(store, request, Some(Value::Null)),
                _ => register(store, request),
            }),
        ),
        Case::wrong(
            "shows one of several values",
            LOST,
            replicated(|store, request| match register(store, request) {
                Reply::Siblings { values, context } => Reply::Siblings {
                    values: values.iter().max().cloned().into_iter().collect(),
                    context,
                },
                reply => reply,
            }),
        ),
    ]
}

fn wrong_values() -> Vec<Case> {
    vec![
        Case::wrong(
            "stores nothing",
            "does not name the new change",
            replicated(|store, request| match request {
                Request::Write { .. } => change_reply(ChangeKind::Write, &[], &[]),
                _ => register(store, request),
            }),
        ),
        Case::wrong(
            "numbers the writes of a node, so that each replaces those before it at the same node",
            LOST,
            replicated(|store, request| match request {
                Request::Write {
                    value,
                    context: Some(context),
                } => {
                    let read = names(context);
                    let own = format!("{}.", store.me);
                    let mut replaced = store.names_where(|_| true);
                    replaced.retain(|name| read.contains(name) || name.starts_with(&own));
                    store.remove_names(&replaced);
                    change_reply(ChangeKind::Write, &[store.create(value.clone())], &replaced)
                }
                _ => register(store, request),
            }),
        ),
        Case::wrong(
            "keeps two values side by side, not more",
            LOST,
            replicated(|store, request| {
                let reply = register(store, request);
                let surplus = store.live.len().saturating_sub(2);
                let oldest: Vec<_> = store.live.keys().take(surplus).cloned().collect();
                store.remove_names(&oldest);
                reply
            }),
        )
        .with(high_latency),
        Case::wrong(
            "gives an empty context with several values",
            INCOMPLETE,
            replicated(|store, request| match register(store, request) {
                Reply::Siblings { values, .. } if values.len() > 1 => Reply::Siblings {
                    values,
                    context: Value::List([].into()),
                },
                reply => reply,
            }),
        )
        .with(high_latency),
        Case::wrong(
            "keeps everything to itself",
            "final reads differ",
            unreplicated(register),
        ),
        Case::wrong(
            "forgets what it has acknowledged when it is killed",
            LOST,
            replicated_lazily(register),
        )
        .with(with_kills),
    ]
}

fn right() -> Vec<Case> {
    vec![
        Case::right("has a list as its context", replicated(register)),
        Case::right("lets the first node do all the work", central(register)).with(under_faults),
    ]
}
