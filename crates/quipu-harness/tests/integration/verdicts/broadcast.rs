//! `broadcast`: nodes that lose, invent or hide messages.

use quipu_harness::history::{NemesisKind, Workload};
use quipu_node::nodes::BuiltIn;
use quipu_node::{Event, NodeId, PeerMessage, Reply, Request, Value};

use crate::verdicts::case::{Case, assert_verdicts};
use crate::verdicts::log::{every_peer, last_peer, list, nobody, replicate, up_to_the_highest};
use crate::verdicts::node::{map_replies, map_requests, node};

const LOST: &str = "elements lost";
const NEVER_ADDED: &str = "a read shows an element that was never added";

#[test]
#[ignore = "slow: many seeds"]
fn nodes_get_their_verdicts() {
    assert_verdicts(
        Workload::Broadcast,
        &[losing_messages(), wrong_answers(), right()]
            .into_iter()
            .flatten()
            .collect::<Vec<_>>(),
    );
}

fn losing_messages() -> Vec<Case> {
    vec![
        Case::wrong(
            "keeps messages to itself",
            LOST,
            node(|log, cx, event| replicate(log, cx, event, nobody, list)),
        ),
        Case::wrong(
            "sends messages to the last node only",
            LOST,
            node(|log, cx, event| replicate(log, cx, event, last_peer, list)),
        ),
        Case::wrong(
            "replaces every tenth message by the one before",
            LOST,
            map_requests(
                BuiltIn::Broadcast,
                |sent: &mut Vec<Value>, _, request| match request {
                    Request::Broadcast(message) => {
                        sent.push(message);
                        Request::Broadcast(
                            sent[sent.len() - 1 - usize::from(sent.len().is_multiple_of(10))]
                                .clone(),
                        )
                    }
                    other => other,
                },
            ),
        ),
        Case::wrong(
            "shows the newest hundred messages only",
            LOST,
            node(|log, cx, event| {
                replicate(log, cx, event, every_peer, |log| {
                    list(&log[log.len().saturating_sub(100)..])
                });
            }),
        ),
        Case::wrong(
            "forgets its messages when it is killed, and does not receive them again",
            LOST,
            node(|log, cx, event| replicate(log, cx, event, every_peer, list)),
        )
        .with(|options| {
            options.nemesis = vec![NemesisKind::Kill];
            options.nemesis_interval = 2.0;
        }),
        Case::wrong(
            "keeps the highest message only, and shows all up to it",
            NEVER_ADDED,
            node(|log, cx, event| replicate(log, cx, event, every_peer, up_to_the_highest)),
        ),
        Case::wrong(
            "sends messages to its neighbours, which do not forward them",
            LOST,
            node(|state: &mut (Vec<NodeId>, Vec<Value>), cx, event| {
                let (neighbours, log) = state;

                if let Event::Request {
                    request: Request::Topology(topology),
                    ..
                } = &event
                {
                    *neighbours = topology.get(cx.me()).cloned().unwrap_or_default();
                }

                if let Event::Request {
                    request: Request::Broadcast(message),
                    ..
                } = &event
                {
                    for neighbour in &*neighbours {
                        cx.send(
                            neighbour,
                            PeerMessage::Custom {
                                content: message.clone(),
                            },
                        );
                    }
                }

                replicate(log, cx, event, nobody, list);
            }),
        )
        .with(|options| options.node_count = 5),
    ]
}

fn wrong_answers() -> Vec<Case> {
    vec![
        Case::wrong(
            "shows a message that nobody has sent",
            NEVER_ADDED,
            node(|log, cx, event| {
                replicate(log, cx, event, every_peer, |log| {
                    list(&[log, &[Value::from(1_000_000_i64)]].concat())
                });
            }),
        ),
        Case::wrong_if_strict(
            "takes five messages and refuses the others",
            "refuses nearly all requests",
            map_requests(BuiltIn::Broadcast, |count: &mut u64, _, request| {
                *count += u64::from(matches!(request, Request::Broadcast(_)));
                if *count > 5 && matches!(request, Request::Broadcast(_)) {
                    Request::Checkout
                } else {
                    request
                }
            }),
        ),
        Case::wrong_if_strict(
            "shows every message twice",
            "something that was never added",
            node(|log, cx, event| {
                replicate(log, cx, event, every_peer, |log| list(&[log, log].concat()));
            }),
        ),
        Case::wrong_if_strict(
            "answers nothing but the topology at n1",
            "a final read is missing",
            map_replies(BuiltIn::Broadcast, |(), cx, reply| {
                (cx.me().as_str() != "n1" || reply == Reply::TopologyOk).then_some(reply)
            }),
        ),
    ]
}

fn right() -> Vec<Case> {
    vec![
        Case::right(
            "sends each message to every other node, once",
            node(|log, cx, event| replicate(log, cx, event, every_peer, list)),
        ),
        Case::right(
            "shows the newest messages first",
            node(|log, cx, event| {
                replicate(log, cx, event, every_peer, |log| {
                    list(&log.iter().rev().cloned().collect::<Vec<_>>())
                });
            }),
        ),
        Case::right(
            "refuses every third message",
            map_requests(BuiltIn::Broadcast, |count: &mut u64, _, request| {
                *count += 1;
                // Broadcast nodes do not serve this request, and refuse it.
                if count.is_multiple_of(3) && matches!(request, Request::Broadcast(_)) {
                    Request::Checkout
                } else {
                    request
                }
            }),
        ),
    ]
}
