//! `lin-kv`: nodes with registers that are not linearizable, and unusual ones that are.

use std::collections::BTreeMap;

use quipu_harness::history::{LatencyDistribution, NemesisKind, Workload};
use quipu_node::nodes::BuiltIn;
use quipu_node::{Answer, Cx, ErrorKind, Event, KvRequest, Reply, Request, Value};

use crate::verdicts::case::{Case, assert_verdicts};
use crate::verdicts::node::{map_replies, map_requests, node};

const WRONG: &str = "not linearizable";

#[test]
#[ignore = "slow: many seeds"]
fn nodes_get_their_verdicts() {
    assert_verdicts(
        Workload::LinKv,
        &[wrong(), right()].into_iter().flatten().collect::<Vec<_>>(),
    );
}

type Registers = BTreeMap<Value, Value>;

/// Keeps registers in the node's own memory.
fn serve_locally(registers: &mut Registers, cx: &mut Cx<'_>, event: Event) {
    let Event::Request {
        from,
        request: Request::Kv(request),
    } = event
    else {
        return;
    };

    let reply = match request {
        KvRequest::Read { key } => registers
            .get(&key)
            .cloned()
            .map(|value| Reply::Kv(Answer::Value(value))),
        KvRequest::Write { key, value } => {
            registers.insert(key, value);
            Some(Reply::Kv(Answer::Written))
        }
        KvRequest::CompareAndSwap { key, from, to, .. } => registers.get_mut(&key).map(|value| {
            if *value != from {
                return Reply::error(ErrorKind::PreconditionFailed, "another value");
            }
            *value = to;
            Reply::Kv(Answer::Swapped)
        }),
        KvRequest::Timestamp => None,
    };

    cx.reply(
        from,
        reply.unwrap_or_else(|| Reply::error(ErrorKind::KeyDoesNotExist, "absent")),
    );
}

/// Refuses every third compare-and-swap with `error`, and does not execute it.
fn refusing(
    (registers, swaps): &mut (Registers, u32),
    cx: &mut Cx<'_>,
    event: Event,
    error: ErrorKind,
) {
    if let Event::Request {
        from,
        request: Request::Kv(KvRequest::CompareAndSwap { .. }),
    } = &event
    {
        *swaps += 1;
        if swaps.is_multiple_of(3) {
            return cx.reply(from.clone(), Reply::error(error, "refused"));
        }
    }

    serve_locally(registers, cx, event);
}

/// Changes a request to a register.
fn kv(request: Request, change: impl FnOnce(KvRequest) -> KvRequest) -> Request {
    match request {
        Request::Kv(request) => Request::Kv(change(request)),
        other => other,
    }
}

fn is_error(reply: &Reply, wanted: ErrorKind) -> bool {
    matches!(reply, Reply::Error { kind, .. } if *kind == wanted)
}

fn wrong() -> Vec<Case> {
    vec![
        Case::wrong("keeps its registers to itself", WRONG, node(serve_locally))
            .because("had kept its data to itself"),
        Case::wrong(
            "reads old states of a store",
            WRONG,
            map_replies(BuiltIn::StaleKv, |(), _, reply| Some(reply)),
        ),
        Case::wrong(
            "forgets its registers when it is killed",
            WRONG,
            node(serve_locally),
        )
        .with(|options| {
            options.node_count = 1;
            options.nemesis = vec![NemesisKind::Kill];
            options.nemesis_interval = 1.0;
            options.time_limit = 30;
        }),
        Case::wrong(
            "swaps whatever is there",
            WRONG,
            map_requests(BuiltIn::LinKv, |(), _, request| {
                kv(request, |request| match request {
                    KvRequest::CompareAndSwap { key, to, .. } => {
                        KvRequest::Write { key, value: to }
                    }
                    other => other,
                })
            }),
        ),
        Case::wrong(
            "acknowledges swaps that failed",
            WRONG,
            map_replies(BuiltIn::LinKv, |(), _, reply| {
                let failed = is_error(&reply, ErrorKind::PreconditionFailed);
                Some(if failed {
                    Reply::Kv(Answer::Swapped)
                } else {
                    reply
                })
            }),
        ),
        Case::wrong(
            "reports every third swap as failed",
            WRONG,
            map_replies(BuiltIn::LinKv, |count: &mut u32, _, reply| {
                *count += u32::from(reply == Reply::Kv(Answer::Swapped));
                let is_denied = reply == Reply::Kv(Answer::Swapped) && count.is_multiple_of(3);
                let denial = || Reply::error(ErrorKind::PreconditionFailed, "another value");
                Some(if is_denied { denial() } else { reply })
            }),
        ),
        Case::wrong(
            "repeats the value that it read before",
            WRONG,
            map_replies(
                BuiltIn::LinKv,
                |last: &mut Option<Reply>, _, reply| match &reply {
                    Reply::Kv(Answer::Value(_)) => last.replace(reply.clone()).or(Some(reply)),
                    _ => Some(reply),
                },
            ),
        ),
        Case::wrong(
            "takes 0 for an absent value",
            WRONG,
            map_replies(BuiltIn::LinKv, |(), _, reply| {
                let is_zero = reply == Reply::Kv(Answer::Value(0_i64.into()));
                Some(if is_zero {
                    Reply::error(ErrorKind::KeyDoesNotExist, "absent")
                } else {
                    reply
                })
            }),
        ),
        Case::wrong_if_strict(
            "refuses every third swap without comparing",
            "although the value matched",
            node(|state, cx, event| refusing(state, cx, event, ErrorKind::PreconditionFailed)),
        )
        .with(|options| options.node_count = 1),
        Case::wrong("never answers", "never succeeded", node(|(), _, _| {})),
    ]
}

fn right() -> Vec<Case> {
    vec![
        Case::right(
            "keeps its registers to itself, but is alone",
            node(serve_locally),
        )
        .with(|options| options.node_count = 1),
        Case::right(
            "is too busy for every third swap, and says so",
            node(|state, cx, event| refusing(state, cx, event, ErrorKind::Abort)),
        )
        .with(|options| options.node_count = 1),
        Case::right(
            "serves many clients that compete",
            map_replies(BuiltIn::LinKv, |(), _, reply| Some(reply)),
        )
        .with(|options| {
            options.concurrency = 12;
            options.rate = 500.0;
            options.time_limit = 2;
            options.latency_dist = LatencyDistribution::Exponential;
        }),
        Case::right(
            "stores its registers under other names",
            map_requests(BuiltIn::LinKv, |(), _, request| {
                kv(request, |request| match request {
                    KvRequest::Read { key } => KvRequest::Read {
                        key: Value::text(key.to_string()),
                    },
                    KvRequest::Write { key, value } => KvRequest::Write {
                        key: Value::text(key.to_string()),
                        value,
                    },
                    KvRequest::CompareAndSwap {
                        key,
                        from,
                        to,
                        create_if_not_exists,
                    } => {
                        let key = Value::text(key.to_string());
                        KvRequest::CompareAndSwap {
                            key,
                            from,
                            to,
                            create_if_not_exists,
                        }
                    }
                    KvRequest::Timestamp => request,
                })
            }),
        )
        .with(|options| {
            options.nemesis = vec![
                NemesisKind::Partition,
                NemesisKind::Kill,
                NemesisKind::Pause,
            ];
            options.nemesis_interval = 1.0;
            options.loss = 0.05;
        }),
    ]
}
