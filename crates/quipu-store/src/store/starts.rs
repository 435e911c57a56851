//! The limit on the starts of sites. Each start is an incarnation, and none is ever removed.

use super::Store;

/// Maximum number of starts with which a site begins to work. The rest of the 65,535 indexes is for sites that start before they know of each other.
const MAX_STARTS: usize = 65_000;

/// Number of starts from which the operator is warned. The memory for what they had seen grows with its square, and is 100 MB by then.
const WARN_STARTS: usize = 5_000;

impl Store {
    /// Returns the number of starts of all sites that this store knows.
    pub fn starts(&self) -> usize {
        self.incarnations.ids().len()
    }

    /// Returns a warning for the operator if the number of starts is high.
    ///
    /// # Errors
    /// The reason for which the site must not start.
    pub fn check_starts(&self) -> Result<Option<String>, String> {
        let starts = self.starts();
        if starts > MAX_STARTS {
            return Err(format!(
                "the sites of this cluster were started more than {MAX_STARTS} times, which is the limit: copy the data from a \
                 running site or a backup to a new cluster"
            ));
        }
        Ok((starts > WARN_STARTS).then(|| {
            format!(
                "the sites of this cluster were started {starts} times; each start takes more memory than the last, and none is \
                 possible after {MAX_STARTS}: copy the data to a new cluster with SAVE and `quipu import`"
            )
        }))
    }
}

#[cfg(test)]
mod tests {
    use quipu_crdt::{NodeName, ReplicaId};

    use super::*;
    use crate::testing::{say, store};
    use crate::{Cursor, Receipt};

    fn add_starts(store: &mut Store, until: usize) {
        for number in store.starts()..until {
            store.incarnations.index_of(ReplicaId::new(NodeName::new("oslo"), number as u64));
        }
    }

    #[test]
    fn a_store_works_up_to_the_limit_and_warns_long_before() {
        let mut paris = store("paris", 1);
        add_starts(&mut paris, WARN_STARTS);
        assert_eq!(paris.check_starts(), Ok(None));
        add_starts(&mut paris, MAX_STARTS);
        assert!(paris.check_starts().is_ok_and(|warning| warning.is_some()));
        say(&mut paris, "SET k v");
        let frames: Vec<_> = paris.take_frames().collect();
        let mut next =
            Store::restore(ReplicaId::new(NodeName::new("paris"), 2), 7, &paris.snapshot_head()).unwrap();
        assert_eq!(next.add_chunk(&paris.snapshot_chunk(Cursor::default(), 1000).0), Ok(()));
        assert_eq!(next.receive(&frames[0].bytes), Ok(Receipt::Known));
        assert!(next.has(b"k") && next.check_starts().is_err());
    }
}
