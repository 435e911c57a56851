//! The way from a command's name to its function in `commands/`: one [`CommandSpec`] for each, and their table.
//!
//! - `spec.rs`: the specification. `flag.rs`, `category.rs`, `key_spec.rs`: flags, categories and keys.
//! - `table.rs`: the store's commands. `options.rs`: the properties that depend on a call's options.
//! - `waiting.rs`: the keys and timeouts of blocking calls. `call.rs`: calling a function with stored names.
//! - `repeat.rs`: the writes that several sites may make for one transaction id.
//! - `transaction.rs`: the keys that a transaction pops, and the calls that their modes forbid.
//! - `lookup.rs`: tables with an index by name. The server has one for its own commands.

mod call;
pub mod category;
pub mod flag;
pub mod key_spec;
mod lookup;
mod options;
mod repeat;
mod spec;
mod table;
mod transaction;
mod waiting;

pub use lookup::{CommandTable, Section, count_commands, write_help};
pub use spec::{Blocking, ChannelArgs, CommandGroup, CommandSpec, Routing};
pub use table::COMMANDS;
pub use transaction::PoppedKeys;
