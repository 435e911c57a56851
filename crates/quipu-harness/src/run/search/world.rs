//! The transitions of the search: all steps that are possible in a global state, and the states that they lead to.
//!
//! Here a node's *history* is the sequence of its inputs, which determines its state. It is stored as a [`Local`]. A
//! *program* lists the operations of each node's client. An order of the RPCs *explains* their answers if it keeps each
//! node's own order, and running it on one store gives those answers.

use std::collections::BTreeMap;

use super::actors::{Actors, Input, Local, LocalId, MessageId, RpcState};
use super::definition::find_order;
use super::interner::{KvCall, KvResult, Map};
use super::program::Program;
use super::property::{Before, Property, required_predecessors};
use super::store::{RpcId, Store, Way};
use super::{Bounds, MAX_NODES, MAX_OPERATIONS, Rule, Searched, Unsearchable};

/// A global state: the history of each node, the state of the services, and for each operation the acknowledged
/// ones that the property orders before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Global {
    pub(super) locals: [LocalId; MAX_NODES],
    /// The index of the services' state in [`World::stores`].
    pub(super) store: u32,
    pub(super) before: Before,
}

/// One event of an execution.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    /// A node's client makes its next request.
    Request(u8),
    /// A service executes an RPC. The number is the state of Maelstrom's store that the answer comes from.
    Execute(RpcId, KvResult, u8),
    /// Like [`Self::Execute`], but the answer arrives in the same step.
    Serve(RpcId, KvResult, u8),
    /// An answer arrives. With [`Rule::Definition`], it is chosen only now.
    Answer(RpcId, KvResult),
    /// A node gives up waiting for an answer.
    GiveUp(RpcId),
    /// A node's first timer fires.
    Timer(u8),
    /// A node receives a message of another one: receiver, sender, message.
    Receive(u8, u8, MessageId),
}

impl Step {
    /// The node that the step concerns.
    pub(super) const fn node(self) -> u8 {
        match self {
            Self::Request(node) | Self::Timer(node) | Self::Receive(node, ..) => node,
            Self::Execute(id, ..)
            | Self::Serve(id, ..)
            | Self::Answer(id, _)
            | Self::GiveUp(id) => id.0,
        }
    }
}

/// The world of one program: nodes, services and clients.
pub(super) struct World<'w, 'a> {
    pub(super) actors: &'w mut Actors<'a>,
    pub(super) program: &'w Program,
    pub(super) bounds: &'w Bounds,
    pub(super) rule: Rule,
    pub(super) property: Property,
    /// The initial state of the store.
    pub(super) initial: Map,
    stores: Vec<Store>,
    store_numbers: BTreeMap<Store, u32>,
    /// The results of [`World::is_explained`] so far.
    explained: BTreeMap<[LocalId; MAX_NODES], bool>,
}

impl<'w, 'a> World<'w, 'a> {
    pub(super) fn new(
        actors: &'w mut Actors<'a>,
        program: &'w Program,
        bounds: &'w Bounds,
        searched: &Searched<'_>,
    ) -> Result<Self, Unsearchable> {
        let initial = actors.interner.map_of(searched.held)?;
        let Searched { rule, property, .. } = *searched;
        Ok(Self {
            actors,
            program,
            bounds,
            rule,
            property,
            initial,
            stores: Vec::new(),
            store_numbers: BTreeMap::new(),
            explained: BTreeMap::new(),
        })
    }

    /// The state after all nodes have started.
    pub(super) fn initial_state(&mut self) -> Result<Global, Unsearchable> {
        let mut locals = [0; MAX_NODES];
        for (node, local) in locals.iter_mut().enumerate().take(self.nodes()) {
            *local = self.actors.start(node)?;
        }
        let store = self.intern_store(Store::default());
        Ok(Global {
            locals,
            store,
            before: [0; MAX_OPERATIONS],
        })
    }

    pub(super) fn nodes(&self) -> usize {
        self.program.clients.len()
    }

    pub(super) fn store(&self, global: &Global) -> &Store {
        &self.stores[global.store as usize]
    }

    pub(super) fn locals(&self, global: &Global) -> Vec<&Local> {
        global.locals[..self.nodes()]
            .iter()
            .map(|local| self.actors.local(*local))
            .collect()
    }

    /// Returns true if the node has answered its client between the two states.
    pub(super) fn has_replied(&self, before: &Global, after: &Global, node: usize) -> bool {
        let replies = |global: &Global| {
            self.actors
                .local(global.locals[node])
                .replies
                .iter()
                .flatten()
                .count()
        };
        replies(before) < replies(after)
    }

    /// All possible next steps, with the states that they lead to. `bounds` limits the timers that fire and the answers
    /// that are lost in one execution.
    pub(super) fn successors(
        &mut self,
        global: &Global,
    ) -> Result<Vec<(Step, Global)>, Unsearchable> {
        let mut next = Vec::new();
        let total = |count: fn(&Local) -> u8| {
            self.locals(global)
                .iter()
                .map(|local| u32::from(count(local)))
                .sum()
        };
        let lost: u32 = total(|local| local.lost_rpcs);
        let fired: u32 = total(|local| local.fired_timers);

        for node in 0..self.nodes() {
            next.extend(self.request_step(global, node)?);

            let local = self.actors.local(global.locals[node]);
            let open: Vec<u8> = (0..)
                .zip(&local.rpcs)
                .filter(|(_, rpc)| rpc.state == RpcState::Open)
                .map(|(index, _)| index)
                .collect();
            let may_fire = local.has_timer() && fired < u32::from(self.bounds.timers);
            self.add_execution_steps(global, node, &mut next)?;
            for index in open {
                self.add_answer_steps(global, (node_byte(node), index), &mut next)?;
                if lost < u32::from(self.bounds.lose) {
                    let id = (node_byte(node), index);
                    let after = self.apply_input(global, node, Input::GiveUp(index))?;
                    let store = self.store(global).without_answer(id);
                    next.push((
                        Step::GiveUp(id),
                        Global {
                            store: self.intern_store(store),
                            ..after
                        },
                    ));
                }
            }

            for from in 0..self.nodes() {
                let sent = &self.actors.local(global.locals[from]).sent;
                for message in self
                    .actors
                    .local(global.locals[node])
                    .in_flight(node_byte(from), sent)
                {
                    let after =
                        self.apply_input(global, node, Input::Receive(node_byte(from), message))?;
                    next.push((
                        Step::Receive(node_byte(node), node_byte(from), message),
                        after,
                    ));
                }
            }

            if may_fire {
                next.push((
                    Step::Timer(node_byte(node)),
                    self.apply_input(global, node, Input::Timer)?,
                ));
            }
        }
        Ok(next)
    }

    /// Returns true if no node has sent a message to another one so far.
    fn nodes_are_silent(&self, global: &Global) -> bool {
        self.locals(global)
            .iter()
            .all(|local| local.sent.is_empty())
    }

    /// The step in which a node's client makes its next request. `None` if the client is waiting for a reply or has
    /// finished.
    fn request_step(
        &mut self,
        global: &Global,
        node: usize,
    ) -> Result<Option<(Step, Global)>, Unsearchable> {
        let local = self.actors.local(global.locals[node]);
        let index = local.request_count;
        let Some(&operation) = self.program.clients[node].get(index) else {
            return Ok(None);
        };
        if local.is_busy() {
            return Ok(None);
        }

        let mut after = self.apply_input(global, node, Input::Request(operation))?;
        let number = self.program.number(node, index);
        after.before[number] =
            required_predecessors(self.program, &self.locals(global), self.property, operation);
        Ok(Some((Step::Request(node_byte(node)), after)))
    }

    /// Adds the steps in which a service executes an RPC of the node, even if the node no longer waits for the answer.
    /// Under `Rule::Definition`, only requests for a timestamp have such a step.
    fn add_execution_steps(
        &mut self,
        global: &Global,
        node: usize,
        next: &mut Vec<(Step, Global)>,
    ) -> Result<(), Unsearchable> {
        let store = self.store(global).clone();
        let local = self.actors.local(global.locals[node]);
        let has_incoming = (0..self.nodes()).any(|from| {
            let sent = &self.actors.local(global.locals[from]).sent;
            !local.in_flight(node_byte(from), sent).is_empty()
        });
        // If nothing else can happen to the node meanwhile, execution and answer are one step, which saves states.
        let is_immediate = !has_incoming
            && self.nodes_are_silent(global)
            && local.awaits_one_answer(self.program.clients[node].len());

        for (index, rpc) in (0..).zip(local.rpcs.clone()) {
            let id = (node_byte(node), index);
            let awaited = rpc.state == RpcState::Open;
            if matches!(rpc.state, RpcState::Answered(_)) || store.has_executed(id) {
                continue;
            }
            let ways = match rpc.call {
                None => vec![store.timestamp(id, awaited)],
                Some(_) if self.rule == Rule::Definition => continue,
                Some(call) => store.ways(id, call, awaited, &self.initial),
            };
            for Way {
                state,
                result,
                after,
            } in ways
            {
                if awaited && is_immediate {
                    let answered = self.apply_input(global, node, Input::Answer(index, result))?;
                    let store = self.intern_store(after.without_answer(id));
                    next.push((Step::Serve(id, result, state), Global { store, ..answered }));
                } else {
                    let store = self.intern_store(after);
                    next.push((
                        Step::Execute(id, result, state),
                        Global { store, ..*global },
                    ));
                }
            }
        }
        Ok(())
    }

    /// Adds the steps in which the answer to an open RPC arrives: the one in flight or, under [`Rule::Definition`],
    /// each answer that some order explains.
    fn add_answer_steps(
        &mut self,
        global: &Global,
        id: RpcId,
        next: &mut Vec<(Step, Global)>,
    ) -> Result<(), Unsearchable> {
        let (node, index) = id;
        let in_flight = self.store(global).answers().find(|(other, _)| *other == id);
        if let Some((_, result)) = in_flight {
            let after =
                self.apply_input(global, usize::from(node), Input::Answer(index, result))?;
            let store = self.store(global).without_answer(id);
            let store = self.intern_store(store);
            next.push((Step::Answer(id, result), Global { store, ..after }));
            return Ok(());
        }

        if self.rule != Rule::Definition {
            return Ok(());
        }
        for result in self.candidate_answers(global, id) {
            let after =
                self.apply_input(global, usize::from(node), Input::Answer(index, result))?;
            if self.is_explained(&after) {
                next.push((Step::Answer(id, result), after));
            }
        }
        Ok(())
    }

    /// The answers that are possible with the initial value and the values that some node has asked to write.
    fn candidate_answers(&self, global: &Global, (node, index): RpcId) -> Vec<KvResult> {
        let rpc = &self.actors.local(global.locals[usize::from(node)]).rpcs[usize::from(index)];
        let Some(call) = rpc.call else {
            return Vec::new();
        };
        if call.is_write() {
            return vec![KvResult::Written];
        }

        let locals = self.locals(global);
        let all = locals
            .iter()
            .flat_map(|local| local.rpcs.iter().filter_map(|rpc| rpc.call));
        let written = all
            .filter(|other| other.key == call.key)
            .filter_map(KvCall::written_value);
        let mut result = vec![call.execute(self.initial[usize::from(call.key)]).0];
        result.extend(written.map(|value| call.execute(Some(value)).0));
        result.sort_unstable();
        result.dedup();
        result
    }

    /// True if one order of all RPCs explains all answers so far. The result is cached.
    fn is_explained(&mut self, global: &Global) -> bool {
        if let Some(known) = self.explained.get(&global.locals) {
            return *known;
        }
        let explained = {
            let locals = self.locals(global);
            let sessions: Vec<_> = locals.iter().map(|local| local.rpcs.as_slice()).collect();
            find_order(&sessions, &self.initial).is_some()
        };
        self.explained.insert(global.locals, explained);
        explained
    }

    /// Returns the global state in which `node` has received `input`. The services are unchanged.
    fn apply_input(
        &mut self,
        global: &Global,
        node: usize,
        input: Input,
    ) -> Result<Global, Unsearchable> {
        let mut after = *global;
        after.locals[node] = self.actors.step(global.locals[node], input)?;
        Ok(after)
    }

    /// Returns the index of a state of the services, and adds the state if it is new.
    fn intern_store(&mut self, store: Store) -> u32 {
        if let Some(known) = self.store_numbers.get(&store) {
            return *known;
        }
        let number = u32::try_from(self.stores.len()).expect("fewer stores than global states");
        self.stores.push(store.clone());
        self.store_numbers.insert(store, number);
        number
    }
}

fn node_byte(node: usize) -> u8 {
    u8::try_from(node).expect("at most three nodes")
}
