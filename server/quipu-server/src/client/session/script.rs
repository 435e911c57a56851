//! Runs the scripts of clients. A long script is executed in *steps*, time slices of a few milliseconds. In
//! between, other clients are served, but their commands on keys wait for the script's end or fail with `BUSY`.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use quipu_site::{HIDDEN_COMMAND, Publication, ScriptHost, Site};
use quipu_store::{CommandSpec, ErrorReply, Gauges, Output, Script, flag};

use super::Session;
use crate::acl::{Acl, CallContext};
use crate::client::commands;
use crate::client::fan_out::Routed;
use crate::client::pipeline::Stop;
use crate::cluster::route::IN_SCRIPT;
use crate::pubsub::monitor::Monitors;
use crate::registry::{Client, DeliveryTime};
use crate::server::eviction::recheck_if_full;
use crate::server::users::AclCheck;
use crate::server::{Server, ShardMoved};
use crate::shard::script::gauges;
use crate::shard::{Global, Shard};

/// The time after which a pipeline of scripts lets other clients run.
const MAX_TURN: Duration = Duration::from_millis(50);

/// The script duration from which the liveness timers are reset. The messages of other sites stay unread during a
/// script, so those sites would otherwise seem to have failed.
const LONG_SCRIPT: Duration = Duration::from_secs(1);

thread_local! {
    /// The length of the current *turn*: the time that scripts have run since they last yielded to other clients.
    static TURN: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Executes the commands of a script as those of its client.
struct ScriptClient<'a> {
    shard: &'a mut Shard,
    global: &'a mut Global,
    acl: &'a mut Acl,
    monitors: &'a mut Monitors,
    id: u64,
    database: usize,
}

impl ScriptClient<'_> {
    /// Runs a script for some milliseconds, and invalidates the changed keys in client-side caches. Returns true if
    /// the script has ended.
    fn step(&mut self, script: &mut Script, out: &mut dyn Output) -> bool {
        let is_done = self.resume(script, out);
        self.shard.invalidate(self.global, Some(self.id));
        self.shard.update_script_limit_and_log(&self.global.config);
        is_done
    }

    /// Fails if a command is renamed, or the client's user may not run it.
    fn check_permission(
        &mut self,
        command: &CommandSpec,
        args: &[&[u8]],
    ) -> Result<(), ErrorReply> {
        if self.acl.renames.hides(args[0]) {
            return Err(HIDDEN_COMMAND.into());
        }
        if !self.acl.is_on() {
            return Ok(());
        }

        let client = self
            .global
            .clients
            .get(self.id)
            .ok_or("ERR the client of this script was disconnected")?;
        let mut acl = AclCheck::new(self.acl, self.global, self.shard.host.site().now());
        Ok(acl.check(client, command, args, CallContext::Script)?)
    }

    fn show_to_monitors(&mut self, args: &[&[u8]]) {
        let now = self.shard.host.site().now();
        self.monitors
            .show(now, self.database, "lua", args, |_| false);
    }
}

impl ScriptHost for ScriptClient<'_> {
    fn site(&mut self) -> &mut Site {
        self.shard.host.site_mut()
    }

    fn call(&mut self, command: &'static CommandSpec, args: &[&[u8]], out: &mut dyn Output) {
        if let Err(error) = self.check_permission(command, args) {
            return out.error(&error);
        }

        let Self {
            shard,
            global,
            id,
            database,
            ..
        } = self;
        if let Some(range) = global.config.range(shard.range())
            && !range.holds(command.keys_of(args))
        {
            return out.error(IN_SCRIPT);
        }
        let needs_memory = command.grows && !shard.host.site().script_allows_oom();
        let available = shard.check_available(command.writes, needs_memory);
        if let Err(error) = available.and_then(|()| shard.check_removal(command, args)) {
            return out.error(&error.to_string());
        }

        shard.track_reads(global, *id, *database, command, args);
        let database = match shard.host.site().database(*database) {
            Ok(database) => database,
            Err(error) => return out.error(&error),
        };
        if let Err(error) = shard.host.site().check_home(database, command, &args[1..]) {
            return out.error(&error.to_string());
        }

        shard.run(global, database, command, args, out);
        self.show_to_monitors(args);
    }

    fn admit(&mut self, args: &[&[u8]]) -> Result<(), ErrorReply> {
        if let Some(command) = commands::find(args) {
            self.check_permission(command, args)?;
        }
        self.show_to_monitors(args);
        Ok(())
    }

    fn allows(&self, args: &[&[u8]]) -> Option<bool> {
        let command = commands::find(args)?;
        let Self { acl, global, .. } = self;
        let is_allowed = |client: &Rc<Client>| acl.users().allows(&client.user(), command, args);
        Some(!acl.is_on() || global.clients.get(self.id).is_some_and(is_allowed))
    }

    fn database(&self) -> usize {
        self.database
    }

    fn is_full(&self) -> bool {
        self.shard.host.site().rejection(true).is_some()
    }

    fn gauges(&self) -> Gauges {
        gauges(&self.global.config)
    }

    fn call_other(&mut self, args: &[&[u8]], out: &mut dyn Output) -> bool {
        let Some(command) = commands::find(args) else {
            return false;
        };

        if let Err(error) = self.check_permission(command, args) {
            out.error(&error);
        } else if let Err(error) = self.shard.host.site().check_publication(args) {
            out.error(&error.to_string());
        } else if let Some(message) = Publication::of_call(args) {
            out.integer(
                self.shard
                    .publish(self.global, message, DeliveryTime::AfterWrites),
            );
            self.show_to_monitors(args);
        } else if command.has(flag::PUBSUB) && command.has(flag::SUBCOMMAND) {
            self.shard.host.site().run_pubsub_command(args, out);
        } else {
            out.error("ERR This Redis command is not allowed from script");
        }
        true
    }
}

/// Adds the run time of a script that has finished in one step to the current turn. Returns true, and begins a new
/// turn, if the pipeline must yield to other clients.
fn count_turn_time(time: Duration) -> bool {
    let total = TURN.take() + time;
    if total <= MAX_TURN {
        TURN.set(total);
    }
    total > MAX_TURN
}

impl Session {
    /// Forwards a script to its home, or runs it here. If it does not finish in its first step, the pipeline stops with
    /// [`Stop::Script`]. In a transaction, it always runs to its end.
    pub(super) fn run_script(
        &mut self,
        server: &mut Server,
        call: Routed<'_>,
    ) -> commands::Result<()> {
        let Routed {
            range,
            command,
            args,
        } = call;
        self.show_to_monitors(server, server.site(range)?.now(), call);

        let (shard, global) = server.shard_mut(range)?;
        if global.config.ranges.is_some()
            && shard.host.site().script_refuses_cluster(command, args[1])
        {
            return Err("ERR Can not run script on cluster, 'no-cluster' flag is set.".into());
        }

        if self.destination.is_some() {
            let needs_reads =
                shard.track_script(global, self.client.id, self.database, command, args);
            self.forward(server, call)?;
            if needs_reads {
                self.forwarder.request_reads();
            }
            return Ok(());
        }

        if !self.transaction.is_running() {
            // Memory is not measured while the script runs, and may have become free since the latest check.
            recheck_if_full(server, range);
        }
        let mut script = server.site_mut(range)?.begin_script(command, &args[1..])?;
        let mut caller = self.script_client(server, range)?;
        if self.transaction.is_running() {
            caller.run_to_end(&mut script, &mut self.out);
        } else if !caller.step(&mut script, &mut self.out) {
            if !script.has_written() {
                // The replies of other clients need not wait for the script.
                caller.shard.commit(caller.global);
            }
            caller.global.script.begin(self.client.id, &script, args);
            self.stop = Some(Stop::Script(range, Box::new(script)));
            return Ok(());
        } else if count_turn_time(script.time()) {
            self.stop = Some(Stop::Yield);
        }

        self.dependencies.record_script(caller.shard);
        if script.has_written() {
            self.finish_write(caller.shard, caller.global);
        }
        Ok(())
    }

    /// Executes the next part of a script. Returns true if it has ended, and its reply is complete.
    pub(in crate::client) fn continue_script(
        &mut self,
        server: &mut Server,
        range: u16,
        script: &mut Script,
    ) -> bool {
        if server.global.script.is_killed() {
            script.stop("Script killed by user with SCRIPT KILL.", &mut self.out);
        } else if let Ok(mut caller) = self.script_client(server, range) {
            if !caller.step(script, &mut self.out) {
                server.global.script.update(script);
                return false;
            }
        } else {
            script.stop(
                "The keys of the script have moved to another server.",
                &mut self.out,
            );
        }

        let elapsed = server.global.script.end(self.client.id);
        server
            .global
            .tracking
            .set_caching_override(self.client.id, false);
        if let Ok((shard, global)) = server.shard_mut(range) {
            self.dependencies.record_script(shard);
            if script.has_written() {
                self.finish_write(shard, global);
            }
            if elapsed >= Some(LONG_SCRIPT) {
                shard.reset_liveness_timers(global);
            }
        }

        self.end_late_reply();
        true
    }

    fn script_client<'a>(
        &self,
        server: &'a mut Server,
        range: u16,
    ) -> Result<ScriptClient<'a>, ShardMoved> {
        let Server {
            shards,
            global,
            acl,
            monitors,
            ..
        } = server;
        let shard = shards.get_mut(range).ok_or(ShardMoved)?;
        Ok(ScriptClient {
            shard,
            global,
            acl,
            monitors,
            id: self.client.id,
            database: self.database,
        })
    }
}
