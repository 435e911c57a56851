//! The scripts and functions of this site's own clients. `home/executor.rs` runs those that were forwarded.

use quipu_store::host_commands::run_script_command;
use quipu_store::{
    Caller, CommandSpec, ErrorReply, Gauges, Output, Script, ScriptLog, ScriptSource, Store,
    run_function_command,
};

use super::Site;
use crate::home::routing;
use crate::replica::{DISK_FULL, Rejection};

/// The runtime's side of a running script: it checks and executes the commands that the script calls.
pub trait ScriptHost: Sized {
    /// Returns the site at which the script runs.
    fn site(&mut self) -> &mut Site;

    /// Executes a command of the store, in the database of the script's client.
    fn call(&mut self, command: &'static CommandSpec, args: &[&[u8]], out: &mut dyn Output);

    /// Executes one of the runtime's own commands. Returns false if there is no such command.
    fn call_other(&mut self, args: &[&[u8]], out: &mut dyn Output) -> bool;

    /// Checks the permissions for a command that the interpreter runs itself, such as `TIME`.
    ///
    /// # Errors
    /// The script's client may not run the command.
    fn admit(&mut self, args: &[&[u8]]) -> Result<(), ErrorReply>;

    /// Returns true if the script's user may run a command, or `None` if there is no such command.
    fn allows(&self, args: &[&[u8]]) -> Option<bool>;

    /// Returns the database of the script's client.
    fn database(&self) -> usize;

    /// Returns true if commands that need more memory are refused.
    fn is_full(&self) -> bool;

    /// Returns the functions that measure the script's time and memory.
    fn gauges(&self) -> Gauges;

    /// Runs a script for one time slice of a few milliseconds. Returns true if it has ended, and has written its reply.
    fn resume(&mut self, script: &mut Script, out: &mut dyn Output) -> bool {
        script.run(&mut HostCaller(self), out)
    }

    /// Runs a script without a pause, and stops it if that takes too long.
    fn run_to_end(&mut self, script: &mut Script, out: &mut dyn Output) {
        script.run_at_once(&mut HostCaller(self), out);
    }
}

/// Gives the interpreter the store, to which the runtime has no access.
struct HostCaller<'a, H>(&'a mut H);

impl<H: ScriptHost> Caller for HostCaller<'_, H> {
    fn store(&mut self) -> &mut Store {
        &mut self.0.site().store
    }

    fn call(&mut self, command: &'static CommandSpec, args: &[&[u8]], out: &mut dyn Output) {
        let store = self.store();
        if store.homes.interim.is_active() {
            routing::record_if_decision_of_script(store, command, args);
        }
        self.0.call(command, args, out);
    }

    fn call_other(&mut self, args: &[&[u8]], out: &mut dyn Output) -> bool {
        self.0.call_other(args, out)
    }

    fn admit(&mut self, args: &[&[u8]]) -> Result<(), ErrorReply> {
        self.0.admit(args)
    }

    fn allows(&self, args: &[&[u8]]) -> Option<bool> {
        self.0.allows(args)
    }

    fn database(&self) -> usize {
        self.0.database()
    }

    fn is_full(&self) -> bool {
        self.0.is_full()
    }

    fn full_error(&mut self) -> Option<&'static str> {
        (self.0.site().rejection(true) == Some(Rejection::DiskFull)).then_some(DISK_FULL)
    }

    fn gauges(&self) -> Option<Gauges> {
        Some(self.0.gauges())
    }
}

impl Site {
    /// Prepares the script that a command such as `EVAL` calls. A [`ScriptHost`] then runs it.
    ///
    /// # Errors
    /// The script is unknown or does not compile, or the arguments are invalid.
    pub fn begin_script(
        &mut self,
        command: &CommandSpec,
        args: &[&[u8]],
    ) -> Result<Script, ErrorReply> {
        Script::begin(&mut self.store, command, args)
    }

    /// Runs `SCRIPT LOAD`, `SCRIPT EXISTS` or `SCRIPT FLUSH`. `args` begin with the subcommand.
    pub fn run_script_command(&mut self, args: &[&[u8]], out: &mut dyn Output) {
        run_script_command(&mut self.store, args, out);
    }

    /// Runs a subcommand of `FUNCTION` about libraries. `args` begin with the subcommand.
    pub fn run_function_command(&mut self, args: &[&[u8]], out: &mut dyn Output) {
        run_function_command(&mut self.store, args, out);
    }

    /// Returns the code that a call runs, if it is known. `script` is the call's first argument. The code of a
    /// function is its whole library.
    pub fn script_code<'a>(&'a self, source: ScriptSource, script: &'a [u8]) -> Option<&'a [u8]> {
        match source {
            ScriptSource::Text => Some(script),
            ScriptSource::Hash => self.store.scripts.text(script),
            ScriptSource::Function => self.store.libraries().code_of(script),
        }
    }

    /// Returns true if a call's script has the flag `no-cluster`. `script` is the call's first argument.
    pub fn script_refuses_cluster(&self, command: &CommandSpec, script: &[u8]) -> bool {
        Script::refuses_cluster(&self.store, command, script)
    }

    /// Returns true while a script with the flag `allow-oom` calls a command.
    #[inline]
    pub const fn script_allows_oom(&self) -> bool {
        self.store.scripts.allows_oom()
    }

    /// Passes the runtime's memory limit, in bytes, to the scripts.
    pub const fn limit_script_memory(&mut self, max_memory: Option<usize>) {
        self.store.scripts.set_max_memory(max_memory);
    }

    /// Takes the messages of `redis.log` since the last call.
    pub fn take_script_log(&mut self) -> ScriptLog {
        self.store.scripts.take_log()
    }
}
