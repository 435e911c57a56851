//! The incarnations of two stores whose snapshots are merged.

use super::{Dot, Incarnation, Incarnations, Settled};

/// The changes that one of the two stores knows, by the index of their incarnation in the merged store.
#[derive(Clone, Debug)]
pub(crate) struct Known(Vec<u64>);

impl Known {
    /// Returns the number of an incarnation's latest known change.
    pub(crate) fn of(&self, incarnation: Incarnation) -> u64 {
        self.0.get(usize::from(incarnation)).copied().unwrap_or(0)
    }

    pub(crate) fn has(&self, dot: Dot) -> bool {
        dot.number() <= self.of(dot.incarnation())
    }
}

/// The changes that each store knows. A store that knows a change and lacks its entry has removed the entry.
#[derive(Clone, Debug)]
pub(crate) struct Sides {
    pub(crate) ours: Known,
    pub(crate) theirs: Known,
}

impl Sides {
    /// Returns the entries that both stores have, and those of one store that the other one does not know. `dot` identifies them.
    pub(crate) fn merge<T: Clone>(&self, ours: &[T], theirs: &[T], dot: impl Fn(&T) -> Dot) -> Vec<T> {
        let is_kept =
            |one: &&T| !self.theirs.has(dot(one)) || theirs.iter().any(|other| dot(other) == dot(one));
        let new = theirs.iter().filter(|one| !self.ours.has(dot(one)));
        ours.iter().filter(is_kept).chain(new).cloned().collect()
    }
}

impl Incarnations {
    /// Adds what another store knows. Returns `None`, and changes nothing, if there would be too many incarnations.
    pub(crate) fn merge(&mut self, other: &Self) -> Option<Sides> {
        if !self.has_room_for(&other.ids) {
            return None;
        }
        let names: Vec<Incarnation> = other.ids.iter().map(|id| self.index_of(*id)).collect();
        let (ours, mut theirs) = (self.known.clone(), vec![0; self.ids.len()]);
        for (there, here) in (0..).zip(&names) {
            let at = usize::from(*here);
            theirs[at] = other.known(there);
            self.inherited[at] = self.inherited[at].min(other.inherited[usize::from(there)]);
            for (incarnation, number) in names.iter().zip(other.seen_by(there)) {
                self.note_seen(*here, *incarnation, *number);
            }
            if theirs[at] > ours[at] {
                self.known[at] = theirs[at];
                self.times.copy_row(*here, &other.times, there);
            }
        }
        self.settled = Settled { number: self.settled.number + 1, ..Settled::default() };
        Some(Sides { ours: Known(ours), theirs: Known(theirs) })
    }
}
