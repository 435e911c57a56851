//! `REPLICAOF`: this site follows a running Redis.
//!
//! A thread connects to the Redis as a replica does, and to this server as a client. It imports a snapshot of
//! the content, and then executes the commands that the Redis sends. After a lost link it resumes at its
//! offset, if the Redis still has the later changes in its backlog.

use std::io::{self, Read, Write};
use std::ops::RangeInclusive;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{park_timeout, spawn};
use std::time::Duration;

use quipu_rdb::{Error, Input, Reader};
use rustix::net::{Shutdown, shutdown};

use super::error::{FollowError, ImportError};
use super::import::{Batch, Import, is_named};
use super::parse_cluster_node;
use super::source::{Source, SourceEnd, read_reply, request};
use super::summary::Summary;
use crate::clock::{delay, monotonic};
use crate::config::Config;
use crate::config::network::Tls;
use crate::config::url::Location;
use crate::info::{InfoText, ServerStatus};
use crate::net::remote::{BlockingStream, Remote, RemoteConnection, is_timeout};
use crate::slots::Range;
use crate::tasks::{POLL_INTERVAL, lock};

/// Time between two attempts to connect, and between two heartbeats, in milliseconds.
const INTERVAL: u64 = 1000;

/// Maximum time for which commands that have arrived wait for further ones, in milliseconds.
const MAX_DELAY: u64 = 100;

/// Time after which a silent link is lost, in milliseconds, as in Redis.
const SILENCE_TIMEOUT: u64 = 60_000;

/// Time for which `REPLICAOF NO ONE` waits for a lost link, in milliseconds.
const RESUME_TIMEOUT: u64 = 5000;

/// The state of the thread, for `INFO` and `ROLE`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum SyncStage {
    #[default]
    Connecting,
    Syncing,
    Streaming,
    /// The thread has given up, or was stopped.
    Ended,
}

/// The state that the thread and the server share.
#[derive(Debug, Default)]
pub(crate) struct FollowProgress(Mutex<FollowState>);

#[derive(Debug, Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they do not depend on each other"
)]
struct FollowState {
    stage: SyncStage,
    /// True after the first `REPLICAOF NO ONE`.
    is_leaving: bool,
    /// True once the thread must end.
    is_stopped: bool,
    /// True if, after `REPLICAOF NO ONE`, all changes up to the latest offset of the Redis have been applied here.
    is_confirmed: bool,
    /// True if the thread has given up.
    has_failed: bool,
    /// True if the snapshot is complete.
    has_snapshot: bool,
    /// True if clients have written here since `REPLICAOF`, or another site has changed something.
    has_writes: bool,
    /// The replication ID of the Redis, to which the offsets refer.
    replication_id: Option<String>,
    /// The offset up to which the changes of the Redis are executed here, in bytes.
    offset: u64,
    /// The offset up to which all linked sites have them. Clients may move to any site once it has reached theirs.
    shared_offset: u64,
    /// The offset that the thread must reach before it ends, if it is known.
    end: u64,
    /// The time at which the latest bytes arrived, by [`monotonic`].
    last_io: u64,
    summary: Summary,
    /// The reason why the link is down, or why the thread has given up.
    error: Option<FollowError>,
    /// The error with which the Redis has refused to report its latest position.
    info_error: Option<FollowError>,
    /// The connection to the Redis, so that another thread can close it.
    link: Option<OwnedFd>,
}

impl FollowProgress {
    fn state(&self) -> MutexGuard<'_, FollowState> {
        lock(&self.0)
    }

    /// Handles `REPLICAOF NO ONE`, without waiting. Before the snapshot is complete, the thread stops at once. After
    /// that, it first applies all changes that the Redis has made so far. A second call stops it at once.
    pub(crate) fn leave(self: Arc<Self>, source: Source) {
        let is_again = std::mem::replace(&mut self.state().is_leaving, true);
        if is_again || self.stage() == SyncStage::Ended || !self.state().has_snapshot {
            return self.stop();
        }

        spawn(move || {
            match self.catch_up(&source) {
                Ok(is_confirmed) => self.state().is_confirmed = is_confirmed,
                Err(error) => self.state().info_error = Some(error),
            }
            self.stop();
        });
    }

    pub(crate) fn stage(&self) -> SyncStage {
        self.state().stage
    }

    /// Returns the offset up to which the changes of the Redis are executed here, in bytes.
    pub(crate) fn offset(&self) -> u64 {
        self.state().offset
    }

    /// Writes the lines of `INFO` about the link.
    pub(crate) fn write_info(&self, info: &mut InfoText) {
        let FollowState {
            stage,
            shared_offset,
            last_io,
            summary,
            error,
            ..
        } = &*self.state();

        let link = if *stage == SyncStage::Streaming {
            "up"
        } else {
            "down"
        };
        let silence = monotonic().saturating_sub(*last_io) / 1000;

        info.add("master_link_status", link);
        info.add("master_last_io_seconds_ago", silence);
        info.add_flag("master_sync_in_progress", *stage == SyncStage::Syncing);
        info.add("slave_repl_offset", shared_offset);
        info.slave_read_only(false);
        info.master_sync_keys(summary.keys);
        info.add("master_sync_commands", summary.commands);

        let left_out = summary.left_out.iter();
        info.add("master_sync_left_out", summary.total_left_out());
        info.master_left_out(left_out.map(|(reason, it)| it.describe(reason).to_string()));

        let error = error.as_ref().map(ToString::to_string).unwrap_or_default();
        info.add("master_link_problem", error);
    }

    /// Returns the message of the link's error, if it has one, and the result so far.
    pub(super) fn error_and_summary(&self) -> (Option<String>, Summary) {
        let state = self.state();
        let error = state.error.as_ref().map(ToString::to_string);
        (error, state.summary.clone())
    }

    /// Records a write. Unless it is the thread's own, a new snapshot of the Redis would undo it.
    pub(crate) fn record_write(&self, is_own: bool) {
        self.state().has_writes |= !is_own;
    }

    /// Records changes that are not those of the Redis, here or at another site.
    pub(crate) fn record_changes(&self) {
        self.state().has_writes = true;
    }

    /// Returns the reply to `REPLICAOF NO ONE` after the end. It is `OK` only if nothing is missing.
    pub(crate) fn final_status(&self) -> String {
        let state = self.state();
        let missing = state.end.saturating_sub(state.offset);
        let mut warnings = Vec::new();

        if !state.has_snapshot {
            let arrived = format!("{} keys have arrived", state.summary.keys);
            warnings.push(format!(
                "the snapshot is incomplete: {arrived}, and FLUSHALL removes them"
            ));
        } else if missing > 0 && !state.has_failed {
            warnings.push(format!(
                "the link was lost before the last {missing} bytes of changes"
            ));
        } else if !state.is_confirmed && !state.has_failed {
            warnings.push(
                "Redis has not confirmed the end: its last changes may be missing".to_owned(),
            );
        }

        if state.has_failed {
            let error = state
                .error
                .as_ref()
                .map(ToString::to_string)
                .unwrap_or_default();
            warnings.push(format!(
                "the replication has failed, so changes may be missing: {error}"
            ));
        }
        if let Some(error) = &state.info_error {
            warnings.push(format!(
                "Redis refuses INFO: {}",
                error.to_string().replace(char::is_control, " ")
            ));
        }

        let left_out = state.summary.left_out.iter();
        warnings
            .extend(left_out.map(|(reason, keys)| format!("left out: {}", keys.describe(reason))));

        if warnings.is_empty() {
            "OK".to_owned()
        } else {
            format!("{}{}", super::OK_WITH_WARNING, warnings.join("; "))
        }
    }

    /// Waits until all that the Redis has changed so far is applied. Returns false if that cannot be confirmed.
    fn catch_up(&self, source: &Source) -> Result<bool, FollowError> {
        // A full sync can give the Redis a new replication ID after it has answered.
        for _ in 0..2 {
            let Some(end) = source.fetch_end()? else {
                break;
            };
            match self.wait_for(&end) {
                CatchUp::Reached => return Ok(true),
                CatchUp::LinkLost => break,
                CatchUp::OtherReplicationId => {}
            }
        }
        Ok(false)
    }

    /// Waits until the changes up to `end` are applied here.
    fn wait_for(&self, end: &SourceEnd) -> CatchUp {
        let mut linked_at = monotonic();
        while !self.is_stopped() {
            let mut state = self.state();
            let is_same =
                end.replication_id.is_none() || state.replication_id == end.replication_id;
            state.end = if is_same { end.offset } else { 0 };

            match state.stage {
                SyncStage::Streaming if is_same && state.offset >= end.offset => {
                    return CatchUp::Reached;
                }
                SyncStage::Streaming if is_same => linked_at = monotonic(),
                SyncStage::Syncing => linked_at = monotonic(),
                SyncStage::Connecting | SyncStage::Streaming
                    if monotonic() < linked_at + RESUME_TIMEOUT => {}
                SyncStage::Streaming => return CatchUp::OtherReplicationId,
                SyncStage::Connecting | SyncStage::Ended => break,
            }

            drop(state);
            park_timeout(POLL_INTERVAL);
        }
        CatchUp::LinkLost
    }

    /// Makes the thread give up. Only the first error is kept.
    pub(super) fn fail(&self, error: FollowError) {
        let mut state = self.state();
        if !state.has_failed {
            state.has_failed = true;
            state.error = Some(error);
        }
        drop(state);

        self.disconnect();
    }

    fn stop(&self) {
        self.state().is_stopped = true;
        self.disconnect();
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.state().is_stopped
    }

    /// Returns true if the thread must end, because it was stopped or has failed.
    fn is_over(&self) -> bool {
        self.is_stopped() || self.state().has_failed
    }

    fn disconnect(&self) {
        if let Some(link) = self.state().link.take() {
            // It may have ended already.
            let _ = shutdown(link, Shutdown::Both);
        }
    }
}

/// The follower thread's connection to this server, and the settings for connecting to the cluster's other servers.
pub(crate) struct Loopback {
    /// A connection inside this process, which works whatever ports and passwords the server has.
    socket: UnixStream,
    port: u16,
    /// The password of the other servers of a sharded cluster, and their TLS if they accept nothing else.
    password: String,
    tls: Option<Tls>,
    /// The slots that this server holds, if the keys are sharded. Only their keys are imported.
    slots: Option<Vec<RangeInclusive<u16>>>,
}

impl Loopback {
    /// Returns the thread's end of a new connection, and the server's.
    pub(crate) fn new(
        config: &Config,
        port: u16,
        held: &[u16],
    ) -> io::Result<(Self, tokio::net::UnixStream)> {
        let (socket, server_end) = UnixStream::pair()?;
        server_end.set_nonblocking(true)?;

        let slots = held
            .iter()
            .map(|range| config.range(*range).map(Range::slots))
            .collect();
        let password = config.password.clone().unwrap_or_default();
        let tls = config.has_only_tls().then(|| config.tls.clone());

        let loopback = Self {
            socket,
            port,
            password,
            tls,
            slots,
        };
        Ok((loopback, server_end.try_into()?))
    }

    /// Connects to another server of a sharded cluster.
    fn open_other(&self, address: &str) -> io::Result<RemoteConnection> {
        let remote = Remote::new(Location::Tcp(address.to_owned())).with_login("", &self.password);
        match &self.tls {
            Some(tls) => remote.with_tls(tls).map_err(io::Error::other)?.open(),
            None => remote.open(),
        }
    }
}

/// The outcome of waiting for a position of the Redis.
enum CatchUp {
    Reached,
    LinkLost,
    /// The position belongs to a history that this site does not follow any more.
    OtherReplicationId,
}

/// The connection to Redis. It sends heartbeats while it is read: a snapshot or command can take minutes.
struct RedisLink {
    stream: BlockingStream,
    progress: Arc<FollowProgress>,
    /// The time of the latest heartbeat.
    last_heartbeat: u64,
}

type LinkInput = Input<RedisLink>;

impl RedisLink {
    /// Acknowledges the applied offset. Before streaming, it sends an empty line, as a replica of Redis does.
    fn heartbeat(&mut self) -> io::Result<()> {
        self.last_heartbeat = monotonic();
        if self.progress.stage() != SyncStage::Streaming {
            self.stream.write_all(b"\n")?;
            return self.stream.flush();
        }

        let offset = self.progress.offset().to_string();
        request(&mut self.stream, &["REPLCONF", "ACK", &offset])
    }
}

impl Read for RedisLink {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let deadline = monotonic() + SILENCE_TIMEOUT;
        loop {
            let stage = self.progress.stage();
            if stage != SyncStage::Connecting && monotonic() >= self.last_heartbeat + INTERVAL {
                self.heartbeat()?;
            }

            match self.stream.read(bytes) {
                // The reader of commands has other work, and measures the silence itself.
                Err(error)
                    if is_timeout(&error)
                        && stage != SyncStage::Streaming
                        && monotonic() < deadline => {}
                Err(error) => return Err(error),
                Ok(length) => {
                    self.progress.state().last_io = monotonic();
                    return Ok(length);
                }
            }
        }
    }
}

impl Write for RedisLink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.stream.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}

/// The thread that follows a Redis.
pub(super) struct Follower {
    source: Source,
    target: Loopback,
    progress: Arc<FollowProgress>,
    /// The offset up to which commands are sent to this server. It may not have executed them yet.
    sent_offset: u64,
}

impl Follower {
    pub(super) const fn new(
        source: Source,
        target: Loopback,
        progress: Arc<FollowProgress>,
    ) -> Self {
        Self {
            source,
            target,
            progress,
            sent_offset: 0,
        }
    }

    pub(super) fn run(mut self) {
        if let Err(error) = self.follow_to_end() {
            self.progress.fail(error);
        }
        self.progress.disconnect();
        self.progress.state().stage = SyncStage::Ended;
    }

    /// Follows the Redis, and reconnects, until the thread is stopped or must give up.
    fn follow_to_end(&mut self) -> Result<(), FollowError> {
        let mut import = self.begin_import()?;
        let result = loop {
            let error = match self.follow(&mut import) {
                Err(error) if error.is_fatal() => break Err(error),
                _ if self.progress.is_over() => break Ok(()),
                Ok(()) => FollowError::Closed,
                Err(error) => error,
            };

            self.progress.disconnect();
            self.progress.state().error = Some(error);
            self.progress.state().stage = SyncStage::Connecting;
            self.apply_pending(&mut import)?;
            import.count_evicted()?;
            park_timeout(delay(Duration::from_millis(INTERVAL)));
        };

        // If this fails, the server releases the TTLs when the connection ends.
        let ended = import
            .end_replay()
            .and_then(|()| import.confirm_with_sites());
        let ended = ended.and_then(|()| self.report_unreplicated_servers(&mut import));

        self.publish_summary(&import);
        result.and(ended.map_err(FollowError::from))?;
        Ok(self.apply_pending(&mut import)?)
    }

    /// Begins the import into this server.
    fn begin_import(&self) -> Result<Import, FollowError> {
        let stream = BlockingStream::Unix(self.target.socket.try_clone()?);
        let mut import = Import::new(RemoteConnection::new(stream), true)?;
        import.begin_replay()?;
        if let Some(slots) = &self.target.slots {
            import.take_only(slots.clone());
        }
        Ok(import)
    }

    /// Adds to the summary each other server of a sharded cluster that has not run `REPLICAOF`, or cannot be reached.
    /// The keys of its slots are missing.
    fn report_unreplicated_servers(&self, import: &mut Import) -> Result<(), ImportError> {
        let Some(own) = &self.target.slots else {
            return Ok(());
        };

        let nodes = import.call_for_text(&[b"CLUSTER", b"NODES"])?;
        for (address, slots) in nodes.lines().filter_map(parse_cluster_node) {
            let open = || Import::new(self.target.open_other(&address)?, false);
            let status = || open()?.fetch_status();
            let has_followed = |status: ServerStatus| {
                status.master_sync_keys.is_some() || status.last_master.is_some()
            };
            let is_own =
                |slots: &RangeInclusive<u16>| own.iter().any(|own| own.contains(slots.start()));

            if !slots.iter().all(is_own) && !status().is_ok_and(has_followed) {
                import.leave_out(
                    "the slots of a server that has not run REPLICAOF",
                    address.as_bytes(),
                );
            }
        }
        Ok(())
    }

    /// Connects to the Redis, performs the `PSYNC` handshake, and applies its changes until the link is lost or the
    /// thread must end.
    fn follow(&mut self, import: &mut Import) -> Result<(), FollowError> {
        let stream = self.source.connect(Duration::from_millis(INTERVAL))?;
        self.progress.state().link = Some(stream.as_fd().try_clone_to_owned()?);
        if self.progress.is_over() {
            return Ok(());
        }

        let progress = Arc::clone(&self.progress);
        let mut input = Input::new(RedisLink {
            stream,
            progress,
            last_heartbeat: monotonic(),
        });
        self.source.log_in(&mut input)?;

        let port = self.target.port.to_string();
        // Valkey sends newer types only to newer versions.
        for (name, value) in [
            ("listening-port", &*port),
            ("version", "9.1.0"),
            ("capa", "eof"),
            ("capa", "psync2"),
        ] {
            request(input.source(), &["REPLCONF", name, value])?;
            match read_reply(&mut input) {
                // Not every server knows all of them. `PSYNC` reports a closed connection.
                Ok(_) | Err(FollowError::ErrorReply(_) | FollowError::Closed) => {}
                Err(error) => return Err(error),
            }
        }

        let known = self.progress.state().replication_id.clone();
        let is_resumed = known.is_some();
        let from = if is_resumed {
            (self.sent_offset + 1).to_string()
        } else {
            "-1".to_owned()
        };
        let name = known.unwrap_or_else(|| "?".to_owned());
        request(input.source(), &["PSYNC", &name, &from])?;

        let reply = read_reply(&mut input)?;
        let unknown = || FollowError::UnknownReply(reply.clone());
        let replication_id = match reply.split(' ').collect::<Vec<_>>()[..] {
            ["FULLRESYNC", name, offset] => {
                let offset: i64 = offset.parse().map_err(|_| unknown())?;
                input = self.full_sync(import, input)?;
                self.sent_offset = u64::try_from(offset).map_err(|_| unknown())?;
                name.to_owned()
            }
            ["CONTINUE"] if is_resumed => name,
            ["CONTINUE", name] if is_resumed => name.to_owned(),
            _ => return Err(unknown()),
        };

        self.progress.state().replication_id = Some(replication_id);
        self.execute(import, &mut input)
    }

    /// Imports a snapshot of the Redis, in place of any previous one. Returns the input after it. Refuses to
    /// replace a previous one if `has_writes` is set, because that would undo those writes.
    fn full_sync(
        &self,
        import: &mut Import,
        mut input: LinkInput,
    ) -> Result<LinkInput, FollowError> {
        let is_again = self.progress.state().replication_id.is_some() || import.summary().keys > 0;
        if is_again && self.progress.state().has_writes {
            return Err(FollowError::WouldUndoWrites);
        }

        self.progress.state().has_snapshot = false;
        self.progress.state().replication_id = None;
        if is_again {
            import.flush_imported()?;
        }
        self.progress.state().stage = SyncStage::Syncing;

        // Empty lines are keepalives until the snapshot is ready.
        let mark = loop {
            match input.line()? {
                Some(b"") => import.count_evicted()?,
                Some(line) => break line.strip_prefix(b"$EOF:").map(<[u8]>::to_vec),
                None => return Err(FollowError::Closed),
            }
        };

        let mut reader = Reader::new(input)?;
        let mut published = monotonic();
        while let Some(item) = reader.next_item()? {
            import.add(item, reader.version())?;
            if monotonic() >= published + MAX_DELAY {
                published = monotonic();
                self.publish_summary(import);
            }
            if self.progress.is_over() {
                return Err(FollowError::Stopped);
            }
        }

        // A Redis that is a replica itself sends no `SELECT` first.
        import.select(reader.stream_database());
        let mut input = reader.into_input();
        if let Some(mark) = mark {
            input.take(mark.len())?;
        }

        import.wait_for_replies()?;
        self.progress.state().has_snapshot = true;
        Ok(input)
    }

    /// Executes the commands of the Redis. After a lost link, the Redis repeats an incomplete transaction.
    fn execute(&mut self, import: &mut Import, input: &mut LinkInput) -> Result<(), FollowError> {
        self.apply_pending(import)?;
        self.progress.state().error = None;
        self.progress.state().stage = SyncStage::Streaming;
        input.source().heartbeat()?;

        let begin = self.sent_offset.wrapping_sub(input.offset());
        let mut batch = Batch::default();
        let mut finished = monotonic();
        let mut counted = monotonic();

        while !self.progress.is_over() {
            let mut wants_ack = false;
            match input.command() {
                Ok(Some(command)) => {
                    wants_ack = is_named(&command, "replconf");
                    if let Some(commands) = batch.add(command) {
                        import.run(&commands)?;
                        self.sent_offset = begin.wrapping_add(input.offset());
                    }
                }
                Ok(None) => break,
                Err(Error::Source(error)) if is_timeout(&error) => {
                    input.rewind();
                    if monotonic() > self.progress.state().last_io + SILENCE_TIMEOUT {
                        return Err(FollowError::Timeout);
                    }
                }
                Err(error) => return Err(error.into()),
            }

            if monotonic() >= counted + INTERVAL {
                // This also keeps the connection from being idle.
                import.count_evicted()?;
                if import.wait_for_sites(INTERVAL)? == 0 {
                    self.progress.state().shared_offset = self.sent_offset;
                }
                counted = monotonic();
            }
            if wants_ack || !input.has_more() || monotonic() >= finished + MAX_DELAY {
                self.apply_pending(import)?;
                finished = monotonic();
            }
            if wants_ack {
                input.source().heartbeat()?;
            }
        }
        Ok(())
    }

    /// Waits until this server has executed all commands sent to it, and then publishes the offset and the summary.
    fn apply_pending(&self, import: &mut Import) -> Result<(), ImportError> {
        import.wait_for_replies()?;
        self.publish_summary(import);

        let mut state = self.progress.state();
        state.offset = self.sent_offset;
        if !import.has_linked_sites() {
            state.shared_offset = self.sent_offset;
        }
        Ok(())
    }

    fn publish_summary(&self, import: &Import) {
        self.progress.state().summary.clone_from(import.summary());
    }
}
