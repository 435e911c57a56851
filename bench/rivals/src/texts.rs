//! Adapters for two text types: `y-octo` replicates by updates, and `abyo-crdt` by operations or by merging states.
//!
//! The specification checks only the set of characters, not their order. Replicas must still agree on the order.

use std::collections::BTreeSet;

use abyo_crdt::TextOp;
use quipu_laws::{Delivery, Past, Replica, Subject};
use y_octo::{Doc, Text};

use crate::characters::{self, Edit};

/// A document of `y-octo` with one text.
pub(crate) struct YOcto {
    replica: Replica,
    inserted: usize,
    document: Doc,
}

impl YOcto {
    fn text(&self) -> Text {
        self.document.get_or_create_text("text").expect("a text")
    }

    fn apply_update(&mut self, update: &[u8]) {
        self.document
            .apply_update_from_binary_v1(update)
            .expect("an update that it wrote itself");
    }
}

impl Clone for YOcto {
    /// Copies the document by encoding and decoding it, because `Doc::clone` returns a second handle.
    fn clone(&self) -> Self {
        let mut copy = Self {
            inserted: self.inserted,
            ..Self::new(self.replica)
        };
        copy.apply_update(&self.document.encode_update_v1().expect("encodes"));
        copy
    }
}

impl Subject for YOcto {
    type Operation = Edit;
    type Delta = Vec<u8>;
    type View = BTreeSet<char>;

    const DELIVERY: Delivery = Delivery::CausalOnce;

    fn new(replica: Replica) -> Self {
        Self {
            replica,
            inserted: 0,
            document: Doc::with_client(replica.number()),
        }
    }

    fn alphabet() -> Vec<Edit> {
        characters::alphabet()
    }

    fn extra_operations() -> Vec<Edit> {
        characters::extra_operations()
    }

    fn edit(&mut self, edit: &Edit) -> Option<Vec<u8>> {
        let before = self.document.get_state_vector();
        let mut text = self.text();
        let content = text.to_string();

        match edit {
            Edit::Insert(position) => {
                let character = characters::character(self.replica, self.inserted);
                let position = position % (content.chars().count() + 1);
                text.insert(position as u64, character).expect("within");
                self.inserted += 1;
                assert_eq!(
                    self.text().to_string().chars().nth(position),
                    Some(character),
                    "where it was put"
                );
            }
            Edit::Remove(rank) => {
                let character = characters::nth_character(*rank, &content.chars().collect())?;
                let position = content
                    .chars()
                    .position(|other| other == character)
                    .expect("there");
                text.remove(position as u64, 1).expect("within");
            }
        }

        Some(
            self.document
                .encode_state_as_update_v1(&before)
                .expect("encodes"),
        )
    }

    fn receive(&mut self, delta: &Vec<u8>) {
        self.apply_update(delta);
    }

    fn pull(&mut self, other: &Self) {
        let state_vector = self.document.get_state_vector();
        let update = other
            .document
            .encode_state_as_update_v1(&state_vector)
            .expect("encodes");
        self.apply_update(&update);
    }

    fn view(&self) -> BTreeSet<char> {
        self.text().to_string().chars().collect()
    }

    fn specification(past: Past<'_, Edit>) -> BTreeSet<char> {
        characters::specification(past)
    }

    fn same(&self, other: &Self) -> bool {
        self.text().to_string() == other.text().to_string()
    }

    fn describe(&self) -> String {
        format!("{:?}", self.text().to_string())
    }
}

/// The text of `abyo-crdt`.
#[derive(Clone)]
pub(crate) struct Abyo {
    replica: Replica,
    inserted: usize,
    text: abyo_crdt::Text,
}

impl Subject for Abyo {
    type Operation = Edit;
    type Delta = TextOp;
    type View = BTreeSet<char>;

    const DELIVERY: Delivery = Delivery::Causal;

    fn new(replica: Replica) -> Self {
        Self {
            replica,
            inserted: 0,
            text: abyo_crdt::Text::new(replica.number()),
        }
    }

    fn alphabet() -> Vec<Edit> {
        characters::alphabet()
    }

    fn extra_operations() -> Vec<Edit> {
        characters::extra_operations()
    }

    fn edit(&mut self, edit: &Edit) -> Option<TextOp> {
        let content = self.text.as_string();

        match edit {
            Edit::Insert(position) => {
                let character = characters::character(self.replica, self.inserted);
                let position = position % (content.chars().count() + 1);
                let operation = self.text.insert(position, character);
                self.inserted += 1;
                assert_eq!(
                    self.text.as_string().chars().nth(position),
                    Some(character),
                    "where it was put"
                );
                Some(operation)
            }
            Edit::Remove(rank) => {
                let character = characters::nth_character(*rank, &content.chars().collect())?;
                let position = content
                    .chars()
                    .position(|other| other == character)
                    .expect("there");
                Some(self.text.delete(position))
            }
        }
    }

    fn receive(&mut self, delta: &TextOp) {
        self.text.apply(delta.clone()).expect("in causal order");
    }

    fn pull(&mut self, other: &Self) {
        self.text.merge(&other.text);
    }

    fn view(&self) -> BTreeSet<char> {
        self.text.as_string().chars().collect()
    }

    fn specification(past: Past<'_, Edit>) -> BTreeSet<char> {
        characters::specification(past)
    }

    fn same(&self, other: &Self) -> bool {
        self.text.as_string() == other.text.as_string()
    }

    fn describe(&self) -> String {
        format!("{:?}", self.text.as_string())
    }
}
