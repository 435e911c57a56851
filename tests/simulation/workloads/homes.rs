//! Clients of decisions: pops, consumer groups, locks and `WATCH`. Each element and each one-time token must
//! have one receiver, and each lock one holder.
//!
//! The keys are the set `xq`, the lists `xr0` and `xr1`, the stream `xs`, the tokens `xt…`, the lock `xl` and the
//! counter `xn`. They begin with `x`, so that the checks in `random/` skip them.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::ReplicaId;
use quipu_site::forwarding::{ForwardError, to_owned_args};
use quipu_site::{Outcome, Site, Task};
use quipu_store::{CommandSpec, Reply};
use serde_bytes::ByteBuf;

use crate::cluster::{Cluster, Machine};
use crate::run::ensure;
use crate::workloads::connection::{Connection, Submitted, result_of_blocked};
use crate::workloads::{decode_reply, parts, text};

/// Time by which a lock can end too early, because the clock of a home catches up, in milliseconds.
const DRIFT: u64 = 5;

/// Takes a lock, as some libraries do. Command lines are split at spaces, so the script uses tabs.
const LOCK: &str = "if\tredis.call('EXISTS',KEYS[1])==0\tthen\treturn\tredis.call('SET',KEYS[1],ARGV[1],'PX',ARGV[2])\tend";

/// Releases a lock if it is still the client's.
const RELEASE: &str =
    "if\tredis.call('GET',KEYS[1])==ARGV[1]\tthen\treturn\tredis.call('DEL',KEYS[1])\tend";

/// The elements, tokens and locks that clients have received.
#[derive(Default)]
pub(crate) struct HomeClients {
    /// The calls without a reply, by incarnation and request number.
    waiting: BTreeMap<(ReplicaId, u64), Call>,
    /// The number of entries that were added to the stream.
    entries: usize,
    /// The number of elements that were added to the set and the lists.
    added: usize,
    /// Those of them whose addition was acknowledged.
    acknowledged: BTreeSet<String>,
    /// The number of one-time tokens that were written.
    tokens: usize,
    /// Everything that was handed out.
    handed_out: BTreeSet<String>,
    /// The holders of the lock, each with its site and the time until which it relies on the lock.
    holders: BTreeMap<usize, (usize, u64)>,
    /// The number of clients that have asked for the lock.
    clients: usize,
    /// The fencing tokens of the holders, as pairs of the time of receipt and the token.
    fencing_tokens: Vec<(u64, i64)>,
    /// The number of pops whose replies each site holds.
    held_pops: BTreeMap<usize, usize>,
    /// The number of pops whose site was killed before the reply. Each can lose one element.
    pub(crate) killed_pops: usize,
}

impl HomeClients {
    /// Checks that no client still waits for a request of an incarnation. A site that `is_departing` has withdrawn the
    /// requests of its blocked clients. They get a redirection or a closed connection in place of an answer.
    pub(crate) fn check_all_ended(
        &self,
        incarnation: ReplicaId,
        is_departing: bool,
    ) -> Result<(), String> {
        let mut calls = self
            .waiting
            .range((incarnation, 0)..=(incarnation, u64::MAX));
        let is_withdrawn = |call: &Call| is_departing && call.is_blocking();
        match calls.find(|(_, call)| !call.has_left && !is_withdrawn(call)) {
            Some(((_, number), call)) => Err(format!(
                "request {number} of {incarnation} has no end: {}",
                call.line
            )),
            None => Ok(()),
        }
    }

    /// Returns true if no element can have been popped for a client that has gone, and then pushed back.
    fn has_no_put_backs(&self) -> bool {
        self.killed_pops == 0 && self.waiting.values().all(|call| !call.has_left)
    }
}

/// A client's command that has no reply yet.
pub(crate) struct Call {
    line: String,
    since: u64,
    /// For `SPOP` and `LPOP`, the elements that the client's site showed in that key before the call.
    shown: BTreeSet<String>,
    /// True if the client has disconnected or timed out.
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

    /// Returns true if the command takes an element that is lost with its reply.
    fn is_pop(&self) -> bool {
        let names = ["SPOP", "LPOP", "BLPOP", "BRPOP"];
        names.iter().any(|name| self.line.starts_with(name))
    }

    /// Returns true if the command blocks until there is an element.
    fn is_blocking(&self) -> bool {
        self.line.starts_with('B') || self.line.contains("BLOCK")
    }
}

impl Cluster {
    /// Acknowledges an entry that a consumer has received.
    fn ack_entry(&mut self, at: usize) {
        let pending = self.pending_ids(at);
        let values = self.read_entries(at);
        let is_handed_out = |id: &&String| {
            values
                .get(*id)
                .is_some_and(|value| self.home_clients.handed_out.contains(value))
        };
        if let Some(id) = pending.iter().find(is_handed_out) {
            let reply = self.call(at, &format!("XACK xs g {id}"));
            self.trace(|| format!("s{at}: XACK {id} -> {reply:?}"));
            self.finish_write(at);
        }
    }

    /// Returns the ids of the pending entries.
    fn pending_ids(&mut self, at: usize) -> BTreeSet<String> {
        let pending = parts(self.call(at, "XPENDING xs g - + 100000")).into_iter();
        pending
            .filter_map(|one| text(parts(one).swap_remove(0)))
            .collect()
    }

    /// Returns the values in the stream by id.
    fn read_entries(&mut self, at: usize) -> BTreeMap<String, String> {
        let entries = parts(self.call(at, "XRANGE xs - +")).into_iter().map(parts);
        let entry = |mut entry: Vec<Reply>| {
            Some((text(entry.remove(0))?, text(parts(entry.remove(0)).pop()?)?))
        };
        entries.filter_map(entry).collect()
    }

    /// Checks that each entry of the stream was received by a client or is still pending. If one is neither, a client
    /// reads the rest of the stream.
    fn check_entries(&mut self) -> Result<(), String> {
        let pending = self.pending_ids(0);
        let missing = self.read_entries(0).into_iter().find(|(id, value)| {
            !self.home_clients.handed_out.contains(value) && !pending.contains(id)
        });
        let Some((id, value)) = missing else {
            return Ok(());
        };

        self.submit_command(0, "XREADGROUP GROUP g last STREAMS xs >", None);
        Err(format!("nobody has received {value} with the id {id}"))
    }

    /// Runs one to three random actions of clients at a site.
    pub(crate) fn use_home(&mut self, site: usize) {
        (0..self.rng.usize(1..4)).for_each(|_| self.call_home(site));
    }

    /// Runs one random action of a client, such as a command or a disconnection.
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
            43 => return self.ack_entry(site),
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
            18 => return self.release_lock(),
            19..22 => return self.disconnect_caller(site),
            22..26 => return self.increment_watched(site),
            _ => format!("QUIPU.HOME * s{}", self.rng.usize(..self.machines.len())),
        };
        self.submit_command(site, &line, None);
    }

    /// Lets a client take the next number of `xn`, in a transaction that watches the key.
    fn increment_watched(&mut self, at: usize) {
        let last = match self.call(at, "GET xn") {
            Reply::Bulk(number) => String::from_utf8_lossy(&number).parse().expect("a number"),
            _ => 0,
        };
        self.submit_command(at, &format!("SET xn {}", last + 1), Some("xn"));
    }

    /// Lets a holder release its lock, with a script or with a local check and `DEL`.
    fn release_lock(&mut self) {
        let Some((client, (site, _))) = self.home_clients.holders.pop_first() else {
            return;
        };

        if !self.is_writable(site) {
            return;
        }

        self.set_time(site);
        if self.rng.bool() {
            return self.submit_command(site, &format!("EVAL {RELEASE} 1 xl {client}"), None);
        }
        if self.call(site, "GET xl") == Reply::Bulk(client.to_string().into_bytes()) {
            self.trace(|| format!("s{site}: {client} releases the lock"));
            self.call(site, "DEL xl");
            self.finish_write(site);
        }
    }

    /// Lets a client that waits at a site close its connection, or time out.
    fn disconnect_caller(&mut self, site: usize) {
        let incarnation = self.site(site).id();
        let mut calls = self
            .home_clients
            .waiting
            .range_mut((incarnation, 0)..=(incarnation, u64::MAX));
        if let Some(((_, number), call)) = calls.find(|(_, call)| !call.has_left) {
            let number = *number;
            if call.is_blocking() && self.rng.bool() {
                return self.time_out_call(site, number);
            }

            call.has_left = true;
            let connection = call.connection.take();
            self.trace(|| format!("s{site}: the client of {number} leaves"));
            match connection {
                Some(mut connection) => _ = connection.close(self.site(site)),
                None => self.site(site).cancel_request(number),
            }
            self.flush_request(site, number);
        }
    }

    /// Submits a command as a client: runs it locally, forwards it to its home, or blocks. With `watched`, it is a
    /// transaction that watches that key. A command that cannot be forwarded is dropped.
    pub(crate) fn submit_command(&mut self, at: usize, line: &str, watched: Option<&str>) {
        self.set_time(at);
        let now = self.clocks(at);
        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let command = CommandSpec::find(&args).expect("the command exists");
        let call = Call {
            shown: self.read_strings(at, &listing_command(line)),
            ..Call::new(line, self.now)
        };

        let site = self.site(at);
        if command.waits(&args[1..]) {
            return self.run_blocking(at, call, to_owned_args(&args));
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
                let receive = self.expect_reply(at, call, reply);
                self.reply_to_write(at, receive);
            }
            Submitted::Forwarded(number) => self.await_call(at, number, call, connection),
            Submitted::MustWait | Submitted::Rejected => {}
        }
    }

    /// Records that a connection has forwarded a call as the request with this number.
    pub(crate) fn await_call(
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
        self.flush_request(at, number);
    }

    /// Runs a blocking command, and records it as waiting if there is no element yet.
    fn run_blocking(&mut self, at: usize, call: Call, args: Vec<ByteBuf>) {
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
            Ok(reply) => {
                let receive = self.expect_reply(at, call, decode_reply(&reply));
                self.reply_to_write(at, receive);
            }
            Err(number) => {
                let incarnation = self.site(at).id();
                self.trace(|| format!("s{at} waits: {} ({number})", call.line));
                self.home_clients
                    .waiting
                    .insert((incarnation, number), call);
                self.flush_request(at, number);
            }
        }
    }

    /// Times out all clients that wait for elements.
    fn time_out_all(&mut self) {
        let calls = self
            .home_clients
            .waiting
            .iter()
            .filter(|(_, call)| call.is_blocking() && !call.has_left);
        for (incarnation, number) in calls.map(|(asked, _)| *asked).collect::<Vec<_>>() {
            if let Some(at) = self
                .running()
                .into_iter()
                .find(|at| self.site(*at).id() == incarnation)
            {
                self.time_out_call(at, number);
            }
        }
    }

    /// Times out a client that waits for an element. If the home may have taken one for it, it waits for the answer.
    fn time_out_call(&mut self, at: usize, number: u64) {
        let incarnation = self.site(at).id();
        let is_late = self.site(at).time_out_blocked(number);
        self.trace(|| format!("s{at}: the time of {number} is over"));

        if !is_late {
            self.site(at).cancel_request(number);
            if let Some(call) = self.home_clients.waiting.get_mut(&(incarnation, number)) {
                call.has_left = true;
            }
        }
        self.flush_request(at, number);
    }

    /// Passes the outcome of a request to its client.
    pub(crate) fn end_call(&mut self, at: usize, number: u64, outcome: &Outcome) {
        let incarnation = self.machines[at].incarnation();
        let Some(mut call) = self.home_clients.waiting.remove(&(incarnation, number)) else {
            return;
        };
        if call.has_left {
            self.fail(format!(
                "request {number} of {incarnation} has an answer for nobody"
            ));
            return;
        }

        let result = match call.connection.take() {
            Some(mut connection) => connection.finish(number, outcome),
            None => result_of_blocked(outcome),
        };
        match result {
            Ok(mut replies) => {
                let receive = self.expect_reply(at, call, replies.pop().unwrap_or(Reply::Null));
                self.reply_with_result(at, receive);
            }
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

    /// Drops the calls of an incarnation that has ended, and counts its unanswered pops as possibly lost elements.
    pub(crate) fn drop_calls(&mut self, at: usize, incarnation: ReplicaId) {
        let ended = self
            .home_clients
            .waiting
            .extract_if((incarnation, 0)..=(incarnation, u64::MAX), |_, _| true);
        self.home_clients.killed_pops += ended.filter(|(_, call)| call.is_pop()).count();
        self.home_clients.killed_pops += self.pipelines.end_incarnation(at, incarnation);
    }

    /// Counts the pops whose replies a process held at its end as possibly lost elements.
    pub(crate) fn drop_held_pops(&mut self, at: usize) {
        let clients = &mut self.home_clients;
        clients.killed_pops += clients.held_pops.remove(&at).unwrap_or(0);
    }

    /// Returns what the client of a call does once the host releases its reply.
    fn expect_reply(
        &mut self,
        at: usize,
        call: Call,
        reply: Reply,
    ) -> impl FnOnce(&mut Self) + use<> {
        let pops = usize::from(call.is_pop());
        *self.home_clients.held_pops.entry(at).or_default() += pops;

        move |cluster| {
            *cluster.home_clients.held_pops.entry(at).or_default() -= pops;
            cluster.finish_call(at, &call, &reply);
        }
    }

    /// Checks the reply to a call, and records what the client has received.
    fn finish_call(&mut self, at: usize, call: &Call, reply: &Reply) {
        self.trace(|| format!("s{at}: {} -> {reply:?}", call.line));
        let args: Vec<&str> = call.line.split(' ').collect();
        match (args[0], reply) {
            ("SADD" | "RPUSH" | "LPUSH", Reply::Integer(_)) => {
                self.home_clients.acknowledged.insert(args[2].to_owned());
            }
            ("SPOP" | "GETDEL" | "LPOP", Reply::Bulk(element)) => {
                self.record_handed_out(&String::from_utf8_lossy(element));
            }
            ("BLPOP" | "BRPOP", Reply::Array(parts)) => {
                if let [Reply::Bulk(_), Reply::Bulk(element)] = &parts[..] {
                    self.record_handed_out(&String::from_utf8_lossy(element));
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
                    self.record_handed_out(&value);
                }
            }
            ("SPOP" | "LPOP", Reply::Null) if self.home_clients.has_no_put_backs() => {
                let left = self.read_strings(at, &listing_command(&call.line));
                if let Some(missed) = call.shown.intersection(&left).next() {
                    self.fail(format!("nothing was popped, but s{at} shows {missed}"));
                }
            }
            ("SET", Reply::Status(_) | Reply::Array(_)) if args[1] == "xn" => {
                self.record_handed_out(&format!("n{}", args[2]));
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
                    self.fail(format!("{other} and {client} hold the lock"));
                }
                self.home_clients.holders.insert(client, (at, until));
                self.check_fence(at, client, call.since);
            }
            _ => {}
        }
    }

    /// Checks that the new holder of the lock `xl` has a higher fencing token than every holder from before its call at
    /// `since`, and records the token. Does nothing if the site no longer shows that holder.
    fn check_fence(&mut self, at: usize, client: usize, since: u64) {
        if self.call(at, "GET xl") != Reply::Bulk(client.to_string().into_bytes()) {
            return;
        }
        let Reply::Integer(token) = self.call(at, "QUIPU.FENCE xl") else {
            self.fail(format!("{client} holds the lock without a token"));
            return;
        };

        if let Some((_, earlier)) = self
            .home_clients
            .fencing_tokens
            .iter()
            .find(|(time, other)| *time < since && *other >= token)
        {
            self.fail(format!("{client} gets the token {token} after {earlier}"));
        }
        self.home_clients.fencing_tokens.push((self.now, token));
    }

    /// Records that a client has received an element, and reports a violation if one already has.
    fn record_handed_out(&mut self, element: &str) {
        if !self.home_clients.handed_out.insert(element.to_owned()) {
            self.fail(format!("{element} is handed out twice"));
        }
    }

    /// Runs a command, and returns the strings of its array reply.
    fn read_strings(&mut self, at: usize, line: &str) -> BTreeSet<String> {
        let Reply::Array(members) = self.call(at, line) else {
            return BTreeSet::new();
        };
        let text = |member| match member {
            Reply::Bulk(member) => String::from_utf8_lossy(&member).into_owned(),
            _ => String::new(),
        };
        members.into_iter().map(text).collect()
    }

    /// Returns all elements that remain in the set and the lists, and separately those of each list.
    fn remaining_elements(&mut self, at: usize) -> (BTreeSet<String>, [BTreeSet<String>; 2]) {
        let lists =
            ["xr0", "xr1"].map(|list| self.read_strings(at, &format!("LRANGE {list} 0 -1")));
        let mut all = self.read_strings(at, "SMEMBERS xq");
        all.extend(lists.iter().flatten().cloned());
        (all, lists)
    }

    /// Runs until no client waits for a reply.
    fn await_calls(&mut self) -> Result<(), String> {
        self.run_until_goal(|cluster| {
            let mut incarnations = cluster.machines.iter().map(Machine::incarnation);
            incarnations.try_for_each(|id| cluster.home_clients.check_all_ended(id, false))
        })
    }

    /// Describes a client that is blocked although there are elements for it.
    fn find_starved_client(&mut self) -> Option<String> {
        let (_, lists) = self.remaining_elements(0);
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

    /// The final check: no blocked client starves, every call ends, and each element was either handed out or remains,
    /// except for those that killed sites may have lost.
    pub(crate) fn check_homes(&mut self) -> Result<(), String> {
        self.run_until_goal(|cluster| match cluster.find_starved_client() {
            Some(call) => Err(format!("no home serves {call}")),
            None => Ok(()),
        })?;
        self.time_out_all();
        self.await_calls()?;
        self.converge()?;

        self.run_until_goal(Self::check_entries)?;
        self.await_calls()?;
        self.converge()?;
        self.check_batches()?;
        let (left, _) = self.remaining_elements(0);
        if let Some(element) = left.intersection(&self.home_clients.handed_out).next() {
            return Err(format!("{element} is handed out, and still there"));
        }

        let clients = &self.home_clients;
        let is_lost =
            |element: &&String| !left.contains(*element) && !clients.handed_out.contains(*element);
        let lost: Vec<_> = clients.acknowledged.iter().filter(is_lost).collect();
        ensure(lost.len() <= clients.killed_pops, || {
            format!(
                "{lost:?} are lost, and {} calls were killed",
                clients.killed_pops
            )
        })
    }
}

/// Returns the command that lists the key from which `line` pops: its list for `LPOP`, and otherwise the set.
fn listing_command(line: &str) -> String {
    line.strip_prefix("LPOP ")
        .map_or("SMEMBERS xq".to_owned(), |list| {
            format!("LRANGE {list} 0 -1")
        })
}
