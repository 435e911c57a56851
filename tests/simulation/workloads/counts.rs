//! Clients that count, and the law that no fault may break:
//!
//! *Every acknowledged increment is in the counter, or was removed by a command or an expiry that had seen it. It never
//! comes back.*
//!
//! The *n*-th increment of a counter adds 4ⁿ. In base 4, a value therefore shows how often each increment has counted,
//! and a client that reads a counter before it deletes it knows what it has removed. Every read is checked.
//!
//! Only two losses are excused. `random/durability.rs` names the writes that had reached no surviving disk, and
//! `cluster/memory.rs` allows an eviction while the data itself exceeds the limit.
//!
//! The checker is stricter than the law about an expiry that a client has extended in time: it removes nothing, even at a
//! site that learns of the extension too late. Such a site may remove the increments that it has seen expire only if it
//! cannot wait for the extension:
//!
//! - A client resets the counter there.
//! - Another site has added to an expired sum without knowing the TTL, so the expired increments would come back.
//! - The author of the extension is not among its members.
//!
//! A reset or an eviction can also remove the extension itself, and leave a concurrent TTL in force. That is either the
//! original one, or its copy in an increment: what survives a removal keeps the TTL that its writer saw.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::{Lattice as _, NodeName, ReplicaId};
use quipu_site::Outcome;
use quipu_site::forwarding::ForwardError;
use quipu_store::{Frame, Reply, Version, results_of};

use super::connection::{Connection, Submitted};
use super::{Workload, parts, text};
use crate::cluster::Cluster;
use crate::profile::Profile;
use crate::run::ensure;
use crate::scenarios::{SCRIPTED, play};

/// The number of counters that clients use at a time.
const ACTIVE: usize = 6;

/// The increments of one counter. Their sum must be exact as a score, which has 53 bits.
const MAX_INCREMENTS: u32 = 24;

/// The sum of all increments of a counter.
const ALL: u64 = (1 << (2 * MAX_INCREMENTS)) / 3;

/// The time around its expiry in which a counter gets no increment. The times of changes are rounded.
const EXPIRY_MARGIN: u64 = 1000;

/// The time that an extension adds to a TTL. It outlasts any run.
const EXTENSION: u64 = 1 << 40;

/// The size of the other values that clients keep overwriting if memory or disk have a limit, and their number.
pub(crate) const PADDING: usize = 64_000;
const PADDING_KEYS: usize = 8;

#[derive(Clone, Copy)]
enum Kind {
    String,
    Field,
    Score,
}

/// The way in which clients set the expiry of a counter.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ttl {
    /// Each client sets it with its increment, as for the window of a rate limit.
    Repeated,
    /// One client sets it shortly before it passes, so other sites may learn of it too late.
    Late,
    /// Like `Late`, and the next client extends or removes it.
    Extended,
}

#[derive(Clone, Copy)]
struct Counter {
    number: usize,
    kind: Kind,
    increments: u32,
    expiry: Option<u64>,
    ttl: Ttl,
    /// The increments that were made before the expiry.
    expiring: u64,
    /// The command that has set a late expiry, and the one that has extended it.
    setter: Option<TtlCommand>,
    extender: Option<TtlCommand>,
    /// The expired increments whose sum has grown since, at a site that knew of no TTL.
    continued: u64,
    /// The increments that a site has seen expire, and may have removed because it could not wait for the extension.
    seen_expired: u64,
    /// True if a command may have removed the extension, and left the TTL.
    may_lose_extension: bool,
    /// The increments that have a copy of the TTL, because their site knew it, but not the extension.
    with_ttl: u64,
    /// The increments that a reset had not seen when it removed the extension, or the value under it.
    survivors: u64,
}

#[derive(Clone, Copy)]
struct TtlCommand {
    /// The index of its event.
    event: usize,
    /// The name and the directory of its site.
    site: NodeName,
    directory: u64,
    /// The increments that it has seen.
    seen: u64,
}

impl Counter {
    fn key(self) -> String {
        format!("count{}", self.number)
    }

    /// Returns true if a TTL may be in force, although a client has extended it.
    const fn may_keep_ttl(self) -> bool {
        self.may_lose_extension || self.with_ttl & self.survivors != 0
    }

    /// Returns the command that sets a late expiry, or removes it. Some fields have their own.
    fn expire(self, until: Option<u64>) -> String {
        let line = match until {
            Some(until) => format!("PEXPIREAT {} {until}", self.key()),
            None => format!("PERSIST {}", self.key()),
        };
        match self.kind {
            Kind::Field if self.number.is_multiple_of(2) => format!("H{line} FIELDS 1 f"),
            _ => line,
        }
    }

    fn read(self) -> String {
        self.command(["GET KEY", "HGET KEY f", "ZSCORE KEY m"])
    }

    fn increment(self, by: u64) -> String {
        let line = self.command(["INCRBY KEY ?", "HINCRBY KEY f ?", "ZINCRBY KEY ? m"]);
        line.replace('?', &by.to_string())
    }

    /// Returns the commands that remove all increments. `removal` is that of a whole key.
    fn resets(self, removal: &str) -> Vec<String> {
        let mut resets = vec![
            format!("{removal} {}", self.key()),
            self.command(["GETDEL KEY", "HDEL KEY f", "ZREM KEY m"]),
        ];
        // A `SET` would also end the TTL of concurrent increments.
        if self.expiry.is_none() {
            resets.push(self.command(["SET KEY 0", "HSET KEY f 0", "ZADD KEY 0 m"]));
        }
        resets
    }

    /// Returns a script that reads the counter and then runs a command. Scripts run at the home.
    fn script(self, line: &str) -> String {
        let call = |line: &str| format!("redis.call('{}')", line.replace(' ', "','"));
        let calls = [call(&self.read()), call(line)].join(",");
        format!("EVAL return{{{calls}}} 1 {}", self.key())
    }

    fn command(self, by_kind: [&str; 3]) -> String {
        by_kind[self.kind as usize].replace("KEY", &self.key())
    }
}

/// The effect of a command. A set of increments is their sum.
#[derive(Clone, Copy)]
enum Effect {
    Add(u64),
    Remove(u64),
    /// A [`TtlCommand`].
    SetTtl,
}

/// The way to tell whether a site has an effect.
enum Evidence {
    /// The command ran at its client's site, and the history has its frame.
    Local,
    /// The command ran at the home, and a site with this version has it.
    Decided(Version),
    /// Any site may have it.
    Unknown,
    /// The command has not run.
    Refused,
}

struct Event {
    counter: usize,
    effect: Effect,
    evidence: Evidence,
}

/// All counters, and the commands on them.
#[derive(Default)]
pub(crate) struct Counts {
    counters: Vec<Counter>,
    events: Vec<Event>,
    /// The increments from before an expiry, by counter and by the machine that has made them.
    expiring_by_machine: BTreeMap<(usize, usize), u64>,
    /// The events that wait for a home, each with its connection, by request.
    open: BTreeMap<(ReplicaId, u64), (usize, Connection)>,
}

impl Counts {
    /// Excuses the loss of a key's increments so far.
    pub(crate) fn record_eviction(&mut self, key: &[u8]) {
        let mut counters = self.counters.iter_mut();
        if let Some(counter) = counters.find(|it| it.key().as_bytes() == key) {
            counter.may_lose_extension |= counter.extender.is_some();
            let (number, increments) = (counter.number, ALL % 4_u64.pow(counter.increments));
            self.record(number, Effect::Remove(increments), Evidence::Unknown);
        }
    }

    /// Returns the increments of a counter that were removed by other events than these.
    fn removed_outside(&self, counter: usize, events: &BTreeSet<usize>) -> u64 {
        let mut removed = 0;
        for (index, event) in self.events.iter().enumerate() {
            if let Effect::Remove(increments) = event.effect
                && event.counter == counter
                && !events.contains(&index)
            {
                removed |= increments;
            }
        }
        removed
    }

    /// Returns the increments of a counter that are among some events.
    fn increments_among(&self, counter: usize, events: &BTreeSet<usize>) -> u64 {
        let mut balance = Balance::default();
        for event in events.iter().map(|index| &self.events[*index]) {
            if event.counter == counter {
                balance.apply(event.effect);
            }
        }
        balance.added
    }

    fn record(&mut self, counter: usize, effect: Effect, evidence: Evidence) -> usize {
        self.events.push(Event {
            counter,
            effect,
            evidence,
        });
        self.events.len() - 1
    }
}

/// Some increments, and those of them that are removed.
#[derive(Clone, Copy, Default)]
struct Balance {
    added: u64,
    removed: u64,
}

impl Balance {
    const fn apply(&mut self, effect: Effect) {
        match effect {
            Effect::Add(increment) => self.added |= increment,
            Effect::Remove(increments) => self.removed |= increments,
            Effect::SetTtl => {}
        }
    }
}

impl Cluster {
    /// Lets a client of a site increment or reset a counter.
    pub(crate) fn use_counter(&mut self, at: usize) {
        if self.rng.u8(..150) == 0 {
            return self.flush_counters(at);
        }

        let host = self.host(at);
        if host.site().rejection(true).is_some() || host.is_backlogged() {
            return self.count_event("refused or delayed counts");
        }

        if self.profile.memory.is_some() || self.profile.disk.is_some() {
            let key = self.rng.usize(..PADDING_KEYS);
            let value = "v".repeat(PADDING / PADDING_KEYS);
            self.call(at, &format!("SET padding{key} {value}"));
            self.finish_write(at);
        }

        let counter = self.choose_counter();
        let shown = self.read_counter(at, counter, false);
        let now = self.site(at).now();
        if counter
            .expiry
            .is_some_and(|expiry| expiry.abs_diff(now) < EXPIRY_MARGIN)
        {
            return;
        }
        if self.set_late_ttl(at, counter, shown) {
            return;
        }

        let (line, effect) = if self.rng.u8(..6) == 0 {
            let reset = self
                .rng
                .choice(counter.resets(self.timing.removal))
                .expect("there are resets");
            if self.refuses(at, &reset) {
                return;
            }
            self.record_reset(at, counter);
            (reset, Effect::Remove(shown))
        } else {
            let by = 4_u64.pow(counter.increments);
            self.counts.counters[counter.number].increments += 1;
            self.record_if_blind(at, counter);
            (counter.increment(by), Effect::Add(by))
        };

        let is_decision = counter.expiry.is_none() && self.rng.u8(..5) == 0;
        if is_decision && self.count_at_home(at, counter, &line, effect) {
            return;
        }
        self.count_locally(at, &line, &[(counter.number, effect)]);

        if let (Effect::Add(by), Some(expiry)) = (effect, counter.expiry)
            && now < expiry
        {
            if counter.ttl == Ttl::Repeated {
                self.call(at, &format!("PEXPIREAT {} {expiry}", counter.key()));
            }
            self.counts.counters[counter.number].expiring |= by;
            self.record_if_with_ttl(at, counter, by);
            let by_machine = &mut self.counts.expiring_by_machine;
            *by_machine.entry((counter.number, at)).or_default() |= by;
        }
        self.acknowledge_operations(at);
    }

    /// Lets the history track the frame of each request that a fixed home has decided in it.
    pub(crate) fn record_decisions(&mut self, home: usize, frame: &Frame, before: &Version) {
        if self.counts.open.is_empty() {
            return;
        }
        for (request, _) in results_of(&frame.bytes) {
            if let Some(&(index, _)) = self.counts.open.get(&request) {
                self.record_event(home, index, before.clone());
            }
        }
    }

    /// Records the expired increments that a frame of a site with this version may remove, although another site has
    /// extended their TTL.
    pub(crate) fn record_unawaited_extensions(&mut self, at: usize, version: &Version) {
        let site = self.machines[at].site().expect("the site runs");
        for number in 0..self.counts.counters.len() {
            let counter = self.counts.counters[number];
            let (Some(setter), Some(extender)) = (counter.setter, counter.extender) else {
                continue;
            };
            let removable = if site.members().contains_key(extender.site.as_str()) {
                counter.continued
            } else {
                ALL
            };
            if removable == 0 || counter.expiry > Some(site.now()) {
                continue;
            }

            let known = self.history.known_events(version, site.id());
            if known.contains(&setter.event) && !known.contains(&extender.event) {
                let seen = self.counts.increments_among(number, &known);
                self.counts.counters[number].seen_expired |= removable & seen;
            }
        }
    }

    /// Records the outcome of a request. Returns false if it is not one of these clients.
    pub(crate) fn end_count(&mut self, at: usize, number: u64, outcome: &Outcome) -> bool {
        let request = (self.machines[at].incarnation(), number);
        let Some((index, mut connection)) = self.counts.open.remove(&request) else {
            return false;
        };

        let result = connection.finish(number, outcome);
        self.trace(|| format!("s{at}: ({number}) -> {result:?}"));
        let version = self.site(at).inspect().version();
        let event = &mut self.counts.events[index];
        match result.map(|mut replies| replies.remove(0)) {
            Err(ForwardError::Indeterminate) => {}
            Err(_) | Ok(Reply::Error(_)) => event.evidence = Evidence::Refused,
            Ok(reply) => {
                if let Effect::Remove(seen) = &mut event.effect {
                    *seen = value(parts(reply).remove(0));
                }
                event.evidence = Evidence::Decided(version);
                self.promise_decision(index);
                self.count_event("counts at the home");
            }
        }
        true
    }

    /// Checks the law for all counters at all sites, which have converged.
    pub(crate) fn check_counts(&mut self) -> Result<(), String> {
        for at in self.members() {
            self.set_time(at);
            self.check_durability(at)?;
        }

        for counter in self.counts.counters.clone() {
            let sites = self.members().into_iter();
            let shown: Vec<_> = sites
                .map(|at| self.read_counter(at, counter, true) & !counter.expiring)
                .collect();
            ensure(shown.iter().all(|value| *value == shown[0]), || {
                format!("the sites show {shown:?} for {}", counter.key())
            })?;
        }
        Ok(())
    }

    /// Returns a counter that has room for another increment.
    fn choose_counter(&mut self) -> Counter {
        let counters = self.counts.counters.iter();
        let mut active = counters.filter(|counter| counter.increments < MAX_INCREMENTS);
        if let Some(counter) = active.nth(self.rng.usize(..ACTIVE)) {
            return *counter;
        }

        let expiry = self.true_time() + self.rng.u64(2000..8000);
        let counter = Counter {
            number: self.counts.counters.len(),
            kind: self.draw(&[Kind::String, Kind::Field, Kind::Score]),
            increments: 0,
            expiry: self.draw(&[None, None, Some(expiry)]),
            ttl: [Ttl::Late, Ttl::Repeated, Ttl::Extended][self.counts.counters.len() % 3],
            expiring: 0,
            setter: None,
            extender: None,
            continued: 0,
            seen_expired: 0,
            may_lose_extension: false,
            with_ttl: 0,
            survivors: 0,
        };
        self.counts.counters.push(counter);
        counter
    }

    /// Sets or extends the late expiry of a counter that shows these increments. Returns false if neither is due.
    fn set_late_ttl(&mut self, at: usize, counter: Counter, shown: u64) -> bool {
        let now = self.site(at).now();
        let is_soon = |expiry: &u64| (now..now + 2 * EXPIRY_MARGIN).contains(expiry);
        let Some(expiry) = counter.expiry.filter(is_soon).filter(|_| shown != 0) else {
            return false;
        };

        let command = Some(TtlCommand {
            event: self.counts.events.len(),
            site: self.machines[at].name,
            directory: self.site(at).inspect().directories.own(),
            seen: shown,
        });
        let known = self.known_counts(at);
        let is_reset_elsewhere = shown & !self.counts.removed_outside(counter.number, &known) == 0;
        let stored = &mut self.counts.counters[counter.number];
        let until = match (counter.ttl, counter.setter, counter.extender) {
            (Ttl::Late | Ttl::Extended, None, _) => {
                stored.setter = command;
                Some(expiry)
            }
            (Ttl::Extended, Some(setter), None) => {
                stored.extender = command;
                // The extension will be left without a value, and its author then removes it.
                stored.may_lose_extension |= is_reset_elsewhere;
                (!known.contains(&setter.event)).then_some(expiry + EXTENSION)
            }
            _ => return false,
        };

        self.count_event("late TTLs");
        self.count_locally(
            at,
            &counter.expire(until),
            &[(counter.number, Effect::SetTtl)],
        );
        self.acknowledge_operations(at);
        self.sync(at);
        true
    }

    /// Records the effect of a reset on an extension, before the reset runs.
    fn record_reset(&mut self, at: usize, counter: Counter) {
        let (Some(setter), Some(extender)) = (counter.setter, counter.extender) else {
            return;
        };

        let known = self.known_counts(at);
        let seen = self.counts.increments_among(counter.number, &known);
        let is_expired = counter.expiry <= Some(self.site(at).now());
        let stored = &mut self.counts.counters[counter.number];

        // A reset that has not seen the extension leaves it without a value, and its author then removes it.
        stored.survivors |= ALL & !seen;
        if known.contains(&extender.event) {
            stored.may_lose_extension |= !known.contains(&setter.event);
        } else if is_expired {
            stored.seen_expired |= seen;
        }
    }

    /// Records an increment from before the expiry, if its site knows only the original TTL.
    fn record_if_with_ttl(&mut self, at: usize, counter: Counter, by: u64) {
        let (Ttl::Extended, Some(setter)) = (counter.ttl, counter.setter) else {
            return;
        };

        let known = self.known_counts(at);
        let is_known = |command: TtlCommand| known.contains(&command.event);
        if is_known(setter) && !counter.extender.is_some_and(is_known) {
            self.counts.counters[counter.number].with_ttl |= by;
        }
    }

    /// Records an increment that continues an expired sum. A site that knows only the TTL removes that sum for good.
    fn record_if_blind(&mut self, at: usize, counter: Counter) {
        if counter.setter.is_none() || counter.expiry > Some(self.site(at).now()) {
            return;
        }

        let known = self.known_counts(at);
        let mut commands = counter.setter.iter().chain(&counter.extender);
        if !commands.any(|command| known.contains(&command.event)) {
            let own = self.counts.expiring_by_machine.get(&(counter.number, at));
            self.counts.counters[counter.number].continued |= own.copied().unwrap_or(0);
            self.count_event("increments after an unknown expiry");
        }
    }

    /// Returns the events whose frames a site has.
    fn known_counts(&mut self, at: usize) -> BTreeSet<usize> {
        let store = self.site(at).inspect();
        let (version, incarnation) = (store.version(), store.id());
        self.history.known_events(&version, incarnation)
    }

    /// Returns the increments that a counter's expiry has certainly removed at a site, and those that it may have.
    fn expired(
        &mut self,
        at: usize,
        counter: Counter,
        known: &BTreeSet<usize>,
        has_converged: bool,
    ) -> (u64, u64) {
        // The clock of a new home can lag.
        let Some(expiry) = counter.expiry.filter(|expiry| *expiry <= self.true_time()) else {
            return (0, 0);
        };
        let store = self.site(at).inspect();
        let (now, directory) = (store.now(), store.directories.own());
        let [setter, extender] =
            [counter.setter, counter.extender].map(|it| it.filter(|it| known.contains(&it.event)));

        // A site that has never hidden the increments keeps them until it hears from one that has.
        let has_heard = |setter: TtlCommand| {
            (has_converged || setter.directory == directory)
                && !self.nemesis.lost.contains(&setter.directory)
        };
        let (certain, possible) = match (counter.ttl, setter, extender) {
            (Ttl::Repeated, ..) => (counter.expiring, counter.expiring),
            (_, None, _) => (0, 0),
            (_, _, Some(extender)) if counter.may_keep_ttl() => (
                0,
                counter.expiring & (counter.seen_expired | !extender.seen),
            ),
            (_, _, Some(_)) => (0, counter.expiring & counter.seen_expired),
            (_, Some(setter), None) if has_heard(setter) => (setter.seen, counter.expiring),
            _ => (0, counter.expiring),
        };
        (if expiry <= now { certain } else { 0 }, possible)
    }

    fn flush_counters(&mut self, at: usize) {
        if self.refuses(at, "FLUSHALL") {
            return;
        }

        let mut effects = Vec::new();
        for counter in self.counts.counters.clone() {
            let shown = self.read_counter(at, counter, false);
            self.record_reset(at, counter);
            effects.push((counter.number, Effect::Remove(shown)));
        }
        self.excuse_events(at, None);
        self.count_locally(at, "FLUSHALL", &effects);
        self.acknowledge_operations(at);
    }

    /// Runs a command at a site. `effects` has its effect on each counter.
    fn count_locally(&mut self, at: usize, line: &str, effects: &[(usize, Effect)]) {
        let seen = self.site(at).inspect().version();
        let reply = self.call(at, line);
        self.trace(|| format!("s{at}: {line} -> {reply:?}"));
        if matches!(reply, Reply::Error(_)) {
            return self.fail(format!("s{at} answers {line} with {reply:?}"));
        }

        for &(counter, effect) in effects {
            if !matches!(effect, Effect::Remove(0)) {
                let index = self.counts.record(counter, effect, Evidence::Local);
                self.record_event(at, index, seen.clone());
            }
        }
    }

    /// Sends a command to the home. Returns false if this site must run it itself.
    fn count_at_home(&mut self, at: usize, counter: Counter, line: &str, effect: Effect) -> bool {
        let now = self.clocks(at);
        let mut connection = Connection::default();
        let number = match connection.send(self.site(at), now, &[&counter.script(line)], &[]) {
            Submitted::Local => return false,
            Submitted::MustWait | Submitted::Rejected => return true,
            Submitted::Forwarded(number) => number,
        };
        self.trace(|| format!("s{at} asks the home: {line} ({number})"));

        // Only the reply tells what the home has seen.
        let effect = match effect {
            Effect::Remove(_) => Effect::Remove(ALL),
            Effect::Add(_) | Effect::SetTtl => effect,
        };
        let index = self
            .counts
            .record(counter.number, effect, Evidence::Unknown);
        let request = (self.machines[at].incarnation(), number);
        self.counts.open.insert(request, (index, connection));
        self.flush_request(at, number);
        true
    }

    /// Returns the increments that a site shows, and checks them against the commands that have reached it.
    fn read_counter(&mut self, at: usize, counter: Counter, has_converged: bool) -> u64 {
        let shown = value(self.call(at, &counter.read()));
        let (certain, possible) = self.balances(at, counter, has_converged);

        for (increments, problem) in [
            (shown & !possible.added, "count twice or were never made"),
            (shown & certain.removed, "have come back"),
            (certain.added & !possible.removed & !shown, "are lost"),
        ] {
            if increments != 0 {
                let bits = (0..u64::BITS).map(|bit| 1 << bit);
                let amounts: Vec<u64> = bits.filter(|by| increments & by != 0).collect();
                let key = counter.key();
                self.fail(format!(
                    "s{at} shows {key} = {shown}: {amounts:?} {problem}"
                ));
            }
        }
        shown
    }

    /// Returns the effects on a counter that a site certainly has, and those that it may have.
    fn balances(&mut self, at: usize, counter: Counter, has_converged: bool) -> (Balance, Balance) {
        let version = self.site(at).inspect().version();
        let local = self.known_counts(at);
        // The decisions of a fixed home are in the history instead, which requires them like any other write.
        let has_all_decisions = has_converged && self.profile.elects;

        let (mut certain, mut possible) = (Balance::default(), Balance::default());
        (certain.removed, possible.removed) = self.expired(at, counter, &local, has_converged);

        let events = self.counts.events.iter().enumerate();
        for (index, event) in events.filter(|(_, event)| event.counter == counter.number) {
            let is_certain = match &event.evidence {
                Evidence::Local | Evidence::Decided(_) if local.contains(&index) => true,
                Evidence::Local | Evidence::Refused => continue,
                Evidence::Decided(after) => has_all_decisions || version.includes(after),
                Evidence::Unknown => false,
            };
            possible.apply(event.effect);
            if is_certain {
                certain.apply(event.effect);
            }
        }
        (certain, possible)
    }
}

/// Returns the value of a counter, or 0 if it is missing. Anything but a natural number has impossible digits.
fn value(reply: Reply) -> u64 {
    text(reply).map_or(0, |text| text.parse().unwrap_or(u64::MAX))
}

/// One Redis gives the same result if the extension comes first.
#[test]
fn an_extension_of_a_deleted_counter_need_not_save_the_next_increments() {
    const COUNTS: Profile = Profile {
        workload: Workload::Counts,
        ..SCRIPTED
    };
    play(&COUNTS, |cluster| {
        let counter = Counter {
            kind: Kind::String,
            expiry: Some(cluster.true_time() + 4000),
            ttl: Ttl::Extended,
            expiring: 1 + 4,
            ..cluster.choose_counter()
        };
        cluster.counts.counters = vec![counter];
        let count = |cluster: &mut Cluster, line, effect| {
            cluster.count_locally(0, line, &[(0, effect)]);
            cluster.acknowledge_operations(0);
            cluster.run(500)
        };

        count(cluster, "INCRBY count0 1", Effect::Add(1))?;
        cluster.disconnect(&[2]);
        count(cluster, "DEL count0", Effect::Remove(1))?;
        count(cluster, "INCRBY count0 4", Effect::Add(4))?;
        cluster.run(1000)?;

        for (at, shown) in [(0, 4), (2, 1)] {
            assert!(cluster.set_late_ttl(at, cluster.counts.counters[0], shown));
        }
        cluster.heal();
        cluster.run(5000)?;
        cluster.converge()?;
        cluster.check_counts()
    });
}
