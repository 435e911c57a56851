//! Adapters for the crate `crdt-kit`: a set, a register and a sequence. They replicate by merging states, or by the
//! delta between two states.

use std::collections::BTreeSet;

use crdt_kit::{Crdt, DeltaCrdt, MVRegister, MVRegisterDelta, ORSet, Rga, RgaDelta};
use quipu_laws::{Delivery, Past, Replica, Subject};

use crate::characters::{self, Edit};

/// An operation on a set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SetEdit {
    Add(u8),
    Remove(u8),
    /// `compact_tombstones`, documented as safe at any time.
    Compact,
}

/// The observed-remove set. With `COMPACTS`, its tombstones are compacted from time to time.
#[derive(Clone)]
pub(crate) struct Set<const COMPACTS: bool>(ORSet<u8>);

impl<const COMPACTS: bool> Subject for Set<COMPACTS> {
    type Operation = SetEdit;
    type Delta = ();
    type View = BTreeSet<u8>;

    const DELIVERY: Delivery = Delivery::Never;

    fn new(replica: Replica) -> Self {
        Self(ORSet::new(replica.number()))
    }

    fn alphabet() -> Vec<SetEdit> {
        let mut alphabet = vec![SetEdit::Add(1), SetEdit::Remove(1)];
        if COMPACTS {
            alphabet.push(SetEdit::Compact);
        }
        alphabet
    }

    fn extra_operations() -> Vec<SetEdit> {
        vec![SetEdit::Add(2), SetEdit::Remove(2)]
    }

    fn edit(&mut self, operation: &SetEdit) -> Option<()> {
        match operation {
            SetEdit::Add(element) => self.0.insert(*element),
            SetEdit::Remove(element) => {
                self.0.remove(element);
            }
            SetEdit::Compact => {
                self.0.compact_tombstones();
            }
        }
        Some(())
    }

    fn receive(&mut self, (): &()) {}

    fn pull(&mut self, other: &Self) {
        self.0.merge(&other.0);
    }

    fn view(&self) -> BTreeSet<u8> {
        self.0.iter().copied().collect()
    }

    fn specification(past: Past<'_, SetEdit>) -> BTreeSet<u8> {
        let surviving = past.iter().filter_map(|(id, record)| {
            let SetEdit::Add(element) = record.operation else {
                return None;
            };
            (!past.seen_by(id, |later| *later == SetEdit::Remove(element))).then_some(element)
        });
        surviving.collect()
    }
}

/// The multi-value register, exchanged by deltas between two states.
#[derive(Clone)]
pub(crate) struct Register(MVRegister<u8>);

impl Subject for Register {
    type Operation = u8;
    type Delta = MVRegisterDelta<u8>;
    type View = Vec<u8>;

    const DELIVERY: Delivery = Delivery::CausalOnce;

    fn new(replica: Replica) -> Self {
        Self(MVRegister::new(replica.number()))
    }

    fn alphabet() -> Vec<u8> {
        vec![1, 2]
    }

    fn edit(&mut self, value: &u8) -> Option<Self::Delta> {
        let before = self.0.clone();
        self.0.set(*value);
        Some(self.0.delta(&before))
    }

    fn receive(&mut self, delta: &Self::Delta) {
        self.0.apply_delta(delta);
    }

    fn pull(&mut self, other: &Self) {
        self.0.merge(&other.0);
    }

    fn view(&self) -> Vec<u8> {
        self.0.values().into_iter().copied().collect()
    }

    /// Returns the values whose writes no later write had seen, without duplicates.
    fn specification(past: Past<'_, u8>) -> Vec<u8> {
        let surviving = past.iter().filter(|(id, _)| !past.seen_by(*id, |_| true));
        let values: BTreeSet<u8> = surviving.map(|(_, record)| record.operation).collect();
        values.into_iter().collect()
    }

    fn delta_for(&self, other: &Self) -> Option<Self::Delta> {
        Some(self.0.delta(&other.0))
    }
}

/// The sequence. With `DELTAS`, replicas exchange deltas between two states.
#[derive(Clone)]
pub(crate) struct Sequence<const DELTAS: bool> {
    replica: Replica,
    /// The number of insertions that this replica has made.
    inserted: usize,
    characters: Rga<char>,
}

impl<const DELTAS: bool> Subject for Sequence<DELTAS> {
    type Operation = Edit;
    type Delta = RgaDelta<char>;
    type View = BTreeSet<char>;

    const DELIVERY: Delivery = if DELTAS {
        Delivery::CausalOnce
    } else {
        Delivery::Never
    };

    fn new(replica: Replica) -> Self {
        Self {
            replica,
            inserted: 0,
            characters: Rga::new(replica.number()),
        }
    }

    fn alphabet() -> Vec<Edit> {
        characters::alphabet()
    }

    fn extra_operations() -> Vec<Edit> {
        characters::extra_operations()
    }

    fn edit(&mut self, edit: &Edit) -> Option<Self::Delta> {
        let before = self.characters.clone();

        match edit {
            Edit::Insert(position) => {
                let character = characters::character(self.replica, self.inserted);
                let position = position % (self.characters.len() + 1);
                self.characters
                    .insert_at(position, character)
                    .expect("within");
                self.inserted += 1;
                assert_eq!(
                    self.characters.get(position),
                    Some(&character),
                    "a character is where it was put"
                );
            }
            Edit::Remove(rank) => {
                let character = characters::nth_character(*rank, &self.view())?;
                let position = self
                    .characters
                    .iter()
                    .position(|other| *other == character)
                    .expect("there");
                self.characters.remove(position).expect("within");
            }
        }

        Some(self.characters.delta(&before))
    }

    fn receive(&mut self, delta: &Self::Delta) {
        self.characters.apply_delta(delta);
    }

    fn pull(&mut self, other: &Self) {
        self.characters.merge(&other.characters);
    }

    fn view(&self) -> BTreeSet<char> {
        self.characters.iter().copied().collect()
    }

    fn specification(past: Past<'_, Edit>) -> BTreeSet<char> {
        characters::specification(past)
    }

    fn same(&self, other: &Self) -> bool {
        self.characters.to_vec() == other.characters.to_vec()
    }

    fn delta_for(&self, other: &Self) -> Option<Self::Delta> {
        DELTAS.then(|| self.characters.delta(&other.characters))
    }

    fn describe(&self) -> String {
        format!("{:?}", self.characters.iter().collect::<String>())
    }
}
