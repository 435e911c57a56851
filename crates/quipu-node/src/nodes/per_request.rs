//! A node made from one async function, which runs once per request.

use std::fmt;
use std::future::Future;
use std::sync::Arc;

use crate::coroutine::{Coroutines, Line};
use crate::node::{Cx, Event, Identity, Node, ReplyTo};
use crate::{Reply, Request, Time};

/// The context of a request, passed to the handler.
#[derive(Clone, Debug)]
pub struct Call {
    /// The coroutine's handle for RPCs, pauses and the time.
    pub line: Line,
    /// The identity of this node.
    pub identity: Arc<Identity>,
    /// The latest time for the reply.
    pub deadline: Time,
}

/// Runs `handler` once per request, all requests concurrently, and replies with its result.
///
/// This is the simplest way to write a stateless node on top of a key-value service.
pub struct PerRequest<H> {
    handler: H,
    coroutines: Coroutines<(ReplyTo, Reply)>,
}

impl<H, F> PerRequest<H>
where
    H: Fn(Call, Request) -> F + Send,
    F: Future<Output = Reply> + Send + 'static,
{
    /// Creates a node that answers every request with `handler`.
    pub const fn new(handler: H) -> Self {
        Self {
            handler,
            coroutines: Coroutines::new(),
        }
    }
}

impl<H, F> Node for PerRequest<H>
where
    H: Fn(Call, Request) -> F + Send,
    F: Future<Output = Reply> + Send + 'static,
{
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        let ended = match event {
            Event::Request { from, request } => {
                let identity = Arc::new(cx.identity.clone());
                let handler = &self.handler;
                self.coroutines.start(cx, |line| {
                    let call = Call {
                        line,
                        identity,
                        deadline: from.deadline,
                    };
                    let reply = handler(call, request);
                    async move { (from, reply.await) }
                })
            }
            Event::Answer { question, result } => self.coroutines.answer(cx, question, result),
            Event::Timer(timer) => self.coroutines.timer(cx, timer),
            Event::Start { .. } | Event::Peer { .. } | Event::Durable { .. } => None,
        };

        if let Some((to, reply)) = ended {
            cx.reply(to, reply);
        }
    }
}

impl<H> fmt::Debug for PerRequest<H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PerRequest")
            .field("talks", &self.coroutines)
            .finish_non_exhaustive()
    }
}
