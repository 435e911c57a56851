//! Forwarding: the commands of one connection that run at a home.
//!
//! A [`Forwarder`] is the state machine of one connection. It does no I/O: the server and the fault search pass
//! events to its methods, and carry out the actions that these return.
//!
//! # Protocol
//!
//! Consecutive commands form a **batch**, which is one request to the home. The home runs the requests of a site in
//! order, so a connection sends its next batch without waiting for the result of the previous one. All pending
//! batches belong to one range and one home.
//!
//! The commands of a connection take effect in their order. While batches are pending, the next command
//!
//! - can follow them at once, if it belongs to the same home by the same key prefix;
//! - runs at once, if it is local and has the flag `BESIDE_FORWARDED`, as `MULTI` and `SELECT` do. Its reply is
//!   deferred;
//! - can be **carried** to the home with them, if it is local but a later command in the input belongs to that home;
//! - waits for their results otherwise, and while they fill the `WINDOW`. `plan_behind_batches` has the exceptions.
//!
//! `WATCH` runs locally, but first waits for a **barrier**: a round trip, after which this site has everything that
//! the home had.
//!
//! A batch is submitted to the site only once. The site retransmits the request under one serial number. If it gives
//! up, the commands fail with [`ForwardError::Indeterminate`], because they may have run.
//!
//! # Events and actions
//!
//! | event | method | action |
//! |---|---|---|
//! | the next command is parsed | [`plan`](Forwarder::plan) | a [`Plan`]: run it here, forward it, or wait |
//! | a later command is parsed | [`look_ahead`](Forwarder::look_ahead) | a [`Lookahead`] |
//! | the command is admitted | [`open_batch`](Forwarder::open_batch), then a `push_` method | a [`SentRequest`] for the previous batch |
//! | the input is used up | [`flush`](Forwarder::flush) | a [`SentRequest`] for the open batch |
//! | the site ends a request | [`on_outcome`](Forwarder::on_outcome) | none |
//! | the output has room | [`take_result`](Forwarder::take_result) | a [`BatchResult`] with the replies to write |
//! | the connection ends or is reset | [`abandon`](Forwarder::abandon) | a [`Cleanup`] for each batch |
//!
//! # States
//!
//! | from | event | to |
//! |---|---|---|
//! | `Idle` | a batch is opened | `Pipelining` |
//! | `Pipelining` | a later command belongs to the home | `Carrying` |
//! | `Carrying` | that command is planned | `Pipelining` |
//! | `Pipelining`, `Carrying` | something is pushed on whose result the next command depends | `Draining` |
//! | `Pipelining`, `Carrying`, `Draining` | the last result is taken | `Idle`, or `AfterBarrier` if it ends a barrier |
//! | `AfterBarrier` | the command is planned again | `Idle` |
//!
//! `route.rs` finds the destination of a command. `batch.rs` has the pending batches and their results.

mod batch;
mod error;
mod route;
#[cfg(test)]
mod tests;

use quipu_store::host_commands::{PING, SCRIPT, SELECT, is_stateless, run_script_command};
use quipu_store::once::{self, OnceKind};
use quipu_store::{CommandSpec, Replies, Script, ScriptSource, flag};
use serde_bytes::ByteBuf;

use crate::home::routing::Placement;
use crate::protocol::{Now, Outcome, Task};
use crate::site::Site;
pub use batch::{BatchResult, Cleanup, Delivery, SentRequest, Step};
use batch::{Batches, Slot};
pub use error::ForwardError;
pub use route::{Context, Destination, QueuedCommand};
use route::{changes_functions, uses_script_cache};

/// The number of commands after which the runtime should let the link send. The home then works in parallel.
const MAX_UNFLUSHED: usize = 128;

/// The total size of the pending batches at which the next command waits for a result, in bytes.
const WINDOW: usize = 4 << 20;

/// The forwarding state of one connection.
#[derive(Default)]
pub struct Forwarder {
    state: State,
    client: ClientState,
    batches: Batches,
    /// The number of forwarded commands since the last flush.
    unflushed: usize,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum State {
    /// No batch is pending.
    #[default]
    Idle,
    /// Batches are pending, and commands for the same home may follow them.
    Pipelining,
    /// As `Pipelining`, but local commands follow too, up to the next command that belongs to the home.
    Carrying,
    /// Batches are pending, and no command may start before the result of the last one.
    Draining,
    /// No batch is pending. The next command has waited for a barrier, which has ended with this result.
    AfterBarrier(Result<(), ForwardError>),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ClientState {
    #[default]
    Connected,
    /// The client has closed its end. Its commands still run, but the elements that they pop are put back into
    /// their lists.
    Left,
    /// Popped elements were put back, so one reply is missing. Later replies are suppressed, because the client would
    /// mistake the next one for the missing reply.
    Muted,
}

/// The decision about the next command of a connection.
#[derive(Debug, PartialEq, Eq)]
pub enum Plan {
    /// The forwarder does not send it. It runs here, or the runtime forwards it if it can block or spans several
    /// ranges.
    Local,
    /// It needs a [batch](Forwarder::open_batch) for this destination.
    Forward(Destination),
    /// It is planned again later.
    Wait(Wait),
}

/// The event that a command waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// The next result of a pending batch.
    Result,
    /// The next result of a pending batch, unless [`Forwarder::look_ahead`] finds a later command that carries the
    /// waiting command to the home.
    ResultOrCarrier,
}

/// The effect of a later command in the input on a local command that waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lookahead {
    /// The later command goes to the home of the pending batches, and carries the local command there. Plan the local
    /// command again.
    Carries,
    /// The later command is local too. Examine the command after it.
    Undecided,
    /// The later command waits for all results, so the local command must wait too.
    Waits,
}

impl Forwarder {
    /// Decides where the next command runs. The runtime may skip this for a local command while [idle](Self::is_idle).
    ///
    /// A command that `MULTI` queues, or that has the wrong number of arguments, is local even while batches are
    /// pending. In the state `Draining`, and while the `WINDOW` is full, every command waits.
    pub fn plan(
        &mut self,
        site: &Site,
        cx: &Context<'_>,
        command: &CommandSpec,
        args: &[&[u8]],
    ) -> Plan {
        self.check_invariants();
        if self.state == State::Draining || self.batches.bytes() >= WINDOW {
            return Plan::Wait(Wait::Result);
        }

        let barrier = self.take_barrier();
        let is_queued = cx.queue.is_some() && !command.has(flag::NO_QUEUE);
        if is_queued || !command.takes(args.len()) {
            return Plan::Local;
        }

        match (cx.destination(site, command, args), barrier) {
            (Some(Destination::Barrier(_)), Some(Ok(()))) => Plan::Local,
            (Some(Destination::Barrier(_)), Some(Err(error))) => {
                Plan::Forward(Destination::Nowhere(error))
            }
            (destination, _) if self.has_pending() => {
                self.plan_behind_batches(site, cx, command, args, destination)
            }
            (Some(destination), _) => Plan::Forward(destination),
            (None, _) => Plan::Local,
        }
    }

    /// Examines a later command in the input, after [`Wait::ResultOrCarrier`]. The site is that of [`Self::range`].
    pub fn look_ahead(
        &mut self,
        site: &Site,
        cx: &Context<'_>,
        command: &CommandSpec,
        args: &[&[u8]],
    ) -> Lookahead {
        debug_assert_eq!(
            self.state,
            State::Pipelining,
            "no command waits for a carrier"
        );

        // An invalid command has no effect.
        if !command.takes(args.len()) {
            return Lookahead::Undecided;
        }
        if command.waits(&args[1..]) {
            return Lookahead::Waits;
        }

        let can_be_passed =
            command.is_portable() || command.has(flag::BESIDE_FORWARDED | flag::RUNS_QUEUE);
        match cx.placement(site, command, args) {
            Placement::Home { key, .. } if self.can_follow(site, cx, &key) => {
                self.state = State::Carrying;
                Lookahead::Carries
            }
            Placement::Everywhere if can_be_passed => Lookahead::Undecided,
            _ => Lookahead::Waits,
        }
    }

    /// Returns true if the open batch takes another command in a database. Otherwise the command needs a new one.
    pub fn has_room(&self, database: usize) -> bool {
        self.batches.has_room(database)
    }

    /// Sends the open batch, if there is one, and opens the next. Returns the request of the sent one.
    ///
    /// `task` has the client's database and user, and the watched keys of a transaction, but no key or commands.
    ///
    /// # Errors
    /// The destination is `Nowhere`, or is `Home` or `Barrier` with an unreachable home. The command fails without
    /// having run. No batch is sent or opened.
    ///
    /// # Panics
    /// For `Same` if there is no batch to follow, and for `Home` or `Barrier` unless the forwarder is idle. A
    /// destination that [`Self::plan`] has just returned meets these conditions.
    pub fn open_batch(
        &mut self,
        site: &mut Site,
        range: u16,
        destination: Destination,
        task: Task,
        now: Now,
    ) -> Result<Option<SentRequest>, ForwardError> {
        match destination {
            Destination::Nowhere(error) => return Err(error),
            Destination::Same => assert!(
                self.is_pipelining(),
                "no batch to follow in {:?}",
                self.state
            ),
            Destination::Home(key) | Destination::Barrier(key) => {
                assert_eq!(
                    self.state,
                    State::Idle,
                    "a batch could overtake those at another home"
                );
                if let Some((_, home)) = site.store.homes.home_of(&key)
                    && !site.is_reachable(&home.site)
                {
                    return Err(ForwardError::Unreachable(home.site.clone()));
                }
                self.batches.set_home(range, key);
                self.state = State::Pipelining;
            }
        }

        Ok(self.batches.open(site, task, now))
    }

    /// Adds a command to the open batch. Its reply is a [`Delivery::Command`] with the same `is_muted`, which is
    /// true if `CLIENT REPLY` has turned the reply off. A command that changes the script cache also changes this
    /// site's cache.
    pub fn push_command(
        &mut self,
        site: &mut Site,
        command: &'static CommandSpec,
        args: &[&[u8]],
        is_muted: bool,
    ) {
        // Keep the local cache current: this site supplies a script to whichever site is the home when it is called.
        if uses_script_cache(command) {
            run_script_command(&mut site.store, &args[1..], &mut Replies::default());
        }
        if command.script == Some(ScriptSource::Text) {
            Script::remember(&mut site.store, args[1]);
        }

        self.batches.push(command, args);
        let database = self.batches.database();
        self.batches
            .add_bytes(route::expected_reply_size(site, database, command, args));
        self.reserve(Slot::Command { command, is_muted });
        self.unflushed += 1;
    }

    /// Adds a barrier to a new batch. The running command is planned again after its result.
    pub fn push_barrier(&mut self) {
        self.batches.push(&PING, &[b"ping"]);
        self.reserve(Slot::Barrier);
    }

    /// Adds one range's part of a command that runs in every range to a new batch. Its reply is a [`Delivery::Part`].
    pub fn push_part(&mut self, command: &CommandSpec, args: &[&[u8]]) {
        self.batches.push(command, args);
        self.reserve(Slot::Part);
    }

    /// Adds a transaction to a new batch, and sends it. Most commands about the connection or the server stay here,
    /// but `SELECT`, `SCRIPT LOAD`, `PING`, `ECHO` and `TIME` go along. Its scripts are also added to
    /// this site's cache. Returns the request, or `None` as [`Self::flush`] does.
    pub fn send_transaction(
        &mut self,
        site: &mut Site,
        cx: &Context<'_>,
        queue: Vec<QueuedCommand>,
        is_muted: bool,
        now: Now,
    ) -> Option<SentRequest> {
        let steps = divide_transaction(site, cx, queue, &mut |command, args| {
            self.batches.push(command, args);
        });

        // A task without commands would cancel its request.
        if steps.iter().all(|step| matches!(step, Step::Here(_))) {
            self.batches.push(&PING, &[b"ping"]);
        }
        self.reserve(Slot::Transaction { steps, is_muted });
        self.batches.send(site, now)
    }

    /// Makes the open batch ask the home which keys its scripts read without declaring them, for `CLIENT TRACKING`.
    pub const fn request_reads(&mut self) {
        self.batches.request_reads();
    }

    /// Takes the encoded replies in `out` from `start` on. They are delivered after those of the pending batches.
    pub fn defer(&mut self, out: &mut Vec<u8>, start: usize) {
        debug_assert!(self.has_pending(), "no reply to wait for");
        self.batches.defer(out, start);
    }

    /// Returns true if so many commands were pushed that the runtime should flush them, and let the link send.
    pub const fn should_flush(&self) -> bool {
        self.unflushed >= MAX_UNFLUSHED
    }

    /// Submits the open batch, and returns its request. Returns `None` if there is no open batch, or the site rejects
    /// it. A rejection becomes the batch's result. `site` is the site of [`Self::range`].
    pub fn flush(&mut self, site: &mut Site, now: Now) -> Option<SentRequest> {
        self.unflushed = 0;
        self.batches.send(site, now)
    }

    /// Returns the number of the request whose outcome the next result needs.
    pub fn awaited_request(&self) -> Option<u64> {
        self.batches.awaited_request()
    }

    /// Records the outcome of a request, in any order. Returns false if no batch waits for it.
    pub fn on_outcome(&mut self, number: u64, outcome: Outcome) -> bool {
        self.batches.on_outcome(number, outcome)
    }

    /// Returns true if [`Self::take_result`] has a result.
    pub fn has_result(&self) -> bool {
        self.batches.has_result()
    }

    /// Removes the oldest batch, if it has its result.
    pub fn take_result(&mut self) -> Option<BatchResult> {
        let result = self.batches.take_result()?;
        if self.batches.is_empty() {
            self.state = result.barrier().map_or(State::Idle, State::AfterBarrier);
        }

        self.check_invariants();
        Some(result)
    }

    /// Records that the client has closed its end of the connection.
    pub const fn on_client_left(&mut self) {
        if !self.has_client_left() {
            self.client = ClientState::Left;
        }
    }

    /// Returns true if the client has closed its end. The runtime must then put back the elements in each result.
    pub const fn has_client_left(&self) -> bool {
        !matches!(self.client, ClientState::Connected)
    }

    /// Records that the runtime has put back elements for a client that has left.
    pub fn on_put_back(&mut self) {
        debug_assert!(
            self.has_client_left(),
            "the client would have taken the elements"
        );
        self.client = ClientState::Muted;
    }

    /// Returns true if the runtime must discard the replies of all results.
    pub const fn is_muted(&self) -> bool {
        matches!(self.client, ClientState::Muted)
    }

    /// Returns to the initial state, and drops all batches. Read [`Self::range`] first.
    ///
    /// The newest batch comes first, so that popped elements return in their original order.
    pub fn abandon(&mut self) -> impl Iterator<Item = Cleanup> + use<> {
        std::mem::take(self).batches.into_cleanups()
    }

    /// Returns true if the next command does not depend on earlier ones.
    #[inline]
    pub const fn is_idle(&self) -> bool {
        matches!(self.state, State::Idle)
    }

    /// Returns true if a batch has not delivered its result yet.
    #[inline]
    pub const fn has_pending(&self) -> bool {
        matches!(
            self.state,
            State::Pipelining | State::Carrying | State::Draining
        )
    }

    /// Returns the range of the pending batches.
    pub const fn range(&self) -> u16 {
        self.batches.range()
    }

    /// Returns the approximate memory of the pending batches and of their expected replies, in bytes.
    pub const fn bytes(&self) -> usize {
        self.batches.bytes()
    }

    const fn is_pipelining(&self) -> bool {
        matches!(self.state, State::Pipelining | State::Carrying)
    }

    /// Leaves the state `AfterBarrier`, and returns its result.
    fn take_barrier(&mut self) -> Option<Result<(), ForwardError>> {
        let State::AfterBarrier(result) = &self.state else {
            return None;
        };
        let result = result.clone();
        self.state = State::Idle;
        Some(result)
    }

    /// Plans a command while batches are pending. Without them, it would run at `destination`.
    fn plan_behind_batches(
        &mut self,
        site: &Site,
        cx: &Context<'_>,
        command: &CommandSpec,
        args: &[&[u8]],
        destination: Option<Destination>,
    ) -> Plan {
        // The earlier commands can change a watched key, and leave its value as it was.
        if command.has(flag::RUNS_QUEUE) && !cx.watched.is_empty() {
            return Plan::Wait(Wait::Result);
        }
        // The link takes the script of an earlier `EVALSHA` from the cache of this site.
        if SCRIPT.subcommand_name(command) == Some("flush") {
            return Plan::Wait(Wait::Result);
        }

        match destination {
            Some(Destination::Home(key))
                if self.can_follow(site, cx, &key) && !command.has(flag::CONFIGURES) =>
            {
                self.state = State::Pipelining;
                Plan::Forward(Destination::Same)
            }
            None if command.has(flag::BESIDE_FORWARDED) => Plan::Local,
            None if cx.can_carry(site, command, args)
                && self.can_follow(site, cx, self.batches.key()) =>
            {
                if self.state == State::Carrying {
                    Plan::Forward(Destination::Same)
                } else {
                    Plan::Wait(Wait::ResultOrCarrier)
                }
            }
            _ => Plan::Wait(Wait::Result),
        }
    }

    /// Returns true if a command for the home of `key` can follow the pending batches without waiting.
    fn can_follow(&self, site: &Site, cx: &Context<'_>, key: &[u8]) -> bool {
        if cx.range != self.range() {
            return false;
        }
        let homes = &site.store.homes;
        let Some((prefix, home)) = homes.home_of(key) else {
            return false;
        };

        // Compare prefixes, not sites: two prefixes can have the same home now, and different homes after a move.
        let has_same_prefix = homes
            .home_of(self.batches.key())
            .is_some_and(|(pending, _)| pending == prefix);
        has_same_prefix && (self.has_room(cx.database) || site.is_reachable(&home.site))
    }

    /// Reserves the position in the output for the reply to what was just pushed.
    fn reserve(&mut self, slot: Slot) {
        assert!(
            self.is_pipelining(),
            "a command is pushed in {:?}",
            self.state
        );
        if slot.blocks_next_command() {
            self.state = State::Draining;
        }
        self.batches.reserve(slot);
    }

    fn check_invariants(&self) {
        debug_assert_eq!(
            self.has_pending(),
            !self.batches.is_empty(),
            "{:?}",
            self.state
        );
        debug_assert_eq!(
            self.has_pending(),
            self.batches.bytes() > 0,
            "{:?}",
            self.state
        );
    }
}

/// Passes the commands of a transaction that its home runs to `push`, and returns the site of each command. Adds the
/// transaction's scripts to this site's cache.
pub fn divide_transaction(
    site: &mut Site,
    cx: &Context<'_>,
    mut queue: Vec<QueuedCommand>,
    push: &mut impl FnMut(&CommandSpec, &[&[u8]]),
) -> Vec<Step> {
    // The home does not get all commands, so it cannot tell a decision from a count.
    if once::classify(&queue) == Some(OnceKind::Decision) && queue[0].1.len() == once::PLAIN_CALL {
        queue[0].1.push(once::DECIDE.to_vec());
    }

    let database = cx.database.to_string();
    let mut has_switched = false;
    let mut steps = Vec::new();

    for (command, owned_args) in queue {
        let args = route::slices(&owned_args);

        // A later command can call the script.
        let is_load = SCRIPT.subcommand_name(command) == Some("load");
        if is_load {
            run_script_command(&mut site.store, &args[1..], &mut Replies::default());
        }
        if command.script == Some(ScriptSource::Text) {
            Script::remember(&mut site.store, args[1]);
        }

        // Selecting the current database again changes nothing here.
        let is_select = SELECT.is_called_by(&args);
        has_switched |= is_select && args[1] != database.as_bytes();
        let runs_at_both = is_select && has_switched;
        let runs_at_home = command.is_store()
            || is_select
            || is_load
            || is_stateless(&args)
            || changes_functions(command, cx.has_several_ranges)
            || command.publishes()
            || cx.placement(site, command, &args) != Placement::Everywhere;

        if runs_at_home {
            push(command, &args);
        }
        steps.push(if runs_at_both {
            Step::Both((command, owned_args))
        } else if runs_at_home {
            Step::Home
        } else {
            Step::Here((command, owned_args))
        });
    }
    steps
}

/// Copies the arguments of a command for a [`Task`].
pub fn to_owned_args(args: &[&[u8]]) -> Vec<ByteBuf> {
    args.iter().map(|arg| ByteBuf::from(*arg)).collect()
}
