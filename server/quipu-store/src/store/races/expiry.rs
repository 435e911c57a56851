//! Races with a TTL that arrives too late: this site has written to the key without knowing it.

use crate::causal::{Dot, History, INTERVAL, Incarnation};
use crate::keyspace::Content;
use crate::types::Scalar;
use crate::types::expiries::{Expiries, Expiry};
use crate::types::string::expiry::TimedField;

/// A received expiry, and the writes of this site that its author had not seen.
pub(super) struct LateExpiry<'a> {
    pub(super) expiry: Expiry,
    pub(super) history: &'a History,
    pub(super) now: u64,
    pub(super) me: Incarnation,
    /// The number of this site's latest change that the author had seen.
    pub(super) seen: u64,
}

impl LateExpiry<'_> {
    /// Returns true if the expiry brings expired content of a key back, or can hide a later write.
    pub(super) fn races_with_key(&self, content: Content<'_>) -> bool {
        let known = content.expiries();
        if self.undoes_expiry(&known) {
            return true;
        }
        if !self.has_passed() {
            return false;
        }

        let may_hide = |dot| self.may_hide(dot, self.history.time(dot).max(known.marked(dot)));
        let scalar = content.scalar();
        self.splits_sum(&scalar)
            || scalar.has(&may_hide)
            || content
                .visible_part()
                .is_some_and(|part| part.has(&may_hide))
    }

    /// Returns true if the expiry brings expired content of a field back, or can hide a later write.
    pub(super) fn races_with_field(&self, scalar: &Scalar) -> bool {
        let field = TimedField::of(scalar);
        let written_at = |dot| self.history.time(dot).max(field.expiries.marked(dot));
        self.undoes_expiry(&field.expiries)
            || self.has_passed()
                && (self.splits_sum(scalar)
                    || field
                        .values()
                        .any(|dot| self.may_hide(dot, written_at(dot))))
    }

    const fn has_passed(&self) -> bool {
        self.expiry.until <= self.now
    }

    /// Returns true if this site recreated the key after an expiry that the author had prolonged in time.
    fn undoes_expiry(&self, known: &Expiries) -> bool {
        let is_prolonged = |until| self.expiry.start() < until && until < self.expiry.until;
        let mut marks = known
            .iter()
            .filter(|mark| mark.is_mark() && self.is_unseen(mark.dot));
        marks.any(|mark| is_prolonged(mark.until) && mark.start() < self.expiry.until)
    }

    /// Returns true if this site has incremented a counter both before and after the expiry. Only the sum is stored, so
    /// the expired increments stay, too.
    fn splits_sum(&self, scalar: &Scalar) -> bool {
        scalar.increments_of(self.me).is_some_and(|sum| {
            let [first, last] =
                [Dot::new(self.me, sum.first), sum.last].map(|dot| self.history.time(dot));
            self.is_unseen(sum.last) && first < self.expiry.until && self.expiry.until <= last
        })
    }

    /// Returns true if the expiry hides an unseen value that may have been written after it. `written` is the time of
    /// the value, which may be up to [`INTERVAL`] too early, because `History` rounds times down.
    const fn may_hide(&self, dot: Dot, written: u64) -> bool {
        self.is_unseen(dot) && written < self.expiry.until && self.expiry.until < written + INTERVAL
    }

    /// Returns true for a change of this site that the expiry's author had not seen.
    const fn is_unseen(&self, dot: Dot) -> bool {
        dot.incarnation() == self.me && dot.number() > self.seen
    }
}
