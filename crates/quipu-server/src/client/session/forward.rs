//! Commands that a home runs for the clients of this site.
//!
//! The commands of a connection take effect in their order. While some are at the home, the next one
//!
//! - follows them at once, if it belongs to the same home;
//! - runs at once, if it only concerns the connection, as `MULTI` and `SELECT` do;
//! - travels with them, if it is local but a later one in the input belongs to that home;
//! - waits for their results otherwise.

use quipu_site::{Place, SEVERAL, Task, TopicKind};
use quipu_store::host_commands::{
    FUNCTION, PING, SCRIPT, SELECT, is_stateless, run_script_command,
};
use quipu_store::{
    CommandSpec, ELECTED, Mode, Output, Replies, Routing, Script, ScriptSource, elements_of, flag,
    play, split_replies,
};
use serde_bytes::ByteBuf;

use super::forwarded::{SentBatch, Slot, Step};
use super::{ReplyMode, Session};
use crate::client::commands::{self, Result};
use crate::client::fan_out::Routed;
use crate::client::pipeline::{OUTPUT, Stop};
use crate::client::transaction::{Queued, borrowed};
use crate::client::wait_for::{UNKNOWN, unreachable_home};
use crate::server::Server;
use crate::shard::Shard;

/// The first format whose releases run `SELECT`, `SCRIPT`, `PING` and `TIME` for other sites.
const SESSION_COMMANDS: u8 = 6;

/// The number of forwarded commands after which the link gets its turn. The home then works in parallel.
const TURN: usize = 128;

/// Maximum size of the strings that a local read may fetch from the home, in bytes.
const MAX_CARRIED_REPLY: usize = 64 << 10;

/// The site at which a command runs, if it cannot simply run here.
pub(super) enum Destination {
    /// The home of a key.
    Home(Vec<u8>),
    /// The home that has the earlier commands of the connection.
    Same,
    /// This site, after a round trip to the home of a key.
    AfterBarrier(Vec<u8>),
    /// None. The command fails with this error.
    Nowhere(String),
}

/// The effect of a later command in the input on the local ones before it.
pub(in crate::client) enum Lookahead {
    /// It goes to the home of the forwarded commands, and takes them along.
    Forwarded,
    /// It would be taken along, too.
    Carried,
    /// It waits for all results, so they can run here.
    Stays,
}

/// The state of a connection's forwarding between two commands.
#[derive(Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they do not depend on each other"
)]
pub(super) struct Forwarding {
    /// True if local commands travel to the home, until the next one that belongs there.
    is_carrying: bool,
    /// True if the previous command has left a destination or a barrier behind.
    is_planned: bool,
    /// The outcome of the round trip that the next command has waited for.
    barrier: Option<Result<(), String>>,
    /// The number of commands since the link's last turn.
    unsent: usize,
    /// True once the client has closed its end of the connection.
    has_left: bool,
    /// True once elements were put back for that client. Later replies would take the place of theirs.
    is_muted: bool,
    /// The progress of a command that [visits several homes](Session::run_at_each_home).
    tour: Option<Tour>,
}

/// A command that runs in one range after the other.
#[derive(Default)]
struct Tour {
    /// The first range in which it has not run.
    next: u16,
    /// The encoded reply: the first error, or else the first reply.
    reply: Vec<u8>,
}

impl Tour {
    fn note(&mut self, reply: Vec<u8>) {
        if self.reply.is_empty() || reply.starts_with(b"-") && !self.reply.starts_with(b"-") {
            self.reply = reply;
        }
    }
}

impl Forwarding {
    /// Forgets the ranges in which a command has run, because it is refused now.
    pub(super) fn end_tour(&mut self) {
        self.tour = None;
    }
}

impl Session {
    pub(in crate::client) const fn has_forwarded(&self) -> bool {
        !self.forwarded.is_empty()
    }

    /// Returns true if the next command has to be [planned](Self::plan), even if no other site is a home.
    #[inline]
    pub(super) const fn needs_plan(&self) -> bool {
        self.has_forwarded() || self.forwarding.is_planned
    }

    /// Returns true if the running command goes to a home.
    pub(in crate::client) const fn has_destination(&self) -> bool {
        self.destination.is_some()
    }

    pub(in crate::client) const fn has_left(&self) -> bool {
        self.forwarding.has_left
    }

    /// Notes that the client has closed its end of the connection. It takes no more elements.
    pub(in crate::client) const fn note_left(&mut self) {
        self.forwarding.has_left = true;
    }

    /// Returns the place at which a command runs, if the client sends it by itself.
    #[inline]
    pub(super) fn place(&self, shard: &Shard, command: &CommandSpec, args: &[&[u8]]) -> Place {
        self.place_in(self.database, shard, command, args)
    }

    #[inline]
    fn place_in(
        &self,
        database: usize,
        shard: &Shard,
        command: &CommandSpec,
        args: &[&[u8]],
    ) -> Place {
        if !command.is_store() {
            return if uses_script_cache(command) {
                shard.site.place_of(b"", Mode::Strong)
            } else if command.has(flag::PUBSUB) {
                shard.site.place_of_pubsub(args)
            } else {
                Place::Everywhere
            };
        }
        // Without the database, the command fails here.
        let Ok(database) = shard.site.store.database(database) else {
            return Place::Everywhere;
        };
        shard.site.place(
            database,
            command,
            &args[1..],
            self.reads_here || shard.site.only_reads(),
        )
    }

    /// Returns the place of the queued commands and the watched keys.
    fn place_of_transaction(&self, server: &Server, shard: &Shard) -> Place {
        let queue = self.transaction.commands().as_slice();
        let decided = self.transaction.watched().chain(taken_from(queue));
        let mut place = decided
            .map(|name| shard.site.place_of(name, Mode::Decisions))
            .fold(Place::Everywhere, Place::and);
        let mut database = self.database;
        for (command, args) in queue {
            let args = borrowed(args);
            if SELECT.is_called_by(&args) {
                let chosen = String::from_utf8_lossy(args[1]).parse().ok();
                database = chosen
                    .filter(|chosen| shard.site.store.database(*chosen).is_ok())
                    .unwrap_or(database);
            }
            if changes_functions(command, server.shards.has_several()) {
                place = place.and(shard.site.place_of(b"", Mode::Decisions));
            }
            place = place.and(self.place_in(database, shard, command, &args));
        }
        place
    }

    /// Sets the destination of the running command. Returns false if the command has to wait.
    #[inline(never)]
    pub(super) fn plan(&mut self, server: &mut Server, call: Routed<'_>) -> bool {
        self.destination = self.find_destination(server, call).unwrap_or_else(|stop| {
            // The command is counted when it is tried again.
            server.global.counters.commands -= 1;
            self.stop = Some(stop);
            None
        });
        self.forwarding.is_planned = self.destination.is_some() || self.stop.is_some();
        self.stop.is_none()
    }

    /// Returns the destination of a command, or `None` if it runs here and now. Fails if it has to wait.
    fn find_destination(
        &mut self,
        server: &Server,
        call: Routed<'_>,
    ) -> Result<Option<Destination>, Stop> {
        let Routed {
            range,
            command,
            args,
        } = call;
        let is_behind = !self.forwarded.is_empty();
        if is_behind && self.forwarded.is_closed() {
            return Err(Stop::Drain);
        }
        let barrier = self.forwarding.barrier.take();
        let is_queued = self.transaction.is_open() && !command.has(flag::NO_QUEUE);
        let Some(shard) = server
            .shards
            .get(range)
            .filter(|_| !is_queued && command.takes(args.len()))
        else {
            return Ok(None);
        };
        if command.has(flag::PUBSUB) && awaits_leader(shard, command, args) {
            return Err(Stop::Retry(range));
        }
        let is_special =
            !command.is_store() || command.blocking.is_some() || server.shards.has_several();
        let destination = if is_special {
            self.special_destination(server, shard, call)
        } else {
            destination_of(self.place(shard, command, args), shard)
        };
        match (destination, barrier) {
            (Some(Destination::AfterBarrier(_)), Some(outcome)) => {
                Ok(outcome.err().map(Destination::Nowhere))
            }
            (destination, _) if is_behind => self.plan_behind(server, shard, call, destination),
            (destination, _) => Ok(destination),
        }
    }

    fn special_destination(
        &self,
        server: &Server,
        shard: &Shard,
        call: Routed<'_>,
    ) -> Option<Destination> {
        let Routed { command, args, .. } = call;
        if command.has(flag::RUNS_QUEUE) {
            return destination_of(self.place_of_transaction(server, shard), shard);
        }
        // A blocked client has a request of its own, and the homes of several shards have no common reply.
        if command.waits(&args[1..])
            || server.shards.has_several() && command.routing != Routing::ByKey
        {
            return None;
        }
        // `WATCH` follows the changes at this site, which must first have those of the home.
        let place = if command.has(flag::WATCHES) {
            args[1..]
                .iter()
                .map(|key| shard.site.place_of(key, Mode::Strong))
                .fold(Place::Everywhere, Place::and)
        } else {
            match self.place(shard, command, args) {
                Place::Everywhere if command.has(flag::PUBSUB) => place_of_count(shard, args),
                place => place,
            }
        };
        match destination_of(place, shard) {
            Some(Destination::Home(key)) if command.has(flag::WATCHES) => {
                Some(Destination::AfterBarrier(key))
            }
            destination => destination,
        }
    }

    /// Plans a command behind others that a home has not answered yet.
    fn plan_behind(
        &mut self,
        server: &Server,
        shard: &Shard,
        call: Routed<'_>,
        destination: Option<Destination>,
    ) -> Result<Option<Destination>, Stop> {
        let Routed { command, args, .. } = call;
        match destination {
            // The earlier commands can change a watched key, and leave its value as it was.
            _ if command.has(flag::RUNS_QUEUE) && self.transaction.watched().next().is_some() => {
                Err(Stop::Drain)
            }
            // The link takes the script of an earlier `EVALSHA` from the cache of this site.
            _ if SCRIPT.subcommand_name(command) == Some("flush") => Err(Stop::Drain),
            Some(Destination::Home(key))
                if self.has_same_home(shard, &key) && !command.has(flag::CONFIGURES) =>
            {
                self.forwarding.is_carrying = false;
                Ok(Some(Destination::Same))
            }
            None if command.has(flag::BESIDE_FORWARDED) => Ok(None),
            None if self.can_carry(server, shard, command, args) => {
                if self.forwarding.is_carrying {
                    Ok(Some(Destination::Same))
                } else {
                    Err(Stop::DrainOrCarry)
                }
            }
            _ => Err(Stop::Drain),
        }
    }

    /// Returns true if a key has the home of the forwarded commands, also after a move, and that answers.
    fn has_same_home(&self, shard: &Shard, key: &[u8]) -> bool {
        let homes = &shard.site.store.homes;
        let Some((_, home)) = homes
            .home_of(key)
            .filter(|_| shard.range() == self.forwarded.range())
        else {
            return false;
        };
        // Two prefixes can have one site now, and different ones after a move.
        homes
            .home_of(self.forwarded.key())
            .is_some_and(|(_, theirs)| std::ptr::eq(theirs, home))
            && (self.forwarded.has_room_in(self.database) || shard.site.is_reachable(&home.site))
    }

    /// Returns true if a local command has the same effect at the home of the forwarded ones.
    fn can_carry(
        &self,
        server: &Server,
        shard: &Shard,
        command: &CommandSpec,
        args: &[&[u8]],
    ) -> bool {
        let is_local = if command.has(flag::RUNS_QUEUE) {
            self.transaction
                .commands()
                .all(|(command, _)| command.is_portable())
                && self.place_of_transaction(server, shard) == Place::Everywhere
        } else {
            command.is_portable()
                && !command.waits(&args[1..])
                && self.place(shard, command, args) == Place::Everywhere
                && self.expected_strings(shard, command, args) <= MAX_CARRIED_REPLY
        };
        is_local && self.has_same_home(shard, self.forwarded.key())
    }

    /// Returns the size of the strings with which `GET` or `MGET` would reply here. It estimates the home's reply.
    fn expected_strings(&self, shard: &Shard, command: &CommandSpec, args: &[&[u8]]) -> usize {
        let store = &shard.site.store;
        let database = matches!(command.name, "get" | "mget")
            .then(|| store.database(self.database).ok())
            .flatten();
        database.map_or(0, |database| {
            args[1..]
                .iter()
                .map(|key| store.string_length(&database.name_of(key)))
                .sum()
        })
    }

    /// Looks at a later command in the input, for a local one that could travel to the home.
    pub(in crate::client) fn look_ahead(&mut self, server: &Server, args: &[&[u8]]) -> Lookahead {
        let command = args.first().and_then(|_| commands::find(args));
        // An invalid command has no effect.
        let Some(command) = command.filter(|command| command.takes(args.len())) else {
            return Lookahead::Carried;
        };
        let Some(shard) = server
            .shards
            .get(self.forwarded.range())
            .filter(|_| !command.waits(&args[1..]))
        else {
            return Lookahead::Stays;
        };
        match self.place(shard, command, args) {
            Place::Home { key, .. } if self.has_same_home(shard, &key) => {
                self.forwarding.is_carrying = true;
                Lookahead::Forwarded
            }
            Place::Everywhere
                if command.is_portable()
                    || command.has(flag::BESIDE_FORWARDED | flag::RUNS_QUEUE) =>
            {
                Lookahead::Carried
            }
            _ => Lookahead::Stays,
        }
    }

    /// Returns true if the running command must wait for a [barrier](Self::send_barrier).
    #[inline]
    pub(super) const fn needs_barrier(&self) -> bool {
        matches!(self.destination, Some(Destination::AfterBarrier(_)))
    }

    /// Makes the running command wait until this site has everything that its home has now.
    pub(super) fn send_barrier(&mut self, server: &mut Server, range: u16) -> Result<()> {
        self.open_batch(server, range, None)?;
        self.forwarded.push(&PING, to_owned(&[b"ping"]));
        self.forwarded.reserve(Slot::Barrier);
        self.stop = Some(Stop::Drain);
        Ok(())
    }

    /// Adds the running command to those that go to its destination.
    pub(super) fn forward(&mut self, server: &mut Server, call: Routed<'_>) -> Result<()> {
        let Routed {
            range,
            command,
            args,
        } = call;
        if !self.forwarded.has_room_in(self.database) {
            self.open_batch(server, range, None)?;
        }
        if uses_script_cache(command) {
            // This site sends the script to whichever site is the home when it is called.
            run_script_command(
                server.store_mut(range)?,
                &args[1..],
                &mut Replies::default(),
            );
        }
        if command.script == Some(ScriptSource::Text) {
            Script::remember(server.store_mut(range)?, args[1]);
        }
        self.forwarded.push(command, to_owned(args));
        self.forwarded
            .count(self.expected_strings(server.shard(range)?, command, args));
        self.forwarded.reserve(Slot::Command {
            command,
            is_muted: self.is_muted(),
        });
        self.forwarding.unsent += 1;
        if self.forwarding.unsent >= TURN {
            self.stop = Some(Stop::Yield);
        }
        Ok(())
    }

    /// Passes a command without keys to the home of all keys. Returns false if it runs here.
    pub(in crate::client) fn forward_without_keys(
        &mut self,
        server: &mut Server,
        call: Routed<'_>,
    ) -> Result<bool> {
        if server.shard(call.range)?.decides_about_all() {
            return Ok(false);
        }
        if self.transaction.is_running() {
            return Err("ERR this command runs at the home: call it without MULTI".into());
        }
        self.destination = Some(Destination::Home(Vec::new()));
        self.forwarding.is_planned = true;
        self.forward(server, call).map(|()| true)
    }

    /// Returns true if the running command has been at the homes of some ranges, and continues now.
    pub(in crate::client) const fn is_touring(&self) -> bool {
        self.forwarding.tour.is_some()
    }

    /// Runs a command at the home of each range. It stops for each result, and is then called again.
    ///
    /// A change of the functions runs only in the first range, from which the server copies it to the others.
    pub(in crate::client) fn run_at_each_home(
        &mut self,
        server: &mut Server,
        call: Routed<'_>,
    ) -> Result<()> {
        let Routed { command, args, .. } = call;
        if self.transaction.is_running() {
            return Err(
                "ERR this command runs at the homes of the ranges: call it without MULTI".into(),
            );
        }
        let mut tour = self.forwarding.tour.take().unwrap_or_default();
        let mut ranges = server.shards.ranges();
        ranges.retain(|range| *range >= tour.next);
        for range in ranges {
            let (shard, global) = self.use_shard(server, range)?;
            let place = if command.is_store() {
                self.place(shard, command, args)
            } else {
                shard
                    .refusal(&global.config, true, command.grows)
                    .map_or(Ok(()), Err)?;
                shard.site.place_of(b"", Mode::Decisions)
            };
            self.destination = destination_of(place, shard);
            tour.next = if command.is_store() {
                range + 1
            } else {
                u16::MAX
            };
            let start = self.out.bytes.len();
            if self.destination.is_none() {
                self.run(server, Routed { range, ..call });
            } else if let Err(error) = self.open_batch(server, range, None) {
                self.out.error(&error);
            } else {
                self.forwarded.push(command, to_owned(args));
                self.forwarded.reserve(Slot::Tour);
                self.forwarding.tour = Some(tour);
                self.stop = Some(Stop::Drain);
                return Ok(());
            }
            tour.note(self.out.bytes.split_off(start));
            if !command.is_store() {
                break;
            }
        }
        server.merge_shared();
        self.out.bytes.extend(tour.reply);
        Ok(())
    }

    /// Sends a transaction to its destination. Commands about the connection or this server stay here.
    pub(in crate::client) fn forward_transaction(
        &mut self,
        server: &mut Server,
        range: u16,
        queue: Vec<Queued>,
    ) -> Result<()> {
        let (shard, global) = server.shard_mut(range)?;
        let is_old = shard.site.store.format() < SESSION_COMMANDS;
        if is_old
            && queue
                .iter()
                .any(|(_, args)| SELECT.is_called_by(&borrowed(args)))
        {
            return Err(
                "EXECABORT some sites run an older Quipu, whose home cannot run SELECT for this site".into(),
            );
        }
        let mut needs_reads = false;
        for (command, args) in queue.iter().filter(|(command, _)| command.is_store()) {
            shard.track_reads(
                global,
                self.client.id,
                self.database,
                command,
                &borrowed(args),
            );
            needs_reads |= shard.track_script(
                global,
                self.client.id,
                self.database,
                command,
                &borrowed(args),
            );
        }
        let watched = self
            .transaction
            .watched()
            .map(|name| (ByteBuf::from(name), shard.site.watch_digest(name)))
            .collect();
        self.open_batch(server, range, Some(watched))?;
        self.forwarded.ask_for_reads(needs_reads);
        let has_several_ranges = server.shards.has_several();
        let shard = server.shard_mut(range)?.0;
        let mut steps = Vec::new();
        let mut database = Some(self.database.to_string());
        for (command, args) in queue {
            let call = borrowed(&args);
            let is_load = SCRIPT.subcommand_name(command) == Some("load");
            if is_load {
                // A later command can call the script.
                run_script_command(&mut shard.site.store, &call[1..], &mut Replies::default());
            }
            if command.script == Some(ScriptSource::Text) {
                Script::remember(&mut shard.site.store, call[1]);
            }
            let is_select = SELECT.is_called_by(&call);
            // Selecting the current database again changes nothing here.
            database.take_if(|current| is_select && call[1] != current.as_bytes());
            let is_for_both = is_select && database.is_none();
            let is_for_home = command.is_store()
                || !is_old && (is_select || is_load || is_stateless(&call))
                || changes_functions(command, has_several_ranges)
                || command.publishes()
                || self.place(shard, command, &call) != Place::Everywhere;
            if is_for_both || is_for_home {
                self.forwarded.push(command, to_owned(&call));
            }
            steps.push(if is_for_both {
                Step::Both((command, args))
            } else if is_for_home {
                Step::Home
            } else {
                Step::Here((command, args))
            });
        }
        // A task without commands would cancel its request.
        if steps.iter().all(|step| matches!(step, Step::Here(_))) {
            self.forwarded.push(&PING, to_owned(&[b"ping"]));
        }
        self.forwarded.reserve(Slot::Transaction {
            steps,
            is_muted: self.is_muted(),
        });
        self.forwarded.send(shard, &self.client);
        Ok(())
    }

    /// Returns a task without commands, with which the home of a key runs some for this client.
    pub(super) fn task(&self, server: &Server, key: Vec<u8>) -> Task {
        // The home checks the commands of scripts against the user's permissions, and against the range.
        let is_limited = server.acl.is_on() || server.ranges.is_some();
        let user = if is_limited {
            self.client.user().clone()
        } else {
            String::new()
        };
        Task {
            key: key.into(),
            database: self.database,
            user,
            ..Task::default()
        }
    }

    /// Begins a batch for the destination of the running command. A transaction has `watched` keys.
    fn open_batch(
        &mut self,
        server: &mut Server,
        range: u16,
        watched: Option<Vec<(ByteBuf, [u8; 20])>>,
    ) -> Result<()> {
        match self.destination.take() {
            Some(Destination::Home(key) | Destination::AfterBarrier(key)) => {
                let site = &server.shard(range)?.site;
                if let Some((_, home)) = site
                    .store
                    .homes
                    .home_of(&key)
                    .filter(|(_, home)| !site.is_reachable(&home.site))
                {
                    return Err(unreachable_home(&home.site).into());
                }
                self.forwarded.begin(range, key);
                self.forwarding.is_carrying = false;
            }
            Some(Destination::Same) => {}
            Some(Destination::Nowhere(error)) => return Err(error.into()),
            None => return Err(SEVERAL.into()),
        }
        let task = Task {
            watched,
            ..self.task(server, self.forwarded.key().to_vec())
        };
        self.forwarded
            .open(task, server.shard_mut(range)?.0, &self.client);
        Ok(())
    }

    /// Sends the commands that wait for further ones, because the input has no more for now.
    #[inline]
    pub(in crate::client) fn send_forwarded(&mut self, server: &mut Server) {
        if !self.forwarded.is_empty()
            && let Some(shard) = server.shards.get_mut(self.forwarded.range())
        {
            self.forwarded.send(shard, &self.client);
            self.forwarding.unsent = 0;
        }
    }

    /// Gives up the forwarded commands. Elements that the home has taken for them are put back.
    pub(in crate::client) fn abandon_forwarded(&mut self, server: &mut Server) {
        self.forwarded.abandon(server, &self.client);
        self.forwarding = Forwarding::default();
        self.destination = None;
    }

    /// Returns true if a result has arrived, or none is awaited.
    pub(in crate::client) fn can_collect(&self, server: &Server) -> bool {
        self.forwarded.is_empty() || self.forwarded.has_result(server)
    }

    /// Writes the replies of the forwarded commands whose results have arrived, until there is enough to send.
    #[inline]
    pub(in crate::client) fn collect_results(&mut self, server: &mut Server) {
        while !self.forwarded.is_empty()
            && !self.out.has_reached(OUTPUT)
            && let Some((batch, result)) = self.forwarded.take_result(server, &self.client)
        {
            self.answer_batch(server, batch, result.as_deref().map_err(String::as_str));
        }
    }

    fn answer_batch(&mut self, server: &mut Server, batch: SentBatch, result: Result<&[u8], &str>) {
        let start = self.out.bytes.len();
        let mut replies = split_replies(result.unwrap_or_default());
        let error = result.err().unwrap_or(UNKNOWN);
        for slot in batch.slots.all {
            let begin = self.out.bytes.len();
            let (command, is_muted) = match slot {
                Slot::Command { command, is_muted } => {
                    match replies.next() {
                        Some(reply) => play(reply, &mut self.out),
                        None => self.out.error(error),
                    }
                    (Some(command), is_muted)
                }
                Slot::Transaction { steps, is_muted } => {
                    match replies.next() {
                        Some(reply) => self.answer_transaction(server, reply, steps),
                        None => self.out.error(error),
                    }
                    (commands::named(b"exec"), is_muted)
                }
                Slot::Barrier => {
                    self.forwarding.barrier = Some(result.map(|_| ()).map_err(str::to_owned));
                    continue;
                }
                Slot::Tour => {
                    match replies.next() {
                        Some(reply) => play(reply, &mut self.out),
                        None => self.out.error(error),
                    }
                    self.forwarding
                        .tour
                        .get_or_insert_default()
                        .note(self.out.bytes.split_off(begin));
                    continue;
                }
                Slot::Deferred(bytes) => {
                    self.out.bytes.extend(bytes);
                    continue;
                }
            };
            if let (Some(command), Some(error)) = (command, self.out.error_at(begin)) {
                server.command_stats.note_error(error);
                server.command_stats.fail(command);
            }
            if is_muted {
                self.out.bytes.truncate(begin);
            }
        }
        let Ok((shard, global)) = server.shard_mut(self.forwarded.range()) else {
            return;
        };
        if batch.task.asks_for_reads() {
            shard.track_result(
                global,
                self.client.id,
                &batch.task,
                result.unwrap_or_default(),
            );
        }
        if self.forwarding.has_left
            && shard.put_back(global, &batch.task, result.unwrap_or_default())
        {
            self.forwarding.is_muted = true;
            self.reply_mode = ReplyMode::Off;
        } else if self.out.is_full() {
            shard.put_back(global, &batch.task, result.unwrap_or_default());
        }
        if self.forwarding.is_muted || self.out.is_full() {
            self.out.discard_from(start);
        }
        // The replies wait until the WAL has the result, and everything that the home knew.
        self.dependencies.note_result(shard);
        self.note_write(shard, global);
    }

    /// Writes the reply to `EXEC`, and runs the commands of the transaction that have stayed here.
    fn answer_transaction(&mut self, server: &mut Server, reply: &[u8], steps: Vec<Step>) {
        // Any other reply means that no command has run.
        let Some(elements) = elements_of(reply) else {
            return play(reply, &mut self.out);
        };
        let mut replies = split_replies(elements);
        self.destination = None;
        self.out.array(steps.len());
        for step in steps {
            let reply = if matches!(step, Step::Here(_)) {
                None
            } else {
                replies.next()
            };
            match (step, reply) {
                (Step::Here((command, args)) | Step::Both((command, args)), _) => {
                    self.transaction.start(&mut server.shards);
                    let call = Routed {
                        range: self.forwarded.range(),
                        command,
                        args: &borrowed(&args),
                    };
                    if let Err(error) = self.route(server, call) {
                        self.out.error(&error);
                    }
                    self.transaction.end(&mut server.shards);
                }
                (Step::Home, Some(reply)) => play(reply, &mut self.out),
                (Step::Home, None) => self.out.error(UNKNOWN),
            }
        }
    }

    /// Returns true if `CLIENT REPLY` has switched off the reply to the running command.
    const fn is_muted(&self) -> bool {
        matches!(self.reply_mode, ReplyMode::Skip | ReplyMode::Off)
    }
}

#[inline]
fn destination_of(place: Place, shard: &Shard) -> Option<Destination> {
    match place {
        Place::Everywhere => None,
        _ if shard.site.is_here(&place) || !shard.site.may_forward() => None,
        Place::Home { key, .. } => Some(Destination::Home(key)),
        Place::Several => Some(Destination::Nowhere(SEVERAL.to_owned())),
    }
}

/// Returns the place of `PUBSUB NUMSUB` on an ordinary channel. A home without a link cannot count this site's
/// subscribers, so the site then answers itself.
fn place_of_count(shard: &Shard, args: &[&[u8]]) -> Place {
    let is_linked = |home: &str| match home {
        ELECTED => shard.election.linked_leader().is_some(),
        fixed => shard.site.is_reachable(fixed),
    };
    match shard.site.place_of_count(args) {
        Place::Home { site, .. } if !is_linked(&site) => Place::Everywhere,
        place => place,
    }
}

/// Returns true for a subscription that an elected home must confirm, while its voters elect a leader.
fn awaits_leader(shard: &Shard, command: &CommandSpec, args: &[&[u8]]) -> bool {
    let kind = match command.name {
        "subscribe" => TopicKind::Channel,
        "psubscribe" => TopicKind::Pattern,
        "ssubscribe" => TopicKind::ShardChannel,
        _ => return false,
    };
    let is_elected =
        |name: &&[u8]| shard.site.homes_of_topic(kind, name).required == Some(ELECTED.into());
    shard.election.awaits_leader() && args[1..].iter().any(is_elected)
}

/// Returns true for a command that changes the functions. Several ranges have no common home for it.
fn changes_functions(command: &CommandSpec, has_several_ranges: bool) -> bool {
    command.writes && FUNCTION.subcommand_name(command).is_some() && !has_several_ranges
}

fn uses_script_cache(command: &CommandSpec) -> bool {
    matches!(
        SCRIPT.subcommand_name(command),
        Some("load" | "exists" | "flush")
    )
}

/// Returns the collections in which a transaction both reads and removes. It hands out what it removes.
fn taken_from(queue: &[Queued]) -> impl Iterator<Item = &[u8]> {
    let keys = |flag| {
        queue
            .iter()
            .filter(move |(command, _)| command.has(flag))
            .map(|(_, args)| &args[1][..])
    };
    keys(flag::REMOVES).filter(move |key| keys(flag::SELECTS).any(|other| other == *key))
}

pub(super) fn to_owned(args: &[&[u8]]) -> Vec<ByteBuf> {
    args.iter().map(|arg| ByteBuf::from(*arg)).collect()
}
