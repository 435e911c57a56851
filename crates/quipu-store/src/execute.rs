//! The entry to the store's commands.
//!
//! Imports: `command`, `database`, `protocol`, `script`, `store`.

use crate::command::{Command, CommandSpec};
use crate::database::Database;
use crate::protocol::{Failure, Output};
use crate::script::{DirectCaller, Script};
use crate::store::Store;

/// Executes one command in a database, and writes the reply. `args[0]` is the command's name.
///
/// Errors are replies with the text that Redis uses. A command that fails changes nothing.
pub fn execute(store: &mut Store, database: Database, args: &[&[u8]], out: &mut dyn Output) {
    let Some((name, arguments)) = args.split_first() else { return };
    match Command::find(args) {
        None => out.error(&Failure::unknown_command(name, arguments).to_string()),
        Some(command) => run(store, database, command, arguments, out),
    }
}

/// Executes a command that [`CommandSpec::find`] returned. A script runs to its end.
#[inline]
pub fn run(
    store: &mut Store,
    database: Database,
    command: &CommandSpec,
    arguments: &[&[u8]],
    out: &mut dyn Output,
) {
    if command.is_script() && command.takes(arguments.len() + 1) {
        run_script(store, database, command, arguments, out);
    } else {
        command.call(store, database, arguments, out);
    }
}

fn run_script(
    store: &mut Store,
    database: Database,
    command: &CommandSpec,
    arguments: &[&[u8]],
    out: &mut dyn Output,
) {
    match Script::begin(store, command, arguments) {
        Ok(mut script) => while !script.run(&mut DirectCaller::new(store, database), out) {},
        Err(error) => out.error(&error),
    }
}
