//! Texts that two people write offline and then join.

use quipu_crdt::text::{Offset, OffsetUnit};
use quipu_crdt::{Lattice, ReplicaId, Text};

use crate::table::{Growth, assert_growth, replica};

/// Inserts `lines` lines. `at` computes each position from the text's length and the line number.
fn write(text: &mut Text, who: ReplicaId, lines: u64, at: fn(usize, u64) -> usize) {
    for line in 0..lines {
        let position = Offset::Chars(at(text.len(OffsetUnit::Chars), line));
        text.insert(who, position, &format!("line {line}\n"))
            .expect("within the text");
    }
}

/// Checks that a join scans a linear number of runs (consecutive insertions of one replica), in both directions.
fn assert_joining_is_cheap(position: &str, at: fn(usize, u64) -> usize) {
    assert_growth(
        &format!("text: join n lines each, {position}"),
        "runs scanned",
        Growth::Linear,
        1_000,
        |lines| {
            let mut base = Text::default();
            base.insert(replica("a"), Offset::Chars(0), "Diary\nthe end\n")
                .expect("at the start");
            let mut here = base.clone();
            let mut there = base;
            write(&mut here, replica("a"), lines, at);
            write(&mut there, replica("b"), lines, at);
            let joined = here.clone().joined(&there);
            let other_way = there.clone().joined(&here);
            assert_eq!(joined, other_way);
            joined.runs_passed() - here.runs_passed() + other_way.runs_passed()
                - there.runs_passed()
        },
    );
}

#[test]
#[ignore = "slow: large data"]
fn both_write_on_top() {
    assert_joining_is_cheap("both on top", |_, _| 0);
}

#[test]
#[ignore = "slow: large data"]
fn both_write_below_a_heading() {
    assert_joining_is_cheap("both below a heading", |_, _| 6);
}

#[test]
fn both_write_at_the_end() {
    assert_joining_is_cheap("both at the end", |len, _| len);
}

#[test]
#[ignore = "slow: large data"]
fn both_write_in_the_middle() {
    assert_joining_is_cheap("both inwards", |len, _| len / 2);
}

#[test]
#[ignore = "slow: large data"]
fn both_write_on_top_and_at_the_end_in_turn() {
    assert_joining_is_cheap("both on top and at the end", |len, line| {
        if line % 2 == 0 { 0 } else { len }
    });
}
