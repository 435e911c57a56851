//! Computes the order of a text from the characters in its JSON encoding, independently of the library. This works for
//! any content, including content that only replicas with a shared id can produce.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::{ReplicaId, Text};
use serde::Deserialize;

use crate::json::{from_value, to_value};

type Id = (ReplicaId, u32);

#[derive(Deserialize)]
struct Written {
    runs: Vec<Run>,
    deleted: Vec<(ReplicaId, u32, u32)>,
}

#[derive(Deserialize)]
struct Run {
    id: Id,
    left: Option<Id>,
    right: Option<Id>,
    text: Option<String>,
    dropped: Option<usize>,
}

/// A character, and the two characters between which it was inserted.
#[derive(Clone, Copy)]
struct Character {
    value: char,
    left: Option<Id>,
    right: Option<Id>,
}

/// The visible text that the characters of `text` should make.
pub(crate) fn expected_text(text: &Text) -> String {
    let written: Written = from_value(to_value(text)).expect("the readable encoding");
    let is_deleted = |(replica, seq): &Id| {
        written
            .deleted
            .iter()
            .any(|(of, start, end)| of == replica && (*start..*end).contains(seq))
    };
    let mut walk = Walk {
        characters: retain_placeable(characters(&written.runs)),
        visited: BTreeMap::new(),
    };
    walk.visit_right_children(None);
    let mut order: Vec<(usize, Id)> = walk.visited.iter().map(|(id, rank)| (*rank, *id)).collect();
    order.sort_unstable();
    let visible = order
        .iter()
        .rev()
        .map(|(_, id)| id)
        .filter(|id| !is_deleted(id));
    visible.map(|id| walk.characters[id].value).collect()
}

fn characters(runs: &[Run]) -> BTreeMap<Id, Character> {
    let mut characters = BTreeMap::new();
    for run in runs {
        let text = run
            .text
            .clone()
            .unwrap_or_else(|| "?".repeat(run.dropped.unwrap_or_default()));
        let mut id = run.id;
        let mut left = run.left;
        for character in text.chars() {
            characters.insert(
                id,
                Character {
                    value: character,
                    left,
                    right: run.right,
                },
            );
            left = Some(id);
            id.1 += 1;
        }
    }
    characters
}

/// Keeps the characters whose origins are all present, directly and transitively. Drops cycles too.
fn retain_placeable(all: BTreeMap<Id, Character>) -> BTreeMap<Id, Character> {
    let mut placed = BTreeSet::new();
    loop {
        let is_there = |origin: Option<Id>| origin.is_none_or(|id| placed.contains(&id));
        let ready = |character: &Character| is_there(character.left) && is_there(character.right);
        let now: BTreeSet<Id> = all
            .iter()
            .filter(|(_, character)| ready(character))
            .map(|(id, _)| *id)
            .collect();
        if now.len() == placed.len() {
            return all.into_iter().filter(|(id, _)| now.contains(id)).collect();
        }
        placed = now;
    }
}

/// A reverse in-order traversal of the tree of characters. The characters to the right of a node are visited before its
/// children are sorted, because the order of the children depends on theirs.
struct Walk {
    characters: BTreeMap<Id, Character>,
    /// The position of each visited character, counted from the end of the text.
    visited: BTreeMap<Id, usize>,
}

impl Walk {
    /// True if the character is a left child of its right origin: both have the same left origin.
    fn is_left_child(&self, character: &Character) -> bool {
        character
            .right
            .is_some_and(|right| self.characters[&right].left == character.left)
    }

    fn matching(&self, matches: impl Fn(&Character) -> bool) -> Vec<(Id, Character)> {
        self.characters
            .iter()
            .filter(|(_, one)| matches(one))
            .map(|(id, one)| (*id, *one))
            .collect()
    }

    /// Visits the subtrees of the right children of `parent`, the last one first. `None` is the root.
    fn visit_right_children(&mut self, parent: Option<Id>) {
        let children = self.matching(|one| one.left == parent && !self.is_left_child(one));
        let rank = |id: Id| self.visited.get(&id).copied();
        // The farther right origin comes first. One that is not after the whole right subtree comes last.
        let distance = |one: &Character| match one.right {
            None => (false, 0),
            Some(right) => match (rank(right), self.characters[&right].left.and_then(rank)) {
                (Some(rank), None) => (false, rank + 1),
                _ => (true, 0),
            },
        };
        let mut order: Vec<((bool, usize), Id)> = children
            .iter()
            .map(|(id, one)| (distance(one), *id))
            .collect();
        order.sort_unstable();
        for (_, id) in order.into_iter().rev() {
            self.visit_right_children(Some(id));
            self.visited.insert(id, self.visited.len());
            self.visit_left_children(id);
        }
    }

    fn visit_left_children(&mut self, parent: Id) {
        for (id, _) in self
            .matching(|one| one.right == Some(parent) && self.is_left_child(one))
            .into_iter()
            .rev()
        {
            self.visit_right_children(Some(id));
            self.visited.insert(id, self.visited.len());
            self.visit_left_children(id);
        }
    }
}
