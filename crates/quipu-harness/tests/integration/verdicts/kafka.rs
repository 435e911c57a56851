//! `kafka`: nodes whose logs lose, repeat or reorder messages, and unusual ones that do not.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_harness::history::{NemesisKind, Options, Workload};
use quipu_harness::world::MakeNode;
use quipu_node::nodes::{BuiltIn, Settings};
use quipu_node::{Cx, ErrorKind, Event, LogOffsets, LogReply, LogRequest, Reply, Request, Value};

use crate::verdicts::case::{Case, assert_verdicts};
use crate::verdicts::node::{map_replies, map_requests, map_requests_and_replies, node};

#[test]
#[ignore = "slow: many seeds"]
fn nodes_get_their_verdicts() {
    assert_verdicts(
        Workload::Kafka,
        &[
            wrong(),
            wrong_polls(),
            wrong_commits(),
            right(),
            right_commits(),
        ]
        .into_iter()
        .flatten()
        .collect::<Vec<_>>(),
    );
}

/// The logs of a node, and the committed offsets.
#[derive(Default)]
struct Logs(BTreeMap<Arc<str>, Vec<Value>>, LogOffsets);

/// Keeps logs in the node's own memory.
fn serve_locally(logs: &mut Logs, cx: &mut Cx<'_>, event: Event) {
    let Event::Request {
        from,
        request: Request::Log(request),
    } = event
    else {
        return;
    };

    let reply = match request {
        LogRequest::Send { key, message } => {
            let log = logs.0.entry(key).or_default();
            log.push(message);
            LogReply::Sent(log.len() as u64 - 1)
        }
        LogRequest::Poll(offsets) => {
            let since = |(key, from): (Arc<str>, u64)| {
                let log = logs.0.get(&key)?.iter().cloned();
                Some((
                    key,
                    (0..)
                        .zip(log)
                        .filter(|(offset, _)| *offset >= from)
                        .collect(),
                ))
            };
            LogReply::Polled(offsets.into_iter().filter_map(since).collect())
        }
        LogRequest::CommitOffsets(offsets) => {
            logs.1.extend(offsets);
            LogReply::OffsetsCommitted
        }
        LogRequest::ListCommittedOffsets(_) => LogReply::CommittedOffsets(logs.1.clone()),
    };

    cx.reply(from, Reply::Log(reply));
}

/// Stores every fifth message twice.
fn repeating(logs: &mut Logs, cx: &mut Cx<'_>, event: Event) {
    if let Event::Request {
        request: Request::Log(LogRequest::Send { key, message }),
        ..
    } = &event
        && message.as_int().is_some_and(|message| message % 5 == 0)
    {
        logs.0
            .entry(Arc::clone(key))
            .or_default()
            .push(message.clone());
    }

    serve_locally(logs, cx, event);
}

/// Gives every other message a negative offset. Clients read logs from offset 0, so these messages are never polled.
fn below_zero(logs: &mut Logs, cx: &mut Cx<'_>, event: Event) {
    match &event {
        Event::Request {
            from,
            request: Request::Log(LogRequest::Send { message, .. }),
        } if message.as_int().is_some_and(|message| message % 2 == 0) => {
            let offset = message.as_int().unwrap_or_default() - 1_000_000;
            let fields = Value::map([("offset", Value::Int(offset))]);
            cx.reply(
                from.clone(),
                Reply::Custom {
                    kind: "send_ok".into(),
                    fields,
                },
            );
        }
        _ => serve_locally(logs, cx, event),
    }
}

/// Changes the committed offsets in a reply.
fn map_committed(reply: Reply, change: fn(&mut u64)) -> Reply {
    let Reply::Log(LogReply::CommittedOffsets(mut offsets)) = reply else {
        return reply;
    };
    offsets.values_mut().for_each(change);
    Reply::Log(LogReply::CommittedOffsets(offsets))
}

/// Changes the messages of each log in a poll.
fn map_polled(reply: Reply, change: fn(&mut Vec<(u64, Value)>)) -> Reply {
    let Reply::Log(LogReply::Polled(mut logs)) = reply else {
        return reply;
    };
    logs.values_mut().for_each(change);
    Reply::Log(LogReply::Polled(logs))
}

/// Changes the offsets at which a poll starts.
fn map_poll_offsets(request: Request, change: fn(&mut u64)) -> Request {
    let Request::Log(LogRequest::Poll(mut offsets)) = request else {
        return request;
    };
    offsets.values_mut().for_each(change);
    Request::Log(LogRequest::Poll(offsets))
}

fn single_node(options: &mut Options) {
    options.node_count = 1;
    options.concurrency = 4;
}

fn thorough(options: &mut Options) {
    options.thorough = true;
}

/// Partitions, kills and lost messages.
fn with_faults(options: &mut Options) {
    options.nemesis = vec![NemesisKind::Partition, NemesisKind::Kill];
    options.nemesis_interval = 1.0;
    options.loss = 0.02;
}

fn wrong() -> Vec<Case> {
    vec![
        Case::wrong(
            "keeps its logs to itself",
            "the same offset",
            node(serve_locally),
        )
        .because("had kept its data to itself"),
        Case::wrong(
            "overwrites the logs of others",
            "the same offset",
            map_replies(BuiltIn::LossyKafka, |(), _, reply| Some(reply)),
        ),
        Case::wrong(
            "forgets its logs when it is killed",
            "the same offset",
            node(serve_locally),
        )
        .with(|options| {
            options.node_count = 1;
            options.nemesis = vec![NemesisKind::Kill];
            options.nemesis_interval = 1.0;
            options.time_limit = 30;
        })
        .because(" was killed "),
        Case::wrong("stores some messages twice", "two offsets", node(repeating)).with(single_node),
        Case::wrong(
            "begins its logs below 0, where no client looks",
            "lost",
            node(below_zero),
        )
        .with(single_node),
        Case::wrong(
            "puts every tenth message into another log",
            "nobody sent",
            map_requests(
                BuiltIn::Kafka,
                |count: &mut u32, _, request| match request {
                    Request::Log(LogRequest::Send { key, message }) => {
                        *count += 1;
                        let key = if count.is_multiple_of(10) {
                            "9".into()
                        } else {
                            key
                        };
                        Request::Log(LogRequest::Send { key, message })
                    }
                    other => other,
                },
            ),
        ),
    ]
}

fn wrong_polls() -> Vec<Case> {
    vec![
        Case::wrong(
            "never shows the third message of a log",
            "lost",
            map_replies(BuiltIn::Kafka, |(), _, reply| {
                Some(map_polled(reply, |messages| {
                    messages.retain(|(offset, _)| *offset != 2);
                }))
            }),
        ),
        Case::wrong(
            "never shows the tenth message of a log and those after it",
            "lost",
            map_replies(BuiltIn::Kafka, |(), _, reply| {
                Some(map_polled(reply, |messages| {
                    messages.retain(|(offset, _)| *offset < 9);
                }))
            }),
        ),
        Case::wrong(
            "polls the newest messages first",
            "out of order",
            map_replies(BuiltIn::Kafka, |(), _, reply| {
                Some(map_polled(reply, |messages| messages.reverse()))
            }),
        ),
        Case::wrong(
            "begins each poll one message too early",
            "out of order",
            map_requests(BuiltIn::Kafka, |(), _, request| {
                map_poll_offsets(request, |offset| *offset = offset.saturating_sub(1))
            }),
        ),
        Case::wrong(
            "skips a message in every other poll",
            "skip",
            map_requests(BuiltIn::Kafka, |(), _, request| {
                map_poll_offsets(request, |offset| *offset += *offset % 2)
            }),
        ),
        Case::wrong(
            "reports every fifth send as failed",
            "send had failed",
            map_replies(BuiltIn::Kafka, |count: &mut u32, _, reply| {
                let is_sent = matches!(reply, Reply::Log(LogReply::Sent(_)));
                *count += u32::from(is_sent);
                let is_denied = is_sent && count.is_multiple_of(5);
                Some(if is_denied {
                    Reply::error(ErrorKind::Abort, "no")
                } else {
                    reply
                })
            }),
        ),
        Case::wrong_if_strict(
            "invents committed offsets",
            "never committed",
            map_replies(BuiltIn::Kafka, |(), _, reply| {
                Some(map_committed(reply, |offset| *offset += 3))
            }),
        ),
        Case::wrong("never answers", "never succeeded", node(|(), _, _| {})),
    ]
}

fn right() -> Vec<Case> {
    vec![
        Case::right(
            "keeps its logs to itself, but is alone",
            node(serve_locally),
        )
        .with(single_node),
        Case::right(
            "uses every third offset only",
            map_requests_and_replies(
                BuiltIn::Kafka,
                |(), _, request| match request {
                    Request::Log(LogRequest::CommitOffsets(mut offsets)) => {
                        for offset in offsets.values_mut() {
                            *offset /= 3;
                        }
                        Request::Log(LogRequest::CommitOffsets(offsets))
                    }
                    other => map_poll_offsets(other, |offset| *offset = offset.div_ceil(3)),
                },
                |(), _, reply| match reply {
                    Reply::Log(LogReply::Sent(offset)) => {
                        Some(Reply::Log(LogReply::Sent(3 * offset)))
                    }
                    other => Some(map_polled(
                        map_committed(other, |offset| *offset *= 3),
                        |messages| {
                            for (offset, _) in messages {
                                *offset *= 3;
                            }
                        },
                    )),
                },
            ),
        ),
        Case::right(
            "returns one message at a time",
            map_replies(BuiltIn::Kafka, |(), _, reply| {
                Some(map_polled(reply, |messages| messages.truncate(1)))
            }),
        ),
        Case::right(
            "swaps logs in a store",
            map_replies(BuiltIn::Kafka, |(), _, reply| Some(reply)),
        )
        .with(with_faults),
        Case::right(
            "owns some of the logs",
            map_replies(BuiltIn::OwnedKafka, |(), _, reply| Some(reply)),
        )
        .with(with_faults),
    ]
}

fn wrong_commits() -> Vec<Case> {
    vec![
        Case::wrong_if_strict(
            "forgets committed offsets",
            "forgets committed offsets",
            map_replies(BuiltIn::Kafka, |(), _, reply| match reply {
                Reply::Log(LogReply::CommittedOffsets(_)) => {
                    Some(Reply::Log(LogReply::CommittedOffsets(LogOffsets::new())))
                }
                other => Some(other),
            }),
        ),
        Case::wrong_if_strict(
            "keeps only the first commit of each log",
            "forgets committed offsets",
            node(|logs: &mut Logs, cx, event| {
                let before = logs.1.clone();
                serve_locally(logs, cx, event);
                logs.1.extend(before);
            }),
        )
        .with(|options| {
            single_node(options);
            thorough(options);
        }),
        Case::wrong_if_strict(
            "keeps committed offsets to itself",
            "do not reach the other nodes",
            map_replies(BuiltIn::OwnedKafka, |(), _, reply| Some(reply)),
        )
        .with(thorough),
    ]
}

fn gossiping_commits() -> MakeNode {
    Arc::new(|| BuiltIn::ReplicatedKafka.build(&Settings::default()))
}

/// Nodes that treat committed offsets in unusual ways.
fn right_commits() -> Vec<Case> {
    vec![
        Case::right(
            "commits the next offset instead of the last one",
            map_replies(BuiltIn::Kafka, |(), _, reply| {
                Some(map_committed(reply, |offset| *offset += 1))
            }),
        ),
        Case::right(
            "keeps the latest commit instead of the highest",
            node(serve_locally),
        )
        .with(|options| {
            single_node(options);
            thorough(options);
        }),
        Case::right(
            "leaves out committed offsets of 0",
            map_replies(BuiltIn::Kafka, |(), _, mut reply| {
                if let Reply::Log(LogReply::CommittedOffsets(offsets)) = &mut reply {
                    offsets.retain(|_, offset| *offset > 0);
                }
                Some(reply)
            }),
        )
        .with(thorough),
        Case::right("gossips committed offsets", gossiping_commits()).with(|options| {
            with_faults(options);
            thorough(options);
        }),
        Case::right(
            "does not always know whether it has committed offsets",
            map_replies(BuiltIn::Kafka, |count: &mut u32, _, reply| {
                *count += u32::from(reply == Reply::Log(LogReply::OffsetsCommitted));
                let is_indeterminate =
                    reply == Reply::Log(LogReply::OffsetsCommitted) && count.is_multiple_of(3);
                Some(if is_indeterminate {
                    Reply::error(ErrorKind::Crash, "who knows")
                } else {
                    reply
                })
            }),
        ),
    ]
}
