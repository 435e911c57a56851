//! Calling the handler of a command.

use super::usage::wrong_number;
use super::{Command, Handler};
use crate::database::Database;
use crate::keyspace::Keyspace;
use crate::protocol::{Arguments, Failure, Output, Result};
use crate::store::Store;

impl Command {
    /// Executes the command, unless it runs a script, and writes the reply.
    #[inline]
    pub(crate) fn call(
        &self,
        store: &mut Store,
        database: Database,
        arguments: Arguments<'_>,
        out: &mut dyn Output,
    ) {
        if !self.takes(arguments.len() + 1) {
            return out.error(&wrong_number(self.name));
        }
        let result = if database == Database::STORED {
            self.call_with_names(store, database, arguments, out)
        } else {
            let names: Vec<_> =
                self.keys_in(arguments).map(|at| (at, database.name_of(arguments[at]))).collect();
            let mut arguments = arguments.to_vec();
            for (at, name) in &names {
                arguments[*at] = name;
            }
            self.call_with_names(store, database, &arguments, out)
        };
        if let Err(failure) = result {
            out.error(&failure.to_string());
        }
    }

    /// Counts the keys of a client's command as found or missed, if it only reads. Call this before the command.
    #[inline]
    pub fn count_lookups(&self, store: &mut Store, database: Database, arguments: &[&[u8]]) {
        if self.writes || self.keys.0 == 0 {
            return;
        }
        let mut count = |at: usize| {
            store.note_lookup(arguments.get(at).is_some_and(|key| store.has(&database.name_of(key))));
        };
        if self.keys == (1, 1, 1) { count(0) } else { self.keys_in(arguments).for_each(count) }
    }

    /// Calls the handler. The keys among the arguments have their stored names.
    #[inline]
    fn call_with_names(
        &self,
        store: &mut Store,
        database: Database,
        arguments: Arguments<'_>,
        out: &mut dyn Output,
    ) -> Result {
        let result = match self.handler {
            Handler::Keys(handle) => handle(store, arguments, out),
            Handler::Database(handle) => handle(store, database, arguments, out),
            Handler::Script(_) => Err(Failure::new("ERR This Redis command is not allowed from script")),
        };
        if store.keys.notes_uses() && !self.peeks && (!store.keys.is_no_touch() || self.name == "touch") {
            self.note_uses(&mut store.keys, arguments);
        }
        result
    }

    /// Notes that the command has used its keys.
    #[cold]
    fn note_uses(&self, keys: &mut Keyspace, arguments: Arguments<'_>) {
        if self.name == "restore" {
            // It sets the time or the number of uses itself.
            return;
        }
        // Other sites receive the change that a command has made.
        let note = if self.writes { Keyspace::note_use } else { Keyspace::note_read };
        if self.keys == (1, 1, 1) {
            return note(keys, arguments[0]);
        }
        for at in self.keys_in(arguments) {
            note(keys, arguments[at]);
        }
    }
}
