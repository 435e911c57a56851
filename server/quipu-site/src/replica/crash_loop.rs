//! The detection of crash loops. Each start that writes uses up one of the cluster's 65,000 incarnations.
//!
//! A site in a crash loop therefore makes no write of its own accord until it has run for a while. Its clients may
//! still write at every start, so a loop that goes on is also slowed down.

use quipu_store::Store;

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
const MONTH: u64 = 30 * DAY;

/// The numbers of writing starts within an hour, or a day, from which a site is in a crash loop.
const STARTS_PER_HOUR: usize = 10;
const STARTS_PER_DAY: usize = 30;

/// The number of writing starts within 30 days beyond which each further start is delayed by five seconds more.
const STARTS_PER_MONTH: usize = 1000;

/// The longest delay. It allows 48 starts a day.
const MAX_DELAY: u64 = 30 * MINUTE;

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
        let delay = delay_after(|period| store.recent_starts(period))?;
        Some(Self {
            started: store.now(),
            delay,
        })
    }

    /// Returns true while the site should not make the first write of its incarnation.
    pub(crate) fn avoids_writes(self, store: &Store) -> bool {
        store.now().abs_diff(self.started) < self.delay + MINUTE
            && !store.knows_change((store.id(), 1))
    }
}

/// Returns the delay of a start, or `None` without a crash loop. `starts_within` counts the recent writing starts.
fn delay_after(starts_within: impl Fn(u64) -> usize) -> Option<u64> {
    let is_loop = starts_within(HOUR) >= STARTS_PER_HOUR || starts_within(DAY) >= STARTS_PER_DAY;
    let excess = starts_within(MONTH).saturating_sub(STARTS_PER_MONTH);
    is_loop.then_some(MAX_DELAY.min(5000 * excess as u64))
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
    #[ignore = "slow: long simulation"]
    fn a_long_crash_loop_is_slowed_down() {
        assert_eq!(after_starts(STARTS_PER_MONTH + 3).start_delay(), 15_000);
    }

    #[test]
    fn a_year_in_a_crash_loop_takes_under_a_third_of_the_starts() {
        for uptime in [1000, MINUTE, 7 * MINUTE, 30 * MINUTE] {
            let mut starts: Vec<u64> = Vec::new();
            let mut now = 0;
            while now < 365 * DAY {
                let within =
                    |period| starts.len() - starts.partition_point(|time| time + period < now);
                now += delay_after(within).unwrap_or(0) + uptime;
                starts.push(now);
            }
            assert!(starts.len() < 65_000 / 3, "{} starts", starts.len());
        }
    }
}
