//! Clients that rely on a home: each element and each token has one receiver, and each lock one holder.
//!
//! The keys begin with `x`, so that the other checks leave them alone.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::ReplicaId;
use quipu_site::forwarding::{ForwardError, to_owned_args};
use quipu_site::{Effect, Outcome, Site, Task};
use quipu_store::{CommandSpec, Replies, Reply, play};
use serde_bytes::ByteBuf;

use crate::clients::{parts, text};
use crate::connection::{Connection, Submitted, result_of_blocked};
use crate::world::World;

/// Largest difference between the clock of a site and the true time, in milliseconds.
const SKEW: i64 = 2_000;

/// Time by which a lock can end too early, because the clock of a home catches up, in milliseconds.
const DRIFT: u64 = 5;

/// Takes a lock, as some libraries do. Arguments end with spaces, so the script has none.
const LOCK: &str = "if\tredis.call('EXISTS',KEYS[1])==0\tthen\treturn\tredis.call('SET',KEYS[1],ARGV[1],'PX',ARGV[2])\tend";

/// Releases a lock if it is still the client's.
const RELEASE: &str =
    "if\tredis.call('GET',KEYS[1])==ARGV[1]\tthen\treturn\tredis.call('DEL',KEYS[1])\tend";

/// The elements, tokens and locks that clients have received.
#[derive(Default)]
pub(crate) struct HomeClients {
    /// The calls that wait for a home.
    waiting: BTreeMap<(ReplicaId, u64), Call>,
    /// The number of entries that were added to the stream.
    entries: usize,
    /// The number of added elements, and of tokens.
    added: usize,
    tokens: usize,
    /// Everything that was handed out.
    taken: BTreeSet<String>,
    /// The holders of the lock, each with its site and the time until which it relies on the lock.
    holders: BTreeMap<usize, (usize, u64)>,
    clients: usize,
    /// The fencing tokens of the holders, each with the time at which it was received.
    pub(crate) fences: Vec<(u64, i64)>,
    /// The number of calls whose site was killed, so that an element can be lost.
    pub(crate) killed: usize,
}

impl HomeClients {
    /// Returns true if no element can have been put back.
    fn has_no_put_backs(&self) -> bool {
        self.killed == 0 && self.waiting.values().all(|call| !call.has_left)
    }
}

/// A command whose reply is missing.
pub(crate) struct Call {
    line: String,
    since: u64,
    /// The elements that the client's site showed where the command takes one.
    shown: BTreeSet<String>,
    /// True if the client does not wait any more.
    has_left: bool,
    /// The connection that has forwarded the command. A blocked client has a request of its own instead.
    connection: Option<Connection>,
}

impl Call {
    pub(crate) fn new(line: &str, since: u64) -> Self {
        Self {
            line: line.to_owned(),
            since,
            shown: BTreeSet::new(),
            has_left: false,
            connection: None,
        }
    }

    /// Returns true if the client waits for an element.
    fn waits(&self) -> bool {
        self.line.starts_with('B') || self.line.contains("BLOCK")
    }
}

impl World {
    /// Sets clocks that differ, and creates the consumer group.
    pub(crate) fn begin_homes(&mut self) {
        self.skew_clocks();
        self.ask(0, "XGROUP CREATE xs g 0 MKSTREAM", None);
        self.converge().expect("no fault has happened");
    }

    /// Sets clocks that differ.
    pub(crate) fn skew_clocks(&mut self) {
        for machine in &mut self.machines {
            machine.clock_offset = self.rng.i64(-SKEW..SKEW);
        }
        self.now += 20_000;
        self.converge().expect("no fault has happened");
    }

    /// Acknowledges an entry that a consumer has received.
    fn end_entry(&mut self, at: usize) {
        let pending = self.pending(at);
        let values = self.entries(at);
        let is_taken = |id: &&String| {
            values
                .get(*id)
                .is_some_and(|value| self.home_clients.taken.contains(value))
        };
        if let Some(id) = pending.iter().find(is_taken) {
            let reply = self.call(at, &format!("XACK xs g {id}"));
            self.trace(|| format!("s{at}: XACK {id} -> {reply:?}"));
        }
    }

    /// Returns the ids of the pending entries.
    fn pending(&mut self, at: usize) -> BTreeSet<String> {
        let pending = parts(self.call(at, "XPENDING xs g - + 100000")).into_iter();
        pending
            .filter_map(|one| text(parts(one).swap_remove(0)))
            .collect()
    }

    /// Returns the values in the stream by id.
    fn entries(&mut self, at: usize) -> BTreeMap<String, String> {
        let entries = parts(self.call(at, "XRANGE xs - +")).into_iter().map(parts);
        let entry = |mut entry: Vec<Reply>| {
            Some((text(entry.remove(0))?, text(parts(entry.remove(0)).pop()?)?))
        };
        entries.filter_map(entry).collect()
    }

    /// Checks that each entry of the stream was given to a client, or to one that has left.
    fn check_entries(&mut self) -> Result<(), String> {
        self.ask(0, "XREADGROUP GROUP g last STREAMS xs >", None);
        self.end_calls();
        self.converge()?;

        let entries = self.entries(0);
        let pending = self.pending(0);
        let mut entries = entries.into_iter();
        match entries
            .find(|(id, value)| !self.home_clients.taken.contains(value) && !pending.contains(id))
        {
            Some((id, value)) => Err(format!("nobody has received {value} with the id {id}")),
            None => Ok(()),
        }
    }

    /// Stops a site as its operator does: first it drains its requests, and passes its homes on.
    pub(crate) fn stop_home(&mut self, at: usize) {
        let is_drained = self.drain(at);
        let killed = self.home_clients.killed;

        let now = self.clocks(at);
        let successor = self.site(at).hand_over(now);
        self.commit(at);
        if let Some(successor) = successor {
            self.trace(|| format!("s{at} passes the home to {successor}"));
        }

        self.hand_wal_over(at);
        self.stop(at);
        if is_drained {
            self.home_clients.killed = killed;
        }
        self.trace(|| format!("s{at} stops"));
    }

    /// Executes one to three commands of clients.
    pub(crate) fn use_home(&mut self, site: usize) {
        if self.site(site).is_loading() {
            return;
        }
        (0..self.rng.usize(1..4)).for_each(|_| self.call_home(site));
    }

    /// Executes one random command.
    fn call_home(&mut self, site: usize) {
        let line = match self.rng.u8(..48) {
            44.. => return self.count_batch(site),
            36..39 => {
                self.home_clients.entries += 1;
                format!("XADD xs * v g{}", self.home_clients.entries)
            }
            39..42 => format!(
                "XREADGROUP GROUP g c{site} COUNT {} STREAMS xs >",
                self.rng.u8(1..3)
            ),
            42 => format!("XREADGROUP GROUP g c{site} COUNT 1 BLOCK 0 STREAMS xs >"),
            43 => return self.end_entry(site),
            0..4 => {
                self.home_clients.added += 1;
                format!("SADD xq e{}", self.home_clients.added)
            }
            4..8 => "SPOP xq".to_owned(),
            28..32 => {
                self.home_clients.added += 1;
                let end = if self.rng.bool() { "RPUSH" } else { "LPUSH" };
                format!("{end} xr{} e{}", self.rng.u8(..2), self.home_clients.added)
            }
            32 => format!("LPOP xr{}", self.rng.u8(..2)),
            33 => "BLMOVE xr0 xr1 LEFT RIGHT 0".to_owned(),
            34..36 => format!(
                "{} xr{} xr0 0",
                ["BLPOP", "BRPOP"][self.rng.usize(..2)],
                self.rng.u8(..2)
            ),
            8 => {
                self.home_clients.tokens += 1;
                format!("SET xt{0} t{0}", self.home_clients.tokens)
            }
            9 => format!("GETDEL xt{}", self.rng.usize(..=self.home_clients.tokens)),
            10..18 => {
                self.home_clients.clients += 1;
                let client = self.home_clients.clients;
                let millis = [300, 1_000, 2_000][self.rng.usize(..3)];
                match self.rng.u8(..3) {
                    0 => format!("EVAL {LOCK} 1 xl {client} {millis}"),
                    _ => format!("SET xl {client} PX {millis} NX"),
                }
            }
            18 => return self.release(),
            19..22 => return self.leave(site),
            22..26 => return self.count(site),
            _ => format!("QUIPU.HOME * s{}", self.rng.usize(..self.machines.len())),
        };
        self.ask(site, &line, None);
    }

    /// Lets a client take the next number in a transaction that watches it.
    fn count(&mut self, at: usize) {
        let last = match self.call(at, "GET xn") {
            Reply::Bulk(number) => String::from_utf8_lossy(&number).parse().expect("a number"),
            _ => 0,
        };
        self.ask(at, &format!("SET xn {}", last + 1), Some("xn"));
    }

    /// Lets a holder release its lock at its own site.
    fn release(&mut self) {
        let Some((client, (site, _))) = self.home_clients.holders.pop_first() else {
            return;
        };

        let is_open = self.machines[site]
            .site
            .as_ref()
            .is_some_and(|site| !site.is_loading());
        if is_open && self.rng.bool() {
            return self.ask(site, &format!("EVAL {RELEASE} 1 xl {client}"), None);
        }
        if is_open && self.call(site, "GET xl") == Reply::Bulk(client.to_string().into_bytes()) {
            self.trace(|| format!("s{site}: {client} releases the lock"));
            self.call(site, "DEL xl");
        }
    }

    /// Lets a client that waits at a site close its connection, or time out.
    fn leave(&mut self, site: usize) {
        let incarnation = self.site(site).id();
        let mut calls = self
            .home_clients
            .waiting
            .range_mut((incarnation, 0)..=(incarnation, u64::MAX));
        if let Some(((_, number), call)) = calls.find(|(_, call)| !call.has_left) {
            let number = *number;
            if call.waits() && self.rng.bool() {
                return self.time_out(site, number);
            }

            call.has_left = true;
            let connection = call.connection.take();
            self.trace(|| format!("s{site}: the client of {number} leaves"));
            match connection {
                Some(mut connection) => _ = connection.close(self.site(site)),
                None => self.site(site).cancel_request(number),
            }
        }
    }

    /// Executes a command where it has to run. If it is a transaction, the key `watched` must not have changed there.
    pub(crate) fn ask(&mut self, at: usize, line: &str, watched: Option<&str>) {
        let now = self.clocks(at);
        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let command = CommandSpec::find(&args).expect("the command exists");
        let call = Call {
            shown: self.listed(at, &source_of(line)),
            ..Call::new(line, self.now)
        };

        let site = self.site(at);
        site.set_trusted_time(now.wall);
        if command.waits(&args[1..]) {
            return self.wait(at, call, to_owned_args(&args));
        }

        let mut connection = Connection::default();
        let submitted = if let Some(key) = watched {
            // Zeros make the home compare versions, as for a large key.
            let digest: fn(&mut Site, &[u8]) -> [u8; 20] = if call.since.is_multiple_of(2) {
                |_, _| [0; 20]
            } else {
                Site::watch_digest
            };
            connection.send_transaction(site, now, &[line], &[key.as_bytes()], digest)
        } else {
            connection.send(site, now, &[line], &[])
        };

        match submitted {
            Submitted::Local => {
                let reply = self.call(at, line);
                self.finish_call(at, &call, &reply);
            }
            Submitted::Forwarded(number) => self.await_home(at, number, call, connection),
            Submitted::MustWait | Submitted::Rejected => {}
        }
    }

    /// Records that a connection has forwarded a call as the request with this number.
    pub(crate) fn await_home(
        &mut self,
        at: usize,
        number: u64,
        mut call: Call,
        connection: Connection,
    ) {
        self.trace(|| format!("s{at} asks the home: {} ({number})", call.line));
        call.connection = Some(connection);
        let incarnation = self.machines[at].incarnation();
        self.home_clients
            .waiting
            .insert((incarnation, number), call);
    }

    /// Executes a command that waits for an element.
    fn wait(&mut self, at: usize, call: Call, args: Vec<ByteBuf>) {
        let now = self.clocks(at);
        let key = if call.line.starts_with('X') {
            b"xs"
        } else {
            &args[1][..]
        };
        let task = Task {
            key: ByteBuf::from(key),
            commands: vec![args],
            ..Task::default()
        };

        match self.site(at).run_or_block(task, now) {
            Ok(reply) => self.finish_call(at, &call, &replayed(&reply)),
            Err(number) => {
                let incarnation = self.site(at).id();
                self.trace(|| format!("s{at} waits: {} ({number})", call.line));
                self.home_clients
                    .waiting
                    .insert((incarnation, number), call);
            }
        }
    }

    /// Times out all clients that wait for elements.
    fn time_out_all(&mut self) {
        let calls = self
            .home_clients
            .waiting
            .iter()
            .filter(|(_, call)| call.waits() && !call.has_left);
        for (incarnation, number) in calls.map(|(asked, _)| *asked).collect::<Vec<_>>() {
            if let Some(at) = self
                .running()
                .into_iter()
                .find(|at| self.site(*at).id() == incarnation)
            {
                self.time_out(at, number);
            }
        }
    }

    /// Times out a client that waits for an element. If the home may have taken one for it, it waits for the answer.
    fn time_out(&mut self, at: usize, number: u64) {
        let incarnation = self.site(at).id();
        let is_late = self.site(at).time_out_blocked(number);
        self.trace(|| format!("s{at}: the time of {number} is over"));

        if !is_late {
            self.site(at).cancel_request(number);
            if let Some(call) = self.home_clients.waiting.get_mut(&(incarnation, number)) {
                call.has_left = true;
            }
        }
    }

    /// Passes the outcome of a request to its client.
    pub(crate) fn end_call(&mut self, at: usize, number: u64, outcome: &Outcome) {
        let incarnation = self.site(at).id();
        let Some(mut call) = self.home_clients.waiting.remove(&(incarnation, number)) else {
            return;
        };
        if call.has_left {
            self.violation.get_or_insert(format!(
                "request {number} of {incarnation} has an answer for nobody"
            ));
            return;
        }

        let result = match call.connection.take() {
            Some(mut connection) => connection.finish(number, outcome),
            None => result_of_blocked(outcome),
        };
        match result {
            Ok(mut replies) => self.finish_call(at, &call, &replies.pop().unwrap_or(Reply::Null)),
            Err(ForwardError::Indeterminate) => {
                self.trace(|| format!("s{at}: the client of {number} gives up"));
                call.has_left = true;
                self.home_clients
                    .waiting
                    .insert((incarnation, number), call);
            }
            Err(_) => {}
        }
    }

    /// Ends the calls of a site that stops.
    pub(crate) fn drop_calls(&mut self, at: usize, incarnation: ReplicaId) {
        let ended = self
            .home_clients
            .waiting
            .extract_if((incarnation, 0)..=(incarnation, u64::MAX), |_, _| true);
        let takes = |call: &Call| {
            ["SPOP", "LPOP", "BLPOP", "BRPOP"]
                .iter()
                .any(|name| call.line.starts_with(name))
        };
        self.home_clients.killed += ended.filter(|(_, call)| takes(call)).count();
        self.home_clients.killed += self.pipelines.end_incarnation(at, incarnation);
    }

    /// Ends the calls of a site that has loaded a snapshot. It must report to each client that the outcome is unknown.
    pub(crate) fn end_incarnation(
        &mut self,
        at: usize,
        incarnation: ReplicaId,
        effects: &[Effect],
    ) {
        for ((_, number), call) in self
            .home_clients
            .waiting
            .range((incarnation, 0)..=(incarnation, u64::MAX))
        {
            if !call.has_left && !effects.contains(&Effect::Answer(*number, Outcome::Unknown)) {
                self.violation.get_or_insert(format!(
                    "request {number} of {incarnation} has no end: {}",
                    call.line
                ));
            }
        }
        self.drop_calls(at, incarnation);
    }

    /// Checks the reply to a call, and records what the client has received.
    fn finish_call(&mut self, at: usize, call: &Call, reply: &Reply) {
        self.trace(|| format!("s{at}: {} -> {reply:?}", call.line));
        let args: Vec<&str> = call.line.split(' ').collect();
        match (args[0], reply) {
            ("SPOP" | "GETDEL" | "LPOP", Reply::Bulk(element)) => {
                self.take(&String::from_utf8_lossy(element));
            }
            ("BLPOP" | "BRPOP", Reply::Array(parts)) => {
                if let [Reply::Bulk(_), Reply::Bulk(element)] = &parts[..] {
                    self.take(&String::from_utf8_lossy(element));
                }
            }
            ("XREADGROUP", Reply::Array(_)) => {
                let streams = parts(reply.clone())
                    .into_iter()
                    .filter_map(|stream| parts(stream).pop());
                let entries = streams
                    .flat_map(parts)
                    .filter_map(|entry| parts(entry).pop());
                let values = entries.filter_map(|texts| text(parts(texts).pop()?));
                for value in values {
                    self.take(&value);
                }
            }
            ("SPOP" | "LPOP", Reply::Null) if self.home_clients.has_no_put_backs() => {
                let left = self.listed(at, &source_of(&call.line));
                if let Some(missed) = call.shown.intersection(&left).next() {
                    self.violation
                        .get_or_insert(format!("nothing was popped, but s{at} shows {missed}"));
                }
            }
            ("SET", Reply::Status(_) | Reply::Array(_)) if args[1] == "xn" => {
                self.take(&format!("n{}", args[2]));
            }
            ("SET" | "EVAL", Reply::Status(_)) if args.contains(&"xl") => {
                let client_index = if args[0] == "SET" { 2 } else { 4 };
                let millis = args
                    .iter()
                    .skip(client_index + 1)
                    .find_map(|arg| arg.parse::<u64>().ok());
                let until = call.since + millis.expect("a time");
                let client = args[client_index].parse().expect("a number");

                let other = self
                    .home_clients
                    .holders
                    .iter()
                    .find(|(_, (_, until))| *until > self.now + DRIFT);
                if let Some((other, _)) = other
                    && until > self.now + DRIFT
                {
                    self.violation
                        .get_or_insert(format!("{other} and {client} hold the lock"));
                }
                self.home_clients.holders.insert(client, (at, until));
                self.check_token(at, client, call.since);
            }
            _ => {}
        }
    }

    /// Records that a client has received something that exists once.
    fn take(&mut self, element: &str) {
        if !self.home_clients.taken.insert(element.to_owned()) {
            self.violation
                .get_or_insert(format!("{element} is handed out twice"));
        }
    }

    /// Returns the members or elements that a command replies with.
    fn listed(&mut self, at: usize, line: &str) -> BTreeSet<String> {
        let Reply::Array(members) = self.call(at, line) else {
            return BTreeSet::new();
        };
        let text = |member| match member {
            Reply::Bulk(member) => String::from_utf8_lossy(&member).into_owned(),
            _ => String::new(),
        };
        members.into_iter().map(text).collect()
    }

    /// Returns everything that was not handed out, and the elements of both lists.
    fn elements(&mut self, at: usize) -> (BTreeSet<String>, [BTreeSet<String>; 2]) {
        let lists = ["xr0", "xr1"].map(|list| self.listed(at, &format!("LRANGE {list} 0 -1")));
        let mut all = self.listed(at, "SMEMBERS xq");
        all.extend(lists.iter().flatten().cloned());
        (all, lists)
    }

    /// Advances the time, runs a round at each site, and delivers all messages.
    pub(crate) fn pass(&mut self, millis: u64) {
        self.now += millis;
        self.running().into_iter().for_each(|at| self.round(at));
        while self.deliver() {}
    }

    /// Waits until all calls have ended.
    fn end_calls(&mut self) {
        for _ in 0..100 {
            if self.home_clients.waiting.values().all(|call| call.has_left) {
                break;
            }
            self.pass(200);
        }
    }

    /// Describes a client that is blocked although there are elements for it.
    fn starved(&mut self) -> Option<String> {
        let (_, lists) = self.elements(0);
        let is_starved = |call: &Call| {
            let count = if call.line.starts_with("BLMOVE") {
                1
            } else {
                2
            };
            let mut sources = call.line.split(' ').skip(1).take(count);
            let has_some = sources.any(|key| !lists[usize::from(key == "xr1")].is_empty());
            call.line.starts_with('B') && !call.has_left && has_some
        };
        let (asked, call) = self
            .home_clients
            .waiting
            .iter()
            .find(|(_, call)| is_starved(call))?;
        Some(format!("{} ({asked:?}): {lists:?}", call.line))
    }

    /// Waits until all calls have ended, and checks that no element is both handed out and there, or neither.
    pub(crate) fn check_homes(&mut self) -> Result<(), String> {
        self.converge()?;
        let mut starved = None;
        for _ in 0..100 {
            starved = self.starved();
            if starved.is_none() {
                break;
            }
            self.pass(200);
        }
        if let Some(call) = starved {
            return Err(format!("no home serves {call}"));
        }

        self.time_out_all();
        self.end_calls();
        self.converge()?;
        let mut waiting = self.home_clients.waiting.iter();
        if let Some(((incarnation, number), call)) = waiting.find(|(_, call)| !call.has_left) {
            return Err(format!(
                "request {number} of {incarnation} has no end: {}",
                call.line
            ));
        }

        self.check_entries()?;
        self.check_batches()?;
        let (left, _) = self.elements(0);
        if let Some(element) = left.intersection(&self.home_clients.taken).next() {
            return Err(format!("{element} is handed out, and still there"));
        }

        let all = (1..=self.home_clients.added).map(|number| format!("e{number}"));
        let lost: Vec<String> = all
            .filter(|element| !left.contains(element) && !self.home_clients.taken.contains(element))
            .collect();
        if lost.len() > self.home_clients.killed {
            return Err(format!(
                "{lost:?} are lost, and {} calls were killed",
                self.home_clients.killed
            ));
        }
        Ok(())
    }
}

/// Returns the command that shows the elements of which another one takes one.
fn source_of(line: &str) -> String {
    line.strip_prefix("LPOP ")
        .map_or("SMEMBERS xq".to_owned(), |list| {
            format!("LRANGE {list} 0 -1")
        })
}

/// Decodes a recorded reply.
pub(crate) fn replayed(reply: &[u8]) -> Reply {
    let mut replies = Replies::default();
    play(reply, &mut replies);
    // The reply to a client that has timed out is empty.
    replies.take().pop().unwrap_or(Reply::Null)
}
