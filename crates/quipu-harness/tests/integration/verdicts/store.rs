//! A small replicated store, used by all test nodes that serve sets, registers, carts and texts.
//!
//! It keeps uniquely named entries, and a tombstone for each removed one. Changes are sent at once, and whole states
//! periodically. Each node consists of this store and a function that serves requests. A wrong node differs from the
//! correct function in one kind of request.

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
    pub(crate) tombstones: BTreeSet<Arc<str>>,
    /// The prefix of all names that this incarnation of the node creates.
    pub(crate) me: String,
    /// A random number for this incarnation of the node, and the number of names created so far.
    boot: u64,
    created: u64,
    /// The names of entries created or removed here and not sent yet.
    unsent: BTreeSet<Arc<str>>,
}

impl Store {
    /// Creates a unique name.
    pub(crate) fn new_name(&mut self) -> Arc<str> {
        self.created += 1;
        format!("{}.{}", self.me, self.created).into()
    }

    /// Creates a unique number above 0.
    pub(crate) fn new_number(&mut self) -> u64 {
        self.created += 1;
        self.boot / 4 + self.created
    }

    /// Creates an entry and returns its name.
    pub(crate) fn create(&mut self, entry: Value) -> Arc<str> {
        let name = self.new_name();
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
        let names = self.names_where(which);
        self.remove_names(&names);
        names
    }

    /// Removes the entries with these names.
    pub(crate) fn remove_names(&mut self, names: &[Arc<str>]) {
        for name in names {
            self.live.remove(name);
            self.tombstones.insert(Arc::clone(name));
            self.unsent.insert(Arc::clone(name));
        }
    }

    /// The names of the entries that `which` selects.
    pub(crate) fn names_where(&self, which: impl Fn(&Value) -> bool) -> Vec<Arc<str>> {
        self.live
            .iter()
            .filter(|(_, entry)| which(entry))
            .map(|(name, _)| Arc::clone(name))
            .collect()
    }

    fn join(&mut self, state: &Value) {
        let Value::List(parts) = state else { return };
        let [Value::Map(live), Value::List(tombstones)] = &**parts else {
            return;
        };

        for name in tombstones.iter().filter_map(Value::as_text) {
            self.live.remove(name);
            self.tombstones.insert(name.into());
        }

        let added = live
            .iter()
            .filter(|(name, _)| !self.tombstones.contains(*name));
        self.live
            .extend(added.map(|(name, entry)| (Arc::clone(name), entry.clone())));
    }

    /// The part of the state whose names `which` selects.
    fn state(&self, which: impl Fn(&Arc<str>) -> bool) -> Value {
        let live = self.live.iter().filter(|(name, _)| which(name));
        let tombstones = self
            .tombstones
            .iter()
            .filter(|name| which(name))
            .map(|name| Value::Text(Arc::clone(name)));
        let live = Value::map(live.map(|(name, entry)| (Arc::clone(name), entry.clone())));
        Value::List([live, Value::List(tombstones.collect())].into())
    }
}

/// The reply to a change.
pub(crate) fn change_reply(kind: ChangeKind, added: &[Arc<str>], removed: &[Arc<str>]) -> Reply {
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
struct StoreNode {
    store: Store,
    serve: Serve,
    policy: SendPolicy,
}

/// A node that serves requests with `serve`, and sends each change to its peers at once.
pub(crate) fn replicated(serve: Serve) -> MakeNode {
    make_node(serve, SendPolicy::AfterEachChange)
}

/// Like [`replicated`], but changes are sent only periodically, long after they were acknowledged.
pub(crate) fn replicated_lazily(serve: Serve) -> MakeNode {
    make_node(serve, SendPolicy::InRounds)
}

/// Like [`replicated`], but nothing is sent to other nodes.
pub(crate) fn unreplicated(serve: Serve) -> MakeNode {
    make_node(serve, SendPolicy::Never)
}

fn make_node(serve: Serve, policy: SendPolicy) -> MakeNode {
    Arc::new(move || {
        Box::new(StoreNode {
            store: Store::default(),
            serve,
            policy,
        })
    })
}

impl StoreNode {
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

impl Node for StoreNode {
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
pub(crate) const fn high_latency(options: &mut Options) {
    options.latency = 1000;
    options.node_count = 7;
    options.concurrency = 14;
    options.rate = 300.0;
    options.time_limit = 4;
}

/// One node with many clients, so that some continue while others wait in vain.
pub(crate) const fn single_node(options: &mut Options) {
    options.node_count = 1;
    options.concurrency = 20;
    options.time_limit = 30;
}

/// Options under which nodes are killed.
pub(crate) fn with_kills(options: &mut Options) {
    options.nemesis = vec![NemesisKind::Kill];
    options.nemesis_interval = 1.0;
    options.time_limit = 20;
}

/// Options with kills, partitions, pauses and exponential latencies.
pub(crate) fn under_faults(options: &mut Options) {
    with_kills(options);
    options.nemesis = vec![
        NemesisKind::Kill,
        NemesisKind::Partition,
        NemesisKind::Pause,
    ];
    options.latency_dist = LatencyDistribution::Exponential;
    options.latency = 50;
}
