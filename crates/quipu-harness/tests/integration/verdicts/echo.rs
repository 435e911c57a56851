//! `echo`: nodes that return something else, or nothing.

use std::time::Duration;

use quipu_harness::history::Workload;
use quipu_node::nodes::BuiltIn;
use quipu_node::{Cx, Event, Reply, ReplyTo, Request, Timer, Value};

use crate::verdicts::case::{Case, assert_verdicts};
use crate::verdicts::node::{map_replies, node};

const WRONG: &str = "wrong echo";
const MISSING: &str = "an echo is missing";

#[test]
fn nodes_get_their_verdicts() {
    assert_verdicts(
        Workload::Echo,
        &[wrong(), wrong_with_strict_texts(), right()]
            .into_iter()
            .flatten()
            .collect::<Vec<_>>(),
    );
}

/// The reply with another text.
#[expect(
    clippy::unnecessary_wraps,
    reason = "`map_replies` takes functions that may give no reply"
)]
fn with_text(reply: &Reply, text: impl FnOnce(&str) -> String) -> Option<Reply> {
    let Reply::Echo(echo) = reply else {
        return Some(reply.clone());
    };
    Some(Reply::Echo(Value::text(text(
        echo.as_text().unwrap_or_default(),
    ))))
}

/// Answers after 20 ms, but remembers only the text of the last request.
fn one_at_a_time(state: &mut (Option<Value>, Vec<ReplyTo>), cx: &mut Cx<'_>, event: Event) {
    let (current, waiting) = state;
    match event {
        Event::Request {
            from,
            request: Request::Echo(text),
        } => {
            *current = Some(text);
            waiting.push(from);
            cx.set_timer(Duration::from_millis(20), Timer::Flush(0));
        }
        Event::Timer(_) => {
            for from in waiting.drain(..) {
                cx.reply(from, Reply::Echo(current.clone().unwrap_or(Value::Null)));
            }
        }
        _ => {}
    }
}

/// Answers all waiting requests every 500 ms.
fn in_batches(waiting: &mut Vec<(ReplyTo, Value)>, cx: &mut Cx<'_>, event: Event) {
    match event {
        Event::Start { .. } => cx.set_timer(Duration::from_millis(500), Timer::Round(0)),
        Event::Request {
            from,
            request: Request::Echo(text),
        } => waiting.push((from, text)),
        Event::Timer(_) => {
            cx.set_timer(Duration::from_millis(500), Timer::Round(0));
            for (from, text) in waiting.drain(..).rev() {
                cx.reply(from, Reply::Echo(text));
            }
        }
        _ => {}
    }
}

fn wrong() -> Vec<Case> {
    vec![
        Case::wrong(
            "mixes up two clients that ask at the same time",
            WRONG,
            node(one_at_a_time),
        ),
        Case::wrong(
            "cuts texts after 14 characters",
            WRONG,
            map_replies(BuiltIn::Echo, |(), _, reply| {
                with_text(&reply, |text| text.chars().take(14).collect())
            }),
        ),
        Case::wrong(
            "answers in capitals",
            WRONG,
            map_replies(BuiltIn::Echo, |(), _, reply| {
                with_text(&reply, str::to_uppercase)
            }),
        ),
        Case::wrong(
            "adds a line's end",
            WRONG,
            map_replies(BuiltIn::Echo, |(), _, reply| {
                with_text(&reply, |text| format!("{text}\n"))
            }),
        ),
        Case::wrong(
            "sends back what it was sent before",
            WRONG,
            map_replies(BuiltIn::Echo, |before: &mut Option<Reply>, _, reply| {
                Some(before.replace(reply.clone()).unwrap_or(reply))
            }),
        ),
        Case::wrong(
            "gives no answer to one request in fifty",
            MISSING,
            map_replies(BuiltIn::Echo, |count: &mut u64, _, reply| {
                *count += 1;
                (!count.is_multiple_of(50)).then_some(reply)
            }),
        ),
        Case::wrong(
            "passes over a request whose text it has just sent back",
            MISSING,
            map_replies(BuiltIn::Echo, |seen: &mut Vec<Reply>, _, reply| {
                let is_new = !seen.iter().rev().take(20).any(|earlier| *earlier == reply);
                seen.push(reply.clone());
                is_new.then_some(reply)
            }),
        ),
        Case::wrong("never answers", "never succeeded", node(|(), _, _| {})),
    ]
}

/// Nodes that fail only with the texts that `--strict` sends.
fn wrong_with_strict_texts() -> Vec<Case> {
    let cases = [
        Case::wrong(
            "loses all characters beyond ASCII",
            WRONG,
            map_replies(BuiltIn::Echo, |(), _, reply| {
                with_text(&reply, |text| text.chars().filter(char::is_ascii).collect())
            }),
        ),
        Case::wrong(
            "ends a text at its first quotation mark",
            WRONG,
            map_replies(BuiltIn::Echo, |(), _, reply| {
                with_text(&reply, |text| {
                    text.split('"').next().unwrap_or_default().into()
                })
            }),
        ),
        Case::wrong(
            "cuts white space off the end",
            WRONG,
            map_replies(BuiltIn::Echo, |(), _, reply| {
                with_text(&reply, |text| text.trim_end().into())
            }),
        ),
    ];

    cases
        .map(|case| case.with(|options| options.strict = true))
        .into()
}

fn right() -> Vec<Case> {
    vec![
        Case::right(
            "answers twice a second, last in first out",
            node(in_batches),
        ),
        Case::right(
            "sends the text to the other nodes as well",
            node(|(), cx, event| {
                if let Event::Request {
                    from,
                    request: Request::Echo(text),
                } = event
                {
                    let peers: Vec<_> = cx.peers().cloned().collect();
                    for peer in &peers {
                        cx.send(
                            peer,
                            quipu_node::PeerMessage::Custom {
                                content: text.clone(),
                            },
                        );
                    }
                    cx.reply(from, Reply::Echo(text));
                }
            }),
        ),
    ]
}
