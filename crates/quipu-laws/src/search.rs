//! Exhaustive search: all executions up to a bound.
//!
//! A replica's state, or *local* state, is identified by the replica and its *knowledge*: the operations that it knows.
//! An operation is identified by the local state in which it was made and its entry in the alphabet. States with the
//! same identity must be equal; this law is checked on every new path to an identity. Each join, operation and delivery
//! between two identities therefore runs only once. The search is breadth-first in the number of deliveries.
//!
//! The *alphabet* is the list of operations to try, from [`Subject::alphabet`]. To *pull* is to join the whole state of
//! another replica. A pull counts as a delivery.
//!
//! Every pair of replicas that can exist at the same time is checked against the laws of two states. Every global
//! state is joined in all orders, and each result is checked against the specification. These checks and all pulls are
//! skipped if `Subject::PULLS` is false.
//!
//! The search does not use symmetry reduction: replica ids are ordered, and a type may break ties by that order.

use std::collections::{BTreeMap, BTreeSet};

use crate::check::explain;
use crate::erased::{Delta, NewState, Operation, State, new_state};
use crate::law::{Broken, Law};
use crate::laws::{self, Reached, received};
use crate::step::Step;
use crate::{
    Bounds, Census, Delivery, Failure, History, Operations, Record, Replica, Settings, Subject,
};

/// Runs all executions within the bounds, and checks each against the laws.
///
/// Unlike [`check`](crate::check()), the search does not catch a panic of the type.
///
/// # Errors
/// The first [`Failure`], shrunk.
pub fn exhaust<S: Subject>(bounds: Bounds) -> Result<Census, Failure> {
    exhaust_type(new_state::<S>, bounds)
}

/// The body of [`exhaust`], which is compiled once for all types.
fn exhaust_type(new_state: NewState, bounds: Bounds) -> Result<Census, Failure> {
    let mut search = Search::new(new_state, bounds);
    search
        .run()
        .map_err(|(path, broken)| search.failure(&path, broken))?;
    Ok(Census {
        bounds,
        alphabet: search.alphabet.len(),
        states: search.visits.len() as u64,
        transitions: search.transitions,
        replica_states: search.locals.len() as u64,
    })
}

/// The index of a local state in [`Search::locals`].
type LocalId = u32;
/// The index of an operation in [`Search::operations`]. An operation has a larger index than every operation that it
/// had seen.
type OperationIndex = u32;
/// A set of operations, as a sorted list.
type Knowledge = Vec<OperationIndex>;

/// A replica in one of its states.
struct Local {
    replica: Replica,
    knowledge: Knowledge,
    state: State,
}

/// An operation made in one state of one replica.
struct RecordedOperation {
    /// The local state in which the operation was made.
    author: LocalId,
    /// The local state after the operation.
    after: LocalId,
    /// The operation's index in the alphabet.
    choice: usize,
    delta: Option<Delta>,
    /// The operations that a receiver of the delta then knows.
    covered: Knowledge,
}

const MAX_REPLICAS: usize = 3;

/// A global state: the index of the set of operations made so far, and the state of each replica.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Global {
    operation_set: u32,
    locals: [LocalId; MAX_REPLICAS],
}

/// A transition between two global states.
#[derive(Clone, Copy)]
enum Action {
    Edit {
        node: usize,
        operation_index: OperationIndex,
    },
    Pull {
        node: usize,
        from: usize,
    },
    Deliver {
        node: usize,
        operation_index: OperationIndex,
    },
    Restart {
        node: usize,
    },
}

/// A global state, with the last step of the first path that reached it.
#[derive(Clone, Copy)]
struct Visit {
    global: Global,
    /// Its predecessor's index in [`Search::visits`], and the step from there.
    from: Option<(u32, Action)>,
}

/// The state of an exhaustive search.
struct Search {
    new_state: NewState,
    bounds: Bounds,
    alphabet: Vec<Operation>,
    bottom: State,
    locals: Vec<Local>,
    local_ids: BTreeMap<(Knowledge, Replica), LocalId>,
    operations: Vec<RecordedOperation>,
    /// The sets of operations that global states refer to by index.
    operation_sets: Vec<Knowledge>,
    operation_set_ids: BTreeMap<Knowledge, u32>,
    /// Results of earlier joins, operations and deliveries.
    joins: BTreeMap<(LocalId, LocalId), LocalId>,
    edits: BTreeMap<(LocalId, usize), OperationIndex>,
    deliveries: BTreeMap<(LocalId, OperationIndex), LocalId>,
    /// Triples of states that were joined in all orders.
    triples: BTreeSet<[LocalId; MAX_REPLICAS]>,
    /// The global states in the order of their first visit.
    visits: Vec<Visit>,
    seen: BTreeSet<Global>,
    transitions: u64,
}

/// The broken law, and the path to it.
type Stop = (Vec<Action>, Broken);

impl Search {
    fn new(new_state: NewState, bounds: Bounds) -> Self {
        let bottom = new_state(Replica::first(bounds.replicas));
        let mut operation_set_ids = BTreeMap::new();
        operation_set_ids.insert(Vec::new(), 0);
        Self {
            new_state,
            bounds,
            alphabet: bottom.alphabet().into_iter().take(bounds.kinds).collect(),
            bottom,
            locals: Vec::new(),
            local_ids: BTreeMap::new(),
            operations: Vec::new(),
            operation_sets: vec![Vec::new()],
            operation_set_ids,
            joins: BTreeMap::new(),
            edits: BTreeMap::new(),
            deliveries: BTreeMap::new(),
            triples: BTreeSet::new(),
            visits: Vec::new(),
            seen: BTreeSet::new(),
            transitions: 0,
        }
    }

    /// Visits all global states, level by level. A level holds those that need the same number of deliveries.
    fn run(&mut self) -> Result<(), Stop> {
        let mut first = Global {
            operation_set: 0,
            locals: [0; MAX_REPLICAS],
        };
        for node in 0..self.bounds.replicas {
            let replica = Replica::first(node);
            let local = self.intern_local(replica, Vec::new(), (self.new_state)(replica));
            first.locals[usize::from(node)] = local.map_err(|broken| (Vec::new(), broken))?;
        }

        let mut level = vec![Visit {
            global: first,
            from: None,
        }];
        for deliveries in 0..=self.bounds.deliveries {
            let mut next = Vec::new();
            while let Some(visit) = level.pop() {
                if !self.seen.insert(visit.global) {
                    continue;
                }

                let index =
                    u32::try_from(self.visits.len()).expect("fewer states than fit into memory");
                self.visits.push(visit);
                self.check_joins(visit.global)
                    .map_err(|broken| (self.path(index), broken))?;
                self.enqueue_edits_and_restarts(index, &mut level)?;
                if deliveries < self.bounds.deliveries {
                    self.enqueue_deliveries(index, &mut next)?;
                }
            }
            level = next;
        }
        Ok(())
    }

    /// Joins the replicas of a global state in all orders and groupings, unless this was done before or the type
    /// cannot join whole states. [`Self::join`] checks each result.
    fn check_joins(&mut self, global: Global) -> Result<(), Broken> {
        if !self.bottom.rules().pulls || !self.triples.insert(global.locals) {
            return Ok(());
        }
        let count = usize::from(self.bounds.replicas);
        for first in 0..count {
            for step in 1..count {
                let order: Vec<usize> = (0..count)
                    .map(|index| (first + index * step) % count)
                    .collect();
                let mut all = global.locals[order[0]];
                for node in &order[1..] {
                    all = self.join(all, global.locals[*node])?;
                }

                // The same replicas in another grouping. `join` compares results that know the same operations.
                let pair = self.join(global.locals[order[1]], global.locals[order[count - 1]])?;
                self.join(global.locals[order[0]], pair)?;
            }
        }
        Ok(())
    }

    /// Adds the successors of a state by an operation or a restart to the current level.
    fn enqueue_edits_and_restarts(
        &mut self,
        index: u32,
        level: &mut Vec<Visit>,
    ) -> Result<(), Stop> {
        let global = self.visits[index as usize].global;
        for node in 0..usize::from(self.bounds.replicas) {
            let local = global.locals[node];
            if self.operation_sets[global.operation_set as usize].len()
                < usize::from(self.bounds.operations)
            {
                for choice in 0..self.alphabet.len() {
                    let operation_index = self.edit(local, choice).map_err(|broken| {
                        let operation_index =
                            OperationIndex::try_from(self.operations.len() - 1).expect("few");
                        (
                            self.path_with(
                                index,
                                Action::Edit {
                                    node,
                                    operation_index,
                                },
                            ),
                            broken,
                        )
                    })?;
                    let mut next = global;
                    next.locals[node] = self.operations[operation_index as usize].after;
                    next.operation_set =
                        self.extend_operation_set(global.operation_set, operation_index);
                    self.enqueue(
                        index,
                        Action::Edit {
                            node,
                            operation_index,
                        },
                        next,
                        level,
                    );
                }
            }

            let restarts: u32 = global.locals[..usize::from(self.bounds.replicas)]
                .iter()
                .map(|local| u32::from(self.locals[*local as usize].replica.incarnation) - 1)
                .sum();
            if restarts < u32::from(self.bounds.restarts) {
                let replica = self.locals[local as usize]
                    .replica
                    .next_incarnation()
                    .expect("few restarts");
                let fresh = (self.new_state)(replica);
                let fresh = self
                    .intern_local(replica, Vec::new(), fresh)
                    .map_err(|broken| (self.path_with(index, Action::Restart { node }), broken))?;
                let mut next = global;
                next.locals[node] = fresh;
                self.enqueue(index, Action::Restart { node }, next, level);
            }
        }
        Ok(())
    }

    /// Adds the successors of a state by a pull or a delivery to the next level.
    fn enqueue_deliveries(&mut self, index: u32, next_level: &mut Vec<Visit>) -> Result<(), Stop> {
        let global = self.visits[index as usize].global;
        for node in 0..usize::from(self.bounds.replicas) {
            let local = global.locals[node];
            let mut successors: Vec<(Action, Result<LocalId, Broken>)> = Vec::new();
            if self.bottom.rules().pulls {
                for from in (0..usize::from(self.bounds.replicas)).filter(|from| *from != node) {
                    successors.push((
                        Action::Pull { node, from },
                        self.join(local, global.locals[from]),
                    ));
                }
            }
            for operation_index in self.operation_sets[global.operation_set as usize].clone() {
                if self.may_receive(local, operation_index) {
                    successors.push((
                        Action::Deliver {
                            node,
                            operation_index,
                        },
                        self.receive(local, operation_index),
                    ));
                }
            }

            for (action, after) in successors {
                let after = after.map_err(|broken| (self.path_with(index, action), broken))?;
                let mut next = global;
                next.locals[node] = after;
                if after != local {
                    self.enqueue(index, action, next, next_level);
                }
            }
        }
        Ok(())
    }

    /// Counts a transition, and queues its target unless that was visited.
    fn enqueue(&mut self, index: u32, action: Action, global: Global, level: &mut Vec<Visit>) {
        self.transitions += 1;
        if !self.seen.contains(&global) {
            level.push(Visit {
                global,
                from: Some((index, action)),
            });
        }
    }

    /// The state of `a` after pulling `b`. The result is checked once, and cached.
    fn join(&mut self, a: LocalId, b: LocalId) -> Result<LocalId, Broken> {
        if let Some(join) = self.joins.get(&(a, b)) {
            return Ok(*join);
        }

        let left = &self.locals[a as usize];
        let right = &self.locals[b as usize];
        let both = self.reached(&left.state, &right.state);
        both.check_own_laws()?;
        both.check_pair()?;

        let state = left.state.joined_with(&[&right.state], &[]);
        let replica = left.replica;
        let knowledge = union(&left.knowledge, &right.knowledge);
        let join = self.intern_local(replica, knowledge, state)?;
        self.joins.insert((a, b), join);
        Ok(join)
    }

    /// The operation that `local` makes with this entry of the alphabet. It is checked once, and cached.
    fn edit(&mut self, local: LocalId, choice: usize) -> Result<OperationIndex, Broken> {
        if let Some(operation_index) = self.edits.get(&(local, choice)) {
            return Ok(*operation_index);
        }

        let operation_index = OperationIndex::try_from(self.operations.len()).expect("few");
        let before = &self.locals[local as usize];
        let replica = before.replica;
        let knowledge = union(&before.knowledge, &[operation_index]);
        let before = before.state.clone();
        let (after, delta) = before.edited(&self.alphabet[choice]);
        // The operation is recorded before it is checked, so that a failure can name it.
        self.operations.push(RecordedOperation {
            author: local,
            after: local,
            choice,
            delta: delta.clone(),
            covered: Vec::new(),
        });

        match &delta {
            Some(delta) if self.bottom.rules().delivery != Delivery::Never => {
                laws::check_equal(
                    Law::DeltaIsTheChange,
                    &after,
                    &received(&self.bottom, &before, delta),
                )?;
            }
            Some(_) => {}
            None => laws::check_equal(Law::NoDeltaNoChange, &after, &before)?,
        }
        if self.bottom.rules().pulls {
            laws::check_equal(
                Law::Inflationary,
                &self.bottom.joined_with(&[&after, &before], &[]),
                &after,
            )?;
        }

        if let Some(delta) = &delta {
            self.operations[operation_index as usize].covered =
                self.covered_operations(&knowledge, delta);
        }
        self.operations[operation_index as usize].after =
            self.intern_local(replica, knowledge, after)?;
        self.edits.insert((local, choice), operation_index);
        Ok(operation_index)
    }

    /// The operations that the delta of the last operation in `knowledge` covers.
    fn covered_operations(&self, knowledge: &[OperationIndex], delta: &Delta) -> Knowledge {
        let (history, indices) = self.history(knowledge);
        let last = history
            .iter()
            .last()
            .map(|(id, _)| id)
            .expect("this operation at least");
        let covered = self.bottom.covered_operations(&history, last, delta);
        let named = history.iter().zip(indices);
        named
            .filter(|((id, _), _)| covered.contains(*id))
            .map(|(_, operation_index)| operation_index)
            .collect()
    }

    /// True if the type's [`Delivery`] allows `local` to receive the delta of this operation.
    fn may_receive(&self, local: LocalId, operation_index: OperationIndex) -> bool {
        let operation = &self.operations[operation_index as usize];
        let known = |id: &OperationIndex| {
            self.locals[local as usize]
                .knowledge
                .binary_search(id)
                .is_ok()
        };
        let has_delta = |id: &&OperationIndex| self.operations[**id as usize].delta.is_some();
        let knows_dependencies = || {
            self.locals[operation.author as usize]
                .knowledge
                .iter()
                .filter(has_delta)
                .all(known)
        };
        operation.delta.is_some()
            && match self.bottom.rules().delivery {
                Delivery::Any => true,
                Delivery::Causal => knows_dependencies(),
                Delivery::CausalOnce => knows_dependencies() && !known(&operation_index),
                Delivery::Never => false,
            }
    }

    /// The state of `local` after receiving the delta of this operation. It is checked once, and cached.
    fn receive(
        &mut self,
        local: LocalId,
        operation_index: OperationIndex,
    ) -> Result<LocalId, Broken> {
        if let Some(after) = self.deliveries.get(&(local, operation_index)) {
            return Ok(*after);
        }
        let before = &self.locals[local as usize];
        let operation = &self.operations[operation_index as usize];
        let delta = operation
            .delta
            .as_ref()
            .expect("only what has a delta is delivered");
        let state = before.state.joined_with(&[], &[delta]);
        let replica = before.replica;
        let knowledge = union(&before.knowledge, &operation.covered);

        let after = self.intern_local(replica, knowledge, state)?;
        self.deliveries.insert((local, operation_index), after);
        Ok(after)
    }

    /// Returns the id of the local state with this replica and knowledge, and adds the state if it is new.
    ///
    /// A new state is checked against the specification and the laws. Otherwise `state` must equal the recorded state.
    fn intern_local(
        &mut self,
        replica: Replica,
        knowledge: Knowledge,
        state: State,
    ) -> Result<LocalId, Broken> {
        let key = (knowledge, replica);
        if let Some(known) = self.local_ids.get(&key) {
            laws::check_equal(
                Law::EqualKnowledge,
                &state,
                &self.locals[*known as usize].state,
            )?;
            return Ok(*known);
        }

        // Another replica that knows the same operations must have an equal state too.
        let (knowledge, _) = &key;
        let lowest = (
            knowledge.clone(),
            Replica {
                node: 0,
                incarnation: 0,
            },
        );
        if let Some(((same, _), other_local)) = self.local_ids.range(lowest..).next()
            && same == knowledge
        {
            laws::check_equal(
                Law::EqualKnowledge,
                &state,
                &self.locals[*other_local as usize].state,
            )?;
        }

        let (history, indices) = self.history(knowledge);
        let known =
            |operation_index: &OperationIndex| knowledge.binary_search(operation_index).is_ok();
        let visible = history
            .iter()
            .zip(&indices)
            .filter(|(_, operation_index)| known(operation_index))
            .map(|((id, _), _)| id)
            .collect();
        state.check_against(history.past(visible))?;
        self.reached(&state, &state).check_single()?;

        let id = LocalId::try_from(self.locals.len()).expect("fewer than fit into memory");
        self.locals.push(Local {
            replica,
            knowledge: knowledge.clone(),
            state,
        });
        self.local_ids.insert(key, id);
        Ok(id)
    }

    /// Builds a history of these operations and, transitively, all that they had seen. Also returns the index of each
    /// of its operations, in the history's order.
    fn history(&self, knowledge: &[OperationIndex]) -> (History<Operation>, Knowledge) {
        let mut all: BTreeSet<OperationIndex> = BTreeSet::new();
        let mut stack: Vec<OperationIndex> = knowledge.to_vec();
        while let Some(operation_index) = stack.pop() {
            if all.insert(operation_index) {
                stack.extend(
                    &self.locals[self.operations[operation_index as usize].author as usize]
                        .knowledge,
                );
            }
        }

        let mut history = History::new();
        let all: Knowledge = all.into_iter().collect();
        // The id in the history of each operation in `all`.
        let mut ids = Vec::new();
        for operation_index in &all {
            let operation = &self.operations[*operation_index as usize];
            let author = &self.locals[operation.author as usize];
            let seen: Operations = author
                .knowledge
                .iter()
                .map(|operation_index| ids[all.partition_point(|other| other < operation_index)])
                .collect();
            let has_delta = operation.delta.is_some();
            let operation = self.alphabet[operation.choice].clone();
            ids.push(history.push(Record::new(author.replica, operation, seen, has_delta)));
        }
        (history, all)
    }

    /// Pairs two states for the checks of their laws. The third state is empty.
    fn reached<'a>(&'a self, a: &'a State, b: &'a State) -> Reached<'a> {
        Reached {
            a,
            b,
            c: &self.bottom,
            bottom: &self.bottom,
        }
    }

    /// Returns the index of the set that consists of `operation_set` and one more operation. Adds that set if it is
    /// new.
    fn extend_operation_set(&mut self, operation_set: u32, operation_index: OperationIndex) -> u32 {
        let all = union(
            &self.operation_sets[operation_set as usize],
            &[operation_index],
        );
        let next = u32::try_from(self.operation_sets.len()).expect("fewer than fit into memory");
        let id = *self.operation_set_ids.entry(all.clone()).or_insert(next);
        if id == next {
            self.operation_sets.push(all);
        }
        id
    }

    /// The actions that first led to a state.
    fn path(&self, index: u32) -> Vec<Action> {
        let mut path = Vec::new();
        let mut at = self.visits[index as usize];
        while let Some((from, action)) = at.from {
            path.push(action);
            at = self.visits[from as usize];
        }
        path.reverse();
        path
    }

    /// The path to a state, followed by `action`.
    fn path_with(&self, index: u32, action: Action) -> Vec<Action> {
        let mut path = self.path(index);
        path.push(action);
        path
    }

    /// Builds the report for a path that broke a law. The path is replayed as a script, because scripts can be shrunk.
    fn failure(&self, path: &[Action], broken: Broken) -> Failure {
        let steps: Vec<_> = path.iter().map(|action| self.step_for(*action)).collect();
        let settings = Settings {
            replicas: self.bounds.replicas,
            ..Settings::default()
        };
        let failure = explain(
            self.new_state,
            steps.clone(),
            &settings,
            None,
            self.visits.len() as u64,
        );
        if failure.law != Law::NoPanic || broken.law == Law::NoPanic {
            return failure;
        }

        // The script did not break a law, or only panicked. Report the finding of the search with its full path.
        Failure {
            law: broken.law,
            detail: broken.detail,
            story: steps.iter().map(ToString::to_string).collect(),
            ..failure
        }
    }

    /// Converts an action to a step of a script. The index of an operation identifies its delta in the script.
    fn step_for(&self, action: Action) -> Step {
        let node = |node: usize| u8::try_from(node).expect("few");
        match action {
            Action::Edit {
                node: at,
                operation_index,
            } => {
                let operation =
                    self.alphabet[self.operations[operation_index as usize].choice].clone();
                Step::Edit {
                    node: node(at),
                    operation,
                    tag: operation_index,
                }
            }
            Action::Pull { node: at, from } => Step::Pull {
                node: node(at),
                from: node(from),
            },
            Action::Deliver {
                node: at,
                operation_index,
            } => Step::Deliver {
                node: node(at),
                tag: operation_index,
            },
            Action::Restart { node: at } => Step::Restart { node: node(at) },
        }
    }
}

fn union(a: &[OperationIndex], b: &[OperationIndex]) -> Knowledge {
    let mut all = [a, b].concat();
    all.sort_unstable();
    all.dedup();
    all
}
