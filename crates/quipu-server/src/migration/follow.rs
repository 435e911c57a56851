//! `REPLICAOF`: this site follows a running Redis.
//!
//! A thread connects to the Redis as a replica does, and to this server as a client. It imports a snapshot of the content, and then executes
//! the commands that the Redis sends. After a lost link it goes on where it was, if the Redis still has what came after.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::park_timeout;
use std::time::Duration;

use quipu_rdb::{Error, Input, Reader};

use super::import::{Batch, Import, ImportError, is_named};
use super::pipe::is_timeout;
use super::progress::{FollowProgress, Stage, lock};
use super::source::{Source, answer, connect, request};
use super::with_slots;
use crate::clock::steady;
use crate::config::Config;
use crate::slots::Range;

/// Time between two attempts to connect, and between two heartbeats, in milliseconds.
const PAUSE: u64 = 1000;

/// Maximum time for which commands that have arrived wait for further ones, in milliseconds.
const MAX_DELAY: u64 = 100;

/// Time after which a link that says nothing is lost, in milliseconds, as in Redis.
const SILENCE: u64 = 60_000;

/// This server, as the thread reaches it.
pub(crate) struct Target {
    address: String,
    password: Option<String>,
    port: u16,
    /// Its slots, if it has a part of a cluster's keys.
    slots: Option<Vec<RangeInclusive<u16>>>,
}

impl Target {
    pub(crate) fn new(config: &Config, port: u16, held: &[u16]) -> Self {
        let bound = config.bind.first().copied().filter(|address| !address.is_unspecified());
        let address = SocketAddr::new(bound.unwrap_or(Ipv4Addr::LOCALHOST.into()), port).to_string();
        let slots = held.iter().map(|range| config.range(*range).map(Range::slots)).collect();
        Self { address, password: config.password.clone(), port, slots }
    }
}

/// The reason for which a link has ended.
enum LinkEnd {
    /// The thread connects again.
    Lost(String),
    /// The thread gives up.
    Final(String),
}

impl From<Error> for LinkEnd {
    fn from(error: Error) -> Self {
        Self::Lost(error.to_string())
    }
}

impl From<io::Error> for LinkEnd {
    fn from(error: io::Error) -> Self {
        Self::Lost(error.to_string())
    }
}

impl From<ImportError> for LinkEnd {
    fn from(error: ImportError) -> Self {
        Self::Final(error.to_string())
    }
}

/// The connection to the Redis. It sends heartbeats while it is read, because a snapshot or one command can take minutes.
struct RedisLink {
    stream: TcpStream,
    progress: Arc<FollowProgress>,
    /// The time of the latest heartbeat.
    told: u64,
}

impl RedisLink {
    fn heartbeat(&mut self) -> io::Result<()> {
        self.told = steady();
        match self.progress.stage() {
            Stage::Streaming => {
                request(&mut self.stream, &["REPLCONF", "ACK", &self.progress.offset().to_string()])
            }
            _ => self.stream.write_all(b"\n"),
        }
    }
}

impl Read for RedisLink {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let begin = steady();
        loop {
            let stage = self.progress.stage();
            if stage != Stage::Connecting && steady() >= self.told + PAUSE {
                self.heartbeat()?;
            }
            match self.stream.read(bytes) {
                // The reader of commands has other work, and measures the silence itself.
                Err(error)
                    if is_timeout(&error) && stage != Stage::Streaming && steady() < begin + SILENCE => {}
                Err(error) => return Err(error),
                Ok(length) => {
                    self.progress.heard.store(steady(), Relaxed);
                    return Ok(length);
                }
            }
        }
    }
}

pub(super) struct Follower {
    source: Source,
    target: Target,
    progress: Arc<FollowProgress>,
    /// The offset up to which commands are sent to this server. It may not have executed them yet.
    arrived: u64,
}

impl Follower {
    pub(super) const fn new(source: Source, target: Target, progress: Arc<FollowProgress>) -> Self {
        Self { source, target, progress, arrived: 0 }
    }

    pub(super) fn run(mut self) {
        if let Err(LinkEnd::Lost(problem) | LinkEnd::Final(problem)) = self.follow_to_end() {
            self.progress.fail(problem);
        }
        self.progress.cut();
        self.progress.set(Stage::Ended);
    }

    fn follow_to_end(&mut self) -> Result<(), LinkEnd> {
        let mut import = self.connect_here()?;
        let result = loop {
            let problem = match self.follow(&mut import) {
                Err(LinkEnd::Final(problem)) => break Err(LinkEnd::Final(problem)),
                _ if self.progress.is_over() => break Ok(()),
                Ok(()) => "the connection was closed".to_owned(),
                Err(LinkEnd::Lost(problem)) => problem,
            };
            self.progress.cut();
            *lock(&self.progress.problem) = problem;
            self.progress.set(Stage::Connecting);
            self.finish(&mut import)?;
            import.count_evicted()?;
            park_timeout(Duration::from_millis(PAUSE));
        };
        // If this fails, the server releases the TTLs when the connection ends.
        let ended = import.end_replay().and_then(|()| import.count_last_evicted());
        let ended = ended.and_then(|()| self.find_idle_servers(&mut import));
        self.note(&import);
        result.and(ended.map_err(LinkEnd::from))?;
        Ok(self.finish(&mut import)?)
    }

    fn connect_here(&self) -> Result<Import, LinkEnd> {
        let stream = connect(&self.target.address)?;
        *lock(&self.progress.own) = stream.local_addr()?.to_string();
        let mut import = Import::new(stream, self.target.password.as_deref(), true)?;
        import.begin_replay()?;
        if let Some(slots) = &self.target.slots {
            import.take_only(slots.clone());
        }
        Ok(import)
    }

    /// Counts the other servers of a sharded cluster that have not replicated their slots.
    fn find_idle_servers(&self, import: &mut Import) -> Result<(), ImportError> {
        let Some(own) = &self.target.slots else { return Ok(()) };
        let nodes = import.text(&[b"CLUSTER", b"NODES"])?;
        for (address, slots) in nodes.lines().filter_map(with_slots) {
            let info = || {
                Import::new(connect(&address)?, self.target.password.as_deref(), false)?
                    .text(&[b"INFO", b"replication"])
            };
            let has_followed =
                |info: String| info.contains("master_sync_keys:") || info.contains("last_master:");
            let is_own = |slots: &RangeInclusive<u16>| own.iter().any(|own| own.contains(slots.start()));
            if !slots.iter().all(is_own) && !info().is_ok_and(has_followed) {
                import.leave_out("the slots of a server that has not run REPLICAOF", address.as_bytes());
            }
        }
        Ok(())
    }

    /// Connects to the Redis, and follows it until the link is lost.
    fn follow(&mut self, import: &mut Import) -> Result<(), LinkEnd> {
        let mut output = self.source.connect()?;
        output.set_read_timeout(Some(Duration::from_millis(PAUSE)))?;
        *lock(&self.progress.link) = Some(output.try_clone()?);
        if self.progress.is_over() {
            return Ok(());
        }
        let mut input = Input::new(RedisLink {
            stream: output.try_clone()?,
            progress: Arc::clone(&self.progress),
            told: steady(),
        });
        self.source.log_in(&mut input, &mut output).map_err(LinkEnd::Lost)?;
        let port = self.target.port.to_string();
        // Valkey sends newer types only to newer versions.
        for (name, value) in
            [("listening-port", &*port), ("version", "9.1.0"), ("capa", "eof"), ("capa", "psync2")]
        {
            request(&mut output, &["REPLCONF", name, value])?;
            // Not every server knows all of them.
            let _ = answer(&mut input)?;
        }
        let known =
            lock(&self.progress.replication_id).clone().map(|name| (name, (self.arrived + 1).to_string()));
        let is_resumed = known.is_some();
        let (name, from) = known.unwrap_or_else(|| ("?".to_owned(), "-1".to_owned()));
        request(&mut output, &["PSYNC", &name, &from])?;
        let reply = answer(&mut input)?.map_err(LinkEnd::Lost)?;
        let unknown = || LinkEnd::Lost(format!("an unknown reply: {reply}"));
        let replication_id = match reply.split(' ').collect::<Vec<_>>()[..] {
            ["FULLRESYNC", name, offset] => {
                let offset: i64 = offset.parse().map_err(|_| unknown())?;
                input = self.snapshot(import, input)?;
                self.arrived = u64::try_from(offset).map_err(|_| unknown())?;
                name.to_owned()
            }
            ["CONTINUE"] if is_resumed => name,
            ["CONTINUE", name] if is_resumed => name.to_owned(),
            _ => return Err(unknown()),
        };
        *lock(&self.progress.replication_id) = Some(replication_id);
        self.execute(import, &mut input)
    }

    /// Imports the content of the Redis.
    fn snapshot(
        &self,
        import: &mut Import,
        mut input: Input<RedisLink>,
    ) -> Result<Input<RedisLink>, LinkEnd> {
        let is_again = lock(&self.progress.replication_id).is_some() || import.summary().keys > 0;
        if is_again && self.progress.has_writes.load(Relaxed) {
            return Err(LinkEnd::Final(
                "the link was lost for too long, and a new snapshot would undo what clients have written at this site or another one".to_owned(),
            ));
        }
        self.progress.is_whole.store(false, Relaxed);
        *lock(&self.progress.replication_id) = None;
        if is_again {
            import.start_again()?;
        }
        self.progress.set(Stage::Syncing);
        // Empty lines are keepalives until the snapshot is ready.
        let mark = loop {
            match input.line()? {
                Some(b"") => import.count_evicted()?,
                Some(line) => break line.strip_prefix(b"$EOF:").map(<[u8]>::to_vec),
                None => return Err(LinkEnd::Lost("the connection was closed".to_owned())),
            }
        };
        let (mut reader, mut noted) = (Reader::new(input)?, steady());
        while let Some(item) = reader.next_item()? {
            import.add(item, reader.version())?;
            if steady() >= noted + MAX_DELAY {
                noted = steady();
                self.note(import);
            }
            if self.progress.is_over() {
                return Err(LinkEnd::Lost("the snapshot transfer was stopped".to_owned()));
            }
        }
        // A Redis that is a replica itself sends no `SELECT` first.
        import.select(reader.stream_database());
        let mut input = reader.into_input();
        if let Some(mark) = mark {
            input.take(mark.len())?;
        }
        import.finish()?;
        self.progress.is_whole.store(true, Relaxed);
        Ok(input)
    }

    /// Executes the commands that the Redis sends. After a lost link, it sends an incomplete transaction again.
    fn execute(&mut self, import: &mut Import, input: &mut Input<RedisLink>) -> Result<(), LinkEnd> {
        self.finish(import)?;
        lock(&self.progress.problem).clear();
        self.progress.set(Stage::Streaming);
        input.source().heartbeat()?;
        let begin = self.arrived.wrapping_sub(input.place());
        let (mut batch, mut finished, mut counted) = (Batch::default(), steady(), steady());
        while !self.progress.is_over() {
            let mut is_asked = false;
            match input.command() {
                Ok(Some(command)) => {
                    is_asked = is_named(&command, "replconf");
                    if let Some(commands) = batch.add(command) {
                        import.run(&commands)?;
                        self.arrived = begin.wrapping_add(input.place());
                    }
                }
                Ok(None) => break,
                Err(Error::Source(error)) if is_timeout(&error) => {
                    input.rewind();
                    if steady() > self.progress.heard.load(Relaxed) + SILENCE {
                        return Err(LinkEnd::Lost("Redis does not respond".to_owned()));
                    }
                }
                Err(error) => return Err(error.into()),
            }
            if steady() >= counted + PAUSE {
                // This also keeps the connection from being idle.
                import.count_evicted()?;
                counted = steady();
            }
            if is_asked || !input.has_more() || steady() >= finished + MAX_DELAY {
                self.finish(import)?;
                finished = steady();
            }
            if is_asked {
                input.source().heartbeat()?;
            }
        }
        Ok(())
    }

    /// Waits until everything that has arrived is executed here.
    fn finish(&self, import: &mut Import) -> Result<(), ImportError> {
        import.finish()?;
        self.note(import);
        self.progress.offset.store(self.arrived, Relaxed);
        Ok(())
    }

    fn note(&self, import: &Import) {
        lock(&self.progress.summary).clone_from(import.summary());
    }
}
