//! The unknown fields that an open struct of `lattice!` keeps, and their journal.

use alloc::boxed::Box;
use core::fmt;
use core::hash::{Hash, Hasher};

use super::{States, StructVersion};
use crate::lattice::changes_by_comparison;
use crate::{Lattice, Outline, Versioned};

static EMPTY: States = States::new();

/// The fields that only other releases of a program know. Most structs have none, and then allocate nothing.
#[derive(Default)]
pub struct UnknownStates(Option<Box<Fields>>);

#[derive(Default)]
struct Fields {
    states: States,
    /// All that was joined since the last [`Lattice::take_changes`]. Nothing else can change an unknown field.
    journal: Option<States>,
}

impl UnknownStates {
    fn states(&self) -> &States {
        self.0.as_ref().map_or(&EMPTY, |fields| &fields.states)
    }
}

impl Lattice for UnknownStates {
    fn join(&mut self, other: &Self) {
        let Some(other) = &other.0 else {
            return;
        };

        let fields = self.0.get_or_insert_default();
        fields.states.join(&other.states);
        if let Some(journal) = &mut fields.journal {
            journal.join(&other.states);
        }
    }

    fn includes(&self, other: &Self) -> bool {
        self.states().includes(other.states())
    }

    fn difference(&self, known: &Self) -> Self {
        self.states().difference(known.states()).into()
    }

    fn is_bottom(&self) -> bool {
        self.states().is_bottom()
    }

    fn tracks_replicas(&self) -> bool {
        self.states().tracks_replicas()
    }

    fn take_changes(&mut self, earlier: &Self) -> Option<Self> {
        let fields = self.0.as_mut();
        match fields.and_then(|fields| fields.journal.replace(States::new())) {
            Some(joined) => Some(joined.difference(earlier.states()).into()),
            None => changes_by_comparison(self, earlier),
        }
    }

    fn take_piece(&self, additions: &mut Self, budget: &mut usize) -> Self {
        let additions = &mut additions.0.get_or_insert_default().states;
        self.states().take_piece(additions, budget).into()
    }
}

impl Versioned for UnknownStates {
    type Version = StructVersion;

    fn version(&self) -> StructVersion {
        self.states().version()
    }

    fn since(&self, version: &StructVersion) -> Self {
        self.states().since(version).into()
    }

    fn outline(&self, version: &StructVersion) -> Outline<Self> {
        let outline = self.states().outline(version);
        Outline {
            additions: outline.additions.into(),
            removals: outline.removals.into(),
        }
    }

    fn has_gaps(&self) -> bool {
        self.states().has_gaps()
    }
}

impl From<States> for UnknownStates {
    fn from(states: States) -> Self {
        let journal = None;
        Self((!states.is_bottom()).then(|| Box::new(Fields { states, journal })))
    }
}

impl From<UnknownStates> for States {
    fn from(unknown: UnknownStates) -> Self {
        unknown.0.map(|fields| fields.states).unwrap_or_default()
    }
}

impl Clone for UnknownStates {
    /// Leaves out the journal, so that a struct which is overwritten by a clone is compared as a whole.
    fn clone(&self) -> Self {
        self.states().clone().into()
    }
}

impl PartialEq for UnknownStates {
    fn eq(&self, other: &Self) -> bool {
        self.states() == other.states()
    }
}

impl Eq for UnknownStates {}

impl Hash for UnknownStates {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.states().hash(state);
    }
}

impl fmt::Debug for UnknownStates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.states().fmt(f)
    }
}
