//! Fault injection for an engine's replies: they are never delivered, or the connection is cut.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};

/// A fault injector that decides the [`Fate`] of each reply. Clones share their state. All replies pass by default.
///
/// Requests arrive as long as the connection is not cut. An operation whose reply is lost did happen, and its
/// caller cannot know.
#[derive(Clone, Debug, Default)]
pub struct Wire(Arc<State>);

#[derive(Debug, Default)]
struct State {
    /// One of [`NONE`], [`HOLD`], [`CUT_AT_REPLY`] and [`CUT`].
    fault: AtomicU8,
    /// The number of replies that still pass before the fault.
    remaining: AtomicU64,
}

/// The fate of one reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The reply arrives.
    Passes,
    /// The reply never arrives, and the connection stays open.
    Held,
    /// The connection is cut instead.
    Cut,
}

const NONE: u8 = 0;
const HOLD: u8 = 1;
const CUT_AT_REPLY: u8 = 2;
const CUT: u8 = 3;

impl Wire {
    /// Lets all replies pass from now on.
    pub fn pass(&self) {
        self.set(NONE, 0);
    }

    /// Lets this many replies pass and holds all later ones.
    pub fn hold_after(&self, replies: u64) {
        self.set(HOLD, replies);
    }

    /// Lets this many replies pass. At the next one, every connection is cut and no new one can be made.
    pub fn cut_after(&self, replies: u64) {
        self.set(CUT_AT_REPLY, replies);
    }

    /// Cuts every connection and prevents new ones.
    pub fn cut(&self) {
        self.set(CUT, 0);
    }

    /// Counts one reply and returns its fate. If that is [`Fate::Cut`], the wire stays cut until it is set again.
    pub fn next_fate(&self) -> Fate {
        let fault = self.0.fault.load(Ordering::SeqCst);
        let decrement = |remaining: u64| remaining.checked_sub(1);
        let take_pass = || {
            self.0
                .remaining
                .try_update(Ordering::SeqCst, Ordering::SeqCst, decrement)
        };
        if fault == NONE || take_pass().is_ok() {
            return Fate::Passes;
        }

        if fault == HOLD {
            return Fate::Held;
        }
        self.cut();
        Fate::Cut
    }

    /// True if connections are cut.
    pub fn is_cut(&self) -> bool {
        self.0.fault.load(Ordering::SeqCst) == CUT
    }

    fn set(&self, fault: u8, replies: u64) {
        self.0.remaining.store(replies, Ordering::SeqCst);
        self.0.fault.store(fault, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_given_number_of_replies_pass_before_the_fault() {
        let wire = Wire::default();
        assert_eq!(wire.next_fate(), Fate::Passes);
        wire.hold_after(1);
        assert_eq!(
            [wire.next_fate(), wire.next_fate(), wire.next_fate()],
            [Fate::Passes, Fate::Held, Fate::Held]
        );
        wire.cut_after(1);
        assert_eq!(wire.next_fate(), Fate::Passes);
        assert!(!wire.is_cut(), "a request still arrives");
        assert_eq!(wire.next_fate(), Fate::Cut);
        assert!(wire.is_cut());
        wire.pass();
        assert_eq!(wire.next_fate(), Fate::Passes);
    }
}
