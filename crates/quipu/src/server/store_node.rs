//! The built-in nodes `store` and `store-set`: the keyspace of `quipu-store`, replicated between the nodes.
//!
//! They are here and not in `quipu-node`, so that the harness and the course do not depend on the server.

use std::time::Duration;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_node::nodes::{Safeguard, Settings as NodeSettings};
use quipu_node::{
    Change, ChangeKind, Cx, ErrorKind, Event, Node, NodeId, PeerMessage, Record, Reply, ReplyTo,
    Request, Time, Timer, Value,
};
use quipu_site::{
    CausalBuffer, Effect, Hello, Input, MemoryWal, MonotonicTime, Now, Opened, Peer, Settings,
    Site, Wal, WallTime,
};
use quipu_store::{Database, Frame, Replies, Reply as Answer, Store};

/// The interval at which a node tells its peers which frames it has.
const ROUND: Duration = Duration::from_millis(200);

/// The span over which changes are collected into one message per peer.
const FLUSH: Duration = Duration::from_millis(20);

/// The approximate limit on the size of a message to a peer, in bytes of frames.
const MAX_MESSAGE_BYTES: usize = 64 << 10;

const COUNTER: &[u8] = b"counter";
const SET: &[u8] = b"set";

/// The type of the one key that clients use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Serves {
    /// A counter: `INCRBY` and `GET`.
    Counter,
    /// A set: `SADD`, `SREM` and `SMEMBERS`.
    Set,
}

/// A counter or a set in a [`Site`]: the server's storage and replication, run as a node.
///
/// Requests become commands. Every frame, whether written here or received, is durable before the reply and before any
/// message. After a crash, the frames are read back. Each start is a new incarnation of the site.
pub(super) struct StoreNode {
    serves: Serves,
    site: Site,
    wal: MemoryWal,
    /// Number of frames that were passed to the disk.
    persisted: usize,
    peers: Vec<RemoteNode>,
    /// The number of the scheduled round. Timers with another number are stale.
    rounds: u64,
    is_flush_scheduled: bool,
    /// True without [`Safeguard::Incarnation`]: nothing is persisted, and every start is
    /// incarnation 0.
    lacks_incarnation: bool,
}

/// Another node.
struct RemoteNode {
    id: NodeId,
    name: NodeName,
    /// The peer's incarnation with which the link was established.
    incarnation: Option<ReplicaId>,
}

impl StoreNode {
    pub(super) fn new(settings: &NodeSettings, serves: Serves) -> Self {
        Self {
            serves,
            // The name is known from `Event::Start` on, which comes first.
            site: open(
                ReplicaId::new(NodeName::new(""), 0),
                0,
                &mut MemoryWal::default(),
                Vec::new(),
            ),
            wal: MemoryWal::default(),
            persisted: 0,
            peers: Vec::new(),
            rounds: 0,
            is_flush_scheduled: false,
            lacks_incarnation: settings.without == Some(Safeguard::Incarnation),
        }
    }

    fn start(&mut self, cx: &mut Cx<'_>, recovered: Vec<Record>) {
        let incarnation = if self.lacks_incarnation { 0 } else { cx.boot() };
        let me = ReplicaId::new(NodeName::new(cx.me().as_str()), incarnation);
        self.site = open(me, cx.boot(), &mut self.wal, recovered);
        self.persisted = self.wal.frames.len();

        let other = |id: &NodeId| RemoteNode {
            id: id.clone(),
            name: NodeName::new(id.as_str()),
            incarnation: None,
        };
        self.peers = cx.peers().map(other).collect();

        self.commit(cx);
        self.send_to_peers(cx, true);
        self.schedule_round(cx);
    }

    fn schedule_round(&mut self, cx: &mut Cx<'_>) {
        self.rounds += 1;
        cx.set_timer(ROUND, Timer::Round(self.rounds));
    }

    /// Executes a Redis command at the site, and returns its reply.
    fn execute(&mut self, args: &[&[u8]]) -> Answer {
        let mut replies = Replies::default();
        self.site.execute(Database::STORED, args, &mut replies);
        replies.take().pop().unwrap_or(Answer::Null)
    }

    fn serve(&mut self, request: &Request) -> Reply {
        match request {
            Request::Read => match self.serves {
                Serves::Counter => self.read_counter(),
                Serves::Set => self.read_members(),
            },
            Request::Add(delta) if self.serves == Serves::Counter => {
                match self.execute(&[b"INCRBY", COUNTER, delta.to_string().as_bytes()]) {
                    Answer::Error(text) => Reply::error(ErrorKind::Abort, text),
                    _ => Reply::AddOk,
                }
            }
            Request::AddElement(element) if self.serves == Serves::Set => {
                self.change_member(ChangeKind::Add, element)
            }
            Request::RemoveElement(element) if self.serves == Serves::Set => {
                self.change_member(ChangeKind::Remove, element)
            }
            other if self.serves == Serves::Set => Reply::not_served_by_set(other),
            other => Reply::not_served_by_counter(other),
        }
    }

    /// Adds or removes a member. The reply lists the dots of the member after and before the command.
    fn change_member(&mut self, kind: ChangeKind, element: &Value) -> Reply {
        let Ok(member) = postcard::to_vec(element) else {
            return Reply::error(ErrorKind::Malformed, "this element cannot be stored");
        };

        let names = |store: &Store| {
            store
                .additions(SET, &member)
                .iter()
                .map(|dot| dot.to_string().into())
                .collect()
        };

        let removed = names(self.site.inspect());
        let command: &[u8] = if kind == ChangeKind::Add {
            b"SADD"
        } else {
            b"SREM"
        };
        self.execute(&[command, SET, &member]);

        Reply::Changed(Change {
            kind,
            added: names(self.site.inspect()),
            removed,
        })
    }

    fn read_members(&mut self) -> Reply {
        let Answer::Array(members) = self.execute(&[b"SMEMBERS", SET]) else {
            return Reply::Elements([].into());
        };
        let element = |member: &Answer| match member {
            Answer::Bulk(bytes) => postcard::from_bytes(bytes).ok(),
            _ => None,
        };
        Reply::Elements(members.iter().filter_map(element).collect())
    }

    fn read_counter(&mut self) -> Reply {
        let Answer::Bulk(sum) = self.execute(&[b"GET", COUNTER]) else {
            return Reply::Counter(0);
        };
        match std::str::from_utf8(&sum)
            .ok()
            .and_then(|sum| sum.parse().ok())
        {
            Some(sum) => Reply::Counter(sum),
            None => Reply::error(ErrorKind::Abort, "the counter is not an integer"),
        }
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, from: ReplyTo, request: &Request) {
        let reply = self.serve(request);
        self.commit(cx);
        cx.reply(from, reply);
    }

    /// Appends this node's changes to the WAL and makes them durable.
    fn commit(&mut self, cx: &mut Cx<'_>) {
        self.site.commit(&mut self.wal, clocks(cx));
        self.persist(cx);
    }

    /// Persists the new frames of the WAL, and schedules a flush that sends them to the peers.
    fn persist(&mut self, cx: &mut Cx<'_>) {
        let new = &self.wal.frames[self.persisted..];
        if new.is_empty() {
            return;
        }

        if !self.lacks_incarnation {
            for (frame, _) in new {
                cx.persist(Record(frame.bytes.to_vec()));
            }
        }
        self.persisted = self.wal.frames.len();

        if !self.is_flush_scheduled {
            self.is_flush_scheduled = true;
            cx.set_timer(FLUSH, Timer::Flush(0));
        }
    }

    /// Passes an input to the site, persists any new frames, and returns the messages that the site sends.
    fn step_site(&mut self, cx: &mut Cx<'_>, input: Input<'_>) -> Vec<Vec<u8>> {
        let mut effects = Vec::new();
        self.site
            .step(input, &mut self.wal, clocks(cx), &mut effects);
        self.persist(cx);

        let message = |effect| match effect {
            Effect::Send(_, message) => Some(message.into_vec()),
            // All nodes know each other, and the WAL is kept forever.
            _ => None,
        };
        effects.into_iter().filter_map(message).collect()
    }

    /// Sends every peer the next frames that it lacks, up to about `MAX_MESSAGE_BYTES`. Unless `is_round`, a peer with
    /// no data to get is skipped, and the site's other messages for it are dropped. Every message includes the site's
    /// hello, because any message can be the first that arrives.
    fn send_to_peers(&mut self, cx: &mut Cx<'_>, is_round: bool) {
        let hello = Value::text(hex::encode(self.site.hello(0, Vec::new()).encode()));
        for index in 0..self.peers.len() {
            let name = self.peers[index].name;
            let messages = self.step_site(cx, Input::Writable(name, MAX_MESSAGE_BYTES));
            if is_round || !self.site.peer(name).is_none_or(Peer::is_idle) {
                let messages = messages
                    .iter()
                    .map(|message| Value::text(hex::encode(message)))
                    .collect();
                let content = Value::map([
                    ("hello", hello.clone()),
                    ("messages", Value::List(messages)),
                ]);
                cx.send(&self.peers[index].id, PeerMessage::Custom { content });
            }
        }
    }

    /// Passes a peer's messages to the site, after linking to the peer if it is new or has restarted. Malformed content
    /// is ignored. Messages that the site sends in this step are dropped.
    fn receive(&mut self, cx: &mut Cx<'_>, from: &NodeId, content: &Value) {
        let hello = content
            .get("hello")
            .and_then(Value::as_text)
            .and_then(|text| hex::decode(text).ok());
        let hello = hello.and_then(|hello| Hello::decode(&hello).ok());

        let (Some(hello), Some(other)) =
            (hello, self.peers.iter_mut().find(|peer| peer.id == *from))
        else {
            return;
        };

        let name = other.name;
        // The peer is new or has restarted, so the link starts again.
        if other.incarnation != Some(hello.incarnation) {
            other.incarnation = Some(hello.incarnation);
            self.step_site(cx, Input::Unlinked(name));
            // Nodes have distinct names and belong to one cluster, so the site cannot refuse the link.
            let _ = self.site.link(&hello);
        }

        let Some(Value::List(messages)) = content.get("messages") else {
            return;
        };
        for message in messages
            .iter()
            .filter_map(Value::as_text)
            .filter_map(|text| hex::decode(text).ok())
        {
            self.step_site(cx, Input::Received(name, &message));
        }
    }
}

/// Creates the site from the frames of its earlier incarnations.
fn open(me: ReplicaId, seed: u64, wal: &mut MemoryWal, recovered: Vec<Record>) -> Site {
    let mut store = Store::new(me, seed);
    let mut waiting = CausalBuffer::default();
    for record in recovered {
        // Ignore corrupt records. Peers may still have their content.
        if let Ok(frame) = Frame::from_bytes(record.0)
            && waiting.replay(&mut store, frame.bytes.clone()).is_ok()
        {
            wal.append(frame, MonotonicTime::ZERO);
        }
    }

    let settings = Settings {
        chunk: MAX_MESSAGE_BYTES,
        ..Settings::new(me.node.as_str())
    };
    Site::open(
        Opened {
            waiting,
            ..Opened::from(store)
        },
        settings,
        seed,
    )
}

impl Node for StoreNode {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        self.site.set_trusted_time(clocks(cx).wall);
        match event {
            Event::Start { recovered } => self.start(cx, recovered),
            Event::Request { from, request } => self.on_request(cx, from, &request),
            Event::Peer {
                from,
                message: PeerMessage::Custom { content },
            } => {
                self.receive(cx, &from, &content);
            }
            Event::Timer(Timer::Flush(_)) => {
                self.is_flush_scheduled = false;
                self.send_to_peers(cx, false);
            }
            Event::Timer(Timer::Round(round)) if round == self.rounds => {
                self.step_site(cx, Input::Tick);
                self.commit(cx);
                self.send_to_peers(cx, true);
                self.schedule_round(cx);
            }
            _ => {}
        }
    }
}

/// The site's wall clock and monotonic clock. Both are the runtime's time in milliseconds.
fn clocks(cx: &Cx<'_>) -> Now {
    let millis = u64::try_from(cx.now().since(Time::ZERO).as_millis()).unwrap_or(u64::MAX);
    Now {
        wall: WallTime(millis),
        monotonic: MonotonicTime(millis),
    }
}
