//! Runs a script, records which replica knows which operations, and checks every step against the laws.
//!
//! A *script* is a list of [`Step`]s. A replica *knows* the operations that it made or received; they are its *visible*
//! operations. *Bottom* is the empty state, the least element of the lattice.
//!
//! A *tag* is the number by which a script refers to the delta of an operation. The *specification* computes the
//! expected value from the known operations. The *oracle* is a reference implementation whose state the type carries
//! along.

use std::collections::BTreeMap;

use crate::erased::{Delta, NewState, Operation, State};
use crate::law::{Broken, Law, ensure};
use crate::laws::{self, Reached, received};
use crate::step::Step;
use crate::{Delivery, History, OperationId, Operations, Random, Record, Replica, Settings};

/// A state with the operations that it knows.
#[derive(Clone)]
struct TrackedState {
    state: State,
    visible: Operations,
}

/// A node: its current replica and all its states so far, the newest last.
struct Host {
    replica: Replica,
    now: TrackedState,
    states: Vec<TrackedState>,
}

/// A delta in transit. It can be delivered any number of times.
struct Message {
    delta: Delta,
    /// The node that made it.
    from: u8,
    /// The operation that produced the delta.
    id: OperationId,
    /// The operations that a receiver of the delta then knows.
    covered: Operations,
}

/// The numbers of operations made and of states checked, for the report.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tally {
    pub(crate) edits: u64,
    pub(crate) states: u64,
}

/// One run of a script.
pub(crate) struct Execution {
    new_state: NewState,
    /// The empty state of an extra replica that makes no operations. The checks join other states into it.
    bottom: State,
    history: History<Operation>,
    hosts: Vec<Host>,
    /// The deltas so far, by the tag of their operation.
    messages: BTreeMap<u32, Message>,
    /// One state for each distinct set of known operations, including the states formed by single deltas. If replicas
    /// share ids, all states are kept.
    reached: Vec<TrackedState>,
    /// The number of states checked.
    states: u64,
    /// The nodes on one side of the partition, one bit each, if there is a partition.
    partition: Option<u8>,
    /// True if replicas may share ids, so that most laws are not checked. See
    /// [`Weights::shared_ids`](crate::Weights::shared_ids).
    shares_ids: bool,
    /// See [`Settings::amnesia`].
    amnesia: bool,
}

impl Execution {
    pub(crate) fn new(new_state: NewState, settings: &Settings) -> Self {
        let host = |node| {
            let replica = Replica::first(node);
            let now = TrackedState {
                state: new_state(replica),
                visible: Operations::NONE,
            };
            Host {
                replica,
                states: vec![now.clone()],
                now,
            }
        };
        Self {
            new_state,
            bottom: new_state(Replica::first(settings.replicas)),
            history: History::new(),
            hosts: (0..settings.replicas).map(host).collect(),
            messages: BTreeMap::new(),
            reached: Vec::new(),
            states: 0,
            partition: None,
            shares_ids: settings.weights.share_ids(),
            amnesia: settings.amnesia,
        }
    }

    pub(crate) fn tally(&self) -> Tally {
        Tally {
            edits: self.history.iter().count() as u64,
            states: self.states,
        }
    }

    /// The current state of a node, for the report of a failure.
    pub(crate) fn describe(&self, node: u8) -> String {
        self.hosts[usize::from(node)].now.state.describe()
    }

    /// Runs one step and checks its result. Does nothing if the step does not apply, for example across a partition.
    /// Operations are skipped once the history is full.
    pub(crate) fn step(&mut self, step: &Step) -> Result<(), Broken> {
        match step {
            Step::Edit { .. } if self.history.is_full() => Ok(()),
            Step::Edit {
                node,
                operation,
                tag,
            } => self.edit(*node, operation, *tag),
            Step::Pull { node, from } => self.pull(*node, *from),
            Step::Deliver { node, tag } => self.deliver(*node, *tag),
            Step::Group { node, tags } => self.deliver_group(*node, *tags),
            Step::Difference { node, from } => self.deliver_difference(*node, *from),
            Step::Recode { node } => self.recode(*node),
            Step::Restart { node } => self.restart(*node, None),
            Step::Restore { node, back } => {
                self.restart(*node, Some(self.earlier_state(*node, *back)))
            }
            Step::Rewind { node, back } => {
                self.become_copy(*node, self.earlier_state(*node, *back))
            }
            Step::Copy { node, from } => {
                self.become_copy(*node, self.hosts[usize::from(*from)].now.clone())
            }
            Step::Partition { side } => {
                self.partition = Some(*side);
                Ok(())
            }
            Step::Heal => {
                self.partition = None;
                Ok(())
            }
        }
    }

    /// Applies an operation at a node and checks the new state. If there is a delta, checks it and puts it in transit
    /// under `tag`.
    fn edit(&mut self, node: u8, operation: &Operation, tag: u32) -> Result<(), Broken> {
        let host = &mut self.hosts[usize::from(node)];
        let before = host.now.clone();
        let (after, delta) = before.state.edited(operation);
        host.now.state = after.clone();

        let id = self.history.push(Record::new(
            host.replica,
            operation.clone(),
            before.visible,
            delta.is_some(),
        ));
        host.now.visible.insert(id);

        match delta {
            None => laws::check_equal(Law::NoDeltaNoChange, &after, &before.state)?,
            Some(delta) => {
                let delta = self.recoded_delta(&delta)?;
                let delivery = self.bottom.rules().delivery;
                if delivery != Delivery::Never && !self.shares_ids {
                    let received = received(&self.bottom, &before.state, &delta);
                    laws::check_equal(Law::DeltaIsTheChange, &after, &received)?;
                }

                let covered = self.bottom.covered_operations(&self.history, id, &delta);
                // If deltas may arrive in any order, a delta alone is a valid state.
                if delivery == Delivery::Any {
                    let state = received(&self.bottom, &self.bottom, &delta);
                    self.check_and_keep(&TrackedState {
                        state,
                        visible: covered,
                    })?;
                }

                self.messages.insert(
                    tag,
                    Message {
                        delta,
                        from: node,
                        id,
                        covered,
                    },
                );
            }
        }

        self.record_state_after(node, &before)
    }

    /// Joins the whole state of `from` into `node`, unless a partition separates them.
    fn pull(&mut self, node: u8, from: u8) -> Result<(), Broken> {
        if !self.are_connected(node, from) {
            return Ok(());
        }
        let source = self.hosts[usize::from(from)].now.clone();
        self.join(node, &source)
    }

    /// Delivers the delta with this tag. Does nothing if it does not exist, or if a partition or the type's
    /// [`Delivery`] forbids it.
    fn deliver(&mut self, node: u8, tag: u32) -> Result<(), Broken> {
        let Some(message) = self.messages.get(&tag) else {
            return Ok(());
        };
        let now = &mut self.hosts[usize::from(node)].now;
        let before = now.clone();
        if !self.are_connected(node, message.from) || !self.may_receive(before.visible, message) {
            return Ok(());
        }

        let after = TrackedState {
            state: before.state.joined_with(&[], &[&message.delta]),
            visible: before.visible.union(message.covered),
        };
        self.hosts[usize::from(node)].now = after;
        self.record_state_after(node, &before)
    }

    /// Joins the deltas with these tags, skipping any that do not exist or may not arrive yet, and delivers them as one
    /// state. Does nothing if the type cannot join whole states.
    fn deliver_group(&mut self, node: u8, tags: [u32; 3]) -> Result<(), Broken> {
        let visible = self.hosts[usize::from(node)].now.visible;
        let existing = tags.iter().filter_map(|tag| self.messages.get(tag));
        let messages: Vec<_> = existing
            .filter(|message| {
                self.are_connected(node, message.from) && self.may_receive(visible, message)
            })
            .collect();
        if !self.bottom.rules().pulls || messages.is_empty() {
            return Ok(());
        }

        let deltas: Vec<&Delta> = messages.iter().map(|message| &message.delta).collect();
        let group = TrackedState {
            state: self.bottom.joined_with(&[], &deltas),
            visible: messages
                .iter()
                .fold(Operations::NONE, |all, message| all.union(message.covered)),
        };
        self.check_and_keep(&group)?;
        self.join(node, &group)
    }

    /// Joins `source` into the state of a node, and checks the result.
    fn join(&mut self, node: u8, source: &TrackedState) -> Result<(), Broken> {
        let now = &mut self.hosts[usize::from(node)].now;
        let before = now.clone();
        now.state = before.state.joined_with(&[&source.state], &[]);
        now.visible = before.visible.union(source.visible);
        self.record_state_after(node, &before)
    }

    /// Delivers to `node` the delta of the changes that it lacks and `from` has. Does nothing if the type computes no
    /// such delta, or if a partition separates the nodes.
    fn deliver_difference(&mut self, node: u8, from: u8) -> Result<(), Broken> {
        let source = self.hosts[usize::from(from)].now.clone();
        let now = &self.hosts[usize::from(node)].now;
        let delta = source.state.delta_for(&now.state);
        let Some(delta) = delta else {
            return Ok(());
        };
        if !self.are_connected(node, from) {
            return Ok(());
        }

        let delta = self.recoded_delta(&delta)?;
        let now = &mut self.hosts[usize::from(node)].now;
        now.state = now.state.joined_with(&[], &[&delta]);
        now.visible = now.visible.union(source.visible);
        self.record_state(node)
    }

    /// Replaces the state of a node by its encoded and decoded copy, which must be equal.
    fn recode(&mut self, node: u8) -> Result<(), Broken> {
        let law = self.encoding_law();
        let state = &mut self.hosts[usize::from(node)].now.state;
        *state = laws::check_round_trip(law, state)?;
        Ok(())
    }

    /// Encodes and decodes a delta, as a network would.
    fn recoded_delta(&self, delta: &Delta) -> Result<Delta, Broken> {
        let recoded = self.bottom.recoded_delta(delta);
        recoded.map_err(|detail| Broken {
            law: self.encoding_law(),
            detail,
        })
    }

    /// The law that a failure to encode or decode breaks.
    fn encoding_law(&self) -> Law {
        if self.shares_ids {
            Law::ReadBack
        } else {
            Law::Recode
        }
    }

    /// The state of a node `back` states ago, or its first state if it has had fewer.
    fn earlier_state(&self, node: u8, back: u8) -> TrackedState {
        let states = &self.hosts[usize::from(node)].states;
        states[states.len().saturating_sub(usize::from(back) + 1)].clone()
    }

    /// Replaces a node's state by `original`, including the replica id in it.
    fn become_copy(&mut self, node: u8, original: TrackedState) -> Result<(), Broken> {
        self.hosts[usize::from(node)].now = original;
        self.record_state(node)
    }

    /// Starts a new replica on the same node, with or without a saved state. Does nothing if the node has used all
    /// its incarnations.
    fn restart(&mut self, node: u8, saved: Option<TrackedState>) -> Result<(), Broken> {
        let host = &mut self.hosts[usize::from(node)];
        let Some(replica) = host.replica.next_incarnation() else {
            return Ok(());
        };

        host.replica = replica;
        let fresh = (self.new_state)(replica.id_after_restart(self.amnesia));
        host.now = match saved {
            Some(saved) => TrackedState {
                state: fresh.joined_with(&[&saved.state], &[]),
                visible: saved.visible,
            },
            None => TrackedState {
                state: fresh,
                visible: Operations::NONE,
            },
        };
        self.record_state(node)
    }

    /// True unless a partition separates the two nodes.
    fn are_connected(&self, one: u8, other: u8) -> bool {
        self.partition
            .is_none_or(|side| side >> one & 1 == side >> other & 1)
    }

    /// True if the type's [`Delivery`] allows a replica that knows `visible` to receive the message.
    fn may_receive(&self, visible: Operations, message: &Message) -> bool {
        let has_delta = |id: &OperationId| self.history.record(*id).has_delta();
        let dependencies: Operations = self
            .history
            .record(message.id)
            .seen
            .iter()
            .filter(has_delta)
            .collect();
        match self.bottom.rules().delivery {
            Delivery::Any => true,
            Delivery::Causal => dependencies.is_subset(visible),
            Delivery::CausalOnce => {
                dependencies.is_subset(visible) && !visible.contains(message.id)
            }
            Delivery::Never => false,
        }
    }

    /// Like [`Self::record_state`], but first checks that the new state includes `before`. That check is skipped if the
    /// type cannot join whole states, or if replicas share ids.
    fn record_state_after(&mut self, node: u8, before: &TrackedState) -> Result<(), Broken> {
        let after = &self.hosts[usize::from(node)].now.state;
        if after.rules().pulls && !self.shares_ids {
            let both = self.bottom.joined_with(&[after, &before.state], &[]);
            laws::check_equal(Law::Inflationary, &both, after)?;
            ensure(
                Law::Inflationary,
                after.includes(&before.state) != Some(false),
                || {
                    format!(
                        "{} does not include {}",
                        after.describe(),
                        before.state.describe()
                    )
                },
            )?;
        }
        self.record_state(node)
    }

    /// Appends the current state of a node to its earlier states, and checks it.
    fn record_state(&mut self, node: u8) -> Result<(), Broken> {
        let host = &mut self.hosts[usize::from(node)];
        host.states.push(host.now.clone());
        let now = host.now.clone();
        self.check_and_keep(&now)
    }

    /// Checks a state against the specification, and against an earlier state that knows the same operations. Adds it
    /// to `reached` if there is no such state.
    ///
    /// If replicas share ids, checks only the oracle and the encoding, and always adds the state.
    fn check_and_keep(&mut self, known: &TrackedState) -> Result<(), Broken> {
        self.states += 1;
        if self.shares_ids {
            known.state.check_oracle().map_err(|detail| Broken {
                law: Law::Oracle,
                detail,
            })?;
            laws::check_round_trip(Law::ReadBack, &known.state)?;
            self.reached.push(known.clone());
            return Ok(());
        }

        known
            .state
            .check_against(self.history.past(known.visible))?;
        if let Some(other) = self
            .reached
            .iter()
            .find(|other| other.visible == known.visible)
        {
            return laws::check_equal(Law::EqualKnowledge, &known.state, &other.state);
        }
        self.reached.push(known.clone());
        Ok(())
    }

    /// Checks the join of all deltas, and a final exchange between all replicas.
    pub(crate) fn finish(&mut self, random: &mut Random) -> Result<(), Broken> {
        self.check_all_deltas(random)?;
        self.partition = None;
        if self.bottom.rules().pulls {
            self.exchange_states()
        } else {
            self.exchange_deltas(random)
        }
    }

    /// Checks the laws on each reached state, together with two other reached states.
    pub(crate) fn check_reached_states(&self) -> Result<(), Broken> {
        let states = &self.reached;
        let rules = self.bottom.rules();

        for (first, TrackedState { state: a, visible }) in states.iter().enumerate() {
            // Sample triples with fixed strides, because forty steps would give half a million triples.
            let other = &states[(first * 7 + 3) % states.len()];
            let c = &states[(first * 5 + 1) % states.len()].state;
            let triple = Reached {
                a,
                b: &other.state,
                c,
                bottom: &self.bottom,
            };

            if self.shares_ids {
                triple.check_read_back()?;
            } else {
                triple.check_own_laws()?;
            }
            if !self.shares_ids || rules.always_joins {
                triple.check_join_laws()?;
            }
            if rules.pulls && !self.shares_ids {
                let join = self.bottom.joined_with(&[a, &other.state], &[]);
                join.check_against(self.history.past(visible.union(other.visible)))?;
            }
        }
        Ok(())
    }

    /// Checks that all deltas, in any order and grouping and some repeated, give the join of all states.
    /// Does nothing if the type cannot join whole states or restricts delivery, or if replicas share ids.
    fn check_all_deltas(&self, random: &mut Random) -> Result<(), Broken> {
        let rules = self.bottom.rules();
        if !rules.pulls || rules.delivery != Delivery::Any || self.shares_ids {
            return Ok(());
        }

        let mut undelivered: Vec<&Delta> = self
            .messages
            .values()
            .map(|message| &message.delta)
            .collect();
        let mut whole = self.bottom.clone();
        let mut group = Vec::new();
        while !undelivered.is_empty() {
            let choice = random.below(undelivered.len());
            // One time in five the delta stays in the list, so that it arrives again.
            group.push(if random.one_in(5) {
                undelivered[choice]
            } else {
                undelivered.swap_remove(choice)
            });
            if random.one_in(3) || undelivered.is_empty() {
                whole = whole.joined_with(&[&self.bottom.joined_with(&[], &group)], &[]);
                group.clear();
            }
        }

        let reached: Vec<&State> = self.reached.iter().map(|known| &known.state).collect();
        laws::check_equal(
            Law::DeltasMakeTheState,
            &whole,
            &self.bottom.joined_with(&reached, &[]),
        )
    }

    /// Lets every replica join the whole state of every other, twice, and checks that they have converged.
    fn exchange_states(&mut self) -> Result<(), Broken> {
        let count = self.hosts.len();
        for _ in 0..2 {
            for node in 0..count {
                for from in (0..count).filter(|from| *from != node) {
                    let source = self.hosts[from].now.clone();
                    let now = &mut self.hosts[node].now;
                    now.state = now.state.joined_with(&[&source.state], &[]);
                    now.visible = now.visible.union(source.visible);
                }
            }
        }
        self.check_convergence()
    }

    /// Delivers to every replica all deltas that it lacks, in a random permitted order, and checks that the replicas
    /// have converged.
    fn exchange_deltas(&mut self, random: &mut Random) -> Result<(), Broken> {
        for node in 0..self.hosts.len() {
            loop {
                let visible = self.hosts[node].now.visible;
                let is_deliverable = |message: &&Message| {
                    !message.covered.is_subset(visible) && self.may_receive(visible, message)
                };
                let next: Vec<_> = self.messages.values().filter(is_deliverable).collect();
                if next.is_empty() {
                    break;
                }

                let message = next[random.below(next.len())];
                let now = &mut self.hosts[node].now;
                now.state = now.state.joined_with(&[], &[&message.delta]);
                now.visible = visible.union(message.covered);
            }
        }
        self.check_convergence()
    }

    /// Checks that all nodes have the same state, unless they share ids. Then checks each state like any other new
    /// state.
    fn check_convergence(&mut self) -> Result<(), Broken> {
        if !self.shares_ids {
            for host in &self.hosts[1..] {
                laws::check_equal(Law::Convergence, &host.now.state, &self.hosts[0].now.state)?;
            }
        }

        for node in 0..self.hosts.len() {
            let now = self.hosts[node].now.clone();
            self.check_and_keep(&now)?;
        }
        Ok(())
    }
}
