//! A node on the cluster of a task, and the building blocks of the scenes that show how it works.
//!
//! Scenes look at a node's messages, replies and store calls, never at its source, so they work for any language and
//! style. To trace adds, a scene gives each a delta of [`UNIT`] times its own power of two. Any sum of these deltas,
//! wherever it appears in a message, then identifies the adds that it contains.
//!
//! A *store* is one of Maelstrom's key-value services, such as `seq-kv`.

use std::cell::{Cell, OnceCell};
use std::collections::BTreeMap;
use std::ops::Range;

use quipu_harness::history::{NemesisKind, Options};
use quipu_node::Service;
use quipu_sim::Endpoint;
use serde_json::{Value as Json, json};

use super::SubjectError;
use super::scene::{self, Action, Link, Player, Recording};
use super::subject::{Cluster, Subject};

/// A prime, so that ids and timestamps are rarely its multiples.
const UNIT: i64 = 100_003;

/// The number of adds that a scene can tell apart. Their sum still fits into 32 bits.
const MAX_ADDS: u16 = 12;

/// The default latency in milliseconds. Nodes rarely use a multiple of it as the period of a timer, so arrivals rarely
/// coincide with timers.
pub(super) const LATENCY: f64 = 7.0;

/// Maelstrom's code for a request whose condition does not hold, such as a swap from another value.
pub(super) const PRECONDITION_FAILED: i64 = 22;

/// The context in which a task's scenes are played: the node under test and the task's options.
pub(super) struct Stage<'a> {
    subject: &'a Subject,
    pub(super) options: &'a Options,
    scenes: Cell<u64>,
    /// Receives the number of each scene before it begins.
    on_scene: &'a dyn Fn(u64),
    /// The cached scene of `techniques::stored::contention`, which several checks share.
    pub(super) contention: OnceCell<Result<(Vec<u32>, Recording), SubjectError>>,
    /// The cached scene of `techniques::replicated::replication`.
    pub(super) replication: OnceCell<Result<Recording, SubjectError>>,
}

impl<'a> Stage<'a> {
    pub(super) const fn new(
        subject: &'a Subject,
        options: &'a Options,
        on_scene: &'a dyn Fn(u64),
    ) -> Self {
        Self {
            subject,
            options,
            scenes: Cell::new(0),
            on_scene,
            contention: OnceCell::new(),
            replication: OnceCell::new(),
        }
    }

    /// The number of scenes so far.
    pub(super) const fn scenes(&self) -> u64 {
        self.scenes.get()
    }

    pub(super) const fn nodes(&self) -> Range<u16> {
        0..self.options.node_count
    }

    pub(super) fn has_stores(&self) -> bool {
        !self.options.nemesis.contains(&NemesisKind::NoStore)
    }

    /// The task's cluster, with a latency in milliseconds and a fixed seed.
    pub(super) fn cluster(&self, latency: f64) -> Cluster {
        scene::cluster(self.options.node_count, latency, 1)
    }

    /// Plays a scene. If the task has no stores, they are cut off from the start.
    pub(super) fn play<T>(
        &self,
        cluster: Cluster,
        script_fn: impl FnOnce(&mut Player<'_>) -> T,
    ) -> Result<(T, Recording), SubjectError> {
        self.count_scene();
        scene::play(self.subject, cluster, |player| {
            if !self.has_stores() {
                self.cut_stores(player);
            }
            script_fn(player)
        })
    }

    fn count_scene(&self) {
        self.scenes.set(self.scenes.get() + 1);
        (self.on_scene)(self.scenes.get());
    }

    /// Schedules `action`, which is [`Action::Cut`] or [`Action::Heal`], for every link between nodes.
    pub(super) fn set_all_links(
        &self,
        player: &mut Player<'_>,
        at: f64,
        action: fn(Link) -> Action,
    ) {
        for (one, other) in self
            .nodes()
            .flat_map(|other| (0..other).map(move |one| (one, other)))
        {
            player.schedule(at, action(Link::Nodes(one, other)));
        }
    }

    /// Cuts all nodes off from the stores, from the start of the scene.
    pub(super) fn cut_stores(&self, player: &mut Player<'_>) {
        self.nodes()
            .for_each(|node| player.schedule(0.0, Action::Cut(Link::Stores(node))));
    }

    /// Schedules a read on each node, and returns the clients.
    pub(super) fn read_all(&self, player: &mut Player<'_>, at: f64) -> Vec<u32> {
        self.nodes()
            .map(|node| player.request(at, node, read()))
            .collect()
    }
}

pub(super) fn add(delta: i64) -> Json {
    json!({ "type": "add", "delta": delta })
}

pub(super) fn read() -> Json {
    json!({ "type": "read" })
}

/// The delta that identifies the add with this index. It repeats after [`MAX_ADDS`] adds.
pub(super) const fn amount(index: u16) -> i64 {
    UNIT << (index % MAX_ADDS)
}

/// The sums of deltas that occur anywhere in a value, without their signs.
pub(super) fn amounts_in(value: &Json) -> Vec<i64> {
    let text = value.to_string();
    let numbers = text.split(|ch: char| !ch.is_ascii_digit() && ch != '.');
    let integers = numbers.filter_map(|number| number.trim_end_matches(".0").parse::<i64>().ok());
    integers
        .filter(|number| (1..UNIT << MAX_ADDS).contains(number) && number % UNIT == 0)
        .collect()
}

/// True if `sum` includes every add that `part` includes. Both are sums of deltas.
pub(super) const fn contains_adds(sum: i64, part: i64) -> bool {
    (sum / UNIT) & (part / UNIT) == part / UNIT
}

/// A request to a store, with its answer.
pub(super) struct Call<'a> {
    pub(super) node: u16,
    pub(super) service: Service,
    pub(super) at: f64,
    pub(super) body: &'a Json,
    /// Null if there was none.
    pub(super) answer: &'a Json,
}

/// The requests to stores in the order of sending.
pub(super) fn calls(recording: &Recording) -> Vec<Call<'_>> {
    let answers = recording
        .messages
        .iter()
        .filter(|message| matches!(message.from, Endpoint::Service(_)));
    let answers: BTreeMap<_, _> = answers
        .map(|answer| ((answer.to, answer.number()), answer.body()))
        .collect();

    let calls = recording.messages.iter().filter_map(|message| {
        let (Endpoint::Node(node), Endpoint::Service(service)) = (message.from, message.to) else {
            return None;
        };
        let answer = answers
            .get(&(message.from, message.number()))
            .copied()
            .unwrap_or(&Json::Null);
        Some(Call {
            node,
            service,
            at: message.sent,
            body: message.body(),
            answer,
        })
    });
    calls.collect()
}
