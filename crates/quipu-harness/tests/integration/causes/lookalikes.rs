//! Planted bugs whose traces resemble those of other bugs. None may get the other bug as a certain cause.

use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;
use std::time::Duration;

use quipu_harness::check::{Cause, CauseKind, Support};
use quipu_harness::history::{
    Action, NemesisKind, Options, Plan, Script, ScriptedOperation, Workload,
};
use quipu_harness::run::simulate;
use quipu_harness::world::MakeNode;
use quipu_node::{Cx, Event, KvRequest, Node, PeerMessage, Reply, ReplyTo, Request, Value};

use super::{causes_of_failed_runs, counter_options, read_add_write, scripted};

/// A node whose state is a number and the clients that wait.
struct Planted {
    number: i64,
    waiting: Vec<ReplyTo>,
    step: fn(&mut Self, &mut Cx<'_>, Event),
}

impl Node for Planted {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        (self.step)(self, cx, event);
    }
}

fn planted(step: fn(&mut Planted, &mut Cx<'_>, Event)) -> MakeNode {
    Arc::new(move || {
        Box::new(Planted {
            number: 0,
            waiting: Vec::new(),
            step,
        })
    })
}

fn tell_peer(cx: &mut Cx<'_>, body: &str) {
    let peer = cx.peers().next().unwrap().clone();
    cx.send(
        &peer,
        PeerMessage::Custom {
            content: body.into(),
        },
    );
}

fn short() -> Options {
    Options {
        node_count: 2,
        concurrency: 2,
        time_limit: 1,
        rate: 50.0,
        ..counter_options()
    }
}

fn ids() -> Options {
    Options {
        workload: Workload::UniqueIds,
        ..short()
    }
}

fn partitioned_ids() -> Options {
    Options {
        nemesis: vec![NemesisKind::Partition],
        thorough: true,
        availability: Some(1.0),
        ..ids()
    }
}

#[track_caller]
fn assert_first(make: &MakeNode, options: &Options, holds: impl Fn(&Cause) -> bool) {
    for causes in causes_of_failed_runs(make, options) {
        assert!(causes.first().is_some_and(&holds), "{causes:?}");
    }
}

const REQUEST: &str = r#"{"type":"ask","msg_id":1}"#;

#[test]
fn a_lost_request_is_the_cause_if_the_node_waits_for_its_answer() {
    let waits = planted(|node, cx, event| match event {
        Event::Request { from, .. } => {
            node.waiting.push(from);
            tell_peer(cx, REQUEST);
        }
        Event::Peer {
            message: PeerMessage::Custom { content },
            ..
        } if content.as_text() == Some(REQUEST) => {
            tell_peer(cx, r#"{"type":"ask_ok","in_reply_to":1}"#);
        }
        Event::Peer { .. } => {
            let id = cx.rng().below(1 << 50);
            cx.reply(node.waiting.pop().unwrap(), Reply::Id(id.into()));
        }
        _ => {}
    });
    assert_first(&waits, &partitioned_ids(), |it| {
        it.support == Support::Rerun && it.lesson == "retries"
    });
}

#[test]
fn a_lost_message_is_not_the_cause_if_the_node_hangs_anyway() {
    let asks = planted(|_, cx, event| {
        if let Event::Request { .. } = event {
            tell_peer(cx, REQUEST);
        }
    });
    assert_first(&asks, &partitioned_ids(), |it| {
        !it.is_sure() && it.lesson.is_empty()
    });

    let gossips = planted(|_, cx, event| {
        if let Event::Request { .. } = event {
            tell_peer(cx, r#"{"type":"news"}"#);
        }
    });
    assert_first(&gossips, &partitioned_ids(), |it| {
        !it.is_sure() && it.kind == CauseKind::Unserved
    });
}

#[test]
fn a_kill_is_not_the_cause_if_the_node_drops_its_adds_anyway() {
    let drops = planted(|_, cx, event| match event {
        Event::Request {
            from,
            request: Request::Add(_),
        } => cx.reply(from, Reply::AddOk),
        Event::Request { from, .. } => cx.reply(from, Reply::Counter(0)),
        _ => {}
    });
    let options = Options {
        node_count: 1,
        nemesis: vec![NemesisKind::Kill],
        nemesis_interval: 0.2,
        ..short()
    };
    let causes = causes_of_failed_runs(&drops, &options).concat();
    assert!(causes.iter().all(|it| !it.is_sure()), "{causes:?}");
    assert!(
        causes
            .iter()
            .any(|it| it.sentence.ends_with("also fails if no node is killed")),
        "{causes:?}"
    );
}

#[test]
fn ignoring_the_totals_of_peers_is_not_a_maximum() {
    let deaf = planted(|node, cx, event| match event {
        Event::Request {
            from,
            request: Request::Add(delta),
        } => {
            node.number += delta;
            tell_peer(
                cx,
                &format!(r#"{{"type":"total","total":{}}}"#, node.number),
            );
            cx.reply(from, Reply::AddOk);
        }
        Event::Request { from, .. } => cx.reply(from, Reply::Counter(node.number.into())),
        _ => {}
    });
    assert_first(&deaf, &short(), |it| !it.is_sure());
}

#[test]
fn a_read_that_writes_its_value_back_is_the_culprit() {
    let writes_back = scripted(|me, request, values| match (me, request, values) {
        ("n1", Request::Read, [count @ Value::Int(_)]) => Continue(KvRequest::Write {
            key: "n0".into(),
            value: count.clone(),
        }),
        ("n1", Request::Add(_), _) => Break(Reply::not_served_by_counter(request)),
        _ => read_add_write("n0", request, values),
    });
    let options = Options {
        latency: 5,
        rate: 300.0,
        ..short()
    };
    assert_first(&writes_back, &options, |it| {
        it.sentence.contains("because n1 still counted from")
    });
}

#[test]
fn a_write_that_lowers_a_key_is_named_and_is_not_called_a_race() {
    let stores_the_delta = scripted(|me, request, values| match (request, values) {
        (Request::Add(delta), [_]) => Continue(KvRequest::Write {
            key: me.into(),
            value: (*delta).into(),
        }),
        _ => read_add_write(me, request, values),
    });
    let options = Options {
        node_count: 1,
        concurrency: 1,
        ..short()
    };
    assert_first(&stores_the_delta, &options, |it| {
        it.sentence.starts_with("n0 lowered key n0 ")
    });
}

#[test]
fn only_ids_that_a_float_prints_look_rounded() {
    let rounded = planted(|node, cx, event| {
        if let Event::Request { from, .. } = event {
            node.number += 37;
            let printed = (((1 << 60) + node.number) as f64).to_string();
            cx.reply(from, Reply::Id(Value::Int(printed.parse().unwrap())));
        }
    });
    assert_first(&rounded, &ids(), |it| {
        it.kind == CauseKind::Rounding && it.lesson.is_empty()
    });

    let wrapping = planted(|node, cx, event| {
        if let Event::Request { from, .. } = event {
            node.number = (node.number + 1) % 8;
            cx.reply(from, Reply::Id(((1 << 60) + node.number).into()));
        }
    });
    assert_first(&wrapping, &ids(), |it| {
        it.kind != CauseKind::Rounding && it.lesson.is_empty()
    });
}

#[test]
fn a_write_of_2_over_1_is_not_taken_for_a_second_add_of_1() {
    let add = |worker: u32, delta| ScriptedOperation {
        at: Duration::from_millis(5) * worker,
        worker,
        action: Action::Add(delta),
    };
    let plan = Plan::Script(Script {
        operations: vec![add(0, 1), add(1, 2)],
        faults: Vec::new(),
        final_reads: vec![0],
    });
    let options = Options {
        node_count: 1,
        latency: 10,
        ..short()
    };

    let (_, checked) = simulate(&options, &plan, 0, &scripted(read_add_write), true).unwrap();
    let causes: Vec<_> = checked
        .causes
        .iter()
        .map(|it| (it.kind, it.support))
        .collect();
    assert_eq!(causes, [(CauseKind::LostUpdate, Support::Sum)]);
}

#[test]
fn a_write_of_the_wrong_amount_is_named() {
    let starts_at_100 = scripted(|me, request, values| match (request, values) {
        (Request::Add(_), [Value::Null]) => read_add_write(me, request, &[Value::Int(100)]),
        _ => read_add_write(me, request, values),
    });
    let options = Options {
        node_count: 1,
        concurrency: 1,
        ..short()
    };
    assert_first(&starts_at_100, &options, |it| {
        it.kind == CauseKind::WrongAmount
    });
}
