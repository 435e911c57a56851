//! `unique-ids`: nodes that create duplicate ids, or none.

use std::time::Duration;

use quipu_harness::history::{NemesisKind, Workload};
use quipu_harness::world::MakeNode;
use quipu_node::nodes::BuiltIn;
use quipu_node::{Cx, ErrorKind, Event, Reply, ReplyTo, Timer, Value};

use crate::verdicts::case::{Case, assert_verdicts};
use crate::verdicts::node::{map_replies, node};

const TWICE: &str = "duplicate id";

#[test]
#[ignore = "slow: many seeds"]
fn nodes_get_their_verdicts() {
    assert_verdicts(
        Workload::UniqueIds,
        &[wrong(), wrong_if_strict(), right()]
            .into_iter()
            .flatten()
            .collect::<Vec<_>>(),
    );
}

/// A node that creates ids from its context and the number of ids made since its start.
fn numbering(id: fn(&Cx<'_>, u64) -> Value) -> MakeNode {
    std::sync::Arc::new(move || Box::new(Numbering { id, made: 0 }))
}

struct Numbering {
    id: fn(&Cx<'_>, u64) -> Value,
    made: u64,
}

impl quipu_node::Node for Numbering {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        if let Event::Request { from, .. } = event {
            self.made += 1;
            let id = (self.id)(cx, self.made);
            cx.reply(from, Reply::Id(id));
        }
    }
}

/// Answers after 20 ms, but remembers only the last id.
fn one_at_a_time(state: &mut (u64, Vec<ReplyTo>), cx: &mut Cx<'_>, event: Event) {
    let (made, waiting) = state;
    match event {
        Event::Request { from, .. } => {
            *made += 1;
            waiting.push(from);
            cx.set_timer(Duration::from_millis(20), Timer::Flush(0));
        }
        Event::Timer(_) => {
            for from in waiting.drain(..) {
                let id = format!("{}-{made}", cx.me());
                cx.reply(from, Reply::Id(Value::text(id)));
            }
        }
        _ => {}
    }
}

fn wrong() -> Vec<Case> {
    vec![
        Case::wrong(
            "numbers its ids, as every node does",
            TWICE,
            numbering(|_, made| Value::from(made)),
        )
        .because("does not contain the node's name"),
        Case::wrong(
            "takes the milliseconds since 1970",
            TWICE,
            numbering(|cx, _| {
                Value::text(format!(
                    "id-{}",
                    1_700_000_000_000 + cx.now().as_nanos() / 1_000_000
                ))
            }),
        )
        .because("the ids are the time of a clock in milliseconds"),
        Case::wrong(
            "takes the time in milliseconds",
            TWICE,
            numbering(|cx, _| Value::from(cx.now().as_nanos() / 1_000_000)),
        ),
        Case::wrong(
            "numbers its ids, and begins again when it is killed",
            TWICE,
            numbering(|cx, made| Value::text(format!("{}-{made}", cx.me()))),
        )
        .with(|options| {
            options.nemesis = vec![NemesisKind::Kill];
            // The clients of a killed node wait for 5 s before they ask again.
            options.time_limit = 60;
        }),
        Case::wrong(
            "draws from a thousand numbers",
            TWICE,
            node(|(), cx, event| {
                if let Event::Request { from, .. } = event {
                    let id = Value::from(cx.rng().below(1000));
                    cx.reply(from, Reply::Id(id));
                }
            }),
        ),
        Case::wrong(
            "mixes up two clients that ask at the same time",
            TWICE,
            node(one_at_a_time),
        ),
        Case::wrong(
            "reserves a hundred ids at a time by its name, and forgets how many when it is killed",
            TWICE,
            numbering(|cx, made| {
                Value::text(format!("{}-{}", cx.me(), 100 * (cx.boot() % 2) + made))
            }),
        )
        .with(|options| {
            options.nemesis = vec![NemesisKind::Kill];
            options.time_limit = 60;
        }),
        Case::wrong(
            "keeps 53 bits of longer numbers",
            TWICE,
            numbering(|cx, made| {
                let id = (cx.boot() >> 1) + made;
                Value::from(id >> 10 << 10)
            }),
        ),
        Case::wrong(
            "gives a client the same id when it asks again within 20 ms",
            TWICE,
            numbering(|cx, _| {
                Value::text(format!("{}-{}", cx.me(), cx.now().as_nanos() / 20_000_000))
            }),
        ),
        Case::wrong("has only one id", TWICE, numbering(|_, _| Value::Null)),
        Case::wrong("never answers", "never succeeded", node(|(), _, _| {})),
    ]
}

fn wrong_if_strict() -> Vec<Case> {
    vec![
        Case::wrong_if_strict(
            "never answers at n1",
            "a node never answers",
            map_replies(BuiltIn::UniqueIds, |(), cx, reply| {
                (cx.me().as_str() != "n1").then_some(reply)
            }),
        ),
        Case::wrong_if_strict(
            "never answers at n1, where others are killed",
            "a node never answers",
            map_replies(BuiltIn::UniqueIds, |(), cx, reply| {
                (cx.me().as_str() != "n1").then_some(reply)
            }),
        )
        .with(|options| {
            options.nemesis = vec![NemesisKind::Kill];
            options.time_limit = 60;
        }),
        Case::wrong_if_strict(
            "makes ten ids and then no more",
            "refuses nearly all requests",
            map_replies(BuiltIn::UniqueIds, |count: &mut u64, _, reply| {
                *count += 1;
                Some(if *count > 10 {
                    Reply::error(ErrorKind::Abort, "no more")
                } else {
                    reply
                })
            }),
        )
        .with(|options| options.rate = 100.0),
    ]
}

fn right() -> Vec<Case> {
    vec![
        Case::right(
            "makes ids of different types",
            numbering(|cx, made| {
                let name = format!("{}-{made}", cx.me());
                if made.is_multiple_of(2) {
                    Value::List([Value::text(name)].into())
                } else {
                    Value::text(name)
                }
            }),
        ),
        Case::right(
            "makes numbers of a hundred bits",
            numbering(|cx, made| Value::from((i128::from(cx.boot()) << 36) + i128::from(made))),
        ),
        Case::right(
            "gives no answer to one request in twenty",
            map_replies(BuiltIn::UniqueIds, |count: &mut u64, _, reply| {
                *count += 1;
                (!count.is_multiple_of(20)).then_some(reply)
            }),
        ),
    ]
}
