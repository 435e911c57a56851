//! Bits and other parts of strings.

use super::{Sites, show};

/// Checks one case: both sites know `before`, execute `one` and `other` concurrently, and then answer `query` with
/// `answer`.
fn case(before: &str, one: &str, other: &str, query: &str, answer: &str) {
    for (first, second) in [(0, 1), (1, 0)] {
        let mut sites = Sites::after_partition(before, (first, one), (second, other), 0);
        for site in 0..2 {
            let shown = show(&sites.call(site, query));
            assert_eq!(shown, answer, "{before} | {one} || {other}, site {site}");
        }
    }
}

#[test]
fn sites_change_different_bits_of_a_string() {
    case(
        "",
        "SETBIT k 3 1",
        "SETBIT k 9 1",
        "BITFIELD k GET u16 0",
        "{4160}",
    );
    case(
        "SETBIT k 3 1",
        "SETBIT k 3 1",
        "SETBIT k 3 0",
        "GETBIT k 3",
        "1",
    );
    case(
        "SETBIT k 3 1; SETBIT k 9 1",
        "SETBIT k 3 0",
        "SETBIT k 9 0",
        "BITCOUNT k",
        "0",
    );
    case(
        "SETBIT k 3 1; SETBIT k 9 1",
        "SETBIT k 3 0",
        "SETBIT k 9 0",
        "STRLEN k",
        "2",
    );
    case("SET k abc", "SETBIT k 7 0", "SETBIT k 14 0", "GET k", "``c");
    case(
        "SET k abc",
        "SETBIT k 7 0; SETBIT k 7 1",
        "SETBIT k 7 0",
        "GET k",
        "abc",
    );
}

#[test]
fn a_bit_applies_on_top_of_a_concurrent_value() {
    case("SETBIT k 3 1", "SET k aaa", "SETBIT k 14 1", "GET k", "aca");
    case(
        "SETBIT k 3 1",
        "DEL k",
        "SETBIT k 9 1",
        "BITFIELD k GET u16 0",
        "{64}",
    );
    case("SET k abc", "APPEND k d", "SETBIT k 14 0", "GET k", "a`cd");
    case("SET k abc", "DEL k", "SETBIT k 14 0", "EXISTS k", "0");
    case("SET k 12", "INCRBY k 5", "SETBIT k 15 1", "GET k", "18");
}

#[test]
fn the_increments_and_writes_of_packed_integers_all_count() {
    let add = "BITFIELD k INCRBY u16 0 5";
    case("", add, add, "BITFIELD k GET u16 0", "{10}");
    case(
        "",
        "BITFIELD k SET u4 0 1",
        "BITFIELD k SET u4 4 2",
        "BITFIELD k GET u8 0",
        "{18}",
    );
    case(add, "DEL k", add, "BITFIELD k GET u16 0", "{5}");
    case(add, "SETBIT k 0 1", add, "BITFIELD k GET u16 0", "{32778}");
    case("SETBIT k 15 1", add, add, "BITFIELD k GET u16 0", "{11}");
    for (overflow, sum) in [("WRAP", "{2}"), ("SAT", "{255}"), ("FAIL", "{254}")] {
        let add = format!("BITFIELD k OVERFLOW {overflow} INCRBY u8 0 4");
        case(
            "BITFIELD k SET u8 0 250",
            &add,
            &add,
            "BITFIELD k GET u8 0",
            sum,
        );
    }
}

#[test]
fn append_and_setrange_apply_on_top_of_a_concurrent_value() {
    case("SET k a", "APPEND k b", "APPEND k b", "GET k", "abb");
    case(
        "SET k abc",
        "SETRANGE k 0 x",
        "SETRANGE k 2 y; APPEND k z",
        "GET k",
        "xbyz",
    );
    case("SET k a", "APPEND k b", "SET k v", "GET k", "vb");
    case("SET k a", "APPEND k b", "DEL k", "GET k", "b");
    case("SET k a EX 100", "APPEND k b", "DEL k", "TTL k", "100");
    case("INCR k", "APPEND k 0", "APPEND k 0", "GET k", "100");
}
