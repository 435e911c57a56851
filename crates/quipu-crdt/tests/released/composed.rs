//! Types that came with a41cb8c: versions, and states made of several states.

use quipu_crdt::{Causal, GCounter, Lattice, OrSet, ReplicaId, Text, Version, lattice};
use serde::{Deserialize, Serialize};

use super::samples::{Kind, Plain, Wired};
use super::subjects::{Dice, Subject};

lattice! {
    /// A struct of states.
    #[derive(Debug, Serialize, Deserialize)]
    pub(crate) struct Shop {
        pub(crate) visits: GCounter,
        pub(crate) shelf: Causal<OrSet<String>>,
        pub(crate) note: Text,
    }
}

impl Subject for Shop {
    fn vary(&mut self, by: ReplicaId, dice: &mut Dice) -> Self {
        match dice.below(3) {
            0 => Self {
                visits: self.visits.vary(by, dice),
                ..Self::default()
            },
            1 => Self {
                shelf: self.shelf.vary(by, dice),
                ..Self::default()
            },
            _ => Self {
                note: self.note.vary(by, dice),
                ..Self::default()
            },
        }
    }

    fn show(&self) -> String {
        format!(
            "{} {} {}",
            self.visits.show(),
            self.shelf.show(),
            self.note.show()
        )
    }
}

impl<A: Subject, B: Subject> Subject for (A, B) {
    fn vary(&mut self, by: ReplicaId, dice: &mut Dice) -> Self {
        match dice.below(2) {
            0 => (self.0.vary(by, dice), B::default()),
            _ => (A::default(), self.1.vary(by, dice)),
        }
    }

    fn show(&self) -> String {
        format!("{} and {}", self.0.show(), self.1.show())
    }
}

/// A state and a version of it. The version shows in what a peer would receive.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Known {
    state: Causal<OrSet<String>>,
    version: Version,
}

impl Lattice for Known {
    fn join(&mut self, other: &Self) {
        self.state.join(&other.state);
    }

    fn includes(&self, other: &Self) -> bool {
        self.state.includes(&other.state)
    }

    fn difference(&self, known: &Self) -> Self {
        Self {
            state: self.state.difference(&known.state),
            version: self.version.clone(),
        }
    }

    fn is_bottom(&self) -> bool {
        self.state.is_bottom()
    }
}

impl Subject for Known {
    fn vary(&mut self, by: ReplicaId, dice: &mut Dice) -> Self {
        if dice.below(3) == 0 {
            self.version = self.state.version();
        }
        Self {
            state: self.state.vary(by, dice),
            version: Version::default(),
        }
    }

    fn show(&self) -> String {
        format!(
            "{} of {}",
            self.state.since(&self.version).show(),
            self.state.show()
        )
    }
}

pub(crate) fn kinds() -> [Kind; 3] {
    [
        Kind::of::<Shop, Wired>("lattice!"),
        Kind::of::<(GCounter, Causal<OrSet<String>>), Wired>("a pair"),
        Kind::of::<Known, Plain>("Version"),
    ]
}
