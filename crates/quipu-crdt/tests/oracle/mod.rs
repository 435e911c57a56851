//! Compares a data type with its *twin*: its executable specification in Coq, in `proofs/Twin*.v`. Not all have one.
//!
//! Random executions change, join, send, encode, decode, lose and restore two states side by side: that of the Rust
//! type, and that of its twin, which `coq.rs` computes. After every step they must be equal **in full**: contexts and
//! live dots, slots, registers, and the values that a client sees. The same holds for each delta, and for deltas that
//! were joined on the way.

mod coq;
mod states;
mod text;
mod value;

use std::fmt::Debug;

use quipu_crdt::{CausalContext, Dot, NodeName, ReadContext, ReplicaId};
use quipu_laws::{Past, Replica, Settings, Subject, Weights, assert_checked};

use crate::kind::{Args, Command, Kind, expanded, id_of, recoded};
use value::{ToCoq, Value};

/// A type with a twin.
pub(crate) trait Twin: Kind {
    /// The prefix of the twin's definitions.
    const TWIN: &'static str;

    /// True if commands can be refused. The twin's definitions that can refuse return an option.
    const CAN_REFUSE: bool = false;

    /// Compares the whole state with that of the twin.
    fn check_matches_twin(&self, twin: &Value) -> Result<(), String>;

    /// The value that a client sees, in the representation that the twin's `..._value` returns.
    fn view_as_coq(&self) -> Value;
}

/// Compares a type with its twin in random executions. Those with large states are few and short, because the twin is
/// slow.
pub(crate) fn compare<T: Twin>() {
    let weights = Weights {
        group: 3,
        ..Weights::default()
    };
    let settings = Settings {
        executions: 20,
        steps: 30,
        weights,
        laws_on_states: false,
        ..Settings::default()
    };
    let name = format!("{}, beside its twin", T::TWIN);
    assert_checked::<WithTwin<T>>(&name, &settings.clone().or_from_environment());
    if T::unspecified_commands().iter().any(is_large) {
        let few = Settings {
            executions: 2,
            steps: 20,
            replicas: 2,
            ..settings
        };
        assert_checked::<WithTwin<T, true>>(&format!("{name}, large"), &few);
    }
}

fn is_large(command: &Command) -> bool {
    command.0[0] == "add-all"
}

/// A replica's state together with that of its twin. With `LARGE`, the commands include those that add many elements at
/// once.
#[derive(Clone)]
struct WithTwin<T, const LARGE: bool = false> {
    id: ReplicaId,
    state: T,
    twin: Value,
    /// Set if one of them refused an operation that the other one accepted.
    mismatch: Option<String>,
}

impl<T: Twin, const LARGE: bool> WithTwin<T, LARGE> {
    /// Calls the twin's definition with this suffix, such as `or_set_join` for `join`.
    fn call_twin(definition: &str, arguments: Vec<Value>) -> Value {
        coq::call(&format!("{}_{definition}", T::TWIN), arguments)
    }

    fn join_twin(&mut self, other: &Value) {
        self.twin = Self::call_twin("join", vec![self.twin.clone(), other.clone()]);
    }

    /// Makes the same change at the twin and returns its delta, or `None` if the twin refuses it.
    fn edit_twin(&mut self, command: Command) -> Option<Value> {
        let mut deltas = Self::call_twin("bottom", vec![]);
        for args in expanded(command) {
            let (definition, mut arguments) = twin_call(T::TWIN, self.id, args);
            arguments.push(self.twin.clone());
            let answer = Self::call_twin(definition, arguments);
            let delta = match answer.parts() {
                ("None", _) if T::CAN_REFUSE => return None,
                ("Some", [delta]) if T::CAN_REFUSE => delta.clone(),
                _ => answer,
            };
            self.join_twin(&delta);
            deltas = Self::call_twin("join", vec![deltas, delta]);
        }
        Some(deltas)
    }
}

impl<T: Twin, const LARGE: bool> Subject for WithTwin<T, LARGE> {
    type Operation = Command;
    type Delta = (T, Value);
    /// The value is compared with the twin: see [`Subject::check_oracle`].
    type View = ();

    fn new(replica: Replica) -> Self {
        Self {
            id: id_of(replica),
            state: T::default(),
            twin: Self::call_twin("bottom", vec![]),
            mismatch: None,
        }
    }

    fn alphabet() -> Vec<Command> {
        let (large, mut all): (Vec<_>, Vec<_>) = T::commands()
            .into_iter()
            .chain(T::unspecified_commands())
            .partition(is_large);
        if LARGE {
            all = [&large[..], &large, &all].concat();
        }
        let id = id_of(Replica {
            node: 0,
            incarnation: 1,
        });
        all.retain(|command| {
            expanded(*command).into_iter().all(|args| {
                coq::is_defined(&format!("{}_{}", T::TWIN, twin_call(T::TWIN, id, args).0))
            })
        });
        all
    }

    fn edit(&mut self, command: &Command) -> Option<Self::Delta> {
        let delta = self.state.perform_expanded(self.id, *command);
        let twin_delta = self.edit_twin(*command);
        if delta.is_some() != twin_delta.is_some() {
            self.mismatch = Some(format!(
                "{command:?} gives {delta:?}, by the twin {twin_delta:?}"
            ));
        }
        delta.zip(twin_delta)
    }

    fn receive(&mut self, (delta, twin_delta): &Self::Delta) {
        self.state.join(delta);
        self.join_twin(twin_delta);
    }

    fn pull(&mut self, other: &Self) {
        self.state.join(&other.state);
        self.join_twin(&other.twin);
    }

    fn view(&self) {}

    fn specification(_: Past<'_, Command>) {}

    fn check_oracle(&self) -> Result<(), String> {
        if let Some(mismatch) = &self.mismatch {
            return Err(mismatch.clone());
        }
        self.state.check_matches_twin(&self.twin)?;
        check_equal(
            "it shows",
            &self.state.view_as_coq(),
            &Self::call_twin("value", vec![self.twin.clone()]),
        )
    }

    fn same(&self, other: &Self) -> bool {
        self.state == other.state && self.twin == other.twin
    }

    fn recode(&self) -> Result<Self, String> {
        Ok(Self {
            state: recoded(&self.state)?,
            ..self.clone()
        })
    }

    fn recode_delta((delta, twin_delta): &Self::Delta) -> Result<Self::Delta, String> {
        Ok((recoded(delta)?, twin_delta.clone()))
    }

    /// The twin gets the whole state instead, which has the same effect as the difference.
    fn delta_for(&self, other: &Self) -> Option<Self::Delta> {
        Some((self.state.difference(&other.state), self.twin.clone()))
    }

    fn describe(&self) -> String {
        format!("{:?}", self.state)
    }
}

fn check_equal<T: PartialEq + Debug>(what: &str, ours: &T, by_the_twin: &T) -> Result<(), String> {
    if ours == by_the_twin {
        Ok(())
    } else {
        Err(format!("{what} {ours:?}, by the twin {by_the_twin:?}"))
    }
}

/// Translates a command to the suffix of the twin's definition and its arguments, without the final argument, the
/// state.
fn twin_call(twin: &str, replica: ReplicaId, args: Args) -> (&'static str, Vec<Value>) {
    let me = number(replica).value();
    let integer = |word: &str| word.parse::<i64>().expect("a number").value();

    match (twin, args) {
        ("bounded_counter", ["give", to, amount, _]) => {
            let to = number(to.parse().expect("a replica"));
            ("transfer", vec![me, to.value(), amount.value()])
        }
        ("sketch", ["hash", register, rank, _]) => ("add", vec![register.value(), rank.value()]),
        // The twin does not hash elements. It has no definition of this name, so `alphabet` drops the command.
        ("sketch", _) => ("element", vec![]),
        ("lww_register", ["set", value, "at", now]) => {
            ("set", vec![me, now.value(), value.value()])
        }
        ("text", ["insert", position, text, _]) => {
            let characters: Vec<u64> = text.chars().map(u64::from).collect();
            ("insert", vec![me, position.value(), characters.value()])
        }
        ("text", ["delete", from, to, _]) => {
            let [from, to] = [from, to].map(|word| word.parse::<u64>().expect("a number"));
            ("delete", vec![from.value(), (to - from).value()])
        }
        ("resettable_counter", ["add", step, ..]) => ("add", vec![me, integer(step)]),
        ("counter_map", ["add", key, step, _]) => ("add", vec![key.value(), me, integer(step)]),
        ("mv_register", ["write-over", read, value, _]) => (
            "write_over",
            vec![
                me,
                dots(read).map(coq_dot).collect::<Vec<_>>().value(),
                value.value(),
            ],
        ),
        ("register_map", ["write-over", key, read, value]) => {
            let read: Vec<_> = dots(read).map(coq_dot).collect();
            (
                "write_over",
                vec![key.value(), me, read.value(), value.value()],
            )
        }
        ("register_map", ["write", key, value, _]) => {
            ("write", vec![key.value(), me, value.value()])
        }
        ("set_map_map", ["add", outer, inner, element]) => (
            "add",
            vec![outer.value(), inner.value(), me, element.value()],
        ),
        ("set_map_map", ["take", outer, inner, ""]) => {
            ("remove_inner", vec![outer.value(), inner.value()])
        }
        ("set_map_map", ["take", outer, inner, element]) => (
            "discard",
            vec![outer.value(), inner.value(), element.value()],
        ),
        ("set_map_map", ["remove", outer, ..]) => ("remove_outer", vec![outer.value()]),
        ("g_set" | "or_set", [verb @ ("insert" | "remove"), element, ..]) => {
            (verb, vec![element.value()])
        }
        ("ew_flag", ["disable", ..]) => ("disable", vec![]),
        (_, [verb @ ("reset" | "clear"), "", ..]) => (verb, vec![]),
        ("counter_map" | "register_map", [verb, key, "", _]) => (verb, vec![key.value()]),
        (_, [verb, "", ..]) => (verb, vec![me]),
        (_, [verb, argument, ..]) => (verb, vec![me, argument.value()]),
    }
}

/// Parses a list of dots such as `0:2+1:1`, or `-` for none. Each is a node, in its first incarnation, and a counter.
pub(crate) fn dots(read: &str) -> impl Iterator<Item = Dot> {
    read.split('+').filter(|dot| *dot != "-").map(|dot| {
        let (node, counter) = dot.split_once(':').expect("a node and a number");
        Dot::new(
            ReplicaId::new(NodeName::new(&format!("n{node}")), 1),
            counter.parse().expect("above 0"),
        )
    })
}

/// The context of a client that has read these writes.
pub(crate) fn read_context(read: &str) -> ReadContext {
    dots(read).collect::<CausalContext>().into()
}

/// The number that stands for a replica in Coq. The mapping preserves the order of replicas.
fn number(replica: ReplicaId) -> u64 {
    let node: u64 = replica.node.as_str()[1..]
        .parse()
        .expect("a letter and a number");
    node << 4 | replica.incarnation
}

/// Converts a dot to the pair that stands for it in Coq.
fn coq_dot(dot: Dot) -> (u64, u64) {
    (number(dot.replica), dot.counter.get())
}
