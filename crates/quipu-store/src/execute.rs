//! Commands as uses of their keys.

use crate::command::Command;
use crate::keyspace::Keyspace;
use crate::protocol::{Arguments, Output, Result};
use crate::store::Store;

impl Store {
    /// Executes a command with the names of keys as they are stored.
    #[inline]
    pub(crate) fn run_here(
        &mut self,
        command: &Command,
        arguments: Arguments<'_>,
        out: &mut dyn Output,
    ) -> Result {
        let result = (command.run)(self, arguments, out);
        if self.keys.notes_uses()
            && !command.peeks
            && (!self.keys.uses.is_no_touch || command.name == "touch")
        {
            self.note_uses(command, arguments);
        }
        result
    }

    /// Notes that a command has used its keys.
    #[cold]
    fn note_uses(&mut self, command: &Command, arguments: &[&[u8]]) {
        if command.name == "restore" {
            // It sets the time or the number of uses itself.
            return;
        }
        // Other sites receive the change that a command has made.
        let note = if command.writes { Keyspace::note_use } else { Keyspace::note_read };
        if command.keys == (1, 1, 1) {
            return note(&mut self.keys, arguments[0]);
        }
        for at in command.keys_in(arguments) {
            note(&mut self.keys, arguments[at]);
        }
    }
}
