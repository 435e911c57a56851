//! Counters some of whose increments have [ids](crate::types::Ids).

use std::borrow::Cow;

use super::object::Object;
use crate::causal::{Dot, Incarnations};
use crate::types::string::Shown;
use crate::types::{Ids, Typed};

impl Object {
    /// Returns the known ids. They are never hidden, even if they were set aside with the values of an earlier expiry.
    pub(crate) fn ids(&self) -> Option<&Ids> {
        self.all_parts().find_map(Ids::of)
    }

    /// Returns the string, as readers see it.
    #[inline]
    pub(crate) fn shown(&self, incarnations: &Incarnations) -> Shown<'_> {
        self.without_excluded(self.scalar.shown(incarnations))
    }

    /// Returns all concurrent values of the string, each as readers see it if it is the latest. They see the first.
    pub(crate) fn candidates(&self, incarnations: &Incarnations) -> Vec<Cow<'_, [u8]>> {
        let shown = self.scalar.candidates(incarnations).into_iter();
        shown.filter_map(|shown| self.without_excluded(shown).to_bytes()).collect()
    }

    /// Subtracts the increments that do not count.
    fn without_excluded<'a>(&self, shown: Shown<'a>) -> Shown<'a> {
        if let Shown::Sum(sum) = &shown
            && let Some(ids) = self.ids()
            && ids.excludes()
        {
            return Shown::Sum(sum.minus(&ids.excluded(|dot| self.scalar.sum_with(dot))));
        }
        shown
    }

    /// Forgets some ids whose increments are over.
    pub(crate) fn forget_ids(&mut self, now: u64, is_over: &dyn Fn(Dot) -> bool) {
        let strings: Vec<_> = self.strings().cloned().collect();
        let sum_of = |dot| (0..).zip(&strings).find_map(|(at, string)| Some((at, string.sum_with(dot)?)));
        self.change_all_parts(|part| {
            if let Some(ids) = Ids::of_mut(part) {
                ids.forget(now, is_over, &sum_of);
            }
        });
        self.tidy();
    }
}
