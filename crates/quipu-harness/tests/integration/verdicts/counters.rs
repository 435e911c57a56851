//! `g-counter` and `pn-counter`: nodes that lose, repeat or invent adds, and nodes with an unknown verdict.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_harness::history::{NemesisKind, Options, Workload};
use quipu_node::nodes::BuiltIn;
use quipu_node::{
    Cx, ErrorKind, Event, NodeId, PeerMessage, Reply, Request, Service, Time, Timer, Value,
};

use crate::verdicts::case::{Case, assert_verdicts};
use crate::verdicts::log::{every_peer, last_peer, nobody, replicate, sum};
use crate::verdicts::node::{map_replies, map_requests, node, with_service};

/// The kind of failure with positive and negative adds, where losing some looks like repeating others.
const LOST_OR_REPEATED: &str = "or counted twice";

#[test]
#[ignore = "slow: many seeds"]
fn nodes_that_only_add_get_their_verdicts() {
    let cases = [
        wrong(),
        unavailable(),
        wrong_if_strict(),
        unknown(),
        right_without_decrements(),
        right(),
    ];
    assert_verdicts(
        Workload::GCounter,
        &cases.into_iter().flatten().collect::<Vec<_>>(),
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn nodes_that_add_and_subtract_get_their_verdicts() {
    let cases = [wrong_with_decrements(), unknown(), right()];
    assert_verdicts(
        Workload::PnCounter,
        &cases.into_iter().flatten().collect::<Vec<_>>(),
    );
}

/// The request, with another delta if it is an add.
fn with_delta(request: Request, delta: impl FnOnce(i64) -> i64) -> Request {
    match request {
        Request::Add(asked) => Request::Add(delta(asked)),
        other => other,
    }
}

/// The reply, with another value if it answers a read.
fn with_value(reply: Reply, value: impl FnOnce(i128) -> i128) -> Reply {
    match reply {
        Reply::Counter(read) => Reply::Counter(value(read)),
        other => other,
    }
}

fn wrong() -> Vec<Case> {
    vec![
        Case::wrong(
            "keeps its adds to itself",
            "missing from a final read",
            node(|log, cx, event| replicate(log, cx, event, nobody, sum)),
        ),
        Case::wrong(
            "sends to the last node only",
            "missing from a final read",
            node(|log, cx, event| replicate(log, cx, event, last_peer, sum)),
        ),
        Case::wrong(
            "loses every add of 4",
            "lost updates",
            map_requests(BuiltIn::Gossip, |(), _, request| {
                with_delta(request, |delta| delta % 4)
            }),
        ),
        Case::wrong(
            "adds 4 twice",
            "counted twice",
            map_requests(BuiltIn::Gossip, |(), _, request| {
                with_delta(request, |delta| if delta == 4 { 8 } else { delta })
            }),
        ),
        Case::wrong(
            "cannot count beyond 100",
            "lost updates",
            map_replies(BuiltIn::Gossip, |(), _, reply| {
                Some(with_value(reply, |value| value.min(100)))
            }),
        ),
        Case::wrong(
            "forgets its adds when it is killed, and does not receive them again",
            "missing from a final read",
            node(|log, cx, event| replicate(log, cx, event, every_peer, sum)),
        )
        .with(|options| {
            options.nemesis = vec![NemesisKind::Kill];
            options.nemesis_interval = 2.0;
        }),
        Case::wrong(
            "takes the highest total that it receives",
            "adds",
            node(|state, cx, event| total(state, cx, event, i128::max)),
        )
        .with(|options| options.latency = 100),
        Case::wrong(
            "adds what others say that their total is",
            "neither lost nor repeated",
            node(|state, cx, event| {
                total(state, cx, event, |own, received| {
                    (own + received).min(1 << 40)
                });
            }),
        ),
    ]
}

/// Nodes that count correctly, but leave some requests unserved, and one that stays available.
fn unavailable() -> Vec<Case> {
    let too_few_served = "serves too few requests";
    let require_availability = |options: &mut Options| options.node_availability = Some(0.95);

    vec![
        Case::wrong(
            "refuses every other request to add",
            too_few_served,
            map_requests(BuiltIn::Gossip, |count: &mut u64, _, request| {
                *count += 1;
                let refused = matches!(request, Request::Add(_)) && count.is_multiple_of(2);
                if refused { Request::Checkout } else { request }
            }),
        )
        .with(require_availability),
        Case::wrong(
            "never answers at n1",
            too_few_served,
            map_replies(BuiltIn::Gossip, |(), cx, reply| {
                (cx.me().as_str() != "n1").then_some(reply)
            }),
        )
        .with(require_availability),
        Case::wrong(
            "answers nothing in the first four seconds",
            too_few_served,
            map_replies(BuiltIn::Gossip, |(), cx, reply| {
                (cx.now() >= Time::from_millis(4000)).then_some(reply)
            }),
        )
        .with(|options| {
            options.node_availability = Some(0.95);
            options.rate = 100.0;
        }),
        Case::wrong(
            "swaps one sum in a store that some nodes cannot reach",
            too_few_served,
            with_service(Service::LinKv, BuiltIn::Cas),
        )
        .with(|options| {
            options.node_availability = Some(0.95);
            options.nemesis = vec![NemesisKind::StorePartition];
            options.nemesis_interval = 100.0;
        }),
        Case::wrong(
            "waits for a distant store",
            too_few_served,
            with_service(Service::LinKv, BuiltIn::Cas),
        )
        .with(|options| {
            options.node_availability = Some(0.95);
            options.latency = 400;
        }),
        Case::wrong(
            "keeps the sum in a store that nobody reaches",
            "never succeeded",
            with_service(Service::LinKv, BuiltIn::Cas),
        )
        .with(|options| options.nemesis = vec![NemesisKind::NoStore]),
        Case::right("needs no store", node(highest_of_each)).with(|options| {
            options.node_availability = Some(0.95);
            options.nemesis = vec![NemesisKind::Partition, NemesisKind::NoStore];
            options.time_spread = 0.5;
        }),
    ]
}

fn wrong_if_strict() -> Vec<Case> {
    vec![
        Case::wrong_if_strict(
            "takes five adds and refuses the others",
            "refuses nearly all requests",
            map_requests(BuiltIn::Gossip, |count: &mut u64, _, request| {
                let is_add = matches!(request, Request::Add(_));
                *count += u64::from(is_add);
                if *count > 5 && is_add {
                    Request::Checkout
                } else {
                    request
                }
            }),
        ),
        Case::wrong_if_strict(
            "never answers at n1",
            "a final read is missing",
            map_replies(BuiltIn::Gossip, |(), cx, reply| {
                (cx.me().as_str() != "n1").then_some(reply)
            }),
        ),
        Case::wrong_if_strict(
            "refuses every fiftieth add and counts it",
            "a refused change",
            map_replies(BuiltIn::Gossip, |count: &mut u64, _, reply| {
                *count += u64::from(reply == Reply::AddOk);
                let refused = reply == Reply::AddOk && count.is_multiple_of(50);
                Some(if refused {
                    Reply::error(ErrorKind::Abort, "no")
                } else {
                    reply
                })
            }),
        ),
        Case::wrong_if_strict(
            "shows nothing at all until the load is over",
            "its own node's acknowledged writes",
            map_replies(BuiltIn::Gossip, |(), cx, reply| {
                let early = cx.now() < Time::from_millis(11_000);
                Some(with_value(reply, |value| if early { 0 } else { value }))
            }),
        ),
        Case::wrong_if_strict(
            "shows more than there is until the load is over",
            "something that was never added",
            map_replies(BuiltIn::Gossip, |(), cx, reply| {
                let early = cx.now() < Time::from_millis(11_000);
                Some(with_value(
                    reply,
                    |value| if early { value * 2 } else { value },
                ))
            }),
        ),
    ]
}

/// Keeps one total, and sends it to all peers after each add. `merge` combines it with a peer's total.
fn total(total: &mut i128, cx: &mut Cx<'_>, event: Event, merge: fn(i128, i128) -> i128) {
    match event {
        Event::Request {
            from,
            request: Request::Add(delta),
        } => {
            *total += i128::from(delta);

            for peer in every_peer(cx) {
                cx.send(
                    &peer,
                    PeerMessage::Custom {
                        content: Value::Int(*total),
                    },
                );
            }

            cx.reply(from, Reply::AddOk);
        }
        Event::Request { from, .. } => cx.reply(from, Reply::Counter(*total)),
        Event::Peer {
            message: PeerMessage::Custom { content },
            ..
        } => {
            *total = merge(*total, content.as_int().unwrap_or_default());
        }
        _ => {}
    }
}

/// The sum of each node's adds, as far as known.
type Totals = BTreeMap<NodeId, i128>;

/// Keeps a total for each node, and takes the higher of two. This is correct as long as nobody subtracts.
fn highest_of_each(totals: &mut Totals, cx: &mut Cx<'_>, event: Event) {
    match event {
        Event::Request {
            from,
            request: Request::Add(delta),
        } => {
            let own = totals.entry(cx.me().clone()).or_default();
            *own += i128::from(delta);
            let content = Value::Int(*own);

            for peer in every_peer(cx) {
                cx.send(
                    &peer,
                    PeerMessage::Custom {
                        content: content.clone(),
                    },
                );
            }

            cx.reply(from, Reply::AddOk);
        }
        Event::Request { from, .. } => cx.reply(from, Reply::Counter(totals.values().sum())),
        Event::Peer {
            from,
            message: PeerMessage::Custom { content },
        } => {
            let known = totals.entry(from).or_default();
            *known = content.as_int().unwrap_or_default().max(*known);
        }
        _ => {}
    }
}

fn wrong_with_decrements() -> Vec<Case> {
    vec![
        Case::wrong(
            "keeps a total for each node, and takes the higher of two",
            "wrong",
            node(highest_of_each),
        ),
        Case::wrong(
            "subtracts once what two clients subtract within 20 ms",
            LOST_OR_REPEATED,
            map_requests(BuiltIn::Gossip, |last: &mut (Time, i64), cx, request| {
                let before = *last;
                with_delta(request, |delta| {
                    *last = (cx.now(), delta);
                    let is_again = delta < 0
                        && before.1 < 0
                        && cx.now().since(before.0) < Duration::from_millis(20);
                    if is_again { 0 } else { delta }
                })
            }),
        ),
        Case::wrong(
            "keeps its adds to itself",
            LOST_OR_REPEATED,
            node(|log, cx, event| replicate(log, cx, event, nobody, sum)),
        ),
        Case::wrong(
            "sends to the last node only",
            LOST_OR_REPEATED,
            node(|log, cx, event| replicate(log, cx, event, last_peer, sum)),
        ),
        Case::wrong(
            "loses every subtraction of 5",
            LOST_OR_REPEATED,
            map_requests(BuiltIn::Gossip, |(), _, request| {
                with_delta(request, |delta| delta % 5)
            }),
        ),
        Case::wrong(
            "never shows less than nothing",
            LOST_OR_REPEATED,
            map_replies(BuiltIn::Gossip, |(), _, reply| {
                Some(with_value(reply, |value| value.max(0)))
            }),
        ),
        Case::wrong(
            "adds what it is to subtract",
            "neither lost nor repeated",
            map_requests(BuiltIn::Gossip, |(), _, request| {
                with_delta(request, i64::abs)
            }),
        ),
        Case::wrong(
            "forgets its adds when it is killed, and does not receive them again",
            LOST_OR_REPEATED,
            node(|log, cx, event| replicate(log, cx, event, every_peer, sum)),
        )
        .with(|options| {
            options.nemesis = vec![NemesisKind::Kill];
            options.nemesis_interval = 2.0;
        }),
    ]
}

fn unknown() -> Vec<Case> {
    vec![
        Case::unknown(
            "does not know what became of every other add",
            "inconclusive",
            map_replies(BuiltIn::Gossip, |count: &mut u64, _, reply| {
                *count += u64::from(reply == Reply::AddOk);
                let lost = reply == Reply::AddOk && count.is_multiple_of(2);
                Some(if lost {
                    Reply::error(ErrorKind::Crash, "who knows")
                } else {
                    reply
                })
            }),
        ),
        Case::unknown(
            "answers nothing once the load is over",
            "no final read was answered",
            map_replies(BuiltIn::Gossip, |(), cx, reply| {
                (cx.now() < Time::from_millis(11_000)).then_some(reply)
            }),
        ),
    ]
}

/// Cases that are correct only because nobody subtracts: the counter with a total per node.
fn right_without_decrements() -> Vec<Case> {
    vec![Case::right(
        "keeps a total for each node, and takes the higher of two",
        node(highest_of_each),
    )]
}

fn right() -> Vec<Case> {
    vec![
        Case::right(
            "refuses every other request to add",
            map_requests(BuiltIn::Gossip, |count: &mut u64, _, request| {
                *count += 1;
                // Counters do not serve this request, and refuse it.
                let refused = matches!(request, Request::Add(_)) && count.is_multiple_of(2);
                if refused { Request::Checkout } else { request }
            }),
        ),
        Case::right(
            "gives no answer to one add in fifty, but counts it",
            map_replies(BuiltIn::Gossip, |count: &mut u64, _, reply| {
                *count += u64::from(reply == Reply::AddOk);
                (reply != Reply::AddOk || !count.is_multiple_of(50)).then_some(reply)
            }),
        ),
        Case::right("takes a second for everything", node(slowly)),
        Case::right(
            "swaps one sum in a linearizable store",
            with_service(Service::LinKv, BuiltIn::Cas),
        ),
        Case::right(
            "adds up the keys of a linearizable store",
            with_service(Service::LinKv, BuiltIn::Keys),
        ),
    ]
}

/// Handles each request a second later.
fn slowly((waiting, log): &mut (Vec<Event>, Vec<Value>), cx: &mut Cx<'_>, event: Event) {
    match event {
        Event::Request { .. } => {
            waiting.push(event);
            cx.set_timer(Duration::from_secs(1), Timer::Flush(0));
        }
        Event::Timer(_) if !waiting.is_empty() => {
            let event = waiting.remove(0);
            replicate(log, cx, event, every_peer, sum);
        }
        other => replicate(log, cx, other, every_peer, sum),
    }
}
