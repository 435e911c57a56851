//! `QUIPU.WINDOW`: counts of events in a sliding window.

use quipu_store::{Database, Replies, Reply, execute};

use super::{BEGIN, Sites};

/// The time of a test: the beginning of a minute, in milliseconds.
const NOW: u64 = 1_700_000_040_000;

fn sites() -> Sites {
    let mut sites = Sites::new();
    sites.set_time(NOW);
    sites
}

#[test]
fn the_events_of_both_sites_add_up_including_late_ones() {
    let mut sites = sites();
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
            sites.call(site, "QUIPU.WINDOW COUNT views LAST 600"),
            Reply::Integer(6)
        );
        assert_eq!(
            sites.call(site, "QUIPU.WINDOW COUNT other"),
            Reply::Integer(0)
        );
    }
}

#[test]
fn a_wrong_option_is_refused() {
    let mut sites = sites();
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
    let mut sites = sites();
    let early = format!("QUIPU.WINDOW ADD day 5 AT {} LAST 86400", NOW - 36_000_000);
    assert_eq!(sites.call(0, &early), Reply::Integer(5));
    sites.heal();
    assert_eq!(sites.call(1, "QUIPU.WINDOW COUNT day"), Reply::Integer(5));
    assert_eq!(sites.call(1, "QUIPU.WINDOW ADD day 1"), Reply::Integer(6));
    assert_eq!(
        sites.call(1, "QUIPU.WINDOW COUNT day LAST 14400"),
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

#[test]
fn old_buckets_are_removed_automatically() {
    let mut sites = sites();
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
    let mut sites = Sites::new();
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
    let mut sites = sites();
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
    let mut sites = sites();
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
    let mut sites = sites();
    sites.call(0, "QUIPU.WINDOW ADD views 1");
    let late = format!("QUIPU.WINDOW ADD views 5 AT {}", NOW - 3_599_999);
    assert_eq!(sites.call(0, &late), Reply::Integer(1));
    assert_eq!(sites.call(0, "QUIPU.WINDOW COUNT views"), Reply::Integer(1));
}

/// A window that gets events at random times, and the exact list of those times.
struct Model {
    sites: Sites,
    events: Vec<u64>,
    now: u64,
    /// The length of a bucket, in milliseconds.
    bucket: u64,
    rng: fastrand::Rng,
}

impl Model {
    fn new(seed: u64) -> Self {
        Self {
            sites: sites(),
            events: Vec::new(),
            now: NOW,
            bucket: 0,
            rng: fastrand::Rng::with_seed(seed),
        }
    }

    /// Adds events to a window of `length` seconds. About 100 of them fill it.
    fn add(&mut self, events: usize, length: u64) {
        self.bucket = (1000 * length).div_ceil(60);
        for _ in 0..events {
            let line = format!("QUIPU.WINDOW ADD w 1 LAST {length}");
            self.sites.call(self.rng.usize(..2), &line);
            self.sites.heal();
            self.events.push(self.now);

            self.now += self.rng.u64(..=20 * length);
            self.sites.set_time(self.now);
        }
    }

    /// Counts a span, and returns false if it is refused. Panics if an end is off by more than a bucket.
    fn answers(&mut self, span: u64, at: Option<u64>) -> bool {
        let option = at.map(|at| format!(" AT {at}")).unwrap_or_default();
        let line = format!("QUIPU.WINDOW COUNT w LAST {span}{option}");
        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let mut replies = Replies::default();
        execute(
            &mut self.sites.stores[0],
            Database::STORED,
            &args,
            &mut replies,
        );

        let count = match replies.take().remove(0) {
            Reply::Integer(count) => usize::try_from(count).expect("all events add 1"),
            Reply::Error(error) if error.contains("span") => return false,
            other => panic!("{line}: {other:?}"),
        };

        let end = at.unwrap_or(self.now);
        let (start, bucket) = (end - 1000 * span, self.bucket);
        let until = |time: u64| self.events.partition_point(|event| *event <= time);
        let close = until(end) - until(start + bucket)..=until(end + bucket) - until(start);
        assert!(close.contains(&count), "{line}: {count}, not {close:?}");
        true
    }
}

#[test]
fn a_span_is_counted_closely_or_refused() {
    for length in [1, 7, 60, 100, 3600, 86_400, 2_592_001] {
        let mut model = Model::new(length);
        model.add(150, length);

        let shortest = length.div_ceil(60);
        for span in [1, shortest.max(2) - 1, shortest, length, length + 1] {
            let is_promised = (shortest..=length).contains(&span);
            assert_eq!(model.answers(span, None), is_promised, "{span} of {length}");
        }

        for _ in 0..100 {
            model.add(1, length);
            let span = model.rng.u64(1..=length);
            let age = model.rng.u64(..1000 * length);
            assert_eq!(model.answers(span, None), span >= shortest);

            let is_promised = span >= shortest && age + 1000 * span <= 1000 * length;
            assert!(model.answers(span, Some(model.now - age)) || !is_promised);
        }
    }
}

#[test]
fn a_span_that_ends_in_the_future_is_refused() {
    let mut model = Model::new(1);
    model.add(10, 60);
    assert!(model.answers(60, Some(model.now + 1000)));
    assert!(!model.answers(60, Some(model.now + 1001)));
}

#[test]
fn a_span_is_counted_closely_or_refused_after_a_change_of_the_length() {
    for (old, new) in [(60, 3600), (3600, 7200), (86_400, 3600), (3600, 60)] {
        let mut model = Model::new(old);
        model.add(150, old);
        for _ in 0..130 {
            model.add(1, new);
            model.answers(new / 60, None);
            model.answers(new / 6, None);
            model.answers(new, None);
        }

        assert!(model.answers(new, None), "{old} to {new}");
        assert_eq!(model.sites.call(0, "HEXISTS w since"), Reply::Integer(0));
    }
}

#[test]
fn a_window_that_has_dropped_nothing_can_grow_without_refusals() {
    let mut model = Model::new(1);
    model.add(20, 60);
    model.add(1, 3600);
    assert!(model.answers(3600, None));
}

#[test]
fn a_bucket_that_survives_a_removal_keeps_the_length_of_its_window() {
    for length in [7, 60, 86_400] {
        let mut sites = sites();
        sites.stores[1].expect_others(true);
        let add = format!("QUIPU.WINDOW ADD w 1 LAST {length}");
        sites.call(0, &add);
        sites.heal();

        sites.call(0, "DEL w");
        sites.call(1, &add);
        sites.heal();
        let count = format!("QUIPU.WINDOW COUNT w LAST {length}");
        assert_eq!(sites.call(0, &count), Reply::Integer(1));
    }
}
