//! The agreement of a keyspace's counts and indexes with its keys.

use super::{Keyspace, NEVER};
use crate::database::{DATABASES, namespace_of};

impl Keyspace {
    /// Panics if a count or the index of expiries differs from what the keys say.
    pub(crate) fn assert_invariants(&self) {
        let mut counts = [[0; 3]; DATABASES];
        let mut expiries = Vec::new();
        for cell in self.table.cells().from(0) {
            let (name, content) = self.at(cell).expect("each cell in use has a key");
            let expiry = content.expiry();
            if expiry != NEVER {
                expiries.push((expiry, cell));
            }

            if content.is_alive() {
                let [alive, hidden, expiring] = &mut counts[usize::from(namespace_of(name))];
                *alive += 1;
                *hidden += usize::from((expiry, cell) <= self.counted_until);
                *expiring += usize::from(expiry != NEVER);
            }
        }

        let recorded = self.counts.map(|it| [it.alive, it.hidden, it.expiring]);
        assert_eq!(recorded, counts, "the counts of the keys are wrong");

        expiries.sort_unstable();
        let first = self.expiries.first();
        let later = first.into_iter().flat_map(|it| self.expiries.after(it));
        let indexed: Vec<_> = first.into_iter().chain(later).collect();
        assert_eq!(indexed, expiries, "the index of the expiries is wrong");
    }
}
