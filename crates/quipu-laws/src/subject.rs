//! The interface of a type under test.

use std::fmt::{self, Debug};

use crate::{History, OperationId, Operations, Past, Random};

/// A replica: a node and its incarnation. A node that has lost anything restarts with the next incarnation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Replica {
    /// The node, from 0.
    pub node: u8,
    /// The incarnation of the node, from 1.
    pub incarnation: u8,
}

impl Replica {
    /// A number above 0 that no other replica has, for types that name replicas by numbers.
    pub fn number(self) -> u64 {
        u64::from(self.incarnation) << 8 | u64::from(self.node)
    }

    /// The first incarnation of a node.
    pub(crate) fn first(node: u8) -> Self {
        Self {
            node,
            incarnation: 1,
        }
    }

    /// The id that the type under test gets after a restart as the incarnation `self`. That is `self`, unless nodes
    /// keep their ids. It is then the node's first incarnation.
    pub(crate) fn id_after_restart(self, keeps_id: bool) -> Self {
        if keeps_id {
            Self::first(self.node)
        } else {
            self
        }
    }

    /// The next incarnation of this node, or `None` after the 255th.
    pub(crate) fn next_incarnation(self) -> Option<Self> {
        Some(Self {
            incarnation: self.incarnation.checked_add(1)?,
            ..self
        })
    }
}

impl fmt::Display for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.incarnation {
            1 => write!(f, "r{}", self.node),
            later => write!(f, "r{}@{later}", self.node),
        }
    }
}

impl Debug for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The delivery guarantee that the deltas of a type require.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// In any order, any number of times, or never.
    Any,
    /// Only after everything that their operation had seen, any number of times.
    Causal,
    /// Only after everything that their operation had seen, and at most once.
    CausalOnce,
    /// Never: only whole states are exchanged, and the delta of an operation only shows that it had an effect.
    Never,
}

/// A replica of the type under test: its state and its identity.
///
/// The required methods define the type's behaviour and its specification. The others have defaults that check less.
pub trait Subject: Clone + 'static {
    /// The operations of a client.
    type Operation: Clone + Debug + 'static;
    /// The result of an operation, for other replicas.
    type Delta: Clone + 'static;
    /// The value that a client sees.
    type View: PartialEq + Debug;

    /// The delivery guarantee that deltas require. Executions provide this guarantee, and do not test whether the type
    /// needs it. Anything stricter than [`Delivery::Any`] is a weakness of the type.
    const DELIVERY: Delivery = Delivery::Any;

    /// False if whole states cannot be joined, so that [`Subject::pull`] must not be called.
    const PULLS: bool = true;

    /// True if joins obey all laws even when replicas share ids, so that two changes may have the same dot. If false,
    /// executions with shared ids do not check the laws of the join.
    const ALWAYS_JOINS: bool = false;

    /// Creates an empty replica.
    fn new(replica: Replica) -> Self;

    /// The few operations that an exhaustive search tries, such as one element and two values. Simple ones
    /// come first, because a failing execution is simplified towards them.
    fn alphabet() -> Vec<Self::Operation>;

    /// Carries out an operation and returns its delta. `None` means that the operation was refused or had no effect;
    /// the state must then be unchanged.
    fn edit(&mut self, operation: &Self::Operation) -> Option<Self::Delta>;

    /// Joins a delta.
    fn receive(&mut self, delta: &Self::Delta);

    /// Joins the whole state of another replica.
    fn pull(&mut self, other: &Self);

    /// The value that a client sees now.
    fn view(&self) -> Self::View;

    /// The value that a client should see if the replica knows these operations.
    fn specification(past: Past<'_, Self::Operation>) -> Self::View;

    /// True if the states are fully equal, regardless of their owners. By default, only the visible values are
    /// compared.
    fn same(&self, other: &Self) -> bool {
        self.view() == other.view()
    }

    /// Additional operations that random executions try.
    fn extra_operations() -> Vec<Self::Operation> {
        Vec::new()
    }

    /// Draws an operation for a random execution, from the alphabet and the extra operations.
    fn draw(random: &mut Random) -> Self::Operation {
        let mut all = Self::alphabet();
        all.extend(Self::extra_operations());
        let choice = random.below(all.len());
        all.swap_remove(choice)
    }

    /// The operations that a replica learns from this delta of operation `id`; by default only `id`. For example, a
    /// counter's delta holds the whole slot of its replica, so it covers [`History::by_same_replica_up_to`].
    fn covered_operations(
        history: &History<Self::Operation>,
        id: OperationId,
        delta: &Self::Delta,
    ) -> Operations {
        let _ = (history, delta);
        Operations::one(id)
    }

    /// Encodes and decodes the state, in each encoding that the type has, and returns the decoded copy. The default
    /// only clones.
    fn recode(&self) -> Result<Self, String> {
        Ok(self.clone())
    }

    /// Encodes and decodes a delta.
    fn recode_delta(delta: &Self::Delta) -> Result<Self::Delta, String> {
        Ok(delta.clone())
    }

    /// The changes of this replica that `other` lacks, as a delta. `None` if the type cannot compute them.
    fn delta_for(&self, other: &Self) -> Option<Self::Delta> {
        let _ = other;
        None
    }

    /// Returns whether this replica knows everything that `other` knows, or `None` if the type cannot tell.
    fn includes(&self, other: &Self) -> Option<bool> {
        let _ = other;
        None
    }

    /// Checks laws that are specific to this type, on pairs of reached states. An error describes the violation.
    /// Executions in which replicas share ids do not call it.
    fn own_laws(&self, other: &Self) -> Result<(), String> {
        let _ = other;
        Ok(())
    }

    /// Checks the full state against an oracle: a reference implementation whose state the subject carries, changes,
    /// joins and sends together with its own. Called for every state reached, even if replicas share ids.
    fn check_oracle(&self) -> Result<(), String> {
        Ok(())
    }

    /// A description of the state, for the report of a failure.
    fn describe(&self) -> String {
        format!("{:?}", self.view())
    }
}
