//! Sorted sets.

use super::{Sites, show};

/// Checks one case: both sites know `before`, execute `early` and a moment later `late` concurrently, and then answer
/// `query` with `answer`.
fn case(before: &str, early: &str, late: &str, query: &str, answer: &str) {
    for (first, second) in [(0, 1), (1, 0)] {
        let mut sites = Sites::after_partition(before, (first, early), (second, late), 1);
        for site in 0..2 {
            let shown = show(&sites.call(site, query));
            assert_eq!(shown, answer, "{before} | {early} || {late}, site {site}");
        }
    }
}

/// Checks a case in which the order of the clocks does not matter.
fn case_of_both(before: &str, one: &str, other: &str, query: &str, answer: &str) {
    case(before, one, other, query, answer);
    case(before, other, one, query, answer);
}

#[test]
fn written_scores_are_applied_in_the_order_of_the_clocks() {
    case("ZADD z 1 x", "ZADD z 5 x", "ZADD z 7 x", "ZSCORE z x", "7");
    case("ZADD z 1 x", "ZADD z 7 x", "ZADD z 5 x", "ZSCORE z x", "5");
    case_of_both(
        "ZADD z 1 x",
        "ZADD z GT 7 x",
        "ZADD z GT 5 x",
        "ZSCORE z x",
        "7",
    );
    case_of_both(
        "ZADD z 9 x",
        "ZADD z LT 7 x",
        "ZADD z LT 5 x",
        "ZSCORE z x",
        "5",
    );
    case(
        "ZADD z 1 x",
        "ZADD z 5 x",
        "ZADD z GT 7 x",
        "ZSCORE z x",
        "7",
    );
    case(
        "ZADD z 1 x",
        "ZADD z 9 x",
        "ZADD z GT 7 x",
        "ZSCORE z x",
        "9",
    );
    case(
        "ZADD z 1 x",
        "ZADD z GT 7 x",
        "ZADD z 5 x",
        "ZSCORE z x",
        "5",
    );
    case("", "ZADD z NX 7 x", "ZADD z NX 5 x", "ZSCORE z x", "7");
}

#[test]
fn increments_of_scores_add_up() {
    case_of_both(
        "ZADD z 1 x",
        "ZINCRBY z 2 x",
        "ZINCRBY z 3 x",
        "ZSCORE z x",
        "6",
    );
    case_of_both(
        "",
        "ZINCRBY z .1 x",
        "ZINCRBY z .2 x; ZINCRBY z 1 x",
        "ZSCORE z x",
        "1.3",
    );
    case_of_both(
        "ZADD z 4 x",
        "ZADD z 10 x",
        "ZINCRBY z 2 x",
        "ZSCORE z x",
        "12",
    );
    // An increment with an infinite result is a write, and so is one that rounds to 0.
    case(
        "ZADD z 1 x",
        "ZINCRBY z +inf x",
        "ZINCRBY z -inf x",
        "ZSCORE z x",
        "-inf",
    );
    case(
        "ZADD z 0 x",
        "ZINCRBY z 1e-30 x",
        "ZINCRBY z 2e-30 x",
        "ZRANGEBYSCORE z 2e-30 2e-30",
        "{x}",
    );
}

#[test]
fn increments_with_too_many_places_are_rounded_and_add_up() {
    for (increment, query) in [
        ("ZINCRBY k # x", "ZSCORE k x"),
        ("ZADD k INCR # x", "ZSCORE k x"),
        ("INCRBYFLOAT k #", "GET k"),
        ("HINCRBYFLOAT k x #", "HGET k x"),
    ] {
        let increment = increment.replace('#', "0.0033333333333333335");
        case("", &increment, &increment, query, "0.00666666666666666");
    }
}

#[test]
fn a_single_site_keeps_all_digits_of_an_increment() {
    let mut sites = Sites::new();
    sites.stores[0].update_stable(&[]);
    let reply = sites.call(0, "ZINCRBY z 0.0033333333333333335 x");
    assert_eq!(show(&reply), "0.0033333333333333335");
}

#[test]
fn a_removal_removes_only_the_scores_that_it_had_seen() {
    case_of_both(
        "ZADD z 4.1 x",
        "ZREM z x",
        "ZINCRBY z 2 x",
        "ZSCORE z x",
        "2",
    );
    case_of_both(
        "ZADD z 4.1 x",
        "ZREMRANGEBYSCORE z 0 10",
        "ZINCRBY z 2 x",
        "ZSCORE z x",
        "2",
    );
    case_of_both(
        "ZINCRBY z 4 x",
        "ZREM z x",
        "ZINCRBY z 2 x",
        "ZSCORE z x",
        "2",
    );
    case_of_both(
        "ZADD z 5 x",
        "ZREMRANGEBYSCORE z 0 10",
        "ZADD z 20 x",
        "ZSCORE z x",
        "20",
    );
    case_of_both(
        "ZADD z 1 a 2 b",
        "ZREMRANGEBYRANK z 0 -2",
        "ZADD z 1 y",
        "ZRANGE z 0 -1",
        "{b y}",
    );
    case_of_both(
        "ZADD z 1 a 2 b",
        "DEL z",
        "ZADD z 1 y",
        "ZRANGE z 0 -1",
        "{y}",
    );
    case_of_both("ZINCRBY z 4 x", "DEL z", "ZINCRBY z 2 x", "ZSCORE z x", "2");
    case_of_both(
        "ZINCRBY z 4 x",
        "SET z v; DEL z",
        "ZINCRBY z 2 x",
        "ZSCORE z x",
        "2",
    );
    case_of_both("ZADD z 5 x", "ZREM z x", "ZADD z 5 x", "ZSCORE z x", "5");
}

/// Without a home, both sites take the same member.
#[test]
fn a_member_that_both_sites_take_is_removed_once() {
    case_of_both(
        "ZADD z 1 a 2 b",
        "ZPOPMIN z",
        "ZPOPMIN z",
        "ZRANGE z 0 -1",
        "{b}",
    );
}

#[test]
fn nothing_is_left_of_a_removed_sorted_set() {
    for removal in [
        "DEL z",
        "ZREM z a b",
        "ZREMRANGEBYRANK z 0 -1",
        "ZPOPMIN z 2",
        "FLUSHALL",
        "EXPIRE z -1",
    ] {
        let mut sites = Sites::new();
        for site in 0..2 {
            sites.call(site, "ZINCRBY z 3 a");
            sites.call(site, "ZADD z 1 b");
        }
        sites.heal();
        sites.call(0, removal);
        sites.heal();
        assert_eq!(
            sites.stores.each_ref().map(|store| store.keys.stored_len()),
            [0, 0],
            "{removal}"
        );
    }
}
