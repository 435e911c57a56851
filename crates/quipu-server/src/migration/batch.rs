//! Collects the commands of a transaction, so that an incomplete one is never applied.

use quipu_rdb::Texts;

/// Maximum size of a transaction that is applied atomically, in bytes. A larger one is applied in parts.
const MAX_SIZE: usize = 64 << 20;

/// Estimated memory of an argument apart from its bytes.
const ARG_OVERHEAD: usize = 32;

#[derive(Default)]
pub(super) struct Batch {
    commands: Vec<Texts>,
    size: usize,
    is_open: bool,
}

impl Batch {
    /// Returns true between `MULTI` and `EXEC`.
    pub(super) const fn is_open(&self) -> bool {
        self.is_open
    }

    /// Adds a command. Returns the commands that are ready to be applied together, without `MULTI` and `EXEC`.
    pub(super) fn add(&mut self, command: Texts) -> Option<Vec<Texts>> {
        if is_named(&command, "multi") {
            self.is_open = true;
        } else if is_named(&command, "exec") {
            self.is_open = false;
        } else if is_named(&command, "discard") {
            *self = Self::default();
        } else {
            self.size += command.iter().map(|arg| ARG_OVERHEAD + arg.len()).sum::<usize>();
            self.commands.push(command);
        }
        if self.is_open && self.size < MAX_SIZE {
            return None;
        }
        self.size = 0;
        Some(std::mem::take(&mut self.commands))
    }
}

pub(super) fn is_named(command: &Texts, name: &str) -> bool {
    command.iter().next().is_some_and(|first| first.eq_ignore_ascii_case(name.as_bytes()))
}
