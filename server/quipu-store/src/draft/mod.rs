//! The speculative store of an elected home, or *draft*: a second [`Store`] in which the leader runs its tasks.
//!
//! A decision must not reach a real store before a majority has it, because a store cannot undo a change.
//! The leader therefore decides in a draft, which writes as the Raft group. The draft copies a key from the
//! leader's real store, its *source*, at first use, and then receives the source's changes of that key. Its
//! frames are *open* (uncommitted or unapplied) until the source has applied them. A key that the draft has copied
//! is *held*.
//!
//! The host creates a draft with [`new`], and passes the same source to every function. It runs each batch of
//! tasks between [`enter`] and [`leave`], proposes the [frames](Store::take_frames), and calls [`trim`] at
//! each tick. A draft seals a frame only between tasks, so a task and its result commit together.
//!
//! - `state/`: the content of a draft, and the queue of the source's changes for it. [`Store`] composes these parts.
//! - This file runs commands in a draft. `keyless.rs` has those that iterate over all keys.
//!
//! # Copies
//!
//! A copy shares the blocks of a large collection until one of them changes. Strings and states are copied whole.
//!
//! **Plain writes reach the copies.** The source passes on the changes of copied keys, which it recognizes with a Bloom
//! filter. Applying every frame to both stores would slow down all plain writes for the sake of one blocked client.
//!
//! **Idle copies are dropped,** unless a pending entry or a blocked client needs them. The leader also drops copies
//! before it evicts keys. Commands such as `SCAN` combine both stores. They use the source's cursors, which stay valid
//! when a copy is dropped. `collections/layout.rs` explains the cursors of a copied collection.
//!
//! **There is one recovery path.** After a flush, a snapshot or too many queued changes, the draft drops its copies. It
//! then applies its pending entries to fresh copies from the source. A new leader inherits entries in the same way.

mod keyless;
pub(crate) mod state;
#[cfg(test)]
mod tests;

use smallvec::SmallVec;

use crate::commands::generic::{databases, sort};
use crate::database::Database;
use crate::dispatch::{Blocking, CommandSpec};
pub use crate::draft::state::{
    copied_bytes, discard_unsealed, end, enter, extend_locks, has_changes, leave, load,
    measure_copies, memory, new, open_frames, release, trim,
};
use crate::draft::state::{holds, load_swapped};
use crate::execute;
use crate::keyspace::{Content, NEVER};
use crate::protocol::{Args, Output, is};
use crate::script::{Caller, Script};
use crate::store::Store;
use crate::strong_reads::has_no_other_clock;
use crate::types::stock::SOLD_SUFFIX;

/// Executes a command in a draft, as [`run`](crate::run) does in a store that has all keys. The command's keys are
/// copied from the source first. A read runs in the source instead if its reply is the same there.
pub fn run(
    draft: &mut Store,
    source: &mut Store,
    database: Database,
    command: &CommandSpec,
    args: &[&[u8]],
    out: &mut dyn Output,
) {
    if command.check(args).is_err() {
        return execute::run(draft, database, command, args, out);
    }
    if command.is_script() {
        let mut caller = DraftCaller {
            draft,
            source,
            database,
        };
        return run_script(&mut caller, command, args, out);
    }

    let names: SmallVec<[_; 2]> = command
        .keys_in(args)
        .map(|at| database.name_of(args[at]))
        .collect();
    if names.is_empty() {
        if !keyless::run(draft, source, database, command, args, out) {
            execute::run(draft, database, command, args, out);
        }
        return load_swapped(draft, source);
    }
    if names
        .iter()
        .all(|name| source_can_reply(draft, source, command, name))
    {
        return execute::run(source, database, command, args, out);
    }

    for name in &names {
        load(draft, source, name);
    }
    load_undeclared(draft, source, database, command, args);
    execute::run(draft, database, command, args, out);
    if !command.writes && command.counts_as_use(&source.keys) {
        // A write counts as a use once the source applies it.
        for name in &names {
            source.keys.record_read(name);
        }
    }
}

/// Returns true if a command would find the same in the source as in the draft. Reads then copy nothing.
/// Also true for `OBJECT IDLETIME` and `OBJECT FREQ` of a key that both have, which only the source can answer.
fn source_can_reply(draft: &Store, source: &Store, command: &CommandSpec, name: &[u8]) -> bool {
    if command.writes || command.blocking.is_some() || command.reads_by_pattern() {
        return false;
    }
    // Only the source records the uses of keys.
    if matches!(command.name, "object|idletime" | "object|freq")
        && draft.has(name)
        && source.has(name)
    {
        return true;
    }
    !holds(source, name)
        && (draft.now() == source.now() || source.keys.content(name).is_none_or(is_timeless))
}

/// Returns true if no reply about some content depends on the clock.
fn is_timeless(content: Content<'_>) -> bool {
    content.expiry() == NEVER && has_no_other_clock(content)
}

/// Loads the keys that a command uses without declaring them.
fn load_undeclared(
    draft: &mut Store,
    source: &mut Store,
    database: Database,
    command: &CommandSpec,
    args: Args<'_>,
) {
    if command.reads_by_pattern() {
        let (patterns, elements) = sort::patterns_and_elements(draft, database, args);
        let of_pattern = |pattern| {
            elements
                .iter()
                .filter_map(move |element| sort::key_for_element(pattern, element))
        };
        for (key, _) in patterns.into_iter().flat_map(of_pattern) {
            // The command only reads these keys, so a missing one need not be held.
            let name = database.name_of(&key);
            if source.keys.content(&name).is_some() {
                load(draft, source, &name);
            }
        }
    }

    if let (Some(Blocking::Stock), [_, key, ..]) = (command.blocking, args) {
        load(
            draft,
            source,
            &[&database.name_of(key), SOLD_SUFFIX].concat(),
        );
    }

    // `MOVE` and `COPY` can write to another database.
    let (key, number) = match (command.name, args) {
        ("move", [key, number]) => (key, Some(number)),
        ("copy", [_, key, options @ ..]) => {
            let option = options.windows(2).rfind(|pair| is(pair[0], "db"));
            (key, option.map(|pair| &pair[1]))
        }
        _ => return,
    };
    if let Some(Ok(name)) = number.map(|number| databases::name_in(draft, number, key)) {
        load(draft, source, &name);
    }
}

fn run_script(
    caller: &mut DraftCaller<'_>,
    command: &CommandSpec,
    args: Args<'_>,
    out: &mut dyn Output,
) {
    match Script::begin(caller.draft, command, args) {
        Ok(mut script) => while !script.run(caller, out) {},
        Err(error) => out.error(error.as_str()),
    }
}

/// Executes the commands of a script in a draft, without any checks of a host.
struct DraftCaller<'a> {
    draft: &'a mut Store,
    source: &'a mut Store,
    database: Database,
}

impl Caller for DraftCaller<'_> {
    fn store(&mut self) -> &mut Store {
        self.draft
    }

    fn call(&mut self, command: &'static CommandSpec, args: &[&[u8]], out: &mut dyn Output) {
        run(
            self.draft,
            self.source,
            self.database,
            command,
            &args[1..],
            out,
        );
    }
}
