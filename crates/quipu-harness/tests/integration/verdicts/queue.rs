//! `queue`: servers that repeat, lose or invent jobs. Each is one node with the commands of a queue.

use std::collections::{BTreeMap, VecDeque};

use quipu_harness::history::{Delivery, Options, Workload};
use quipu_harness::world::MakeNode;
use quipu_node::{Answer, ErrorKind, Event, Reply, Request, Value};

use crate::verdicts::case::{Case, assert_verdicts};
use crate::verdicts::node::node;

const TWICE: &str = "a job is done twice";
const LOST: &str = "an acknowledged job is lost";
const NEVER_ACCEPTED: &str = "a job is done that was never accepted";

#[test]
fn servers_get_their_verdicts() {
    let on_one_node = |case: Case| case.with(|options| options.node_count = 1);
    let cases = wrong().into_iter().chain(right()).map(on_one_node);
    assert_verdicts(
        Workload::Queue,
        &cases.chain(with_delivery_guarantees()).collect::<Vec<_>>(),
    );
}

#[derive(Clone, Default)]
struct Queue {
    jobs: VecDeque<Value>,
    /// The jobs that each worker has reserved and not yet acknowledged.
    own: BTreeMap<Value, Vec<Value>>,
    /// The number of requests.
    count: u64,
    /// The state that a replica has.
    replica: Option<Box<Queue>>,
}

impl Queue {
    fn serve(&mut self, request: &Request) -> Reply {
        let Request::Custom { kind, fields } = request else {
            return Reply::not_served(request);
        };

        let field = |name: &str| fields.get(name).cloned().unwrap_or(Value::Null);
        let own = self.own.entry(field("worker")).or_default();

        match &**kind {
            "enqueue" => self.jobs.push_back(field("job")),
            "acknowledge" => own.retain(|job| *job != field("job")),
            "recover" => return Reply::Elements(own.clone().into()),
            _ => {
                let job = self.jobs.pop_front();
                if &**kind == "reserve" {
                    own.extend(job.clone());
                }
                return Reply::Kv(Answer::Value(job.unwrap_or(Value::Null)));
            }
        }
        Reply::AddOk
    }
}

/// A queue server whose replies pass through `answer`, which gets the correct reply and may also change the queue.
fn server(answer: fn(&mut Queue, &Request, Reply) -> Reply) -> MakeNode {
    struct Answers(Queue, fn(&mut Queue, &Request, Reply) -> Reply);

    impl quipu_node::Node for Answers {
        fn step(&mut self, cx: &mut quipu_node::Cx<'_>, event: Event) {
            if let Event::Request { from, request } = event {
                self.0.count += 1;
                let reply = self.0.serve(&request);
                let reply = (self.1)(&mut self.0, &request, reply);
                cx.reply(from, reply);
            }
        }
    }

    std::sync::Arc::new(move || Box::new(Answers(Queue::default(), answer)))
}

fn job(reply: &Reply) -> Option<Value> {
    match reply {
        Reply::Kv(Answer::Value(Value::Null)) => None,
        Reply::Kv(Answer::Value(job)) => Some(job.clone()),
        _ => None,
    }
}

/// A job that is handed out on every tenth request is also queued again.
fn repeat(queue: &mut Queue, _: &Request, reply: Reply) -> Reply {
    if queue.count.is_multiple_of(10) {
        queue.jobs.extend(job(&reply));
    }
    reply
}

/// A job that is enqueued on every tenth request is dropped.
fn lose(queue: &mut Queue, request: &Request, reply: Reply) -> Reply {
    if request.kind() == "enqueue" && queue.count.is_multiple_of(10) {
        queue.jobs.pop_back();
    }
    reply
}

/// After a while, a replica with an older state takes over.
fn fail_over(queue: &mut Queue, _: &Request, reply: Reply) -> Reply {
    match queue.count {
        200 => queue.replica = Some(Box::new(queue.clone())),
        220 => {
            *queue = Queue {
                count: queue.count,
                ..*queue.replica.take().unwrap_or_default()
            }
        }
        _ => {}
    }
    reply
}

fn wrong() -> Vec<Case> {
    vec![
        Case::wrong("hands out some jobs twice", TWICE, server(repeat)),
        Case::wrong("drops some jobs", LOST, server(lose)),
        Case::wrong("repeats jobs after a failover", TWICE, server(fail_over)),
        Case::wrong("loses jobs after a failover", LOST, server(fail_over)),
        Case::wrong(
            "hands out nothing",
            LOST,
            server(|_, request, reply| match request.kind() {
                "reserve" | "dequeue" => Reply::Kv(Answer::Value(Value::Null)),
                _ => reply,
            }),
        ),
        Case::wrong(
            "does not remove finished jobs",
            TWICE,
            server(|queue, request, reply| {
                if let Request::Custom { kind, fields } = request
                    && &**kind == "acknowledge"
                {
                    let get = |name| fields.get(name).cloned().unwrap_or(Value::Null);
                    queue.own.entry(get("worker")).or_default().push(get("job"));
                }
                reply
            }),
        ),
        Case::wrong(
            "invents a job",
            NEVER_ACCEPTED,
            server(|queue, _, reply| {
                if queue.count == 100 {
                    queue.jobs.push_back(1_000_000_u64.into());
                }
                reply
            }),
        ),
        Case::wrong(
            "keeps a job that it refuses",
            NEVER_ACCEPTED,
            server(|queue, request, reply| {
                let refuses = request.kind() == "enqueue" && queue.count.is_multiple_of(10);
                if refuses {
                    Reply::error(ErrorKind::Abort, "full")
                } else {
                    reply
                }
            }),
        ),
        Case::wrong("never answers", "never succeeded", node(|(), _, _| {})),
    ]
}

fn right() -> Vec<Case> {
    vec![
        Case::right("works", server(|_, _, reply| reply)),
        Case::right(
            "hands out jobs in another order",
            server(|queue, _, reply| {
                queue.jobs.rotate_left(queue.jobs.len() / 2);
                reply
            }),
        ),
        Case::right(
            "loses some answers",
            server(|queue, request, reply| {
                let is_silent = queue.count.is_multiple_of(20)
                    && !matches!(request.kind(), "recover" | "dequeue");
                if is_silent {
                    Reply::error(ErrorKind::Timeout, "lost")
                } else {
                    reply
                }
            }),
        ),
    ]
}

/// Servers that keep one delivery guarantee and break another.
fn with_delivery_guarantees() -> Vec<Case> {
    fn at_least_once(options: &mut Options) {
        options.node_count = 1;
        options.delivery = Delivery::AtLeastOnce;
    }

    fn at_most_once(options: &mut Options) {
        options.node_count = 1;
        options.delivery = Delivery::AtMostOnce;
    }

    vec![
        Case::right("may hand out jobs twice", server(repeat)).with(at_least_once),
        Case::wrong("must not drop jobs", LOST, server(lose)).with(at_least_once),
        Case::right("may drop jobs", server(lose)).with(at_most_once),
        Case::wrong("must not hand out jobs twice", TWICE, server(repeat)).with(at_most_once),
        Case::wrong(
            "drops nearly all jobs",
            "nearly all jobs are lost",
            server(|queue, _, reply| {
                queue.jobs.clear();
                reply
            }),
        )
        .with(at_most_once),
    ]
}
