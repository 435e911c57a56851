//! The interface between the data types of this crate and their tests.
//!
//! Each type implements [`Kind`]: its commands, and their specification. [`KindReplica`] adapts it to `quipu-laws`.
//!
//! A *past* is the part of a history that one replica knows. An *oracle* is a reference implementation to compare with.

use std::cmp::Ordering;
use std::fmt::{self, Debug};
use std::str::FromStr;
use std::sync::LazyLock;

use quipu_crdt::wire::{self, Encoded};
use quipu_crdt::{Lattice, NodeName, ReplicaId, Versioned};
use quipu_laws::{History, OperationId, Operations, Past, Replica, Subject};

use crate::json::{from_json, to_json};

/// A verb and up to three arguments. Missing ones are empty.
pub(crate) type Args = [&'static str; 4];

/// A command in the language of the scripts in `vectors/`, such as `add milk`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Command(pub(crate) Args);

impl Command {
    pub(crate) fn new(text: &'static str) -> Self {
        let mut args = text.split(' ');
        let command = [(); 4].map(|()| args.next().unwrap_or_default());
        assert!(args.next().is_none(), "`{text}` has too many words");
        Self(command)
    }

    /// Parses a comma-separated list of commands.
    pub(crate) fn all(text: &'static str) -> Vec<Self> {
        text.split(", ")
            .filter(|one| !one.is_empty())
            .map(Self::new)
            .collect()
    }
}

impl Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.join(" ").trim_end())
    }
}

/// A data type, its commands, and the values that it should show.
pub(crate) trait Kind: Versioned + Encoded + Debug + 'static {
    /// The value that a client sees.
    type View: PartialEq + Debug;

    /// True if the laws of the join hold even if replicas share an id, so that two changes have the same dot.
    const ALWAYS_JOINS: bool = true;

    /// The commands of random executions. Simple ones come first. The exhaustive search tries the first three.
    fn commands() -> Vec<Command>;

    /// Commands that [`Kind::specification`] does not know. They are tried where only laws and oracles are checked.
    fn unspecified_commands() -> Vec<Command> {
        Vec::new()
    }

    /// Carries out a command and returns the delta. `None` if it was refused.
    fn perform(&mut self, replica: ReplicaId, args: Args) -> Option<Self>;

    fn view(&self) -> Self::View;

    /// The value that a client should see if it knows these commands. It is computed without dots, slots and joins.
    fn specification(past: Past<'_, Command>) -> Self::View;

    /// See [`Subject::covered_operations`].
    fn covered_operations(history: &History<Command>, id: OperationId, delta: &Self) -> Operations {
        let _ = (history, delta);
        Operations::one(id)
    }

    /// Checks the invariants of a single state.
    fn check_invariants(&self) -> Result<(), String> {
        Ok(())
    }

    /// Additional laws for any two states.
    fn own_laws(&self, other: &Self) -> Result<(), String> {
        let _ = other;
        Ok(())
    }

    /// Carries out the commands that [`expanded`] returns, and joins their deltas. `None` if any was refused.
    fn perform_expanded(&mut self, replica: ReplicaId, command: Command) -> Option<Self> {
        let deltas = expanded(command)
            .into_iter()
            .map(|args| self.perform(replica, args));
        deltas.reduce(|all, delta| Some(all?.joined(&delta?)))?
    }
}

/// Expands `add-all FIRST COUNT ARGUMENT` into one `add` for each of `COUNT` consecutive numbers. Returns any other
/// command unchanged.
pub(crate) fn expanded(Command(args): Command) -> Vec<Args> {
    static NUMBERS: LazyLock<Vec<String>> =
        LazyLock::new(|| (0..100).map(|number: u8| number.to_string()).collect());
    let ["add-all", first, count, argument] = args else {
        return vec![args];
    };
    let first = number::<usize>(first);
    NUMBERS[first..first + number::<usize>(count)]
        .iter()
        .map(|number| ["add", number.as_str(), argument, ""])
        .collect()
}

/// Parses an argument of a command, such as a number or a replica id. Panics if it is invalid.
pub(crate) fn number<T: FromStr>(word: &str) -> T {
    word.parse()
        .unwrap_or_else(|_| panic!("`{word}` is not a number that fits here"))
}

pub(crate) fn unknown(args: Args) -> ! {
    panic!("this type cannot do `{:?}`", Command(args))
}

/// A replica of a [`Kind`], as a [`Subject`]. Unless it is `SPECIFIED`, it also tries the unspecified commands, and its
/// view is not checked.
#[derive(Clone)]
pub(crate) struct KindReplica<T, const SPECIFIED: bool = true> {
    id: ReplicaId,
    state: T,
}

impl<T: Kind, const SPECIFIED: bool> Subject for KindReplica<T, SPECIFIED> {
    type Operation = Command;
    type Delta = T;
    type View = Option<T::View>;

    const ALWAYS_JOINS: bool = T::ALWAYS_JOINS;

    fn new(replica: Replica) -> Self {
        Self {
            id: id_of(replica),
            state: T::default(),
        }
    }

    fn alphabet() -> Vec<Command> {
        T::commands().into_iter().take(3).collect()
    }

    fn extra_operations() -> Vec<Command> {
        let more = if SPECIFIED {
            Vec::new()
        } else {
            T::unspecified_commands()
        };
        T::commands().into_iter().skip(3).chain(more).collect()
    }

    fn edit(&mut self, command: &Command) -> Option<T> {
        self.state.perform_expanded(self.id, *command)
    }

    fn receive(&mut self, delta: &T) {
        self.state.join(delta);
    }

    fn pull(&mut self, other: &Self) {
        self.state.join(&other.state);
    }

    fn view(&self) -> Self::View {
        SPECIFIED.then(|| self.state.view())
    }

    fn specification(past: Past<'_, Command>) -> Self::View {
        SPECIFIED.then(|| T::specification(past))
    }

    fn same(&self, other: &Self) -> bool {
        self.state == other.state
    }

    fn covered_operations(history: &History<Command>, id: OperationId, delta: &T) -> Operations {
        T::covered_operations(history, id, delta)
    }

    fn recode(&self) -> Result<Self, String> {
        Ok(Self {
            state: recoded(&self.state)?,
            ..*self
        })
    }

    fn recode_delta(delta: &T) -> Result<T, String> {
        let recoded = recoded(delta)?;
        if recoded == *delta {
            Ok(recoded)
        } else {
            Err(format!("{delta:?} comes back as {recoded:?}"))
        }
    }

    fn delta_for(&self, other: &Self) -> Option<T> {
        Some(self.state.difference(&other.state))
    }

    fn includes(&self, other: &Self) -> Option<bool> {
        Some(self.state.includes(&other.state))
    }

    fn check_oracle(&self) -> Result<(), String> {
        self.state.check_invariants()
    }

    fn own_laws(&self, other: &Self) -> Result<(), String> {
        let a = &self.state;
        let b = &other.state;
        let order = a.compare(b);
        if order.is_some_and(Ordering::is_eq) != (a == b) {
            return Err(format!("{a:?} compared with {b:?} is {order:?}"));
        }
        if a.is_bottom() != (*a == T::default()) {
            return Err(format!("is {a:?} bottom: {}", a.is_bottom()));
        }
        check_sync_by_version(a, b)?;
        a.own_laws(b)
    }

    fn describe(&self) -> String {
        format!("{:?}", self.state)
    }
}

/// Checks that the delta since a peer's version contains all that the peer lacks, and nothing that `state` lacks.
fn check_sync_by_version<T: Versioned + Debug>(state: &T, peer: &T) -> Result<(), String> {
    let missing = state.since(&peer.version());
    let enough = peer.clone().joined(&missing) == peer.clone().joined(state);
    if enough && state.includes(&missing) && state.since(&state.version()).is_bottom() {
        Ok(())
    } else {
        Err(format!(
            "by versions, {peer:?} receives {missing:?} from {state:?}"
        ))
    }
}

/// The id that a replica of the executions has in this crate.
pub(crate) fn id_of(replica: Replica) -> ReplicaId {
    let name = NodeName::new(["n0", "n1", "n2", "n3"][usize::from(replica.node)]);
    ReplicaId::new(name, replica.incarnation.into())
}

/// The commands that are in force: those that no later command that undoes them had seen.
///
/// That rule applies to a causally closed past. In a past with gaps, a command undoes only those that were in force
/// where it was made: see [`Past::standing`].
pub(crate) fn in_force(past: Past<'_, Command>, undoes: fn(Args, Args) -> bool) -> Vec<Args> {
    let standing = if past.is_causal() {
        let seen = |id, earlier: Args| past.seen_by(id, |later| undoes(later.0, earlier));
        past.iter()
            .filter(|(id, record)| !seen(*id, record.operation.0))
            .map(|(id, _)| id)
            .collect()
    } else {
        past.standing(|later, earlier| undoes(later.0, earlier.0))
    };
    standing
        .iter()
        .map(|id| past.record(id).operation.0)
        .collect()
}

/// Checks that the [`PartialOrd`] of a type agrees with [`Lattice::compare`].
pub(crate) fn check_partial_ord<T: Lattice + PartialOrd + Debug>(
    a: &T,
    b: &T,
) -> Result<(), String> {
    let agree =
        a.partial_cmp(b) == a.compare(b) && a.compare(b).map(Ordering::reverse) == b.compare(a);
    if agree {
        Ok(())
    } else {
        Err(format!("the orders of {a:?} and {b:?} differ"))
    }
}

/// Round-trips a state through JSON and through bytes. Checks that both results are equal and that the bytes are
/// canonical, and returns the decoded state.
pub(crate) fn recoded<T: Lattice + Encoded + Debug>(state: &T) -> Result<T, String> {
    let text = to_json(state);
    let from_text: T = from_json(text.as_bytes()).map_err(|error| format!("{text}: {error}"))?;
    let bytes = wire::encode(state);
    let from_bytes: T = wire::decode(&bytes).map_err(|error| format!("{bytes:?}: {error}"))?;
    if from_text != from_bytes {
        return Err(format!(
            "{from_text:?} from JSON, {from_bytes:?} from bytes"
        ));
    }
    let again = wire::encode(&from_text);
    if again == bytes {
        Ok(from_bytes)
    } else {
        Err(format!("{bytes:?}, and decoded, {again:?}"))
    }
}
