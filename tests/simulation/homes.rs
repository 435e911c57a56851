//! Clients of coordinated commands: pops, consumer groups, locks and `WATCH`. Each element and each one-time token must
//! have one receiver, and each lock one holder.
//!
//! The keys are the set `xq`, the lists `xr0` and `xr1`, the stream `xs`, the tokens `xt…`, the lock `xl` and the
//! counter `xn`. They begin with `x`, so that the checks in `clients.rs` skip them.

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
    /// The number of one-time tokens that were written.
    tokens: usize,
    /// Everything that was handed out.
    handed_out: BTreeSet<String>,
    /// The holders of the lock, each with its site and the time until which it relies on the lock.
    holders: BTreeMap<usize, (usize, u64)>,
    /// The number of clients that have asked for the lock.
    clients: usize,
    /// The fencing tokens of the holders, as pairs of the time of receipt and the token.
    pub(crate) fencing_tokens: Vec<(u64, i64)>,
    /// The number of pops whose site was killed before the reply. Each can lose one element.
    pub(crate) killed_pops: usize,
}

impl HomeClients {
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

    /// Returns true if the command blocks until there is an element.
    fn is_blocking(&self) -> bool {
        self.line.starts_with('B') || self.line.contains("BLOCK")
    }
}

impl World {
    /// Skews the clocks, and creates the consumer group.
    pub(crate) fn begin_homes(&mut self) {
        self.skew_clocks();
        self.submit_command(0, "XGROUP CREATE xs g 0 MKSTREAM", None);
        self.converge().expect("no fault has happened");
    }

    /// Gives each machine a random clock offset, advances the time by 20 seconds, and lets the cluster converge.
    pub(crate) fn skew_clocks(&mut self) {
        for machine in &mut self.machines {
            machine.clock_offset = self.rng.i64(-SKEW..SKEW);
        }
        self.now += 20_000;
        self.converge().expect("no fault has happened");
    }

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

    /// Reads the rest of the stream, and checks that each entry was received by a client or is still pending.
    fn check_entries(&mut self) -> Result<(), String> {
        self.submit_command(0, "XREADGROUP GROUP g last STREAMS xs >", None);
        self.await_calls();
        self.converge()?;

        let entries = self.read_entries(0);
        let pending = self.pending_ids(0);
        let mut entries = entries.into_iter();
        match entries.find(|(id, value)| {
            !self.home_clients.handed_out.contains(value) && !pending.contains(id)
        }) {
            Some((id, value)) => Err(format!("nobody has received {value} with the id {id}")),
            None => Ok(()),
        }
    }

    /// Stops a site cleanly: drains its requests, hands over its homes, and waits until its peers have its WAL.
    pub(crate) fn stop_cleanly(&mut self, at: usize) {
        let is_drained = self.drain(at);
        let killed_pops = self.home_clients.killed_pops;

        let now = self.clocks(at);
        let successor = self.site(at).hand_over(now);
        self.commit(at);
        if let Some(successor) = successor {
            self.trace(|| format!("s{at} passes the home to {successor}"));
        }

        self.await_wal_replication(at);
        self.stop(at);
        if is_drained {
            self.home_clients.killed_pops = killed_pops;
        }
        self.trace(|| format!("s{at} stops"));
    }

    /// Runs one to three random actions of clients at a site, unless it is loading.
    pub(crate) fn use_home(&mut self, site: usize) {
        if self.site(site).is_loading() {
            return;
        }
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
            19..22 => return self.disconnect_client(site),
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

        let is_open = self.machines[site]
            .site
            .as_ref()
            .is_some_and(|site| !site.is_loading());
        if is_open && self.rng.bool() {
            return self.submit_command(site, &format!("EVAL {RELEASE} 1 xl {client}"), None);
        }
        if is_open && self.call(site, "GET xl") == Reply::Bulk(client.to_string().into_bytes()) {
            self.trace(|| format!("s{site}: {client} releases the lock"));
            self.call(site, "DEL xl");
        }
    }

    /// Lets a client that waits at a site close its connection, or time out.
    fn disconnect_client(&mut self, site: usize) {
        let incarnation = self.site(site).id();
        let mut calls = self
            .home_clients
            .waiting
            .range_mut((incarnation, 0)..=(incarnation, u64::MAX));
        if let Some(((_, number), call)) = calls.find(|(_, call)| !call.has_left) {
            let number = *number;
            if call.is_blocking() && self.rng.bool() {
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

    /// Submits a command as a client: runs it locally, forwards it to its home, or blocks. With `watched`, it is a
    /// transaction that watches that key. A command that cannot be forwarded is dropped.
    pub(crate) fn submit_command(&mut self, at: usize, line: &str, watched: Option<&str>) {
        let now = self.clocks(at);
        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let command = CommandSpec::find(&args).expect("the command exists");
        let call = Call {
            shown: self.read_strings(at, &listing_command(line)),
            ..Call::new(line, self.now)
        };

        let site = self.site(at);
        site.set_trusted_time(now.wall);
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
            Ok(reply) => self.finish_call(at, &call, &decode_reply(&reply)),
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
            .filter(|(_, call)| call.is_blocking() && !call.has_left);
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

    /// Drops the calls of an incarnation that has ended, and counts its unanswered pops as possibly lost elements.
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
        self.home_clients.killed_pops += ended.filter(|(_, call)| takes(call)).count();
        self.home_clients.killed_pops += self.pipelines.end_incarnation(at, incarnation);
    }

    /// Ends the calls of an incarnation that a received snapshot has replaced. Checks that `effects` report an unknown
    /// outcome to each waiting client.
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
                    self.violation
                        .get_or_insert(format!("nothing was popped, but s{at} shows {missed}"));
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
                    self.violation
                        .get_or_insert(format!("{other} and {client} hold the lock"));
                }
                self.home_clients.holders.insert(client, (at, until));
                self.check_token(at, client, call.since);
            }
            _ => {}
        }
    }

    /// Records that a client has received an element, and reports a violation if one already has.
    fn record_handed_out(&mut self, element: &str) {
        if !self.home_clients.handed_out.insert(element.to_owned()) {
            self.violation
                .get_or_insert(format!("{element} is handed out twice"));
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

    /// Advances the time, lets each site do its periodic work, and delivers all messages.
    pub(crate) fn advance_time(&mut self, millis: u64) {
        self.now += millis;
        self.running().into_iter().for_each(|at| self.run_round(at));
        while self.deliver() {}
    }

    /// Runs until no client waits for a reply, or for at most 20 seconds.
    fn await_calls(&mut self) {
        for _ in 0..100 {
            if self.home_clients.waiting.values().all(|call| call.has_left) {
                break;
            }
            self.advance_time(200);
        }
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
        self.converge()?;
        let mut starved = None;
        for _ in 0..100 {
            starved = self.find_starved_client();
            if starved.is_none() {
                break;
            }
            self.advance_time(200);
        }
        if let Some(call) = starved {
            return Err(format!("no home serves {call}"));
        }

        self.time_out_all();
        self.await_calls();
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
        let (left, _) = self.remaining_elements(0);
        if let Some(element) = left.intersection(&self.home_clients.handed_out).next() {
            return Err(format!("{element} is handed out, and still there"));
        }

        let all = (1..=self.home_clients.added).map(|number| format!("e{number}"));
        let lost: Vec<String> = all
            .filter(|element| {
                !left.contains(element) && !self.home_clients.handed_out.contains(element)
            })
            .collect();
        if lost.len() > self.home_clients.killed_pops {
            return Err(format!(
                "{lost:?} are lost, and {} calls were killed",
                self.home_clients.killed_pops
            ));
        }
        Ok(())
    }
}

/// Returns the command that lists the key from which `line` pops: its list for `LPOP`, and otherwise the set.
fn listing_command(line: &str) -> String {
    line.strip_prefix("LPOP ")
        .map_or("SMEMBERS xq".to_owned(), |list| {
            format!("LRANGE {list} 0 -1")
        })
}

/// Decodes a recorded reply.
pub(crate) fn decode_reply(reply: &[u8]) -> Reply {
    let mut replies = Replies::default();
    play(reply, &mut replies);
    // The reply to a client that has timed out is empty.
    replies.take().pop().unwrap_or(Reply::Null)
}
