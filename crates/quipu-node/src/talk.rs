//! Sequential conversations with a service, written as `async fn`s that run inside a node's step.
//!
//! A **talk** takes its inputs by value and a [`Line`] to ask on, and returns a value. The node keeps the talk, passes
//! each answer to it, and polls it in the same synchronous step with a no-op waker. The node needs no executor and no
//! locks, and none of its state is borrowed across an await. The world sees the same effects as from a hand-written
//! state machine.
//!
//! A talk may only await its line. It panics if it awaits anything else, because it would never be woken.

use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use crate::kv::{Answer, KvError, KvRequest, Service};
use crate::node::{Cx, Effect, QuestionId, Timer};
use crate::rng::Rng;
use crate::time::Time;

/// The open talks of a node. `T` is the result of a talk: normally everything that the node needs to apply it.
///
/// Start a talk with [`Talks::start`]. Pass every [`crate::Event::Answer`] to [`Talks::answer`] and every
/// [`Timer::Talk`] to [`Talks::timer`]. Each of them returns the talk's result if the talk has ended.
pub struct Talks<T> {
    open: BTreeMap<u64, Talk<T>>,
    asked: BTreeMap<QuestionId, u64>,
    started: u64,
}

struct Talk<T> {
    future: Pin<Box<dyn Future<Output = T> + Send>>,
    line: Line,
}

/// A talk's connection to its node. It asks questions, pauses, and gives the time and random numbers. Clones share it.
#[derive(Clone)]
pub struct Line {
    shared: Arc<Mutex<Exchange>>,
}

/// The state shared by a talk and its node. Normally one question is open; several are open when asked in parallel.
#[derive(Debug)]
struct Exchange {
    now: Time,
    rng: Rng,
    asked: u64,
    outgoing: Vec<(u64, Outgoing)>,
    open: BTreeMap<QuestionId, u64>,
    arrived: BTreeMap<u64, Result<Answer, KvError>>,
}

#[derive(Debug)]
enum Outgoing {
    Ask {
        service: Service,
        request: KvRequest,
        timeout: Duration,
    },
    Pause(Duration),
}

impl<T> Talks<T> {
    /// Creates an empty set of talks.
    pub const fn new() -> Self {
        Self {
            open: BTreeMap::new(),
            asked: BTreeMap::new(),
            started: 0,
        }
    }

    /// Starts a talk. Returns its result if it ended without asking anything.
    pub fn start<F>(&mut self, cx: &mut Cx<'_>, talk: impl FnOnce(Line) -> F) -> Option<T>
    where
        F: Future<Output = T> + Send + 'static,
    {
        let line = Line::new(cx.now(), cx.rng().fork());
        let future: Pin<Box<dyn Future<Output = T> + Send>> = Box::pin(talk(line.clone()));
        self.started += 1;
        self.poll(cx, self.started, Talk { future, line })
    }

    /// Passes an answer to the talk that asked. Returns the talk's result if it has ended.
    pub fn answer(
        &mut self,
        cx: &mut Cx<'_>,
        question: QuestionId,
        result: Result<Answer, KvError>,
    ) -> Option<T> {
        let id = self.asked.remove(&question)?;
        let talk = self.open.remove(&id)?;
        talk.line.deliver(question, result);
        self.poll(cx, id, talk)
    }

    /// Ends the pause that a [`Timer::Talk`] was set for. Returns the talk's result if it has ended.
    pub fn timer(&mut self, cx: &mut Cx<'_>, timer: Timer) -> Option<T> {
        match timer {
            // A pause is a question that the clock answers. The content of the answer is ignored.
            Timer::Talk(question) => self.answer(cx, question, Ok(Answer::Written)),
            _ => None,
        }
    }

    /// The number of open talks.
    pub fn len(&self) -> usize {
        self.open.len()
    }

    /// Returns true if no talk is open.
    pub fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    fn poll(&mut self, cx: &mut Cx<'_>, id: u64, mut talk: Talk<T>) -> Option<T> {
        talk.line.lock().now = cx.now();
        let polled = talk
            .future
            .as_mut()
            .poll(&mut Context::from_waker(Waker::noop()));
        match polled {
            Poll::Ready(result) => {
                // The talk did not wait for these questions. Their answers will be ignored.
                for question in talk.line.forget_open() {
                    self.asked.remove(&question);
                }
                Some(result)
            }
            Poll::Pending => {
                talk.line.dispatch(cx, |question| {
                    self.asked.insert(question, id);
                });
                assert!(
                    talk.line.is_waiting(),
                    "a talk awaited something that is not its line"
                );
                self.open.insert(id, talk);
                None
            }
        }
    }
}

impl<T> Default for Talks<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> fmt::Debug for Talks<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Talks")
            .field("open", &self.open.len())
            .field("asked", &self.asked)
            .finish_non_exhaustive()
    }
}

impl Line {
    /// Asks a service. The question is sent when the talk next awaits. To ask several questions in parallel, create all
    /// futures first and then await them one by one.
    pub fn ask(
        &self,
        service: Service,
        request: KvRequest,
        timeout: Duration,
    ) -> impl Future<Output = Result<Answer, KvError>> + Send + use<> {
        self.put(Outgoing::Ask {
            service,
            request,
            timeout,
        })
    }

    /// Waits for a span.
    pub async fn pause(&self, span: Duration) {
        // The answer has no content.
        let _ = self.put(Outgoing::Pause(span)).await;
    }

    /// The current time.
    pub fn now(&self) -> Time {
        self.lock().now
    }

    /// A random number below `bound`, from this talk's own generator.
    pub fn random_below(&self, bound: u64) -> u64 {
        self.lock().rng.below(bound)
    }

    fn new(now: Time, rng: Rng) -> Self {
        let exchange = Exchange {
            now,
            rng,
            asked: 0,
            outgoing: Vec::new(),
            open: BTreeMap::new(),
            arrived: BTreeMap::new(),
        };
        Self {
            shared: Arc::new(Mutex::new(exchange)),
        }
    }

    fn put(&self, outgoing: Outgoing) -> Asked {
        let mut exchange = self.lock();
        exchange.asked += 1;
        let ticket = exchange.asked;
        exchange.outgoing.push((ticket, outgoing));
        drop(exchange);
        Asked {
            line: self.clone(),
            ticket,
        }
    }

    /// Turns the talk's questions into effects, and passes their numbers to `on_question`.
    fn dispatch(&self, cx: &mut Cx<'_>, mut on_question: impl FnMut(QuestionId)) {
        let mut exchange = self.lock();
        for (ticket, outgoing) in std::mem::take(&mut exchange.outgoing) {
            let question = match outgoing {
                Outgoing::Ask {
                    service,
                    request,
                    timeout,
                } => cx.ask(service, request, timeout),
                Outgoing::Pause(after) => {
                    let question = cx.next_question();
                    cx.effects.push(Effect::SetTimer {
                        after,
                        timer: Timer::Talk(question),
                    });
                    question
                }
            };
            exchange.open.insert(question, ticket);
            on_question(question);
        }
    }

    fn deliver(&self, question: QuestionId, result: Result<Answer, KvError>) {
        let mut exchange = self.lock();
        if let Some(ticket) = exchange.open.remove(&question) {
            exchange.arrived.insert(ticket, result);
        }
    }

    fn forget_open(&self) -> Vec<QuestionId> {
        std::mem::take(&mut self.lock().open).into_keys().collect()
    }

    fn is_waiting(&self) -> bool {
        !self.lock().open.is_empty()
    }

    fn lock(&self) -> MutexGuard<'_, Exchange> {
        // Only one thread uses a talk. The mutex makes the futures `Send`, which real engines need.
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Line")
    }
}

/// The future answer to one question.
struct Asked {
    line: Line,
    ticket: u64,
}

impl Future for Asked {
    type Output = Result<Answer, KvError>;

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Self::Output> {
        match self.line.lock().arrived.remove(&self.ticket) {
            Some(result) => Poll::Ready(result),
            None => Poll::Pending,
        }
    }
}
