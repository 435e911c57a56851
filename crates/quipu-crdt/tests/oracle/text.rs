//! Compares the text with its *twin*, its executable specification in Coq.
//!
//! The twin is a tree: each character has a parent, and a side of it. The Rust type stores the two neighbours that a
//! character had when it was inserted. They are computed from the tree here.

#![expect(
    clippy::option_option,
    reason = "a neighbour may be unknown, and a known one may be the edge of the text"
)]

use quipu_crdt::{ReplicaId, Text};
use serde::Deserialize;

use super::states::through_json;
use super::value::{ToCoq, Value};
use super::{Twin, check_equal, number};

/// A character's id: its replica and its number there.
type Id = (u128, u128);

/// A character: its id, the character, its right neighbour (`None` at the end), and its left neighbour (`None` at the
/// beginning). The left one is `None` as a whole if it cannot be determined yet.
type Character = (Id, u128, Option<Id>, Option<Option<Id>>);

/// The human-readable encoding of a text.
#[derive(Deserialize)]
struct Written {
    runs: Vec<Run>,
    deleted: Vec<(ReplicaId, u64, u64)>,
}

#[derive(Deserialize)]
struct Run {
    id: (ReplicaId, u64),
    left: Option<(ReplicaId, u64)>,
    right: Option<(ReplicaId, u64)>,
    #[serde(default)]
    text: String,
    #[serde(default)]
    dropped: usize,
}

/// Stands for the content of a deleted character, which no encoding has.
const DELETED: char = '\0';

fn id((replica, counter): (ReplicaId, u64)) -> Id {
    (number(replica).into(), counter.into())
}

/// Splits a run into characters. The left origin of each character but the first is its predecessor.
fn characters_of(run: &Run) -> impl Iterator<Item = Character> {
    let (replica, first) = id(run.id);
    let left = run.left.map(id);
    let right = run.right.map(id);
    (first..)
        .zip(
            run.text
                .chars()
                .chain(std::iter::repeat_n(DELETED, run.dropped)),
        )
        .map(move |(counter, character)| {
            let left = if counter == first {
                left
            } else {
                Some((replica, counter - 1))
            };
            ((replica, counter), u128::from(character), right, Some(left))
        })
}

/// A character of the twin: its id, the character, its parent, and its right neighbour if it is on the right side.
struct Node {
    id: Id,
    character: u128,
    parent: Option<Id>,
    right: Option<Option<Id>>,
}

fn read_id(value: &Value) -> Id {
    let [replica, counter] = value.parts().1 else {
        panic!("{value:?} is not an id")
    };
    (
        replica.number().expect("a number"),
        counter.number().expect("a number"),
    )
}

fn read_option(value: &Value) -> Option<Id> {
    value.parts().1.first().map(read_id)
}

fn read_node(entry: &Value) -> Node {
    let [id, node] = entry.parts().1 else {
        panic!("{entry:?} is not a pair")
    };
    let ("Node", [character, parent, side]) = node.parts() else {
        panic!("{node:?} is not a node")
    };
    let right = match side.parts() {
        ("RightOf", [origin]) => Some(read_option(origin)),
        _ => None,
    };
    Node {
        id: read_id(id),
        character: character.number().expect("a character"),
        parent: read_option(parent),
        right,
    }
}

/// The left neighbour of a character when it was inserted. For a right child it is the parent. For a left child it is
/// that of the parent, which may be missing.
fn left_of(nodes: &[Node], node: &Node) -> Option<Option<Id>> {
    if node.right.is_some() {
        return Some(node.parent);
    }
    nodes
        .iter()
        .find(|other| Some(other.id) == node.parent)
        .and_then(|parent| left_of(nodes, parent))
}

impl Twin for Text {
    const TWIN: &'static str = "text";

    fn check_matches_twin(&self, twin: &Value) -> Result<(), String> {
        let ("Text", [inserted, deleted]) = twin.parts() else {
            panic!("{twin:?} is not a text")
        };

        let nodes: Vec<Node> = inserted
            .items()
            .expect("a list")
            .into_iter()
            .map(read_node)
            .collect();
        let gone: Vec<Id> = deleted
            .items()
            .expect("a list")
            .into_iter()
            .map(read_id)
            .collect();
        let twin_characters: Vec<Character> = nodes
            .iter()
            .map(|node| {
                (
                    node.id,
                    if gone.contains(&node.id) {
                        DELETED.into()
                    } else {
                        node.character
                    },
                    node.right.unwrap_or(node.parent),
                    left_of(&nodes, node),
                )
            })
            .collect();

        let written: Written = through_json(self);
        let mut characters: Vec<Character> = written.runs.iter().flat_map(characters_of).collect();
        for (ours, theirs) in characters.iter_mut().zip(&twin_characters) {
            if theirs.3.is_none() {
                ours.3 = None;
            }
        }
        check_equal("the characters are", &characters, &twin_characters)?;

        let ranges = written.deleted.iter();
        let gone = ranges
            .flat_map(|(id, first, end)| (*first..*end).map(|counter| (number(*id), counter)));
        check_equal(
            "the deleted characters are",
            &gone.collect::<Vec<_>>().value(),
            deleted,
        )
    }

    fn view_as_coq(&self) -> Value {
        self.to_string()
            .chars()
            .map(u64::from)
            .collect::<Vec<_>>()
            .value()
    }
}
