//! Calls the handler of a command: checks the arguments, translates keys to stored names, and writes errors.

use super::flag;
use super::key_spec::{DELETE, EXPOSES, KeyRange};
use super::spec::CommandSpec;
use crate::commands::transaction::writes::correct_before_reset;
use crate::database::Database;
use crate::keyspace::Keyspace;
use crate::protocol::{Args, ErrorReply, Output, Result};
use crate::store::transaction::OnceStage;
use crate::store::{Store, raise_expired};

/// A command's function. The arguments follow the (sub)command's name, and keys have their stored names.
#[derive(Clone, Copy)]
pub(super) enum Handler {
    /// A function that uses only the keys among its arguments.
    OnKeys(fn(&mut Store, Args<'_>, &mut dyn Output) -> Result),
    /// A function that also finds keys by itself, in the database of its client.
    InDatabase(fn(&mut Store, Database, Args<'_>, &mut dyn Output) -> Result),
    /// No function. Used for containers, which have only subcommands, and for scripts, which [`run`](crate::run)
    /// executes.
    Nothing,
}

impl CommandSpec {
    /// Translates the keys among `args` to their stored names, executes the command, and writes the reply. Not for
    /// scripts. Before a write, raises the pending `expired` events of all keys.
    pub(crate) fn call(
        &self,
        store: &mut Store,
        database: Database,
        args: Args<'_>,
        out: &mut dyn Output,
    ) {
        if self.writes && store.events.is_on() {
            // The command may replace a key that has just expired, which must be reported first.
            raise_expired(store);
        }

        // The key positions of an invalid call are unknown. Skip the translation to stored names: the call
        // fails with the same error either way.
        if database == Database::STORED || self.check(args).is_err() {
            return self.call_with_names(store, database, args, out);
        }

        let names: Vec<_> = self
            .keys_in(args)
            .map(|at| (at, database.name_of(args[at])))
            .collect();
        let mut args = args.to_vec();
        for (at, name) in &names {
            args[*at] = name;
        }
        self.call_with_names(store, database, &args, out);
    }

    /// Counts the keys of a read-only client command as keyspace hits or misses. Call this before the
    /// command runs.
    pub fn count_lookups(&self, store: &mut Store, database: Database, args: &[&[u8]]) {
        if self.writes || self.key_range == KeyRange::NONE {
            return;
        }
        if self.key_range == KeyRange::FIRST && database == Database::STORED {
            return store.count_lookup(args.first().is_some_and(|key| store.has(key)));
        }

        for at in self.keys_in(args) {
            let key = args.get(at);
            store.count_lookup(key.is_some_and(|key| store.has(&database.name_of(key))));
        }
    }

    /// Checks the arguments, calls the handler, and records the use of the keys for eviction. Writes the reply or
    /// the error. The keys among `args` must be stored names.
    pub(crate) fn call_with_names(
        &self,
        store: &mut Store,
        database: Database,
        args: Args<'_>,
        out: &mut dyn Output,
    ) {
        if let Err(error) = self.check(args) {
            return out.error(error.as_str());
        }

        if self.writes
            && let Err(error) = store.pending_frames.check_room(0)
        {
            return out.error(error.as_str());
        }
        if store.keys.has_contested_ids() && self.writes {
            self.correct_taken_keys(store, args);
        }

        let rest = &args[self.subcommand_args()..];
        let result = match self.handler() {
            _ if matches!(store.once, OnceStage::RepeatedCount) && self.writes => {
                self.repeat(store, args, out)
            }
            Handler::OnKeys(handle) => handle(store, rest, out),
            Handler::InDatabase(handle) => handle(store, database, rest, out),
            Handler::Nothing => Err(ErrorReply::MISUSE),
        };

        if self.counts_as_use(&store.keys) {
            self.record_uses(&mut store.keys, args);
        }
        if let Err(error) = result {
            self.write_error(&error, args, out);
        }
    }

    /// Subtracts the duplicates in the keys whose content the command hands out or moves.
    #[cold]
    fn correct_taken_keys(&self, store: &mut Store, args: Args<'_>) {
        let hands_out = self.hands_out(args);
        for (at, access) in self.accesses(args) {
            if hands_out || access & EXPOSES != 0 && access & DELETE != 0 {
                correct_before_reset(store, args[at]);
            }
        }
    }

    /// Returns true if the command changes the idle times or frequencies of its keys.
    #[inline]
    pub(crate) fn counts_as_use(&self, keys: &Keyspace) -> bool {
        keys.records_uses()
            && !self.has(flag::NO_TOUCH)
            && (!keys.is_no_touch() || self.has(flag::TOUCH))
    }

    /// Records that the command has used its keys.
    #[cold]
    fn record_uses(&self, keys: &mut Keyspace, args: Args<'_>) {
        // Other sites learn of a write from its change. Only a read must be reported to them separately.
        let record = if self.writes {
            Keyspace::record_use
        } else {
            Keyspace::record_read
        };
        if self.key_range == KeyRange::FIRST
            && let Some(key) = args.first()
        {
            return record(keys, key);
        }
        for at in self.keys_in(args) {
            record(keys, args[at]);
        }
    }
}
