//! Taking old content out of a string or counter, and joining it again. A sum is as old as its last increment.

use super::value::{CLOCK_BITS, Write, clock};
use super::{Increments, More, Scalar};
use crate::causal::{Dot, Incarnation, Incarnations};
use crate::number::Number;
use crate::ordered;

impl Scalar {
    /// Returns true if there is one written value without increments.
    pub(crate) const fn is_one_write(&self) -> bool {
        self.write.is_some() && self.more.is_none()
    }

    /// Returns the first written value, if some frame has the whole of it.
    #[inline]
    pub(crate) fn whole_mut(&mut self) -> Option<&mut Write> {
        self.write.as_mut().filter(|write| write.value.state().is_none())
    }

    /// Returns true if a change is part of the content for which `test` is true.
    pub(crate) fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        self.writes().any(|write| test(write.dot))
            || self.increments().iter().any(|increments| test(increments.last))
            || self.folded().iter().any(|folded| test(folded.last))
            || self.bits().is_some_and(|bits| bits.has(test))
    }

    /// Returns the time of a write, by its author's clock.
    pub(crate) fn time_of(&self, dot: Dot) -> Option<u64> {
        self.writes().find(|write| write.dot == dot).map(|write| clock(write.at))
    }

    /// Returns the write that readers see and the epoch of the home that has decided it, if one has.
    pub(crate) fn claim(&self, incarnations: &Incarnations) -> Option<(u64, Dot)> {
        let latest = self.latest(incarnations)?;
        Some((latest.at >> CLOCK_BITS, latest.dot)).filter(|(epoch, _)| *epoch > 0)
    }

    /// Replaces the dots of all changes.
    pub(crate) fn rename(&mut self, name: &impl Fn(Dot) -> Dot) {
        let more = self.more.as_deref_mut();
        let (writes, increments) = more.map(|more| (&mut more.writes, &mut more.increments)).unzip();
        for write in self.write.iter_mut().chain(writes.into_iter().flatten()) {
            write.dot = name(write.dot);
        }
        increments.into_iter().flatten().for_each(|increments| increments.last = name(increments.last));
        let Some(more) = &mut self.more else { return };
        more.folded.iter_mut().for_each(|folded| folded.last = name(folded.last));
        more.bits.iter_mut().for_each(|bits| bits.rename(name));
    }

    /// Takes the content out that is old. A sum is as old as its last increment.
    pub(crate) fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool) -> Self {
        let Self { write, more } = std::mem::take(self);
        let More { writes, increments, folded, mut bits } = more.map(|more| *more).unwrap_or_default();
        let writes = write.into_iter().chain(writes);
        let (old_writes, writes) = writes.partition(|write| is_old(write.dot));
        let (old_increments, increments) =
            increments.into_iter().partition(|increments| is_old(increments.last));
        let (old_folded, folded) = folded.into_iter().partition(|folded| is_old(folded.last));
        let old_bits = bits.as_mut().map(|bits| Box::new(bits.split_off(is_old)));
        *self = Self::of(More { writes, increments, folded, bits });
        Self::of(More { writes: old_writes, increments: old_increments, folded: old_folded, bits: old_bits })
    }

    /// Adds content that was split off. Some of it may be known already.
    pub(crate) fn join(&mut self, other: Self) {
        if self.is_empty() {
            *self = other;
            return;
        }
        let mut all = More::default();
        for Self { write, more } in [std::mem::take(self), other] {
            let more = more.map(|more| *more).unwrap_or_default();
            all.writes.extend(write.into_iter().chain(more.writes));
            all.increments.extend(more.increments);
            all.folded.extend(more.folded);
            if let Some(bits) = more.bits {
                all.bits.get_or_insert_default().join(*bits);
            }
        }
        ordered::sort_by_key(&mut all.writes, |write| write.dot);
        all.writes.dedup_by_key(|write| write.dot);
        ordered::sort_by_key(&mut all.folded, |folded| folded.last);
        all.folded.dedup_by_key(|folded| folded.last);
        sort(&mut all.increments);
        all.increments.dedup_by(|later, one| {
            let is_same = (one.last.incarnation(), one.first) == (later.last.incarnation(), later.first);
            if is_same && later.last > one.last {
                std::mem::swap(one, later);
            }
            is_same
        });
        *self = Self::of(all);
    }

    pub(super) fn of(mut more: More) -> Self {
        let write = more.writes.pop();
        let mut scalar = Self { write, more: Some(Box::new(more)) };
        scalar.tidy();
        scalar.drop_replaced();
        scalar
    }

    /// Removes an incarnation's increments up to the number `last`, with this sum.
    pub(crate) fn remove_increments(&mut self, incarnation: Incarnation, last: u64, total: &Number) {
        if let Some(more) = &mut self.more {
            more.remove_prefix(incarnation, last, total);
            more.increments.retain(|increments| increments.is_alive());
            self.tidy();
        }
    }

    /// Returns the last increment and the sum of each entry of another incarnation for which `test` is true.
    pub(crate) fn increments_with(
        &self,
        me: Incarnation,
        test: impl Fn(Dot) -> bool,
    ) -> impl Iterator<Item = (Dot, Number)> {
        let others = self
            .increments()
            .iter()
            .filter(move |increments| increments.last.incarnation() != me && test(increments.last));
        others.map(|increments| (increments.last, increments.total.clone()))
    }
}

/// Sorts the entries by incarnation, and those of one incarnation by age.
pub(super) fn sort(increments: &mut [Increments]) {
    ordered::sort_by_key(increments, |increments| (increments.last.incarnation(), increments.first));
}
