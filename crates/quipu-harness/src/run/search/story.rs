//! Describes an execution as a story, in the same wording as the stories of simulated runs.

use std::fmt::Display;

use quipu_node::{KvRequest, Service};
use quipu_sim::{Endpoint, StoreChange};

use super::actors::Rpc;
use super::definition::{Operation, find_order};
use super::interner::{KvResult, ValueId};
use super::store::RpcId;
use super::world::{Global, Step, World};
use super::{Counterexample, Rule, Unsearchable};

/// Describes an execution that violates the property.
pub(super) fn counterexample(
    world: &mut World<'_, '_>,
    path: &[Step],
    violation: String,
) -> Result<Counterexample, Unsearchable> {
    let mut states = vec![world.initial_state()?];
    for step in path {
        let before = states[states.len() - 1];
        let next = world.successors(&before)?;
        let after = next
            .into_iter()
            .find(|(possible, _)| possible == step)
            .map(|(_, after)| after);
        states.push(after.expect("the path was made of possible steps"));
    }

    let end = states[states.len() - 1];
    let narrator = Narrator {
        world,
        end,
        order: order(world, &end),
    };

    let mut story = Vec::new();
    let mut described = Vec::new();
    for (step, pair) in path.iter().zip(states.windows(2)) {
        story.extend(narrator.describe_step(*step, &pair[0], &described));
        story.extend(narrator.describe_replies(step.node(), &pair[0], &pair[1]));
        if let Step::Answer(id, _) = step {
            described.push(*id);
        }
    }

    let operations = world
        .locals(&end)
        .iter()
        .map(|local| local.request_count)
        .sum();
    let order = narrator
        .order
        .iter()
        .map(|operation| narrator.describe_operation(*operation))
        .collect();
    Ok(Counterexample {
        operations,
        steps: path.len(),
        is_shortest: true,
        story,
        order,
        violation,
    })
}

/// The order that explains the answers at the end. It is needed only with [`Rule::Definition`].
fn order(world: &World<'_, '_>, end: &Global) -> Vec<Operation> {
    let locals = world.locals(end);
    let sessions: Vec<&[Rpc]> = locals.iter().map(|local| local.rpcs.as_slice()).collect();
    match world.rule {
        Rule::Definition => find_order(&sessions, &world.initial).unwrap_or_default(),
        Rule::Maelstrom => Vec::new(),
    }
}

/// Describes the steps of an execution that ends in the state `end`. `order` explains the store's answers in it.
struct Narrator<'t, 'w, 'a> {
    world: &'t World<'w, 'a>,
    end: Global,
    order: Vec<Operation>,
}

impl Narrator<'_, '_, '_> {
    /// Describes a step. `described` holds the RPCs whose answers have arrived before it. Returns `None` for the
    /// arrival of an answer that was described when its RPC was executed.
    fn describe_step(&self, step: Step, before: &Global, described: &[RpcId]) -> Option<String> {
        let node = step.node();
        Some(match step {
            Step::Request(_) => {
                let index = self.world.locals(before)[usize::from(node)].request_count;
                let operation = self.world.program.clients[usize::from(node)][index];
                format!("c{node} asks n{node}: {}", operation.request())
            }
            Step::Execute(id, result, state) | Step::Serve(id, result, state) => {
                let (service, _) = self.request_of(id);
                let source = if service == Service::SeqKv {
                    self.describe_source_state(before, state)
                } else {
                    String::new()
                };
                let is_awaited = self.is_awaited(before, id);
                self.describe_exchange(id, result, &source, is_awaited)
            }
            Step::Answer(id, result) => {
                if self.world.store(before).has_executed(id) {
                    return None;
                }
                let source = self.describe_position(id, described);
                self.describe_exchange(id, result, &source, true)
            }
            Step::GiveUp(id) => {
                let (service, request) = self.request_of(id);
                format!("n{node} asked {service}: {request}, and gives up waiting for the answer")
            }
            Step::Timer(_) => format!("a timer fires on n{node}"),
            Step::Receive(_, from, message) => {
                format!(
                    "n{from} sends n{node}: {}",
                    self.world.actors.message(message)
                )
            }
        })
    }

    /// Describes an RPC with its answer. `source` is a remark on the store's state that the answer comes from.
    fn describe_exchange(
        &self,
        id: RpcId,
        result: KvResult,
        source: &str,
        is_awaited: bool,
    ) -> String {
        let (service, request) = self.request_of(id);
        let answer = match self.world.actors.interner.answer(result) {
            Ok(answer) => answer.to_string(),
            Err(error) => error.to_string(),
        };
        let node = id.0;
        if is_awaited {
            format!("n{node} asks {service}: {request}; {service} answers: {answer}{source}")
        } else {
            format!(
                "an earlier request of n{node} reaches {service} late: {request}; {service} answers: {answer}{source}"
            )
        }
    }

    /// Describes the answers that a node gave to its client in a step.
    fn describe_replies(&self, node: u8, before: &Global, after: &Global) -> Vec<String> {
        let before = self.world.locals(before)[usize::from(node)];
        let after = self.world.locals(after)[usize::from(node)];
        let known = |index: usize| before.replies.get(index).is_some_and(Option::is_some);
        let new = after
            .replies
            .iter()
            .enumerate()
            .filter(|(index, _)| !known(*index));
        new.filter_map(|(_, reply)| Some(format!("n{node} answers c{node}: {}", reply.as_ref()?)))
            .collect()
    }

    fn rpc(&self, id: RpcId) -> &Rpc {
        let local = self.world.actors.local(self.end.locals[usize::from(id.0)]);
        &local.rpcs[usize::from(id.1)]
    }

    fn request_of(&self, id: RpcId) -> (Service, KvRequest) {
        match self.rpc(id).call {
            Some(call) => (Service::SeqKv, self.world.actors.interner.request(call)),
            None => (Service::LinTso, KvRequest::Timestamp),
        }
    }

    fn is_awaited(&self, before: &Global, (node, index): RpcId) -> bool {
        let local = self.world.actors.local(before.locals[usize::from(node)]);
        local.rpcs[usize::from(index)].is_open()
    }

    /// Names the state of Maelstrom's store that an answer comes from.
    fn describe_source_state(&self, before: &Global, state: u8) -> String {
        let store = self.world.store(before);
        let newest = store.newest();
        let changes = store
            .changes
            .iter()
            .map(|change| (usize::from(change.by), change.key, change.to));
        let missed = self
            .to_store_changes(changes)
            .split_off(usize::from(state.min(newest)));
        describe_missed(&missed)
    }

    /// Names the store's state that an answer comes from, under [`Rule::Definition`]. The answer misses the changes
    /// that the story has already described, but that come after it in the explaining order.
    fn describe_position(&self, id: RpcId, described: &[RpcId]) -> String {
        let is_this = |operation: &Operation| is_same_rpc(*operation, id);
        let Some(here) = self.order.iter().position(is_this) else {
            return String::new();
        };

        let mut map = self.world.initial;
        let mut changes = Vec::new();
        let mut is_missed = Vec::new();
        for (index, operation) in self.order.iter().enumerate() {
            let local = self.world.actors.local(self.end.locals[operation.0]);
            let Some(call) = local.rpcs[operation.1].call else {
                continue;
            };
            let current = &mut map[usize::from(call.key)];
            let (_, updated) = call.execute(*current);
            let Some(to) = updated else {
                continue;
            };
            if updated == *current {
                continue;
            }
            *current = updated;

            let is_described = index == here
                || described
                    .iter()
                    .any(|described| is_same_rpc(*operation, *described));
            is_missed.push(is_described && index > here);
            changes.push((operation.0, call.key, to));
        }

        let all = self
            .to_store_changes(changes.into_iter())
            .into_iter()
            .zip(is_missed);
        let missed: Vec<StoreChange> = all
            .filter(|(_, is_missed)| *is_missed)
            .map(|(change, _)| change)
            .collect();
        describe_missed(&missed)
    }

    /// Converts changes, given as node, key and new value, to the simulator's type, which also has the previous value.
    fn to_store_changes(
        &self,
        changes: impl Iterator<Item = (usize, u8, ValueId)>,
    ) -> Vec<StoreChange> {
        let interner = &self.world.actors.interner;
        let mut current = self
            .world
            .initial
            .map(|value| value.map(|id| interner.resolve(id).clone()));
        let change = |(state, (by, key, to)): (u64, (usize, u8, ValueId))| {
            let to = interner.resolve(to).clone();
            let by = Endpoint::Node(u16::try_from(by).unwrap_or_default());
            let from = current[usize::from(key)].replace(to.clone());
            StoreChange {
                state,
                by,
                key: interner.resolve_key(key).clone(),
                from,
                to,
            }
        };
        (1..).zip(changes).map(change).collect()
    }

    /// Describes an operation of the order in one line.
    fn describe_operation(&self, (node, index): Operation) -> String {
        let id = (
            u8::try_from(node).unwrap_or_default(),
            u8::try_from(index).unwrap_or_default(),
        );
        let (_, request) = self.request_of(id);
        let answer: Box<dyn Display> = match self.rpc(id).result() {
            None => Box::new("not answered (yet)"),
            Some(result) => match self.world.actors.interner.answer(result) {
                Ok(answer) => Box::new(answer),
                Err(error) => Box::new(error),
            },
        };
        format!("n{node}: {request}: {answer}")
    }
}

fn is_same_rpc(operation: Operation, id: RpcId) -> bool {
    operation == (usize::from(id.0), usize::from(id.1))
}

/// A remark on the changes that an answer of the store does not reflect. Empty if there are none.
fn describe_missed(missed: &[StoreChange]) -> String {
    let describe = |it: &StoreChange| format!("{} set key {} to {}", it.by, it.key, it.to);
    let changes: Vec<_> = missed.iter().map(describe).collect();
    if changes.is_empty() {
        return String::new();
    }
    format!(", from an old state, before {}", changes.join(" and "))
}
