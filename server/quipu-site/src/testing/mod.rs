//! A site with a WAL and a clock, for the tests of all layers. A [`Cluster`] links several of them.

mod cluster;

use std::cell::Cell;
use std::ops::{Deref, DerefMut};

use quipu_crdt::ReplicaId;
use quipu_store::{Database, FORMAT, Frame, Replies, Reply, Store, Version, execute};
use serde_bytes::ByteBuf;

use crate::protocol::{
    CatchUp, DeltaHeartbeat, DiskReport, LinkStatus, MonotonicTime, WalOffset, WallTime,
};
use crate::replica::Cx;
use crate::{
    Effect, Entry, Hello, Input, MemoryWal, Message, Now, Settings, Site, SnapshotStep, Task, Wal,
};

pub(crate) use cluster::Cluster;

thread_local! {
    /// The number of times that a task or a blocked client was examined.
    pub(crate) static WORK: Cell<u64> = const { Cell::new(0) };
}

pub(crate) fn count_work() {
    WORK.set(WORK.get() + 1);
}

/// A WAL in memory that counts its reads, and can have faults.
#[derive(Default)]
pub(crate) struct TestWal {
    pub(crate) memory: MemoryWal,
    pub(crate) reads: usize,
    /// The end of the written part, unless everything is written at once.
    pub(crate) written: Option<WalOffset>,
    /// The position of a frame that cannot be read.
    pub(crate) corrupt: Option<u64>,
    pub(crate) free_space: Option<u64>,
}

impl Wal for TestWal {
    fn begin(&self) -> WalOffset {
        self.memory.begin()
    }

    fn end(&self) -> WalOffset {
        self.memory.end()
    }

    fn written(&self) -> WalOffset {
        self.written.unwrap_or(self.end())
    }

    fn free_space(&self) -> Option<u64> {
        self.free_space
    }

    fn read(&mut self, position: WalOffset) -> Option<Entry<'_>> {
        self.reads += 1;
        self.memory
            .read(position)
            .filter(|_| self.corrupt != Some(position.0))
    }

    fn append(&mut self, frame: Frame, now: MonotonicTime) {
        self.memory.append(frame, now);
    }
}

/// A site together with its WAL and its clocks.
pub(crate) struct TestSite {
    pub(crate) site: Box<Site>,
    pub(crate) wal: TestWal,
    pub(crate) now: Now,
    /// The effects of direct calls of the site's parts.
    pub(crate) out: Vec<Effect>,
}

impl TestSite {
    /// Creates a site with 20 keys of its own.
    pub(crate) fn new(name: &str) -> Self {
        let mut store = store(name, 1);
        (0..20).for_each(|key| {
            _ = call(
                &mut store,
                Database::STORED,
                &format!("SET {name}{key} value"),
            );
        });
        Self::open(store, Settings::new(name), 7)
    }

    /// Creates a site on a store. It overrides `settings.chunk` with 100 bytes.
    pub(crate) fn open(store: Store, settings: Settings, seed: u64) -> Self {
        let site = Site::open(
            store.into(),
            Settings {
                chunk: 100,
                ..settings
            },
            seed,
        );
        Self {
            site: Box::new(site),
            wal: TestWal::default(),
            now: Now::default(),
            out: Vec::new(),
        }
    }

    /// Sets all clocks.
    pub(crate) fn at(&mut self, millis: u64) -> &mut Self {
        self.now = Now {
            wall: WallTime(millis),
            monotonic: MonotonicTime(millis),
        };
        self.store.set_time(millis);
        self
    }

    pub(crate) fn cx(&mut self) -> Cx<'_> {
        self.parts().0
    }

    /// Returns the context of a step, and the parts that a test may call with it.
    pub(crate) fn parts(
        &mut self,
    ) -> (Cx<'_>, &mut crate::home::Homes, &crate::replication::Peers) {
        let Site {
            store,
            replica,
            homes,
            peers,
            ..
        } = &mut *self.site;
        (
            Cx {
                store,
                source: None,
                replica,
                wal: &mut self.wal,
                now: self.now,
                out: &mut self.out,
            },
            homes,
            peers,
        )
    }

    /// Executes a command on the store directly, whatever the key's home is.
    pub(crate) fn call(&mut self, line: &str) -> Reply {
        call(&mut self.store, Database::STORED, line)
    }

    pub(crate) fn can_decide(&self) -> bool {
        self.homes.readiness.can_decide(&self.store, &self.replica)
    }

    pub(crate) fn add_member(&mut self, name: &str) {
        self.store.write_reserved(name.as_bytes(), b"there");
    }

    /// Begins a link to a site that does not run, and returns its incarnation. Its hello has the id `cluster`.
    /// With 0, the site is empty and requests a snapshot.
    pub(crate) fn link_to(&mut self, name: &str, cluster: u64) -> ReplicaId {
        let hello = Hello {
            cluster,
            ..Self::new(name).hello(0, Vec::new())
        };
        assert_eq!(self.link(&hello), Ok(true));

        if cluster == 0 {
            let request = DeltaHeartbeat {
                status: LinkStatus {
                    request: Some((CatchUp::Snapshot, 1)),
                    ..LinkStatus::default()
                },
                ..DeltaHeartbeat::of_version(
                    hello.incarnation,
                    &Version::default(),
                    self.now.wall.0,
                    self.now.monotonic,
                )
            };
            self.receive(name, &[Message::DeltaHeartbeat(request).encode()]);
        }
        hello.incarnation
    }

    /// Links two sites at both ends, unless they are linked.
    pub(crate) fn connect(&mut self, other: &mut Self) {
        let hellos = [self.hello(0, Vec::new()), other.hello(0, Vec::new())];
        assert_eq!(
            self.link(&hellos[1]).unwrap(),
            other.link(&hellos[0]).unwrap()
        );
    }

    pub(crate) fn step(&mut self, input: Input<'_>) -> Vec<Effect> {
        let mut out = Vec::new();
        self.site.step(input, &mut self.wal, self.now, &mut out);
        out
    }

    /// Steps the site, and then completes any snapshot that it has begun to save.
    pub(crate) fn step_and_save(&mut self, input: Input<'_>) -> Vec<Effect> {
        let mut out = self.step(input);
        while self.snapshots.is_saving() {
            out.extend(self.step(Input::SnapshotWritable(100)));
            if let Some(Effect::Snapshot(SnapshotStep::End(position))) = out.last() {
                self.step(Input::SnapshotSaved(WalOffset(*position), Some(1)));
            }
        }
        out
    }

    /// Offers the link to `to` room for some bytes, and returns the messages that the site sends.
    pub(crate) fn send(&mut self, to: &str, room: usize) -> Vec<Vec<u8>> {
        self.peers.update(to.into(), crate::Peer::hasten_heartbeat);
        let message = |effect| match effect {
            Effect::Send(_, message) => Some(message.into_vec()),
            Effect::Unlink(_, reason) => panic!("{reason:?}"),
            _ => None,
        };
        self.step(Input::Writable(to.into(), room))
            .into_iter()
            .filter_map(message)
            .collect()
    }

    pub(crate) fn receive(&mut self, from: &str, messages: &[Vec<u8>]) {
        for message in messages {
            self.step(Input::Received(from.into(), message));
        }
    }

    /// Ticks, and delivers what the site then sends to another one. Returns these messages.
    pub(crate) fn tick_towards(&mut self, other: &mut Self) -> Vec<Vec<u8>> {
        self.step(Input::Tick);
        let messages = self.send(other.name().as_str(), 1 << 20);
        for message in &messages {
            // The sender of a snapshot waits for the receiver's reports.
            for effect in other.step(Input::Received(self.name(), message)) {
                if let Effect::Send(to, answer) = effect
                    && to == self.name()
                    && matches!(Message::decode(&answer), Some(Message::Transfer(..)))
                {
                    self.step(Input::Received(other.name(), &answer));
                }
            }
        }
        messages
    }

    /// Receives a heartbeat of a site whose wall clock shows `time`, and which has everything on disk.
    pub(crate) fn receive_heartbeat(
        &mut self,
        incarnation: ReplicaId,
        version: &Version,
        time: u64,
    ) {
        let heartbeat = Message::DeltaHeartbeat(DeltaHeartbeat::of_version(
            incarnation,
            version,
            time,
            self.now.monotonic,
        ));
        let on_disk = Message::OnDisk(DiskReport {
            incarnation,
            entries: version.iter().collect(),
            is_restored: false,
        });
        let messages = [heartbeat.encode(), on_disk.encode()];
        self.receive(incarnation.node.as_str(), &messages);
    }

    /// Receives frames of other sites directly, without a link.
    pub(crate) fn learn(&mut self, frames: impl IntoIterator<Item = Frame>) {
        frames
            .into_iter()
            .for_each(|frame| self.cx().receive_frame(frame.bytes).unwrap());
    }
}

impl Deref for TestSite {
    type Target = Site;

    fn deref(&self) -> &Site {
        &self.site
    }
}

impl DerefMut for TestSite {
    fn deref_mut(&mut self) -> &mut Site {
        &mut self.site
    }
}

pub(crate) fn store(name: &str, incarnation: u64) -> Store {
    let mut store = Store::new(ReplicaId::new(name.into(), incarnation), 7);
    store.upgrade_format(FORMAT);
    store
}

pub(crate) fn call(store: &mut Store, database: Database, line: &str) -> Reply {
    let mut replies = Replies::default();
    execute(
        store,
        database,
        &line.split(' ').map(str::as_bytes).collect::<Vec<_>>(),
        &mut replies,
    );
    replies.take().remove(0)
}

/// Executes a command, and takes the store's new frames, including those of earlier commands.
pub(crate) fn write(store: &mut Store, line: &str) -> Vec<Frame> {
    call(store, Database::STORED, line);
    store.take_frames().collect()
}

/// Returns the task of one command, whose first argument is its key.
pub(crate) fn task(line: &str) -> Task {
    let args: Vec<ByteBuf> = line.split(' ').map(ByteBuf::from).collect();
    Task {
        key: args[1].clone(),
        commands: vec![args],
        ..Task::default()
    }
}

/// Returns at least one call of each command of the store. Its first key is `key`, and any further ones are `other`.
pub(crate) fn sample_calls() -> Vec<String> {
    let fill = |template: &str| {
        let mut parts = template.trim_start_matches("? ").split('$');
        let mut line = parts.next().unwrap().to_owned();
        let mut key = "key";
        for part in parts {
            let (kind, rest) = part.split_at(1);
            let value = match kind {
                "v" | "i" | "d" => "1",
                "t" | "T" | "S" => "9000000000",
                _ => std::mem::replace(&mut key, "other"),
            };
            line.extend([value, rest]);
        }
        line
    };

    let templates = include_str!("../../../quipu-store/src/draft/tests/commands.txt").lines();
    let others = [
        "QUIPU.FENCE key",
        "QUIPU.STOCK SHOW key",
        "QUIPU.STOCK ADD key 5",
        "QUIPU.STOCK TAKE key 1 ID a",
        "QUIPU.STOCK RETURN key 1 ID a",
        "QUIPU.STOCK GIVE key 1 tokyo",
        "RANDOMKEY",
        "FLUSHDB",
        "FLUSHALL",
    ];
    templates
        .filter(|line| !line.starts_with('#'))
        .chain(others)
        .map(fill)
        .collect()
}
