//! The detection of crash loops. Each start that writes uses up one of the cluster's 65,000 incarnations.
//!
//! A site in a crash loop therefore makes no write of its own accord until it has run for a while. Its clients may
//! still write at every start, so a loop that goes on is also slowed down.

use quipu_store::Store;

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
const MONTH: u64 = 30 * 24 * HOUR;

/// The number of writing starts within an hour from which a site is in a crash loop.
const STARTS_PER_HOUR: usize = 10;

/// The number of writing starts within 30 days beyond which each further start is delayed by a second more.
const STARTS_PER_MONTH: usize = 1000;

/// The longest delay, which is that of Kubernetes's `CrashLoopBackOff`.
const MAX_DELAY: u64 = 5 * MINUTE;

/// The state of a site that has started too often.
#[derive(Clone, Copy)]
pub(crate) struct CrashLoop {
    /// The wall clock at the start.
    started: u64,
    /// The time for which the start should be delayed, in milliseconds.
    pub(crate) delay: u64,
}

impl CrashLoop {
    /// Examines the store of a starting site.
    pub(super) fn detect(store: &Store) -> Option<Self> {
        let excess = store.recent_starts(MONTH).saturating_sub(STARTS_PER_MONTH);
        (store.recent_starts(HOUR) >= STARTS_PER_HOUR).then(|| Self {
            started: store.now(),
            delay: MAX_DELAY.min(1000 * excess as u64),
        })
    }

    /// Returns true while the site should not make the first write of its incarnation.
    pub(crate) fn avoids_writes(self, store: &Store) -> bool {
        store.now().abs_diff(self.started) < self.delay + MINUTE
            && !store.knows_change((store.id(), 1))
    }
}

#[cfg(test)]
mod tests {
    use quipu_crdt::ReplicaId;
    use quipu_store::Cursor;

    use super::*;
    use crate::testing::{TestSite, write};
    use crate::{Input, Settings};

    /// Starts a site that has started this often, a second apart. It has an expired key.
    fn after_starts(count: usize) -> TestSite {
        let restart = |old: &Store, number| {
            let mut new = Store::restore(
                ReplicaId::new("paris".into(), number),
                7,
                &old.snapshot_head(),
            )
            .unwrap();
            new.add_chunk(&old.snapshot_chunk(Cursor::default(), usize::MAX).0)
                .unwrap();
            new.recent.set_max_bytes(0);
            new
        };

        let mut first = TestSite::new("paris");
        first.cx().commit();
        let mut paris = restart(&first.store, 2);
        for number in (3..).take(count) {
            paris.set_time(1000 * number);
            write(&mut paris, "SET k v EX 5");
            paris = restart(&paris, number);
        }

        paris.set_time(HOUR / 2);
        TestSite::open(paris, Settings::new("paris"), 7)
    }

    #[test]
    fn a_site_in_a_crash_loop_frees_expired_keys_only_after_a_minute() {
        for (starts, is_loop) in [(STARTS_PER_HOUR - 1, false), (STARTS_PER_HOUR, true)] {
            let mut paris = after_starts(starts);
            paris.at(HOUR / 2).step(Input::Tick);
            assert_eq!(paris.store.version().of(paris.id()) == 0, is_loop);
            assert_eq!(paris.start_delay(), 0);

            paris.at(HOUR / 2 + MINUTE).step(Input::Tick);
            assert_eq!(paris.store.keys.expiring(), 0);
        }
    }

    #[test]
    fn a_long_crash_loop_is_slowed_down() {
        assert_eq!(after_starts(STARTS_PER_MONTH + 3).start_delay(), 3000);
    }
}
