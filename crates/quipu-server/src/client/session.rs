//! The session of one client: the state that Redis keeps for each connection.

use std::rc::Rc;

use quipu_site::{Task, Wal};
use quipu_store::{Command, Output, Script, flag};
use tokio::sync::mpsc::UnboundedReceiver;

use crate::acl::{DEFAULT, Occasion};
use crate::client::commands::{self, Known, Transaction};
use crate::client::wait_for::WaitFor;
use crate::clock;
use crate::cluster::Touched;
use crate::net::resp::Writer;
use crate::pubsub::channels::{Outbox, Push, Subscriptions};
use crate::pubsub::monitor;
use crate::registry::buffers::Buffer;
use crate::server::{Client, Server};

/// The next step of a connection after a command.
#[derive(Default)]
pub(crate) enum After {
    /// Continues.
    #[default]
    Go,
    /// Continues after other clients have had their turn.
    Yield,
    /// Sends its replies and ends.
    Close,
    /// Replies once the goal is reached, or the time in milliseconds is over. 0 means no limit.
    Wait(WaitFor, u64),
    /// Continues a script.
    Script(Box<Script>),
    /// Executes the command again later, because a script or the client is paused.
    Retry,
}

/// The replies that `CLIENT REPLY` has switched off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Silence {
    #[default]
    None,
    /// `SKIP` was just called.
    AfterThis,
    /// The reply to this command is left out.
    This,
    All,
}

/// The state of one connection.
#[expect(clippy::struct_excessive_bools, reason = "they do not depend on each other")]
pub(crate) struct Session {
    pub(crate) client: Rc<Client>,
    pub(crate) out: Writer,
    pub(crate) is_authorized: bool,
    /// The selected database.
    pub(crate) database: usize,
    pub(crate) transaction: Transaction,
    pub(crate) subscriptions: Subscriptions,
    pub(crate) outbox: Outbox,
    /// The messages that the outbox receives.
    pub(crate) messages: UnboundedReceiver<Push>,
    pub(crate) after: After,
    pub(crate) silence: Silence,
    /// True if the command wrote messages, which `CLIENT REPLY` does not switch off.
    pub(crate) has_messages: bool,
    /// Another site has all changes made here by this client if it has the log up to this position.
    pub(crate) wrote: u64,
    /// True if a command may have changed something since the last replies were handed over.
    pub(crate) has_written: bool,
    /// The request to a home that the client waits for.
    pub(crate) asked: Option<(u64, Task)>,
    /// True after `READONLY`: reading commands run here, even if their keys have a home.
    pub(crate) reads_here: bool,
    /// False for a client over HTTP, which gets only replies.
    pub(crate) gets_messages: bool,
    /// The range of the shard that the client uses.
    pub(crate) range: u16,
    /// Other shards on which the replies depend that are not handed over yet.
    pub(crate) touched: Vec<Touched>,
    /// True after `PSYNC`, which only replicas call.
    pub(crate) is_replica: bool,
    /// The last command, if it was one of the store, and its name as the client wrote it.
    last: Option<&'static Command>,
    spelling: Vec<u8>,
}

impl Session {
    pub(crate) fn new(
        outbox: Outbox,
        messages: UnboundedReceiver<Push>,
        is_authorized: bool,
        range: u16,
    ) -> Self {
        Self {
            client: Rc::clone(&outbox.client),
            out: Writer::default(),
            is_authorized,
            database: 0,
            transaction: Transaction::default(),
            subscriptions: Subscriptions::default(),
            outbox,
            messages,
            after: After::Go,
            silence: Silence::None,
            has_messages: false,
            wrote: 0,
            has_written: false,
            asked: None,
            reads_here: false,
            gets_messages: true,
            range,
            touched: Vec::new(),
            is_replica: false,
            last: None,
            spelling: Vec::new(),
        }
    }

    /// Executes a command and writes its reply.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub(crate) fn execute(&mut self, server: &mut Server, args: &[&[u8]]) -> After {
        if args.is_empty() {
            return After::Go;
        }
        server.stats.commands += 1;
        let Some(command) = self.find(args) else {
            self.transaction.spoil();
            self.last = None;
            self.client.command.set("NULL");
            // The store writes the error for unknown commands.
            server.site.store.execute(args, &mut self.out);
            return After::Go;
        };
        if server.has_script()
            && let Some(held) = server.hold(command)
        {
            return held.unwrap_or_else(|busy| {
                self.refuse(server, command, busy);
                After::Go
            });
        }
        let max = server.config.max_commands;
        if max > 0
            && let Some(problem) = self.client.check_rate(max, server.site.store.now())
        {
            self.refuse(server, command, &problem);
        } else if let Err(problem) = self.check(server, command, args) {
            if server.has_new_room() {
                return After::Retry;
            }
            if !self.move_unlogged(server, command, args, &problem) {
                self.refuse(server, command, &problem);
            }
        } else if server.acl.is_on
            && !command.spec().has(flag::NO_AUTH)
            && let Some(problem) = server.deny(&self.client, command, args, Occasion::Sent)
        {
            self.refuse(server, command, &problem);
        } else if (server.pause.is_some()
            || server.eviction.is_behind
            || server.is_backlogged.get()
            || server.site.is_clock_unverified())
            && server.is_paused(self, command)
            || server.congestion.is_any() && server.throttles(self, command, args)
        {
            return After::Retry;
        } else if self.transaction.is_open() && !command.spec().has(flag::NO_QUEUE) {
            match self.transaction.push(command, args) {
                Ok(()) => self.out.status("QUEUED"),
                Err(problem) => self.refuse(server, command, problem),
            }
            self.show_state();
        } else if !(server.is_divided() && self.run_everywhere(server, command, args)) {
            self.run(server, command, args);
        }
        if matches!(self.after, After::Go) { After::Go } else { std::mem::take(&mut self.after) }
    }

    /// Returns the command that a line of arguments calls. Most clients repeat the same command many times.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    fn find(&mut self, args: &[&[u8]]) -> Option<Known> {
        if let Some(last) = self.last
            && self.spelling == args[0]
        {
            return Some(Known::Store(last));
        }
        let command = Known::find(args)?;
        self.client.command.set(command.name());
        // A command with subcommands may have another one next time.
        self.last = command.of_store().filter(|command| !command.has(flag::CONTAINER | flag::SUBCOMMAND));
        self.spelling.clear();
        self.spelling.extend_from_slice(args[0]);
        Some(command)
    }

    /// Replies with an error, which also ends the transaction or makes it fail.
    #[cold]
    fn refuse(&mut self, server: &mut Server, command: Known, problem: &str) {
        server.usage.refuse(command);
        if command.name() == "exec" {
            self.transaction.end(server);
            self.show_state();
            let problem = problem.strip_prefix("ERR ").unwrap_or(problem);
            self.out.error(&format!("EXECABORT Transaction discarded because of: {problem}"));
        } else {
            self.transaction.spoil();
            self.out.error(problem);
        }
    }

    /// Makes the checks that all commands have in common, and returns the error of the first that fails.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    fn check(&self, server: &Server, command: Known, args: &[&[u8]]) -> Result<(), String> {
        let name = command.name();
        command.spec().check(&args[1..])?;
        if !self.gets_messages && command.spec().has(flag::NO_REPLY) {
            return Err("ERR this command has no reply over HTTP".to_owned());
        }
        if !self.is_authorized && !command.spec().has(flag::NO_AUTH) {
            return Err("NOAUTH Authentication required.".to_owned());
        }
        if !self.out.is_resp3 && !self.subscriptions.is_empty() && !command.spec().has(flag::ALLOW_SUBSCRIBED)
        {
            return Err(format!(
                "ERR Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
            ));
        }
        if self.transaction.is_open() && command.spec().has(flag::NO_MULTI) {
            return Err("ERR Command not allowed inside a transaction".to_owned());
        }
        if command.spec().has_reserved_key(args) {
            return Err("ERR this key is reserved for the server".to_owned());
        }
        if server.ranges.is_some()
            && let Some(problem) = server.misplaced(&self.client, command, args)
        {
            return Err(problem);
        }
        match command {
            Known::Store(command) => match server.refusal(command.writes, command.grows) {
                None => Ok(()),
                Some(_) => server.refusal_of_call(command, args).map_or(Ok(()), Err),
            },
            Known::Server(_) if command.spec().has(flag::NEEDS_DATA) => {
                server.refusal(false, false).map_or(Ok(()), Err)
            }
            Known::Server(_) => Ok(()),
        }
    }

    /// Executes a command that was checked, in the entered shard.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub(crate) fn run(&mut self, server: &mut Server, command: Known, args: &[&[u8]]) {
        let start = self.out.bytes.len();
        let is_timed = server.usage.count(command) || server.slow.measures(command) || server.latency.is_on();
        if is_timed || server.tracking.is_on() || !server.monitors.is_empty() {
            self.run_observed(server, command, args, is_timed);
        } else {
            self.perform(server, command, args);
        }
        if self.out.bytes.get(start) == Some(&b'-') {
            server.usage.fail(command);
            if self.transaction.is_running() {
                // The reply to EXEC itself is a list.
                server.usage.note_error(&self.out.bytes[start..]);
            }
        }
    }

    #[expect(clippy::inline_always, reason = "the call takes a twentieth of the time of a quick command")]
    #[inline(always)]
    fn perform(&mut self, server: &mut Server, command: Known, args: &[&[u8]]) {
        match command {
            Known::Store(known) if known.is_script() => self.run_script(server, known, args),
            // In a transaction, nothing waits.
            Known::Store(known)
                if known.can_wait() && !self.transaction.is_running() && known.waits(&args[1..]) =>
            {
                self.run_waiting(server, known, args);
            }
            Known::Store(known) if server.site.may_forward() && self.forward(server, known, args) => {}
            Known::Store(known) => {
                if let Err(problem) = server.site.store.select(self.database) {
                    return self.out.error(problem);
                }
                if !known.writes {
                    server.site.store.count_lookups(known, &args[1..]);
                }
                let before = server.before(known, args);
                server.site.store.set_no_touch(self.client.is_no_touch.get());
                server.site.store.run(known, &args[1..], &mut self.out);
                server.site.store.set_no_touch(false);
                server.site.store.select_all();
                if let Some(before) = before {
                    server.report(before);
                }
                if known.writes {
                    self.note_write(server);
                    if !self.transaction.is_running() {
                        server.serve_waiting();
                    }
                }
            }
            Known::Server(known) => commands::run(known, server, self, args),
        }
    }

    /// Executes a command for those who measure it, or follow keys or commands.
    #[inline(never)]
    fn run_observed(&mut self, server: &mut Server, command: Known, args: &[&[u8]], is_timed: bool) {
        let begin = is_timed.then(clock::instant);
        if server.tracking.is_on()
            && let Known::Store(known) = command
        {
            server.note_reads(self.client.id, self.database, known, args);
        }
        self.perform(server, command, args);
        if server.tracking.is_on() {
            server.tell_stale(Some(self.client.id));
            let is_over =
                !(self.transaction.is_open() || self.transaction.is_running() || server.has_script());
            if is_over && !command.name().starts_with("client|") {
                server.end_choice(self.client.id);
            }
        }
        // After RESET, the client itself is no monitor.
        // A script is shown before its commands.
        let is_script = command.of_store().is_some_and(Command::is_script);
        if !server.monitors.is_empty() && !command.spec().has(flag::UNMONITORED) && !is_script {
            monitor::show(server, self, args);
        }
        if let Some(begin) = begin {
            let took = begin.elapsed();
            server.usage.time(command, took);
            let now = server.site.store.now();
            server.latency.note(
                if command.spec().is_quick() { "fast-command" } else { "command" },
                took,
                now,
            );
            server.slow.note(took, now, &self.client, args);
        }
    }

    /// Notes that the client waits for the next frame, which will have its changes.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub(crate) fn note_write(&mut self, server: &Server) {
        if let Some(following) = &server.following {
            following.progress.note_write(&self.client.address);
        }
        self.wrote = server.wal.end() + 1;
        self.has_written = true;
        server.note_backlog();
    }

    /// Completes the reply to a command that has waited. It is the only one in the buffer.
    pub(crate) fn end_late_reply(&mut self) {
        self.hush(0);
        if self.out.is_full() {
            self.out.discard_from(0);
        }
    }

    /// Removes the reply that begins at `start`, if `CLIENT REPLY` has switched it off.
    pub(crate) fn hush(&mut self, start: usize) {
        let has_messages = std::mem::take(&mut self.has_messages);
        if matches!(self.silence, Silence::This | Silence::All) && !has_messages {
            self.out.bytes.truncate(start);
        }
        self.silence = match self.silence {
            Silence::AfterThis => Silence::This,
            Silence::This => Silence::None,
            other => other,
        };
    }

    /// Replies once a goal is reached. In a transaction, replies at once.
    pub(crate) fn wait(&mut self, server: &mut Server, wait_for: WaitFor, millis: u64) {
        if self.transaction.is_running() || wait_for.is_reached(server) {
            wait_for.answer(server, &mut self.out);
        } else {
            self.after = After::Wait(wait_for, millis);
        }
    }

    /// Resets the session, and removes everything of it from the server except the client's entry.
    pub(crate) fn reset(&mut self, server: &mut Server) {
        server.enter(self.range);
        self.transaction.end(server);
        self.abandon(server);
        self.reads_here = false;
        self.subscriptions.end(server, self.client.id);
        server.monitors.retain(|monitor| monitor.client.id != self.client.id);
        server.drop_script(self.client.id);
        server.end_tracking(self.client.id);
        self.client.name.take();
        self.client.is_no_touch.set(false);
        self.client.buffers.is_protected.set(false);
        self.database = 0;
        self.silence = Silence::None;
        self.out.is_resp3 = false;
        self.client.user.replace(DEFAULT.to_owned());
        self.is_authorized = server.acl.users.is_open();
        self.show_state();
    }

    /// Updates the state that `CLIENT LIST` shows.
    pub(crate) fn show_state(&self) {
        let (names, patterns) = self.subscriptions.counts();
        let state = crate::server::ClientState {
            names,
            patterns,
            queued: self.transaction.queued(),
            is_resp3: self.out.is_resp3,
            database: self.database,
        };
        self.client.state.set(state);
        self.client.buffers.set(Buffer::Transaction, self.transaction.bytes());
        self.client.buffers.set(Buffer::Subscriptions, self.subscriptions.bytes());
    }
}
