//! Lists in documents: removals of whole items, moves and ids; and values with times.

use std::collections::BTreeSet;

use quipu_crdt::{DocumentError, DocumentState, DotStore, ItemId, Json, Lattice, ReplicaId, path};

use crate::fragments::remove_without_rule;
use crate::replica;

type Outcome = Result<(), DocumentError>;

fn todo(title: &str) -> Json {
    Json::from_iter([("title", title)])
}

/// Alice's and Bob's copies of the list `a`, `b`, `c`.
fn pair() -> [(ReplicaId, DocumentState); 2] {
    let mut document = DocumentState::new();
    let todos = Json::from_iter(["a", "b", "c"].map(todo));
    document
        .set(replica("alice"), &path!["todos"], todos)
        .expect("writable");
    ["alice", "bob"].map(|name| (replica(name), document.clone()))
}

fn ids(document: &DocumentState) -> Vec<ItemId> {
    document.item_ids(&path!["todos"]).expect("a list")
}

/// The titles in order, with `?` for an item without one.
fn titles(document: &DocumentState) -> String {
    let title = |index: usize| match document.get(&path!["todos", index, "title"]) {
        Some(Json::Text(title)) => title,
        _ => "?".into(),
    };
    (0..ids(document).len()).map(title).collect()
}

#[test]
fn a_removed_item_is_gone_or_whole() -> Outcome {
    let [(alice, mut ours), (bob, mut theirs)] = pair();
    ours.remove_item(alice, &path!["todos", 0])?;

    ours.join(&theirs.set(bob, &path!["todos", 0, "done"], true)?);
    ours.join(&theirs.move_item(bob, &path!["todos", 0], 1)?);
    assert_eq!(titles(&ours), "bc");

    ours.join(&theirs.set(bob, &path!["todos", 1], todo("x"))?);
    assert_eq!(titles(&ours), "bxc");
    Ok(())
}

#[test]
fn a_visible_fragment_stays_until_it_is_removed_itself() -> Outcome {
    let [(alice, mut ours), (bob, mut theirs)] = pair();
    remove_without_rule(&mut ours, alice, &path!["todos", 0])?;
    ours.join(&theirs.set(bob, &path!["todos", 0, "done"], true)?);
    assert_eq!(titles(&ours), "?bc");

    theirs.join(&ours);
    theirs.remove_item(bob, &path!["todos", 1])?;
    assert_eq!(titles(&theirs), "?c");

    theirs.set(bob, &path!["todos", 0, "done"], false)?;
    theirs.join(&ours.remove_item(alice, &path!["todos", 0])?);
    assert_eq!(titles(&theirs), "c");
    Ok(())
}

#[test]
fn a_replaced_list_keeps_its_removal_rule() -> Outcome {
    let [(alice, mut ours), (bob, mut theirs)] = pair();
    ours.remove_item(alice, &path!["todos", 0])?;
    ours.set(alice, &path!["todos"], Json::list())?;
    ours.join(&theirs.set(bob, &path!["todos", 0, "done"], true)?);
    assert_eq!(titles(&ours), "");
    Ok(())
}

#[test]
fn two_moves_keep_one_item_with_its_edits() -> Outcome {
    let [(alice, mut ours), (bob, mut theirs)] = pair();
    let id = ids(&ours)[0];
    ours.move_item(alice, &path!["todos", 0], 2)?;
    ours.set(alice, &path!["todos", 2, "title"], "x")?;
    ours.join(&theirs.move_item(bob, &path!["todos", 0], 1)?);
    assert_eq!((titles(&ours), ids(&ours)[1]), ("bxc".into(), id));
    Ok(())
}

#[test]
fn moved_and_removed_items_leave_nothing_behind() -> Outcome {
    let [(alice, mut ours), _] = pair();
    let before = ours.store().dots().len();
    for _ in 0..20 {
        ours.insert(alice, &path!["todos", 0], todo("x"))?;
        ours.move_item(alice, &path!["todos", 0], 2)?;
        ours.remove_item(alice, &path!["todos", 2])?;
    }
    assert_eq!(ours.store().dots().len(), before + 1);
    Ok(())
}

#[test]
fn a_wrong_index_changes_nothing() {
    let [(alice, mut ours), (_, before)] = pair();
    for (from, to) in [(3, 0), (0, 3), (3, 3), (0, usize::MAX)] {
        assert_eq!(
            ours.move_item(alice, &path!["todos", from], to),
            Err(DocumentError::NoSuchPlace)
        );
    }
    assert_eq!(
        ours.remove_item(alice, &path!["todos", 3]),
        Err(DocumentError::NoSuchPlace)
    );
    assert_eq!(
        ours.remove_item(alice, &path!["todos", 0, 0]),
        Err(DocumentError::NotAList)
    );
    assert_eq!(ours, before);
}

#[test]
fn the_newest_of_concurrent_values_comes_first() -> Outcome {
    for (time, newest) in [(1, "b"), (3, "z")] {
        let [(alice, mut ours), (bob, mut theirs)] = pair();
        let untimed = ours
            .clone()
            .set(replica("carol"), &path!["note"], todo("a"))?;
        ours.set_timed(alice, &path!["note"], todo("z"), time)?;
        ours.join(&theirs.set_timed(bob, &path!["note"], todo("b"), 2)?);
        ours.join(&untimed);
        assert_eq!(
            ours.get(&path!["note"]).map(Json::resolved),
            Some(todo(newest))
        );

        ours.set_timed(alice, &path!["note"], "late clock", 0)?;
        assert_eq!(ours.get(&path!["note"]), Some("late clock".into()));
    }
    Ok(())
}

/// A replica, with the items that it knows as inserted and as removed.
#[derive(Clone)]
struct Device {
    document: DocumentState,
    inserted: BTreeSet<ItemId>,
    removed: BTreeSet<ItemId>,
}

impl Device {
    /// Makes a random change, and asserts that it acts as on a vector.
    fn change(&mut self, id: ReplicaId, rng: &mut fastrand::Rng) -> Outcome {
        let mut expected = ids(&self.document);
        let index = rng.usize(..=expected.len());
        let item = path!["todos", index];

        match if index == expected.len() {
            0
        } else {
            rng.u8(..5)
        } {
            0 => {
                self.document.insert(id, &item, todo("x"))?;
                expected.insert(index, ids(&self.document)[index]);
                assert!(self.inserted.insert(expected[index]));
            }
            1 => {
                self.document.remove_item(id, &item)?;
                self.removed.insert(expected.remove(index));
            }
            2 => {
                self.document
                    .set(id, &path!["todos", index, "done"], true)?;
            }
            _ => {
                let to = rng.usize(..expected.len());
                self.document.move_item(id, &item, to)?;
                let moved = expected.remove(index);
                expected.insert(to, moved);
            }
        }

        assert_eq!(ids(&self.document), expected);
        Ok(())
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn each_item_that_nobody_removed_is_there_once_and_whole() -> Outcome {
    for seed in 0..40 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let [(_, document), _] = pair();
        let inserted = ids(&document).into_iter().collect();
        let mut devices = vec![
            Device {
                document,
                inserted,
                removed: BTreeSet::new()
            };
            3
        ];

        for _ in 0..60 {
            let other = devices[rng.usize(..3)].clone();
            let number = rng.usize(..3);
            let device = &mut devices[number];
            device.change(replica(["alice", "bob", "carol"][number]), &mut rng)?;
            if rng.bool() {
                device.document.join(&other.document);
                device.inserted.extend(other.inserted);
                device.removed.extend(other.removed);
            }

            let mut shown = ids(&device.document);
            shown.sort_unstable();
            assert!(
                shown.iter().eq(device.inserted.difference(&device.removed)),
                "seed {seed}"
            );
            assert!(!titles(&device.document).contains('?'), "seed {seed}");
        }
    }
    Ok(())
}

/// A long list finds its items by blocks, which split and vanish as it changes.
#[test]
fn each_index_of_a_long_list_finds_its_item() -> Outcome {
    let mut random = fastrand::Rng::with_seed(1);
    let alice = replica("alice");
    let mut model: Vec<i64> = (0..150).collect();
    let mut ours = DocumentState::new();
    let mut theirs = ours.set(alice, &path!["list"], Json::from_iter(model.clone()))?;
    let mut unsent = DocumentState::new();

    for step in 1..=1200 {
        // The list first grows at one place, and then shrinks around it.
        let index = random.usize(40..60);
        let delta = if step <= 600 || step % 10 == 0 {
            model.insert(index, -step);
            ours.insert(alice, &path!["list", index], -step)?
        } else {
            model.remove(index);
            ours.remove_item(alice, &path!["list", index])?
        };
        unsent.join(&delta);

        if step % 200 == 0 {
            theirs.join(&std::mem::take(&mut unsent));
            let expected: Vec<_> = model.iter().map(|item| Json::Int(*item)).collect();
            for document in [&ours, &theirs] {
                let found = (0..).map_while(|index: usize| document.get(&path!["list", index]));
                assert_eq!(found.collect::<Vec<_>>(), expected, "step {step}");
            }
        }
    }
    Ok(())
}
