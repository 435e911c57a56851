//! Constructors of small nodes: from one function, or from a built-in node with altered requests or answers.

use std::sync::Arc;

use quipu_harness::world::MakeNode;
use quipu_node::nodes::{BuiltIn, Settings};
use quipu_node::{Cx, Effect, Event, Identity, Node, NodeHost, Reply, Request, Rng, Service};

/// A node that consists of one function and a state. The state is lost when the node is killed.
pub(crate) fn node<S: Default + Send + 'static>(step: fn(&mut S, &mut Cx<'_>, Event)) -> MakeNode {
    Arc::new(move || {
        Box::new(Function {
            state: S::default(),
            step,
        })
    })
}

struct Function<S> {
    state: S,
    step: fn(&mut S, &mut Cx<'_>, Event),
}

impl<S: Send> Node for Function<S> {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        (self.step)(&mut self.state, cx, event);
    }
}

/// A built-in node whose incoming requests pass through `request` first. To make the node refuse a request, the cases
/// replace it by one of another workload, such as `Request::Checkout`.
pub(crate) fn map_requests<S: Default + Send + 'static>(
    kind: BuiltIn,
    request: fn(&mut S, &Cx<'_>, Request) -> Request,
) -> MakeNode {
    map_requests_and_replies(kind, request, |_, _, reply| Some(reply))
}

/// A built-in node whose replies pass through `reply`, which returns `None` to drop one.
pub(crate) fn map_replies<S: Default + Send + 'static>(
    kind: BuiltIn,
    reply: fn(&mut S, &Cx<'_>, Reply) -> Option<Reply>,
) -> MakeNode {
    map_requests_and_replies(kind, |_, _, request| request, reply)
}

/// A built-in node with altered requests and answers. Both functions share a state.
pub(crate) fn map_requests_and_replies<S: Default + Send + 'static>(
    kind: BuiltIn,
    request: fn(&mut S, &Cx<'_>, Request) -> Request,
    reply: fn(&mut S, &Cx<'_>, Reply) -> Option<Reply>,
) -> MakeNode {
    Arc::new(move || {
        Box::new(Altered {
            kind,
            host: None,
            state: S::default(),
            request,
            reply,
            service: None,
        })
    })
}

/// A built-in node that sends its RPCs to this service instead of its usual one.
pub(crate) fn with_service(service: Service, kind: BuiltIn) -> MakeNode {
    Arc::new(move || {
        Box::new(Altered {
            kind,
            host: None,
            state: (),
            request: |(), _, request| request,
            reply: |(), _, reply| Some(reply),
            service: Some(service),
        })
    })
}

struct Altered<S> {
    kind: BuiltIn,
    /// The built-in node; `None` until the first event.
    host: Option<NodeHost>,
    state: S,
    request: fn(&mut S, &Cx<'_>, Request) -> Request,
    reply: fn(&mut S, &Cx<'_>, Reply) -> Option<Reply>,
    /// The service that it asks, if not its own.
    service: Option<Service>,
}

impl<S: Send> Node for Altered<S> {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        let event = match event {
            Event::Request { from, request } => Event::Request {
                from,
                request: (self.request)(&mut self.state, cx, request),
            },
            other => other,
        };

        let host = self.host.get_or_insert_with(|| {
            let identity = Identity {
                me: cx.me().clone(),
                nodes: Arc::clone(cx.nodes()),
                boot: cx.boot(),
            };
            NodeHost::new(
                self.kind.build(&Settings::default()),
                identity,
                Rng::new(cx.boot()),
            )
        });

        let mut effects = Vec::new();
        host.step(cx.now(), event, &mut effects);
        for effect in effects {
            match effect {
                Effect::Persist(record) => cx.persist(record),
                Effect::Send { to, message } => cx.send(&to, message),
                Effect::Reply { to, reply } => {
                    if let Some(reply) = (self.reply)(&mut self.state, cx, reply) {
                        cx.reply(to, reply);
                    }
                }
                Effect::Ask {
                    question,
                    service,
                    request,
                    timeout,
                } => {
                    let asked = cx.ask(self.service.unwrap_or(service), request, timeout);
                    assert_eq!(asked, question, "both number their RPCs alike");
                }
                Effect::SetTimer { after, timer } => cx.set_timer(after, timer),
            }
        }
    }
}
