//! The windowed counter.

use quipu_crdt::{Added, Forgotten, Lattice, Overflow, TooFarAhead, WindowedCounter};

use crate::{assert_lattice_laws, replica};

/// Buckets of 10 time units, and windows of 3 buckets. An event may be 1 bucket late, so four buckets are kept.
type Small = WindowedCounter<10, 3, 1>;

/// The latest time of an event that `add` accepts.
const NOT_AFTER: u64 = 150;

/// Enumerates all states with at most one event in each of seven buckets. A join drops old buckets, and the triples of
/// these states cover every way in which that can happen.
#[test]
#[ignore = "slow: exhaustive search"]
fn joins_with_dropping_are_exhaustively_associative() {
    let mut states: Vec<Small> = Vec::new();
    for buckets in 0..128_u64 {
        let mut state = Small::default();
        for bucket in (0..7).filter(|bucket| buckets >> bucket & 1 == 1) {
            let mut alone = Small::default();
            let delta = alone
                .add(replica(&format!("n{bucket}")), bucket * 10, 1, NOT_AFTER)
                .expect("fits");
            state.join(&delta.into_delta());
        }
        if !states.contains(&state) {
            states.push(state);
        }
    }

    let mut triples = 0;
    for a in &states {
        for b in &states {
            for c in &states {
                let left = a.clone().joined(b).joined(c);
                let right = a.clone().joined(&b.clone().joined(c));
                assert_eq!(left, right, "{a:?}, {b:?}, {c:?}");
                triples += 1;
            }
            assert_lattice_laws(a, b, a);
        }
    }

    println!(
        "exhausted: {triples} triples of {} windowed states, 7 buckets of which 4 are kept",
        states.len()
    );
    // There is the empty state, and each newest bucket with any subset of the up to three buckets before it. That makes
    // 1 + 1 + 2 + 4 + 4 * 8 states.
    assert_eq!(states.len(), 40);
}

#[test]
fn the_replica_that_adds_an_event_decides_whether_it_is_late() {
    let n0 = replica("n0");
    let n1 = replica("n1");
    let [mut at_n0, mut at_n1] = [Small::default(), Small::default()];
    assert!(matches!(at_n0.add(n0, 57, 1, 100), Ok(Added::Counted(_))));
    assert!(matches!(at_n1.add(n1, 12, 1, 100), Ok(Added::Counted(_))));
    assert!(matches!(at_n1.add(n1, 23, 1, 100), Ok(Added::Counted(_))));
    assert_eq!(at_n1.value(29), Ok(2));

    at_n0.join(&at_n1);
    assert_eq!(at_n0.buckets().collect::<Vec<_>>(), [(20, 1), (50, 1)]);
    assert_eq!((at_n0.value(59), at_n0.value(49)), (Ok(1), Ok(1)));
    assert_eq!(
        at_n0.value(39),
        Err(Forgotten {
            time: 39,
            earliest: 40
        })
    );
    assert!(matches!(at_n0.add(n0, 45, 1, 100), Ok(Added::Counted(_))));
    assert!(matches!(at_n0.add(n0, 38, 1, 100), Ok(Added::Late(_))));
    assert_eq!(at_n0.late(), 1);
}

#[test]
fn an_event_from_the_future_closes_no_window() {
    let n0 = replica("n0");
    let mut counter = Small::default();
    let _ = counter.add(n0, 95, 1, 100).expect("now");
    let before = counter.clone();
    let error = counter.add(n0, 1_000_000, 1, 100).expect_err("far ahead");
    assert_eq!(
        error,
        TooFarAhead {
            time: 1_000_000,
            not_after: 100
        }
        .into()
    );
    assert_eq!(counter, before);
    let _ = counter.add(n0, 100, 1, 100).expect("exactly the bound");
    assert_eq!(counter.value(100), Ok(2));
}

#[test]
fn maximal_times_and_counts_are_exact_or_errors() {
    let n0 = replica("n0");
    let mut counter = WindowedCounter::<1, 2, 0>::default();
    let _ = counter
        .add(n0, u64::MAX, u64::MAX, u64::MAX)
        .expect("fits exactly");

    let before = counter.clone();
    assert_eq!(counter.add(n0, u64::MAX, 1, u64::MAX), Err(Overflow.into()));
    assert_eq!(counter, before);
    assert_eq!(counter.value(u64::MAX), Ok(u64::MAX.into()));
    assert_eq!(counter.watermark(), Some(u64::MAX));
    assert!(matches!(
        counter.add(n0, 0, u64::MAX, u64::MAX),
        Ok(Added::Late(_))
    ));
    assert_eq!(
        counter.add(n0, 0, 1, u64::MAX),
        Err(Overflow.into()),
        "late ones are counted and bounded as well"
    );

    let mut endless = WindowedCounter::<1, { u64::MAX }, { u64::MAX }>::default();
    let _ = endless.add(n0, u64::MAX, 1, u64::MAX).expect("fits");
    assert!(matches!(
        endless.add(n0, 0, 1, u64::MAX),
        Ok(Added::Counted(_))
    ));
    assert_eq!(endless.value(u64::MAX), Ok(1), "all but time 0");
}

#[test]
fn counting_nothing_changes_nothing() {
    let mut counter = Small::default();
    assert_eq!(
        counter.add(replica("n0"), 5, 0, 100),
        Ok(Added::Counted(Small::default()))
    );
    assert!(counter.is_bottom());
    assert_eq!((counter.watermark(), counter.value(5)), (None, Ok(0)));
}

/// The delta of the first event of a replica whose clock shows `time`.
fn event(name: &str, time: u64) -> Small {
    let added = Small::new().add(replica(name), time, 1, time);
    added.expect("is not ahead of its own clock").into_delta()
}

#[test]
fn no_other_clock_disturbs_the_present_window() {
    for time in (0..300).chain([1 << 40, u64::MAX]) {
        let mut here = event("n0", 85);
        let early = here.join_at(&event("n1", time), 105);
        assert_eq!(early.is_bottom(), time < 120, "{time}");

        let added = here.add(replica("n0"), 105, 1, 105);
        assert!(matches!(added, Ok(Added::Counted(_))), "{time}");
        let theirs = u128::from((80..110).contains(&time));
        assert_eq!(here.value(105), Ok(2 + theirs), "{time}");
    }
}

#[test]
fn early_events_are_only_delayed() {
    let theirs = event("n1", 110).joined(&event("n1", 130));
    for now in (0..200).chain([u64::MAX]) {
        let mut here = event("n0", 100);
        let early = here.join_at(&theirs, now);

        assert!(here.join_at(&early, 130).is_bottom());
        assert_eq!(here, event("n0", 100).joined(&theirs), "{now}");
    }
}

#[test]
fn a_counter_that_has_joined_the_future_recovers() {
    let mut here = event("n1", 5000);
    assert_eq!(here.join_at(&event("n0", 100), 100), event("n1", 5000));
    assert_eq!(here.value(100), Ok(1));
}
