//! Records the value that each node would return to a read, after every request and message that it handles.
//!
//! This extra read, a *probe*, runs outside the simulator, and its effects are discarded. It draws no random number of
//! the run, so the run stays the same unless reading changes the node.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quipu_harness::history::{Plan, Run};
use quipu_harness::run::shrink::ScriptedRun;
use quipu_harness::run::simulate;
use quipu_harness::world::MakeNode;
use quipu_node::{
    Cx, Effect, Event, Identity, Node, NodeHost, NodeId, REPLY_WITHIN, Reply, ReplyTo, Request,
    Rng, Time,
};
use quipu_sim::{Endpoint, TraceEvent, TraceKind};

/// Repeats `run` with probes. Returns one entry per event of its trace: for a delivery to a node, the reply to a read
/// right after it. All entries are `None` if the nodes use a service, or if probing has changed the run.
pub(super) fn values(failing: &ScriptedRun, make: &MakeNode, run: &Run) -> Vec<Option<Reply>> {
    let mut probes = probes(failing, make, run).unwrap_or_default();
    let value = |event: &TraceEvent| {
        let Endpoint::Node(_) = event.to else {
            return None;
        };
        if !matches!(event.kind, TraceKind::Received | TraceKind::Duplicated) {
            return None;
        }

        let node = event.to.to_string();
        let index = probes
            .iter()
            .position(|probe| probe.at == event.at && probe.node.as_str() == node)?;
        probes.remove(index).reply
    };
    run.trace.iter().map(value).collect()
}

/// Repeats the run with [`Probed`] nodes. `None` if the nodes use a service, or if the trace differs from that of
/// `run`.
fn probes(failing: &ScriptedRun, make: &MakeNode, run: &Run) -> Option<Vec<Probe>> {
    if run
        .trace
        .iter()
        .any(|event| matches!(event.to, Endpoint::Service(_)))
    {
        return None;
    }

    let log = Arc::new(Mutex::new(Vec::new()));
    let make = Arc::clone(make);
    let shared = Arc::clone(&log);
    let probed: MakeNode = Arc::new(move || {
        Box::new(Probed {
            node: Shared(Arc::new(Mutex::new(make()))),
            log: Arc::clone(&shared),
        })
    });

    let plan = Plan::Script(failing.script.clone());
    let (again, _) = simulate(&failing.options, &plan, failing.world_seed, &probed, true).ok()?;
    if again.trace != run.trace {
        return None;
    }
    Some(std::mem::take(&mut *lock(&log)))
}

/// The result of one extra read.
struct Probe {
    node: NodeId,
    at: Time,
    /// `None` if the node did not answer at once, or answered with an error.
    reply: Option<Reply>,
}

/// A node that is read after every delivery.
struct Probed {
    node: Shared,
    log: Arc<Mutex<Vec<Probe>>>,
}

impl Node for Probed {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        let is_delivery = matches!(event, Event::Request { .. } | Event::Peer { .. });
        self.node.step(cx, event);
        if is_delivery {
            let probe = Probe {
                node: cx.me().clone(),
                at: cx.now(),
                reply: self.read(cx),
            };
            lock(&self.log).push(probe);
        }
    }
}

impl Probed {
    fn read(&self, cx: &Cx<'_>) -> Option<Reply> {
        let identity = Identity {
            me: cx.me().clone(),
            nodes: Arc::clone(cx.nodes()),
            boot: cx.boot(),
        };
        let mut host = NodeHost::new(Box::new(self.node.clone()), identity, Rng::new(0));
        let from = ReplyTo {
            client: "probe".into(),
            msg_id: 0,
            deadline: cx.now() + REPLY_WITHIN,
        };

        let mut effects = Vec::new();
        host.step(
            cx.now(),
            Event::Request {
                from: from.clone(),
                request: Request::Read,
            },
            &mut effects,
        );

        effects.into_iter().find_map(|effect| match effect {
            Effect::Reply {
                reply: Reply::Error { .. },
                ..
            } => None,
            Effect::Reply { to, reply } if to == from => Some(reply),
            _ => None,
        })
    }
}

/// A handle to a node, which both the simulator and the probe drive.
#[derive(Clone)]
struct Shared(Arc<Mutex<Box<dyn Node>>>);

impl Node for Shared {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        lock(&self.0).step(cx, event);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
