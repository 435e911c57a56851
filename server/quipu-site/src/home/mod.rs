//! Homes: commands that need a single decision run at one site, and the other sites send it requests.
//!
//! - **A request carries a serial number and the version of the asking site.** Serial numbers count per incarnation.
//!   The home executes the request once it has that version, so a client reads its own writes.
//! - **The result is part of the home's frames.** It causally follows all that the home knew, and survives failures.
//! - **The asking site resends a request** on a new link, and to the new home after a move. If the client has
//!   disconnected, it sends only a cancellation. The home then returns a known result, or never runs the request.
//! - **A home deduplicates requests by serial number.** Later requests acknowledge results, which sites then forget.
//! - **A pop or a sale that needs no home after a change of mode is cancelled there,** before it runs at its own site.
//! - **The requests of one site run in order,** so a connection can pipeline them.
//! - **A site that stops withdraws its blocked requests,** and awaits their results. Popped elements still arrive.
//! - **Only a change of a link, a move, `SWAPDB` and a stop iterate over all requests or blocked clients.** Idle
//!   blocked clients therefore cost nothing, except the buyers of a stock.
//!
//! An elected home is one more home, named [`ELECTED`]. Its leader has a second [`Homes`], for the draft.
//! There, `cx.store` is the draft, and `cx.source` is the leader's own store.
//!
//! A task without commands is a *cancellation*. A *preview* is the reply that the asking site's own store gives to a
//! read; a result omits a reply that equals it. In an *escrow round*, a site asks all linked sites for units of a
//! bounded counter. A *ticket* is a blocked client's position in the order of arrival.
//!
//! [`Homes`] connects these parts:
//!
//! - `routing.rs`: where a command runs. `readiness/`: whether this site may decide, and moves of homes.
//! - `requests.rs`: this site's requests. `orphans.rs`: those of earlier runs. `inbox.rs`: those of other sites.
//! - `executor.rs`: runs a task. `watch.rs`: compares watched keys. `scripts.rs`: scripts by hash.
//! - `previews.rs`: keeps the replies of reads out of the results. `script_reads.rs`: reads for tracking clients.
//! - `blocked.rs`: clients that wait for an element. `escrow.rs`: units of bounded counters. `channels.rs`: Pub/Sub.

mod blocked;
pub(crate) mod channels;
pub(crate) mod escrow;
pub(crate) mod executor;
mod inbox;
mod orphans;
pub(crate) mod previews;
pub(crate) mod readiness;
pub(crate) mod requests;
pub(crate) mod routing;
pub(crate) mod script_reads;
mod scripts;
#[cfg(test)]
mod tests;
pub(crate) mod watch;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Store, Version};

use crate::protocol::{Now, Task, WalOffset};
use crate::replica::{Cx, Replica};
use crate::replication::{Peer, Peers};
use blocked::{Blocked, BlockedClient};
use escrow::Escrow;
use executor::{Executor, TaskScope, error, is_null, load_watched};
use inbox::{Inbox, ReceivedRequest};
use orphans::Orphans;
use previews::PreviewDigests;
use readiness::Readiness;
use requests::Requests;
use routing::{home_of, is_elsewhere};

use watch::{Positions, versioned_keys};

/// Maximum size of one request, in bytes.
const MAX_REQUEST: usize = 1000 << 20;

/// The time for which one step runs requests. Further requests wait, so that links and clients are served.
const MAX_TURN: Duration = Duration::from_millis(100);

/// The request to which a reply belongs.
#[derive(Clone, Copy)]
struct ReplyTo {
    incarnation: ReplicaId,
    /// The number of the request: the serial number, if the incarnation is another site's.
    number: u64,
    /// For a request of another site: that site has received the results of all its requests below this serial
    /// number.
    before: u64,
}

impl ReplyTo {
    fn own(number: u64, store: &Store) -> Self {
        Self {
            incarnation: store.id(),
            number,
            before: 0,
        }
    }

    const fn id(self) -> (ReplicaId, u64) {
        (self.incarnation, self.number)
    }

    /// Returns true if this site must not run the request: it has another home, or it needs none and belongs to the
    /// site of its client.
    fn is_misrouted(self, task: &Task, store: &Store, replica: &Replica) -> bool {
        is_elsewhere(task, store, replica)
            || self.incarnation != store.id() && home_of(task, store, replica).is_none()
    }
}

/// The flow-control limits of requests and their results, in bytes. The last request or result admitted may exceed
/// them.
struct Limits {
    /// The open requests of one site.
    open: usize,
    /// The results that another site has not confirmed. Its further requests wait.
    unconfirmed: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            open: 256 << 20,
            unconfirmed: 16 << 20,
        }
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
    /// The sites for which there are new results.
    sites_with_results: BTreeSet<NodeName>,
    /// Recent WAL positions, from which the check of a watched key can begin its search.
    positions: Positions,
    limits: Limits,
    /// The store's incarnation and the revision of its map from key prefixes to homes, when requests and blocked
    /// clients were last assigned to homes.
    assigned_revision: Option<(ReplicaId, u64)>,
    /// True if this site is about to stop, and runs no further requests of other sites.
    is_closed: bool,
}

impl Homes {
    /// Creates the state of a site that has just read its data directory. `is_new` is true if that was empty.
    pub(crate) fn new(is_new: bool, store: &mut Store, replica: &Replica) -> Self {
        Self {
            readiness: Readiness::new(is_new, store, replica),
            ..Self::default()
        }
    }

    /// Creates the state for a new leader's draft. A draft has all earlier decisions, so it is ready at once.
    pub(crate) fn for_draft() -> Self {
        Self {
            readiness: Readiness::ready(),
            ..Self::default()
        }
    }

    /// Runs a blocking command of this site's client, and returns its reply. If the command must block or belongs to
    /// another home, opens a request and returns its number as `Err`. Without room for a request, the reply is an
    /// error.
    pub(crate) fn run_or_block_own(
        &mut self,
        task: Task,
        scope: TaskScope<'_>,
        now: Now,
    ) -> Result<Vec<u8>, u64> {
        let TaskScope {
            store,
            replica,
            peers,
            out,
            ..
        } = scope;

        let can_decide = self.readiness.can_decide(store, replica);
        let is_home = task.commands.is_empty() || !is_elsewhere(&task, store, replica);
        let is_strong_sale = task.units().is_some() && home_of(&task, store, replica).is_some();
        let is_local = task.blocks_locally() && !is_strong_sale;
        let runs_here = is_home && (can_decide || is_local) && !replica.is_loading();
        if runs_here {
            let reply = self.executor.run(
                &task,
                &self.readiness,
                TaskScope {
                    store,
                    source: None,
                    replica,
                    peers,
                    out,
                },
            );
            if !is_null(&reply) {
                return Ok(reply);
            }
            if can_decide && let Some(rejection) = escrow::refuse_at_once(&task, store, peers) {
                return Ok(error(&rejection.to_string()));
            }
        }

        if !self.has_room_for(&task) {
            return Ok(error(Task::NO_ROOM));
        }
        let number = self
            .requests
            .open(Arc::new(task.clone()), store, replica, now);
        if runs_here {
            self.blocked
                .add(ReplyTo::own(number, store), task, &mut self.escrow, store);
        }
        Err(number)
    }

    /// Sends the due requests to a home, after reassigning all requests if a home has moved.
    pub(crate) fn send_requests(&mut self, home: NodeName, cx: &mut Cx<'_>) {
        self.follow_moves(cx);
        self.requests.send(home, cx);
    }

    /// Runs a held request on this site's store, and ends it. Returns the size of its reply.
    pub(crate) fn answer_held(
        &mut self,
        number: u64,
        task: &Task,
        peers: &Peers,
        cx: &mut Cx<'_>,
    ) -> usize {
        let reply = self.run(task, peers, cx);
        let bytes = reply.len();
        self.requests.end_held(number, reply, &mut self.blocked, cx);
        bytes
    }

    /// Runs this site's open requests whose home is now this site, and times out those whose home does not answer.
    pub(crate) fn tick(&mut self, peers: &Peers, cx: &mut Cx<'_>) {
        if self.requests.is_empty() {
            return;
        }

        if self.can_decide(cx) && !cx.replica.is_loading() {
            cx.store.set_time(cx.now.wall.0);
            self.run_own_requests(peers, cx);
        }
        self.requests.time_out(&mut self.blocked, peers, cx);
    }

    /// Forgets the requests received over a link that has ended. Both sites resend their requests on the next link.
    pub(crate) fn unlink(&mut self, name: NodeName, store: &mut Store) {
        self.forget_received(name, store);
        self.inboxes.entry(name).and_modify(Inbox::unlink);
        self.requests.unlink(name);
        self.readiness.unlink(name, store);
    }

    pub(crate) fn has_room_for(&self, task: &Task) -> bool {
        self.requests.bytes() < self.limits.open && task.size() <= MAX_REQUEST
    }

    /// Reassigns requests and blocked clients to their homes after a move. This is needed even if the home has moved
    /// back, because it dropped them meanwhile.
    fn follow_moves(&mut self, cx: &mut Cx<'_>) {
        let revision = Some((cx.store.id(), cx.store.homes.revision()));
        if self.assigned_revision != revision {
            self.assigned_revision = revision;
            // The sites of these clients ask the new home.
            self.blocked.remove_if(cx.store, |client, store| {
                client.to.is_misrouted(&client.task, store, cx.replica)
            });
            self.requests.reschedule(&mut self.blocked, cx);
        }
    }

    /// Runs the open requests of this site's clients whose home is this site by now.
    fn run_own_requests(&mut self, peers: &Peers, cx: &mut Cx<'_>) {
        loop {
            // The previous request may have moved the home.
            self.follow_moves(cx);
            let Some((number, task)) = self.requests.next_own(cx.store) else {
                return;
            };
            let to = ReplyTo::own(number, cx.store);
            match task {
                None => self.reply(to, Vec::new(), cx),
                Some(_) if self.blocked.has(to.id()) => {}
                Some(mut task) => {
                    watch::finish_version_check(&mut task, cx.store);
                    self.run_or_block(to, task, &Vec::new(), peers, cx);
                }
            }
        }
    }

    /// Queues a peer's requests. They need `version`, and the peer has the results of all requests numbered below
    /// `before`. A new incarnation's first message discards the previous incarnation's requests.
    pub(crate) fn receive(
        &mut self,
        incarnation: ReplicaId,
        before: u64,
        version: Version,
        requests: Vec<(u64, Cow<'_, Task>)>,
        peers: &Peers,
        store: &mut Store,
    ) {
        let name = incarnation.node;
        let inbox = self.inboxes.entry(name).or_default();
        if inbox.set_incarnation(incarnation) {
            self.forget_received(name, store);
        }

        let version = Arc::new(version);
        let known = peers
            .get_linked(name)
            .map_or(WalOffset::MAX, Peer::confirmed_offset);
        let inbox = self.inboxes.entry(name).or_default();
        for (number, task) in requests {
            let to = ReplyTo {
                incarnation,
                number,
                before,
            };
            // The peer enforces the same limit. It resends the requests that are dropped here.
            if inbox.bytes() < self.limits.open || task.commands.is_empty() {
                inbox.add(ReceivedRequest {
                    version: Arc::clone(&version),
                    known,
                    to,
                    task: task.into_owned(),
                    previews: Vec::new(),
                });
            }
        }
    }

    /// Receives the digests of a peer's previews, by the serial numbers of its requests.
    pub(crate) fn receive_previews(
        &mut self,
        name: NodeName,
        previews: Vec<(u64, PreviewDigests)>,
    ) {
        let inbox = self.inboxes.entry(name).or_default();
        for (serial, digests) in previews {
            inbox.add_previews(serial, digests);
        }
    }

    pub(crate) fn record_heartbeat(&mut self, name: NodeName, now: Now) {
        self.inboxes
            .entry(name)
            .or_default()
            .record_heartbeat(now.monotonic);
    }

    /// Receives a script that a peer's requests call by its hash, or its removal.
    pub(crate) fn receive_script(&mut self, name: NodeName, hash: &[u8], text: Option<&[u8]>) {
        // The peer applies the same size limit before it sends a script, so there is room.
        self.inboxes
            .entry(name)
            .or_default()
            .scripts
            .set(hash, text);
    }

    /// Returns true if received requests have not run yet.
    pub(crate) fn has_requests(&self) -> bool {
        self.inboxes.values().any(Inbox::has_requests)
    }

    /// Takes a site for which there are new results.
    pub(crate) fn take_site_with_results(&mut self) -> Option<NodeName> {
        self.sites_with_results.pop_first()
    }

    /// Ends this site's requests that have a result, serves blocked clients, runs received requests, and advances the
    /// escrow rounds of bounded counters. Received requests can remain: see `serve_inboxes`.
    pub(crate) fn serve(&mut self, peers: &Peers, cx: &mut Cx<'_>) {
        self.requests.take_results(&mut self.blocked, cx);
        self.orphans.put_back_results(peers, cx);
        self.positions.record(cx.wal.end(), cx.now);
        self.follow_moves(cx);

        let has_work =
            cx.store.watches.has_ready() || self.blocked.is_stalled() || self.has_requests();
        if has_work && !cx.replica.is_loading() {
            cx.store.set_time(cx.now.wall.0);
            if cx.source.is_none() {
                // Other sites attribute the changes before a result to its request.
                self.commit_results(cx);
                cx.commit();
            }
            // Blocked clients come before new requests.
            self.serve_blocked(peers, cx);
            self.serve_inboxes(peers, cx);
        }
        self.advance_escrow_rounds(peers, cx);
    }

    /// Serves the blocked clients for whom there are elements now, and commits the results.
    pub(crate) fn serve_blocked(&mut self, peers: &Peers, cx: &mut Cx<'_>) {
        self.serve_ready_keys(peers, cx);
        self.commit_results(cx);
    }

    /// For each bounded counter whose round is over, refuses the buyers for whom there are too few units, and begins
    /// the next round for the others. Commits the refusals as results.
    pub(crate) fn advance_escrow_rounds(&mut self, peers: &Peers, cx: &mut Cx<'_>) {
        for stock in self.escrow.stocks() {
            self.follow_moves(cx);
            let buyers = self.blocked.buyers(&stock);
            if buyers.all.is_empty() {
                self.escrow.expire(&stock, cx.now.monotonic);
            } else if self.can_decide(cx) && !cx.replica.is_loading() {
                // A site that has not caught up with the linked sites may not even know all members.
                let verdict = match &cx.source {
                    Some(source) => escrow::check_elected(&stock, &buyers, peers, cx.store, source),
                    None => self.escrow.advance_round(&stock, &buyers, peers, cx),
                };
                for (ticket, rejection) in verdict.refused {
                    if let Some(buyer) = self.blocked.take(ticket, cx.store) {
                        self.refuse_buyer(&buyer, &rejection, peers, cx);
                    }
                }
                if verdict.can_sell {
                    cx.store.watches.mark_ready(&stock);
                }
            }
        }
        self.commit_results(cx);
    }

    /// Replies to a buyer for whom there are too few units. Its command runs once more, because the round has brought
    /// the sales of the other sites, and one of them may have the buyer's id.
    fn refuse_buyer(
        &mut self,
        buyer: &BlockedClient,
        rejection: &str,
        peers: &Peers,
        cx: &mut Cx<'_>,
    ) {
        let mut reply = self.run_for(buyer.to, &buyer.task, peers, cx);
        if is_null(&reply) {
            reply = error(rejection);
        }
        self.reply(buyer.to, reply, cx);
    }

    /// Stops running the requests of other sites, except cancellations, because this site is about to stop.
    pub(crate) const fn close(&mut self) {
        self.is_closed = true;
    }

    const fn can_decide(&self, cx: &Cx<'_>) -> bool {
        self.readiness.can_decide(cx.store, cx.replica)
    }

    /// Forgets the requests and the blocked clients of a site.
    fn forget_received(&mut self, name: NodeName, store: &mut Store) {
        self.blocked
            .remove_if(store, |client, _| client.to.incarnation.node == name);
        self.inboxes.entry(name).and_modify(Inbox::clear);
    }

    /// Executes a task and replies, unless its client has to wait for an element.
    fn run_or_block(
        &mut self,
        to: ReplyTo,
        task: Task,
        previews: &PreviewDigests,
        peers: &Peers,
        cx: &mut Cx<'_>,
    ) {
        let reply = self.run_for(to, &task, peers, cx);
        if task.blocking_command().is_some() && is_null(&reply) {
            self.blocked.add(to, task, &mut self.escrow, cx.store);
        } else {
            self.reply(to, previews::abbreviate(&task, previews, reply), cx);
        }
    }

    /// Replies to a request. For another site's client, the reply becomes a change, committed later.
    fn reply(&mut self, to: ReplyTo, reply: Vec<u8>, cx: &mut Cx<'_>) {
        let ReplyTo {
            incarnation,
            number,
            before,
        } = to;
        if incarnation == cx.store.id() {
            return self.requests.end_own(number, reply, &mut self.blocked, cx);
        }

        cx.store.answer(incarnation, number, before, &reply);
        self.inboxes
            .entry(incarnation.node)
            .or_default()
            .count_result(&reply);
        self.sites_with_results.insert(incarnation.node);
    }

    /// Runs a task, and returns its encoded reply. Its keyspace events also go to the site of its client.
    fn run_for(&self, to: ReplyTo, task: &Task, peers: &Peers, cx: &mut Cx<'_>) -> Vec<u8> {
        let site = to.incarnation.node;
        let client = (site != cx.name()).then_some(site);
        cx.store.events.set_client(client);
        let reply = self.run(task, peers, cx);
        cx.store.events.set_client(None);
        reply
    }

    fn run(&self, task: &Task, peers: &Peers, cx: &mut Cx<'_>) -> Vec<u8> {
        let Cx {
            store,
            source,
            replica,
            out,
            ..
        } = cx;
        let source = source.as_deref_mut();
        self.executor.run(
            task,
            &self.readiness,
            TaskScope {
                store,
                source,
                replica,
                peers,
                out,
            },
        )
    }

    /// Commits new results to the WAL, if there are any. They are held back from peers until they are durable.
    fn commit_results(&mut self, cx: &mut Cx<'_>) {
        if self.inboxes.values().any(Inbox::has_uncommitted) {
            cx.commit();
            cx.hold_back_results();
            for inbox in self.inboxes.values_mut() {
                inbox.on_commit(cx.wal.end());
            }
        }
    }

    /// Executes the received requests whose version this site has, if it may decide, and commits the results.
    /// *Congested* sites, which have too many unconfirmed results, wait. Once `MAX_TURN` has passed, each remaining
    /// site gets at most one request run.
    fn serve_inboxes(&mut self, peers: &Peers, cx: &mut Cx<'_>) {
        let end = self.executor.clock().map(|now| now + MAX_TURN);
        for name in self.inboxes.keys().copied().collect::<Vec<_>>() {
            while self.can_decide(cx)
                && !self.is_congested(name, peers, cx)
                && let Some(request) = self
                    .inboxes
                    .get_mut(&name)
                    .and_then(|inbox| inbox.pop(cx.store, cx.now.monotonic))
            {
                self.serve_request(request, peers, cx);
                // The request can have added elements.
                self.serve_ready_keys(peers, cx);
                if self.executor.clock() > end {
                    break;
                }
            }
        }
        self.commit_results(cx);
    }

    /// Executes a received request, unless it has a result already, belongs to another home, or is out of order.
    fn serve_request(&mut self, request: ReceivedRequest, peers: &Peers, cx: &mut Cx<'_>) {
        let ReceivedRequest {
            version,
            known,
            to,
            mut task,
            previews,
        } = request;
        let is_for_us = if task.commands.is_empty() {
            // After a move, the new home may have run the cancelled task, so only the new home can confirm that it
            // never ran.
            let has_key = cx.source.is_some() || peers.get(to.incarnation.node).is_some();
            !(has_key && is_elsewhere(&task, cx.store, cx.replica))
        } else {
            !self.is_closed
                && !to.is_misrouted(&task, cx.store, cx.replica)
                && !self.blocked.has(to.id())
        };

        if cx.store.answers.is_answered(to.incarnation, to.number) {
            return;
        }
        let inbox = self.inboxes.entry(to.incarnation.node).or_default();
        if !is_for_us || inbox.would_overtake(to, cx.store) {
            return inbox.skip(to.number, &task);
        }

        inbox.scripts.load_into_cache(&task, cx.store);
        self.blocked.remove(to.id(), cx.store);
        if versioned_keys(&task).next().is_some() {
            // The comparison reads the latest changes from the WAL.
            self.commit_results(cx);
            cx.commit();
            load_watched(&task, cx.store, cx.source.as_deref_mut());
            self.positions
                .resolve_version_checks(&mut task, &version, known, cx);
        }
        self.run_or_block(to, task, &previews, peers, cx);
    }

    /// Serves the blocked clients for whom there are elements now. The caller commits the results.
    fn serve_ready_keys(&mut self, peers: &Peers, cx: &mut Cx<'_>) {
        if self.can_decide(cx) {
            self.blocked.resume(cx.store);
        }
        while cx.store.watches.has_ready() && !cx.replica.is_loading() {
            if cx.store.watches.take_swapped() {
                self.blocked.follow_databases(&mut self.escrow, cx.store);
            }
            for name in cx.store.watches.take_ready() {
                self.serve_key(&name, peers, cx);
            }
        }
    }

    /// Serves the clients that are blocked on a key in order of arrival, for as long as the key has what they wait for.
    fn serve_key(&mut self, name: &[u8], peers: &Peers, cx: &mut Cx<'_>) {
        let mut oldest_tickets = self.blocked.oldest_tickets(name);
        while let Some((ticket, wanted)) = oldest_tickets.pop_first() {
            #[cfg(test)]
            crate::testing::count_work();
            if !wanted.is_satisfied(cx.store, name) {
                continue;
            }

            // `XREAD` decides nothing, unless its key has a home.
            let is_local_read = |task: &Task| {
                task.blocking_command()
                    .is_some_and(|command| !command.writes)
                    && home_of(task, cx.store, cx.replica).is_none()
            };
            if !self.can_decide(cx) && !self.blocked.task(ticket).is_some_and(is_local_read) {
                self.blocked.stall(name);
                continue;
            }

            if let Some(client) = self.blocked.take(ticket, cx.store) {
                self.serve_client(client, peers, cx);
            }
            if let Some(next) = self.blocked.oldest_ticket(name, &wanted) {
                oldest_tickets.insert((next, wanted));
            }
        }
    }

    /// Runs the command of a client that was blocked, and replies. Drops the client if the home has moved, or another
    /// site's request can no longer run here. Requeues the request if its site is congested.
    fn serve_client(&mut self, client: BlockedClient, peers: &Peers, cx: &mut Cx<'_>) {
        let BlockedClient { to, task, .. } = client;
        let is_remote = to.incarnation != cx.store.id();
        if to.is_misrouted(&task, cx.store, cx.replica)
            || is_remote
                && (self.is_closed || cx.store.answers.is_answered(to.incarnation, to.number))
        {
            return;
        }

        if is_remote && self.is_congested(to.incarnation.node, peers, cx) {
            // The task is a received request again, and runs once its site is no longer congested.
            let request = ReceivedRequest {
                version: Arc::default(),
                known: WalOffset::ZERO,
                to,
                task,
                previews: Vec::new(),
            };
            return self
                .inboxes
                .entry(to.incarnation.node)
                .or_default()
                .add(request);
        }

        let reply = self.run_for(to, &task, peers, cx);
        self.reply(to, reply, cx);
    }

    /// Returns true if a site's unconfirmed results have reached their limit, so that its requests must wait.
    fn is_congested(&mut self, name: NodeName, peers: &Peers, cx: &Cx<'_>) -> bool {
        // The results in a draft's earlier frames count towards its leader's limit on unapplied entries.
        let known = if cx.source.is_some() {
            WalOffset::MAX
        } else {
            peers
                .get(name)
                .map_or(WalOffset::ZERO, Peer::confirmed_offset)
        };
        self.inboxes
            .get_mut(&name)
            .is_some_and(|inbox| inbox.unconfirmed(known) >= self.limits.unconfirmed)
    }
}
