use super::*;

const fn ordinary(start: u64, until: u64) -> (Since, u64) {
    (Since::at(start), until)
}

const fn ranked(start: u64, until: u64) -> (Since, u64) {
    (Since::ranked(start), until)
}

const fn retained(start: u64, until: u64) -> (Since, u64) {
    (Since::retained(start), until)
}

/// Collects the starts and ends of one incarnation's expiries.
fn expiries(all: &[(Since, u64)]) -> Expiries {
    let one = |(number, &(since, until))| Expiry {
        dot: Dot::new(0, number),
        since,
        until,
    };
    Expiries((1..).zip(all).map(one).collect())
}

#[test]
fn an_expiry_is_effective_unless_another_extended_the_ttl_in_time() {
    for (all, next, last) in [
        (&[][..], NEVER, 0),
        (&[ordinary(0, 100)], 100, 100),
        // The later of two, unless it was set after the earlier one had passed.
        (&[ordinary(0, 100), ordinary(50, 500)], 500, 500),
        (&[ordinary(0, 100), ordinary(100, 500)], 100, 500),
        (&[ordinary(0, 100), ordinary(50, NEVER)], NEVER, 0),
        (&[ordinary(0, 100), ordinary(150, NEVER)], 100, 100),
        (&[ordinary(0, 100), ordinary(100, 100)], 100, 100),
        // A retained expiry extends only another retained one.
        (&[ordinary(0, 100), retained(0, 500)], 100, 500),
        (&[ordinary(0, 500), retained(0, 100)], 500, 500),
        (&[retained(0, 100), retained(0, 500)], 500, 500),
        (&[ordinary(50, NEVER), retained(0, 100)], NEVER, 0),
        // A ranked expiry overrules the longer ones of earlier values.
        (&[ordinary(0, NEVER), ranked(50, 100)], 100, 100),
        (&[ranked(0, 500), ranked(50, 100)], 100, 100),
        (&[ranked(50, 500), ranked(50, 100)], 500, 500),
        (&[ordinary(60, NEVER), ranked(50, 100)], NEVER, 0),
    ] {
        let all = expiries(all);
        assert_eq!((all.next(0), all.last(1000)), (next, last));
    }

    assert_eq!(
        expiries(&[ordinary(0, 100), ordinary(100, 500)]).next(100),
        500
    );

    let all = expiries(&[ordinary(0, 100), ordinary(100, 200), ordinary(200, 300)]);
    assert_eq!(all.kept(300, |_| false), [100, 300]);
    assert_eq!(all.kept(300, |times| times.contains(&150)), [100, 200, 300]);
}

#[test]
fn the_last_expiry_of_each_incarnation_stays_because_others_may_be_replaced() {
    let mut all = expiries(&[ordinary(0, 100), ordinary(100, 500)]);
    for (incarnation, until) in [(1, 200), (1, 300), (2, 700)] {
        all.add(Expiry {
            dot: Dot::new(incarnation, until),
            since: Since::at(0),
            until,
        });
    }
    assert_eq!(all.kept(500, |_| false), [100, 300, 500]);
}

#[test]
fn each_kind_has_its_stored_bits() {
    const UNTIL: u64 = 100;
    const EPOCH_3: u64 = 3 << 48;
    for (since, bits, kind) in [
        (Since::at(7), 0x0000_0000_0000_0007, ExpiryKind::Ordinary),
        (
            Since::at(7).into_plain(UNTIL),
            0x0001_0000_0000_0007,
            ExpiryKind::Plain,
        ),
        (
            Since::ranked(EPOCH_3 + 7),
            0x4003_0000_0000_0007,
            ExpiryKind::Ranked,
        ),
        (
            Since::ranked(7).into_plain(UNTIL),
            0x4000_0000_0000_0007,
            ExpiryKind::Ranked,
        ),
        (
            Since::retained(7),
            0x8000_0000_0000_0007,
            ExpiryKind::Retained,
        ),
        (Since::at(UNTIL).into_plain(UNTIL), UNTIL, ExpiryKind::Mark),
    ] {
        let expiry = Expiry {
            dot: Dot::MIN,
            since,
            until: UNTIL,
        };
        assert_eq!(since.to_bits(), bits);
        assert_eq!(expiry.kind(), kind);
    }
}
