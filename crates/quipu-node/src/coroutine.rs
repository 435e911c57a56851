//! Coroutines: sequences of RPCs, written as `async fn`s that run inside `Node::step`, a node's event handler.
//!
//! A coroutine takes its inputs by value and a [`Line`] for its RPCs, and returns a value. The node keeps the
//! coroutine, passes each answer to it, and polls it in the same synchronous step with a no-op waker. The node needs no
//! executor and no locks, and none of its state is borrowed across an await. The runtime sees the same effects as from
//! a hand-written state machine.
//!
//! A coroutine may only await its `Line`. It panics if it awaits anything else, because it would never be woken.

use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use crate::kv::{Answer, KvError, KvRequest, Service};
use crate::node::{Cx, Effect, RpcId, Timer};
use crate::rng::Rng;
use crate::time::Time;

/// The running coroutines of a node. `T` is a coroutine's result, and normally holds everything that the node needs to
/// finish the request.
///
/// Start a coroutine with [`Coroutines::start`]. Pass every [`crate::Event::Answer`] to [`Coroutines::answer`] and
/// every [`Timer::Talk`] to [`Coroutines::timer`]. Each of them returns the coroutine's result if it has ended.
pub struct Coroutines<T> {
    /// The suspended coroutines by number.
    suspended: BTreeMap<u64, Coroutine<T>>,
    /// The number of the coroutine that waits for each RPC or pause.
    coroutine_by_rpc: BTreeMap<RpcId, u64>,
    /// The number of coroutines started so far.
    started: u64,
}

struct Coroutine<T> {
    future: Pin<Box<dyn Future<Output = T> + Send>>,
    line: Line,
}

/// A coroutine's handle to its node. It sends RPCs, pauses, and gives the time and random numbers. Clones share it.
#[derive(Clone)]
pub struct Line {
    shared: Arc<Mutex<Exchange>>,
}

/// The state shared by a coroutine and its node.
///
/// An RPC gets its [`RpcId`] only when the node dispatches it, so its future identifies it by a *ticket*.
#[derive(Debug)]
struct Exchange {
    now: Time,
    rng: Rng,
    /// The last ticket that was issued.
    last_ticket: u64,
    /// The RPCs and pauses that the node has not dispatched yet, with their tickets.
    outgoing: Vec<(u64, Outgoing)>,
    /// The tickets of the RPCs in flight. There are several if the coroutine sends them in parallel.
    in_flight: BTreeMap<RpcId, u64>,
    /// The answers that their futures have not taken yet, by ticket.
    answers: BTreeMap<u64, Result<Answer, KvError>>,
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

impl<T> Coroutines<T> {
    /// Creates an empty set of coroutines.
    pub const fn new() -> Self {
        Self {
            suspended: BTreeMap::new(),
            coroutine_by_rpc: BTreeMap::new(),
            started: 0,
        }
    }

    /// Starts a coroutine. Returns its result if it ended without waiting.
    pub fn start<F>(&mut self, cx: &mut Cx<'_>, coroutine: impl FnOnce(Line) -> F) -> Option<T>
    where
        F: Future<Output = T> + Send + 'static,
    {
        let line = Line::new(cx.now(), cx.rng().fork());
        let future: Pin<Box<dyn Future<Output = T> + Send>> = Box::pin(coroutine(line.clone()));
        self.started += 1;
        self.poll(cx, self.started, Coroutine { future, line })
    }

    /// Passes an answer to the coroutine that sent the RPC, and resumes it. Returns its result if it has ended. An
    /// answer that no coroutine waits for is ignored.
    pub fn answer(
        &mut self,
        cx: &mut Cx<'_>,
        question: RpcId,
        result: Result<Answer, KvError>,
    ) -> Option<T> {
        let id = self.coroutine_by_rpc.remove(&question)?;
        let coroutine = self.suspended.remove(&id)?;
        coroutine.line.deliver(question, result);
        self.poll(cx, id, coroutine)
    }

    /// Ends the pause that a [`Timer::Talk`] was set for. Returns the coroutine's result if it has ended. Other timers
    /// are ignored.
    pub fn timer(&mut self, cx: &mut Cx<'_>, timer: Timer) -> Option<T> {
        match timer {
            // A pause is an RPC that the clock answers. The content of the answer is ignored.
            Timer::Talk(question) => self.answer(cx, question, Ok(Answer::Written)),
            _ => None,
        }
    }

    /// The number of running coroutines.
    pub fn len(&self) -> usize {
        self.suspended.len()
    }

    /// Returns true if no coroutine is running.
    pub fn is_empty(&self) -> bool {
        self.suspended.is_empty()
    }

    /// Polls a coroutine and returns its result if it ends. If it suspends, stores it and sends its RPCs.
    fn poll(&mut self, cx: &mut Cx<'_>, id: u64, mut coroutine: Coroutine<T>) -> Option<T> {
        coroutine.line.lock().now = cx.now();
        let polled = coroutine
            .future
            .as_mut()
            .poll(&mut Context::from_waker(Waker::noop()));

        match polled {
            Poll::Ready(result) => {
                // The coroutine did not wait for these RPCs. Their answers will be ignored.
                for question in coroutine.line.take_in_flight() {
                    self.coroutine_by_rpc.remove(&question);
                }
                Some(result)
            }
            Poll::Pending => {
                coroutine.line.dispatch(cx, |question| {
                    self.coroutine_by_rpc.insert(question, id);
                });
                assert!(
                    coroutine.line.is_waiting(),
                    "a coroutine awaited something that is not its line"
                );
                self.suspended.insert(id, coroutine);
                None
            }
        }
    }
}

impl<T> Default for Coroutines<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> fmt::Debug for Coroutines<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Coroutines")
            .field("open", &self.suspended.len())
            .field("asked", &self.coroutine_by_rpc)
            .finish_non_exhaustive()
    }
}

impl Line {
    /// Queues an RPC to a service. It is sent when the coroutine next suspends, and never if the coroutine ends first.
    /// To send several in parallel, create all futures first and then await them one by one.
    pub fn ask(
        &self,
        service: Service,
        request: KvRequest,
        timeout: Duration,
    ) -> impl Future<Output = Result<Answer, KvError>> + Send + use<> {
        self.enqueue(Outgoing::Ask {
            service,
            request,
            timeout,
        })
    }

    /// Waits for a duration.
    pub async fn pause(&self, span: Duration) {
        // The answer has no content.
        let _ = self.enqueue(Outgoing::Pause(span)).await;
    }

    /// The current time.
    pub fn now(&self) -> Time {
        self.lock().now
    }

    /// A random number below `bound`, from this coroutine's own generator.
    pub fn random_below(&self, bound: u64) -> u64 {
        self.lock().rng.below(bound)
    }

    /// Draws a random number by which a coroutine recognises its own change in a store. Every JSON reader keeps it exact.
    pub(crate) fn draw_tag(&self) -> u64 {
        self.random_below(1 << 53)
    }

    fn new(now: Time, rng: Rng) -> Self {
        let exchange = Exchange {
            now,
            rng,
            last_ticket: 0,
            outgoing: Vec::new(),
            in_flight: BTreeMap::new(),
            answers: BTreeMap::new(),
        };
        Self {
            shared: Arc::new(Mutex::new(exchange)),
        }
    }

    /// Queues an RPC or a pause under a new ticket, and returns the future for its answer.
    fn enqueue(&self, outgoing: Outgoing) -> PendingAnswer {
        let mut exchange = self.lock();
        exchange.last_ticket += 1;
        let ticket = exchange.last_ticket;
        exchange.outgoing.push((ticket, outgoing));
        drop(exchange);

        PendingAnswer {
            line: self.clone(),
            ticket,
        }
    }

    /// Turns the queued RPCs and pauses into effects, and passes their numbers to `on_rpc`.
    fn dispatch(&self, cx: &mut Cx<'_>, mut on_rpc: impl FnMut(RpcId)) {
        let mut exchange = self.lock();
        for (ticket, outgoing) in std::mem::take(&mut exchange.outgoing) {
            let question = match outgoing {
                Outgoing::Ask {
                    service,
                    request,
                    timeout,
                } => cx.ask(service, request, timeout),
                Outgoing::Pause(after) => {
                    let question = cx.next_rpc_id();
                    cx.effects.push(Effect::SetTimer {
                        after,
                        timer: Timer::Talk(question),
                    });
                    question
                }
            };

            exchange.in_flight.insert(question, ticket);
            on_rpc(question);
        }
    }

    /// Stores an answer until its future is polled.
    fn deliver(&self, question: RpcId, result: Result<Answer, KvError>) {
        let mut exchange = self.lock();
        if let Some(ticket) = exchange.in_flight.remove(&question) {
            exchange.answers.insert(ticket, result);
        }
    }

    fn take_in_flight(&self) -> Vec<RpcId> {
        std::mem::take(&mut self.lock().in_flight)
            .into_keys()
            .collect()
    }

    fn is_waiting(&self) -> bool {
        !self.lock().in_flight.is_empty()
    }

    fn lock(&self) -> MutexGuard<'_, Exchange> {
        // Only one thread uses a coroutine. The mutex makes the futures `Send`, which real engines need.
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Line")
    }
}

/// The future answer to one RPC.
struct PendingAnswer {
    line: Line,
    ticket: u64,
}

impl Future for PendingAnswer {
    type Output = Result<Answer, KvError>;

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Self::Output> {
        match self.line.lock().answers.remove(&self.ticket) {
            Some(result) => Poll::Ready(result),
            None => Poll::Pending,
        }
    }
}
