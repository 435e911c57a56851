//! Increments that count once.

use super::*;

/// Returns a random command on a counter whose increments have ids.
pub(crate) fn command(rng: &mut fastrand::Rng, key: &str) -> String {
    let id = rng.u8(..4);
    match rng.u8(..12) {
        0 => format!("DEL {key}"),
        1 => format!("SET {key} {id}"),
        2 | 3 => format!("INCRBY {key} 10"),
        4 => format!("EXPIRE {key} {id}"),
        // The amount follows from the id, as with clients that repeat a command.
        _ => format!("QUIPU.INCRBY {key} {id} ID {id}"),
    }
}

/// Increments the counter `k` once for each id below `ids`.
fn count(site: &mut Store, ids: usize) {
    (0..ids).for_each(|id| _ = say(site, &format!("QUIPU.INCRBY k 1 ID {id}")));
}

fn heal([one, other]: &mut [Store; 2]) {
    for _ in 0..2 {
        pass(one, other);
        pass(other, one);
    }
    assert_eq!(one.dump(), other.dump());
}

/// Lets the sites converge, sets their clocks to `now`, and lets them forget old ids.
fn forget(sites: &mut [Store; 2], now: u64) {
    heal(sites);
    for (at, other) in [(0, "b"), (1, "a")] {
        let known_by_all = sites[at].version();
        sites[at].set_time(now);
        sites[at].forget_ids(&[NodeName::new(other)], &known_by_all);
    }
}

#[test]
fn ids_are_forgotten_once_their_time_is_over_and_the_sum_stays() {
    const HOUR: u64 = 3_600_000;
    let mut sites = [store_at("a", 1, HOUR), store_at("b", 2, HOUR)];
    for site in &mut sites {
        site.set_id_retention(HOUR);
        count(site, 100);
    }
    say_all(&mut sites[0], "QUIPU.INCRBY gone 1 ID 1; DEL gone");

    forget(&mut sites, 2 * HOUR - 1000);
    assert_eq!(sites[0].keys.stored_len(), 2);
    assert_eq!(
        say(&mut sites[0], "QUIPU.INCRBY gone 1 ID 1"),
        Reply::Integer(0)
    );
    assert_eq!(
        say(&mut sites[0], "QUIPU.INCRBY k 1 ID 1"),
        Reply::Integer(100)
    );

    forget(&mut sites, 3 * HOUR);
    for site in &mut sites {
        assert_eq!(site.keys.stored_len(), 1);
        assert_eq!(say(site, "GET k"), bulk("100"));
    }

    // The id is new again, and the other site accepts that.
    assert_eq!(
        say(&mut sites[0], "QUIPU.INCRBY k 1 ID 1"),
        Reply::Integer(101)
    );
    heal(&mut sites);
    assert_eq!(say(&mut sites[1], "GET k"), bulk("101"));
}

#[test]
fn ids_stay_while_a_site_that_lacks_them_can_count_them() {
    let mut site = store("a", 1);
    let mut other = store_at("b", 2, 2_000_000);
    site.set_id_retention(1000);
    say(&mut other, "INCR n");
    apply(&mut site, &frames_of(&mut other));
    say(&mut site, "QUIPU.INCRBY k 1 ID x");

    let mut forgets = |now: u64, others: &[NodeName], known_by_all: &Version| {
        site.set_time(now);
        site.forget_ids(others, known_by_all);
        say(&mut site, "QUIPU.INCRBY k 1 ID x") == Reply::Integer(2)
    };
    assert!(!forgets(3_000_000, &["b".into()], &Version::default()));
    // A forgotten site can return within a month.
    let all = Version::up_to(id("a", 1), 99);
    assert!(!forgets(4_000_000, &[], &all));
    assert!(forgets(32 * 24 * 3_600_000, &[], &all));
}

#[test]
fn snapshots_have_the_ids_and_the_increments_that_do_not_count() {
    let mut sites = [store("a", 1), store("b", 2)];
    for site in &mut sites {
        count(site, 200);
    }
    heal(&mut sites);
    assert!(sites[0].chunks(1000).count() > 5);
    let mut snapshot = restored(&sites[0], "c", 3);
    assert_eq!(snapshot.dump(), sites[0].dump());
    assert_eq!(
        say(&mut snapshot, "QUIPU.INCRBY k 1 ID 150"),
        Reply::Integer(200)
    );
}
