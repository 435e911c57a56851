//! `lock`: servers whose lock has two holders, expires too early or too late, or has wrong fencing tokens.

use std::time::Duration;

use quipu_harness::history::Workload;
use quipu_harness::world::MakeNode;
use quipu_node::{Answer, Cx, Event, Node, Reply, Request, Time, Value};

use crate::verdicts::case::{Case, assert_verdicts};
use crate::verdicts::node::node;

const TWO_HOLDERS: &str = "two clients hold the lock at the same time";
const ENDS_EARLY: &str = "a lock is gone before its time";

#[test]
fn servers_get_their_verdicts() {
    assert_verdicts(Workload::Lock, &cases());
}

#[derive(Default)]
struct Lock {
    /// The holder's own token, and the time at which the lock expires.
    holder: Option<(Value, Time)>,
    /// The time at which the last holder's lock expires.
    expires: Time,
    /// The fencing token of the last holder.
    number: u64,
    /// The number of requests.
    count: u64,
}

impl Lock {
    fn serve(&mut self, now: Time, request: &Request) -> Value {
        let Request::Custom { kind, fields } = request else {
            return Value::Null;
        };

        let token = fields.get("token").cloned().unwrap_or(Value::Null);
        self.count += 1;
        self.holder.take_if(|(_, expires)| *expires <= now);

        if &**kind == "unlock" {
            return u64::from(
                self.holder
                    .take_if(|(holder, _)| *holder == token)
                    .is_some(),
            )
            .into();
        }

        if self.holder.is_some() {
            return Value::Null;
        }

        let span = fields
            .get("milliseconds")
            .and_then(Value::as_int)
            .unwrap_or(0);
        self.expires = now + Duration::from_millis(u64::try_from(span).unwrap_or(0));
        self.holder = Some((token, self.expires));
        self.number += 1;
        self.number.into()
    }
}

/// A lock server. `change` may alter the lock before each request, and `answer` the lock and the result after it.
fn server(change: fn(&mut Lock), answer: fn(&mut Lock, Value) -> Value) -> MakeNode {
    struct Server(Lock, fn(&mut Lock), fn(&mut Lock, Value) -> Value);

    impl Node for Server {
        fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
            if let Event::Request { from, request } = event {
                (self.1)(&mut self.0);
                let value = self.0.serve(cx.now(), &request);
                cx.reply(from, Reply::Kv(Answer::Value((self.2)(&mut self.0, value))));
            }
        }
    }

    std::sync::Arc::new(move || Box::new(Server(Lock::default(), change, answer)))
}

fn cases() -> Vec<Case> {
    let same = |_: &mut Lock, value| value;
    let single = vec![
        Case::wrong(
            "gives the lock to everybody",
            TWO_HOLDERS,
            server(|lock| lock.holder = None, same),
        ),
        Case::wrong(
            "forgets the lock after a failover",
            ENDS_EARLY,
            server(
                |lock| drop(lock.holder.take_if(|_| lock.count.is_multiple_of(20))),
                same,
            ),
        ),
        Case::wrong(
            "lets the lock expire too soon",
            ENDS_EARLY,
            server(
                |_| {},
                |lock, value| {
                    if let Some((_, expires)) = &mut lock.holder {
                        *expires = Time::from_nanos(lock.expires.as_nanos() - 900_000_000);
                    }
                    value
                },
            ),
        ),
        Case::wrong(
            "never lets the lock expire",
            "a free lock is refused",
            server(
                |lock| {
                    lock.holder
                        .iter_mut()
                        .for_each(|(_, expires)| *expires = Time::from_nanos(u64::MAX));
                },
                same,
            ),
        ),
        Case::wrong(
            "gives all holders the same number",
            "a late write of an old holder is accepted",
            server(|lock| lock.number = 0, same),
        ),
        Case::wrong(
            "counts from an older number after a failover",
            "a fencing number goes back",
            server(
                |lock| lock.number /= if lock.count == 300 { 2 } else { 1 },
                same,
            ),
        ),
        Case::wrong("never answers", "never succeeded", node(|(), _, _| {})),
        Case::wrong(
            "refuses the lock",
            "a free lock is refused",
            server(|_| {}, |_, _| Value::Null),
        ),
        Case::wrong_if_strict(
            "keeps a released lock until it expires",
            "a released lock stays taken",
            server(
                |_| {},
                |lock, value| {
                    lock.holder.get_or_insert((Value::Null, lock.expires));
                    value
                },
            ),
        ),
        Case::right("works", server(|_| {}, same)),
        Case::right(
            "has no numbers",
            server(
                |_| {},
                |_, value| {
                    if value == Value::Null {
                        value
                    } else {
                        Value::text("OK")
                    }
                },
            ),
        ),
    ];

    let on_one_node = |case: Case| case.with(|options| options.node_count = 1);
    let separate = Case::wrong(
        "has a lock of its own on each node",
        TWO_HOLDERS,
        server(|_| {}, same),
    );
    single
        .into_iter()
        .map(on_one_node)
        .chain([separate])
        .collect()
}
