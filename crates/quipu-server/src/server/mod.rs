//! The state that all connections of a server share, and its operations.

pub(crate) mod replicated;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::rc::Rc;

use quipu_site::{Effect, Input, READERS, Refusal, Site, SnapshotStep, Wal};
use quipu_store::{Command, RESERVED};
use tokio::sync::Notify;
use tokio::sync::mpsc::UnboundedSender;

use crate::StartError;
use crate::acl::Acl;
use crate::client::commands::SlowLog;
use crate::client::script::Running;
use crate::clock::{self, now};
use crate::cluster::Ranges;
use crate::config::Config;
use crate::logging::Level;
use crate::metrics::command_stats::CommandStats;
use crate::metrics::counters::Stats;
use crate::metrics::latency::Latency;
use crate::migration::{Following, Migration};
use crate::net::tls::Certificates;
use crate::pubsub::channels::{Channels, Outbox, Push};
use crate::pubsub::keyspace_events::Events;
use crate::pubsub::tracking::Tracking;
use crate::registry::buffers::{Budget, Buffers};
use crate::registry::pause::Pause;
use crate::replication::handshake::Congestion;
use crate::shard::Shard;
use crate::storage::compaction::Chore;
use crate::storage::wal::FileWal;

/// The state that all connections share. Only one thread uses it.
pub(crate) struct Server {
    /// The shard that commands use now.
    pub(crate) shard: Box<Shard>,
    /// Those of other ranges.
    pub(crate) others: Vec<Box<Shard>>,
    /// The ranges of all shards, in the order in which this server has got them.
    pub(crate) order: Vec<u16>,
    pub(crate) config: Config,
    pub(crate) port: u16,
    /// The ranges over which the keys are spread, if they are.
    pub(crate) ranges: Option<Ranges>,
    pub(crate) acl: Acl,
    pub(crate) keys: Certificates,
    /// True if the port answers scrapers on other machines.
    pub(crate) has_open_metrics: bool,
    pub(crate) channels: Channels,
    pub(crate) congestion: Congestion,
    pub(crate) clients: BTreeMap<u64, Rc<Client>>,
    pub(crate) budget: Rc<Budget>,
    /// The settings `timeout` and `tcp-keepalive`, in seconds. 0 turns them off.
    pub(crate) idle_timeout: u32,
    pub(crate) tcp_keepalive: u16,
    /// The setting `http-timeout`, in seconds.
    pub(crate) http_timeout: u32,
    /// The setting `proto-max-bulk-len`, in bytes.
    pub(crate) max_bulk: usize,
    /// The id of the newest client.
    pub(crate) last_client: u64,
    /// Clients that use `MONITOR`.
    pub(crate) monitors: Vec<Outbox>,
    pub(crate) slow: SlowLog,
    pub(crate) events: Events,
    pub(crate) tracking: Tracking,
    /// The script that is paused, so that other clients are served.
    pub(crate) script: Option<Running>,
    /// Time for which commands wait for a script before they are refused, in milliseconds.
    pub(crate) timeout: u64,
    pub(crate) pause: Option<Pause>,
    /// The names of the settings that clients have changed.
    pub(crate) changed_settings: BTreeSet<String>,
    /// Changed settings that have no effect.
    pub(crate) tuning: BTreeMap<String, String>,
    pub(crate) stats: Stats,
    pub(crate) usage: CommandStats,
    pub(crate) latency: Latency,
    /// The memory that was allocated before the content was read.
    pub(crate) startup: u64,
    /// Ends the server.
    pub(crate) stop: Rc<Notify>,
    /// The Redis that this site follows.
    pub(crate) following: Option<Following>,
    pub(crate) migration: Migration,
    /// The host and port of a site that accepts writes, if this one only reads.
    pub(crate) upstream: (String, u16),
}

/// A connected client, as other connections see it.
#[derive(Default)]
pub(crate) struct Client {
    pub(crate) id: u64,
    pub(crate) address: String,
    pub(crate) ip: Option<IpAddr>,
    /// The server's end of the connection.
    pub(crate) local: String,
    pub(crate) since: u64,
    pub(crate) name: RefCell<Vec<u8>>,
    pub(crate) user: RefCell<String>,
    pub(crate) library: RefCell<String>,
    pub(crate) library_version: RefCell<String>,
    /// The time of the last input.
    pub(crate) heard: Cell<u64>,
    /// A second, and the number of commands in it, if that is limited.
    pub(crate) pace: Cell<(u64, u64)>,
    /// The last command.
    pub(crate) command: Cell<&'static str>,
    /// Bytes of input that are not executed yet.
    pub(crate) input: Cell<usize>,
    /// Bytes of messages that are not sent yet.
    pub(crate) waiting: Cell<usize>,
    pub(crate) buffers: Buffers,
    /// True after `CLIENT NO-TOUCH ON`.
    pub(crate) is_no_touch: Cell<bool>,
    /// True if the client is disconnected because of `client-output-buffer-limit`.
    pub(crate) is_over_output_limit: Cell<bool>,
    /// The time for which the server has waited for the next command. `None` during a command, and over HTTP.
    pub(crate) idle_seconds: Cell<Option<u32>>,
    /// The queue of messages to the client, once it is served.
    pub(crate) messages: OnceCell<UnboundedSender<Push>>,
    pub(crate) state: Cell<ClientState>,
    pub(crate) block: Cell<Block>,
    /// The range and the end of its log when the latest result arrived, until the reply is handed over.
    pub(crate) decided: Cell<Option<(u16, u64)>>,
    /// True if the next command waits for room in a queue of published messages.
    pub(crate) is_throttled: Cell<bool>,
    /// Wakes the client if `CLIENT UNBLOCK` has changed `block`, or there is an element for it.
    pub(crate) unblocked: Notify,
    /// Ends the connection.
    pub(crate) killed: Notify,
}

impl Client {
    /// Returns the queue of messages to the client, if it is served.
    pub(crate) fn outbox(self: &Rc<Self>) -> Option<Outbox> {
        Some(Outbox { client: Rc::clone(self), messages: self.messages.get()?.clone() })
    }
}

/// The state of a session, for `CLIENT LIST`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClientState {
    /// Channels and patterns that the client is subscribed to.
    pub(crate) names: usize,
    pub(crate) patterns: usize,
    /// Commands in its transaction, if one is open.
    pub(crate) queued: Option<usize>,
    pub(crate) is_resp3: bool,
    pub(crate) database: usize,
}

/// The state of a client whose command may wait, for `CLIENT UNBLOCK`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Block {
    #[default]
    None,
    Waits,
    /// The command replies as if its time were over.
    TimedOut,
    /// The command replies with an error.
    Failed,
}

impl Server {
    pub(crate) fn new(config: Config, port: u16, shard: Shard) -> Self {
        let ranges = config.ranges.as_ref().map(|holding| Ranges::new(holding, &config, port));
        Self {
            order: vec![shard.range],
            shard: Box::new(shard),
            others: Vec::new(),
            config,
            port,
            ranges,
            acl: Acl::new(crate::client::commands::catalog()),
            keys: Certificates::default(),
            has_open_metrics: false,
            channels: Channels::default(),
            congestion: Congestion::default(),
            clients: BTreeMap::new(),
            budget: Rc::new(Budget::of_machine()),
            idle_timeout: 0,
            tcp_keepalive: 300,
            http_timeout: 60,
            max_bulk: crate::net::resp::ARGUMENT,
            last_client: 0,
            monitors: Vec::new(),
            slow: SlowLog::default(),
            events: Events::default(),
            tracking: Tracking::default(),
            script: None,
            timeout: 5000,
            pause: None,
            changed_settings: BTreeSet::new(),
            tuning: BTreeMap::new(),
            stats: Stats::default(),
            usage: CommandStats::default(),
            latency: Latency::default(),
            startup: 0,
            stop: Rc::new(Notify::new()),
            following: None,
            migration: Migration::default(),
            upstream: (String::new(), 0),
        }
    }

    /// Appends the changes since the last commit to the log, and wakes the links.
    pub(crate) fn commit(&mut self) {
        if self.has_script() {
            // All changes of a script are in one frame.
            return;
        }
        let end = self.wal.end();
        let shard = &mut *self.shard;
        shard.site.commit(&mut shard.wal, now());
        self.tell_stale(None);
        self.tell_followers();
        let is_urgent = !self.held.is_empty() || self.site.has_unwritten_results(&self.wal);
        self.watch("aof-write", |server| server.wal.write(is_urgent));
        if self.site.has_unsynced_escrow(&self.wal) {
            self.wal.disk().sync();
        }
        self.wake_links(end);
        self.release_committed();
        self.update_backlog();
        self.free_lazily();
    }

    /// Passes an event to the site's machine, and carries out its effects. The next commit writes what it has appended to
    /// the log.
    pub(crate) fn step(&mut self, input: Input<'_>) {
        let (is_message, end) = (matches!(input, Input::Received(..)), self.wal.end());
        self.drive(|site, log, effects| site.step(input, log, now(), effects));
        if is_message
            && self.wal.end() != end
            && let Some(following) = &self.following
        {
            following.progress.note_changes();
        }
    }

    /// Lets the site's machine act, and carries out the effects.
    pub(crate) fn drive(&mut self, act: impl FnOnce(&mut Site, &mut FileWal, &mut Vec<Effect>)) {
        let (end, mut effects) = (self.wal.end(), std::mem::take(&mut self.effects));
        let shard = &mut *self.shard;
        let removed = shard.site.store.lookups().removed;
        act(&mut shard.site, &mut shard.wal, &mut effects);
        self.count_removed(removed);
        self.wake_links(end);
        effects.drain(..).for_each(|effect| self.carry_out(effect));
        self.effects = effects;
        self.tell_stale(None);
    }

    /// Wakes the links if the log has grown since it ended at `end`.
    fn wake_links(&self, end: u64) {
        if self.wal.end() != end {
            self.news.send_modify(|times| *times += 1);
        }
    }

    fn carry_out(&mut self, effect: Effect) {
        match effect {
            Effect::Send(name, message) => {
                self.stats.sent_to_sites += message.len() as u64;
                if self.site.only_reads() {
                    return self.ask_site(name, message);
                }
                if name.as_str() == READERS {
                    return self.send_to_readers(message);
                }
                self.send_to_site(name, message);
            }
            Effect::Unlink(name, reason) => {
                if let Some(link) = self.links.get_mut(&name) {
                    link.end = Some(reason);
                }
            }
            Effect::Answer(number, outcome) => {
                match self.blocked.get(&number).map(|(client, task)| (Rc::clone(client), task.clone())) {
                    Some((client, task)) => {
                        client.unblocked.notify_one();
                        self.report_served(&task, &outcome);
                    }
                    None => self.news.send_modify(|times| *times += 1),
                }
                self.answers.insert(number, outcome);
            }
            // The receiver lives as long as the server.
            Effect::Dial(address) => _ = self.dials.send(address),
            Effect::SharedLog(ask) => _ = self.asks.send(ask),
            Effect::Snapshot(SnapshotStep::Begin) => {
                self.wal.disk().keep(Chore::BeginSnapshot);
                self.changed.notify_one();
            }
            Effect::Snapshot(SnapshotStep::Part(part)) => self.wal.disk().keep(Chore::SnapshotPart(part)),
            Effect::Snapshot(SnapshotStep::End(position)) => {
                self.wal.disk().keep(Chore::EndSnapshot(position))
            }
            Effect::DropWalBefore(position) => self.wal.forget(position),
            Effect::Confirmed => {
                self.release();
                self.confirmed.send_modify(|times| *times += 1);
                self.free_frames();
            }
            Effect::Publish { channel, payload } => {
                self.channels.publish(&channel, &payload);
                self.miss_at_unlinked(&channel);
            }
            Effect::Subscribers(name, numbers) => {
                if let Some(link) = self.links.get_mut(&name) {
                    link.subscribers.learn(numbers);
                }
            }
            Effect::LinkState(name, state) => self.logger.link_state(name.as_str(), &state),
        }
    }

    /// Returns the reason for which commands on keys are currently refused: all of them, those that write, or those that
    /// grow the content.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub(crate) fn refusal(&self, writes: bool, grows: bool) -> Option<String> {
        let refusal = self.site.refusal(grows);
        let refuses_writes =
            || self.wal.disk().has_problem() || self.lacks_shared_log() || self.site.only_reads();
        if refusal.is_none() && !(writes && refuses_writes()) {
            return None;
        }
        self.explain(refusal)
    }

    /// Does the same for a call, which may do less than others of its command.
    #[cold]
    pub(crate) fn refusal_of_call(&self, command: &Command, args: &[&[u8]]) -> Option<String> {
        // A script fails at its first write.
        let only_asks = command.only_reads(&args[1..]) || self.site.only_reads() && command.is_script();
        self.refusal(command.writes && !only_asks, command.grows && !only_asks)
    }

    #[cold]
    fn explain(&self, refusal: Option<Refusal>) -> Option<String> {
        match refusal {
            Some(Refusal::Loading) => {
                Some("LOADING this site is receiving a snapshot from its cluster".to_owned())
            }
            Some(Refusal::Full) => Some("OOM command not allowed when used memory > 'maxmemory'.".to_owned()),
            None if self.site.only_reads() => {
                Some("READONLY You can't write against a read only replica.".to_owned())
            }
            None if self.lacks_shared_log() => Some(
                "MISCONF the shared log cannot be reached: writes are refused until it can (fsync log)"
                    .to_owned(),
            ),
            None => {
                let problem = self.wal.disk().problem()?;
                Some(format!(
                    "MISCONF the write-ahead log cannot be written ({problem}): writes are refused until it can"
                ))
            }
        }
    }

    /// Sets the store's clock, which stands still for a script.
    pub(crate) fn set_time(&mut self) {
        if !self.has_script() {
            self.site.set_time(now());
        }
    }

    /// Does the periodic work, every tenth of a second.
    pub(crate) fn tick(&mut self) {
        self.tend_links();
        if self.has_script() {
            return;
        }
        self.free_lazily();
        self.is_current |= !self.site.is_loading() && self.site.known_to_shared_log().is_some();
        if self.is_first() {
            self.follow_users();
            self.watch_following();
            self.enforce_budget();
            if self.stats.measure(clock::steady()) {
                self.check_buffers();
                self.close_idle_clients();
            }
        }
        self.measure_memory();
        self.limit_forwarded_replies();
        self.tend_scripts();
        let disk = self.wal.disk();
        let problem = if disk.has_problem() { disk.problem() } else { None };
        for warning in disk.take_warnings() {
            self.logger.log(Level::Warning, warning);
        }
        self.logger.wal_problem(problem.as_deref());
        // Keys that have just expired are reported before they are removed.
        let is_connected = Rc::strong_count(&self.connections) > 1;
        self.site.expect_link(is_connected);
        self.set_time();
        self.report_clock();
        self.report_expired();
        let disk = self.wal.disk();
        if let Some(ended) = disk.ended().filter(|ended| self.last_snapshot != Some(*ended)) {
            let size = disk
                .last_snapshot()
                .filter(|last_snapshot| *last_snapshot >= ended)
                .map(|_| disk.snapshot_size());
            self.last_snapshot = Some(ended);
            self.step(Input::SnapshotSaved(ended, size));
        }
        self.step(Input::Tick);
        self.commit();
        self.watch_homes();
        self.free_frames();
    }

    /// Returns the error of a disk that refuses the latest changes.
    pub(crate) fn unsaved(&self) -> StartError {
        let problem = self.wal.disk().problem().unwrap_or_default();
        let mut keys = self.wal.unwritten_keys();
        keys.remove(RESERVED);
        StartError::Unsaved { problem, keys }
    }

    /// Removes some expired keys. Returns true if there may be more.
    pub(crate) fn expire(&mut self) -> bool {
        if self.has_script() {
            return false;
        }
        let has_more = self.watch("expire-cycle", |server| server.site.expire(now()));
        self.commit();
        has_more
    }

    /// Saves the next part of a snapshot. Returns false if there is none, or enough of them wait for the disk.
    pub(crate) fn save_snapshot(&mut self) -> bool {
        if self.has_script() || !self.site.is_snapshotting() || !self.wal.disk().has_room() {
            return false;
        }
        self.commit();
        self.step(Input::SnapshotRoom);
        true
    }

    /// Frees the frames in memory that all linked sites have. Others receive them from the log's files.
    fn free_frames(&mut self) {
        let linked = self.site.peers().filter(|(_, peer)| peer.is_linked());
        let needed = linked.map(|(_, peer)| peer.known()).min().unwrap_or(u64::MAX);
        self.wal.free_frames(needed);
    }
}
