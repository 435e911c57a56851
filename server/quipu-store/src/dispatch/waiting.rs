//! The calls of blocking commands: whether they wait, for which keys, and for how long.
//!
//! `args` are the arguments of a call, without the command's name.

use super::flag;
use super::key_spec::EXPOSES;
use super::spec::{Blocking, CommandSpec};
use crate::commands::stock;
use crate::commands::stream::reading::ReadOptions;
use crate::protocol::{Args, ErrorReply, is, milliseconds, seconds};

impl CommandSpec {
    /// Returns true if some calls of the command wait.
    #[inline]
    pub const fn can_wait(&self) -> bool {
        self.blocking.is_some()
    }

    /// Returns true if the calls that wait are decisions. A sale is none, because each site has its own units.
    pub fn pops_when_ready(&self) -> bool {
        self.has_home() && self.blocking != Some(Blocking::Stock)
    }

    /// Returns true if this call blocks when its keys have no data for it.
    pub fn waits(&self, args: &[&[u8]]) -> bool {
        match self.blocking {
            None => false,
            Some(Blocking::List | Blocking::SortedSet) => true,
            Some(Blocking::Stream | Blocking::ConsumerGroup) => self.has_block_option(args),
            Some(Blocking::Stock) => self.units(args).is_some(),
        }
    }

    /// Returns the indexes of the keys whose values a call reads or pops. For `BLMOVE`, that excludes the
    /// destination.
    pub fn sources(&self, args: &[&[u8]]) -> impl Iterator<Item = usize> + use<> {
        self.accesses(args)
            .filter(|(_, access)| access & EXPOSES != 0)
            .map(|(at, _)| at)
    }

    /// Returns the time for which a call waits, in milliseconds. 0 means no limit. A stock has a fixed timeout.
    ///
    /// # Errors
    /// The error reply, if the timeout is invalid.
    pub fn timeout(&self, args: &[&[u8]]) -> Result<u64, ErrorReply> {
        match self.reading(args).and_then(|reading| reading.block) {
            Some(millis) => milliseconds(millis),
            None if self.blocking == Some(Blocking::Stock) => Ok(stock::TIMEOUT),
            // The timeout comes before a key list that starts with a count (`BLMPOP`), and after any other
            // key list (`BLPOP`).
            None if self.has(flag::MOVABLE_KEYS) => {
                seconds(args.first().copied().unwrap_or_default())
            }
            None => seconds(args.last().copied().unwrap_or_default()),
        }
    }

    /// Returns the number of units that a call takes from a stock, if it takes some.
    pub fn units(&self, args: &[&[u8]]) -> Option<i64> {
        match (self.blocking, args) {
            (Some(Blocking::Stock), [action, _, count, ..]) if is(action, "take") => {
                stock::units(count).ok()
            }
            _ => None,
        }
    }

    /// Returns true for a call that reads streams with `BLOCK`.
    fn has_block_option(&self, args: Args<'_>) -> bool {
        self.reading(args)
            .is_some_and(|reading| reading.block.is_some())
    }

    /// Returns the parsed arguments of `XREAD` or `XREADGROUP`. Returns `None` for other commands, and for invalid
    /// arguments.
    pub(crate) fn reading<'a>(&self, args: Args<'a>) -> Option<ReadOptions<'a>> {
        match self.blocking? {
            Blocking::Stream => ReadOptions::parse(args, false).ok(),
            Blocking::ConsumerGroup => ReadOptions::parse(args, true).ok(),
            _ => None,
        }
    }
}
