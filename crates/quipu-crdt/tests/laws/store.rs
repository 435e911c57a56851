//! Dot stores: by themselves, in maps and in pairs.
//!
//! One specification covers all of them. A command is *in force* unless a later command that undoes it had seen it, and
//! the value is computed from the commands in force.

use std::collections::BTreeMap;
use std::fmt::Debug;

use quipu_crdt::wire::Encoded;
use quipu_crdt::{Causal, CausalContext, DotStore, Lattice, OrMap, ReplicaId, Writer};
use quipu_laws::Past;

use crate::kind::{Args, Command, Kind, in_force};

/// A dot store under test.
pub(crate) trait Store: DotStore + Encoded + Debug + 'static {
    /// The value that a client sees.
    type View: Default + PartialEq + Debug;

    /// See [`Kind::commands`].
    fn commands() -> Vec<Command>;

    /// See [`Kind::unspecified_commands`].
    fn unspecified_commands() -> Vec<Command> {
        Vec::new()
    }

    /// The unspecified commands of a map whose values are such stores.
    fn unspecified_map_commands() -> Vec<Command> {
        Vec::new()
    }

    /// Carries out a command and returns the delta's store, or `None` if it was refused.
    fn perform(&mut self, writer: &mut Writer<'_>, args: Args) -> Option<Self>;

    fn view(&self) -> Self::View;

    /// True if the later command undoes the earlier one, which it had seen.
    fn undoes(later: Args, earlier: Args) -> bool;

    /// The value that these commands in force should produce. `None` if the store should be empty, so that a map drops
    /// its key.
    fn expected_view(in_force: &[Args]) -> Option<Self::View>;
}

impl<S: Store> Kind for Causal<S> {
    type View = S::View;

    const ALWAYS_JOINS: bool = false;

    fn commands() -> Vec<Command> {
        S::commands()
    }

    fn unspecified_commands() -> Vec<Command> {
        S::unspecified_commands()
    }

    fn perform(&mut self, replica: ReplicaId, args: Args) -> Option<Self> {
        // A transaction would repair a wrong delta of the mutator. `transactions.rs` tests those.
        self.change_unchecked(replica, |store, writer| {
            store.perform(writer, args).ok_or(())
        })
        .ok()
    }

    fn view(&self) -> S::View {
        self.store().view()
    }

    fn specification(past: Past<'_, Command>) -> S::View {
        S::expected_view(&in_force(past, S::undoes)).unwrap_or_default()
    }

    /// Calls [`Store::view`] for the assertions in it.
    fn check_invariants(&self) -> Result<(), String> {
        self.view();
        Ok(())
    }

    fn own_laws(&self, other: &Self) -> Result<(), String> {
        check_dots_agree(self, other)
    }
}

/// Checks that all methods of the store of `state` agree on its dots. The context of `other` serves as their argument.
pub(crate) fn check_dots_agree<S: DotStore + Debug>(
    state: &Causal<S>,
    other: &Causal<S>,
) -> Result<(), String> {
    let store = state.store();
    let known = other.context();
    let mut dots = CausalContext::default();
    store.for_each_dot(&mut |dot| dots.insert(dot));
    let agree = store.dots() == dots
        && store.dots_within(known) == dots.intersection(known)
        && store.part_within(known) == store.unknown_to(&dots.difference(known))
        && dots.includes(&store.sample_dots())
        && store.unknown_to(known).dots() == dots.difference(known)
        && DotStore::is_empty(store) == dots.is_empty();
    if agree {
        Ok(())
    } else {
        Err(format!("the dots of {state:?} beside {known:?}"))
    }
}

/// Turns a command on a value into a command on a map: `add 1` becomes `add KEY 1`. The verb `remove` becomes `take`,
/// because a map's `remove` removes a key.
fn at_key(key: &'static str, Command([verb, one, other, _]): Command) -> Command {
    Command([
        if verb == "remove" { "take" } else { verb },
        key,
        one,
        other,
    ])
}

/// The inverse of [`at_key`]. Returns `None` for commands on the map itself.
fn value_command(args: Args) -> Option<Args> {
    match args {
        ["clear", "", ..] | ["remove", _, "", _] => None,
        ["take", _, one, other] => Some(["remove", one, other, ""]),
        [verb, _, one, other] => Some([verb, one, other, ""]),
    }
}

impl<S: Store> Store for OrMap<String, S> {
    type View = BTreeMap<String, S::View>;

    fn commands() -> Vec<Command> {
        let commands = S::commands();
        let (first, rest) = commands.split_first().unwrap();
        let mut commands = vec![
            at_key("1", *first),
            Command::new("remove 1"),
            at_key("2", *first),
        ];
        commands.extend(
            rest.iter()
                .flat_map(|one| [at_key("1", *one), at_key("2", *one)]),
        );
        commands.extend(Command::all("remove 2, clear"));
        commands
    }

    fn unspecified_commands() -> Vec<Command> {
        S::unspecified_map_commands()
    }

    fn perform(&mut self, writer: &mut Writer<'_>, args: Args) -> Option<Self> {
        let key = args[1];
        match value_command(args) {
            Some(change) => {
                let change = |value: &mut S, writer: &mut Writer<'_>| {
                    value.perform(writer, change).ok_or(())
                };
                self.update_unchecked(writer, key.to_owned(), change).ok()
            }
            None if key.is_empty() => Some(self.reset_all(writer)),
            None => Some(self.reset_key(writer, key)),
        }
    }

    fn view(&self) -> Self::View {
        assert!(self.keys().all(|key| self.contains_key(key)));
        assert!(
            self.iter().all(|(_, value)| !DotStore::is_empty(value)),
            "a key without a value"
        );
        self.iter()
            .map(|(key, value)| (key.clone(), value.view()))
            .collect()
    }

    fn undoes(later: Args, earlier: Args) -> bool {
        let (Some(old), same_key) = (value_command(earlier), later[1] == earlier[1]) else {
            return false;
        };
        value_command(later).map_or(same_key || later[1].is_empty(), |new| {
            same_key && S::undoes(new, old)
        })
    }

    fn expected_view(in_force: &[Args]) -> Option<Self::View> {
        let mut by_key: BTreeMap<&str, Vec<Args>> = BTreeMap::new();
        for args in in_force {
            if let Some(change) = value_command(*args) {
                by_key.entry(args[1]).or_default().push(change);
            }
        }
        let shown = by_key
            .into_iter()
            .filter_map(|(key, changes)| Some((key.to_owned(), S::expected_view(&changes)?)));
        Some(shown.collect::<Self::View>()).filter(|view| !view.is_empty())
    }
}

/// A pair changes one of its parts: `left ...` or `right ...`.
impl<A: Store, B: Store> Store for (A, B) {
    type View = (A::View, B::View);

    fn commands() -> Vec<Command> {
        let part = |side, commands: Vec<Command>| {
            commands
                .into_iter()
                .map(move |Command([verb, one, ..])| Command([side, verb, one, ""]))
        };
        part("left", A::commands())
            .chain(part("right", B::commands()))
            .collect()
    }

    fn perform(&mut self, writer: &mut Writer<'_>, [side, verb, one, other]: Args) -> Option<Self> {
        let args = [verb, one, other, ""];
        match side {
            "left" => Some((self.0.perform(writer, args)?, B::default())),
            _ => Some((A::default(), self.1.perform(writer, args)?)),
        }
    }

    fn view(&self) -> Self::View {
        (self.0.view(), self.1.view())
    }

    fn undoes(later: Args, earlier: Args) -> bool {
        let part = |[_, verb, one, other]: Args| [verb, one, other, ""];
        let new = part(later);
        let old = part(earlier);
        later[0] == earlier[0]
            && if later[0] == "left" {
                A::undoes(new, old)
            } else {
                B::undoes(new, old)
            }
    }

    fn expected_view(in_force: &[Args]) -> Option<Self::View> {
        let part = |side| -> Vec<Args> {
            let mine = in_force.iter().filter(|args| args[0] == side);
            mine.map(|[_, verb, one, other]| [*verb, *one, *other, ""])
                .collect()
        };
        match (
            A::expected_view(&part("left")),
            B::expected_view(&part("right")),
        ) {
            (None, None) => None,
            (a, b) => Some((a.unwrap_or_default(), b.unwrap_or_default())),
        }
    }
}
