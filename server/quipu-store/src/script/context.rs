//! The functions of `redis` that need the store, and the budgets for the commands that a script calls.

use std::ops::RangeInclusive;
use std::time::Duration;

use quipu_lua::{Call, Error, Host, Value};
use smallvec::SmallVec;

use super::host_commands::{IN_SCRIPTS, PUBLISH, SPUBLISH, WRONG_NUMBER};
use super::library::{Function, NOT_LOADING, coded_error};
use super::registry::Registry;
use super::replies::LuaReply;
use super::{Caller, Gauges};
use crate::database::RESERVED;
use crate::dispatch::CommandSpec;
use crate::dispatch::flag::FAST;
use crate::draft::state::copied_bytes;
use crate::protocol::{ErrorReply, Output, as_integer, format_double};
use crate::script::state::ScriptFlags;

const NO_SCRIPT: &str = "ERR This Redis command is not allowed from script";
const READ_ONLY: &str = "ERR Write commands are not allowed from read-only scripts.";

const ALWAYS_REPLICATED: &str = "ERR all writes are logged and replicated here: call redis.set_repl(redis.REPL_ALL) before a write";

/// The cost of calling a command, expressed as the number of bytes that could be written in the same time.
const COMMAND_COST: usize = 3200;

/// The cost of an argument, and the cost of a fractional number as an argument, in the unit of
/// [`COMMAND_COST`].
const ARG_OVERHEAD: usize = 64;
const FRACTION_COST: usize = 1024;

/// The time after which a script that calls commands pauses. The count of Lua steps does not show how long a command
/// takes.
const MAX_SLICE: Duration = Duration::from_millis(20);

/// Maximum number of commands with the flag `fast` between two reads of the clock.
const MAX_UNTIMED: u32 = 8;

/// Maximum memory that the commands of a script may add, as a multiple of the memory that it may use itself.
const MAX_GROWTH: usize = 4;

/// Maximum number of bytes of a message of `redis.log`, as in Redis.
const MAX_MESSAGE_LEN: usize = 1024;

/// The value of `redis.REPL_ALL`.
pub(super) const REPL_ALL: u8 = 3;

/// The state of a script between two time slices.
#[derive(Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they do not depend on each other"
)]
pub(super) struct ScriptState {
    pub(super) flags: ScriptFlags,
    is_read_only: bool,
    /// True if the script has asked for the types of RESP3.
    pub(super) is_resp3: bool,
    pub(super) has_written: bool,
    /// True if the script has asked that its writes be left out of the WAL or of replication.
    hides_writes: bool,
    /// The bytes that its commands have added to the memory, or published.
    growth: usize,
    /// The functions that a library registers, if the script has begun by loading one.
    pub(super) registry: Option<Registry>,
}

impl ScriptState {
    pub(super) fn new(flags: ScriptFlags, is_read_only: bool) -> Self {
        Self {
            flags,
            is_read_only: is_read_only || flags.is_reader(),
            ..Self::default()
        }
    }
}

/// The Lua host for one time slice of a script.
pub(super) struct Context<'a> {
    caller: &'a mut dyn Caller,
    state: &'a mut ScriptState,
    gauges: Option<Gauges>,
    /// The time at which this slice began.
    begin: Duration,
    /// The number of commands since the clock was last read. A potentially slow command counts as
    /// [`MAX_UNTIMED`] commands.
    untimed: u32,
    /// True once this slice has taken longer than [`MAX_SLICE`].
    is_overdue: bool,
}

impl Host for Context<'_> {
    fn call(&mut self, function: u8, call: &mut Call<'_>) -> Result<(), Error> {
        let function = Function::ALL[usize::from(function)];
        match (function, &mut self.state.registry) {
            (Function::Call, _) => return self.call_command(call, true),
            (Function::Pcall, _) => return self.call_command(call, false),
            (Function::SetResp, _) => return self.set_resp(call),
            (Function::SetRepl, _) => return self.set_repl(call),
            (Function::CheckAcl, _) => return self.check_acl(call),
            (Function::Log, _) => return self.log(call),
            (Function::Clock, _) => {
                call.push_result(
                    self.gauges
                        .map_or(0.0, |gauges| (gauges.clock)().as_secs_f64()),
                );
            }
            (_, None) => return Err(coded_error(call, NOT_LOADING)),
            (Function::Register, Some(registry)) => return registry.register(call),
            (Function::Close, Some(registry)) => registry.close(),
        }
        Ok(())
    }

    fn wants_pause(&self) -> bool {
        self.is_overdue
    }
}

impl<'a> Context<'a> {
    pub(super) fn new(
        caller: &'a mut dyn Caller,
        state: &'a mut ScriptState,
        begin: Duration,
    ) -> Self {
        Self {
            gauges: caller.gauges(),
            caller,
            state,
            begin,
            untimed: 0,
            is_overdue: false,
        }
    }

    /// Runs `redis.call` if `raises` is true, and `redis.pcall` otherwise. The first raises an error reply as a Lua
    /// error.
    fn call_command(&mut self, call: &mut Call<'_>, raises: bool) -> Result<(), Error> {
        let mut reply = LuaReply::new(call.factory(), self.state.is_resp3);
        let execute = |args: &[&[u8]]| self.execute(args, call.factory().limit(), &mut reply);
        match with_args(call, execute) {
            Ok(result) => result?,
            Err(error) => reply.error(error.as_str()),
        }

        if self.untimed >= MAX_UNTIMED {
            self.untimed = 0;
            if self
                .gauges
                .is_some_and(|gauges| (gauges.clock)() > self.begin + MAX_SLICE)
            {
                self.is_overdue = true;
                call.interrupt();
            }
        }

        let is_error = reply.is_error;
        let value = reply.take().ok_or_else(Error::out_of_memory)?;
        if is_error && raises {
            return Err(Error::new(value));
        }
        call.push_result(value);
        Ok(())
    }

    /// Executes a command for a script that may use `memory` bytes. Errors of the command go to `out`. Fails only if
    /// the script has written too much and must be stopped.
    fn execute(
        &mut self,
        args: &[&[u8]],
        memory: usize,
        out: &mut dyn Output,
    ) -> Result<(), Error> {
        let command = CommandSpec::find(args);
        self.untimed += if command.is_some_and(|command| command.has(FAST)) {
            1
        } else {
            MAX_UNTIMED
        };

        let publishes =
            command.is_none() && (PUBLISH.is_called_by(args) || SPUBLISH.is_called_by(args));
        let max = self
            .caller
            .store()
            .scripts
            .max_memory()
            .unwrap_or(usize::MAX);
        let max = max.clamp(memory, memory.saturating_mul(MAX_GROWTH));
        if self.state.growth > max && (publishes || command.is_some_and(|command| command.writes)) {
            return Err(Error::fatal("the script writes too much and was stopped"));
        }

        match command {
            None if publishes && self.state.is_read_only => out.error(READ_ONLY),
            None => {
                if publishes {
                    self.state.growth += args
                        .iter()
                        .map(|arg| ARG_OVERHEAD + arg.len())
                        .sum::<usize>();
                }
                self.execute_other(args, out);
            }
            Some(command) if let Err(error) = self.check(command, args) => {
                out.error(error.as_str());
            }
            Some(command) if command.writes => {
                self.state.has_written = true;
                let before = self.used_memory();
                let copied = copied_bytes(self.caller.store());
                self.caller.call(command, args, out);

                // The keys that a draft has copied for the command do not count.
                let exempt =
                    usize::try_from(copied_bytes(self.caller.store()) - copied).unwrap_or(0);
                self.state.growth =
                    (self.state.growth + self.used_memory()).saturating_sub(before + exempt);
            }
            Some(command) => self.caller.call(command, args, out),
        }
        Ok(())
    }

    /// Returns the memory of the process, or that of the pending changes if the host cannot measure it.
    fn used_memory(&mut self) -> usize {
        if let Some(allocated) = self.gauges.and_then(|gauges| gauges.allocated) {
            return usize::try_from(allocated()).unwrap_or(0);
        }
        // Only the length of the changes includes the large values that they share with keys.
        let frames = &self.caller.store().pending_frames;
        frames.unsent_memory().max(frames.uncommitted_bytes())
    }

    /// Fails if this script may not call a command with these arguments.
    fn check(&self, command: &CommandSpec, args: &[&[u8]]) -> Result<(), ErrorReply> {
        let error = if command.is_script() {
            NO_SCRIPT
        } else if !command.takes(args.len()) {
            WRONG_NUMBER
        } else if command
            .keys_in(&args[1..])
            .any(|at| args[at + 1].starts_with(RESERVED))
        {
            "ERR this key is reserved for the server"
        } else if command.writes && self.state.is_read_only {
            READ_ONLY
        } else if command.writes && self.state.hides_writes {
            ALWAYS_REPLICATED
        } else {
            return Ok(());
        };
        Err(ErrorReply::new(error))
    }

    /// Executes a command that the store does not have, such as `TIME` or `PUBLISH`.
    fn execute_other(&mut self, args: &[&[u8]], out: &mut dyn Output) {
        let Some((command, answer)) = IN_SCRIPTS
            .iter()
            .find(|(command, _)| command.is_called_by(args))
        else {
            if !self.caller.call_other(args, out) {
                out.error("ERR Unknown Redis command called from script");
            }
            return;
        };

        if let Err(error) = self.caller.admit(args) {
            out.error(error.as_str());
        } else if !command.takes(args.len()) {
            out.error(WRONG_NUMBER);
        } else if let Err(error) = answer(self.caller, &args[1..], out) {
            out.error(error.as_str());
        }
    }

    fn set_resp(&mut self, call: &Call<'_>) -> Result<(), Error> {
        let version = integer_setting(call, "setresp", 2..=3, "ERR RESP version must be 2 or 3.")?;
        self.state.is_resp3 = version == 3;
        Ok(())
    }

    fn set_repl(&mut self, call: &Call<'_>) -> Result<(), Error> {
        let invalid =
            "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.";
        let flags = integer_setting(call, "set_repl", 0..=REPL_ALL.into(), invalid)?;
        self.state.hides_writes = flags != i64::from(REPL_ALL);
        Ok(())
    }

    fn check_acl(&mut self, call: &mut Call<'_>) -> Result<(), Error> {
        let verdict = with_args(call, |args| self.caller.allows(args))
            .map_err(|error| coded_error(call, error.as_str()))?;
        let unknown = || coded_error(call, "ERR Invalid command passed to redis.acl_check_cmd()");
        let is_allowed = verdict.ok_or_else(unknown)?;
        call.push_result(is_allowed);
        Ok(())
    }

    fn log(&mut self, call: &Call<'_>) -> Result<(), Error> {
        if call.len() < 2 {
            return Err(coded_error(
                call,
                "ERR redis.log() requires two arguments or more.",
            ));
        }
        if call.get(0).to_number().is_none() {
            return Err(coded_error(
                call,
                "ERR First argument must be a number (log level).",
            ));
        }
        let level = u8::try_from(integer(call.get(0)))
            .ok()
            .filter(|level| *level < 4);
        let level = level.ok_or_else(|| coded_error(call, "ERR Invalid log level."))?;

        let mut text = Vec::new();
        for part in (1..call.len())
            .take(MAX_MESSAGE_LEN)
            .filter_map(|index| call.get(index).to_bytes())
        {
            if !text.is_empty() {
                text.push(b' ');
            }
            text.extend(part.iter().take(MAX_MESSAGE_LEN.saturating_sub(text.len())));
            if text.len() >= MAX_MESSAGE_LEN {
                break;
            }
        }
        call.spend(COMMAND_COST + 16 * text.len());

        // A line break would let a script forge other messages.
        let text = String::from_utf8_lossy(&text).replace(char::is_control, " ");
        self.caller.store().scripts.log(level, text);
        Ok(())
    }
}

/// Returns the only argument of the function with this name. Fails with `invalid` if it is out of range.
fn integer_setting(
    call: &Call<'_>,
    name: &str,
    range: RangeInclusive<i64>,
    invalid: &str,
) -> Result<i64, Error> {
    if call.len() != 1 {
        return Err(coded_error(
            call,
            &format!("ERR redis.{name}() requires one argument."),
        ));
    }

    let value = integer(call.get(0));
    if !range.contains(&value) {
        return Err(coded_error(call, invalid));
    }
    Ok(value)
}

/// Returns a value as an integer, or 0.
fn integer(value: &Value) -> i64 {
    value.to_number().map_or(0, quipu_lua::to_integer)
}

/// Converts the arguments of a Lua call to bytes, charges the script for a command with them, and passes them to
/// `run`. Fails if there are none, if one is neither a string nor a number, or if they are too large.
fn with_args<T>(call: &Call<'_>, run: impl FnOnce(&[&[u8]]) -> T) -> Result<T, ErrorReply> {
    call.spend(COMMAND_COST + ARG_OVERHEAD * call.len());
    if call.is_empty() {
        return Err("ERR Please specify at least one argument for this redis lib call".into());
    }

    let values = (0..call.len()).map(|index| call.get(index));
    // The digits of all numbers, with a space after each.
    let mut digits = Vec::new();
    for number in values.clone().filter_map(Value::number) {
        digits.reserve(32);
        // Adding 0.0 turns -0 into 0, which commands accept as an integer.
        if let Some(integer) = as_integer(number + 0.0) {
            digits.extend_from_slice(itoa::Buffer::new().format(integer).as_bytes());
        } else {
            call.spend(FRACTION_COST);
            digits.extend_from_slice(format_double(number).as_bytes());
        }
        digits.push(b' ');
    }

    let mut numbers = digits.split(|byte| *byte == b' ');
    let mut args = SmallVec::<[&[u8]; 16]>::new();
    for value in values {
        args.push(match value {
            Value::Text(text) => text.bytes(),
            Value::Number(_) => numbers.next().unwrap_or_default(),
            _ => {
                return Err(
                    "ERR Lua redis lib command arguments must be strings or integers".into(),
                );
            }
        });
    }

    // A text counts once for the script's memory, however often it is passed.
    let size = args
        .iter()
        .fold(0_usize, |size, arg| size.saturating_add(arg.len()));
    if size > call.factory().limit() {
        return Err(
            "ERR the arguments of this command are larger than the memory limit of scripts".into(),
        );
    }
    call.spend(size);
    Ok(run(&args))
}
