//! The clients of an elected home, and the operator's commands. Each client checks its replies as they arrive.
//!
//! A *log* is a list or a string to which clients append unique values, and an *access* is an append to a log or a read
//! of it.
//!
//! - `jobs.rs`, `locks.rs`, `flushes.rs`, `totals.rs`: the checks during a run. `ending.rs`: those after it.

mod ending;
mod flushes;
mod jobs;
mod locks;
mod totals;

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::ReplicaId;
use quipu_site::forwarding::ForwardError;
use quipu_site::{Outcome, Placement, SEVERAL, Site, Task};
use quipu_store::{CommandSpec, Database, Mode, Reply};
use serde_bytes::ByteBuf;

use crate::cluster::Cluster;
use crate::faults::Fault;
use crate::faults::memory::{CACHE_TTL, CACHES};
use crate::workloads::connection::{Connection, RequestResult, Submitted, result_of_blocked};
use crate::workloads::decode_reply;
use crate::workloads::strong::{LIST, Logs, STRING, read_command, values};
use crate::workloads::text;
use flushes::{Flushes, Kind, PLAIN_SET, STRONG_SET};
use jobs::Jobs;
use locks::Locks;
use totals::{TotalAccess, Totals};

/// The keys that hold jobs, each with the command that lists them.
pub(crate) const QUEUES: [&str; 3] = ["LRANGE queue 0 -1", "LRANGE active 0 -1", "SMEMBERS set"];

/// A log that is not in strong mode. Only scripts append to it.
pub(crate) const SCRIPTED: &str = "scripted";

/// The TTL of a lock that outlasts the run, in milliseconds. Its elapsed part shows the clock on which locks expire.
const LONG_TTL: i64 = 1_000_000;

// Command lines are split at spaces, so the scripts have tabs instead.
const RUN: &str = "return\tredis.call(ARGV[1],KEYS[1],unpack(ARGV,2))";
const IF_HOLDER: &str = "if\tredis.call('GET',KEYS[1])==ARGV[1]\tthen\treturn\tredis.call(ARGV[2],KEYS[1],unpack(ARGV,3))\tend";
const INCREMENT: &str = "redis.call('INCR',KEYS[1])\treturn\tredis.call('PEXPIRE',KEYS[1],ARGV[1])";
const READ_CLOCK: &str =
    "redis.call('SET',KEYS[1],1,'NX','PX',ARGV[1])\treturn\tredis.call('PTTL',KEYS[1])";

/// One kind of client action. A profile lists the kinds from which its clients draw.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Work {
    /// Adds a job, with a plain write unless its key is strong.
    Push,
    Pop,
    BlockingPop,
    /// Moves a job to the list of active ones.
    Move,
    /// Adds a job to a stream, or reads it in a consumer group.
    Stream,
    /// Closes the connection, or reaches the timeout of a blocking pop.
    Leave,
    Lock,
    Extend,
    Release,
    /// Reads the lock locally. A client that finds its own name there acts as the holder before its reply arrives.
    Look,
    /// Reads the TTL of a long-lived key at the home, to measure the clock by which locks expire.
    ReadClock,
    /// Appends to strong logs or reads them, without waiting for the connection's earlier replies.
    Pipeline,
    /// Reads a strong log on a new connection.
    Read,
    /// Appends to a log or reads it in a script.
    Script,
    /// Reads the site's own replica of a log, and of the counter that transactions change.
    Peek,
    /// Takes the next number in a transaction with `WATCH`.
    Watch,
    /// Increments a counter with a plain write, and reads it in a script.
    Count,
    /// Increments or reads a counter that may be strong. It needs `--fsync always`.
    Total,
    /// Changes a key with a TTL, with a plain write or in a script.
    Cache,
    /// Adds a member to a set in the database that is flushed, with a plain write or a strong one.
    Add,
    Flush,
}

/// The state of all clients.
#[derive(Default)]
pub(crate) struct Clients {
    /// The requests whose clients wait, by site and number.
    open: BTreeMap<(usize, u64), Request>,
    /// The connection on which each site gets pipelines.
    pipelines: BTreeMap<usize, Connection>,
    /// The ids of these connections in the history.
    pipeline_ids: BTreeMap<usize, usize>,
    /// The number of connection ids that have been assigned.
    connected: usize,
    /// The actions from which clients draw.
    pub(crate) work: &'static [Work],
    /// The database that clients flush.
    flushed: usize,
    pub(crate) jobs: Jobs,
    pub(crate) locks: Locks,
    pub(crate) flushes: Flushes,
    pub(crate) logs: Logs,
    totals: Totals,
    /// The contents of the scripted log that plain reads have shown.
    pub(crate) peeked: BTreeSet<Vec<usize>>,
    /// The values that pipelines have published after appending them.
    pub(crate) published: BTreeSet<usize>,
    /// The numbers that transactions have taken.
    pub(crate) numbers: BTreeSet<usize>,
    /// The waiting times of the ended requests, except those of blocking commands that got a reply.
    pub(crate) waits: Vec<Wait>,
}

struct Request {
    purpose: Purpose,
    incarnation: ReplicaId,
    since: u64,
    task: Task,
    /// The keys on which the command blocks. Empty for a command that does not block.
    sources: Vec<String>,
    /// The connection of a forwarded request, unless it is the one for pipelines.
    connection: Option<Connection>,
}

impl Request {
    const fn is_pipelined(&self) -> bool {
        matches!(self.purpose, Purpose::Accesses(_, true))
    }
}

/// The meaning of a request's replies.
#[derive(Debug)]
enum Purpose {
    /// The addition of the job with this number.
    Push(usize),
    Pop,
    Lock(usize),
    Extend(usize),
    ReadClock,
    /// The accesses to logs with these indexes. The flag is true if they use the site's connection for pipelines.
    Accesses(Vec<usize>, bool),
    Watch(usize),
    /// A read of a counter, whose reply must be at least this number.
    Count(i64),
    Total(TotalAccess),
    /// The command with this number in the database that is flushed.
    Flushed(usize),
    /// The command must succeed, whatever its reply.
    Other,
    /// A command of the operator, which may fail.
    Operate,
}

/// The time for which a client of a site has waited, and whether it then got a reply instead of an error.
#[derive(Clone, Copy)]
pub(crate) struct Wait {
    pub(crate) at: usize,
    pub(crate) since: u64,
    pub(crate) until: u64,
    pub(crate) is_answered: bool,
}

impl Clients {
    /// Forgets the clients of a site whose process has ended.
    pub(crate) fn disconnect(&mut self, at: usize) {
        self.open.retain(|(site, _), _| *site != at);
        self.pipelines.remove(&at);
        self.pipeline_ids.remove(&at);
    }

    /// Returns the site and the start time of each open request that does not block.
    pub(crate) fn unanswered(&self) -> impl Iterator<Item = (usize, u64)> {
        self.open
            .iter()
            .filter(|(_, request)| request.sources.is_empty())
            .map(|((at, _), request)| (*at, request.since))
    }

    /// Returns the site, the number and the keys of each request that waits for an element.
    pub(crate) fn blocked(&self) -> Vec<(usize, u64, Vec<String>)> {
        let blocked = self
            .open
            .iter()
            .filter(|(_, request)| !request.sources.is_empty());
        blocked
            .map(|((at, number), request)| (*at, *number, request.sources.clone()))
            .collect()
    }

    fn new_connection_id(&mut self) -> usize {
        self.connected += 1;
        self.connected
    }
}

impl Cluster {
    /// Runs one client action at a site. A site that is out of memory or loading skips all but `Pop`, `Peek` and
    /// `Flush`.
    pub(crate) fn run_work(&mut self, at: usize, work: Work) {
        self.set_time(at);
        // A site that is out of memory refuses most commands before they reach a home.
        if self.site(at).rejection(true).is_some()
            && !matches!(work, Work::Pop | Work::Peek | Work::Flush)
        {
            return;
        }

        match work {
            Work::Cache => self.use_cache(at),
            Work::Add => {
                let kind = self.draw(&[Kind::StrongAddition, Kind::PlainAddition]);
                self.use_flushed(at, kind);
            }
            Work::Flush => self.use_flushed(at, Kind::Flush),
            Work::Push => self.push(at),
            Work::Pop => {
                let line = self.draw(&["LPOP queue", "RPOP queue", "LPOP active", "SPOP set"]);
                self.submit(at, Purpose::Pop, &[line]);
            }
            Work::BlockingPop => {
                let line = self.draw(&["BLPOP queue 0", "BRPOP active queue 0"]);
                self.submit(at, Purpose::Pop, &[line]);
            }
            Work::Move => {
                let line = self.draw(&[
                    "LMOVE queue active LEFT RIGHT",
                    "BLMOVE queue active LEFT RIGHT 0",
                ]);
                self.submit(at, Purpose::Other, &[line]);
            }
            Work::Stream => self.use_stream(at),
            Work::Leave => self.disconnect_client(at),
            Work::Lock | Work::Extend | Work::Release | Work::Look => self.use_lock(at, work),
            Work::ReadClock => {
                self.submit(
                    at,
                    Purpose::ReadClock,
                    &[&format!("EVAL {READ_CLOCK} 1 clock {LONG_TTL}")],
                );
            }
            Work::Pipeline => (0..self.rng.u8(1..4)).for_each(|_| self.send_pipelined(at)),
            Work::Read => {
                let (key, connection) =
                    (self.draw(&[LIST, STRING]), self.clients.new_connection_id());
                let (index, line) = self.clients.logs.invoke(key, false, at, connection);
                self.submit(at, Purpose::Accesses(vec![index], false), &[&line]);
            }
            Work::Script => {
                let connection = self.clients.new_connection_id();
                let (index, line) =
                    self.clients
                        .logs
                        .invoke(SCRIPTED, self.rng.bool(), at, connection);
                self.submit(
                    at,
                    Purpose::Accesses(vec![index], false),
                    &[&in_script(&line)],
                );
            }
            Work::Peek => self.peek(at),
            Work::Total => self.use_total(at),
            Work::Watch => {
                let next = self.last_number(at) + 1;
                self.submit(
                    at,
                    Purpose::Watch(next),
                    &[
                        &format!("SET number {next}"),
                        &format!("RPUSH numbers {next:04}"),
                    ],
                );
            }
            Work::Count => {
                if let Reply::Integer(count) = self.run_plain_write(at, "INCR count") {
                    self.submit(at, Purpose::Count(count), &[&in_script("GET count")]);
                }
            }
        }
    }

    /// Sends a command of the operator, which may fail.
    pub(crate) fn submit_admin_command(&mut self, at: usize, line: &str) {
        self.set_time(at);
        self.submit(at, Purpose::Operate, &[line]);
    }

    /// Times out a blocked client. If the home may already have popped an element, it keeps waiting for the answer.
    pub(crate) fn time_out(&mut self, at: usize, number: u64) {
        self.trace(|| format!("s{at}: the time of {number} is over"));
        if !self.site(at).time_out_blocked(number) {
            return self.abandon(at, number);
        }

        if let Some(request) = self.clients.open.get_mut(&(at, number)) {
            request.since = self.now;
            request.sources.clear();
        }
        self.flush_request(at, number);
    }

    /// Passes the outcome of a request to its connection, and checks the results that the client gets.
    pub(crate) fn answer(&mut self, at: usize, number: u64, outcome: &Outcome) {
        let Some(request) = self.clients.open.get_mut(&(at, number)) else {
            return self.record_check(Err(format!(
                "s{at} answers request {number}, for which nobody waits: {outcome:?}"
            )));
        };

        let results = if request.is_pipelined() {
            let connection = self.clients.pipelines.entry(at).or_default();
            connection.on_outcome(number, outcome);
            std::iter::from_fn(|| connection.take_result()).collect()
        } else if let Some(connection) = &mut request.connection {
            vec![(number, connection.finish(number, outcome))]
        } else {
            vec![(number, result_of_blocked(outcome))]
        };

        for (number, result) in results {
            self.end_request(at, number, result);
        }
    }

    /// Removes an open request, and checks its replies or records its error.
    fn end_request(&mut self, at: usize, number: u64, result: RequestResult) {
        let request = self
            .clients
            .open
            .remove(&(at, number))
            .expect("the request is open");
        match result {
            Ok(replies) => {
                self.trace(|| format!("s{at}: ({number}) -> {replies:?}"));
                self.record_taken(&request, &replies);
                self.reply_to_task(at, &request.task.clone(), move |cluster| {
                    cluster.check_replies(at, &request, replies);
                });
            }
            Err(error) => {
                self.trace(|| format!("s{at}: ({number}) -> {error:?}"));
                self.record_error(at, &request, error != ForwardError::Indeterminate);
            }
        }
    }

    /// Checks a message that a pipeline has published: the decision before it is committed, and ran once.
    pub(crate) fn check_published(&mut self, at: usize, payload: &[u8]) {
        let value = values(Reply::Bulk(payload.to_vec()))[0];
        let is_applied = values(self.call(at, &format!("LRANGE {LIST} 0 -1"))).contains(&value);
        if !is_applied || !self.clients.published.insert(value) {
            self.record_check(Err(format!(
                "s{at} publishes {value} before its commit, or twice"
            )));
        }
        self.count_event("published messages");
    }

    /// Returns the latest number that a transaction has taken, as a site knows it.
    pub(crate) fn last_number(&mut self, at: usize) -> usize {
        text(self.call(at, "GET number")).map_or(0, |number| number.parse().expect("a number"))
    }

    /// Runs and commits a plain write. Records a violation if it would be forwarded or refused, or if it fails.
    pub(crate) fn run_plain_write(&mut self, at: usize, line: &str) -> Reply {
        let is_local = placement(self, at, line) == Placement::Everywhere
            && self.site(at).rejection(true).is_none();
        let reply = self.call(at, line);
        self.trace(|| format!("s{at}: {line} -> {reply:?}"));
        if !is_local || matches!(reply, Reply::Error(_)) {
            self.record_check(Err(format!(
                "s{at} does not run the plain write {line} at once"
            )));
        }
        self.commit(at);
        self.finish_write(at);
        reply
    }

    /// Runs a write that needs no decision: at the home if its key is strong, and otherwise as a plain write.
    fn run_write(&mut self, at: usize, line: &str) {
        if self.names_strong_key(line) {
            self.submit(at, Purpose::Other, &[line]);
        } else {
            self.run_plain_write(at, line);
        }
    }

    /// Returns true if the profile makes the first argument of a command a strong key.
    fn names_strong_key(&self, line: &str) -> bool {
        let key = line.split(' ').nth(1);
        key.is_some_and(|key| self.profile.is_strong(key))
    }

    fn push(&mut self, at: usize) {
        let command = self.draw(&["RPUSH queue", "RPUSH queue", "LPUSH queue", "SADD set"]);
        let line = format!("{command} {}", self.clients.jobs.next_name());
        if self.names_strong_key(&line) {
            let job = self.clients.jobs.record_added(None);
            return self.submit(at, Purpose::Push(job), &[&line]);
        }

        // The push is then the next change.
        self.commit(at);
        let store = self.site(at).inspect();
        let change = (store.id(), store.version().of(store.id()) + 1);
        self.clients.jobs.record_added(Some(change));
        self.run_plain_write(at, &line);
    }

    fn use_cache(&mut self, at: usize) {
        let key = self.draw(&CACHES);
        if self.rng.bool() {
            self.run_write(at, &format!("SET {key} 0 PX {CACHE_TTL}"));
        } else {
            self.submit(
                at,
                Purpose::Other,
                &[&format!("EVAL {INCREMENT} 1 {key} {CACHE_TTL}")],
            );
        }
    }

    /// Sends a flush, or an addition to one of the sets that flushes remove.
    pub(crate) fn use_flushed(&mut self, at: usize, kind: Kind) {
        let incarnation = self.site(at).id();
        let number = self.clients.flushes.invoke(kind, incarnation);
        let line = match kind {
            Kind::Flush if self.clients.flushed == 0 => "FLUSHALL".to_owned(),
            Kind::Flush => "FLUSHDB".to_owned(),
            Kind::StrongAddition => format!("SADD {STRONG_SET} {number}"),
            Kind::PlainAddition => format!("SADD {PLAIN_SET} {number}"),
        };
        self.submit(at, Purpose::Flushed(number), &[&line]);
        if kind == Kind::Flush {
            self.count_event("flushes");
        }
    }

    fn use_stream(&mut self, at: usize) {
        if self.rng.bool() {
            return self.submit(
                at,
                Purpose::Pop,
                &["XREADGROUP GROUP group worker COUNT 2 STREAMS stream >"],
            );
        }
        let line = format!("XADD stream * job {}", self.clients.jobs.next_name());
        self.clients.jobs.record_added(None);
        self.run_write(at, &line);
    }

    /// Picks an open request of a site, and lets its client disconnect or time out.
    fn disconnect_client(&mut self, at: usize) {
        let open = self.clients.open.range((at, 0)..=(at, u64::MAX));
        let Some(((_, number), request)) = self.rng.choice(open.collect::<Vec<_>>()) else {
            return;
        };
        let number = *number;
        if request.is_pipelined() {
            self.clients.pipeline_ids.remove(&at);
            let mut connection = self.clients.pipelines.remove(&at).unwrap_or_default();
            for number in connection.close(self.site(at)) {
                self.clients.open.remove(&(at, number));
                self.trace(|| format!("s{at}: the client of {number} leaves"));
                self.flush_request(at, number);
            }
        } else if !request.sources.is_empty() && self.rng.bool() {
            self.time_out(at, number);
        } else {
            self.abandon(at, number);
        }
    }

    /// Disconnects the client of a request, which cancels it.
    fn abandon(&mut self, at: usize, number: u64) {
        let Some(request) = self.clients.open.remove(&(at, number)) else {
            return;
        };

        self.trace(|| format!("s{at}: the client of {number} leaves"));
        match request.connection {
            Some(mut connection) => _ = connection.close(self.site(at)),
            None => self.site(at).cancel_request(number),
        }
        self.flush_request(at, number);
    }

    fn use_lock(&mut self, at: usize, work: Work) {
        let shown: Option<usize> =
            text(self.call(at, "GET lock")).and_then(|client| client.parse().ok());
        match (work, self.clients.locks.holder()) {
            (Work::Lock, _) => {
                let ttl = self.draw(&[300, 600, 1500]);
                let client = self.clients.locks.add_client(ttl);
                self.submit(
                    at,
                    Purpose::Lock(client),
                    &[&format!("SET lock {client} PX {ttl} NX")],
                );
            }
            (Work::Extend, Some((client, ttl))) => {
                self.submit(
                    at,
                    Purpose::Extend(client),
                    &[&format!("EVAL {IF_HOLDER} 1 lock {client} PEXPIRE {ttl}")],
                );
            }
            (Work::Release, Some((client, _))) => {
                self.clients.locks.release(client);
                if shown == Some(client) && !self.profile.is_strong("lock") && self.rng.bool() {
                    self.run_plain_write(at, "DEL lock");
                } else {
                    self.submit(
                        at,
                        Purpose::Other,
                        &[&format!("EVAL {IF_HOLDER} 1 lock {client} DEL")],
                    );
                }
            }
            (Work::Look, _) => {
                let Some(client) = shown else { return };
                let is_shown =
                    |open: &&Request| matches!(open.purpose, Purpose::Lock(own) if own == client);
                if let Some(request) = self.clients.open.values().find(is_shown) {
                    let result = self.clients.locks.hold(client, request.since, self.now);
                    self.record_check(result);
                }
            }
            _ => {}
        }
    }

    /// Sends one or two log accesses on the site's connection for pipelines, unless that must wait at the home. If they
    /// are forwarded and the first appends to the list, a `PUBLISH` of its value follows.
    fn send_pipelined(&mut self, at: usize) {
        let placement = self
            .site(at)
            .placement_of_key(LIST.as_bytes(), Mode::Strong);
        let is_here = self.site(at).can_run_here(&placement);
        // At a fixed home, a connection first waits for the requests that it sent before a move.
        let site = self.machines[at].site().expect("the site runs");
        let pipeline = self.clients.pipelines.entry(at).or_default();
        if is_here && pipeline.must_wait(site, &read_command(LIST)) {
            return;
        }

        let fresh = self.clients.new_connection_id();
        let connection = *self.clients.pipeline_ids.entry(at).or_insert(fresh);
        let mut indexes = Vec::new();
        let mut lines = Vec::new();
        for _ in 0..self.rng.u8(1..3) {
            let key = self.draw(&[LIST, LIST, STRING]);
            let (index, line) = self
                .clients
                .logs
                .invoke(key, self.rng.bool(), at, connection);
            indexes.push(index);
            lines.push(line);
        }

        if !is_here && lines[0].starts_with("RPUSH") {
            lines.push(format!("PUBLISH news {:04}", indexes[0]));
        }
        self.submit(
            at,
            Purpose::Accesses(indexes, true),
            &lines.iter().map(String::as_str).collect::<Vec<_>>(),
        );
    }

    /// Reads a site's local replica. Records the scripted log for the final check, and checks that each transaction is
    /// visible completely or not at all.
    fn peek(&mut self, at: usize) {
        let log = values(self.call(at, &format!("LRANGE {SCRIPTED} 0 -1")));
        // A plain read can show a decision that a kill of the fixed home undoes, unless its client has just written.
        self.reply_to_write(at, |cluster| _ = cluster.clients.peeked.insert(log));

        let number = self.last_number(at);
        let numbers = values(self.call(at, "LRANGE numbers 0 -1"));
        if !numbers.iter().copied().eq(1..=number) {
            self.record_check(Err(format!(
                "s{at} shows the number {number}, and the list {numbers:?}"
            )));
        }
    }

    /// Runs commands at their home: at once if that is this site, and otherwise as a request. Commands that are
    /// rejected, or would have to wait before they are sent, are recorded as refused.
    fn submit(&mut self, at: usize, purpose: Purpose, lines: &[&str]) {
        let database = if matches!(purpose, Purpose::Flushed(_)) {
            self.clients.flushed
        } else {
            0
        };
        let split = |line: &&str| line.split(' ').map(ByteBuf::from).collect();
        let task = Task {
            database,
            commands: lines.iter().map(split).collect(),
            ..Task::default()
        };
        let sources = task
            .sources()
            .into_iter()
            .map(|key| String::from_utf8_lossy(key).into_owned());
        let mut request = Request {
            purpose,
            incarnation: self.site(at).id(),
            since: self.now,
            sources: sources.collect(),
            task,
            connection: None,
        };
        if matches!(request.purpose, Purpose::Pop) {
            self.clients.jobs.record_pop(request.incarnation);
        }

        if !request.sources.is_empty() {
            return self.submit_blocking(at, request, lines[0]);
        }
        match self.send_commands(at, &mut request, database, lines) {
            Submitted::Local => {
                let mut replies = lines
                    .iter()
                    .map(|line| self.call_in(at, database, line))
                    .collect();
                if matches!(request.purpose, Purpose::Watch(_)) {
                    replies = vec![Reply::Array(replies)];
                }
                self.finish_here(at, request, lines, replies);
            }
            Submitted::Forwarded(number) => self.await_home(at, number, request, lines),
            // The client gives up commands that would have to wait.
            Submitted::MustWait | Submitted::Rejected => {
                self.trace(|| format!("s{at} refuses {}", format_for_trace(lines)));
                self.record_error(at, &request, true);
            }
        }
    }

    /// Passes commands to the connection for pipelines, or to a new one.
    fn send_commands(
        &mut self,
        at: usize,
        request: &mut Request,
        database: usize,
        lines: &[&str],
    ) -> Submitted<u64> {
        let now = self.clocks(at);
        let site = self.machines[at]
            .host
            .as_mut()
            .expect("the site runs")
            .site_mut();
        if request.is_pipelined() {
            // `PUBLISH` is local. It is carried to the home because the client's next command goes there.
            let connection = self.clients.pipelines.entry(at).or_default();
            return connection.send(site, now, lines, &[&read_command(LIST)]);
        }

        let connection = request.connection.insert(Connection::in_database(database));
        if matches!(request.purpose, Purpose::Watch(_)) {
            connection.send_transaction(site, now, lines, &[b"number"], Site::watch_digest)
        } else {
            connection.send(site, now, lines, &[])
        }
    }

    /// Runs a blocking command. It first sets the key by which the command is routed.
    fn submit_blocking(&mut self, at: usize, request: Request, line: &str) {
        let mut task = request.task.clone();
        if let Placement::Home { key, .. } = placement(self, at, line) {
            task.key = ByteBuf::from(key);
        }

        let now = self.clocks(at);
        match self.site(at).run_or_block(task, now) {
            Ok(reply) => self.finish_here(at, request, &[line], vec![decode_reply(&reply)]),
            Err(number) => self.await_home(at, number, request, &[line]),
        }
    }

    /// Ends commands that have run at the client's site.
    fn finish_here(&mut self, at: usize, request: Request, lines: &[&str], replies: Vec<Reply>) {
        self.trace(|| format!("s{at}: {} -> {replies:?}", format_for_trace(lines)));
        self.record_taken(&request, &replies);
        self.reply_to_write(at, move |cluster| {
            cluster.check_replies(at, &request, replies);
        });
    }

    /// Records the jobs in the reply to a pop. They are lost if the process ends before it has sent that reply.
    fn record_taken(&mut self, request: &Request, replies: &[Reply]) {
        if let (Purpose::Pop, [reply, ..]) = (&request.purpose, replies) {
            self.clients.jobs.record_taken(request.incarnation, reply);
        }
    }

    /// Records that commands were sent as the request with this number.
    fn await_home(&mut self, at: usize, number: u64, request: Request, lines: &[&str]) {
        self.trace(|| format!("s{at} asks: {} ({number})", format_for_trace(lines)));
        if self
            .site(at)
            .election()
            .is_some_and(|status| status.is_relayed)
        {
            self.count_event("relayed requests");
        }
        self.clients.open.insert((at, number), request);
        self.flush_request(at, number);
    }

    /// Checks the replies to a request.
    fn check_replies(&mut self, at: usize, request: &Request, mut replies: Vec<Reply>) {
        let Request {
            purpose,
            incarnation,
            since,
            ..
        } = request;
        self.count_event("replies");
        self.record_wait(at, request, true);
        // A result without replies counts as a null.
        replies.resize(replies.len().max(1), Reply::Null);
        let may_be_full = self.profile.faults.contains(&Fault::FillMemory);

        let now = self.now;
        let Clients {
            jobs,
            locks,
            flushes,
            logs,
            totals,
            numbers,
            ..
        } = &mut self.clients;
        let result = match (purpose, &replies[0]) {
            (Purpose::Operate, _) => Ok(()),
            (_, Reply::Error(error)) if error.starts_with("OOM") && may_be_full => Ok(()),
            // The home of the flush has no link to that of the strong set.
            (Purpose::Flushed(number), Reply::Error(error)) if error == SEVERAL => {
                flushes.record_several_homes(*number)
            }
            (_, Reply::Error(error)) => Err(format!("{purpose:?} at s{at} fails: {error}")),
            (Purpose::Flushed(number), Reply::Integer(1) | Reply::Status(_)) => {
                flushes.complete(*number);
                Ok(())
            }
            (Purpose::Push(job), Reply::Integer(_)) => {
                jobs.acknowledge(*job);
                Ok(())
            }
            (Purpose::Total(access), reply) => totals.record_reply(access, reply),
            (Purpose::Pop, reply) => jobs.receive(*incarnation, reply),
            (Purpose::Lock(client), Reply::Status(_)) => locks
                .hold(*client, *since, now)
                .and_then(|()| self.check_token(at, *client, *since)),
            (Purpose::Extend(client), Reply::Integer(1)) => locks.hold(*client, *since, now),
            (Purpose::ReadClock, Reply::Integer(left)) => {
                locks.check_clock(LONG_TTL - left, *since, now)
            }
            (Purpose::Accesses(indexes, _), _) if replies.len() >= indexes.len() => indexes
                .iter()
                .zip(replies)
                .try_for_each(|(index, reply)| logs.complete(*index, reply)),
            (Purpose::Watch(number), Reply::Array(_)) if numbers.insert(*number) => Ok(()),
            (Purpose::Count(min), Reply::Bulk(count))
                if String::from_utf8_lossy(count)
                    .parse::<i64>()
                    .is_ok_and(|count| count >= *min) =>
            {
                Ok(())
            }
            (Purpose::Lock(_) | Purpose::Extend(_) | Purpose::Watch(_), Reply::Null)
            | (Purpose::Other, _) => Ok(()),
            _ => Err(format!("{purpose:?} at s{at} gets {replies:?}")),
        };
        self.record_check(result);
    }

    /// Records an error instead of a reply. If `is_refused`, the request has not run and never will.
    fn record_error(&mut self, at: usize, request: &Request, is_refused: bool) {
        self.count_event("errors");
        self.record_wait(at, request, false);
        if !is_refused {
            return;
        }

        match &request.purpose {
            Purpose::Flushed(number) => self.clients.flushes.refuse(*number),
            Purpose::Accesses(indexes, _) => {
                for index in indexes {
                    self.clients.logs.refuse(*index);
                }
            }
            _ => {}
        }
    }

    fn record_wait(&mut self, at: usize, request: &Request, is_answered: bool) {
        if request.sources.is_empty() || !is_answered {
            self.clients.waits.push(Wait {
                at,
                since: request.since,
                until: self.now,
                is_answered,
            });
        }
    }

    /// Checks the fencing token of a new holder, if its site still shows that holder.
    fn check_token(&mut self, at: usize, client: usize, since: u64) -> Result<(), String> {
        if text(self.call(at, "GET lock")) != Some(client.to_string()) {
            return Ok(());
        }
        self.count_event("fencing tokens");
        match self.call(at, "QUIPU.FENCE lock") {
            Reply::Integer(token) => self.clients.locks.check_token(token, since, self.now),
            reply => Err(format!("{client} holds the lock with the token {reply:?}")),
        }
    }
}

fn placement(cluster: &mut Cluster, at: usize, line: &str) -> Placement {
    let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    let command = CommandSpec::find(&args).expect("the command exists");
    cluster
        .site(at)
        .placement(Database::STORED, command, &args[1..], false)
}

/// Wraps a command on one key in an `EVAL`.
fn in_script(line: &str) -> String {
    let mut args: Vec<&str> = line.split(' ').collect();
    args.swap(0, 1);
    format!("EVAL {RUN} 1 {}", args.join(" "))
}

/// Formats commands for the trace, without the source of their scripts.
fn format_for_trace(lines: &[&str]) -> String {
    lines
        .join(", ")
        .split(' ')
        .filter(|arg| !arg.contains('\t'))
        .collect::<Vec<_>>()
        .join(" ")
}
