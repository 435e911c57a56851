//! A small replicated store, used by all test nodes that serve sets, registers, carts and texts.
//!
//! It keeps named entries. Removed entries stay removed. Changes are sent at once, and whole states periodically. Each
//! node consists of this store and a function that serves requests. A wrong node differs from the correct function in
//! one kind of request.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quipu_harness::history::{LatencyDistribution, NemesisKind, Options};
use quipu_harness::world::MakeNode;
use quipu_node::{Change, ChangeKind, Cx, Event, Node, PeerMessage, Reply, Request, Timer, Value};

/// Interval at which a node sends its whole state to the others.
const ROUND: Duration = Duration::from_secs(1);

/// The state of one node.
#[derive(Debug, Default)]
pub(crate) struct Store {
    /// The current entries by name.
    pub(crate) live: BTreeMap<Arc<str>, Value>,
    /// The names of removed entries.
    pub(crate) gone: BTreeSet<Arc<str>>,
    /// The prefix of all names that this incarnation of the node creates.
    pub(crate) me: String,
    /// A random number for this incarnation of the node, and the number of names created so far.
    boot: u64,
    made: u64,
    /// The names of entries created or removed here and not sent yet.
    unsent: BTreeSet<Arc<str>>,
}

impl Store {
    /// Creates a unique name.
    pub(crate) fn name(&mut self) -> Arc<str> {
        self.made += 1;
        format!("{}.{}", self.me, self.made).into()
    }

    /// Creates a unique number above 0.
    pub(crate) fn number(&mut self) -> u64 {
        self.made += 1;
        self.boot / 4 + self.made
    }

    /// Creates an entry and returns its name.
    pub(crate) fn make(&mut self, entry: Value) -> Arc<str> {
        let name = self.name();
        self.put(Arc::clone(&name), entry);
        name
    }

    /// Creates an entry with the given name, which must be unique.
    pub(crate) fn put(&mut self, name: Arc<str>, entry: Value) {
        self.live.insert(Arc::clone(&name), entry);
        self.unsent.insert(name);
    }

    /// Removes the entries that `which` selects, and returns their names.
    pub(crate) fn remove(&mut self, which: impl Fn(&Value) -> bool) -> Vec<Arc<str>> {
        let names = self.named(which);
        self.take(&names);
        names
    }

    /// Removes the entries with these names.
    pub(crate) fn take(&mut self, names: &[Arc<str>]) {
        for name in names {
            self.live.remove(name);
            self.gone.insert(Arc::clone(name));
            self.unsent.insert(Arc::clone(name));
        }
    }

    /// The names of the entries that `which` selects.
    pub(crate) fn named(&self, which: impl Fn(&Value) -> bool) -> Vec<Arc<str>> {
        self.live
            .iter()
            .filter(|(_, entry)| which(entry))
            .map(|(name, _)| Arc::clone(name))
            .collect()
    }

    fn join(&mut self, state: &Value) {
        let Value::List(parts) = state else { return };
        let [Value::Map(live), Value::List(gone)] = &**parts else {
            return;
        };

        for name in gone.iter().filter_map(Value::as_text) {
            self.live.remove(name);
            self.gone.insert(name.into());
        }

        let added = live.iter().filter(|(name, _)| !self.gone.contains(*name));
        self.live
            .extend(added.map(|(name, entry)| (Arc::clone(name), entry.clone())));
    }

    /// The part of the state whose names `which` selects.
    fn state(&self, which: impl Fn(&Arc<str>) -> bool) -> Value {
        let live = self.live.iter().filter(|(name, _)| which(name));
        let gone = self
            .gone
            .iter()
            .filter(|name| which(name))
            .map(|name| Value::Text(Arc::clone(name)));
        let live = Value::map(live.map(|(name, entry)| (Arc::clone(name), entry.clone())));
        Value::List([live, Value::List(gone.collect())].into())
    }
}

/// The reply to a change.
pub(crate) fn changed(kind: ChangeKind, added: &[Arc<str>], removed: &[Arc<str>]) -> Reply {
    Reply::Changed(Change {
        kind,
        added: added.into(),
        removed: removed.into(),
    })
}

/// A function that serves a request.
pub(crate) type Serve = fn(&mut Store, &Request) -> Reply;

/// The times at which a node sends its changes to the others.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SendPolicy {
    AfterEachChange,
    InRounds,
    Never,
}

/// A store whose requests are served by a function.
struct Served {
    store: Store,
    serve: Serve,
    policy: SendPolicy,
}

/// A node that serves requests with `serve`.
pub(crate) fn served(serve: Serve) -> MakeNode {
    made(serve, SendPolicy::AfterEachChange)
}

/// Like [`served`], but changes are sent only periodically, long after they were acknowledged.
pub(crate) fn lazy(serve: Serve) -> MakeNode {
    made(serve, SendPolicy::InRounds)
}

/// Like [`served`], but nothing is sent to other nodes.
pub(crate) fn silent(serve: Serve) -> MakeNode {
    made(serve, SendPolicy::Never)
}

fn made(serve: Serve, policy: SendPolicy) -> MakeNode {
    Arc::new(move || {
        Box::new(Served {
            store: Store::default(),
            serve,
            policy,
        })
    })
}

impl Served {
    fn broadcast(&self, cx: &mut Cx<'_>, content: &Value) {
        if self.policy == SendPolicy::Never {
            return;
        }

        let peers: Vec<_> = cx.peers().cloned().collect();
        for peer in &peers {
            cx.send(
                peer,
                PeerMessage::Custom {
                    content: content.clone(),
                },
            );
        }
    }
}

impl Node for Served {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Start { .. } => {
                self.store.me = format!("{}@{:x}", cx.me(), cx.boot());
                self.store.boot = cx.boot();
                cx.set_timer(ROUND, Timer::Round(0));
            }
            Event::Request { from, request } => {
                cx.reply(from, (self.serve)(&mut self.store, &request));
                let unsent = std::mem::take(&mut self.store.unsent);
                if !unsent.is_empty() && self.policy == SendPolicy::AfterEachChange {
                    self.broadcast(cx, &self.store.state(|name| unsent.contains(name)));
                }
            }
            Event::Peer {
                message: PeerMessage::Custom { content },
                ..
            } => self.store.join(&content),
            Event::Timer(timer) => {
                self.broadcast(cx, &self.store.state(|_| true));
                cx.set_timer(ROUND, timer);
            }
            Event::Peer { .. } | Event::Answer { .. } | Event::Durable { .. } => {}
        }
    }
}

/// Many nodes with high latency, so that most changes are concurrent.
pub(crate) const fn far_apart(options: &mut Options) {
    options.latency = 1000;
    options.node_count = 7;
    options.concurrency = 14;
    options.rate = 300.0;
    options.time_limit = 4;
}

/// One node with many clients, so that some continue while others wait in vain.
pub(crate) const fn alone(options: &mut Options) {
    options.node_count = 1;
    options.concurrency = 20;
    options.time_limit = 30;
}

/// Options under which nodes are killed.
pub(crate) fn killed(options: &mut Options) {
    options.nemesis = vec![NemesisKind::Kill];
    options.nemesis_interval = 1.0;
    options.time_limit = 20;
}

/// Options with all faults except message loss.
pub(crate) fn under_faults(options: &mut Options) {
    killed(options);
    options.nemesis = vec![
        NemesisKind::Kill,
        NemesisKind::Partition,
        NemesisKind::Pause,
    ];
    options.latency_dist = LatencyDistribution::Exponential;
    options.latency = 50;
}
