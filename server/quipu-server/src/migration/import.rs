//! Sends the keys and commands of a Redis to a server, and counts what is left out or evicted.
//!
//! Another site's eviction arrives as a deletion, so remote deletions count as evictions whenever another site may
//! evict.
//!
//! The *source* is the Redis or the file that is imported. During a *replay* of its commands, the server holds TTLs. A
//! [`Scratch`] store replays them in this process instead, so that the server gets only the result.

use std::collections::{BTreeMap, VecDeque};
use std::io::Read;
use std::ops::RangeInclusive;
use std::path::Path;
use std::thread::park_timeout;
use std::time::Duration;

use quipu_rdb::{Item, Piece, Texts, Value, seal_dump};
use quipu_store::{CommandSpec, DATABASES, PRODUCER_IDS, Reply, ScriptSource};

use super::error::ImportError;
use super::scratch::Scratch;
use super::summary::{MAX_NAME, Summary};
use crate::clock;
use crate::info::{Connectivity, ServerStatus, StatusError};
use crate::net::remote::RemoteConnection;
use crate::net::resp::error_code;
use crate::slots::slot;

/// The treatment of a command of the source that is not about keys.
#[derive(Clone, Copy)]
enum Treatment {
    Select,
    ChangesDatabase,
    ChangesAllDatabases,
    LoadsCode,
    Publishes,
    Ignored,
}

const TREATMENTS: [(&str, Treatment); 10] = [
    ("select", Treatment::Select),
    ("flushdb", Treatment::ChangesDatabase),
    ("flushall", Treatment::ChangesAllDatabases),
    ("swapdb", Treatment::ChangesAllDatabases),
    ("function", Treatment::LoadsCode),
    ("script", Treatment::LoadsCode),
    ("publish", Treatment::Publishes),
    ("spublish", Treatment::Ignored),
    ("ping", Treatment::Ignored),
    ("replconf", Treatment::Ignored),
];

/// Maximum number of commands without a reply, and of their bytes.
const MAX_COMMANDS: usize = 5000;
const MAX_BYTES: usize = 16 << 20;

/// Maximum size of a transaction that is applied atomically, in bytes. A larger one is applied in parts.
const MAX_TRANSACTION: usize = 64 << 20;

/// Estimated memory of an argument apart from its bytes.
const ARG_OVERHEAD: usize = 32;

const REPLAY: &[u8] = b"QUIPU.REPLAY";

/// The codes of the errors after which nothing more can be imported.
const FATAL: [&str; 7] = [
    "NOAUTH",
    "WRONGPASS",
    "LOADING",
    "MISCONF",
    "OOM",
    "NOPERM",
    "READONLY",
];

/// Time for which the end of a migration waits until the linked sites have its data, in milliseconds.
const WAIT_TIMEOUT: u64 = 10_000;

/// The time between two requests for the other sites' reports about their evictions, and the maximum number of requests.
/// A site can wait 30 seconds before it evicts.
const REPORT_INTERVAL: Duration = Duration::from_millis(50);
const MAX_REPORT_REQUESTS: usize = 1200;

const EVICTED_HERE: &str = "the server has evicted keys, because its memory is full";
const EVICTED_ELSEWHERE: &str = "another site has evicted or deleted keys";
const UNSYNCED_SITES: &str = "sites that do not have all data yet";
const UNFINISHED_SITES: &str =
    "sites that have not confirmed that the data fits, and may evict keys";

/// The numbers of keys that were evicted since the server's start, by the server itself and by other sites.
#[derive(Clone, Copy, Default)]
struct Evicted {
    here: u64,
    elsewhere: u64,
}

/// Returns the time at which each site has last reported that it has finished evicting.
fn eviction_reports(status: ServerStatus) -> BTreeMap<String, u64> {
    let reports = status.eviction_reports.into_iter();
    reports.map(|it| (it.name, it.finished_at)).collect()
}

/// Returns the names of the other sites whose links are in this state.
fn peers(status: &ServerStatus, link: Connectivity) -> impl Iterator<Item = &str> {
    let peers = status.peers.iter().filter(move |peer| peer.link == link);
    peers.map(|peer| peer.name.as_str())
}

/// A command whose reply has not arrived.
enum Awaited {
    /// The `RESTORE` of this key, or of its first chunk.
    Key(Vec<u8>),
    /// A command that adds a further chunk of this key.
    More(Vec<u8>),
    Library,
    /// A command of the source, with a label of its name and key for the summary.
    Command(Vec<u8>),
    Exec,
    /// A command without which the import cannot continue.
    Required,
    /// A command whose reply the caller examines.
    Query,
}

/// The receiver of the commands.
enum Receiver {
    Server(RemoteConnection),
    Scratch(Box<Scratch>),
}

/// An import into one server.
#[expect(
    clippy::struct_excessive_bools,
    reason = "they do not depend on each other"
)]
pub struct Import {
    receiver: Receiver,
    /// The commands without a reply, with their sizes, and the sum of these.
    pending: VecDeque<(Awaited, usize)>,
    bytes: usize,
    /// The commands that the server has queued for `EXEC`.
    queued: Vec<Awaited>,
    latest_reply: Reply,
    /// True if keys that exist are replaced.
    replaces: bool,
    /// True if commands that remove or swap whole databases are left out.
    keeps_databases: bool,
    /// The slots whose keys are imported, if the server has a part of a cluster's keys.
    slots: Option<Vec<RangeInclusive<u16>>>,
    /// The database that the connection has selected, and the one of the source's commands.
    selected: u64,
    database: u64,
    /// True while the server [holds](super::state) the TTLs that it receives.
    is_replaying: bool,
    /// True if the server has the first chunk of the current key.
    has_first_chunk: bool,
    /// The server's eviction counts when they were last fetched.
    evicted: Evicted,
    /// The number of other sites that were linked then.
    linked_sites: u64,
    summary: Summary,
}

impl Import {
    /// Begins an import over a connection that is logged in. With `replaces`, existing keys are overwritten.
    pub fn new(server: RemoteConnection, replaces: bool) -> Result<Self, ImportError> {
        let mut import = Self::with_receiver(Receiver::Server(server), replaces);
        import.call(&[b"PING"])?;
        import.evicted = import.fetch_evictions()?;
        Ok(import)
    }

    /// Begins an import into a store in this process.
    pub(super) fn to_scratch() -> Self {
        Self::with_receiver(Receiver::Scratch(Box::new(Scratch::new())), true)
    }

    fn with_receiver(receiver: Receiver, replaces: bool) -> Self {
        Self {
            receiver,
            pending: VecDeque::new(),
            bytes: 0,
            queued: Vec::new(),
            latest_reply: Reply::Null,
            replaces,
            keeps_databases: false,
            slots: None,
            selected: 0,
            database: 0,
            is_replaying: false,
            has_first_chunk: false,
            evicted: Evicted::default(),
            linked_sites: 0,
            summary: Summary::default(),
        }
    }

    /// Prepares for the commands of a file. Returns true if they must run in a scratch store, because they
    /// could change other keys. `is_incremental` is true if they continue what the server has.
    ///
    /// Fails if the server has keys that may not be replaced. Incremental commands for a server with keys run there,
    /// without those that flush or swap databases.
    pub(super) fn needs_scratch(
        &mut self,
        path: &Path,
        is_incremental: bool,
    ) -> Result<bool, ImportError> {
        let has_keys = self
            .call_for_text(&[b"INFO", b"keyspace"])?
            .contains(":keys=");
        if has_keys && !self.replaces {
            return Err(ImportError::NotEmpty(path.to_path_buf()));
        }

        let has_libraries = self.call(&[b"FUNCTION", b"LIST"])? != Reply::Array(Vec::new());
        self.keeps_databases = is_incremental && has_keys;
        Ok(!self.keeps_databases && (has_keys || has_libraries || self.slots.is_some()))
    }

    /// Ends an import begun by [`Import::to_scratch`], and returns its keys as an RDB file. Adds its summary, without
    /// the counts of keys and libraries. In a cluster, only the server that owns the empty key adds it.
    pub(super) fn finish_scratch(
        &mut self,
        mut other: Self,
    ) -> Result<Option<impl Read + use<>>, ImportError> {
        other.wait_for_replies()?;
        if self.owns_key(b"") {
            self.summary.add(&Summary {
                keys: 0,
                libraries: 0,
                ..other.summary
            });
        }

        let Receiver::Scratch(scratch) = other.receiver else {
            return Ok(None);
        };
        Ok(Some(scratch.into_file()?))
    }

    /// Leaves out the keys of other slots, which belong to other servers.
    pub fn take_only(&mut self, slots: Vec<RangeInclusive<u16>>) {
        self.slots = Some(slots);
    }

    /// Returns true if a key belongs to this server. Callers pass the empty key for commands without a key, so that
    /// only one server of a cluster counts them.
    pub(super) fn owns_key(&self, key: &[u8]) -> bool {
        self.slots
            .as_ref()
            .is_none_or(|all| all.iter().any(|slots| slots.contains(&slot(key))))
    }

    /// Returns the result so far. It lacks the commands that the server has not replied to yet.
    pub const fn summary(&self) -> &Summary {
        &self.summary
    }

    /// Adds a warning to the summary.
    pub(super) fn warn(&mut self, warning: String) {
        self.summary.warnings.insert(warning);
    }

    /// Waits for all replies.
    pub(super) fn wait_for_replies(&mut self) -> Result<(), ImportError> {
        while self.receive()? {}
        Ok(())
    }

    /// Sends a command, and waits for its reply.
    fn call(&mut self, args: &[&[u8]]) -> Result<Reply, ImportError> {
        self.send(args, Awaited::Query)?;
        self.wait_for_replies()?;
        Ok(std::mem::replace(&mut self.latest_reply, Reply::Null))
    }

    /// Sends a command, and waits for its bulk string. Any other reply ends the import.
    pub(super) fn call_for_text(&mut self, args: &[&[u8]]) -> Result<String, ImportError> {
        match self.call(args)? {
            Reply::Bulk(text) => Ok(String::from_utf8_lossy(&text).into_owned()),
            Reply::Error(error) => Err(ImportError::Refused(error)),
            other => Err(ImportError::Refused(format!("{other:?}"))),
        }
    }

    /// Holds all further TTLs until [`Import::end_replay`]. The source's commands begin in database 0.
    pub(super) fn begin_replay(&mut self) -> Result<(), ImportError> {
        self.is_replaying = true;
        self.database = 0;
        self.send(&[REPLAY, b"BEGIN"], Awaited::Required)?;
        self.wait_for_replies()
    }

    /// Waits until the server has released the TTLs.
    pub(super) fn end_replay(&mut self) -> Result<(), ImportError> {
        while self.is_replaying {
            self.send(&[REPLAY, b"END"], Awaited::Required)?;
            self.wait_for_replies()?;
            self.is_replaying = self.latest_reply == Reply::Integer(1);
        }
        self.wait_for_replies()
    }

    /// Removes all keys from the server, and all libraries if the import has loaded any. Resets the summary.
    pub(super) fn flush_imported(&mut self) -> Result<(), ImportError> {
        self.send(&[REPLAY, b"0", b"FLUSHALL"], Awaited::Required)?;
        self.wait_for_replies()?;
        if self.summary.libraries > 0 {
            self.send(&[b"FUNCTION", b"FLUSH"], Awaited::Required)?;
        }

        self.evicted = self.fetch_evictions()?;
        self.summary = Summary::default();
        Ok(())
    }

    /// Asks the server for its status. It may also be a Redis.
    pub(super) fn fetch_status(&mut self) -> Result<ServerStatus, ImportError> {
        let text = self.call_for_text(&[b"INFO"])?;
        let status = match text.parse() {
            Err(StatusError::NotQuipu) => ServerStatus::of_redis(&text),
            status => status,
        };
        status.map_err(|error| ImportError::Refused(error.to_string()))
    }

    /// Reads the server's counts of evicted keys, and of linked sites. A Redis has no other sites.
    fn fetch_evictions(&mut self) -> Result<Evicted, ImportError> {
        let status = self.fetch_status()?;
        self.linked_sites = peers(&status, Connectivity::Up).count() as u64;
        Ok(Evicted {
            here: status.evicted_keys.unwrap_or(0),
            elsewhere: status.evicting_peers_removed_keys.unwrap_or(0),
        })
    }

    /// Adds the keys that were evicted since the last call to the summary.
    pub(super) fn count_evicted(&mut self) -> Result<(), ImportError> {
        let now = self.fetch_evictions()?;
        let before = std::mem::replace(&mut self.evicted, now);
        self.summary
            .leave_out(EVICTED_HERE, b"", now.here.saturating_sub(before.here));
        self.summary.leave_out(
            EVICTED_ELSEWHERE,
            b"",
            now.elsewhere.saturating_sub(before.elsewhere),
        );
        Ok(())
    }

    pub(super) const fn has_linked_sites(&self) -> bool {
        self.linked_sites > 0
    }

    /// Waits until the linked sites have all data so far. Returns the number of those that lack some after `timeout`, in
    /// milliseconds.
    pub(super) fn wait_for_sites(&mut self, timeout: u64) -> Result<u64, ImportError> {
        if !self.has_linked_sites() {
            return Ok(0);
        }

        let [sites, timeout] = [self.linked_sites, timeout].map(|number| number.to_string());
        let reached = match self.call(&[b"WAIT", sites.as_bytes(), timeout.as_bytes()])? {
            Reply::Integer(sites) => sites.unsigned_abs(),
            _ => 0,
        };
        Ok(self.linked_sites.saturating_sub(reached))
    }

    /// Waits until the other sites have all data, and have made room for it. Reports those that have not, and all
    /// evictions. The data has bypassed the home, so it would be missing after the loss of this site.
    pub(super) fn confirm_with_sites(&mut self) -> Result<(), ImportError> {
        let status = self.fetch_status()?;
        for absent in peers(&status, Connectivity::Down) {
            self.leave_out(UNSYNCED_SITES, absent.as_bytes());
        }

        self.linked_sites = peers(&status, Connectivity::Up).count() as u64;
        let lagging = self.wait_for_sites(WAIT_TIMEOUT)?;
        self.summary.leave_out(UNSYNCED_SITES, b"", lagging);

        if status.evicting_peers > Some(0) {
            self.wait_for_eviction_reports()?;
        }
        self.count_evicted()
    }

    /// Waits until each linked site that can evict has reported anew that it has finished. The summary names the others.
    fn wait_for_eviction_reports(&mut self) -> Result<(), ImportError> {
        let mut awaited = eviction_reports(self.fetch_status()?);
        for _ in 0..MAX_REPORT_REQUESTS {
            if awaited.is_empty() {
                break;
            }
            park_timeout(REPORT_INTERVAL);

            let reports = eviction_reports(self.fetch_status()?);
            for (site, before) in std::mem::take(&mut awaited) {
                match reports.get(&site) {
                    Some(time) if *time > before => {}
                    Some(_) => {
                        awaited.insert(site, before);
                    }
                    // The link has ended.
                    None => self.leave_out(UNFINISHED_SITES, site.as_bytes()),
                }
            }
        }

        for site in awaited.keys() {
            self.leave_out(UNFINISHED_SITES, site.as_bytes());
        }
        Ok(())
    }

    /// Sets the database of the source's next commands.
    pub(super) const fn select(&mut self, database: u64) {
        self.database = database;
    }

    /// Imports one item of an RDB file. `version` is the file's RDB version.
    pub(super) fn add(&mut self, item: Item, version: u32) -> Result<(), ImportError> {
        match item {
            Item::Value(chunk) if !self.owns_key(&chunk.key) => Ok(()),
            Item::Value(chunk) if chunk.continues => self.add_more(&chunk, version),
            Item::Value(chunk) => self.add_key(chunk, version),
            Item::Library(code) => {
                self.send(&[b"FUNCTION", b"LOAD", b"REPLACE", &code], Awaited::Library)
            }
            Item::Omitted(omission) => {
                // Each server of a sharded cluster gets the whole file, and one of them reports this.
                if self.owns_key(b"") {
                    self.summary.add_omission(&omission);
                }
                Ok(())
            }
            Item::Foreign { key, kind } => {
                let name = key.map_or_else(Vec::new, |(_, key)| key);
                if self.owns_key(&name) {
                    self.leave_out(&format!("not supported: {kind}"), &name);
                }
                Ok(())
            }
        }
    }

    /// Restores a key, or the first chunk of a large one.
    fn add_key(&mut self, chunk: Piece, version: u32) -> Result<(), ImportError> {
        self.has_first_chunk = false;
        if !self.is_replaying && chunk.expiry.is_some_and(|expiry| expiry <= clock::wall()) {
            self.summary.expired += 1;
            return Ok(());
        }
        if !self.check_database(chunk.database, &chunk.key) {
            return Ok(());
        }
        if chunk.has_producers {
            self.leave_out(PRODUCER_IDS, &chunk.key);
        }

        // 0 stands for no expiry.
        let expiry = chunk.expiry.map_or(0, |expiry| expiry.max(1)).to_string();
        let dump = seal_dump(chunk.content, u16::try_from(version).unwrap_or(u16::MAX));
        let args: [&[u8]; 6] = [
            b"RESTORE",
            &chunk.key,
            expiry.as_bytes(),
            &dump,
            b"ABSTTL",
            b"REPLACE",
        ];
        let args = &args[..if self.replaces { 6 } else { 5 }];
        self.send_to(chunk.database, args, Awaited::Key(chunk.key.clone()))?;

        if chunk.has_more {
            self.wait_for_replies()?;
            self.has_first_chunk = !matches!(self.latest_reply, Reply::Error(_));
        }
        Ok(())
    }

    /// Adds a further chunk of a large collection. Does nothing if the first chunk was left out.
    fn add_more(&mut self, chunk: &Piece, version: u32) -> Result<(), ImportError> {
        if !self.has_first_chunk {
            return Ok(());
        }

        // The source of a replay removes expired fields itself.
        let now = if self.is_replaying { 0 } else { clock::wall() };
        let mut expiries = Vec::new();
        let (command, args) = match Value::read(&chunk.content, version, now) {
            Some(Value::List(args)) => ("RPUSH", args),
            Some(Value::Set(args)) => ("SADD", args),
            Some(Value::Hash(args, times)) => {
                expiries = times;
                ("HSET", args)
            }
            Some(Value::SortedSet(members, scores)) => {
                let mut args = Texts::default();
                for (member, score) in members.iter().zip(&scores) {
                    args.push(score.to_string().as_bytes());
                    args.push(member);
                }
                ("ZADD", args)
            }
            _ => {
                self.leave_out("a part is damaged", &chunk.key);
                return Ok(());
            }
        };

        if !args.is_empty() {
            let args: Vec<&[u8]> = [command.as_bytes(), &chunk.key]
                .into_iter()
                .chain(args.iter())
                .collect();
            self.send_to(chunk.database, &args, Awaited::More(chunk.key.clone()))?;
        }

        for (field, expiry) in args
            .iter()
            .step_by(2)
            .zip(expiries)
            .filter(|(_, expiry)| *expiry > 0)
        {
            let expiry = expiry.to_string();
            let args: [&[u8]; 6] = [
                b"HPEXPIREAT",
                &chunk.key,
                expiry.as_bytes(),
                b"FIELDS",
                b"1",
                field,
            ];
            self.send_to(chunk.database, &args, Awaited::More(chunk.key.clone()))?;
        }

        if !self.is_replaying
            && let Some(expiry) = chunk.expiry
        {
            // If the key has expired meanwhile, this chunk has created it again without a TTL.
            let expiry = expiry.to_string();
            let args: [&[u8]; 3] = [b"PEXPIREAT", &chunk.key, expiry.as_bytes()];
            self.send_to(chunk.database, &args, Awaited::More(chunk.key.clone()))?;
        }
        Ok(())
    }

    /// Sends commands of an append-only file, or of a followed server. More than one command is sent as a transaction.
    pub(super) fn run(&mut self, commands: &[Texts]) -> Result<(), ImportError> {
        let is_transaction = commands.len() > 1;
        if is_transaction {
            self.send(&[b"MULTI"], Awaited::Required)?;
        }
        for command in commands {
            self.run_one(&command.iter().collect::<Vec<_>>())?;
        }
        if is_transaction {
            self.send(&[b"EXEC"], Awaited::Exec)?;
        }
        Ok(())
    }

    /// Sends one command of the source, unless it must be left out. Scripts and published messages for another server
    /// are skipped here; the other commands on foreign keys are sent, and `QUIPU.REPLAY` skips them.
    fn run_one(&mut self, args: &[&[u8]]) -> Result<(), ImportError> {
        let Some(name) = args.first().map(|name| name.to_ascii_lowercase()) else {
            return Ok(());
        };

        let command = CommandSpec::find(args);
        let keys = command.map_or_else(
            || args.get(1).copied().into_iter().collect(),
            |known| known.keys_of(args),
        );
        let key = keys
            .get(destination(command, keys.len()))
            .copied()
            .unwrap_or_default();

        let key_start = &key[..key.len().min(MAX_NAME)];
        let label = || {
            [&name.to_ascii_uppercase()[..], b" ", key_start]
                .concat()
                .trim_ascii_end()
                .to_vec()
        };

        let is_eval = command.is_some_and(|command| {
            command.writes
                && matches!(
                    command.script,
                    Some(ScriptSource::Text | ScriptSource::Hash)
                )
        });
        let treatment = TREATMENTS
            .iter()
            .find(|(known, _)| name == known.as_bytes())
            .map(|(_, treatment)| treatment);

        match treatment {
            Some(Treatment::Select) => {
                let number = args
                    .get(1)
                    .and_then(|number| std::str::from_utf8(number).ok()?.parse().ok());
                self.database = number.unwrap_or(u64::MAX);
                Ok(())
            }
            Some(Treatment::ChangesDatabase | Treatment::ChangesAllDatabases)
                if self.keeps_databases =>
            {
                if self.owns_key(b"") {
                    self.leave_out("it would change the server's other keys", &label());
                }
                Ok(())
            }
            // No key is in that database.
            Some(Treatment::ChangesDatabase) if self.database >= DATABASES as u64 => Ok(()),
            Some(Treatment::ChangesAllDatabases) => {
                self.send_to(0, args, Awaited::Command(label()))
            }
            Some(Treatment::LoadsCode) => self.send(args, Awaited::Command(label())),
            // Every server of a cluster receives the message, and one passes it on.
            Some(Treatment::Publishes) if args.len() == 3 && self.owns_key(args[1]) => {
                self.send(args, Awaited::Command(label()))
            }
            // These change no data.
            Some(Treatment::Publishes | Treatment::Ignored) => Ok(()),
            _ if self.database >= DATABASES as u64 && !self.owns_key(key) => Ok(()),
            _ if !self.check_database(self.database, key) => Ok(()),
            _ if is_eval && !self.owns_key(key) => Ok(()),
            _ if is_eval => self.send_plain(self.database, args, Awaited::Command(label())),
            _ => self.send_to(self.database, args, Awaited::Command(label())),
        }
    }

    /// Returns true if a database with this number exists. Otherwise counts the key as left out.
    fn check_database(&mut self, database: u64, key: &[u8]) -> bool {
        let exists = database < DATABASES as u64;
        if !exists {
            self.leave_out(&format!("there is no database {database}"), key);
        }
        exists
    }

    /// Counts one key or command as left out in the summary.
    pub(super) fn leave_out(&mut self, reason: &str, name: &[u8]) {
        self.summary.leave_out(reason, name, 1);
    }

    /// Sends a command for a database, wrapped in `QUIPU.REPLAY` during a replay.
    fn send_to(&mut self, database: u64, args: &[&[u8]], kind: Awaited) -> Result<(), ImportError> {
        if !self.is_replaying {
            return self.send_plain(database, args, kind);
        }

        let database = database.to_string();
        self.send(&[&[REPLAY, database.as_bytes()], args].concat(), kind)
    }

    /// Sends a command for a database without `QUIPU.REPLAY`, as an ordinary client does.
    fn send_plain(
        &mut self,
        database: u64,
        args: &[&[u8]],
        kind: Awaited,
    ) -> Result<(), ImportError> {
        if self.selected != database {
            if let Reply::Error(error) = self.call(&[b"SELECT", database.to_string().as_bytes()])? {
                return self.count_reply(kind, Reply::Error(error));
            }
            self.selected = database;
        }
        self.send(args, kind)
    }

    /// Sends a command in the pipeline. If too much is pending, it first reads some replies.
    fn send(&mut self, args: &[&[u8]], kind: Awaited) -> Result<(), ImportError> {
        while self.pending.len() >= MAX_COMMANDS || self.bytes >= MAX_BYTES {
            self.receive()?;
        }

        match &mut self.receiver {
            Receiver::Server(server) => server.send(args)?,
            Receiver::Scratch(scratch) => scratch.send(args),
        }

        let size = args.iter().map(|arg| arg.len()).sum();
        self.pending.push_back((kind, size));
        self.bytes += size;
        Ok(())
    }

    /// Reads a reply. Returns false if no command is pending.
    fn receive(&mut self) -> Result<bool, ImportError> {
        let Some((kind, size)) = self.pending.pop_front() else {
            return Ok(false);
        };
        self.bytes -= size;

        let reply = match &mut self.receiver {
            Receiver::Server(server) => server.receive()?,
            Receiver::Scratch(scratch) => scratch.receive(),
        };
        self.count_reply(kind, reply).map(|()| true)
    }

    /// Counts the result of a command in the summary. Fails if the import cannot continue.
    fn count_reply(&mut self, kind: Awaited, reply: Reply) -> Result<(), ImportError> {
        match (kind, &reply) {
            (_, Reply::Error(error)) if FATAL.contains(&error_code(error)) => {
                return Err(ImportError::Refused(error.clone()));
            }
            (kind, Reply::Status(status)) if status == "QUEUED" => self.queued.push(kind),
            (Awaited::Exec, _) => {
                for (at, kind) in std::mem::take(&mut self.queued).into_iter().enumerate() {
                    let part = match &reply {
                        Reply::Array(parts) if at < parts.len() => parts[at].clone(),
                        Reply::Error(error) => Reply::Error(error.clone()),
                        _ => Reply::Error("the transaction has not run".to_owned()),
                    };
                    self.count_reply(kind, part)?;
                }
            }
            (Awaited::Required, Reply::Error(error)) => {
                return Err(ImportError::Refused(error.clone()));
            }
            (Awaited::Key(key), Reply::Error(error)) if error_code(error) == "BUSYKEY" => {
                self.leave_out("already there (use --replace)", &key);
            }
            (
                Awaited::Key(name) | Awaited::More(name) | Awaited::Command(name),
                Reply::Error(error),
            ) => {
                self.leave_out(error, &name);
            }
            (Awaited::Library, Reply::Error(error)) => self.leave_out(error, b"a function library"),
            (Awaited::Key(_), _) => self.summary.keys += 1,
            (Awaited::Library, _) => self.summary.libraries += 1,
            (Awaited::Command(_), _) => self.summary.commands += 1,
            (Awaited::More(_) | Awaited::Required | Awaited::Query, _) => {}
        }

        self.latest_reply = reply;
        Ok(())
    }
}

/// Returns the position, among the keys of a command, of the one that receives the result.
pub(crate) fn destination(command: Option<&CommandSpec>, keys: usize) -> usize {
    if command.is_some_and(CommandSpec::ends_with_destination) {
        keys.saturating_sub(1)
    } else {
        0
    }
}

/// Collects the commands of a transaction, so that an incomplete one is not applied unless it is too large to buffer.
#[derive(Default)]
pub(super) struct Batch {
    commands: Vec<Texts>,
    size: usize,
    is_open: bool,
}

impl Batch {
    /// Returns true between `MULTI` and `EXEC`.
    pub(super) const fn is_open(&self) -> bool {
        self.is_open
    }

    /// Adds a command. Returns the commands to apply together, without `MULTI` and `EXEC`, or `None` inside a
    /// transaction. A transaction that reaches [`MAX_TRANSACTION`] is returned in parts.
    pub(super) fn add(&mut self, command: Texts) -> Option<Vec<Texts>> {
        if is_named(&command, "multi") {
            self.is_open = true;
        } else if is_named(&command, "exec") {
            self.is_open = false;
        } else if is_named(&command, "discard") {
            *self = Self::default();
        } else {
            self.size += command
                .iter()
                .map(|arg| ARG_OVERHEAD + arg.len())
                .sum::<usize>();
            self.commands.push(command);
        }

        if self.is_open && self.size < MAX_TRANSACTION {
            return None;
        }
        self.size = 0;
        Some(std::mem::take(&mut self.commands))
    }
}

pub(super) fn is_named(command: &Texts, name: &str) -> bool {
    command
        .iter()
        .next()
        .is_some_and(|first| first.eq_ignore_ascii_case(name.as_bytes()))
}
