//! Scripts that take long: other clients are served between their steps.
//!
//! While a script is paused, the store must not change. Commands on the content wait for its end, or are refused with
//! `BUSY` after a while. Nothing is committed, and messages of other sites wait.

use std::cell::Cell;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use quipu_store::{Caller, Command, Gauges, Output, Script, Store};

use crate::acl::Occasion;
use crate::client::commands::Known;
use crate::client::session::{After, Session};
use crate::clock;
use crate::cluster::IN_SCRIPT;
use crate::logging::Level;
use crate::pubsub::monitor;
use crate::server::Server;

/// Interval at which those who wait for a script look whether it has ended.
pub(crate) const PAUSE: Duration = Duration::from_millis(5);

/// The time after which a pipeline of scripts lets other clients run.
const MAX_TURN: Duration = Duration::from_millis(50);

/// The time of a script from which the unread messages of other sites could be taken for silence.
const LONG: Duration = Duration::from_secs(1);

thread_local! {
    /// The time that scripts have run since the latest such break.
    static TURN: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// The errors of commands that a script or a function has kept waiting. Clients know them from Redis.
const BUSY: [&str; 2] = [
    "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.",
    "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE.",
];

/// The paused script.
pub(crate) struct Running {
    /// The name of the function that runs, if it is one of a library, and the arguments of its call.
    function: Option<(String, Vec<Vec<u8>>)>,
    since: Instant,
    client: u64,
    has_written: bool,
    is_killed: bool,
}

impl Running {
    fn busy(&self) -> &'static str {
        BUSY[usize::from(self.function.is_some())]
    }
}

impl Server {
    /// Returns true while a script is paused.
    #[inline]
    pub(crate) const fn has_script(&self) -> bool {
        self.script.is_some()
    }

    /// Returns what a client must do with a command while a script is paused: nothing special, wait, or reply with an
    /// error.
    pub(crate) fn hold(&self, command: Known) -> Option<Result<After, &'static str>> {
        let script = self.script.as_ref().filter(|_| {
            !command.spec().has(quipu_store::flag::ALLOW_BUSY | quipu_store::flag::BESIDE_SCRIPTS)
        })?;
        let is_patient = script.since.elapsed() < Duration::from_millis(self.timeout);
        Some(if is_patient { Ok(After::Retry) } else { Err(script.busy()) })
    }

    /// Shows the paused function, with its call and its time in milliseconds. Returns false if there is none.
    pub(crate) fn show_function(&self, out: &mut dyn Output) -> bool {
        let Some(script) = &self.script else { return false };
        let Some((name, args)) = &script.function else { return false };
        out.map(3);
        out.bulk(b"name");
        out.bulk(name.as_bytes());
        out.bulk(b"command");
        out.array(args.len());
        for arg in args {
            out.bulk(arg);
        }
        out.bulk(b"duration_ms");
        out.integer(i64::try_from(script.since.elapsed().as_millis()).unwrap_or(i64::MAX));
        true
    }

    /// Ends the paused script or function at its next step. Fails with the error reply.
    pub(crate) fn kill_script(&mut self, is_function: bool) -> Result<(), &'static str> {
        match &mut self.script {
            None => Err("NOTBUSY No scripts in execution right now."),
            Some(script) if script.function.is_some() != is_function => Err(script.busy()),
            Some(script) if script.has_written => Err(
                "UNKILLABLE Sorry the script already executed write commands against the dataset. You can either wait the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command.",
            ),
            Some(script) => {
                script.is_killed = true;
                Ok(())
            }
        }
    }

    /// Returns the measures for the budgets of scripts.
    pub(crate) fn gauges(&self) -> Gauges {
        static BEGIN: OnceLock<Instant> = OnceLock::new();
        Gauges { clock: || BEGIN.get_or_init(clock::instant).elapsed(), allocated: self.config.allocated }
    }

    /// Passes `maxmemory` to the store, and writes the messages of `redis.log`. Scripts of other sites need this periodically.
    pub(crate) fn tend_scripts(&mut self) {
        let max = usize::try_from(self.config.max_memory).ok().filter(|max| *max > 0);
        self.site.store.limit_scripts(max);
        let log = self.site.store.take_script_log();
        for (level, text) in log.messages {
            let levels = [Level::Debug, Level::Verbose, Level::Notice];
            let level = levels.get(usize::from(level)).copied().unwrap_or(Level::Warning);
            self.logger.log(level, format!("script: {text}"));
        }
        if log.dropped > 0 {
            self.logger
                .log(Level::Notice, format!("scripts log too much: {} messages were dropped", log.dropped));
        }
    }

    /// Forgets the paused script of a client that has left. Its changes stay, as after an error.
    pub(crate) fn drop_script(&mut self, client: u64) {
        if self.script.as_ref().is_some_and(|script| script.client == client) {
            self.script = None;
            self.changed.notify_one();
        }
    }
}

/// Executes the commands of a script as those of its client.
struct Client<'a> {
    server: &'a mut Server,
    id: u64,
    database: usize,
}

impl Client<'_> {
    /// Returns the error if the client's user may not run a command.
    fn denial(&mut self, command: Known, args: &[&[u8]]) -> Option<String> {
        if !self.server.acl.is_on {
            return None;
        }
        match self.server.clients.get(&self.id).cloned() {
            Some(client) => self.server.deny(&client, command, args, Occasion::Script),
            None => Some("ERR the client of this script was disconnected".to_owned()),
        }
    }

    fn show(&mut self, args: &[&[u8]]) {
        monitor::show_from(self.server, self.database, &"lua", args);
    }
}

impl Caller for Client<'_> {
    fn store(&mut self) -> &mut Store {
        &mut self.server.site.store
    }

    fn call(&mut self, command: &'static Command, args: &[&[u8]], out: &mut dyn Output) {
        if let Some(problem) = self.denial(Known::Store(command), args) {
            return out.error(&problem);
        }
        let server = &mut *self.server;
        if server.own_range().is_some_and(|range| !range.holds(Known::Store(command), args)) {
            return out.error(IN_SCRIPT);
        }
        let grows = command.grows && !server.site.store.allows_oom();
        if let Some(problem) = server.refusal(command.writes, grows) {
            return out.error(&problem);
        }
        server.note_reads(self.id, self.database, command, args);
        if let Err(problem) = server.site.store.select(self.database) {
            return out.error(problem);
        }
        let database = server.site.store.database(self.database).unwrap_or(quipu_store::Database::STORED);
        if let Some(problem) = server.site.refuse_elsewhere(database, command, &args[1..]) {
            server.site.store.select_all();
            return out.error(&problem);
        }
        let before = server.before(command, args);
        server.site.store.run(command, &args[1..], out);
        server.site.store.select_all();
        if let Some(before) = before {
            server.report(before);
        }
        server.spill();
        self.show(args);
    }

    fn admit(&mut self, args: &[&[u8]]) -> Result<(), String> {
        if let Some(problem) = Known::find(args).and_then(|command| self.denial(command, args)) {
            return Err(problem);
        }
        self.show(args);
        Ok(())
    }

    fn allows(&self, args: &[&[u8]]) -> Option<bool> {
        let (command, acl) = (Known::find(args)?, &self.server.acl);
        let client = self.server.clients.get(&self.id);
        Some(
            !acl.is_on
                || client.is_some_and(|client| acl.users.allows(&client.user.borrow(), command.spec(), args)),
        )
    }

    fn database(&self) -> usize {
        self.database
    }

    fn is_full(&self) -> bool {
        self.server.site.refusal(true).is_some()
    }

    fn gauges(&self) -> Option<Gauges> {
        Some(self.server.gauges())
    }

    fn call_other(&mut self, args: &[&[u8]], out: &mut dyn Output) -> bool {
        let command = Known::find(args);
        if let Some(problem) = command.and_then(|command| self.denial(command, args)) {
            out.error(&problem);
            return true;
        }
        match (command.map(Known::name), args) {
            (Some("publish"), [_, channel, payload]) => {
                out.integer(self.server.publish(channel, payload));
                self.show(args);
            }
            (Some(_), _) => out.error("ERR This Redis command is not allowed from script"),
            _ => return false,
        }
        true
    }
}

/// Counts the time of a script that has not paused. Returns true if other clients must get their turn.
fn ends_turn(time: Duration) -> bool {
    let total = TURN.take() + time;
    if total <= MAX_TURN {
        TURN.set(total);
    }
    total > MAX_TURN
}

impl Session {
    /// Executes a script, or its first part.
    pub(crate) fn run_script(&mut self, server: &mut Server, command: &Command, args: &[&[u8]]) {
        monitor::show(server, self, args);
        if server.ranges.is_some() && server.site.store.refuses_cluster(command, args[1]) {
            return self.out.error("ERR Can not run script on cluster, 'no-cluster' flag is set.");
        }
        if server.site.may_forward() && self.forward(server, command, args) {
            return;
        }
        if !self.transaction.is_running() {
            // Memory is not measured while the script runs, and may have become free since the latest look.
            server.has_new_room();
        }
        let mut script = match server.site.store.begin_script(command, &args[1..]) {
            Ok(script) => script,
            Err(problem) => return self.out.error(&problem),
        };
        if self.transaction.is_running() {
            let id = self.client.id;
            script.run_at_once(&mut Client { server, id, database: self.database }, &mut self.out);
        } else if !self.step(server, &mut script) {
            if !script.has_written() {
                // The replies of other clients need not wait for the script.
                server.commit();
            }
            let (client, has_written) = (self.client.id, script.has_written());
            let call = || args.iter().map(|arg| arg.to_vec()).collect();
            let function = script.function().map(|name| (name.to_owned(), call()));
            let since = clock::instant();
            server.script = Some(Running { function, since, client, has_written, is_killed: false });
            self.after = After::Script(Box::new(script));
            return;
        } else if ends_turn(script.time()) {
            self.after = After::Yield;
        }
        self.note_script(server, &script);
    }

    /// Executes the next part of a script. Returns true if it has ended.
    pub(crate) fn continue_script(&mut self, server: &mut Server, script: &mut Script) -> bool {
        if server.script.as_ref().is_some_and(|running| running.is_killed) {
            script.stop("Script killed by user with SCRIPT KILL.", &mut self.out);
        } else if !self.step(server, script) {
            if let Some(running) = &mut server.script {
                running.has_written = script.has_written();
            }
            return false;
        }
        let is_long = server.script.take().is_some_and(|running| running.since.elapsed() >= LONG);
        server.end_choice(self.client.id);
        self.note_script(server, script);
        if is_long {
            server.excuse_silence();
        }
        true
    }

    /// Runs a script for some milliseconds. Returns true if it has ended.
    fn step(&mut self, server: &mut Server, script: &mut Script) -> bool {
        let id = self.client.id;
        let is_done = script.run(&mut Client { server, id, database: self.database }, &mut self.out);
        server.tell_stale(Some(id));
        server.tend_scripts();
        is_done
    }

    fn note_script(&mut self, server: &mut Server, script: &Script) {
        if script.has_written() {
            self.note_write(server);
            if !self.transaction.is_running() {
                server.serve_waiting();
            }
        }
    }
}
