//! The execution of commands at this site, and the reads that the runtime needs to prepare them.
//!
//! A *stored name* is a key together with its database: see [`Database::name_of`].

use quipu_store::{CommandSpec, Database, ErrorReply, Output, ReplayCall, Translation};

use super::Site;
use crate::home::routing::{self, CommandCall};

/// The client for which a command runs.
#[derive(Clone, Copy, Debug)]
pub struct CommandClient {
    /// The runtime's id of the client. Race detection uses it to link a client's reads to its writes.
    pub id: u64,
    /// True if the command must not change the idle times and frequencies of keys, as with `CLIENT NO-TOUCH`.
    pub is_no_touch: bool,
}

/// Commands. Their changes reach the WAL with the next [`Site::commit`].
impl Site {
    /// Returns the database with a number.
    ///
    /// # Errors
    /// The number is out of range.
    #[inline]
    pub fn database(&self, number: usize) -> Result<Database, ErrorReply> {
        self.store.database(number)
    }

    /// Looks up and runs a command at this site, whichever site is the home of its keys. `call` begins with
    /// the command's name.
    pub fn execute(&mut self, database: Database, call: &[&[u8]], out: &mut dyn Output) {
        match CommandSpec::find(call) {
            Some(command) => self.run(database, command, &call[1..], out),
            None => quipu_store::reject_unknown(call, out),
        }
    }

    /// Runs a command that the runtime has already looked up and checked. `args` do not include its name.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub fn run(
        &mut self,
        database: Database,
        command: &CommandSpec,
        args: &[&[u8]],
        out: &mut dyn Output,
    ) {
        if self.store.homes.interim.is_active() {
            let call = CommandCall {
                database,
                command,
                arguments: args,
            };
            routing::record_if_decision(&mut self.store, call);
        }
        quipu_store::run(&mut self.store, database, command, args, out);
    }

    /// Runs a command like [`Site::run`] on behalf of a client. Counts keyspace hits and misses if it is read-only.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub fn run_for(
        &mut self,
        client: CommandClient,
        database: Database,
        command: &CommandSpec,
        args: &[&[u8]],
        out: &mut dyn Output,
    ) {
        if !command.writes {
            command.count_lookups(&mut self.store, database, args);
        }

        self.store.races.set_client(client.id);
        self.store.keys.set_no_touch(client.is_no_touch);
        self.run(database, command, args, out);
        self.store.keys.set_no_touch(false);
    }

    /// Loads the keys of a pipeline into the CPU's cache. Each item has a command's key, and the field or
    /// member that it may name.
    #[inline]
    pub fn prefetch(&mut self, names: &[[&[u8]; 2]]) {
        self.store.keys.prefetch_keys(names);
    }

    /// Hints that the next command is the one with this index in the latest [`Site::prefetch`].
    #[inline]
    pub fn expect_prefetched(&mut self, index: usize) {
        self.store.keys.expect_cell(index);
    }
}

/// Reads of the keyspace that are not a whole command.
impl Site {
    /// Returns true if the key with a stored name has a value and has not expired.
    pub fn has_key(&self, name: &[u8]) -> bool {
        self.store.has(name)
    }

    /// Returns the length of the list, sorted set or stream with a stored name, or 0 if there is none.
    pub fn queue_length(&self, name: &[u8]) -> usize {
        self.store.queue_length(name)
    }

    /// Returns a digest of the value with a stored name, which is equal at sites with the same changes.
    pub fn digest(&mut self, name: &[u8]) -> [u8; 20] {
        quipu_store::digest(&mut self.store, name)
    }

    /// Returns the exact number of keys in a database, as `DBSIZE` does.
    pub fn count_keys(&mut self, database: Database) -> usize {
        quipu_store::count_keys(&mut self.store, database)
    }

    /// Returns the keys of a database that match a glob pattern, as `KEYS` does.
    pub fn matching_keys(&self, database: Database, pattern: &[u8]) -> Vec<&[u8]> {
        quipu_store::matching_keys(&self.store, database, pattern)
    }

    /// Returns the tag of the table to which the cells of [`Site::scan_keys`] refer.
    pub fn scan_tag(&self, database: Database) -> u64 {
        quipu_store::scan_tag(&self.store, database)
    }

    /// Returns the page of keys that begins at a cell, and the cell of the next page. `options` are those of `SCAN`.
    ///
    /// # Errors
    /// The options are invalid.
    pub fn scan_keys(
        &self,
        database: Database,
        cell: u64,
        options: &[&[u8]],
    ) -> Result<(Option<u32>, Vec<&[u8]>), ErrorReply> {
        quipu_store::scan_keys(&self.store, database, cell, options)
    }
}

/// The replay of a Redis's commands, during a migration.
impl Site {
    /// Enters the replay mode, in which the source Redis decides when its keys expire. Call it regularly during a
    /// replay: a snapshot from another site resets this state.
    pub const fn begin_replay(&mut self) {
        self.store.begin_replay();
    }

    /// Translates a command of the Redis into the calls that have the same effect on the current content.
    pub fn translate_replayed<'a>(
        &mut self,
        database: Database,
        args: &[&'a [u8]],
    ) -> Translation<'a> {
        quipu_store::translate(&mut self.store, database, args)
    }

    /// Runs one call of a [translation](Site::translate_replayed).
    ///
    /// # Errors
    /// The command has failed, or its result differs from that in the Redis.
    pub fn run_replayed(
        &mut self,
        database: Database,
        call: &ReplayCall<'_>,
    ) -> Result<(), ErrorReply> {
        Ok(call.run(&mut self.store, database)?)
    }

    /// Ends a replay, and lets the held TTLs of at most `max` keys expire again. Returns true if more may remain.
    pub fn release_expiries(&mut self, max: usize) -> bool {
        self.store.release_expiries(max)
    }
}
