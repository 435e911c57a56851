//! Clients that rely on a home: each element and each token has one receiver, and each lock one holder.
//!
//! The keys begin with `x`, so that the other checks leave them alone.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::ReplicaId;
use quipu_site::{Effect, Outcome, Place, Task};
use quipu_store::{CommandSpec, Database, Mode, Replies, Reply, play};
use serde_bytes::ByteBuf;

use crate::clients::{parts, text};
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
pub(crate) struct Handed {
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

impl Handed {
    /// Returns true if no element can have been put back.
    fn is_calm(&self) -> bool {
        self.killed == 0 && self.waiting.values().all(|call| !call.has_left)
    }
}

struct Call {
    line: String,
    since: u64,
    /// The elements that the client's site showed where the command takes one.
    shown: BTreeSet<String>,
    /// True if the client does not wait any more.
    has_left: bool,
}

impl Call {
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
        self.calm().expect("no fault has happened");
    }

    /// Sets clocks that differ.
    pub(crate) fn skew_clocks(&mut self) {
        for place in &mut self.places {
            place.lead = self.rng.i64(-SKEW..SKEW);
        }
        self.now += 20_000;
        self.calm().expect("no fault has happened");
    }

    /// Acknowledges an entry that a consumer has received.
    fn end_entry(&mut self, at: usize) {
        let pending = self.pending(at);
        let values = self.entries(at);
        let is_taken = |id: &&String| {
            values
                .get(*id)
                .is_some_and(|value| self.handed.taken.contains(value))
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
        self.calm()?;
        let (entries, pending) = (self.entries(0), self.pending(0));
        let mut entries = entries.into_iter();
        match entries
            .find(|(id, value)| !self.handed.taken.contains(value) && !pending.contains(id))
        {
            Some((id, value)) => Err(format!("nobody has received {value} with the id {id}")),
            None => Ok(()),
        }
    }

    /// Stops a site as its operator does: first it drains its requests, and passes its homes on.
    pub(crate) fn stop_home(&mut self, at: usize) {
        let (is_drained, killed) = (self.drain(at), self.handed.killed);
        let now = self.clocks(at);
        let heir = self.site(at).hand_over(now);
        self.commit(at);
        if let Some(heir) = heir {
            self.trace(|| format!("s{at} passes the home to {heir}"));
        }
        self.hand_wal_over(at);
        self.stop(at);
        if is_drained {
            self.handed.killed = killed;
        }
        self.trace(|| format!("s{at} stops"));
    }

    /// Executes a command of a client.
    pub(crate) fn use_home(&mut self, site: usize) {
        if self.site(site).is_loading() {
            return;
        }
        (0..self.rng.usize(1..4)).for_each(|_| self.call_home(site));
    }

    fn call_home(&mut self, site: usize) {
        let line = match self.rng.u8(..48) {
            44.. => return self.count_batch(site),
            36..39 => {
                self.handed.entries += 1;
                format!("XADD xs * v g{}", self.handed.entries)
            }
            39..42 => format!(
                "XREADGROUP GROUP g c{site} COUNT {} STREAMS xs >",
                self.rng.u8(1..3)
            ),
            42 => format!("XREADGROUP GROUP g c{site} COUNT 1 BLOCK 0 STREAMS xs >"),
            43 => return self.end_entry(site),
            0..4 => {
                self.handed.added += 1;
                format!("SADD xq e{}", self.handed.added)
            }
            4..8 => "SPOP xq".to_owned(),
            28..32 => {
                self.handed.added += 1;
                let end = if self.rng.bool() { "RPUSH" } else { "LPUSH" };
                format!("{end} xr{} e{}", self.rng.u8(..2), self.handed.added)
            }
            32 => format!("LPOP xr{}", self.rng.u8(..2)),
            33 => "BLMOVE xr0 xr1 LEFT RIGHT 0".to_owned(),
            34..36 => format!(
                "{} xr{} xr0 0",
                ["BLPOP", "BRPOP"][self.rng.usize(..2)],
                self.rng.u8(..2)
            ),
            8 => {
                self.handed.tokens += 1;
                format!("SET xt{0} t{0}", self.handed.tokens)
            }
            9 => format!("GETDEL xt{}", self.rng.usize(..=self.handed.tokens)),
            10..18 => {
                self.handed.clients += 1;
                let (client, millis) = (
                    self.handed.clients,
                    [300, 1_000, 2_000][self.rng.usize(..3)],
                );
                match self.rng.u8(..3) {
                    0 => format!("EVAL {LOCK} 1 xl {client} {millis}"),
                    _ => format!("SET xl {client} PX {millis} NX"),
                }
            }
            18 => return self.release(),
            19..22 => return self.leave(site),
            22..26 => return self.count(site),
            _ => format!("QUIPU.HOME * s{}", self.rng.usize(..self.places.len())),
        };
        self.ask(site, &line, None);
    }

    /// A client takes the next number in a transaction that watches it.
    fn count(&mut self, at: usize) {
        let last = match self.call(at, "GET xn") {
            Reply::Bulk(number) => String::from_utf8_lossy(&number).parse().expect("a number"),
            _ => 0,
        };
        self.ask(at, &format!("SET xn {}", last + 1), Some("xn"));
    }

    /// A holder releases its lock at its own site.
    fn release(&mut self) {
        let Some((client, (site, _))) = self.handed.holders.pop_first() else {
            return;
        };
        let is_open = self.places[site]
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

    /// A client that waits at a site closes its connection.
    fn leave(&mut self, site: usize) {
        let incarnation = self.site(site).id();
        let mut calls = self
            .handed
            .waiting
            .range_mut((incarnation, 0)..=(incarnation, u64::MAX));
        if let Some(((_, number), call)) = calls.find(|(_, call)| !call.has_left) {
            let number = *number;
            if call.waits() && self.rng.bool() {
                return self.end_time(site, number);
            }
            call.has_left = true;
            self.trace(|| format!("s{site}: the client of {number} leaves"));
            self.site(site).abandon(number);
        }
    }

    /// Executes a command where it has to run. If it is a transaction, the key `watched` must not have changed there.
    pub(crate) fn ask(&mut self, at: usize, line: &str, watched: Option<&str>) {
        let (now, since) = (self.clocks(at), self.now);
        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let command = CommandSpec::find(&args).expect("the command exists");
        let shown = self.listed(at, &source_of(line));
        let call = Call {
            line: line.to_owned(),
            since,
            shown,
            has_left: false,
        };
        let site = self.site(at);
        site.set_trusted_time(now.wall);
        let place = match watched {
            Some(key) => site.place_of(key.as_bytes(), Mode::Decisions),
            None => site.place(Database::STORED, command, &args[1..], false),
        };
        if command.waits(&args[1..]) {
            return self.wait(
                at,
                call,
                args.iter().map(|arg| ByteBuf::from(arg.to_vec())).collect(),
            );
        }
        if site.is_here(&place) {
            let reply = self.call(at, line);
            return self.finish_call(at, &call, &reply);
        }
        let Place::Home { key, .. } = place else {
            unreachable!("there is one home")
        };
        let args: Vec<_> = args.iter().map(|arg| ByteBuf::from(arg.to_vec())).collect();
        // Zeros make the home compare versions, as for a large key.
        let mut digest = |key: &str| {
            if since % 2 == 0 {
                [0; 20]
            } else {
                site.watch_digest(key.as_bytes())
            }
        };
        let watched = watched.map(|key| vec![(ByteBuf::from(key), digest(key))]);
        let task = Task {
            key: ByteBuf::from(key),
            commands: vec![args],
            watched,
            ..Task::default()
        };
        self.ask_home(at, call, task);
    }

    /// Sends the task of a client that takes no element.
    pub(crate) fn send_task(&mut self, at: usize, line: &str, task: Task) {
        let call = Call {
            line: line.to_owned(),
            since: self.now,
            shown: BTreeSet::new(),
            has_left: false,
        };
        self.ask_home(at, call, task);
    }

    fn ask_home(&mut self, at: usize, call: Call, task: Task) {
        let now = self.clocks(at);
        let site = self.site(at);
        if let Ok(number) = site.ask(task, now) {
            let asked = (site.id(), number);
            self.trace(|| format!("s{at} asks the home: {} ({number})", call.line));
            self.handed.waiting.insert(asked, call);
        }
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
        match self.site(at).wait(task, now) {
            Ok(reply) => self.finish_call(at, &call, &replayed(&reply)),
            Err(number) => {
                let incarnation = self.site(at).id();
                self.trace(|| format!("s{at} waits: {} ({number})", call.line));
                self.handed.waiting.insert((incarnation, number), call);
            }
        }
    }

    /// Ends the time of all clients that wait for elements.
    fn end_waiting(&mut self) {
        let calls = self
            .handed
            .waiting
            .iter()
            .filter(|(_, call)| call.waits() && !call.has_left);
        for (incarnation, number) in calls.map(|(asked, _)| *asked).collect::<Vec<_>>() {
            if let Some(at) = self
                .running()
                .into_iter()
                .find(|at| self.site(*at).id() == incarnation)
            {
                self.end_time(at, number);
            }
        }
    }

    /// Ends the time of a client that waits for an element. If the home may have taken one for it, it waits for the answer.
    fn end_time(&mut self, at: usize, number: u64) {
        let incarnation = self.site(at).id();
        let is_late = self.site(at).end_waiting(number);
        self.trace(|| format!("s{at}: the time of {number} is over"));
        if !is_late {
            self.site(at).abandon(number);
            if let Some(call) = self.handed.waiting.get_mut(&(incarnation, number)) {
                call.has_left = true;
            }
        }
    }

    pub(crate) fn end_call(&mut self, at: usize, number: u64, outcome: &Outcome) {
        let incarnation = self.site(at).id();
        let Some(mut call) = self.handed.waiting.remove(&(incarnation, number)) else {
            return;
        };
        match outcome {
            _ if call.has_left => {
                self.problem.get_or_insert(format!(
                    "request {number} of {incarnation} has an answer for nobody"
                ));
            }
            Outcome::Reply(reply) => {
                self.finish_call(at, &call, &replayed(reply));
            }
            Outcome::Refused(_) => {}
            Outcome::Unknown => {
                self.trace(|| format!("s{at}: the client of {number} gives up"));
                call.has_left = true;
                self.handed.waiting.insert((incarnation, number), call);
            }
        }
    }

    /// Ends the calls of a site that stops.
    pub(crate) fn drop_calls(&mut self, incarnation: ReplicaId) {
        let ended = self
            .handed
            .waiting
            .extract_if((incarnation, 0)..=(incarnation, u64::MAX), |_, _| true);
        let takes = |call: &Call| {
            ["SPOP", "LPOP", "BLPOP", "BRPOP"]
                .iter()
                .any(|name| call.line.starts_with(name))
        };
        self.handed.killed += ended.filter(|(_, call)| takes(call)).count();
        self.handed.killed += self.pipelines.end_incarnation(incarnation);
    }

    /// Ends the calls of a site that has loaded a snapshot. It must tell each client that the outcome is unknown.
    pub(crate) fn end_incarnation(&mut self, incarnation: ReplicaId, effects: &[Effect]) {
        for ((_, number), call) in self
            .handed
            .waiting
            .range((incarnation, 0)..=(incarnation, u64::MAX))
        {
            if !call.has_left && !effects.contains(&Effect::Answer(*number, Outcome::Unknown)) {
                self.problem.get_or_insert(format!(
                    "request {number} of {incarnation} has no end: {}",
                    call.line
                ));
            }
        }
        self.drop_calls(incarnation);
    }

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
                values
                    .collect::<Vec<_>>()
                    .iter()
                    .for_each(|value| self.take(value));
            }
            ("SPOP" | "LPOP", Reply::Null) if self.handed.is_calm() => {
                let left = self.listed(at, &source_of(&call.line));
                if let Some(missed) = call.shown.intersection(&left).next() {
                    self.problem
                        .get_or_insert(format!("nothing was popped, but s{at} shows {missed}"));
                }
            }
            ("SET", Reply::Status(_) | Reply::Array(_)) if args[1] == "xn" => {
                self.take(&format!("n{}", args[2]));
            }
            ("SET" | "EVAL", Reply::Status(_)) if args.contains(&"xl") => {
                let at_client = if args[0] == "SET" { 2 } else { 4 };
                let millis = args
                    .iter()
                    .skip(at_client + 1)
                    .find_map(|arg| arg.parse::<u64>().ok());
                let until = call.since + millis.expect("a time");
                let client = args[at_client].parse().expect("a number");
                let other = self
                    .handed
                    .holders
                    .iter()
                    .find(|(_, (_, until))| *until > self.now + DRIFT);
                if let Some((other, _)) = other.filter(|_| until > self.now + DRIFT) {
                    self.problem
                        .get_or_insert(format!("{other} and {client} hold the lock"));
                }
                self.handed.holders.insert(client, (at, until));
                self.check_token(at, client, call.since);
            }
            _ => {}
        }
    }

    /// Notes that a client has received something that exists once.
    fn take(&mut self, element: &str) {
        if !self.handed.taken.insert(element.to_owned()) {
            self.problem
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

    pub(crate) fn pass(&mut self, millis: u64) {
        self.now += millis;
        self.running().into_iter().for_each(|at| self.round(at));
        while self.deliver() {}
    }

    /// Waits until all calls have ended.
    fn end_calls(&mut self) {
        for _ in 0..100 {
            if self.handed.waiting.values().all(|call| call.has_left) {
                break;
            }
            self.pass(200);
        }
    }

    /// Returns a client that waits although there are elements for it.
    fn neglected(&mut self) -> Option<String> {
        let (_, lists) = self.elements(0);
        let is_neglected = |call: &Call| {
            let mut sources =
                call.line
                    .split(' ')
                    .skip(1)
                    .take(if call.line.starts_with("BLMOVE") {
                        1
                    } else {
                        2
                    });
            let has_some = sources.any(|key| !lists[usize::from(key == "xr1")].is_empty());
            call.line.starts_with('B') && !call.has_left && has_some
        };
        let (asked, call) = self
            .handed
            .waiting
            .iter()
            .find(|(_, call)| is_neglected(call))?;
        Some(format!("{} ({asked:?}): {lists:?}", call.line))
    }

    /// Waits until all calls have ended, and checks that no element is both handed out and there, or neither.
    pub(crate) fn check_homes(&mut self) -> Result<(), String> {
        self.calm()?;
        let mut neglected = None;
        for _ in 0..100 {
            neglected = self.neglected();
            if neglected.is_none() {
                break;
            }
            self.pass(200);
        }
        if let Some(call) = neglected {
            return Err(format!("nobody serves {call}"));
        }
        self.end_waiting();
        self.end_calls();
        self.calm()?;
        let mut waiting = self.handed.waiting.iter();
        if let Some(((incarnation, number), call)) = waiting.find(|(_, call)| !call.has_left) {
            return Err(format!(
                "request {number} of {incarnation} has no end: {}",
                call.line
            ));
        }
        self.check_entries()?;
        self.check_batches()?;
        let (left, _) = self.elements(0);
        if let Some(element) = left.intersection(&self.handed.taken).next() {
            return Err(format!("{element} is handed out, and still there"));
        }
        let all = (1..=self.handed.added).map(|number| format!("e{number}"));
        let lost: Vec<String> = all
            .filter(|element| !left.contains(element) && !self.handed.taken.contains(element))
            .collect();
        if lost.len() > self.handed.killed {
            return Err(format!(
                "{lost:?} are lost, and {} calls were killed",
                self.handed.killed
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

pub(crate) fn replayed(reply: &[u8]) -> Reply {
    let mut replies = Replies::default();
    play(reply, &mut replies);
    // The reply to a client whose time was over is empty.
    replies.take().pop().unwrap_or(Reply::Null)
}
