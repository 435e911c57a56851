//! Undo and redo.
#![expect(clippy::unwrap_used, reason = "helpers of tests")]

use std::collections::BTreeMap;

use quipu_crdt::text::{Direction, Edit, History, Offset, OffsetUnit, Reverted, Selection};
use quipu_crdt::{Lattice, ReplicaId, Text, wire};

use crate::replica;

/// A user's editor with an undo history. Each edit is an undo step of its own, unless `pause_ms` is lowered.
struct Editor {
    id: ReplicaId,
    text: Text,
    history: History,
    now_ms: u64,
    pause_ms: u64,
}

impl Editor {
    /// Opens a text that somebody else wrote.
    fn new(name: &str, content: &str) -> Self {
        let mut text = Text::default();
        text.insert(replica("author"), Offset::Chars(0), content)
            .unwrap();
        Self {
            id: replica(name),
            text,
            history: History::new(replica(name)),
            now_ms: 0,
            pause_ms: 1000,
        }
    }

    /// Selects a range and types over it.
    fn replace(&mut self, from: usize, to: usize, content: &str) -> Text {
        self.edit((from, to), from, to, content)
    }

    /// Replaces `from..to` by `content`, and records the edit with the selection that preceded it. Returns the delta.
    fn edit(
        &mut self,
        (anchor, head): (usize, usize),
        from: usize,
        to: usize,
        content: &str,
    ) -> Text {
        let selection =
            Selection::new(&self.text, Offset::Chars(anchor), Offset::Chars(head)).unwrap();
        let deleted = self
            .text
            .delete(self.id, Offset::Chars(from)..Offset::Chars(to))
            .unwrap();
        let delta = deleted.joined(
            &self
                .text
                .insert(self.id, Offset::Chars(from), content)
                .unwrap(),
        );
        self.now_ms += self.pause_ms;
        self.history
            .record((), &self.text, &delta, Some(selection), self.now_ms);
        delta
    }

    /// Reverts a step, and checks that its edits describe the change.
    fn revert(&mut self, direction: Direction) -> Option<Reverted> {
        let mut shown: Vec<char> = self.shown().chars().collect();
        let reverted = match direction {
            Direction::Undo => self.history.undo(&mut self.text),
            Direction::Redo => self.history.redo(&mut self.text),
        };
        for edit in reverted
            .iter()
            .flatten()
            .flat_map(|reverted| &reverted.edits)
        {
            match edit {
                Edit::Insert { at, text } => drop(shown.splice(at..at, text.chars())),
                Edit::Delete { at, len } => drop(shown.drain(*at..at + len)),
            }
        }
        assert_eq!(String::from_iter(shown), self.shown());
        reverted.unwrap()
    }

    /// Undoes a step, if there is one, and returns the whole text.
    fn undo(&mut self) -> String {
        self.revert(Direction::Undo);
        self.shown()
    }

    /// Redoes a step, if there is one, and returns the whole text.
    fn redo(&mut self) -> String {
        self.revert(Direction::Redo);
        self.shown()
    }

    fn shown(&self) -> String {
        self.text.to_string()
    }
}

#[test]
fn undo_removes_own_characters_and_keeps_those_that_another_typed_inside() {
    let mut alice = Editor::new("alice", "");
    let mut bob = Editor::new("bob", "");
    bob.text.join(&alice.replace(0, 0, "milk"));
    alice.text.join(&bob.replace(2, 2, "TEA"));
    assert_eq!(
        [alice.undo(), alice.undo(), alice.redo()],
        ["TEA", "TEA", "miTEAlk"]
    );
}

#[test]
fn undo_inserts_a_deleted_word_as_new_characters() {
    let mut alice = Editor::new("alice", "a cold tea");
    let deleted = alice.replace(2, 7, "");
    alice.text = alice.text.without_deleted_text();
    assert_eq!(alice.undo(), "a cold tea");
    alice.text.join(&deleted);
    assert_eq!(
        (alice.shown().as_str(), alice.text.version().of(alice.id)),
        ("a cold tea", 5)
    );
}

#[test]
fn earlier_steps_follow_the_new_ids() {
    let mut alice = Editor::new("alice", "");
    alice.replace(0, 0, "milk");
    alice.replace(1, 3, "");
    for _ in 0..3 {
        assert_eq!(
            [alice.undo(), alice.undo(), alice.redo(), alice.redo()],
            ["milk", "", "milk", "mk"]
        );
    }
}

#[test]
fn a_word_that_two_users_delete_and_restore_appears_twice() {
    let mut alice = Editor::new("alice", "a cd tea");
    let mut bob = Editor::new("bob", "a cd tea");
    bob.text.join(&alice.replace(3, 3, "ol"));
    for editor in [&mut alice, &mut bob] {
        editor.replace(2, 7, "");
        editor.undo();
    }
    assert_eq!(alice.text.joined(&bob.text).to_string(), "a cold cold tea");
}

#[test]
fn edits_within_500_ms_of_each_other_are_one_step() {
    let mut alice = Editor::new("alice", "");
    for (at, pause_ms) in [0, 500, 500, 501, 1].into_iter().enumerate() {
        alice.pause_ms = pause_ms;
        alice.replace(at, at, "x");
    }
    alice.history.end_step();
    alice.replace(5, 5, "y");
    assert_eq!([alice.undo(), alice.undo()], ["xxxxx", "xxx"]);
    alice.replace(3, 3, "z");
    assert_eq!(
        [alice.redo(), alice.undo(), alice.undo()],
        ["xxxz", "xxx", ""]
    );
}

#[test]
fn the_last_100_steps_are_kept_over_all_texts() {
    let id = replica("alice");
    let mut texts = BTreeMap::<&str, Text>::new();
    let mut history = History::new(id);
    for key in ["title", "body"].repeat(52) {
        let text = texts.entry(key).or_default();
        let delta = text.insert(id, Offset::Chars(0), "x").unwrap();
        history.record(key, text, &delta, None, 0);
    }
    let keys: Vec<_> =
        std::iter::from_fn(|| Some(history.undo(&mut texts).unwrap()?.key)).collect();
    assert_eq!(keys, ["body", "title"].repeat(50));
    assert_eq!(
        [texts["title"].to_string(), texts["body"].to_string()],
        ["xx", "xx"]
    );
    texts.remove("title");
    assert_eq!(history.redo(&mut texts).unwrap().unwrap().key, "body");
}

#[test]
fn steps_without_a_visible_effect_are_skipped() {
    let mut alice = Editor::new("alice", "");
    let mut bob = Editor::new("bob", "");
    bob.text.join(&alice.replace(0, 0, "tea"));
    bob.text.join(&alice.replace(3, 3, " rum"));
    alice.text.join(&bob.replace(3, 7, ""));
    alice.replace(1, 2, "e");
    assert_eq!(
        [alice.undo(), alice.redo(), alice.redo()],
        ["", "tea", "tea"]
    );
}

#[test]
fn undo_restores_the_selection_and_redo_puts_the_caret_after_the_change() {
    let mut alice = Editor::new("alice", "a cold tea");
    let mut bob = Editor::new("bob", "a cold tea");
    alice.edit((6, 2), 2, 6, "hot");
    alice.edit((9, 9), 8, 9, ""); // Backspace
    alice.edit((0, 0), 0, 1, ""); // Delete
    alice.text.join(&bob.replace(7, 7, "ice "));
    let mut selections = |direction| [(); 3].map(|()| alice.revert(direction).unwrap().selection);
    assert_eq!(selections(Direction::Undo), [(0, 0), (13, 13), (6, 2)]);
    assert_eq!(selections(Direction::Redo), [(5, 5), (12, 12), (0, 0)]);
}

#[test]
fn offsets_are_in_the_unit_of_the_history() {
    let mut alice = Editor::new("alice", "🧶é🧶");
    alice.history = alice.history.with_unit(OffsetUnit::Utf16);
    alice.replace(1, 3, "");
    let undone = alice.history.undo(&mut alice.text).unwrap().unwrap();
    assert_eq!(
        (undone.edits, undone.selection),
        (
            vec![Edit::Insert {
                at: 2,
                text: "é🧶".into()
            }],
            (2, 5)
        )
    );
}

fn random_edit(editor: &mut Editor, random: &mut fastrand::Rng) -> Text {
    let length = editor.text.len(OffsetUnit::Chars);
    let from = random.usize(..=length);
    editor.replace(
        from,
        length.min(from + random.usize(..3)),
        random.choice(["", "a", "b", "é🧶"]).unwrap(),
    )
}

#[test]
#[ignore = "slow: many seeds"]
fn a_single_user_undoes_and_redoes_through_the_earlier_texts() {
    for seed in 0..300 {
        let mut alice = Editor::new("alice", "abab");
        let mut random = fastrand::Rng::with_seed(seed);
        let mut past = Vec::new();
        let mut future = Vec::new();

        for _ in 0..60 {
            let before = alice.shown();
            match random.u8(..4) {
                0 => {
                    let expected = past
                        .pop()
                        .inspect(|_| future.push(before.clone()))
                        .unwrap_or(before);
                    assert_eq!(alice.undo(), expected, "seed {seed}");
                }
                1 => {
                    let expected = future
                        .pop()
                        .inspect(|_| past.push(before.clone()))
                        .unwrap_or(before);
                    assert_eq!(alice.redo(), expected, "seed {seed}");
                }
                _ => {
                    alice.pause_ms = 0;
                    alice.history.end_step();
                    let edits = (0..random.u8(1..4)).map(|_| random_edit(&mut alice, &mut random));
                    if edits.filter(|delta| !delta.is_bottom()).count() > 0 {
                        future.clear();
                    }
                    past.extend((alice.shown() != before).then_some(before));
                }
            }
        }
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn replicas_that_undo_concurrently_converge() {
    for seed in 0..150 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut editors = ["alice", "bob", "carol"].map(|name| Editor::new(name, "abab"));
        let mut deltas = Vec::new();

        for _ in 0..60 {
            let editor = &mut editors[random.usize(..3)];
            let delta = match random.u8(..6) {
                0 | 1 => editor
                    .revert(Direction::Undo)
                    .map(|reverted| reverted.delta),
                2 => editor
                    .revert(Direction::Redo)
                    .map(|reverted| reverted.delta),
                _ => Some(random_edit(editor, &mut random)),
            };
            deltas.extend(delta.map(|delta| wire::decode::<Text>(&wire::encode(&delta)).unwrap()));
            for delta in &deltas {
                if random.u8(..3) == 0 {
                    editor.text.join(delta);
                }
            }
            if random.u8(..8) == 0 {
                let dropped = editor.text.without_deleted_text();
                assert_eq!(
                    wire::decode::<Text>(&wire::encode(&dropped)).unwrap(),
                    editor.text,
                    "seed {seed}"
                );
                editor.text = dropped;
            }
        }

        for editor in &mut editors {
            random.shuffle(&mut deltas);
            for delta in &deltas {
                editor.text.join(delta);
            }
            assert!(!editor.text.has_gaps());
        }

        let copy: Text = wire::decode(&wire::encode(&editors[0].text)).unwrap();
        assert!(
            editors.iter().all(|editor| editor.text == copy),
            "seed {seed}"
        );
    }
}
