//! The execution of one command.

use quipu_store::{CommandSpec, Database, Output, flag};

use super::admission::{Admission, admit};
use super::commands::sites;
use super::pipeline::Stop;
use super::session::Session;
use super::{commands, fan_out};
use crate::clock;
use crate::registry::client::Client;
use crate::server::Server;

impl Session {
    /// Executes a command and writes its reply.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub(super) fn execute(&mut self, server: &mut Server, args: &[&[u8]]) {
        if args.is_empty() {
            return;
        }
        server.global.counters.commands += 1;
        let Some(command) = self.find(args) else {
            self.transaction.abort_at_exec();
            // The store writes the error for unknown commands.
            quipu_store::execute(self.store(server), Database::STORED, args, &mut self.out);
            return;
        };
        match admit(server, self, command, args) {
            Admission::Wait => self.stop = Some(Stop::Retry),
            Admission::Refuse(error) => {
                if !sites::move_home_unlogged(server, self, command, args, &error) {
                    self.refuse(server, command, &error);
                }
            }
            Admission::Run if self.transaction.is_open() && !command.has(flag::NO_QUEUE) => {
                match self.transaction.push(command, args) {
                    Ok(()) => self.out.status("QUEUED"),
                    Err(error) => self.refuse(server, command, error),
                }
                self.show_state();
            }
            Admission::Run => self.route(server, command, args),
        }
    }

    /// Replies with an error, which also ends the transaction or makes it fail.
    #[cold]
    fn refuse(&mut self, server: &mut Server, command: &'static CommandSpec, error: &str) {
        server.command_stats.refuse(command);
        if command.has(flag::RUNS_QUEUE) {
            self.transaction.end(&mut server.shards);
            self.show_state();
            let error = error.strip_prefix("ERR ").unwrap_or(error);
            self.out.error(&format!("EXECABORT Transaction discarded because of: {error}"));
        } else {
            self.transaction.abort_at_exec();
            self.out.error(error);
        }
    }

    /// Runs an admitted command in the shards that it concerns.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub(super) fn route(&mut self, server: &mut Server, command: &'static CommandSpec, args: &[&[u8]]) {
        if !(server.shards.has_several() && fan_out::run(server, self, command, args)) {
            self.run(server, command, args);
        }
    }

    /// Runs an admitted command in the session's shard, and counts it.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub(super) fn run(&mut self, server: &mut Server, command: &'static CommandSpec, args: &[&[u8]]) {
        let start = self.out.bytes.len();
        let is_timed = server.command_stats.count(command)
            || server.slow.measures(command.is_quick())
            || server.global.latency.is_on();
        if is_timed || server.global.tracking.is_on() || !server.monitors.is_empty() {
            self.run_observed(server, command, args, is_timed);
        } else {
            self.perform(server, command, args);
        }
        if let Some(error) = self.out.error_at(start) {
            server.command_stats.fail(command);
            if self.transaction.is_running() {
                // The reply to EXEC itself is a list.
                server.command_stats.note_error(error);
            }
        }
    }

    #[expect(clippy::inline_always, reason = "the call takes a twentieth of the time of a quick command")]
    #[inline(always)]
    fn perform(&mut self, server: &mut Server, command: &'static CommandSpec, args: &[&[u8]]) {
        if !command.is_store() {
            return commands::run(command, server, self, args);
        }
        if command.is_script() {
            return self.run_script(server, command, args);
        }
        if server.shards.has_several()
            && let Some(result) = fan_out::read_keys(server, self, command, args)
        {
            return commands::respond(result, &mut self.out);
        }
        let (shard, global) = self.shard_mut(server);
        let database = match shard.site.store.database(self.database) {
            Ok(database) => database,
            Err(error) => return self.out.error(error),
        };
        // In a transaction, nothing waits.
        if command.blocking.is_some() && !self.transaction.is_running() && command.waits(&args[1..]) {
            return self.run_blocking(server, database, command, args);
        }
        if shard.site.may_forward()
            && let Some(place) = self.remote_place(shard, command, args)
        {
            return self.forward(server, place, command, args);
        }
        if !command.writes {
            command.count_lookups(&mut shard.site.store, database, &args[1..]);
        }
        shard.site.store.keys.set_no_touch(self.client.profile.is_no_touch.get());
        shard.run(global, database, command, args, &mut self.out);
        shard.site.store.keys.set_no_touch(false);
        if command.writes {
            self.finish_write(server);
        }
    }

    /// Runs a command that is timed, tracked or monitored.
    #[inline(never)]
    fn run_observed(
        &mut self,
        server: &mut Server,
        command: &'static CommandSpec,
        args: &[&[u8]],
        is_timed: bool,
    ) {
        let id = self.client.id;
        let begin = is_timed.then(clock::instant);
        if command.is_store() {
            let (shard, global) = self.shard_mut(server);
            shard.track_reads(global, id, self.database, command, args);
        }
        self.perform(server, command, args);
        let (shard, global) = self.shard_mut(server);
        shard.invalidate(global, Some(id));
        if !(self.transaction.is_open()
            || self.transaction.is_running()
            || global.has_script()
            || command.has(flag::KEEPS_CACHING))
        {
            global.tracking.set_choice(id, false);
        }
        let now = shard.site.store.now();
        // A script is shown before its commands.
        if !command.has(flag::UNMONITORED) && !command.is_script() {
            self.show_to_monitors(server, command, args);
        }
        if let Some(took) = begin.map(|begin| begin.elapsed()) {
            server.command_stats.time(command, took);
            let event = if command.is_quick() { "fast-command" } else { "command" };
            server.global.latency.note(event, took, now);
            let Client { address, profile, .. } = &*self.client;
            server.slow.note(took, now, address, &profile.name.borrow(), args, command.secrets_from(args));
        }
    }

    pub(super) fn show_to_monitors(&self, server: &mut Server, command: &CommandSpec, args: &[&[u8]]) {
        let now = self.shard(server).site.store.now();
        server.monitors.show(now, self.database, &self.client.address, args, command.secrets_from(args));
    }
}
