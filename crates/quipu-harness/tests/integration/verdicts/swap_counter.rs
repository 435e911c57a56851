//! A counter in one key of `seq-kv`, with a choice of when it acknowledges adds and how it reads.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quipu_harness::world::MakeNode;
use quipu_node::{
    Answer, Cx, ErrorKind, Event, KvError, KvRequest, Node, Reply, ReplyTo, Request, RpcId,
    Service, Timer, Value,
};

/// The moment of `add_ok`. The node always retries until the add is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ack {
    WhenStored,
    AtOnce,
    /// At once if another request is under way, and otherwise when stored.
    AtOnceIfBusy,
    /// At once if the add arrives while a swap is under way, and otherwise when stored.
    AtOnceDuringSwap,
    WhenSwapIsSent,
    /// When the first swap is answered, even by a refusal.
    WhenSwapIsAnswered,
}

/// The way in which the node finds the sum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reads {
    Fenced,
    /// Like `Fenced`, but sums above 20 are off by this much. By then, adds have recovered from stale answers.
    FencedButOff(i128),
    /// Its fence writes the last sum that it has read, which may change nothing.
    FencedWithLastSum,
    /// Its fence writes one of this many random numbers.
    FencedWithOneOf(u64),
    /// It reads this many more times.
    Repeated(u32),
    /// Like `Repeated`, but a missing key is an error. n0 creates the key when it starts.
    RepeatedWithoutDefault(u32),
    /// It reads in the background, and answers from memory.
    Polled,
    /// Like `Polled`, with a fence before each poll.
    PolledWithFence,
}

pub(crate) fn swap_counter(ack: Ack, reads: Reads) -> MakeNode {
    Arc::new(move || {
        Box::new(SwapCounter {
            ack,
            reads,
            known: 0,
            open: BTreeMap::new(),
        })
    })
}

/// A request to the store.
#[derive(Clone, Copy)]
enum Step {
    ReadForAdd(i128),
    Swap(i128),
    Fence,
    Read { left: u32 },
}

struct SwapCounter {
    ack: Ack,
    reads: Reads,
    /// The sum that the store returned last.
    known: i128,
    /// The open requests, each with the client that still waits.
    open: BTreeMap<RpcId, (Step, Option<ReplyTo>)>,
}

impl SwapCounter {
    fn ask(&mut self, cx: &mut Cx<'_>, step: Step, mut client: Option<ReplyTo>) {
        let key = "sum".into();
        let request = match step {
            Step::ReadForAdd(_) | Step::Read { .. } => KvRequest::Read { key },
            Step::Swap(delta) => KvRequest::CompareAndSwap {
                key,
                from: Value::Int(self.known),
                to: Value::Int(self.known + delta),
                create_if_not_exists: true,
            },
            Step::Fence => KvRequest::Write {
                key: cx.me().as_str().into(),
                value: match self.reads {
                    Reads::FencedWithLastSum => Value::Int(self.known),
                    Reads::FencedWithOneOf(count) => cx.rng().below(count).into(),
                    _ => cx.now().as_nanos().into(),
                },
            },
        };
        let question = cx.ask(Service::SeqKv, request, Duration::from_secs(1));

        let is_due = match (self.ack, step) {
            (Ack::AtOnce, Step::ReadForAdd(_)) | (Ack::WhenSwapIsSent, Step::Swap(_)) => true,
            (Ack::AtOnceIfBusy, Step::ReadForAdd(_)) => !self.open.is_empty(),
            (Ack::AtOnceDuringSwap, Step::ReadForAdd(_)) => self
                .open
                .values()
                .any(|(open, _)| matches!(open, Step::Swap(_))),
            _ => false,
        };
        reply(cx, client.take_if(|_| is_due), Reply::AddOk);
        self.open.insert(question, (step, client));
    }

    fn on_answer(&mut self, cx: &mut Cx<'_>, question: RpcId, result: &Result<Answer, KvError>) {
        let (step, mut client) = self.open.remove(&question).expect("an open request");
        if let Ok(Answer::Value(Value::Int(sum))) = result {
            self.known = *sum;
        }

        match step {
            Step::ReadForAdd(delta) => self.ask(cx, Step::Swap(delta), client),
            Step::Swap(_) if result.is_ok() => reply(cx, client, Reply::AddOk),
            Step::Swap(delta) => {
                let is_due = self.ack == Ack::WhenSwapIsAnswered;
                reply(cx, client.take_if(|_| is_due), Reply::AddOk);
                self.ask(cx, Step::ReadForAdd(delta), client);
            }
            Step::Fence => self.ask(cx, Step::Read { left: 0 }, client),
            Step::Read { left: 0 }
                if result.is_err() && matches!(self.reads, Reads::RepeatedWithoutDefault(_)) =>
            {
                reply(cx, client, Reply::error(ErrorKind::Crash, "no such key"));
            }
            Step::Read { left: 0 } => {
                let error = match self.reads {
                    Reads::FencedButOff(error) if self.known > 20 => error,
                    _ => 0,
                };
                reply(cx, client, Reply::Counter(self.known + error));
            }
            Step::Read { left } => self.ask(cx, Step::Read { left: left - 1 }, client),
        }
    }
}

impl Node for SwapCounter {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        let (read, is_polling) = match self.reads {
            Reads::Fenced
            | Reads::FencedButOff(_)
            | Reads::FencedWithLastSum
            | Reads::FencedWithOneOf(_) => (Step::Fence, false),
            Reads::Repeated(left) | Reads::RepeatedWithoutDefault(left) => {
                (Step::Read { left }, false)
            }
            Reads::Polled => (Step::Read { left: 0 }, true),
            Reads::PolledWithFence => (Step::Fence, true),
        };

        let creates_key =
            matches!(self.reads, Reads::RepeatedWithoutDefault(_)) && cx.me().as_str() == "n0";

        match event {
            Event::Start { .. } if creates_key => self.ask(cx, Step::Swap(0), None),
            Event::Start { .. } | Event::Timer(_) if is_polling => {
                self.ask(cx, read, None);
                cx.set_timer(Duration::from_millis(300), Timer::Round(0));
            }
            Event::Request { from, request } => match request {
                Request::Add(delta) => self.ask(cx, Step::ReadForAdd(delta.into()), Some(from)),
                _ if is_polling => cx.reply(from, Reply::Counter(self.known)),
                _ => self.ask(cx, read, Some(from)),
            },
            Event::Answer { question, result } => self.on_answer(cx, question, &result),
            _ => {}
        }
    }
}

fn reply(cx: &mut Cx<'_>, client: Option<ReplyTo>, reply: Reply) {
    if let Some(client) = client {
        cx.reply(client, reply);
    }
}
