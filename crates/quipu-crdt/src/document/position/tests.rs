//! Tests of positions: their order, their depth and their encoding.
//!
//! A position is a *path* of segments, and its *depth* is their number. The parent module describes the segments.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::num::NonZeroU64;

use super::*;
use crate::{NodeName, ReplicaId};

fn dot(name: &str, counter: u64) -> Dot {
    Dot::new(
        ReplicaId::new(NodeName::new(name), 1),
        NonZeroU64::new(counter).expect("not 0"),
    )
}

/// Inserts `count` items and checks that each lies between its neighbours. `next` returns the author and
/// index of an item from its number and the length of the list.
fn list(count: u64, mut next: impl FnMut(u64, usize) -> (&'static str, usize)) -> Vec<Position> {
    let mut list: Vec<Position> = Vec::new();
    for number in 1..=count {
        let (author, at) = next(number, list.len());
        let left = at.checked_sub(1).map(|left| &list[left]);
        let new = Position::between(left, list.get(at), dot(author, number)).expect("room");
        assert!(
            left.is_none_or(|left| *left < new) && list.get(at).is_none_or(|right| new < *right)
        );
        list.insert(at, new);
    }
    assert!(list.is_sorted_by(|a, b| a < b));
    list
}

fn deepest(list: &[Position]) -> u32 {
    list.iter().map(Position::depth).max().unwrap_or_default()
}

/// Decoded states of broken replicas may also use a dot twice.
#[test]
fn a_position_is_new_even_if_a_dot_was_used_before() {
    let first = Position::between(None, None, dot("a", 1)).expect("room");
    let behind = Position::between(Some(&first), None, dot("a", 2)).expect("room");
    let in_front = Position::between(None, Some(&first), dot("a", 2)).expect("room");
    assert!(in_front < first && first < behind);
    let again = Position::between(Some(&first), None, dot("a", 1)).expect("room");
    assert!(first < again);
    let again = Position::between(Some(&first), Some(&behind), dot("a", 2)).expect("room");
    assert!(first < again && again < behind);
    let again = Position::between(Some(&in_front), Some(&first), dot("a", 2)).expect("room");
    assert!(in_front < again && again < first);
}

/// The index at which item number n goes into a list of some length.
type Pattern = fn(u64, usize) -> usize;

#[test]
fn forward_backward_and_inward_insertions_of_one_author_are_one_run() {
    let patterns: [(&str, Pattern); 6] = [
        ("forwards", |_, len| len),
        ("backwards", |_, _| 0),
        ("in the middle", |_, len| len / 2),
        ("in the middle, rounded up", |_, len| len.div_ceil(2)),
        ("lowest, highest, second lowest ...", |number, _| {
            usize::try_from(number / 2).expect("few")
        }),
        ("nested pairs", |number, len| {
            if number % 2 == 1 {
                len / 2
            } else {
                len / 2 + 1
            }
        }),
    ];
    for (pattern, at) in patterns {
        assert_eq!(
            deepest(&list(300, |number, len| ("a", at(number, len)))),
            1,
            "{pattern}"
        );
    }
}

/// Three authors insert 3,000 items at random indexes of one list, most of them among the first five.
#[test]
fn a_position_lies_between_its_neighbours() {
    let mut random = 1_u64;
    let list = list(3000, |number, len| {
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        let author = ["a", "b", "c"][usize::try_from((random >> 40) % 3).expect("small")];
        let spread = (len as u64 + 1).min(if number % 7 == 0 { u64::MAX } else { 5 });
        (
            author,
            usize::try_from((random >> 33) % spread).expect("small"),
        )
    });

    // Comparing the segments one by one gives the same order.
    let segments: Vec<Vec<Segment>> = list.iter().map(Position::segments).collect();
    assert!(segments.is_sorted_by(|a, b| a < b) && deepest(&list) > 3);

    for at in (0..list.len()).step_by(7) {
        let one = at;
        let other = (at * 31 + 5) % list.len();
        let common = segments[one]
            .iter()
            .zip(&segments[other])
            .take_while(|(a, b)| a == b)
            .count();
        assert_eq!(list[one].common_prefix_len(&list[other]) as usize, common);
        assert_eq!(list[one].cmp(&list[other]), one.cmp(&other));
    }
}

#[test]
fn insertions_at_both_ends_by_alternating_authors_are_one_segment_deep() {
    let list = list(2000, |number, len| match number % 3 {
        0 => ("c", 0),
        turn => (["a", "b"][usize::from(turn == 1)], len),
    });
    assert_eq!(deepest(&list), 1);
}

/// An author's name, from the number of an item.
type Turn = fn(u64) -> &'static str;

const TURNS: [(&str, Turn); 2] = [
    ("3 authors", |number| {
        ["a", "b", "c"][usize::try_from(number % 3).expect("small")]
    }),
    ("10 authors", |number| {
        ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"]
            [usize::try_from(number % 10).expect("small")]
    }),
];

/// A segment per item would make the last positions thousands of segments deep.
#[test]
fn alternating_insertions_at_one_index_keep_paths_short() {
    let patterns: [(&str, Pattern); 6] = [
        ("at the end", |_, len| len),
        ("in front", |_, _| 0),
        ("in the middle", |_, len| len / 2),
        ("at a third", |_, len| len / 3),
        ("at a quarter", |_, len| len / 4),
        ("after the first", |_, len| len.min(1)),
    ];
    for (pattern, at) in patterns {
        for (authors, turn) in TURNS {
            let depth = deepest(&list(8000, |number, len| (turn(number), at(number, len))));
            assert!(depth <= 3, "{authors} {pattern}: {depth}");
        }
    }
}

#[test]
fn random_insertions_keep_paths_short() {
    for (authors, turn) in TURNS {
        let mut random = 1_u64;
        let depth = deepest(&list(8000, |number, len| {
            random = random
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            (
                turn(number),
                usize::try_from((random >> 33) % (len as u64 + 1)).expect("small"),
            )
        }));
        assert!(depth <= 8, "{authors}: {depth}");
    }
}

/// The authors take turns, and each inserts two items into the middle. This makes paths hundreds of segments deep.
/// Paths share their prefixes in memory, so the list needs at most one segment for each item that it ever held.
#[test]
#[ignore = "slow: large data"]
fn deep_paths_share_their_common_prefix() {
    let inwards = list(2000, |number, len| (TURNS[0].1(number / 2), len / 2));
    assert!(deepest(&inwards) > 500, "{}", deepest(&inwards));
    let alone = inwards.iter().map(|position| {
        position
            .segments()
            .into_iter()
            .fold(None, |rest, segment| Some(Position::new(rest, segment)))
            .expect("segments")
    });
    let mut near = inwards[0].clone();
    for (position, alone) in inwards.iter().zip(alone) {
        near = alone.sharing_prefix_with(&near);
        assert_eq!(near, *position);
    }
    let mut paths: Vec<*const Path> = Vec::new();
    let mut path = Some(&near);
    while let Some(Position(shared)) = path {
        paths.push(Arc::as_ptr(shared));
        path = shared.rest.as_ref();
    }
    assert_eq!(paths.len(), near.depth() as usize);
}

#[test]
#[ignore = "slow: large data"]
fn a_path_of_a_million_segments_is_freed_without_a_deep_stack() {
    let segment = Segment {
        rank: 0,
        run: dot("a", 1),
        way: Way::default(),
        number: 0,
    };
    let path = (0..1_000_000)
        .fold(None, |rest, _| Some(Position::new(rest, segment)))
        .expect("segments");
    let copy = path.clone();
    assert_eq!(path.depth(), 1_000_000);
    drop(path);
    assert_eq!(copy.prefix(3).depth(), 3);
}

#[cfg(feature = "serde")]
#[test]
fn positions_are_read_as_they_were_written() {
    let mut random = 1_u64;
    let list = list(500, |_, len| {
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (
            ["a", "b"][usize::from(random >> 63 == 0)],
            usize::try_from((random >> 33) % 3).expect("small").min(len),
        )
    });
    let mut before = None;
    for position in &list {
        for before in [before, None] {
            let json = serde_json::to_string(&position.encode(before)).expect("text");
            let read = Position::decode(serde_json::from_str(&json).expect("valid JSON"), before);
            assert_eq!(read.as_ref(), Ok(position), "{json}");
        }
        before = Some(position);
    }
}

#[cfg(feature = "serde")]
#[test]
fn invalid_positions_are_rejected() {
    let before = list(3, |_, len| ("a", len)).pop();
    let read = |json: &str| {
        Position::decode(
            serde_json::from_str(json).expect("valid JSON"),
            before.as_ref(),
        )
        .map(|path| path.depth())
    };

    let segment = |rank: i64, way: u64| format!(r#"[0,[[[{rank},["a@1",1]],{way},0]]]"#);
    let beside: String = "[0,[[null,4,3]]]".into();
    for good in [
        segment(0, 0),
        segment(MAX_RANK, 0),
        segment(-MAX_RANK, 6),
        segment(0, 11),
        beside,
    ] {
        assert_eq!(read(&good), Ok(1), "{good}");
    }
    assert_eq!(read(r#"[1,[[[0,["b@1",1]],0,0]]]"#), Ok(2));

    let bad: [String; 9] = [
        segment(MAX_RANK + 1, 0),
        segment(i64::MIN, 0),
        segment(0, 1),
        segment(0, 2),
        segment(0, 5),
        "[0,[]]".into(),
        "[2,[]]".into(),
        "[1,[[null,0,0]]]".into(),
        "[0,[[null,0,0],[null,0,0]]]".into(),
    ];
    for bad in bad {
        assert!(read(&bad).is_err(), "{bad}");
    }
}
