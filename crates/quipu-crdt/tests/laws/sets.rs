//! Sets: the elements after the known adds and removes.
//!
//! A command is *in force* unless a later command that undoes it had seen it.

use std::collections::BTreeSet;

use quipu_crdt::{Causal, GSet, OrMap, OrSet, ReplicaId, ResettableCounter, RwSet, Writer};
use quipu_laws::{Bounds, History, OperationId, Operations, Past};

use crate::kind::{Args, Command, Kind, KindReplica, check_partial_ord, unknown};
use crate::store::Store;

impl Kind for GSet<String> {
    type View = BTreeSet<String>;

    fn commands() -> Vec<Command> {
        Command::all("insert 1, insert 2, insert 3, insert 4")
    }

    fn perform(&mut self, _: ReplicaId, args: Args) -> Option<Self> {
        match args {
            ["insert", element, ..] => Some(self.add(element.to_owned())),
            _ => unknown(args),
        }
    }

    fn view(&self) -> BTreeSet<String> {
        assert!(
            ["1", "2", "9"]
                .iter()
                .all(|one| self.contains(*one) == self.iter().any(|other| other == one))
        );
        self.iter().cloned().collect()
    }

    fn specification(past: Past<'_, Command>) -> BTreeSet<String> {
        past.iter()
            .map(|(_, record)| record.operation.0[1].to_owned())
            .collect()
    }

    /// The delta of an element that was already known is empty.
    fn covered_operations(_: &History<Command>, id: OperationId, delta: &Self) -> Operations {
        if delta.is_empty() {
            Operations::NONE
        } else {
            Operations::one(id)
        }
    }

    fn own_laws(&self, other: &Self) -> Result<(), String> {
        check_partial_ord(self, other)
    }
}

/// The elements of the commands with this verb.
fn elements(in_force: &[Args], verb: &str) -> BTreeSet<String> {
    in_force
        .iter()
        .filter(|args| args[0] == verb)
        .map(|args| args[1].to_owned())
        .collect()
}

impl Store for OrSet<String> {
    type View = BTreeSet<String>;

    fn commands() -> Vec<Command> {
        Command::all("add 1, remove 1, add 2, remove 2, add 3, remove 3, clear")
    }

    /// Sets of more than 32 elements, for which the store of dots takes another representation.
    fn unspecified_commands() -> Vec<Command> {
        Command::all("add-all 10 33, add-all 50 33, remove 12, add 25, add 26, remove 21")
    }

    fn perform(&mut self, writer: &mut Writer<'_>, args: Args) -> Option<Self> {
        match args {
            ["add", element, ..] => self.add(writer, element.to_owned()).ok(),
            ["remove", element, ..] => Some(self.remove(writer, element)),
            ["clear", ..] => Some(self.clear(writer)),
            _ => unknown(args),
        }
    }

    fn view(&self) -> BTreeSet<String> {
        let elements: BTreeSet<String> = self.iter().cloned().collect();
        assert_eq!(elements.len(), self.len());
        assert!(
            ["1", "2", "12"]
                .iter()
                .all(|element| self.contains(*element) == elements.contains(*element))
        );
        elements
    }

    fn undoes(later: Args, earlier: Args) -> bool {
        later[0] == "clear" || later[1] == earlier[1]
    }

    /// An element is in the set if there is an add of it that no remove had seen. A remove leaves nothing behind.
    fn expected_view(in_force: &[Args]) -> Option<BTreeSet<String>> {
        Some(elements(in_force, "add")).filter(|elements| !elements.is_empty())
    }
}

impl Store for RwSet<String> {
    type View = BTreeSet<String>;

    fn commands() -> Vec<Command> {
        Command::all("add 1, remove 1, add 2, remove 2, add 3, remove 3")
    }

    fn unspecified_commands() -> Vec<Command> {
        Command::all("add-all 10 33, add-all 50 33, remove 12, add 25, add 26, remove 21")
    }

    fn perform(&mut self, writer: &mut Writer<'_>, args: Args) -> Option<Self> {
        match args {
            ["add", element, ..] => self.add(writer, element.to_owned()).ok(),
            ["remove", element, ..] => self.remove(writer, element.to_owned()).ok(),
            _ => unknown(args),
        }
    }

    fn view(&self) -> BTreeSet<String> {
        let elements: BTreeSet<String> = self.iter().cloned().collect();
        assert_eq!(elements.len(), self.len());
        assert!(
            ["1", "2", "12"]
                .iter()
                .all(|element| self.contains(*element) == elements.contains(*element))
        );
        assert!(self.removed().all(|element| !elements.contains(element)));
        elements
    }

    fn undoes(later: Args, earlier: Args) -> bool {
        later[1] == earlier[1]
    }

    /// An element is in the set if all commands in force on it are adds. A remove stays in the store as a tombstone.
    fn expected_view(in_force: &[Args]) -> Option<BTreeSet<String>> {
        let left = &elements(in_force, "add") - &elements(in_force, "remove");
        (!in_force.is_empty()).then_some(left)
    }
}

tests!(g_set: GSet<String>, script "g-set"; compare);
tests!(or_set: Causal<OrSet<String>>, script "or-set"; compare);
tests!(rw_set: Causal<RwSet<String>>, script "rw-set"; compare);
tests!(map_of_or_sets: Causal<OrMap<String, OrSet<String>>>, script "or-map");
tests!(map_of_rw_sets: Causal<OrMap<String, RwSet<String>>>);
tests!(map_of_maps: Causal<OrMap<String, OrMap<String, OrSet<String>>>>; compare);
tests!(map_of_pairs: Causal<OrMap<String, (OrSet<String>, ResettableCounter)>>);

/// `OrSet` exercises the core that all causal types share, so the long exhaustive search uses larger bounds for it.
#[test]
fn longer_executions_of_a_set_with_a_restart() {
    let bounds = Bounds {
        kinds: 2,
        restarts: 1,
        ..Bounds::new(4, 2)
    };
    crate::examine::search_within::<KindReplica<Causal<OrSet<String>>>>("OrSet", &[], &[bounds]);
}
