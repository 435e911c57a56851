//! Requests to homes: commands that are decided in one place.
//!
//! - **A request has a serial number, counted per incarnation of the asking site, and that site's version.** The home executes it once it
//!   has this version. So a client finds what it has just written.
//! - **The result is a change in the home's frames.** It arrives after everything that the home knew, and survives cuts and moves.
//! - **The asking site repeats a request** after a new link, and after a move to the new home. If its client has gone, it repeats
//!   only that the request is cancelled. The home then returns a known result, or never runs the request.
//! - **A home ignores serial numbers whose result it knows.** Requests also say which results have arrived, so that sites forget them.
//! - **A site that stops recalls its requests,** and waits until each has a result. Elements in transit still reach their clients.
//! - **Only a new link, a move and a stop go through all requests.** Blocked clients therefore cost nothing while they wait.
//!
//! This file has the asking site's state. `outbox.rs` sends requests, `inbox.rs` executes those of other sites, `watch.rs`
//! compares watched keys, and `orphans.rs` keeps requests across a restart.

mod inbox;
mod orphans;
mod outbox;
#[cfg(test)]
pub(crate) mod tests;
mod watch;

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::Home;

use crate::Site;
use crate::home::blocked::is_null;
use crate::home::executor::Task;
use crate::site::{Effect, Now};
use crate::wal::Wal;
use inbox::Inbox;
use orphans::Orphans;
use outbox::Outbox;
use watch::Positions;
pub(crate) use watch::is_digest;

/// Time without a sign of the home after which a client no longer waits, in milliseconds.
const SILENCE: u64 = 2000;

/// Longest time for which a client waits, in milliseconds.
pub(crate) const TIMEOUT: u64 = 10_000;

/// Maximum size of one request, in bytes. Sites that read only format 5 end a link at a message of 1 GB.
const MAX_REQUEST: usize = 1000 << 20;

/// The end of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The [recorded](quipu_store::Recording) replies.
    Reply(Vec<u8>),
    /// The commands did not run, because the home cannot be reached.
    Refused(String),
    /// The commands may have run.
    Unknown,
}

/// The limits of requests and their replies, in bytes. The last request or string may exceed them.
pub(crate) struct Limits {
    /// The open requests of this site.
    open: usize,
    /// The reply to one request.
    pub(crate) reply: usize,
    /// The results that another site has not confirmed. Its further requests wait.
    unconfirmed: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { open: 256 << 20, reply: 256 << 20, unconfirmed: 16 << 20 }
    }
}

/// The requests of this site, and those that it has received as a home.
#[derive(Default)]
pub(crate) struct Requests {
    pub(crate) limits: Limits,
    last: u64,
    open: BTreeMap<u64, Request>,
    /// The size of the open requests, in bytes.
    bytes: usize,
    /// The numbers of the open requests that were sent, by serial number. Each serial number gets a result, so the ranges of answered
    /// ones that all sites remember have no lasting gaps.
    sent: BTreeMap<u64, u64>,
    last_serial: u64,
    /// The open requests that end if their home is silent.
    timed: BTreeSet<u64>,
    /// The open requests by home. This site's own outbox has those that it has yet to decide.
    outboxes: BTreeMap<NodeName, Outbox>,
    /// The homes by which requests and waiting clients are sorted.
    homes: BTreeMap<Vec<u8>, Home>,
    /// The requests of other sites.
    inboxes: BTreeMap<NodeName, Inbox>,
    orphans: Orphans,
    positions: Positions,
    /// The incarnation that has asked.
    incarnation: Option<ReplicaId>,
    /// The number of the last request before the latest [recall](Site::recall_requests).
    recalled: u64,
    /// True if this site is about to stop, and executes nothing more for others.
    is_closed: bool,
    /// True if frames wait until the WAL is durable.
    has_withheld: bool,
    /// The end of the WAL after the latest result.
    decided: u64,
}

/// A request of this site.
struct Request {
    task: Task,
    since: u64,
    /// The latest time at which the home was there.
    present: u64,
    /// The site in whose outbox the request is.
    home: NodeName,
    /// The number by which homes know the request, once it was sent.
    serial: Option<u64>,
    /// The time at which it is sent again.
    repeat: u64,
    /// True if the client waits for an element. It does not give up.
    waits: bool,
    state: State,
    /// The number of changes of each large watched key when the request began.
    changes: Vec<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// The home shall execute the request.
    Wanted,
    /// The home shall end the wait. The client still takes an element that is on its way, or an empty reply.
    Over,
    /// The same, but without an element the client gets no reply.
    Recalled,
    /// The client has gone.
    Cancelled,
}

impl Request {
    /// Returns true if the home shall not execute the request any more.
    fn ends(&self) -> bool {
        self.state != State::Wanted
    }
}

impl Requests {
    /// Returns the serial number before which all requests have their results.
    fn before(&self) -> u64 {
        self.sent.keys().next().copied().unwrap_or(self.last_serial + 1)
    }
}

impl Site {
    /// Returns true if a task fits beside the open requests. Otherwise the host must refuse it.
    pub fn has_room_for(&self, task: &Task) -> bool {
        self.requests.bytes < self.requests.limits.open && task.size() <= MAX_REQUEST
    }

    /// Lowers the limit of the reply to a request that runs here, in bytes.
    pub fn limit_replies(&mut self, bytes: usize) {
        self.requests.limits.reply = bytes.min(Limits::default().reply);
    }

    /// Sends a task to its home, and returns the number of the request. [`Effect::Answer`] has the reply.
    ///
    /// # Errors
    /// The name of the home, if it cannot be reached. The commands do not run then.
    pub fn ask(&mut self, task: Task, now: Now) -> Result<u64, String> {
        let home = self.home_of(&task).unwrap_or_default();
        if !self.is_reachable(home) {
            return Err(home.to_owned());
        }
        Ok(self.begin_request(task, now))
    }

    /// Opens a request.
    pub(crate) fn begin_request(&mut self, task: Task, now: Now) -> u64 {
        let (since, home, waits) = (now.steady, self.name(), task.waits().is_some());
        let (state, changes) = (State::Wanted, self.begin_watches(&task));
        let requests = &mut self.requests;
        requests.incarnation = Some(self.store.id());
        requests.last += 1;
        requests.bytes += task.size();
        let number = requests.last;
        if !waits {
            requests.timed.insert(number);
        }
        let request =
            Request { task, since, present: since, home, serial: None, repeat: 0, waits, state, changes };
        requests.open.insert(number, request);
        self.schedule(number);
        number
    }

    /// Says that the client of a request has gone.
    pub fn abandon(&mut self, number: u64) {
        self.withdraw(number, State::Cancelled);
    }

    /// Ends the wait for an element. Returns true if another site decides about it, and an answer follows: an element that is on its
    /// way, or an empty reply. Otherwise there is none.
    pub fn end_waiting(&mut self, number: u64) -> bool {
        self.withdraw(number, State::Over);
        self.requests.open.get(&number).is_some_and(|request| self.is_reachable(request.home.as_str()))
    }

    /// Takes back the requests of all clients that wait for an element, before a stop. Those for whom the home has already taken one
    /// still get it. The others get no answer.
    pub fn recall_requests(&mut self) {
        self.requests.recalled = self.requests.last;
        let waiting = self.requests.open.iter().filter(|(_, request)| request.waits && !request.ends());
        for number in waiting.map(|(number, _)| *number).collect::<Vec<_>>() {
            self.withdraw(number, State::Recalled);
        }
    }

    /// Returns an item for each request from before the [recall](Site::recall_requests) that has no result yet: true if its home is
    /// linked. A home may have taken elements for these requests.
    pub fn undrained_requests(&self) -> impl Iterator<Item = bool> {
        let open = self.requests.open.range(..=self.requests.recalled);
        open.map(|(_, request)| self.silence_of(request.home.as_str()).is_some())
    }

    /// Executes no further requests of other sites. Their results could not leave this site before it stops.
    pub const fn close_to_requests(&mut self) {
        self.requests.is_closed = true;
    }

    /// Returns true if a site is this one, or is linked and not silent.
    pub fn is_reachable(&self, site: &str) -> bool {
        self.silence_of(site).is_some_and(|silence| silence < SILENCE)
    }

    /// Returns true if results wait until the WAL has them.
    pub fn has_unwritten_results(&self, wal: &impl Wal) -> bool {
        self.requests.decided > 0 && self.requests.decided > wal.durable() && !self.is_marked()
    }

    /// Returns true if frames were not sent because of that, since the last call.
    pub const fn take_withheld(&mut self) -> bool {
        std::mem::replace(&mut self.requests.has_withheld, false)
    }

    /// Returns the position up to which others may have this site's own frames. After a crash, a home must know its results.
    pub(crate) fn sendable(&mut self, wal: &impl Wal) -> u64 {
        let results = if self.has_unwritten_results(wal) { wal.durable() } else { wal.end() };
        let escrow = if self.has_unsynced_escrow(wal) { wal.synced() } else { wal.end() };
        self.requests.has_withheld |= results.min(escrow) < wal.end();
        results.min(escrow)
    }

    /// Forgets what a site has asked over a link that has ended. It asks again, and so does this one.
    pub(crate) fn unlink_requests(&mut self, name: NodeName) {
        self.forget_received(name);
        if let Some(outbox) = self.requests.outboxes.get_mut(&name) {
            outbox.repeat_all();
        }
    }

    /// Executes the received requests, and ends the own ones that have a result.
    pub(crate) fn serve_requests(&mut self, wal: &mut impl Wal, now: Now, out: &mut Vec<Effect>) {
        self.take_over(now);
        if self.requests.incarnation != Some(self.store.id()) {
            self.end_earlier_incarnation(out);
        }
        for (serial, reply) in self.store.take_results() {
            if let Some(number) = self.requests.sent.get(&serial) {
                self.end(*number, reply, out);
            }
        }
        self.settle_orphans(wal);
        self.requests.positions.note(wal.end(), now);
        self.follow_homes();
        if (self.store.has_ready() || self.queue.is_stalled() || self.has_received()) && !self.is_loading() {
            self.store.set_time(now.wall);
            // Those who wait come before new requests.
            self.serve_waiting(wal, now, out);
            self.decide(wal, now, out);
        }
    }

    /// Ends the own requests that this site can decide by now, or whose home is silent.
    pub(crate) fn end_requests(&mut self, now: Now, out: &mut Vec<Effect>) {
        if self.requests.open.is_empty() {
            return;
        }
        if self.decides() && !self.is_loading() {
            self.store.set_time(now.wall);
            self.decide_own(out);
        }
        self.give_up(now, out);
    }

    /// Ends a request of this site that it has decided.
    pub(crate) fn end_own(&mut self, number: u64, reply: Vec<u8>, out: &mut Vec<Effect>) {
        // The site that was asked can become the home again, and must not run the request then. It does not need the reply.
        if let Some(serial) = self.requests.open.get(&number).and_then(|request| request.serial) {
            self.store.answer(self.store.id(), serial, self.requests.before(), &[]);
        }
        self.end(number, reply, out);
    }

    /// Tells the home not to execute a request any more, or closes the request if no home has seen it.
    fn withdraw(&mut self, number: u64, state: State) {
        let Some(request) = self.requests.open.get_mut(&number) else { return };
        if request.serial.is_none() {
            self.close_request(number);
        } else if request.state != State::Cancelled {
            request.state = state;
            self.requests.timed.remove(&number);
            self.dequeue((self.store.id(), number));
            self.schedule(number);
        }
    }

    /// Removes a request from everything that refers to it.
    fn close_request(&mut self, number: u64) -> Option<Request> {
        self.unschedule(number);
        let request = self.requests.open.remove(&number)?;
        self.requests.bytes -= request.task.size();
        self.requests.timed.remove(&number);
        if let Some(serial) = request.serial {
            self.requests.sent.remove(&serial);
        }
        self.dequeue((self.requests.incarnation.unwrap_or_else(|| self.store.id()), number));
        self.end_watches(&request.task);
        Some(request)
    }

    /// Ends all requests after a snapshot has replaced the content. Their results would go to the earlier incarnation.
    fn end_earlier_incarnation(&mut self, out: &mut Vec<Effect>) {
        while let Some(number) = self.requests.open.keys().next().copied() {
            if self.close_request(number).is_some_and(|request| request.state != State::Cancelled) {
                out.push(Effect::Answer(number, Outcome::Unknown));
            }
        }
        self.requests.incarnation = Some(self.store.id());
    }

    /// Sorts all requests and waiting clients anew if a home has moved. A home that was away for a moment has forgotten them.
    fn follow_homes(&mut self) {
        if self.requests.homes != *self.store.homes() {
            self.requests.homes = self.store.homes().clone();
            self.pass_waiting_on();
            for number in self.requests.open.keys().copied().collect::<Vec<_>>() {
                self.schedule(number);
            }
        }
    }

    /// Executes the requests of this site's own clients, if it is the home by now.
    fn decide_own(&mut self, out: &mut Vec<Effect>) {
        let me = self.store.id();
        loop {
            // The request before can have moved the home.
            self.follow_homes();
            let Some(number) = self.requests.outboxes.get_mut(&me.node).and_then(Outbox::pop) else { return };
            let Some(request) = self.requests.open.get(&number) else { continue };
            if request.ends() {
                self.end_own(number, Vec::new(), out);
            } else if !self.queue.has((me, number)) {
                let mut task = self.current_task(request);
                self.check_own_watches(&mut task);
                let reply = self.run(&task, out);
                if task.waits().is_some() && is_null(&reply) {
                    self.enqueue((me, number), 0, task);
                } else {
                    self.end_own(number, reply, out);
                }
            }
        }
    }

    /// Ends the requests whose home is silent. One that was sent stays open until the home has cancelled it.
    fn give_up(&mut self, now: Now, out: &mut Vec<Effect>) {
        for number in self.requests.timed.iter().copied().collect::<Vec<_>>() {
            let Some(home) = self.requests.open.get(&number).map(|request| request.home) else { continue };
            let heard =
                self.silence_of(home.as_str()).map_or(0, |silence| now.steady.saturating_sub(silence));
            let Some(request) = self.requests.open.get_mut(&number) else { continue };
            request.present = request.present.max(heard);
            if now.steady - request.present >= SILENCE || now.steady - request.since >= TIMEOUT {
                let outcome = request.serial.map_or(Outcome::Refused(home.to_string()), |_| Outcome::Unknown);
                self.abandon(number);
                out.push(Effect::Answer(number, outcome));
            }
        }
    }

    fn end(&mut self, number: u64, reply: Vec<u8>, out: &mut Vec<Effect>) {
        let Some(request) = self.close_request(number) else { return };
        match request.state {
            State::Cancelled => self.put_back(&request.task, &reply),
            State::Recalled if reply.is_empty() => {}
            _ => out.push(Effect::Answer(number, Outcome::Reply(reply))),
        }
    }
}
