//! Homes: commands that need a single decision run at one site, and the other sites send it requests.
//!
//! - **A request has a serial number, counted per incarnation of the asking site, and that site's version.** The home executes it once it
//!   has this version. So a client finds what it has just written.
//! - **The result is a change in the home's frames.** It arrives after everything that the home knew, and survives partitions and moves.
//! - **The asking site repeats a request** after a new link, and after a move to the new home. If its client has gone, it repeats
//!   only that the request is cancelled. The home then returns a known result, or never runs the request.
//! - **A home ignores serial numbers whose result it knows.** Requests also say which results have arrived, so that sites forget them.
//! - **A site that stops recalls its requests,** and waits until each has a result. Elements in transit still reach their clients.
//! - **Only a new link, a move and a stop go through all requests.** Blocked clients therefore cost nothing while they wait.
//!
//! This file has the side of the asking site, and `serve.rs` that of the home. They connect these parts:
//!
//! - `routing.rs`: the place at which a command runs. `readiness.rs`: whether this site may decide, and moves of homes.
//! - `requests.rs`, `outbox.rs`: this site's requests. `orphans.rs`: those from before a restart. `inbox.rs`: those of others.
//! - `executor.rs`: runs a task. `watch.rs`: compares watched keys.
//! - `blocked.rs`: clients that wait for an element. `escrow.rs`: units of stocks.
//!
//! Imports: `protocol`, `replica`, `replication`, `wal`.

mod blocked;
pub(crate) mod escrow;
pub(crate) mod executor;
mod inbox;
mod orphans;
mod outbox;
pub(crate) mod readiness;
mod requests;
pub(crate) mod routing;
mod serve;
#[cfg(test)]
mod tests;
pub(crate) mod watch;

use std::collections::BTreeMap;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Home, Store};

use crate::protocol::{Now, Task};
use crate::replica::{Cx, Replica};
use crate::replication::Peers;
use blocked::Blocked;
use escrow::Escrow;
use executor::{Executor, error, is_null};
use inbox::Inbox;
use orphans::Orphans;
use readiness::Readiness;
use requests::Requests;
pub(crate) use requests::Withdrawal;
use routing::{home_of, is_elsewhere};
use watch::Positions;

/// Maximum size of one request, in bytes. Sites that read only format 5 end a link at a message of 1 GB.
const MAX_REQUEST: usize = 1000 << 20;

/// The request to which a reply belongs.
#[derive(Clone, Copy)]
struct ReplyTo {
    incarnation: ReplicaId,
    /// The number of the request: the serial number, if the incarnation is another site's.
    number: u64,
    /// Another site's incarnation has the results of all its requests before this serial number.
    before: u64,
}

impl ReplyTo {
    fn own(number: u64, store: &Store) -> Self {
        Self { incarnation: store.id(), number, before: 0 }
    }

    const fn id(self) -> (ReplicaId, u64) {
        (self.incarnation, self.number)
    }
}

/// The limits of requests and their results, in bytes. The last one may exceed them.
struct Limits {
    /// The open requests of one site.
    open: usize,
    /// The results that another site has not confirmed. Its further requests wait.
    unconfirmed: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { open: 256 << 20, unconfirmed: 16 << 20 }
    }
}

/// The requests of this site, and those that it has received as a home.
#[derive(Default)]
pub(crate) struct Homes {
    pub(crate) readiness: Readiness,
    pub(crate) requests: Requests,
    pub(crate) orphans: Orphans,
    pub(crate) executor: Executor,
    pub(crate) blocked: Blocked,
    pub(crate) escrow: Escrow,
    inboxes: BTreeMap<NodeName, Inbox>,
    positions: Positions,
    limits: Limits,
    /// The homes by which requests and blocked clients are sorted.
    sorted_by: BTreeMap<Vec<u8>, Home>,
    /// True if this site is about to stop, and executes nothing more for others.
    is_closed: bool,
}

impl Homes {
    /// Creates the state of a site that has just read its data directory. `is_new` is true if that was empty.
    pub(crate) fn new(is_new: bool, store: &mut Store, replica: &Replica) -> Self {
        Self { readiness: Readiness::new(is_new, store, replica), ..Self::default() }
    }

    /// Opens a request, or returns the name of its home if that cannot be reached.
    pub(crate) fn ask(
        &mut self,
        task: Task,
        store: &mut Store,
        replica: &Replica,
        peers: &Peers,
        now: Now,
    ) -> Result<u64, String> {
        let home = home_of(&task, store, replica).unwrap_or_default();
        if !peers.is_reachable(home, store) {
            return Err(home.to_owned());
        }
        Ok(self.requests.open(task, store, replica, now))
    }

    /// Returns the reply to a command that can block, or else the number of its request.
    pub(crate) fn wait(
        &mut self,
        task: Task,
        store: &mut Store,
        replica: &Replica,
        peers: &Peers,
        now: Now,
    ) -> Result<Vec<u8>, u64> {
        let decides = self.readiness.decides(store, replica);
        let is_home = task.commands.is_empty() || !is_elsewhere(&task, store, replica);
        let runs_here = is_home && (decides || task.waits_everywhere()) && !replica.is_loading();
        if runs_here {
            let reply = self.executor.run(&task, &self.readiness, store, replica, peers, &mut Vec::new());
            if !is_null(&reply) {
                return Ok(reply);
            }
            if decides && let Some(refusal) = escrow::refuse_at_once(&task, store, peers) {
                return Ok(error(&refusal));
            }
        }
        if !self.has_room_for(&task) {
            return Ok(error(Task::NO_ROOM));
        }
        let number = self.requests.open(task.clone(), store, replica, now);
        if runs_here {
            self.blocked.add(ReplyTo::own(number, store), task, &mut self.escrow, store);
        }
        Err(number)
    }

    pub(crate) fn withdraw(&mut self, number: u64, reason: Withdrawal, store: &mut Store, replica: &Replica) {
        self.requests.withdraw(number, reason, &mut self.blocked, store, replica);
    }

    pub(crate) fn recall(&mut self, store: &mut Store, replica: &Replica) {
        self.requests.recall(&mut self.blocked, store, replica);
    }

    /// Sends the requests that a home has to receive now.
    pub(crate) fn send_requests(&mut self, home: NodeName, cx: &mut Cx<'_>) {
        self.follow_moves(cx);
        self.requests.send(home, cx);
    }

    /// Ends the own requests that this site can decide by now, or whose home is silent.
    pub(crate) fn tick(&mut self, peers: &Peers, cx: &mut Cx<'_>) {
        if self.requests.is_empty() {
            return;
        }
        if self.decides(cx) && !cx.replica.is_loading() {
            cx.store.set_time(cx.now.wall);
            self.decide_own(peers, cx);
        }
        self.requests.time_out(&mut self.blocked, peers, cx);
    }

    /// Forgets what a site has asked over a link that has ended. It asks again, and so does this one.
    pub(crate) fn unlink(&mut self, name: NodeName, store: &mut Store) {
        self.forget_received(name, store);
        self.requests.unlink(name);
        self.readiness.unlink(name, store);
    }

    pub(crate) fn has_room_for(&self, task: &Task) -> bool {
        self.requests.bytes() < self.limits.open && task.size() <= MAX_REQUEST
    }

    /// Sorts all requests and blocked clients anew if a home has moved. A home that was away for a moment has forgotten them.
    fn follow_moves(&mut self, cx: &mut Cx<'_>) {
        if self.sorted_by != *cx.store.homes.all() {
            self.sorted_by = cx.store.homes.all().clone();
            // The sites of these clients ask the new home.
            self.blocked.remove_if(cx.store, |client, store| is_elsewhere(&client.task, store, cx.replica));
            self.requests.reschedule(cx.store, cx.replica);
        }
    }

    /// Executes the requests of this site's own clients, if it is the home by now.
    fn decide_own(&mut self, peers: &Peers, cx: &mut Cx<'_>) {
        loop {
            // The request before can have moved the home.
            self.follow_moves(cx);
            let Some((number, task)) = self.requests.next_own(cx.store) else { return };
            let to = ReplyTo::own(number, cx.store);
            match task {
                None => self.reply(to, Vec::new(), cx),
                Some(_) if self.blocked.has(to.id()) => {}
                Some(mut task) => {
                    watch::check_expiry(&mut task, cx.store);
                    self.run_or_block(to, task, peers, cx);
                }
            }
        }
    }
}
