//! Scripts: `EVAL`, `FCALL` and their relatives.
//!
//! A script runs in slices, so that a host can serve others meanwhile. It sees the content as it was at its
//! start: the host must not change the store until the script has ended. Its changes go into one frame.
//!
//! Scripts leave nothing behind but their changes. The tables that they share are read-only, and each script
//! begins with the default settings of Lua's libraries. So one interpreter serves all stores of a thread. Only
//! function libraries keep their variables, each in an interpreter of its own.
//!
//! - `state/`: the known scripts and libraries, a part of [`Store`]. All other files run scripts.
//! - `engine.rs`: the interpreters. `library.rs`: the table `redis`. `context.rs`: its store functions.
//! - `replies.rs`: the conversion between replies and Lua values. `host_commands.rs`: `TIME` and the like.
//! - `functions.rs`: `FUNCTION` and `FCALL`. `registry.rs`: the functions that a library registers.
//!   `loaded.rs`: the libraries that have run.
//!
//! # Pauses
//!
//! A script does not pause inside `MULTI`, for a client of another site, or at an elected home. It has lower limits
//! there.
//!
//! The number of steps does not show how long a `redis.call` takes, so a clock also pauses a script between commands.
//! The time limits count CPU time instead, so a pause of the process ends no script. The store gets both clocks as
//! arguments. A simulation passes none, and stays deterministic.
//!
//! # Differences from the interpreter of Redis
//!
//! - Each script starts with a new random seed and the default `cjson` settings.
//! - `pairs` and the encoders visit keys that are not numbers last, in insertion order. Other behaviour that Lua leaves
//!   undefined can differ too, such as the length of a list with holes.
//! - The constants `0` and `-0` stay distinct, and a zero byte in a pattern matches itself.
//! - `cjson.encode` writes a table with an index from 2^31 on as an object.
//! - `cmsgpack.unpack` reads the type `bin` as a string; Redis rejects it.
//! - A coroutine can yield across `pcall`, and a function library can use Lua's libraries before it registers its
//!   functions.
//! - `collectgarbage` cannot tune the collector, metatables have no `__gc` or `__mode`, and `string.dump` fails.

mod context;
mod engine;
mod functions;
pub mod host_commands;
mod library;
mod loaded;
mod registry;
mod replies;
pub(crate) mod state;

use std::time::Duration;

use quipu_lua::Progress;
use smallvec::SmallVec;

use crate::database::Database;
use crate::dispatch::CommandSpec;
use crate::protocol::{ErrorReply, Output};
use crate::script::state::cache::Cache;
use crate::script::state::{Hash, ScriptFlags, ScriptSource, hash};
use crate::store::Store;
use context::{Context, ScriptState};
use engine::Lease;
pub use functions::run_function_command;
use replies::{Types, reply};

/// Maximum number of steps of a script. They take a few seconds.
const MAX_STEPS: u64 = 500_000_000;

/// Number of steps after which other clients are served. They take a few milliseconds.
const SLICE_STEPS: u64 = 1_000_000;

/// Maximum number of steps of a script that runs without a pause. They take less than a second.
const MAX_STEPS_WITHOUT_PAUSE: u64 = 50 * SLICE_STEPS;

/// The CPU time limits of a script that may pause, and of a script that may not. Only scripts that call slow
/// commands reach these limits before the step limits.
const MAX_TIME: Duration = Duration::from_mins(1);
const MAX_TIME_WITHOUT_PAUSE: Duration = Duration::from_secs(3);

/// The most that one slice counts towards those limits. A pause of a virtual machine can look like CPU time.
const MAX_CHARGE: Duration = Duration::from_secs(1);

const OUT_OF_MEMORY: &str =
    "OOM allow-oom flag is not set on the script, can not run it when used memory > 'maxmemory'";

const TOO_LONG: &str =
    "the script runs too long for a transaction, another site or an elected home, and was stopped";

/// Maximum number of bytes that a script may use.
const MAX_MEMORY: usize = 64 << 20;

/// The host's clocks and memory counter, which decide when a script pauses or is stopped.
#[derive(Clone, Copy, Debug)]
pub struct Gauges {
    /// Returns the time since any fixed moment.
    pub clock: fn() -> Duration,
    /// Returns the CPU time of the calling thread. It may take a system call.
    pub cpu_time: fn() -> Duration,
    /// Returns the bytes that the process has allocated.
    pub allocated: Option<fn() -> u64>,
}

/// The host that executes the commands of a script.
pub trait Caller {
    /// Returns the store.
    fn store(&mut self) -> &mut Store;

    /// Executes a command of the store, in the database of the script's client. `args` begins with the command's
    /// name.
    fn call(&mut self, command: &'static CommandSpec, args: &[&[u8]], out: &mut dyn Output);

    /// Executes a command that the store does not have, such as `PUBLISH`. Returns false if scripts cannot call it.
    fn call_other(&mut self, _args: &[&[u8]], _out: &mut dyn Output) -> bool {
        false
    }

    /// Checks that the client may run a command that needs no host, such as `TIME`. Fails with the error reply.
    fn admit(&mut self, _args: &[&[u8]]) -> Result<(), ErrorReply> {
        Ok(())
    }

    /// Returns true if the script's user may run a command, or `None` if there is no such command.
    fn allows(&self, args: &[&[u8]]) -> Option<bool> {
        CommandSpec::find(args).map(|_| true)
    }

    /// Returns the database of the script's client.
    fn database(&self) -> usize {
        0
    }

    /// Returns true if commands that need more memory are refused.
    fn is_full(&self) -> bool {
        false
    }

    /// Returns the error for a script that [may not run](Self::is_full), if the cause is not a lack of memory.
    fn full_error(&mut self) -> Option<&'static str> {
        None
    }

    /// Returns the host's clock and memory counter. Without them, only its steps, the interpreter's memory and the size
    /// of the unsent changes limit a script.
    fn gauges(&self) -> Option<Gauges> {
        None
    }
}

/// Executes the commands of a script in one database, without any checks of a host.
pub struct DirectCaller<'a> {
    store: &'a mut Store,
    database: Database,
}

impl<'a> DirectCaller<'a> {
    /// Creates a caller for a database of a store.
    pub const fn new(store: &'a mut Store, database: Database) -> Self {
        Self { store, database }
    }
}

impl Caller for DirectCaller<'_> {
    fn store(&mut self) -> &mut Store {
        self.store
    }

    fn call(&mut self, command: &'static CommandSpec, args: &[&[u8]], out: &mut dyn Output) {
        command.call(self.store, self.database, &args[1..], out);
    }
}

/// A running script.
pub struct Script {
    engine: Lease,
    /// The hash of the script, or the name of the function.
    name: SmallVec<[u8; size_of::<Hash>()]>,
    state: ScriptState,
    /// The time that it has run, without its pauses.
    time: Duration,
    /// The CPU time that counts towards its limit.
    charged: Duration,
    is_stopped: bool,
}

impl Script {
    /// Prepares the script or function that a command such as `EVAL` or `FCALL` runs. `EVAL` also caches its script.
    /// Fails with the error reply if the arguments are invalid, or if the script is unknown or does not compile.
    pub fn begin(
        store: &mut Store,
        command: &CommandSpec,
        args: &[&[u8]],
    ) -> Result<Self, ErrorReply> {
        let source = command
            .script
            .ok_or_else(|| format!("ERR {} runs no script", command.name))?;
        Self::of_source(store, args, source, !command.writes)
    }

    /// Makes a script known for `EVALSHA`. Fails with the error reply if it does not compile.
    pub fn load(store: &mut Store, text: &[u8]) -> Result<Hash, ErrorReply> {
        let hash = hash(text);
        Lease::take(&store.rng).program(&hash, text)?;
        store.scripts.cache.load(hash, text)?;
        Ok(hash)
    }

    /// Makes a script known as `EVAL` does, for a call that runs at another site. Ignores an invalid script.
    pub fn remember(store: &mut Store, text: &[u8]) {
        if store.scripts.cache.hash_of(text).is_none()
            && let hash = hash(text)
            && Lease::take(&store.rng).program(&hash, text).is_ok()
        {
            store.scripts.cache.add(hash, text);
        }
    }

    /// Forgets all scripts.
    pub fn forget_all(store: &mut Store) {
        store.scripts.cache = Cache::default();
        Lease::take(&store.rng).forget_programs();
    }

    /// Returns true if a command's script has the flag `no-cluster`. `script` is the first argument.
    pub fn refuses_cluster(store: &Store, command: &CommandSpec, script: &[u8]) -> bool {
        command
            .script
            .is_some_and(|source| store.script_flags(source, script).has("no-cluster"))
    }

    /// Parses `script numkeys key... arg...`, and prepares the script. `source` says what its first argument is.
    fn of_source(
        store: &mut Store,
        args: &[&[u8]],
        source: ScriptSource,
        is_read_only: bool,
    ) -> Result<Self, ErrorReply> {
        let [script, count, rest @ ..] = args else {
            return Err(ErrorReply::SYNTAX);
        };
        let count = crate::number::parse_integer(count).ok_or(match source {
            ScriptSource::Function => ErrorReply::new("ERR Bad number of keys provided"),
            ScriptSource::Text | ScriptSource::Hash => ErrorReply::NOT_INTEGER,
        })?;
        let count = usize::try_from(count).map_err(|_| "ERR Number of keys can't be negative")?;
        let too_many = ErrorReply::new("ERR Number of keys can't be greater than number of args");
        let (keys, rest) = rest.split_at_checked(count).ok_or(too_many)?;

        if source == ScriptSource::Function {
            return Self::of_function(store, script, (keys, rest), is_read_only);
        }

        let mut engine = Lease::take(&store.rng);
        let (hash, (program, flags)) = if source == ScriptSource::Hash {
            let (hash, text) = store
                .scripts
                .cache
                .find(script)
                .ok_or(ErrorReply::NO_SCRIPT)?;
            (hash, engine.program(&hash, text)?)
        } else if let Some(hash) = store.scripts.cache.hash_of(script) {
            (hash, engine.program(&hash, script)?)
        } else {
            let hash = hash(script);
            let compiled = engine.program(&hash, script)?;
            store.scripts.cache.add(hash, script);
            (hash, compiled)
        };

        engine.begin(&program, keys, rest, store.rng.u64(..));
        Self::new(engine, &hash, flags, is_read_only)
    }

    /// Creates a script. `is_read_only` is true if its command is one such as `EVAL_RO`.
    fn new(
        engine: Lease,
        name: &[u8],
        flags: ScriptFlags,
        is_read_only: bool,
    ) -> Result<Self, ErrorReply> {
        if is_read_only && flags.is_writer() {
            return Err("ERR Can not execute a script with write flag using *_ro command.".into());
        }
        Ok(Self {
            engine,
            name: SmallVec::from_slice(name),
            state: ScriptState::new(flags, is_read_only),
            time: Duration::ZERO,
            charged: Duration::ZERO,
            is_stopped: false,
        })
    }

    /// Runs the script until it ends or pauses, at most until it has made `steps` steps in total. Returns true if it
    /// has ended. `now` is the host's time at the start of this slice.
    fn advance(
        &mut self,
        caller: &mut dyn Caller,
        steps: u64,
        now: Duration,
    ) -> Result<bool, quipu_lua::Error> {
        let store = caller.store();
        store.homes.set_deciding(true);
        store.scripts.set_allows_oom(self.state.flags.allows_oom());

        let progress = self
            .engine
            .machine
            .run(&mut Context::new(caller, &mut self.state, now), steps);

        let store = caller.store();
        store.homes.set_deciding(false);
        store.scripts.set_allows_oom(false);
        progress.map(|progress| progress == Progress::Done)
    }

    /// Runs the script for one time slice. Returns true if it has ended, has failed or was stopped, and its reply is
    /// written. Returns false if it has paused.
    pub fn run(&mut self, caller: &mut dyn Caller, out: &mut dyn Output) -> bool {
        let steps = self.engine.machine.steps();
        let flags = self.state.flags;
        if steps == 0 && flags.is_writer() && !flags.allows_oom() && caller.is_full() {
            out.error(caller.full_error().unwrap_or(OUT_OF_MEMORY));
            return true;
        }

        let gauges = caller.gauges();
        let now = || gauges.map_or(Duration::ZERO, |gauges| (gauges.clock)());
        // Most scripts end in their first slice, which is free, so they need no system call.
        let meter = gauges.filter(|_| steps > 0);
        let cpu_time = || meter.map_or(Duration::ZERO, |gauges| (gauges.cpu_time)());

        let (begin, used) = (now(), cpu_time());
        let progress = self.advance(caller, steps + SLICE_STEPS, begin);
        if matches!(progress, Ok(true)) {
            let types = Types {
                is_resp3: self.state.is_resp3,
            };
            reply(self.engine.machine.results().first(), types, out);
        }
        self.time += now().saturating_sub(begin);
        self.charged += cpu_time().saturating_sub(used).min(MAX_CHARGE);

        match progress {
            Ok(false) if self.is_within(MAX_STEPS, MAX_TIME) => return false,
            Ok(false) => self.stop("the script runs too long and was stopped", out),
            Ok(true) => {}
            Err(error) => {
                self.is_stopped = error.reason().is_some();
                out.error(&library::uncaught_text(&error, self.name()));
            }
        }
        true
    }

    /// Runs the script to its end, and stops it if that takes too long: no other client is served meanwhile.
    pub fn run_at_once(&mut self, caller: &mut dyn Caller, out: &mut dyn Output) {
        while !self.run(caller, out) {
            if !self.is_within(MAX_STEPS_WITHOUT_PAUSE, MAX_TIME_WITHOUT_PAUSE) {
                return self.stop(TOO_LONG, out);
            }
        }
    }

    fn is_within(&self, steps: u64, time: Duration) -> bool {
        self.engine.machine.steps() < steps && self.charged < time
    }

    /// Returns the time that the script has run, by the host's [clock](Gauges::clock).
    pub const fn time(&self) -> Duration {
        self.time
    }

    /// Ends the script with an error as its reply. Its changes stay.
    pub fn stop(&mut self, reason: &str, out: &mut dyn Output) {
        let location = self.engine.machine.location_suffix();
        out.error(&format!("ERR {reason} script: {}{location}", self.name()));
        self.engine.machine.stop();
        self.is_stopped = true;
    }

    /// Returns true if a limit or the host has ended the script, and not an error of its own.
    pub const fn is_stopped(&self) -> bool {
        self.is_stopped
    }

    /// Returns the name of the function that runs, if it is one of a library.
    pub fn function(&self) -> Option<&str> {
        self.engine.has_library().then(|| self.name())
    }

    fn name(&self) -> &str {
        str::from_utf8(&self.name).unwrap_or_default()
    }

    /// Returns true if the script has called a command that writes.
    pub const fn has_written(&self) -> bool {
        self.state.has_written
    }
}
