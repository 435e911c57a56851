//! The methods of [`Site`] for commands that run at a *home*, the one site that serializes a key's
//! decisions, such as locks and pops. They delegate to `home/` and `election/`. The caller is the *runtime*: the
//! server, or the simulator.
//!
//! A client's command takes these steps:
//!
//! 1. The runtime asks for its [`Placement`]. If it [can run here](Site::can_run_here), the runtime runs it, as in
//!    `commands.rs`.
//! 2. Otherwise the runtime wraps it in a [`Task`], and submits that as a *request*. The site
//!    returns a request number, and sends the request when the link is writable.
//! 3. A later [`Site::step`] emits an [`Effect::Answer`] with that number and the reply.
//!
//! A blocking command starts with [`Site::run_or_block`] instead. A *stored name* is a key together with its database.
//! A *relay* is a follower that forwards requests to an elected leader which this site cannot reach.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_crdt::NodeName;
use quipu_store::{CommandSpec, Database, ELECTED, ErrorReply, HomeMap, Mode, Output, Term};

use super::{HomeUnreachable, Site};
use crate::election::ElectionStatus;
use crate::election::reads::only_reads;
use crate::home::channels::{self, TopicHomes};
use crate::home::executor::{self, Guard, TaskScope};
use crate::home::readiness::{HomeState, Readiness, Sources};
use crate::home::requests::Withdrawal;
use crate::home::routing::{self, CommandCall, Placement, WrongHome};
use crate::home::script_reads::{self, UndeclaredRead};
use crate::home::{Homes, watch};
use crate::protocol::{Effect, Now, Task, TopicKind};
use crate::replica::{Cx, Rejection, members};
use crate::replication::Audience;
use crate::wal::Wal;

/// Routing: where a command runs.
impl Site {
    /// Returns the reason to refuse a command now: the site is loading, or `grows` is true and the site is out of
    /// memory. `grows` is true for a command that can allocate, as with Redis's flag `denyoom`.
    #[inline]
    pub fn rejection(&self, grows: bool) -> Option<Rejection> {
        self.replica.rejection(grows)
    }

    /// Returns true if some commands may need a request: another site is a home, or this site cannot run
    /// decisions yet. If it returns false, the runtime can run every command here without routing it.
    #[inline]
    pub const fn may_forward(&self) -> bool {
        self.homes.readiness.may_forward(&self.store, &self.replica)
    }

    /// The fast path of routing. Returns true for a single-key command that is not a decision, and whose key is not
    /// in the mode `strong`. If it returns false, the command may still be local: ask [`Site::placement`].
    #[inline]
    pub fn is_certainly_local(
        &self,
        database: usize,
        command: &CommandSpec,
        arguments: &[&[u8]],
    ) -> bool {
        if !command.is_store() {
            return false;
        }
        let Some(key) = command.only_key(arguments) else {
            return false;
        };
        if self.store.homes.mode_of(key) == Mode::Strong {
            return false;
        }

        let is_decision = command.may_need_home(arguments.len())
            && self
                .store
                .database(database)
                .is_ok_and(|database| command.needs_home(&self.store, database, arguments));
        !is_decision
    }

    /// Returns true if a call is a decision, such as a pop. The key's mode is not considered: see
    /// [`Site::placement`]. `args` do not include the command's name.
    #[inline]
    pub fn needs_home(&self, database: Database, command: &CommandSpec, args: &[&[u8]]) -> bool {
        command.needs_home(&self.store, database, args)
    }

    /// Returns where a command must run. `arguments` do not include its name. With `reads_here`, as after `READONLY`,
    /// ordinary reads stay at this site even if their keys are in the mode `strong`.
    pub fn placement(
        &self,
        database: Database,
        command: &CommandSpec,
        arguments: &[&[u8]],
        reads_here: bool,
    ) -> Placement {
        routing::placement(
            &self.store,
            CommandCall {
                database,
                command,
                arguments,
            },
            reads_here,
        )
    }

    /// Returns the key's home if the key's mode is `from` or stronger, and otherwise [`Placement::Everywhere`].
    ///
    /// Pass [`Mode::Decisions`] for a decision, and [`Mode::Strong`] for any other command.
    pub fn placement_of_key(&self, key: &[u8], from: Mode) -> Placement {
        routing::placement_of_key(&self.store, key, from)
    }

    /// Returns true if commands with this placement can run now without a request: they need no home, or this site is
    /// their fixed home and has caught up.
    pub fn can_run_here(&self, placement: &Placement) -> bool {
        self.homes
            .readiness
            .can_run_here(placement, &self.store, &self.replica)
    }

    /// Checks that a script or a transaction that runs here may call a command. Ordinary reads always pass.
    ///
    /// # Errors
    /// [`WrongHome`] if the command needs another home or several homes, or this home cannot run it yet.
    pub fn check_home(
        &self,
        database: Database,
        command: &CommandSpec,
        arguments: &[&[u8]],
    ) -> Result<(), WrongHome> {
        self.homes.readiness.check_home(
            CommandCall {
                database,
                command,
                arguments,
            },
            &self.store,
            &self.replica,
        )
    }

    /// Returns the name of the site that is the home of a key, or [`ELECTED`] for the elected home. Returns `None` if
    /// no prefix matches the key, and an empty string if an operator has configured the key to have no home.
    pub fn home_of(&self, name: &[u8]) -> Option<&str> {
        let (_, home) = self.store.homes.home_of(name)?;
        Some(&home.site)
    }

    /// Returns the homes and the consistency modes of all prefixes.
    #[inline]
    pub const fn home_map(&self) -> &HomeMap {
        &self.store.homes
    }
}

/// Requests: tasks that this site submits to a home.
impl Site {
    /// Returns false if the task is too large, or the open requests have reached their memory limit. The runtime must
    /// then refuse the task with [`Task::NO_ROOM`].
    pub(crate) fn has_room_for(&self, task: &Task) -> bool {
        self.homes.has_room_for(task)
    }

    /// Queues a task for its home, and returns the number of the request. A later [`Effect::Answer`] has the outcome.
    /// It runs after `previous`, the last request of its connection.
    ///
    /// # Errors
    /// [`HomeUnreachable`] if the home has no link or has timed out, or the task's key has no home. The commands do
    /// not run then.
    pub(crate) fn submit_request(
        &mut self,
        task: impl Into<Arc<Task>>,
        previous: Option<u64>,
        now: Now,
    ) -> Result<u64, HomeUnreachable> {
        let task = task.into();
        let home = routing::home_of(&task, &self.store, &self.replica).unwrap_or_default();
        if !self.is_reachable(home) {
            return Err(HomeUnreachable {
                home: home.to_owned(),
            });
        }

        let requests = &mut self.homes.requests;
        if home == ELECTED
            && only_reads(&task)
            && requests.may_hold_after(previous)
            && self.election.has_read_rounds()
        {
            return Ok(requests.hold(task, previous, &mut self.store, now));
        }

        // A held read must not see the writes that follow it.
        if let Some(previous) = previous {
            requests.release(previous, &self.store, &self.replica);
        }
        Ok(requests.open(task, &mut self.store, &self.replica, now))
    }

    /// Cancels a request whose client has disconnected. No [`Effect::Answer`] follows. If the home has already popped
    /// elements for it, the site puts them back when the result arrives.
    pub fn cancel_request(&mut self, number: u64) {
        let Homes {
            requests, blocked, ..
        } = &mut self.homes;
        requests.withdraw(
            number,
            Withdrawal::Cancelled,
            blocked,
            &mut self.store,
            &self.replica,
        );
    }

    /// Undoes the pops of a task whose `reply` did not reach its client. List elements return to their positions, and
    /// units return to their bounded counter. Returns false if there is nothing to put back.
    ///
    /// An element that was moved to another list stays there, because programs look there for unfinished work.
    /// A transaction of several commands is not undone, nor is a sale with an idempotency id, which its client retries.
    pub fn put_back(&mut self, task: &Task, reply: &[u8]) -> bool {
        executor::put_back(task, reply, &mut self.store)
    }

    /// Returns the site to which an open request is sent: its fixed home, the leader, or a relay. To send it without
    /// delay, the host steps [`Input::Writable`](crate::Input::Writable) for that site.
    ///
    /// Returns `None` if the request has ended or is held, or the elected home has no reachable leader.
    pub(crate) fn next_hop_of_request(&self, number: u64) -> Option<NodeName> {
        self.homes
            .requests
            .home_of(number)
            .filter(|_| !self.homes.requests.is_held(number))
            .and_then(|home| self.next_hop(home))
    }

    /// Returns true if a request is open, and its home is the elected one.
    pub fn awaits_elected_home(&self, number: u64) -> bool {
        self.homes
            .requests
            .home_of(number)
            .is_some_and(|home| home.as_str() == ELECTED)
    }

    /// Takes the next site for which urgent data is waiting: results of its requests, or traffic of the elected home.
    /// The host steps [`Input::Writable`](crate::Input::Writable) for that site, and repeats until this returns `None`.
    pub(crate) fn take_link_to_wake(&mut self) -> Option<NodeName> {
        self.homes
            .take_site_with_results()
            .or_else(|| self.election.take_link_to_wake())
            .or_else(|| self.peers.take_link_to_wake())
    }

    /// Returns the entry of [`Task::watched`] for the key with this stored name: a digest of a small value, or a
    /// marker that makes the home compare versions instead.
    pub fn watch_digest(&mut self, name: &[u8]) -> [u8; 20] {
        watch::digest(name, &mut self.store)
    }

    /// Returns the reads that a task's scripts made on keys outside their `KEYS`, for `CLIENT TRACKING`. Repeats each
    /// read here, to find out whether it is already stale.
    ///
    /// The task must have [asked](Task::ask_for_reads) the home to list them in `result`. Returns `None` if the list
    /// is missing, because there were too many reads, or is invalid.
    pub fn undeclared_reads(&mut self, task: &Task, result: &[u8]) -> Option<Vec<UndeclaredRead>> {
        script_reads::undeclared_reads(task, result, &mut self.store)
    }

    /// Returns the first site on the route to a home: the home itself, or the leader or a relay for the elected home.
    fn next_hop(&self, home: NodeName) -> Option<NodeName> {
        if home.as_str() == ELECTED {
            self.election.next_hop()
        } else {
            Some(home)
        }
    }
}

/// Blocking commands, such as `BLPOP`. Each blocked client is an open request.
impl Site {
    /// Runs a blocking command, such as `BLPOP`, if it can finish here and now, and returns its encoded reply. If it
    /// would have to wait and there is no room for a request, the reply is the error `Task::NO_ROOM`.
    ///
    /// # Errors
    /// `Err` is not a failure: the client is blocked, and the value is the number of its request. A later
    /// [`Effect::Answer`] has the reply. [`Site::time_out_blocked`] and [`Site::cancel_request`] end the wait.
    pub fn run_or_block(&mut self, task: Task, now: Now) -> Result<Vec<u8>, u64> {
        let Self {
            store,
            replica,
            peers,
            homes,
            ..
        } = self;
        homes.run_or_block_own(
            task,
            TaskScope {
                store,
                source: None,
                replica,
                peers,
                out: &mut Vec::new(),
            },
            now,
        )
    }

    /// Returns true if a key on which clients are blocked has changed. The runtime then calls
    /// [`Host::serve_blocked`](crate::Host::serve_blocked).
    #[inline]
    pub const fn can_serve_blocked(&self) -> bool {
        self.store.watches.has_ready()
    }

    /// Runs the commands of the blocked clients whose keys have elements now. This site's clients get an
    /// [`Effect::Answer`] in `out`. The results for other sites' clients are committed to the WAL.
    pub(crate) fn serve_blocked(&mut self, wal: &mut dyn Wal, now: Now, out: &mut Vec<Effect>) {
        let cx = &mut Cx {
            store: &mut self.store,
            source: None,
            replica: &mut self.replica,
            wal,
            now,
            out,
        };
        self.homes.serve_blocked(&self.peers, cx);
    }

    /// Withdraws the request of a blocked client whose timeout has expired.
    ///
    /// Returns true if the runtime should still wait for an [`Effect::Answer`], because the home may already have
    /// popped an element. The answer is that element, or an empty reply. Returns false if the request was never sent,
    /// has ended, or has an unreachable home.
    pub fn time_out_blocked(&mut self, number: u64) -> bool {
        let Homes {
            requests, blocked, ..
        } = &mut self.homes;
        requests.withdraw(
            number,
            Withdrawal::TimedOut,
            blocked,
            &mut self.store,
            &self.replica,
        );
        self.homes
            .requests
            .home_of(number)
            .is_some_and(|home| self.is_reachable(home.as_str()))
    }

    /// Returns the number of clients, of any site, that are blocked at this site as their home or leader.
    pub fn blocked_clients(&self) -> usize {
        self.homes.blocked.len()
            + self
                .election
                .leader_homes()
                .map_or(0, |homes| homes.blocked.len())
    }

    /// Returns true if clients wait here for units of a bounded counter, or have done so recently. The links may then
    /// have requests for units to send.
    pub fn has_buyers(&self) -> bool {
        self.homes.escrow.has_buyers()
    }
}

/// Pub/Sub. A channel in the mode `strong` has a home, like the key with the same name.
impl Site {
    /// Returns where a call of `PUBLISH`, `SPUBLISH` or `PUBSUB` must run. Any other call is local, and so is every
    /// call at a read replica.
    pub fn placement_of_pubsub(&self, call: &[&[u8]]) -> Placement {
        if self.is_read_replica() {
            Placement::Everywhere
        } else {
            channels::placement(&self.store, call)
        }
    }

    /// Returns where `PUBSUB NUMSUB` or `SHARDNUMSUB` must run for one channel that is not strong.
    ///
    /// That is the channel's home if this site has a subscriber and the mode is `decisions`, because some clients use
    /// subscribe-then-count as a lock. Any other call is local.
    pub(crate) fn placement_of_numsub(&self, call: &[&[u8]]) -> Placement {
        if self.is_read_replica() {
            Placement::Everywhere
        } else {
            channels::placement_of_numsub(&self.store, &self.peers.audience, call)
        }
    }

    /// Returns true if a channel or pattern is configured as `strong`, but this site treats it as an ordinary one.
    /// The site of a range and a read replica do that, because they have no single home for channels.
    #[inline]
    pub fn ignores_strong_mode(&self, kind: TopicKind, name: &[u8]) -> bool {
        (self.store.is_range() || self.is_read_replica())
            && channels::has_strong_mode(&self.store, kind, name)
    }

    /// Checks that a script or a transaction may run a `PUBLISH` or `SPUBLISH` here. Any other call passes.
    ///
    /// # Errors
    /// [`WrongHome`] if the channel is strong, and has another home.
    pub fn check_publication(&self, call: &[&[u8]]) -> Result<(), WrongHome> {
        if self.is_read_replica() {
            return Ok(());
        }
        channels::check_publication(&self.store, call)
    }

    /// Returns the remote homes that must count a new subscriber before the runtime confirms the subscription.
    pub fn homes_of_topic(&self, kind: TopicKind, name: &[u8]) -> TopicHomes {
        if self.is_read_replica() {
            TopicHomes::default()
        } else {
            channels::homes_of(&self.store, kind, name)
        }
    }

    /// Runs a call of `PUBSUB` against the subscriber counts that this site has, and writes its reply.
    pub fn run_pubsub_command(&self, call: &[&[u8]], out: &mut dyn Output) {
        channels::write_pubsub_reply(&self.store, &self.peers.audience, call, out);
    }

    /// Returns the subscriber counts of this site and of its peers.
    pub const fn audience(&self) -> &Audience {
        &self.peers.audience
    }

    /// Returns the subscriber counts, so that the runtime can record the subscriptions of its own clients.
    pub const fn audience_mut(&mut self) -> &mut Audience {
        &mut self.peers.audience
    }
}

/// This site as a home: the limits of tasks, and whether it may run them.
impl Site {
    /// Sets the ACL checks for the tasks that run here, and the means to measure the time and memory of their scripts.
    /// `None` allows every command.
    pub fn set_guard(&mut self, guard: Option<Arc<dyn Guard>>) {
        self.homes.executor.guard = guard;
    }

    /// Sets the maximum size of the reply to a task that runs here, in bytes. The built-in maximum still applies.
    pub fn limit_replies(&mut self, bytes: usize) {
        self.homes.executor.max_reply = Some(bytes);
    }

    /// Returns the state of each site that is a home.
    pub fn home_states(&self) -> BTreeMap<&str, HomeState> {
        self.homes.readiness.states(&self.store, &self.peers)
    }

    /// Moves or removes the home of a prefix, as `QUIPU.HOME prefix site` does.
    ///
    /// # Errors
    /// This site cannot make the move, or `site` cannot be a home.
    pub fn move_home(&mut self, prefix: &[u8], site: &[u8]) -> Result<(), ErrorReply> {
        quipu_store::move_home(&mut self.store, prefix, site)
    }

    /// Records that the data directory may lack changes that other sites have, as after a restore. Call it before the
    /// first tick. As a home, the site then runs no decision until it has caught up with every member.
    /// Does nothing at a read replica.
    pub fn mark_behind(&mut self) {
        if !self.is_read_replica() {
            self.homes.readiness.mark_behind(&mut self.store);
        }
    }

    /// Records that the data directory was restored or copied, or has lost synced records. Call it before the first tick.
    /// The site then [refuses removals](Site::refuses_removal) until it has caught up, unless it is the only member.
    pub fn mark_restored(&mut self) {
        let has_others = !members::others(&self.store).is_empty();
        self.replica
            .set_restored(has_others && !self.is_read_replica());
    }

    /// Returns true from [`Site::mark_restored`] until the site has caught up.
    #[inline]
    pub const fn is_restored(&self) -> bool {
        self.replica.is_restored()
    }

    /// Returns true if the runtime must not run a call here, but reply with [`RESTORED`](crate::RESTORED). `args` do not
    /// include the name.
    pub fn refuses_removal(&self, command: &CommandSpec, args: &[&[u8]]) -> bool {
        self.is_restored() && command.may_replace_data(&self.store, args)
    }

    /// Returns true from [`Site::mark_behind`] until the site has caught up.
    pub const fn is_behind(&self) -> bool {
        self.homes.readiness.is_behind()
    }
}

/// Graceful shutdown, and the recovery of the requests that it leaves open.
impl Site {
    /// Withdraws the requests of all blocked clients. A client for which the home has already popped an element still
    /// gets it. The other clients get no answer.
    pub fn recall_requests(&mut self) {
        self.homes
            .requests
            .recall(&mut self.homes.blocked, &mut self.store, &self.replica);
    }

    /// Iterates over the requests that were open at [`Site::recall_requests`] and still have no result. Each item is
    /// true if that request's home is linked, so that its result can still arrive.
    pub fn undrained_requests(&self) -> impl Iterator<Item = bool> {
        let is_linked = |site| site == self.name() || self.peers.is_linked(site);
        self.homes
            .requests
            .undrained()
            .map(move |home| match home.as_str() {
                ELECTED => self.is_reachable(ELECTED),
                _ => is_linked(home),
            })
    }

    /// Stops running the requests of other sites, and all requests as the leader. Their results could not be replicated
    /// before the shutdown.
    pub(crate) const fn close_to_requests(&mut self) {
        self.homes.close();
        self.election.close();
    }

    /// Names the members that should get this site's homes, leadership and stocks when it hands them over. If none of
    /// them can, the most up-to-date member does. Returns true if one of them can take over now.
    pub fn prefer_successors(&mut self, names: Vec<NodeName>) -> bool {
        let is_ready = names
            .iter()
            .any(|name| Readiness::can_take_over(*name, &self.replica, &self.peers));
        self.peers.successors = names;
        is_ready
    }

    /// Moves all fixed homes of this site to a linked [successor](Self::prefer_successors), and returns that
    /// member. Returns `None` if this site is not a home or has not caught up, or if no member is eligible.
    pub fn hand_over(&mut self, now: Now) -> Option<NodeName> {
        let now = self.read_clock(now);
        self.accept_handovers(now);
        let is_shared_log_open = self.shared_log_confirmed_offset().is_some();
        let sources = Sources {
            replica: &self.replica,
            peers: &self.peers,
            is_shared_log_open,
        };
        self.homes
            .readiness
            .hand_over(&mut self.store, sources, now)
    }

    /// Returns true if a member is not a home, as far as this site knows. [Forgetting](Site::forget) a member that has left
    /// in order must wait for that, or its homes would move both to its successor and to this site.
    pub fn has_handed_over(&self, name: NodeName) -> bool {
        members::prefixes_of(&self.store, name.as_str()).is_empty()
    }

    /// Encodes the *orphans*: sent requests that may have popped elements, and still have no result. The runtime saves
    /// them for the next start, which puts those elements back. Returns `None` if there are none.
    pub fn save_orphans(&self) -> Option<Vec<u8>> {
        self.homes
            .orphans
            .save(&self.homes.requests, self.store.id())
    }

    /// Loads the bytes from [`Site::save_orphans`]. Call it before the first link. Returns false if they are corrupt.
    pub(crate) fn adopt_orphans(&mut self, bytes: &[u8], wal: &impl Wal) -> bool {
        self.homes.orphans.adopt(bytes, wal.end())
    }
}

/// The elected home.
impl Site {
    /// Returns the state of the elected home, if some keys have one.
    pub fn election(&self) -> Option<ElectionStatus> {
        self.election.status(&self.store)
    }

    /// Returns the elected home's latest term, and whether this site is its leader. Returns `None` if this site takes
    /// no part in an elected home.
    pub fn leadership(&self) -> Option<(Term, bool)> {
        self.election.leadership()
    }

    /// Begins to transfer the leadership to a preferred or up-to-date voter, and returns it. Returns `None` if this
    /// site is not the leader, or no voter can take over.
    pub(crate) fn transfer_leadership(
        &mut self,
        wal: &mut dyn Wal,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Option<NodeName> {
        let now = self.read_clock(now);
        let cx = &mut Cx {
            store: &mut self.store,
            source: None,
            replica: &mut self.replica,
            wal,
            now,
            out,
        };

        let stays = |name: &NodeName| !self.peers.intents.of(*name).is_departure();
        let mut preferred = self.peers.successors.clone();
        if !self.peers.linked_names().all(|name| stays(&name)) {
            preferred.extend(self.peers.linked_names());
            preferred.retain(stays);
        }
        self.election.hand_over(&preferred, cx)
    }

    /// Frees the keys that the leader has copied into its draft, the speculative store for uncommitted commands. Later
    /// commands copy what they need again. Does nothing at other sites.
    pub fn release_copies(&mut self) {
        self.election.release_copies(&mut self.store);
    }

    /// Returns the bytes that the leader has copied into its draft since [`Site::release_copies`], or `None` at other
    /// sites.
    pub fn copied_bytes(&self) -> Option<u64> {
        self.election.copied_bytes()
    }

    /// Returns the memory of the unapplied Raft entries, plus that of the local replies which open reads keep until
    /// the leader confirms them, in bytes.
    pub fn uncommitted_bytes(&self) -> usize {
        self.election.uncommitted_bytes() + self.homes.requests.preview_bytes()
    }

    /// Returns true if this site only votes. It counts as [loading](Site::is_loading) forever.
    pub const fn is_witness(&self) -> bool {
        self.replica.is_witness()
    }

    /// Returns the name of each witness of the cluster, and whether it is linked to this site.
    pub fn witnesses(&self) -> Vec<(NodeName, bool)> {
        let witnesses = members::witnesses(&self.store).into_iter();
        witnesses
            .map(|name| (name, self.election.links.get(name).is_some()))
            .collect()
    }
}
