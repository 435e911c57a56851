//! The positions of keys among the arguments of a command.

use super::Command;
use crate::generic::sort;
use crate::protocol::integer;
use crate::types::zset::commands::geo;

impl Command {
    /// Returns the position of the argument that is the number of keys which follow it.
    fn count_at(&self) -> Option<usize> {
        match self.name {
            "lmpop" | "sintercard" | "zdiff" | "zinter" | "zintercard" | "zmpop" | "zunion" => Some(0),
            "zdiffstore" | "zinterstore" | "zunionstore" => Some(1),
            _ => (self.is_script() || self.counts_after_timeout()).then_some(1),
        }
    }

    /// Returns the position of the key in which a call stores its result, if an option names it.
    fn target(&self, arguments: &[&[u8]]) -> Option<usize> {
        match self.name {
            "georadius" | "georadiusbymember" => geo::target(arguments),
            "sort" => sort::target(arguments),
            _ => None,
        }
    }

    /// Returns true if the arguments say which keys the command uses.
    pub fn moves_keys(&self) -> bool {
        self.count_at().is_some()
            || matches!(self.name, "georadius" | "georadiusbymember" | "sort" | "sort_ro")
            || self.reads_streams()
    }

    /// Returns the positions of the keys among the arguments, which begin after the name.
    pub fn keys_in(&self, arguments: &[&[u8]]) -> impl Iterator<Item = usize> + use<> {
        let (first, last, step) = self.keys;
        // The last argument is the last argument.
        let end = match usize::try_from(last) {
            Ok(last) => last.min(arguments.len()),
            Err(_) => (arguments.len() + 1).saturating_sub(last.unsigned_abs() as usize),
        };
        let keys = usize::try_from(first - 1).unwrap_or(end)..end;
        let counted = self.count_at().map_or(0..0, |at| {
            let count = arguments.get(at).and_then(|count| integer(count).ok()).unwrap_or(0);
            let max = arguments.len().saturating_sub(at + 1);
            at + 1..at + 1 + usize::try_from(count).unwrap_or(0).min(max)
        });
        keys.step_by(usize::try_from(step).unwrap_or(1).max(1))
            .chain(counted)
            .chain(self.streams_in(arguments))
            .chain(self.target(arguments))
    }
}
