//! `g-set`: nodes that lose, invent or forget elements.

use std::collections::BTreeSet;
use std::time::Duration;

use quipu_harness::history::Workload;
use quipu_node::nodes::BuiltIn;
use quipu_node::{Cx, ErrorKind, Event, PeerMessage, Reply, ReplyTo, Request, Timer, Value};

use crate::verdicts::case::{Case, assert_verdicts};
use crate::verdicts::log::{every_peer, last_peer, list, nobody, replicate, up_to_the_highest};
use crate::verdicts::node::{map_replies, map_requests, node};

const LOST: &str = "elements lost";
const NEVER_ADDED: &str = "a read shows an element that was never added";

#[test]
#[ignore = "slow: many seeds"]
fn nodes_get_their_verdicts() {
    assert_verdicts(
        Workload::GSet,
        &[wrong(), wrong_if_strict(), right()]
            .into_iter()
            .flatten()
            .collect::<Vec<_>>(),
    );
}

/// Adds an element 20 ms after the request, but remembers only the element of the last request.
fn one_at_a_time(
    state: &mut (Option<Value>, Vec<ReplyTo>, Vec<Value>),
    cx: &mut Cx<'_>,
    event: Event,
) {
    let (current, waiting, log) = state;
    match event {
        Event::Request {
            from,
            request: Request::AddElement(element),
        } => {
            *current = Some(element);
            waiting.push(from);
            cx.set_timer(Duration::from_millis(20), Timer::Flush(0));
        }
        Event::Timer(_) => {
            for from in waiting.drain(..) {
                let request =
                    Request::AddElement(current.clone().expect("an element is being added"));
                replicate(log, cx, Event::Request { from, request }, every_peer, list);
            }
        }
        other => replicate(log, cx, other, every_peer, distinct),
    }
}

/// Sends elements to the others ten at a time, so the last ones may never be sent.
fn send_by_tens((unsent, log): &mut (Vec<Value>, Vec<Value>), cx: &mut Cx<'_>, event: Event) {
    if let Event::Request {
        request: Request::AddElement(element),
        ..
    } = &event
    {
        unsent.push(element.clone());
    }

    if unsent.len() == 10 {
        for content in unsent.drain(..) {
            for peer in every_peer(cx) {
                cx.send(
                    &peer,
                    PeerMessage::Custom {
                        content: content.clone(),
                    },
                );
            }
        }
    }

    replicate(log, cx, event, nobody, list);
}

/// The distinct elements of `log`, the node's list of added elements.
fn distinct(log: &[Value]) -> Reply {
    let mut elements = log.to_vec();
    elements.sort_unstable();
    elements.dedup();
    list(&elements)
}

fn wrong() -> Vec<Case> {
    vec![
        Case::wrong(
            "keeps its set to itself",
            LOST,
            node(|log, cx, event| replicate(log, cx, event, nobody, list)),
        ),
        Case::wrong(
            "sends to the last node only",
            LOST,
            node(|log, cx, event| replicate(log, cx, event, last_peer, list)),
        ),
        Case::wrong(
            "mixes up two clients that add at the same time",
            LOST,
            node(one_at_a_time),
        ),
        Case::wrong(
            "keeps the last two digits of an element",
            LOST,
            map_requests(BuiltIn::GSet, |(), _, request| match request {
                Request::AddElement(element) => {
                    Request::AddElement(Value::from(element.as_int().unwrap_or_default() % 100))
                }
                other => other,
            }),
        ),
        Case::wrong(
            "shows its elements as text",
            LOST,
            node(|log, cx, event| {
                replicate(log, cx, event, every_peer, |log| {
                    list(
                        &log.iter()
                            .map(|element| Value::text(element.to_string()))
                            .collect::<Vec<_>>(),
                    )
                });
            }),
        ),
        Case::wrong(
            "shows nothing at n2",
            LOST,
            map_replies(BuiltIn::GSet, |(), cx, reply| {
                let empty = cx.me().as_str() == "n2" && matches!(reply, Reply::Elements(_));
                Some(if empty {
                    Reply::Elements([].into())
                } else {
                    reply
                })
            }),
        ),
        Case::wrong(
            "keeps the highest element only, and shows all up to it",
            NEVER_ADDED,
            node(|log, cx, event| replicate(log, cx, event, every_peer, up_to_the_highest)),
        ),
        Case::wrong(
            "keeps one bit for each ten elements",
            NEVER_ADDED,
            map_replies(BuiltIn::GSet, |(), _, reply| {
                let Reply::Elements(elements) = &reply else {
                    return Some(reply);
                };

                let tens = elements
                    .iter()
                    .filter_map(Value::as_int)
                    .map(|element| element / 10 * 10);
                let tens: BTreeSet<i128> = tens.collect();
                let all = tens
                    .into_iter()
                    .flat_map(|from| from..from + 10)
                    .map(Value::Int);
                Some(Reply::Elements(all.collect()))
            }),
        ),
        Case::wrong(
            "sends the others ten elements at a time",
            LOST,
            node(send_by_tens),
        ),
    ]
}

fn wrong_if_strict() -> Vec<Case> {
    vec![
        Case::wrong_if_strict(
            "takes five elements and refuses the others",
            "refuses nearly all requests",
            map_requests(BuiltIn::GSet, |count: &mut u64, _, request| {
                let is_add = matches!(request, Request::AddElement(_));
                *count += u64::from(is_add);
                if *count > 5 && is_add {
                    Request::Checkout
                } else {
                    request
                }
            }),
        ),
        Case::wrong_if_strict(
            "refuses elements and keeps them",
            "a refused change",
            map_replies(BuiltIn::GSet, |count: &mut u64, _, reply| {
                *count += 1;
                let refused = reply == Reply::AddOk && count.is_multiple_of(10);
                Some(if refused {
                    Reply::error(ErrorKind::Abort, "no")
                } else {
                    reply
                })
            }),
        ),
        Case::wrong_if_strict(
            "shows an old state every tenth time",
            "an older state",
            map_replies(
                BuiltIn::GSet,
                |old: &mut Vec<Reply>, _, reply| match reply {
                    Reply::Elements(_) => {
                        old.push(reply.clone());
                        let last = old.len() - 1;
                        Some(if last % 10 == 9 && last < 60 {
                            old[last - 5].clone()
                        } else {
                            reply
                        })
                    }
                    other => Some(other),
                },
            ),
        ),
    ]
}

fn right() -> Vec<Case> {
    vec![
        Case::right(
            "gives no answer to one add in twenty, but keeps the element",
            map_replies(BuiltIn::GSet, |count: &mut u64, _, reply| {
                *count += 1;
                (reply != Reply::AddOk || !count.is_multiple_of(20)).then_some(reply)
            }),
        ),
        Case::right(
            "refuses every third element",
            map_requests(BuiltIn::GSet, |count: &mut u64, _, request| {
                *count += 1;
                // Sets do not serve this request, and refuse it.
                let refused = matches!(request, Request::AddElement(_)) && count.is_multiple_of(3);
                if refused { Request::Checkout } else { request }
            }),
        ),
    ]
}
