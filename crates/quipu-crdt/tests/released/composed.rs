//! Types that the first release lacks: versions, composed states, and counts by key.

use quipu_crdt::{
    Causal, GCounter, Lattice, OrSet, PnCounterMap, ReplicaId, Text, Version, lattice,
};
use serde::{Deserialize, Serialize};

use super::samples::{Kind, Plain, Wired};
use super::subjects::{StableRng, Subject};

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
    fn mutate(&mut self, by: ReplicaId, rng: &mut StableRng) -> Self {
        match rng.below(3) {
            0 => Self {
                visits: self.visits.mutate(by, rng),
                ..Self::default()
            },
            1 => Self {
                shelf: self.shelf.mutate(by, rng),
                ..Self::default()
            },
            _ => Self {
                note: self.note.mutate(by, rng),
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
    fn mutate(&mut self, by: ReplicaId, rng: &mut StableRng) -> Self {
        match rng.below(2) {
            0 => (self.0.mutate(by, rng), B::default()),
            _ => (A::default(), self.1.mutate(by, rng)),
        }
    }

    fn show(&self) -> String {
        format!("{} and {}", self.0.show(), self.1.show())
    }
}

/// A state and an earlier version of it. The version is observed through the delta since that version.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct StateWithVersion {
    state: Causal<OrSet<String>>,
    version: Version,
}

impl Lattice for StateWithVersion {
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

impl Subject for StateWithVersion {
    fn mutate(&mut self, by: ReplicaId, rng: &mut StableRng) -> Self {
        if rng.below(3) == 0 {
            self.version = self.state.version();
        }
        Self {
            state: self.state.mutate(by, rng),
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

impl Subject for PnCounterMap<String> {
    fn mutate(&mut self, by: ReplicaId, rng: &mut StableRng) -> Self {
        let delta = match rng.below(4) {
            0 => self.remove(by, &rng.word()),
            _ => self.add(by, rng.word(), rng.step()),
        };
        delta.unwrap_or_default()
    }

    fn show(&self) -> String {
        format!("{:?}", self.iter().collect::<Vec<_>>())
    }
}

pub(crate) fn kinds() -> [Kind; 4] {
    [
        Kind::of::<PnCounterMap<String>, Wired>("PnCounterMap"),
        Kind::of::<Shop, Wired>("lattice!"),
        Kind::of::<(GCounter, Causal<OrSet<String>>), Wired>("a pair"),
        Kind::of::<StateWithVersion, Plain>("Version"),
    ]
}
