//! `QUIPU.WINDOW`: counts of events in a sliding window.

use quipu_store::{Database, FORMAT, OLDEST, Replies, Reply, execute};

use super::{BEGIN, Sites};

/// The time of a test: the beginning of a minute, in milliseconds.
const NOW: u64 = 1_700_000_040_000;

fn sites(format: u8) -> Sites {
    let mut sites = Sites::of(format);
    sites.set_time(NOW);
    sites
}

#[test]
fn the_events_of_both_sites_add_up_including_late_ones() {
    for format in [OLDEST, FORMAT] {
        let mut sites = sites(format);
        assert_eq!(sites.call(0, "QUIPU.WINDOW ADD views 2"), Reply::Integer(2));
        assert_eq!(sites.call(1, "QUIPU.WINDOW ADD views 3"), Reply::Integer(3));
        let late = format!("QUIPU.WINDOW ADD views 4 AT {}", NOW - 600_000);
        assert_eq!(sites.call(1, &late), Reply::Integer(7));

        // An event that is an hour old is outside the window. One from a clock that is slightly ahead counts.
        assert_eq!(
            sites.call(
                1,
                &format!("QUIPU.WINDOW ADD views 50 AT {}", NOW - 3_600_000)
            ),
            Reply::Integer(7)
        );
        assert_eq!(
            sites.call(1, &format!("QUIPU.WINDOW ADD views 1 AT {}", NOW + 5_000)),
            Reply::Integer(8)
        );

        sites.heal();
        for site in 0..2 {
            assert_eq!(
                sites.call(site, "QUIPU.WINDOW COUNT views"),
                Reply::Integer(10)
            );
            assert_eq!(
                sites.call(site, "QUIPU.WINDOW COUNT views LAST 60"),
                Reply::Integer(6)
            );
            assert_eq!(
                sites.call(site, "QUIPU.WINDOW COUNT other"),
                Reply::Integer(0)
            );
        }
    }
}

#[test]
fn a_wrong_option_is_refused() {
    let mut sites = sites(FORMAT);
    let mut refused = |option: &str, expected: &str| {
        let line = format!("QUIPU.WINDOW ADD views 1 {option}");
        let mut replies = Replies::default();
        execute(
            &mut sites.stores[0],
            Database::STORED,
            &line.split(' ').map(str::as_bytes).collect::<Vec<_>>(),
            &mut replies,
        );
        assert_eq!(
            replies.take(),
            [Reply::Error(expected.to_owned())],
            "{option}"
        );
    };

    for time in [NOW / 1000, NOW * 1000, 0] {
        let unit = "ERR AT takes milliseconds since 1970, such as 1700000000000, not seconds or microseconds";
        refused(&format!("AT {time}"), unit);
    }

    // A local time instead of UTC.
    let ahead = "ERR AT is more than ten minutes ahead of the server's clock";
    refused(&format!("AT {}", NOW + 3_600_000), ahead);
    for length in ["0", "-5", "316224001"] {
        refused(
            &format!("LAST {length}"),
            "ERR LAST takes 1 to 316224000 seconds (ten years)",
        );
    }
    assert_eq!(sites.call(0, "QUIPU.WINDOW COUNT views"), Reply::Integer(0));
}

#[test]
fn a_window_keeps_its_length() {
    for format in [OLDEST, FORMAT] {
        let mut sites = sites(format);
        let early = format!("QUIPU.WINDOW ADD day 5 AT {} LAST 86400", NOW - 36_000_000);
        assert_eq!(sites.call(0, &early), Reply::Integer(5));
        sites.heal();
        assert_eq!(sites.call(1, "QUIPU.WINDOW COUNT day"), Reply::Integer(5));
        assert_eq!(sites.call(1, "QUIPU.WINDOW ADD day 1"), Reply::Integer(6));
        assert_eq!(
            sites.call(1, "QUIPU.WINDOW COUNT day LAST 3600"),
            Reply::Integer(1)
        );
        sites.heal();

        // Site 0 removes the window, and with it the length. A concurrent add to a new bucket writes the length again.
        sites.call(0, "DEL day");
        sites.set_time(NOW + 3_600_000);
        assert_eq!(sites.call(1, "QUIPU.WINDOW ADD day 2"), Reply::Integer(8));
        sites.heal();
        sites.stores[0].set_time(NOW + 10_800_000);
        assert_eq!(sites.call(0, "QUIPU.WINDOW COUNT day"), Reply::Integer(2));
    }
}

#[test]
fn old_buckets_are_removed_automatically() {
    let mut sites = sites(FORMAT);
    for minute in 0..300 {
        let site = minute % 2;
        sites.set_time(NOW + 60_000 * minute as u64);
        sites.call(site, "QUIPU.WINDOW ADD views 1");
        sites.heal();
        let Reply::Integer(buckets) = sites.call(site, "HLEN views") else {
            panic!("a number")
        };
        assert!(buckets <= 62, "{buckets} buckets");
    }

    assert_eq!(
        sites.call(0, "QUIPU.WINDOW COUNT views"),
        Reply::Integer(60)
    );
    sites.stores[0].set_time(NOW + 60_000 * 361);
    assert_eq!(sites.call(0, "EXISTS views"), Reply::Integer(0));
}

#[test]
fn a_window_can_have_any_length() {
    let mut sites = Sites::of(FORMAT);
    for second in 0..20 {
        sites.stores[0].set_time(BEGIN + 1000 * second);
        sites.call(0, "QUIPU.WINDOW ADD calls 1 LAST 10");
    }
    assert_eq!(
        sites.call(0, "QUIPU.WINDOW COUNT calls LAST 10"),
        Reply::Integer(10)
    );
}

#[test]
fn another_hash_is_not_a_window() {
    let mut sites = sites(FORMAT);
    for (key, field) in [("user", "name"), ("ids", "42")] {
        sites.call(0, &format!("HSET {key} {field} 1"));
        for line in [
            format!("QUIPU.WINDOW ADD {key} 1"),
            format!("QUIPU.WINDOW COUNT {key}"),
        ] {
            let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            let mut replies = Replies::default();
            execute(&mut sites.stores[0], Database::STORED, &args, &mut replies);
            assert!(matches!(replies.take()[..], [Reply::Error(_)]), "{line}");
        }
        assert_eq!(sites.call(0, &format!("TTL {key}")), Reply::Integer(-1));
    }
}

#[test]
fn a_longer_window_extends_the_ttl_to_cover_its_newest_bucket() {
    let mut sites = sites(FORMAT);
    for (key, at) in [("same", NOW), ("older", NOW - 3_000_000)] {
        sites.call(0, &format!("QUIPU.WINDOW ADD {key} 1 LAST 60"));
        sites.call(0, &format!("QUIPU.WINDOW ADD {key} 1 AT {at} LAST 3600"));
        assert_eq!(
            sites.call(0, &format!("TTL {key}")),
            Reply::Integer(3660),
            "{key}"
        );
    }
}

#[test]
fn add_and_count_agree_on_a_bucket_that_began_before_the_window() {
    let mut sites = sites(FORMAT);
    sites.call(0, "QUIPU.WINDOW ADD views 1");
    let late = format!("QUIPU.WINDOW ADD views 5 AT {}", NOW - 3_599_999);
    assert_eq!(sites.call(0, &late), Reply::Integer(1));
    assert_eq!(sites.call(0, "QUIPU.WINDOW COUNT views"), Reply::Integer(1));
}
