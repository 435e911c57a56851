//! The limits on writes that need a record in memory until all members have them: [edits](super::edits) and
//! [updates](super::updates).
//!
//! Without its record, such a write would merge wrongly, so it is refused at the limit. Strong keys have no concurrent
//! writes, and are exempt.

use super::Store;
use crate::mode::Mode;
use crate::protocol::{ErrorReply, Result};

const TOO_MANY_EDITS: ErrorReply = ErrorReply::new(
    "TRYAGAIN 64 MB of APPEND, SETRANGE and BITFIELD await confirmation by all sites: retry, reconnect them, or \
     remove a lost one with `quipu forget` and QUIPU.EXPEL",
);

const TOO_MANY_UPDATES: ErrorReply = ErrorReply::new(
    "TRYAGAIN 16 MB of SET XX and HSETEX FXX await confirmation by all sites: retry, reconnect them, or remove a \
     lost one with `quipu forget`",
);

/// The limits that were reached when the open frame began. No transaction or script meets one halfway.
#[derive(Clone, Copy, Default)]
pub(crate) struct Unconfirmed {
    has_too_many_edits: bool,
    pub(super) has_too_many_updates: bool,
}

impl Store {
    /// Compares the records with their limits. A draft has the result of its source instead.
    pub(super) fn measure_unconfirmed(&mut self) {
        if !self.draft.is_on() {
            self.unconfirmed = Unconfirmed {
                has_too_many_edits: self.keys.has_too_many_edits(),
                has_too_many_updates: self.updates.is_full(),
            };
        }
    }

    /// Fails if there is no room for an edit of a key.
    pub(crate) fn check_edit(&self, key: &[u8]) -> Result {
        if self.unconfirmed.has_too_many_edits && self.may_refuse(key) {
            return Err(TOO_MANY_EDITS);
        }
        Ok(())
    }

    /// Fails if there is no room for an update of a key.
    pub(crate) fn check_update(&self, key: &[u8]) -> Result {
        if self.unconfirmed.has_too_many_updates && self.may_refuse(key) {
            return Err(TOO_MANY_UPDATES);
        }
        Ok(())
    }

    /// Returns false for a strong key, and while a migration replays commands that a Redis has acknowledged.
    fn may_refuse(&self, key: &[u8]) -> bool {
        self.homes.mode_of(key) != Mode::Strong && !self.replay.is_running()
    }
}
