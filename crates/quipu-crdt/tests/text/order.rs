//! The order of characters: text that is typed at the same position at the same time is not mixed, and the order
//! of arrival does not matter.

use std::cmp::Ordering::{self, Greater, Less};

use quipu_crdt::text::plain::Plain;
use quipu_crdt::text::{Anchor, Bias, Edit, Offset, OffsetUnit, TextError};
use quipu_crdt::{Lattice, NodeName, ReplicaId, Text};

use crate::replica;

fn insert(text: &mut Text, who: &str, at: usize, what: &str) -> Text {
    text.insert(replica(who), Offset::Chars(at), what)
        .expect("within the text")
}

fn delete(text: &mut Text, who: &str, at: usize, count: usize) -> Text {
    text.delete(replica(who), Offset::Chars(at)..Offset::Chars(at + count))
        .expect("within the text")
}

/// The number of maximal runs of equal letters. Other characters are ignored.
fn count_letter_runs(text: &str) -> usize {
    let characters: Vec<char> = text
        .chars()
        .filter(|character| character.is_alphabetic())
        .collect();
    characters.chunk_by(|one, next| one == next).count()
}

/// Two users edit copies of `start` concurrently and join them. Returns the resulting text for both orders of their
/// ids.
fn concurrent_results(
    start: &str,
    one: impl Fn(&mut Text, &str),
    other: impl Fn(&mut Text, &str),
) -> Vec<String> {
    [("m", "n"), ("n", "m")]
        .map(|(first, second)| {
            let mut here = Text::default();
            insert(&mut here, "start", 0, start);
            let mut there = here.clone();
            one(&mut here, first);
            other(&mut there, second);
            let joined = here.clone().joined(&there);
            assert_eq!(joined, there.joined(&here));
            joined.to_string()
        })
        .into()
}

fn type_forwards(text: &mut Text, who: &str, at: usize, character: &str) {
    for by in 0..8 {
        insert(text, who, at + by, character);
    }
}

fn type_backwards(text: &mut Text, who: &str, at: usize, character: &str) {
    for _ in 0..8 {
        insert(text, who, at, character);
    }
}

#[test]
fn concurrent_forward_typing_does_not_interleave() {
    for start in ["", "-", "--"] {
        for at in 0..=start.len() {
            for text in concurrent_results(
                start,
                |text, who| type_forwards(text, who, at, "a"),
                |text, who| type_forwards(text, who, at, "b"),
            ) {
                assert_eq!(count_letter_runs(&text), 2, "{text}");
            }
        }
    }
}

#[test]
fn concurrent_backward_typing_does_not_interleave() {
    for start in ["", "-", "--"] {
        for at in 0..=start.len() {
            let texts = concurrent_results(
                start,
                |text, who| type_backwards(text, who, at, "a"),
                |text, who| type_backwards(text, who, at, "b"),
            );
            for text in texts {
                assert_eq!(count_letter_runs(&text), 2, "{text}");
            }
        }
    }
}

#[test]
fn forward_against_backward_is_not_mixed() {
    for text in concurrent_results(
        "--",
        |text, who| type_forwards(text, who, 1, "a"),
        |text, who| type_backwards(text, who, 1, "b"),
    ) {
        assert_eq!(count_letter_runs(&text), 2, "{text}");
    }
}

#[test]
fn text_prepended_in_two_sessions_does_not_interleave() {
    // The same user types in two sessions, under different replica ids. The second session inserts in front of the
    // first.
    let two_sessions = |text: &mut Text, who: &str| {
        type_forwards(text, &format!("{who}1"), 1, "a");
        type_forwards(text, &format!("{who}2"), 1, "a");
    };
    for text in concurrent_results("--", two_sessions, |text, who| {
        type_forwards(text, who, 1, "b");
    }) {
        assert_eq!(count_letter_runs(&text), 2, "{text}");
    }
}

/// All permutations of the numbers below `count`.
fn permutations(count: usize) -> Vec<Vec<usize>> {
    if count == 0 {
        return vec![Vec::new()];
    }
    let shorter = permutations(count - 1);
    let put = |order: &Vec<usize>, at: usize| {
        let mut order = order.clone();
        order.insert(at, count - 1);
        order
    };
    (0..count)
        .flat_map(|at| shorter.iter().map(move |order| put(order, at)))
        .collect()
}

#[test]
fn six_changes_in_all_orders_make_one_state() {
    let mut here = Text::default();
    let mut there = Text::default();
    let mut deltas = vec![insert(&mut here, "m", 0, "abcd")];
    there.join(&deltas[0]);
    deltas.push(delete(&mut here, "m", 1, 2));
    deltas.push(insert(&mut here, "m", 1, "é🪢"));
    deltas.push(insert(&mut there, "n", 2, "xy"));
    deltas.push(insert(&mut there, "n", 2, "z"));
    deltas.push(delete(&mut there, "n", 3, 2));

    let whole = here.joined(&there);
    for order in permutations(deltas.len()) {
        let mut text = Text::default();
        let mut shown = Vec::new();
        for number in &order {
            crate::text::recorded::apply_edits(
                &mut shown,
                &text.apply(&deltas[*number], OffsetUnit::Utf16),
            );
            assert_eq!(
                String::from_utf16(&shown).expect("whole characters"),
                text.to_string(),
                "{order:?}"
            );
        }

        assert_eq!(text, whole, "{order:?}");
        assert_eq!(
            postcard::to_vec(&text),
            postcard::to_vec(&whole),
            "{order:?}"
        );
    }
}

#[test]
fn two_updates_of_one_replica_out_of_order() {
    let mut here = Text::default();
    let first = insert(&mut here, "m", 0, "a");
    let second = insert(&mut here, "m", 1, "b");
    let mut there = Text::default();
    assert_eq!(there.apply(&second, OffsetUnit::Chars), []);
    assert_eq!(there.to_string(), "");
    assert!(there.includes(&second) && !there.includes(&first));
    there.join(&first);
    assert_eq!(there.to_string(), "ab");
    assert_eq!(there, here);
}

#[test]
fn a_deletion_that_comes_first_is_kept() {
    let mut here = Text::default();
    let typed = insert(&mut here, "m", 0, "abc");
    let deleted = delete(&mut here, "m", 1, 1);
    let mut there = Text::default();
    there.join(&deleted);
    assert_eq!(there.apply(&typed, OffsetUnit::Chars).len(), 2);
    assert_eq!((there.to_string().as_str(), &there), ("ac", &here));
}

#[test]
fn a_contiguous_deletion_is_one_edit() {
    let mut here = Text::default();
    insert(&mut here, "m", 0, "abc");
    insert(&mut here, "n", 3, "é");
    let mut there = here.clone();
    let gone = delete(&mut here, "m", 1, 3);
    assert_eq!(
        there.apply(&gone, OffsetUnit::Bytes),
        [Edit::Delete { at: 1, len: 4 }]
    );
    assert_eq!(there, here);
}

#[test]
fn a_concurrent_insertion_does_not_restore_deleted_text() {
    let mut here = Text::default();
    insert(&mut here, "m", 0, "abc");
    let mut there = here.clone();
    delete(&mut there, "n", 0, 3);
    let typed = insert(&mut here, "m", 3, "d");
    here.join(&there);
    assert_eq!(here.to_string(), "d");
    there.join(&typed);
    assert_eq!(here, there);
}

#[test]
fn edits_beside_tombstones_at_both_ends() {
    for seed in 0..6 {
        let mut text = Text::default();
        let mut plain = Plain::default();
        let who = replica("m");

        for round in 0..40 {
            let len = text.len(OffsetUnit::Chars);
            let at = [
                0,
                len,
                len / 2,
                len.saturating_sub(1),
                len.min(1),
                (round * 7 + seed) % (len + 1),
            ][(round + seed) % 6];
            let count = (len - at).min(round % 3);
            text.delete(who, Offset::Chars(at)..Offset::Chars(at + count))
                .expect("within the text");
            plain.delete(at..at + count);
            insert(&mut text, "m", at, "xé"[..[1, 3][round % 2]].as_ref());
            plain
                .insert(who, at, &"xé"[..[1, 3][round % 2]])
                .expect("few");
            assert_eq!(text.to_string(), plain.to_text());
            let inserted = text.to_string().chars().nth(at);
            assert_eq!(
                inserted,
                Some('x'),
                "what was inserted at an index is there"
            );
        }
    }
}

#[test]
fn a_new_incarnation_does_not_reuse_numbers() {
    let mut lost = Text::default();
    let seen = insert(&mut lost, "m", 0, "old");
    // The disk is lost. The same node returns as another replica and writes before it has received its old
    // changes.
    let mut back = Text::default();
    back.insert(
        ReplicaId::new(NodeName::new("m"), 2),
        Offset::Chars(0),
        "new",
    )
    .expect("at the start");
    back.join(&seen);
    assert_eq!(back.len(OffsetUnit::Chars), 6);
    // Under the old id it must at least continue after the changes that it has received.
    let mut again = Text::default();
    again.join(&seen);
    insert(&mut again, "m", 3, "er");
    assert_eq!(again.joined(&lost).to_string(), "older");
}

#[test]
fn anchors_move_with_the_text() {
    let mut text = Text::default();
    insert(&mut text, "m", 0, "aé🪢d");
    let at = |anchor: Anchor, text: &Text| text.resolve(anchor, OffsetUnit::Chars).expect("known");
    let left = text.anchor(Offset::Chars(2), Bias::Left).expect("in range");
    let right = text
        .anchor(Offset::Utf16(2), Bias::Right)
        .expect("in range");
    let start = text.anchor(Offset::Chars(0), Bias::Left).expect("in range");
    let end = text
        .anchor(Offset::Chars(4), Bias::Right)
        .expect("in range");
    assert_eq!((at(left, &text), at(right, &text)), (2, 2));

    let mut other = text.clone();
    insert(&mut other, "n", 2, "XY");
    insert(&mut other, "n", 0, "Z");
    insert(&mut other, "n", 7, "!");
    text.join(&other);
    assert_eq!(text.to_string(), "ZaéXY🪢d!");
    assert_eq!(
        (
            at(left, &text),
            at(right, &text),
            at(start, &text),
            at(end, &text)
        ),
        (3, 5, 0, 8)
    );
    assert_eq!(text.resolve(right, OffsetUnit::Bytes), Some(6));

    delete(&mut text, "m", 1, 6);
    assert_eq!((at(left, &text), at(right, &text)), (1, 1));
    assert_eq!(Text::default().resolve(left, OffsetUnit::Chars), None);

    let json = serde_json::to_string(&left).expect("serialises");
    assert_eq!(
        serde_json::from_str::<Anchor>(&json).expect("comes back"),
        left
    );
}

#[test]
fn an_anchor_holds_to_the_character_on_its_side() {
    let mut text = Text::default();
    insert(&mut text, "m", 0, "abc");
    for at in 0..=3 {
        let [left, right] = [Bias::Left, Bias::Right]
            .map(|bias| text.anchor(Offset::Chars(at), bias).expect("in range"));
        let mut longer = text.clone();
        insert(&mut longer, "n", at, "XY");
        let now = |anchor| longer.resolve(anchor, OffsetUnit::Chars).expect("known");
        assert_eq!((now(left), now(right)), (at, at + 2));
        insert(&mut longer, "n", 5, "!");
        let end = longer.resolve(right, OffsetUnit::Chars).expect("known");
        assert_eq!(
            end,
            if at == 3 { 6 } else { at + 2 },
            "only what is at the end stays at the end"
        );
    }
    assert_eq!(text.anchor(Offset::Chars(4), Bias::Left).ok(), None);
}

/// An `Anchor` is a position that is attached to the character on one side. That character is deleted before, or after,
/// another person types at the anchor's position.
#[test]
fn an_anchor_keeps_its_side_when_its_character_is_deleted() {
    for (bias, gone, expected) in [(Bias::Left, 1, 1), (Bias::Right, 2, 3)] {
        let mut text = Text::default();
        insert(&mut text, "m", 0, "abcd");
        let anchor = text.anchor(Offset::Chars(2), bias).expect("in range");
        let mut there = text.clone();
        let mut late = text.clone();

        delete(&mut text, "m", gone, 1);
        let hole = text.resolve(anchor, OffsetUnit::Chars).expect("known");
        assert_eq!(hole, gone, "{bias:?}");

        let mut after = text.clone();
        insert(&mut after, "n", hole, "XY");
        assert_eq!(
            after.resolve(anchor, OffsetUnit::Chars),
            Some(expected + usize::from(bias == Bias::Right))
        );

        // The text was typed at another replica that does not know the deletion yet.
        insert(&mut there, "n", 2, "X");
        there.join(&text);
        assert_eq!(
            there.resolve(anchor, OffsetUnit::Chars),
            Some(expected),
            "{bias:?} in {there}"
        );

        insert(&mut late, "n", 2, "X");
        delete(&mut late, "m", gone + usize::from(bias == Bias::Right), 1);
        assert_eq!(
            (&late, late.resolve(anchor, OffsetUnit::Chars)),
            (&there, Some(expected))
        );
    }
}

#[test]
fn a_left_anchor_goes_to_the_beginning_or_behind_the_text_that_replaces_its_character() {
    let mut text = Text::default();
    insert(&mut text, "m", 0, "ab");
    let anchor = text.anchor(Offset::Chars(1), Bias::Left).expect("in range");
    delete(&mut text, "m", 0, 1);
    insert(&mut text, "m", 0, "X");
    assert_eq!(text.resolve(anchor, OffsetUnit::Chars), Some(0));
    let both = text.anchor(Offset::Chars(2), Bias::Left).expect("in range");
    delete(&mut text, "m", 0, 2);
    insert(&mut text, "m", 0, "Y");
    assert_eq!(
        text.resolve(both, OffsetUnit::Chars),
        Some(1),
        "after the text that replaces both"
    );
}

#[test]
fn texts_are_ordered_by_inclusion_of_their_changes() {
    let mut here = Text::default();
    insert(&mut here, "m", 0, "ab");
    let mut there = here.clone();
    assert_eq!(here.partial_cmp(&there), Some(Ordering::Equal));
    delete(&mut here, "m", 0, 2);
    assert_eq!(
        (here.partial_cmp(&there), there.partial_cmp(&here)),
        (Some(Greater), Some(Less))
    );
    insert(&mut there, "n", 0, "c");
    assert_eq!(here.partial_cmp(&there), None);
    assert!(here.is_empty() && !there.is_empty() && Text::default().is_empty());
    assert_eq!(Text::default().partial_cmp(&here), Some(Less));
}

#[test]
fn an_oversized_insertion_is_rejected() {
    let bytes = (1 << 28) + 1;
    let much = String::from_utf8(vec![0; bytes]).expect("zeros are characters");
    let mut text = Text::default();
    let error = text.insert(replica("m"), Offset::Chars(0), &much).err();
    assert_eq!(error, Some(TextError::TooLong { bytes }));
    assert!(text.is_bottom());
}

#[test]
fn a_failed_edit_changes_nothing() {
    let mut text = Text::default();
    insert(&mut text, "m", 0, "a🪢");
    let before = text.clone();
    let m = replica("m");

    let inside = Offset::Utf16(2);
    assert_eq!(
        text.insert(m, inside, "x"),
        Err(TextError::InsideCharacter { offset: inside })
    );
    assert_eq!(
        text.insert(m, Offset::Bytes(3), "x"),
        Err(TextError::InsideCharacter {
            offset: Offset::Bytes(3)
        })
    );

    let far = Offset::Chars(3);
    assert_eq!(
        text.insert(m, far, ""),
        Err(TextError::OutOfRange {
            offset: far,
            len: 2
        })
    );
    assert_eq!(
        text.delete(m, Offset::Chars(0)..far),
        Err(TextError::OutOfRange {
            offset: far,
            len: 2
        })
    );

    let start = Offset::Chars(2);
    let end = Offset::Bytes(1);
    assert_eq!(
        text.delete(m, start..end),
        Err(TextError::Reversed { start, end })
    );
    assert_eq!(text, before);

    assert!(
        text.insert(m, Offset::Chars(1), "")
            .expect("in range")
            .is_bottom()
    );
    assert!(
        text.delete(m, Offset::Chars(1)..Offset::Chars(1))
            .expect("in range")
            .is_bottom()
    );
    assert_eq!(text, before);
}
