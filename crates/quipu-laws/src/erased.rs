//! Type-erased states, deltas and operations.
//!
//! The rest of this crate uses a type under test only through trait objects. It is therefore compiled once, and not for
//! each type. Values are shared and immutable: a step creates a new state.

use std::any::Any;
use std::fmt::{self, Debug};
use std::rc::Rc;

use crate::law::{Broken, Law, ensure};
use crate::{Delivery, History, OperationId, Operations, Past, Random, Record, Replica, Subject};

/// An operation of the type under test.
#[derive(Clone)]
pub(crate) struct Operation(Rc<dyn AnyOperation>);

trait AnyOperation: Any + Debug {}

impl<O: Any + Debug> AnyOperation for O {}

impl Operation {
    fn new<O: Any + Debug>(operation: O) -> Self {
        Self(Rc::new(operation))
    }

    fn downcast<O: Any>(&self) -> &O {
        let any: &dyn Any = &*self.0;
        any.downcast_ref()
            .expect("an operation of the type under test")
    }
}

impl Debug for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A delta of the type under test.
pub(crate) type Delta = Rc<dyn Any>;

/// A state of the type under test.
pub(crate) type State = Rc<dyn AnyState>;

/// Creates an empty replica, like [`Subject::new`].
pub(crate) type NewState = fn(Replica) -> State;

/// Creates an empty replica of the type `S`.
pub(crate) fn new_state<S: Subject>(replica: Replica) -> State {
    Rc::new(S::new(replica))
}

/// The associated constants of a [`Subject`].
#[derive(Clone, Copy)]
pub(crate) struct Rules {
    /// See [`Subject::DELIVERY`].
    pub(crate) delivery: Delivery,
    /// See [`Subject::PULLS`].
    pub(crate) pulls: bool,
    /// See [`Subject::ALWAYS_JOINS`].
    pub(crate) always_joins: bool,
}

/// The methods of [`Subject`], for a state of unknown type. Methods that correspond to an associated function, such as
/// `alphabet`, ignore the value of `self`.
pub(crate) trait AnyState: Any {
    fn rules(&self) -> Rules;

    fn alphabet(&self) -> Vec<Operation>;

    fn draw(&self, random: &mut Random) -> Operation;

    /// Applies an operation to a copy of this state. Returns the copy, and the delta if there is one.
    fn edited(&self, operation: &Operation) -> (State, Option<Delta>);

    /// Returns a copy of this state that has joined `states` and then received `deltas`, each in order.
    fn joined_with(&self, states: &[&State], deltas: &[&Delta]) -> State;

    /// Checks the state against the [oracle](Subject::check_oracle), and the visible value against the specification.
    fn check_against(&self, past: Past<'_, Operation>) -> Result<(), Broken>;

    fn check_oracle(&self) -> Result<(), String>;

    fn same(&self, other: &State) -> bool;

    fn covered_operations(
        &self,
        history: &History<Operation>,
        id: OperationId,
        delta: &Delta,
    ) -> Operations;

    fn recoded(&self) -> Result<State, String>;

    fn recoded_delta(&self, delta: &Delta) -> Result<Delta, String>;

    fn delta_for(&self, other: &State) -> Option<Delta>;

    fn includes(&self, other: &State) -> Option<bool>;

    fn own_laws(&self, other: &State) -> Result<(), String>;

    fn describe(&self) -> String;
}

impl<S: Subject> AnyState for S {
    fn rules(&self) -> Rules {
        Rules {
            delivery: S::DELIVERY,
            pulls: S::PULLS,
            always_joins: S::ALWAYS_JOINS,
        }
    }

    fn alphabet(&self) -> Vec<Operation> {
        <S as Subject>::alphabet()
            .into_iter()
            .map(Operation::new)
            .collect()
    }

    fn draw(&self, random: &mut Random) -> Operation {
        Operation::new(<S as Subject>::draw(random))
    }

    fn edited(&self, operation: &Operation) -> (State, Option<Delta>) {
        let mut after = self.clone();
        let delta = after.edit(operation.downcast());
        (Rc::new(after), delta.map(|delta| Rc::new(delta) as Delta))
    }

    fn joined_with(&self, states: &[&State], deltas: &[&Delta]) -> State {
        let mut after = self.clone();
        for state in states {
            after.pull(downcast_state(state));
        }
        for delta in deltas {
            after.receive(downcast_delta::<S>(delta));
        }
        Rc::new(after)
    }

    fn check_against(&self, past: Past<'_, Operation>) -> Result<(), Broken> {
        Subject::check_oracle(self).map_err(|detail| Broken {
            law: Law::Oracle,
            detail,
        })?;

        let history = downcast_history::<S>(past.history());
        let view = self.view();
        let expected = S::specification(history.past(past.operations()));
        ensure(Law::Specification, view == expected, || {
            let state = Subject::describe(self);
            format!("it shows {view:?}, its history says {expected:?}; its state is {state}")
        })
    }

    fn check_oracle(&self) -> Result<(), String> {
        Subject::check_oracle(self)
    }

    fn same(&self, other: &State) -> bool {
        Subject::same(self, downcast_state(other))
    }

    fn covered_operations(
        &self,
        history: &History<Operation>,
        id: OperationId,
        delta: &Delta,
    ) -> Operations {
        <S as Subject>::covered_operations(
            &downcast_history::<S>(history),
            id,
            downcast_delta::<S>(delta),
        )
    }

    fn recoded(&self) -> Result<State, String> {
        Ok(Rc::new(self.recode()?))
    }

    fn recoded_delta(&self, delta: &Delta) -> Result<Delta, String> {
        Ok(Rc::new(S::recode_delta(downcast_delta::<S>(delta))?))
    }

    fn delta_for(&self, other: &State) -> Option<Delta> {
        Subject::delta_for(self, downcast_state(other)).map(|delta| Rc::new(delta) as Delta)
    }

    fn includes(&self, other: &State) -> Option<bool> {
        Subject::includes(self, downcast_state(other))
    }

    fn own_laws(&self, other: &State) -> Result<(), String> {
        Subject::own_laws(self, downcast_state(other))
    }

    fn describe(&self) -> String {
        Subject::describe(self)
    }
}

fn downcast_state<S: Subject>(state: &State) -> &S {
    let any: &dyn Any = &**state;
    any.downcast_ref().expect("a state of the type under test")
}

fn downcast_delta<S: Subject>(delta: &Delta) -> &S::Delta {
    delta
        .downcast_ref()
        .expect("a delta of the type under test")
}

/// Copies a history with its operations downcast to those of `S`, for the methods of [`Subject`].
fn downcast_history<S: Subject>(history: &History<Operation>) -> History<S::Operation> {
    let mut typed = History::new();
    for (_, record) in history.iter() {
        let operation = record.operation.downcast::<S::Operation>().clone();
        typed.push(Record::new(
            record.replica,
            operation,
            record.seen,
            record.has_delta(),
        ));
    }
    typed
}
