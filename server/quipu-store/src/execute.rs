//! The entry point for executing the store's commands.

use crate::database::Database;
use crate::dispatch::CommandSpec;
use crate::protocol::{ErrorReply, Output};
use crate::script::{DirectCaller, Script};
use crate::store::Store;

/// Executes one command in a database, and writes the reply. `call[0]` is the command's name.
///
/// Errors are replies with the text that Redis uses. A command that fails changes nothing, but a script that
/// fails keeps its earlier writes.
pub fn execute(store: &mut Store, database: Database, call: &[&[u8]], out: &mut dyn Output) {
    match CommandSpec::find(call) {
        None => reject_unknown(call, out),
        Some(command) => run(store, database, command, &call[1..], out),
    }
}

/// Writes the error for a call of an unknown command.
pub fn reject_unknown(call: &[&[u8]], out: &mut dyn Output) {
    if let Some((name, args)) = call.split_first() {
        out.error(ErrorReply::unknown_command(name, args).as_str());
    }
}

/// Executes a command that [`CommandSpec::find`] returned, and writes the reply. `args` excludes the command's
/// name. A script runs to its end.
#[expect(clippy::inline_always, reason = "each command passes here")]
#[inline(always)]
pub fn run(
    store: &mut Store,
    database: Database,
    command: &CommandSpec,
    args: &[&[u8]],
    out: &mut dyn Output,
) {
    if database == Database::STORED && !command.is_script() && !store.events.is_on() {
        command.call_with_names(store, database, args, out);
    } else {
        run_slow_path(store, database, command, args, out);
    }
}

/// Executes a script, a command whose keys are not their stored names, or any command while keyspace
/// events are enabled.
fn run_slow_path(
    store: &mut Store,
    database: Database,
    command: &CommandSpec,
    args: &[&[u8]],
    out: &mut dyn Output,
) {
    if !command.is_script() || !command.takes(args.len() + 1) {
        return command.call(store, database, args, out);
    }
    match Script::begin(store, command, args) {
        Ok(mut script) => while !script.run(&mut DirectCaller::new(store, database), out) {},
        Err(error) => out.error(error.as_str()),
    }
}
