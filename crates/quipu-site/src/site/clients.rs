//! The API through which the host sends its clients' commands to their homes. `home/` implements it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use quipu_crdt::NodeName;
use quipu_store::{CommandSpec, Database, ELECTED, ErrorReply, HomeMap, Mode, Output, Term};

use super::{HomeUnreachable, Site};
use crate::election::ElectionStatus;
use crate::home::channels::{self, TopicHomes};
use crate::home::executor::{self, Guard, TaskScope};
use crate::home::readiness::{HomeState, Sources};
use crate::home::requests::Withdrawal;
use crate::home::routing::{self, CommandCall, Placement, WrongHome};
use crate::home::script_reads::{self, UndeclaredRead};
use crate::home::{Homes, escrow, watch};
use crate::protocol::{Effect, Now, Task, TopicKind};
use crate::replica::{Cx, Rejection, members};
use crate::replication::Audience;
use crate::wal::Wal;

impl Site {
    /// Returns why a command is refused, if it is. `grows` is true if it can need more memory.
    #[inline]
    pub fn rejection(&self, grows: bool) -> Option<Rejection> {
        self.replica.rejection(grows)
    }

    /// Returns true if some commands may have to run at another site, or later.
    #[inline]
    pub const fn may_forward(&self) -> bool {
        self.homes.readiness.may_forward(&self.store, &self.replica)
    }

    /// Returns the homes and the consistency modes of all prefixes.
    #[inline]
    pub const fn home_map(&self) -> &HomeMap {
        &self.store.homes
    }

    /// Returns the site that is the home of a stored name, or [`ELECTED`]. The result is empty if an operator has
    /// chosen that the key has no home.
    pub fn home_of(&self, name: &[u8]) -> Option<&str> {
        let (_, home) = self.store.homes.home_of(name)?;
        Some(&home.site)
    }

    /// Moves or removes a home as `QUIPU.HOME prefix site` does.
    ///
    /// # Errors
    /// This site cannot make the move, or `site` cannot be a home.
    pub fn move_home(&mut self, prefix: &[u8], site: &[u8]) -> Result<(), ErrorReply> {
        quipu_store::move_home(&mut self.store, prefix, site)
    }

    /// Returns true if a call is a coordinated command, which runs at the home of its keys.
    #[inline]
    pub fn needs_home(&self, database: Database, command: &CommandSpec, args: &[&[u8]]) -> bool {
        command.needs_home(&self.store, database, args)
    }

    /// Returns true if a command on one key runs at every site. It is a quick test for most calls:
    /// [`Site::placement`] decides about the others.
    #[inline]
    pub fn is_certainly_local(
        &self,
        database: usize,
        command: &CommandSpec,
        arguments: &[&[u8]],
    ) -> bool {
        let needs_home = || {
            self.store
                .database(database)
                .is_ok_and(|database| command.needs_home(&self.store, database, arguments))
        };
        command.is_store()
            && command
                .only_key(arguments)
                .is_some_and(|key| self.store.homes.mode_of(key) != Mode::Strong)
            && !(command.may_need_home(arguments.len()) && needs_home())
    }

    /// Returns where a command runs. With `reads_here`, reading commands run everywhere.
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

    /// Returns a key's placement for a command that runs at the home if the key's mode is `from` or stronger.
    pub fn placement_of_key(&self, key: &[u8], from: Mode) -> Placement {
        routing::placement_of_key(&self.store, key, from)
    }

    /// Returns the placement of a call of `PUBLISH`, `SPUBLISH` or `PUBSUB`. Other calls run everywhere.
    pub fn placement_of_pubsub(&self, call: &[&[u8]]) -> Placement {
        if self.is_read_replica() {
            Placement::Everywhere
        } else {
            channels::placement(&self.store, call)
        }
    }

    /// Returns the placement of a call of `PUBSUB NUMSUB` on an ordinary channel, while its home is linked.
    pub fn placement_of_numsub(&self, call: &[&[u8]]) -> Placement {
        if self.is_read_replica() {
            Placement::Everywhere
        } else {
            channels::placement_of_numsub(&self.store, &self.peers.audience, call)
        }
    }

    /// Returns true if a topic has the mode `strong`, and this shard or read replica treats it as an ordinary one.
    #[inline]
    pub fn ignores_strong_mode(&self, kind: TopicKind, name: &[u8]) -> bool {
        (self.store.is_range() || self.is_read_replica())
            && channels::has_strong_mode(&self.store, kind, name)
    }

    /// Returns the reads on undeclared keys in the result of a task that has [asked](Task::ask_for_reads) for them.
    /// Returns `None` if there were too many.
    pub fn undeclared_reads(&mut self, task: &Task, result: &[u8]) -> Option<Vec<UndeclaredRead>> {
        script_reads::undeclared_reads(task, result, &mut self.store)
    }

    /// Checks that a script may publish a message at this site. Other calls pass.
    ///
    /// # Errors
    /// [`WrongHome`] if the channel is strong, and has another home.
    pub fn check_publication(&self, call: &[&[u8]]) -> Result<(), WrongHome> {
        if self.is_read_replica() {
            return Ok(());
        }
        channels::check_publication(&self.store, call)
    }

    /// Returns the other sites that must know a subscription before it is confirmed.
    pub fn homes_of_topic(&self, kind: TopicKind, name: &[u8]) -> TopicHomes {
        if self.is_read_replica() {
            TopicHomes::default()
        } else {
            channels::homes_of(&self.store, kind, name)
        }
    }

    /// Writes the reply to a call of `PUBSUB`, from what this site knows.
    pub fn run_pubsub_command(&self, call: &[&[u8]], out: &mut dyn Output) {
        channels::write_pubsub_reply(&self.store, &self.peers.audience, call, out);
    }

    /// Returns the numbers of subscribers at all sites.
    pub const fn audience(&self) -> &Audience {
        &self.peers.audience
    }

    /// Returns the numbers of subscribers, of which the host keeps those of this site up to date.
    pub const fn audience_mut(&mut self) -> &mut Audience {
        &mut self.peers.audience
    }

    /// Returns true if commands with this placement can run here and now.
    pub fn can_run_here(&self, placement: &Placement) -> bool {
        self.homes
            .readiness
            .can_run_here(placement, &self.store, &self.replica)
    }

    /// Checks that a command of a script may run at this site.
    ///
    /// # Errors
    /// [`WrongHome`] if its keys have another home.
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

    /// Returns what a [task](Task::watched) needs to know about a watched key with this stored name.
    pub fn watch_digest(&mut self, name: &[u8]) -> [u8; 20] {
        watch::digest(name, &mut self.store)
    }

    /// Returns true if a task fits beside the open requests. Otherwise the host must refuse it.
    pub fn has_room_for(&self, task: &Task) -> bool {
        self.homes.has_room_for(task)
    }

    /// Sends a task to its home, and returns the number of the request. [`Effect::Answer`] has the reply. The
    /// tasks for one home run in the order of these calls.
    ///
    /// # Errors
    /// [`HomeUnreachable`] if there is no link to the home. The commands do not run then.
    pub fn submit_request(
        &mut self,
        task: impl Into<Arc<Task>>,
        now: Now,
    ) -> Result<u64, HomeUnreachable> {
        let task = task.into();
        let home = routing::home_of(&task, &self.store, &self.replica).unwrap_or_default();
        if !self.is_reachable(home) {
            return Err(HomeUnreachable {
                home: home.to_owned(),
            });
        }

        Ok(self
            .homes
            .requests
            .open(task, &mut self.store, &self.replica, now))
    }

    /// Returns the site to which an open request goes. The runtime should step
    /// [`Input::Writable`](crate::Input::Writable) for its link at once.
    pub fn next_hop_of_request(&self, number: u64) -> Option<NodeName> {
        self.homes
            .requests
            .home_of(number)
            .and_then(|home| self.next_hop(home))
    }

    /// Returns true if a request is open, and its home is the elected one.
    pub fn awaits_elected_home(&self, number: u64) -> bool {
        self.homes
            .requests
            .home_of(number)
            .is_some_and(|home| home.as_str() == ELECTED)
    }

    /// Takes a site for whose clients there are new results. The runtime should step
    /// [`Input::Writable`](crate::Input::Writable) for its link at once.
    pub fn take_link_to_wake(&mut self) -> Option<NodeName> {
        self.homes
            .take_site_with_results()
            .or_else(|| self.election.take_link_to_wake())
    }

    /// Executes a command that waits for an element, if this site is the home and there is one. Otherwise
    /// returns the number of the request. [`Effect::Answer`] has its reply, and [`Site::cancel_request`] ends it.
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

    /// Returns true if a key has changed on which clients are blocked. The host then calls [`Site::serve_blocked`].
    #[inline]
    pub const fn can_serve_blocked(&self) -> bool {
        self.store.watches.has_ready()
    }

    /// Serves the blocked clients for whom there are elements now.
    pub fn serve_blocked(&mut self, wal: &mut impl Wal, now: Now, out: &mut Vec<Effect>) {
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

    /// Ends the wait for an element. Returns true if another site decides about it, and an answer follows: an
    /// element that is on its way, or an empty reply. Otherwise no answer follows.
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

    /// Records that the client of a request has gone.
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

    /// Puts back the elements that a task popped for a client that has disconnected. A list element returns to its
    /// position. An element that was moved to another list stays there, because programs look there for unfinished
    /// work. Returns false if there is nothing to put back.
    pub fn put_back(&mut self, task: &Task, reply: &[u8]) -> bool {
        executor::put_back(task, reply, &mut self.store)
    }

    /// Returns the number of clients of all sites that wait here for elements.
    pub fn blocked_clients(&self) -> usize {
        self.homes.blocked.len()
            + self
                .election
                .leader_homes()
                .map_or(0, |homes| homes.blocked.len())
    }

    /// Returns true if clients wait for units of a bounded counter from other sites.
    pub fn has_buyers(&self) -> bool {
        self.homes.escrow.has_buyers()
    }

    /// Sets what users may do. `None` allows everything.
    pub fn set_guard(&mut self, guard: Option<Arc<dyn Guard>>) {
        self.homes.executor.guard = guard;
    }

    /// Lowers the limit of the reply to a request that runs here, in bytes.
    pub fn limit_replies(&mut self, bytes: usize) {
        self.homes.executor.max_reply = Some(bytes);
    }

    /// Returns the state of each site that is a home.
    pub fn home_states(&self) -> BTreeMap<&str, HomeState> {
        self.homes.readiness.states(&self.store, &self.peers)
    }

    /// Records that the data directory may lack changes that other sites have. Call it before the first tick.
    /// As a home, the site then decides nothing until it has caught up with every member.
    pub fn mark_behind(&mut self) {
        if !self.is_read_replica() {
            self.homes.readiness.mark_behind(&mut self.store);
        }
    }

    /// Returns true from [`Site::mark_behind`] until the site has caught up.
    pub const fn is_behind(&self) -> bool {
        self.homes.readiness.is_behind()
    }

    /// Records whether the directory is marked as behind, so that a restart would call [`Site::mark_behind`]. While
    /// it is, peers may be sent results that the WAL lacks.
    pub const fn set_marked_behind(&mut self, is_marked_behind: bool) {
        self.replica.set_marked_behind(is_marked_behind);
    }

    /// Returns true if the site can pass its homes on despite an unwritable WAL: it may send all its frames.
    pub fn can_hand_over_without_wal(&self, wal: &impl Wal) -> bool {
        self.replica.holdback().allows_unwritten(wal)
            && self.homes.readiness.can_decide(&self.store, &self.replica)
    }

    /// Moves the homes of this stopping site to the linked member that has most of the WAL. Returns its name.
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

    /// Returns the number of cells in the table of keys, for [`Site::give_stocks_away`].
    pub fn cell_count(&self) -> u32 {
        self.store.keys.end()
    }

    /// Transfers all units of the bounded counters in these cells of the key table to another site. Returns false if
    /// no site can take them.
    pub fn give_stocks_away(&mut self, cells: Range<u32>) -> bool {
        escrow::give_stocks_away(cells, &mut self.store, &self.peers)
    }

    /// Withdraws the requests of all blocked clients, before a stop. A client for which the home has already popped
    /// an element still gets it. The other clients get no answer.
    pub fn recall_requests(&mut self) {
        self.homes
            .requests
            .recall(&mut self.homes.blocked, &mut self.store, &self.replica);
    }

    /// Returns an item for each request from before the [recall](Site::recall_requests) that has no result
    /// yet: true if its home is linked. A home may have taken elements for these requests.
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

    /// Executes no further requests of other sites. Their results could not leave this site before it stops.
    pub const fn close_to_requests(&mut self) {
        self.homes.close();
        self.election.close();
    }

    /// Returns the encoded requests that were sent and have no result, for the next start, if there are any.
    pub fn save_orphans(&self) -> Option<Vec<u8>> {
        self.homes
            .orphans
            .save(&self.homes.requests, self.store.id())
    }

    /// Takes over what [`Site::save_orphans`] has returned, before the first link. Returns false if it is corrupt.
    pub fn adopt_orphans(&mut self, bytes: &[u8], wal: &impl Wal) -> bool {
        self.homes.orphans.adopt(bytes, wal.end())
    }

    /// Returns the site over whose link requests for a home travel.
    fn next_hop(&self, home: NodeName) -> Option<NodeName> {
        if home.as_str() == ELECTED {
            self.election.next_hop()
        } else {
            Some(home)
        }
    }

    /// Returns the state of the elected home, if some keys have one.
    pub fn election(&self) -> Option<ElectionStatus> {
        self.election.status(&self.store)
    }

    /// Returns the elected home's latest term, and true if this site is its leader.
    pub fn leadership(&self) -> Option<(Term, bool)> {
        self.election.leadership()
    }

    /// Frees the copies of keys in the leader's draft. Later decisions copy what they need again.
    pub fn release_copies(&mut self) {
        self.election.release_copies(&mut self.store);
    }

    /// Returns the bytes that the draft has copied since [`Site::release_copies`], if this site has a draft.
    pub fn copied_bytes(&self) -> Option<u64> {
        self.election.copied_bytes()
    }

    /// Returns the memory of the elected home's uncommitted entries, and of the replies that await them, in bytes.
    pub fn uncommitted_bytes(&self) -> usize {
        self.election.uncommitted_bytes() + self.homes.requests.preview_bytes()
    }

    /// Transfers the leadership, if this site is the leader. Returns the successor.
    pub fn transfer_leadership(
        &mut self,
        wal: &mut impl Wal,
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
        self.election.hand_over(cx)
    }

    /// Records whether the WAL cannot be written, or its fsync hangs. The site neither leads nor campaigns meanwhile.
    pub const fn set_unwritable(&mut self, is_unwritable: bool) {
        self.election.set_unwritable(is_unwritable);
    }

    /// Returns true if this site only votes. It counts as [loading](Site::is_loading) forever.
    pub const fn is_witness(&self) -> bool {
        self.replica.is_witness()
    }

    /// Returns the witnesses of the cluster, each with true if it is linked to this site.
    pub fn witnesses(&self) -> Vec<(NodeName, bool)> {
        let witnesses = members::witnesses(&self.store).into_iter();
        witnesses
            .map(|name| (name, self.election.links.get(name).is_some()))
            .collect()
    }
}
