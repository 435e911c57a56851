//! Scripts: `EVAL`, `FCALL` and their relatives.
//!
//! A script runs in steps, so that a host can serve others meanwhile. It sees the content as it was at its begin: the host
//! must not change the store until the script has ended. Its changes go into one frame.
//!
//! Scripts leave nothing behind but their changes. The tables that they share cannot be changed, and each begins with the
//! settings of the libraries. So one interpreter serves all stores of a thread.

mod cache;
mod context;
mod engine;
mod flags;
mod functions;
mod library;
mod registry;
mod replies;

use std::sync::OnceLock;
use std::time::Duration;

use quipu_lua::Progress;

use crate::command::Command;
use crate::protocol::{Failure, Output};
use crate::store::Store;
use cache::Cache;
pub use context::ScriptLog;
use context::{Context, State};
use engine::Engine;
use flags::Flags;
use functions::Libraries;
use replies::{Types, reply};

/// Maximum number of steps of a script. They take a few seconds.
const STEPS: u64 = 500_000_000;

/// Steps between two looks at other clients. They take a few milliseconds.
const SLICE: u64 = 1_000_000;

/// Maximum number of steps of a script that runs without a pause. They take less than a second.
const WITHOUT_PAUSE: u64 = 50 * SLICE;

/// Maximum time of a script, and of one that runs without a pause. Only slow commands let a script reach these before its steps end.
const MAX_TIME: Duration = Duration::from_mins(1);
const MAX_TIME_WITHOUT_PAUSE: Duration = Duration::from_secs(3);

/// The first format whose recorded replies have booleans, big numbers and verbatim strings.
const ALL_TYPES: u8 = 6;

const NO_ROOM: &str =
    "OOM allow-oom flag is not set on the script, can not run it when used memory > 'maxmemory'";

const TOO_LONG: &str = "the script runs too long for a transaction, or for another site, and was stopped";

/// Maximum number of bytes that a script may use.
const MEMORY: usize = 64 << 20;

/// The SHA1 hash of a script, in hexadecimal digits.
pub type Hash = [u8; 40];

/// The scripts that a store knows.
#[derive(Default)]
pub(crate) struct Scripts {
    cache: Cache,
    log: ScriptLog,
    /// True while a script with the flag `allow-oom` runs.
    allows_oom: bool,
    /// The host's limit for all memory, if it has one.
    max_memory: Option<usize>,
    /// The libraries of functions, once they were needed after a change of the reserved key.
    pub(crate) libraries: OnceLock<Libraries>,
}

/// The host's measures for the budgets of scripts. They decide only when a script pauses or is stopped.
#[derive(Clone, Copy, Debug)]
pub struct Gauges {
    /// Returns the time since any fixed moment.
    pub clock: fn() -> Duration,
    /// Returns the bytes that the process has allocated.
    pub allocated: Option<fn() -> u64>,
}

/// The one who executes the commands of a script.
pub trait Caller {
    /// Returns the store.
    fn store(&mut self) -> &mut Store;

    /// Executes a command of the store.
    fn call(&mut self, command: &'static Command, args: &[&[u8]], out: &mut dyn Output) {
        self.store().run(command, &args[1..], out);
    }

    /// Executes another command, if scripts can call it. Returns false otherwise.
    fn call_other(&mut self, args: &[&[u8]], out: &mut dyn Output) -> bool {
        let _ = (args, out);
        false
    }

    /// Checks a command that the script answers itself, such as `TIME`. Fails with the error reply.
    fn admit(&mut self, _args: &[&[u8]]) -> Result<(), String> {
        Ok(())
    }

    /// Returns true if the script's user may run a command, or `None` if there is no such command.
    fn allows(&self, args: &[&[u8]]) -> Option<bool> {
        Command::find(args.first()?).map(|_| true)
    }

    /// Returns the database of the script's client.
    fn database(&self) -> usize {
        0
    }

    /// Returns true if commands that need more memory are refused.
    fn is_full(&self) -> bool {
        false
    }

    /// Returns true if the reply goes to another site.
    fn is_remote(&self) -> bool {
        false
    }

    /// Returns the host's measures. Without them, only steps and pending changes limit a script.
    fn gauges(&self) -> Option<Gauges> {
        None
    }
}

impl Caller for Store {
    fn store(&mut self) -> &mut Store {
        self
    }
}

/// A script that runs.
pub struct Script {
    engine: Engine,
    /// The hash of the script, or the name of the function.
    name: String,
    state: State,
    /// The time that its parts have taken.
    time: Duration,
}

/// Returns the hash of a script.
pub(crate) fn hash(text: &[u8]) -> Hash {
    let mut hash = [b'0'; 40];
    hash.copy_from_slice(sha1_smol::Sha1::from(text).digest().to_string().as_bytes());
    hash
}

/// Executes `EVAL` or a relative to its end.
pub(crate) fn eval(
    store: &mut Store,
    arguments: &[&[u8]],
    out: &mut dyn Output,
    kind: Kind,
) -> Result<(), Failure> {
    let mut script = Script::begin(store, arguments, kind)?;
    while !script.run(store, out) {}
    Ok(())
}

/// The differences between `EVAL` and its relatives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Kind {
    pub(crate) source: Source,
    pub(crate) is_read_only: bool,
}

/// The first argument of a command that runs a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Text,
    Hash,
    Function,
}

impl Kind {
    fn of(command: &Command) -> Option<Self> {
        let (name, is_read_only) = match command.name.strip_suffix("_ro") {
            Some(name) => (name, true),
            None => (command.name, false),
        };
        let source = match name {
            "eval" => Source::Text,
            "evalsha" => Source::Hash,
            "fcall" => Source::Function,
            _ => return None,
        };
        Some(Self { source, is_read_only })
    }
}

impl Command {
    /// Returns true if the command runs a script.
    #[inline]
    pub fn is_script(&self) -> bool {
        self.keys.0 == 0 && (self.name.starts_with("eval") || self.name.starts_with("fcall"))
    }
}

impl Store {
    /// Begins the script that a command runs. Returns the error reply if there is none.
    pub fn begin_script(&mut self, command: &Command, arguments: &[&[u8]]) -> Result<Script, String> {
        let kind = Kind::of(command).ok_or_else(|| format!("ERR {} runs no script", command.name))?;
        Script::begin(self, arguments, kind).map_err(|failure| failure.to_string())
    }

    /// Makes a script known for `EVALSHA`. Fails with the error reply if it does not compile.
    pub fn load_script(&mut self, text: &[u8]) -> Result<Hash, String> {
        let hash = hash(text);
        let checked = Engine::take(&mut self.rng).prepare(&hash, text);
        checked.and_then(|_| self.scripts.cache.load(hash, text)).map_err(|failure| failure.to_string())?;
        Ok(hash)
    }

    /// Returns true if a script with this hash is known.
    pub fn has_script(&self, hash: &[u8]) -> bool {
        self.script_text(hash).is_some()
    }

    /// Returns the text of a script.
    pub fn script_text(&self, hash: &[u8]) -> Option<&[u8]> {
        self.scripts.cache.find(hash).map(|(_, text)| text)
    }

    /// Returns the number of known scripts, and their bytes.
    pub fn cached_scripts(&self) -> (usize, usize) {
        self.scripts.cache.size()
    }

    /// Forgets all scripts.
    pub fn forget_scripts(&mut self) {
        self.scripts.cache = Cache::default();
        Engine::take(&mut self.rng).forget_programs();
    }

    /// Sets the host's limit for all memory. No script may add more than that, unless it is less than a script's own memory.
    pub const fn limit_scripts(&mut self, max_memory: Option<usize>) {
        self.scripts.max_memory = max_memory;
    }

    /// Takes the messages of `redis.log`.
    pub fn take_script_log(&mut self) -> ScriptLog {
        std::mem::take(&mut self.scripts.log)
    }
}

impl Script {
    fn begin(store: &mut Store, arguments: &[&[u8]], kind: Kind) -> Result<Self, Failure> {
        let [script, count, rest @ ..] = arguments else { return Err(Failure::SYNTAX) };
        let count = crate::number::parse_integer(count).ok_or(match kind.source {
            Source::Function => Failure::new("ERR Bad number of keys provided"),
            Source::Text | Source::Hash => Failure::NOT_INTEGER,
        })?;
        if count < 0 {
            return Err(Failure::new("ERR Number of keys can't be negative"));
        }
        let (keys, rest) = usize::try_from(count)
            .ok()
            .and_then(|count| rest.split_at_checked(count))
            .ok_or(Failure::new("ERR Number of keys can't be greater than number of args"))?;
        if kind.source == Source::Function {
            return Self::of_function(store, script, (keys, rest), kind.is_read_only);
        }
        let mut engine = Engine::take(&mut store.rng);
        let (hash, flags) = if kind.source == Source::Hash {
            let (hash, text) = store.scripts.cache.find(script).ok_or(Failure::NO_SCRIPT)?;
            (hash, engine.prepare(&hash, text)?)
        } else {
            let hash = hash(script);
            let flags = engine.prepare(&hash, script)?;
            store.scripts.cache.add(hash, script);
            (hash, flags)
        };
        engine.begin(keys, rest, store.rng.u64(..));
        Self::new(engine, String::from_utf8_lossy(&hash).into_owned(), flags, kind.is_read_only)
    }

    /// Creates a script. `is_read_only` is true if its command is one such as `EVAL_RO`.
    fn new(engine: Engine, name: String, flags: Flags, is_read_only: bool) -> Result<Self, Failure> {
        if is_read_only && flags.is_writer() {
            return Err(Failure::new("ERR Can not execute a script with write flag using *_ro command."));
        }
        Ok(Self { engine, name, state: State::new(flags, is_read_only), time: Duration::ZERO })
    }

    /// Runs the script until it has made a number of steps. Returns true if it has ended. `now` is the time of the host.
    fn advance(
        &mut self,
        caller: &mut dyn Caller,
        steps: u64,
        now: Duration,
    ) -> Result<bool, quipu_lua::Error> {
        let store = caller.store();
        (store.decisions.are_made, store.scripts.allows_oom) = (true, self.state.flags.allows_oom());
        let progress = self.engine.machine.run(&mut Context::new(caller, &mut self.state, now), steps);
        let store = caller.store();
        (store.decisions.are_made, store.scripts.allows_oom) = (false, false);
        progress.map(|progress| progress == Progress::Done)
    }

    /// Runs the script for some milliseconds. Returns true if it has ended, and has written the reply.
    pub fn run(&mut self, caller: &mut dyn Caller, out: &mut dyn Output) -> bool {
        let (steps, flags) = (self.engine.machine.steps(), self.state.flags);
        if steps == 0 && flags.is_writer() && !flags.allows_oom() && caller.is_full() {
            out.error(NO_ROOM);
            return true;
        }
        let clock = caller.gauges().map(|gauges| gauges.clock);
        let now = || clock.map_or(Duration::ZERO, |clock| clock());
        let begin = now();
        let progress = self.advance(caller, steps + SLICE, begin);
        if matches!(progress, Ok(true)) {
            let are_all_known = !caller.is_remote() || caller.store().format() >= ALL_TYPES;
            reply(
                self.engine.machine.results().first(),
                Types { is_resp3: self.state.is_resp3, are_all_known },
                out,
            );
        }
        self.time += now().saturating_sub(begin);
        match progress {
            Ok(false) if self.is_within(STEPS, MAX_TIME) => return false,
            Ok(false) => self.stop("the script runs too long and was stopped", out),
            Ok(true) => {}
            Err(error) => out.error(&library::failure_text(&error, &self.name)),
        }
        true
    }

    /// Runs the script to its end, and stops it if that takes too long: nobody else is served meanwhile.
    pub fn run_at_once(&mut self, caller: &mut dyn Caller, out: &mut dyn Output) {
        while !self.run(caller, out) {
            if !self.is_within(WITHOUT_PAUSE, MAX_TIME_WITHOUT_PAUSE) {
                return self.stop(TOO_LONG, out);
            }
        }
    }

    fn is_within(&self, steps: u64, time: Duration) -> bool {
        self.engine.machine.steps() < steps && self.time < time
    }

    /// Returns the time that the script has run, by the host's [clock](Gauges::clock).
    pub const fn time(&self) -> Duration {
        self.time
    }

    /// Ends the script with an error as its reply. Its changes stay.
    pub fn stop(&mut self, reason: &str, out: &mut dyn Output) {
        let place = self.engine.machine.place();
        out.error(&format!("ERR {reason} script: {}{place}", self.name));
        self.engine.machine.stop();
    }

    /// Returns the name of the function that runs, if it is one of a library.
    pub fn function(&self) -> Option<&str> {
        self.state.registry.as_ref().map(|_| &*self.name)
    }

    /// Returns true if the script has called a command that writes.
    pub const fn has_written(&self) -> bool {
        self.state.has_written
    }
}
