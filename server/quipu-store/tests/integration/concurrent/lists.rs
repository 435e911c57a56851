//! Lists.

use quipu_store::{Receipt, Reply};

use super::{Sites, show};

/// Shows a reply with its parts in order.
fn in_order(reply: &Reply) -> String {
    match reply {
        Reply::Array(parts) => parts.iter().map(in_order).collect::<Vec<_>>().join(" "),
        _ => show(reply),
    }
}

/// Checks one case: both sites know `before`, execute `early` and a moment later `late` concurrently, and then both
/// have the elements `after` in the list `l`.
fn case(before: &str, early: &str, late: &str, after: &str) {
    for (first, second) in [(0, 1), (1, 0)] {
        let mut sites = Sites::after_partition(before, (first, early), (second, late), 1);
        for site in 0..2 {
            let shown = in_order(&sites.call(site, "LRANGE l 0 -1"));
            assert_eq!(shown, after, "{before} | {early} || {late}, site {site}");
        }
    }
}

/// Checks a case in which the order of the clocks does not matter.
fn case_of_both(before: &str, one: &str, other: &str, after: &str) {
    case(before, one, other, after);
    case(before, other, one, after);
}

#[test]
fn the_elements_of_one_push_stay_together() {
    case("", "RPUSH l a b", "RPUSH l c d", "a b c d");
    case("RPUSH l x", "RPUSH l a b", "RPUSH l c d", "x a b c d");
    case("RPUSH l x", "LPUSH l a b", "LPUSH l c d", "d c b a x");
    case_of_both("RPUSH l x", "LPUSH l a", "RPUSH l b", "a x b");
    // Three pushes within a millisecond.
    case(
        "",
        "RPUSH l a; RPUSH l b; RPUSH l c",
        "RPUSH l d; RPUSH l e",
        "a b c d e",
    );
}

#[test]
fn a_removal_removes_only_the_elements_that_it_had_seen() {
    for removal in ["LPOP l 3", "LTRIM l 3 -1", "LREM l 0 x", "DEL l"] {
        case_of_both("RPUSH l x x x", removal, "RPUSH l x y", "x y");
    }
    case_of_both("RPUSH l 0 1 2 3 4", "LTRIM l 0 2", "RPUSH l 5", "0 1 2 5");
    case_of_both(
        "RPUSH l 0 1 2 3 4 5 6 7 8 9 10 11",
        "LTRIM l 0 9",
        "LTRIM l 5 -1",
        "5 6 7 8 9",
    );
}

#[test]
fn the_later_of_two_writes_to_one_index_wins() {
    case("RPUSH l a b", "LSET l 0 v", "LSET l 0 w", "w b");
    case("RPUSH l a b", "LSET l 0 w", "LSET l 0 v", "v b");
    // The removal took the old value.
    case_of_both("RPUSH l a b", "LSET l 0 v", "LPOP l", "v b");
    case_of_both("RPUSH l a b", "LSET l 0 v", "DEL l", "v");
}

#[test]
fn inserted_elements_stay_at_their_position() {
    case_of_both(
        "RPUSH l 1 x 2",
        "LINSERT l BEFORE x a",
        "LREM l 0 x",
        "1 a 2",
    );
    case_of_both(
        "RPUSH l 1 x 2",
        "LINSERT l BEFORE x a; LREM l 0 x",
        "RPUSH l 3",
        "1 a 2 3",
    );

    for (one, other) in [("BEFORE x", "AFTER 1"), ("BEFORE x", "BEFORE x")] {
        let mut sites = Sites::new();
        sites.call(0, "RPUSH l 1 x 2");
        sites.heal();
        sites.call(0, &format!("LINSERT l {one} a"));
        sites.call(1, &format!("LINSERT l {other} b"));
        sites.heal();
        let shown = [0, 1].map(|site| in_order(&sites.call(site, "LRANGE l 0 -1")));
        assert_eq!(shown[0], shown[1]);
        assert!(
            ["1 a b x 2", "1 b a x 2"].contains(&&*shown[0]),
            "{shown:?}"
        );
    }
}

#[test]
fn a_renamed_list_has_what_its_author_had_seen() {
    case_of_both("RPUSH k a b", "RENAME k l", "RPUSH k x", "a b");
    case_of_both("RPUSH l a b", "RENAME l k", "RPUSH l x", "x");
}

/// Without a home, both sites take the same element.
#[test]
fn an_element_that_both_sites_take_is_removed_once() {
    case_of_both("RPUSH l a b", "LPOP l", "LPOP l", "b");
    case_of_both(
        "RPUSH k a b",
        "LMOVE k l LEFT RIGHT",
        "LMOVE k l LEFT RIGHT",
        "a a",
    );
}

#[test]
fn rotating_a_list_of_one_element_keeps_its_expiry() {
    let mut sites = Sites::new();
    for line in ["RPUSH l a", "EXPIRE l 1000", "RPOPLPUSH l l"] {
        sites.call(0, line);
    }
    sites.heal();
    assert_eq!(
        [0, 1].map(|site| show(&sites.call(site, "TTL l"))),
        ["1000", "1000"]
    );
}

#[test]
fn a_removal_of_many_elements_is_a_small_change() {
    let mut sites = Sites::new();
    let elements = (0..5000)
        .map(|number| number.to_string())
        .collect::<Vec<_>>()
        .join(" ");
    for (removal, left) in [
        ("LPOP l 4000", 1000),
        ("LTRIM l -10 -2", 9),
        ("LREM l 0 x", 5000),
        ("DEL l", 0),
    ] {
        sites.call(0, "DEL l");
        sites.call(0, &format!("RPUSH l {elements}"));
        if removal.starts_with("LREM") {
            sites.call(0, &format!("RPUSH l {}", "x ".repeat(5000).trim()));
        }
        sites.heal();

        sites.call(0, removal);
        let frames: Vec<_> = sites.stores[0].take_frames().collect();
        let size: usize = frames.iter().map(|frame| frame.bytes.len()).sum();
        assert!(size < 110, "{removal} takes {size} bytes");
        for frame in &frames {
            assert_eq!(sites.stores[1].receive(&frame.bytes), Ok(Receipt::Applied));
        }
        assert_eq!(sites.call(1, "LLEN l"), Reply::Integer(left), "{removal}");
    }
}

#[test]
fn nothing_is_left_of_a_removed_list() {
    for removal in [
        "DEL l",
        "LPOP l 9",
        "LTRIM l 1 0",
        "LREM l 0 a",
        "RENAME l k; DEL k",
        "FLUSHALL",
        "EXPIRE l -1",
    ] {
        let mut sites = Sites::new();
        for site in 0..2 {
            sites.call(site, "RPUSH l a a");
            sites.call(site, "LSET l 0 a");
        }
        sites.heal();
        sites.call_all(0, removal);
        sites.heal();
        assert_eq!(
            sites.stores.each_ref().map(|store| store.keys.stored_len()),
            [0, 0],
            "{removal}"
        );
    }
}
