//! Facts about the commands that wait.

use std::ops::Range;

use super::Command;
use crate::protocol::{Arguments, is, milliseconds, seconds};
use crate::types::stock::commands::{TIMEOUT, units};
use crate::types::stream::commands::reading::Reading;

impl Command {
    /// Returns true if the command can wait.
    pub fn can_wait(&self) -> bool {
        self.pauses && !self.is_script()
    }

    /// Returns true if a call waits for an element or an entry.
    pub fn waits(&self, arguments: &[&[u8]]) -> bool {
        match self.name {
            "quipu.stock" => self.pieces(arguments).is_some(),
            _ if self.reads_streams() => {
                self.reading(arguments).is_some_and(|reading| reading.block.is_some())
            }
            _ => self.can_wait(),
        }
    }

    /// Returns the positions of the keys that can have an element for the command, among the arguments.
    pub fn sources(&self, arguments: &[&[u8]]) -> impl Iterator<Item = usize> + use<> {
        let has_target = matches!(self.name, "blmove" | "brpoplpush");
        self.keys_in(arguments).take(if has_target { 1 } else { usize::MAX })
    }

    /// Returns the time for which a command waits, in milliseconds. 0 means no limit.
    ///
    /// # Errors
    /// The error reply, if the timeout is invalid.
    pub fn timeout(&self, arguments: &[&[u8]]) -> Result<u64, String> {
        let reading = self.reading(arguments);
        let time = match reading.and_then(|reading| reading.block) {
            Some(millis) => milliseconds(millis),
            None if self.name == "quipu.stock" => Ok(TIMEOUT),
            None if self.counts_after_timeout() => seconds(arguments.first().copied().unwrap_or_default()),
            None => seconds(arguments.last().copied().unwrap_or_default()),
        };
        time.map_err(|failure| failure.to_string())
    }

    /// Returns true if the timeout is the first argument, and the number of keys the second one.
    pub(crate) fn counts_after_timeout(&self) -> bool {
        matches!(self.name, "blmpop" | "bzmpop")
    }
}

impl Command {
    /// Returns true for `XREAD` and `XREADGROUP`.
    pub(crate) fn reads_streams(&self) -> bool {
        matches!(self.name, "xread" | "xreadgroup")
    }

    /// Returns the arguments of a command that reads streams.
    pub(crate) fn reading<'a>(&self, arguments: Arguments<'a>) -> Option<Reading<'a>> {
        if !self.reads_streams() {
            return None;
        }
        Reading::parse(arguments, self.name == "xreadgroup").ok()
    }

    /// Returns the positions of the streams among the arguments.
    pub(crate) fn streams_in(&self, arguments: Arguments<'_>) -> Range<usize> {
        let count = self.reading(arguments).map_or(0, |reading| reading.keys.len());
        arguments.len() - 2 * count..arguments.len() - count
    }
}

impl Command {
    /// Returns true for a call that changes nothing, although others of the same command do.
    pub fn only_asks(&self, args: &[&[u8]]) -> bool {
        let is_asked = |action: &&[u8]| ["show", "count", "help"].iter().any(|arg| is(action, arg));
        let is_list = self.name == "quipu.home" && args.len() == 1;
        is_list || matches!(self.name, "quipu.stock" | "quipu.window") && args.get(1).is_some_and(is_asked)
    }

    /// Returns true if a call can need more memory. Some of a command that [grows](Self::grows) only free it.
    #[inline]
    pub fn call_grows(&self, args: &[impl AsRef<[u8]>]) -> bool {
        let frees = |action: &[u8]| is(action, "destroy") || is(action, "delconsumer");
        self.grows && !(self.name == "xgroup" && args.get(1).is_some_and(|action| frees(action.as_ref())))
    }

    /// Returns the number of units that a call takes from a stock. Calls of other commands take none.
    pub fn pieces(&self, arguments: &[&[u8]]) -> Option<i64> {
        match arguments {
            [action, _, count, ..] if self.name == "quipu.stock" && is(action, "take") => units(count).ok(),
            _ => None,
        }
    }
}
