//! The execution of one command, in these steps:
//!
//! 1. `execute` does the work around every command: push messages, `CLIENT REPLY` and the output limit.
//! 2. `dispatch` chooses the shard and the home, and admits or queues the command.
//! 3. `route` fans it out to several shards if necessary. `run` counts, times and monitors it in each.
//! 4. `perform` forwards it to its home, or calls its handler.

use quipu_site::CommandClient;
use quipu_store::{CommandSpec, Output, Routing, flag, reject_unknown};

use super::Session;
use crate::acl::Renaming;
use crate::client::admission::{Admission, admit};
use crate::client::commands::{self, Result, sites};
use crate::client::fan_out::{self, Routed};
use crate::client::pipeline::{MAX_OUTPUT, Stop};
use crate::clock;
use crate::registry::Client;
use crate::server::Server;

impl Session {
    /// Executes a command and writes its reply. Returns a [`Stop`] if the pipeline must stop. With some stops the
    /// command has not run, and must be executed again.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub(in crate::client) fn execute(
        &mut self,
        server: &mut Server,
        args: &[&[u8]],
    ) -> Result<(), Stop> {
        self.deliver_waiting();
        if self.subscriptions.has_deferred()
            && self.subscriptions.must_wait(server, commands::find(args))
        {
            return Err(Stop::Retry(server.shards.first().range()));
        }

        let start = self.out.bytes.len();
        let result = match args {
            [] => Ok(()),
            _ if server.acl.renames.is_empty() => self.dispatch(server, args),
            _ => self.dispatch_renamed(server, args),
        };
        if let Err(error) = result {
            self.out.error(&error);
        }

        let yields = match self.stop.take() {
            None => false,
            Some(Stop::Yield) => true,
            // The reply follows later, or it is the last one.
            Some(stop) => return Err(stop),
        };
        // A command that runs at the home of each range can end before the last range: it is rejected when it resumes,
        // or the other ranges have moved away. Drop its progress, so that the next command does not continue it.
        self.each_home = None;

        if let Some(error) = self.out.error_at(start) {
            server.command_stats.record_error(error);
            self.subscriptions.defer_error(server, &mut self.out, start);
        }
        self.suppress_reply(start);
        if self.forwarder.has_pending() {
            self.forwarder.defer(&mut self.out.bytes, start);
        }

        if yields {
            return Err(Stop::Yield);
        }
        if !self.out.has_reached(MAX_OUTPUT) {
            return Ok(());
        }
        if self.out.is_full() {
            self.out.discard_from(start);
        }
        Err(Stop::Yield)
    }

    /// Undoes `rename-command`, and dispatches the command by its original name, which transactions and homes use. The
    /// server's own connection, through which `REPLICAOF` writes, already sends that name.
    #[inline(never)]
    fn dispatch_renamed(&mut self, server: &mut Server, args: &[&[u8]]) -> Result<()> {
        let original;
        let args = match server.acl.renames.lookup(args[0]) {
            _ if self.client.is_measuring() && args[0] == b"MEMORY" => args,
            Renaming::To(name) if !self.client.is_own() => {
                original = [&[name.as_bytes()], &args[1..]].concat();
                &original
            }
            Renaming::Removed if !self.client.is_own() => {
                self.transaction.abort_at_exec();
                reject_unknown(args, &mut self.out);
                return Ok(());
            }
            _ => args,
        };
        self.dispatch(server, args)
    }

    /// Chooses the shard of a command, and then refuses, delays, queues or runs it.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    fn dispatch(&mut self, server: &mut Server, args: &[&[u8]]) -> Result<()> {
        let range = fan_out::choose_range(server, self, args);
        let (shard, global) = self.use_shard(server, range)?;
        let Some(command) = self.resolve_command(args) else {
            global.counters.commands += 1;
            self.transaction.abort_at_exec();
            reject_unknown(args, &mut self.out);
            return Ok(());
        };
        let call = Routed {
            range,
            command,
            args,
        };

        let may_forward = shard.host.site().may_forward()
            && !shard
                .host
                .site()
                .is_certainly_local(self.database, command, &args[1..]);
        if (may_forward || self.needs_plan()) && !self.plan(server, call)? {
            return Ok(());
        }
        server.global.counters.commands += 1;

        match admit(server, self, call)? {
            Admission::Wait => self.postpone(server, Stop::Retry(range)),
            Admission::Throttle => self.postpone(server, Stop::Throttle),
            Admission::Refuse(error) if error.is_temporary() && self.is_setup(command) => {
                self.postpone(server, Stop::Outage);
            }
            Admission::Refuse(error) => {
                if !sites::move_home_unlogged(server, self, call, &error) {
                    self.refuse(server, command, &error.to_string());
                }
            }
            Admission::Run if self.transaction.is_open() && !command.has(flag::NO_QUEUE) => {
                match self.transaction.push(command, args) {
                    Ok(()) => self.out.status("QUEUED"),
                    Err(error) => self.refuse(server, command, &error.to_string()),
                }
                self.report_state();
            }
            Admission::Run
                if command.has(flag::RUNS_QUEUE) && self.transaction.has_preconditions() =>
            {
                self.postpone(server, Stop::BeforeExec);
            }
            Admission::Run if self.needs_barrier() => self.send_barrier(server, range)?,
            Admission::Run => {
                if command.routing != Routing::ByKey {
                    self.log_flushes(server, command);
                }
                self.route(server, call)?;
            }
        }
        Ok(())
    }

    /// Returns true for a command that client libraries send by themselves, to set up a connection or to restore it. No
    /// application could repeat such a command, so it never gets a temporary error.
    fn is_setup(&self, command: &CommandSpec) -> bool {
        const NAMES: &str = "auth client hello psubscribe punsubscribe readonly readwrite select ssubscribe \
                             subscribe sunsubscribe unsubscribe";
        let name = command.name.split('|').next();
        self.gets_messages
            && !self.transaction.is_open()
            && NAMES.split(' ').any(|setup| name == Some(setup))
    }

    /// Logs a call of `FLUSHALL` or `FLUSHDB`, also in a transaction. The time shows which backup still has the keys.
    fn log_flushes(&self, server: &Server, command: &CommandSpec) {
        let log = |command: &CommandSpec| {
            if matches!(command.name, "flushall" | "flushdb") && !self.is_fanning_out() {
                server.global.logger.notice(format!(
                    "the user {} at {} has sent {}",
                    self.client.user().escape_debug(),
                    self.client.address,
                    command.name.to_ascii_uppercase()
                ));
            }
        };

        if command.has(flag::RUNS_QUEUE) {
            self.transaction
                .commands()
                .for_each(|(queued, _)| log(queued));
        } else {
            log(command);
        }
    }

    /// Stops the pipeline at a command that is dispatched again later. Only its last attempt counts towards the total of
    /// commands and the client's rate limit.
    #[cold]
    pub(super) fn postpone(&mut self, server: &mut Server, stop: Stop) {
        let counters = &mut server.global.counters;
        counters.commands = counters.commands.saturating_sub(1);
        self.client.refund_rate();
        self.stop = Some(stop);
    }

    /// Replies with an error. A refused `EXEC` discards its transaction. Any other command makes a later `EXEC` fail.
    #[cold]
    fn refuse(&mut self, server: &mut Server, command: &'static CommandSpec, error: &str) {
        server.command_stats.record_rejected(command);

        if command.has(flag::RUNS_QUEUE) {
            self.end_transaction(&mut server.shards);
            let error = error.strip_prefix("ERR ").unwrap_or(error);
            self.out.error(&format!(
                "EXECABORT Transaction discarded because of: {error}"
            ));
        } else {
            self.transaction.abort_at_exec();
            self.out.error(error);
        }
    }

    /// Runs an admitted command in the shards that it concerns.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub(in crate::client) fn route(&mut self, server: &mut Server, call: Routed<'_>) -> Result<()> {
        // A plain read in one shard is recorded with its keys.
        let has_own_record = call.command.has(flag::PLAIN_READ) && !server.shards.has_several();
        if self.destination.is_none() && !has_own_record {
            self.dependencies.record_command(call.command);
        }
        let is_done = server.shards.has_several() && fan_out::run(server, self, call)?;
        if !is_done {
            self.run(server, call);
        }
        Ok(())
    }

    /// Runs an admitted command in the shard of a range, and counts it.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub(in crate::client) fn run(&mut self, server: &mut Server, call: Routed<'_>) {
        let command = call.command;
        let start = self.out.bytes.len();
        let is_timed = server.command_stats.record_call(command)
            || server
                .slow_log
                .measures(command.is_quick_with(call.args.len()))
            || server.global.latency.is_on();
        if is_timed || server.global.tracking.is_on() || !server.monitors.is_empty() {
            self.run_observed(server, call, is_timed);
        } else {
            self.perform(server, call);
        }

        if let Some(error) = self.out.error_at(start) {
            server.command_stats.record_failed(command);
            if self.transaction.is_running() {
                // `execute` sees only the reply to `EXEC`, which is an array, so count the error here.
                server.command_stats.record_error(error);
            }
        }
    }

    /// Passes a command to its home, or to its handler here.
    #[expect(
        clippy::inline_always,
        reason = "the call takes a twentieth of the time of a quick command"
    )]
    #[inline(always)]
    fn perform(&mut self, server: &mut Server, call: Routed<'_>) {
        // The handlers of scripts and of `EXEC` forward these commands themselves.
        let result = if self.destination.is_some()
            && !call.command.is_script()
            && !call.command.has(flag::RUNS_QUEUE)
        {
            self.forward(server, call)
        } else if !call.command.is_store() {
            return commands::respond(commands::run(server, self, call), &mut self.out);
        } else if call.command.is_script() {
            self.run_script(server, call)
        } else if server.shards.has_several()
            && let Some(result) = fan_out::read_across_shards(server, self, call)
        {
            self.dependencies.record_read_of_all(&server.shards, call);
            return commands::respond(result, &mut self.out);
        } else {
            self.run_in_store(server, call)
        };
        if let Err(error) = result {
            self.out.error(&error);
        }
    }

    /// Runs a command of the store here, or lets it block.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    fn run_in_store(&mut self, server: &mut Server, call: Routed<'_>) -> Result<()> {
        let Routed {
            range,
            command,
            args,
        } = call;
        let (shard, global) = server.shard_mut(range)?;
        let database = shard.host.site().database(self.database)?;

        // In a transaction, nothing waits.
        if command.blocking.is_some() && !self.transaction.is_running() && command.waits(&args[1..])
        {
            return self.run_blocking(server, call);
        }

        let client = CommandClient {
            id: self.client.id,
            is_no_touch: self.client.profile.is_no_touch.get(),
        };
        shard
            .host
            .site_mut()
            .run_for(client, database, command, &args[1..], &mut self.out);
        shard.publish_events(global);

        if command.writes && !command.only_reads(&args[1..]) {
            self.finish_write(shard, global);
        } else {
            self.dependencies
                .record_read(shard, database, command, &args[1..]);
        }
        Ok(())
    }

    /// Runs a command that is timed, tracked or monitored.
    #[inline(never)]
    fn run_observed(&mut self, server: &mut Server, call: Routed<'_>, is_timed: bool) {
        let Routed {
            range,
            command,
            args,
        } = call;
        let id = self.client.id;
        let started = is_timed.then(clock::instant);
        if command.is_store()
            && let Ok((shard, global)) = server.shard_mut(range)
        {
            shard.track_reads(global, id, self.database, command, args);
        }
        self.perform(server, call);

        // Without the shard, the reply is an error.
        let Ok((shard, global)) = server.shard_mut(range) else {
            return;
        };
        shard.invalidate(global, Some(id));

        // `CLIENT CACHING` applies to the next command, or to the whole of a transaction or script.
        let keeps_caching_override = self.transaction.is_open()
            || self.transaction.is_running()
            || global.script.is_paused()
            || command.has(flag::KEEPS_CACHING);
        if !keeps_caching_override {
            global.tracking.set_caching_override(id, false);
        }

        let now = shard.host.site().now();
        // A script was already shown to monitors, before the commands that it has called.
        if !command.has(flag::UNMONITORED) && !command.is_script() {
            self.show_to_monitors(server, now, call);
        }

        if let Some(started) = started {
            let elapsed = started.elapsed();
            server.command_stats.record_duration(command, elapsed);
            let event = if command.is_quick() {
                "fast-command"
            } else {
                "command"
            };
            server.global.latency.record(event, elapsed, now);

            let Client {
                address, profile, ..
            } = &*self.client;
            server
                .slow_log
                .record(elapsed, now, address, &profile.name.borrow(), args, |at| {
                    command.is_secret(args, at)
                });
        }
    }

    pub(super) fn show_to_monitors(&self, server: &mut Server, now: u64, call: Routed<'_>) {
        let Routed { command, args, .. } = call;
        server
            .monitors
            .show(now, self.database, &self.client.address, args, |at| {
                command.is_secret(args, at)
            });
    }
}
