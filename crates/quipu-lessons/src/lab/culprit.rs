//! Finds the step at which a short failing run goes wrong.
//!
//! The harness finds mistakes that are visible in messages, such as an overwritten key. A wrong merge is invisible
//! there. To find it, the receiver is read after each delivery ([`super::probe`]), and the workload's checker tests
//! that value against the node's *causal past*: the operations that a sequence of messages can have carried to it. The
//! culprit is the earliest delivery after which a node stays wrong. An error that a later message repairs is ignored.

use quipu_harness::check::{Cause, CauseKind, Checked, FINAL_READ_PREFIX, Validity};
use quipu_harness::history::{Action, Answer, Operation, Options, Outcome, Run};
use quipu_harness::run::shrink::ScriptedRun;
use quipu_harness::workload::check;
use quipu_harness::world::MakeNode;
use quipu_node::Reply;
use quipu_sim::{Endpoint, TraceEvent, TraceKind};

use super::probe;

/// A set of operations, one bit per index in the history. Shrunk runs have far fewer than 128.
type Past = u128;

/// The value of a node right after the delivery of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reading {
    /// The id of the message.
    pub message: u64,
    /// The result of a read, as text.
    pub value: String,
}

/// Finds the message at which a run goes wrong, and makes the first cause in `checked` point to it. A cause that
/// already explains a message stays as it is, and nothing is marked unless the workload's check or a check of the reads
/// has failed. `run` is the complete, traced run of `failing`.
///
/// Returns the value of the receiver after each delivery, where it can be probed. Does nothing for a run of more than
/// 128 operations.
pub fn mark_culprit(
    failing: &ScriptedRun,
    make: &MakeNode,
    run: &Run,
    checked: &mut Checked,
) -> Vec<Reading> {
    if run.history.len() > Past::BITS as usize {
        return Vec::new();
    }

    let values = probe::values(failing, make, run);
    // An unexplained cause marks only the wrong reply.
    let is_explained = |cause: &Cause| cause.kind != CauseKind::Unexplained;
    let is_marked = checked
        .causes
        .first()
        .is_some_and(|cause| is_explained(cause) && cause.message.is_some());
    let ends_wrong = checked.workload().validity == Validity::Invalid;
    if !is_marked && (ends_wrong || checked.reads.iter().any(|check| check.violations > 0)) {
        let walk = Walk::through(&failing.options, run, &values);
        if let Some(cause) = walk.wrong_step() {
            checked.causes.insert(0, cause);
        } else if let Some(cause) = checked
            .causes
            .first_mut()
            .filter(|cause| is_explained(cause))
        {
            // The cause is a change that never left its node.
            cause.message = cause.requests.first().map(|(_, request)| *request);
        } else if ends_wrong {
            checked.causes.splice(0..0, walk.missed_change());
        }
    }

    let reading = |(event, value): (&TraceEvent, Option<Reply>)| {
        Some(Reading {
            message: event.id,
            value: value_text(&value?),
        })
    };
    run.trace.iter().zip(values).filter_map(reading).collect()
}

/// The value in the reply to a read.
fn value_text(reply: &Reply) -> String {
    reply.to_string().trim_start_matches("read_ok ").to_owned()
}

/// One pass over a trace, which tracks the causal past of every node and message.
struct Walk<'a> {
    options: &'a Options,
    run: &'a Run,
    nodes: Vec<Replica<'a>>,
    /// The id and the causal past of each message.
    messages: Vec<(u64, Past)>,
    /// The id of the request of each operation that has begun.
    requests: Vec<u64>,
}

/// The state of a node during a [`Walk`].
#[derive(Clone, Default)]
struct Replica<'a> {
    past: Past,
    value: Option<&'a Reply>,
    /// The trace index of the delivery since which the value has been wrong, and a description of the error.
    wrong_since: Option<(usize, String)>,
}

impl<'a> Walk<'a> {
    /// Walks through the whole trace. `values` has the probed value, if any, for each of its events.
    fn through(options: &'a Options, run: &'a Run, values: &'a [Option<Reply>]) -> Self {
        let nodes = vec![Replica::default(); options.node_count.into()];
        let mut walk = Self {
            options,
            run,
            nodes,
            messages: Vec::new(),
            requests: Vec::new(),
        };
        for (index, (event, value)) in run.trace.iter().zip(values).enumerate() {
            match (&event.kind, event.to) {
                (TraceKind::Sent, _) => walk.on_send(event),
                (TraceKind::Received | TraceKind::Duplicated, Endpoint::Node(node)) => {
                    walk.on_delivery(index, node, value.as_ref());
                }
                _ => {}
            }
        }
        walk
    }

    fn on_send(&mut self, event: &TraceEvent) {
        // Requests are sent in the order of the history.
        let next = self.requests.len();
        let begins = |op: &Operation| op.invoked == event.at && event.to == Endpoint::Node(op.node);
        let past = match event.from {
            Endpoint::Node(node) => self.nodes[usize::from(node)].past,
            Endpoint::Client(_) if self.run.history.get(next).is_some_and(begins) => {
                self.requests.push(event.id);
                1 << next
            }
            Endpoint::Client(_) => 0,
            // A store may pass on anything that it has received.
            Endpoint::Service(_) => self.nodes.iter().fold(0, |all, node| all | node.past),
        };
        self.messages.push((event.id, past));
    }

    /// Extends a node's causal past by the message at `index` of the trace, and checks the node's new value.
    fn on_delivery(&mut self, index: usize, node: u16, value: Option<&'a Reply>) {
        let message_past = self.past_of(self.run.trace[index].id);
        let replica = &mut self.nodes[usize::from(node)];
        replica.past |= message_past;
        replica.value = value;

        let error = value.and_then(|value| self.describe_error(node, value));
        let wrong_since = &mut self.nodes[usize::from(node)].wrong_since;
        *wrong_since = error.map(|error| wrong_since.take().unwrap_or((index, error)));
    }

    fn past_of(&self, message: u64) -> Past {
        self.messages
            .iter()
            .rfind(|(id, _)| *id == message)
            .map_or(0, |(_, past)| *past)
    }

    /// The operations of a set, with their indices.
    fn operations(&self, past: Past) -> impl Iterator<Item = (usize, &'a Operation)> + use<'a> {
        self.run
            .history
            .iter()
            .enumerate()
            .filter(move |(index, _)| past >> index & 1 == 1)
    }

    /// The operations of a set that are not reads.
    fn without_reads(&self, past: Past) -> Past {
        let changes = self
            .operations(past)
            .filter(|(_, op)| op.action != Action::Read);
        changes.fold(0, |all, (index, _)| all | 1 << index)
    }

    /// Describes why `value` is wrong for the node's causal past. `None` if it is right.
    fn describe_error(&self, node: u16, value: &Reply) -> Option<String> {
        let past = self.nodes[usize::from(node)].past;
        let causal_past = self.operations(past).filter(|(_, op)| !op.is_final);
        let mut history: Vec<Operation> = causal_past.map(|(_, op)| op.clone()).collect();
        history.push(Operation {
            worker: u32::MAX,
            process: u32::MAX,
            node,
            action: Action::Read,
            is_final: true,
            invoked: self.run.ended,
            completed: self.run.ended,
            answer: Answer::Given,
            outcome: Outcome::Ok(value.clone()),
        });

        let checked = check(self.options, &history, &[]);
        let finding = checked.workload();
        let shows = format!("n{node} shows {}", value_text(value));
        let error = match (finding.validity, &finding.acceptable) {
            (Validity::Invalid, Some(sums)) => {
                format!("{shows}, but the sum of the adds it could have heard about is {sums}")
            }
            (Validity::Invalid, None) => {
                let detail = finding
                    .sentence
                    .as_deref()
                    .and_then(|text| text.strip_prefix(FINAL_READ_PREFIX));
                detail.map_or_else(
                    || format!("{shows}, which is wrong"),
                    |detail| format!("a read at {detail}"),
                )
            }
            _ => format!("{shows}, but {}", self.disagreement(past, value)?),
        };
        Some(format!("after the marked step, {error}"))
    }

    /// Names a node that knows the same changes and shows another text. Each text may be legal by itself, as with two
    /// orders of concurrent insertions. Values of other types are not compared.
    fn disagreement(&self, past: Past, value: &Reply) -> Option<String> {
        self.nodes.iter().enumerate().find_map(|(node, other)| {
            let theirs = other.value?;
            let differs = matches!(theirs, Reply::Text(_)) && theirs != value;
            (differs && self.without_reads(other.past) == self.without_reads(past)).then(|| {
                format!(
                    "n{node} shows {} after the same changes",
                    value_text(theirs)
                )
            })
        })
    }

    /// The cause that marks the earliest delivery after which a node stays wrong.
    fn wrong_step(&self) -> Option<Cause> {
        let wrong = self
            .nodes
            .iter()
            .filter_map(|node| node.wrong_since.as_ref());
        let (index, error) = wrong.min_by_key(|(index, _)| *index)?;
        Some(self.cause(
            CauseKind::LostUpdate,
            "laws",
            self.run.trace[*index].id,
            error.clone(),
        ))
    }

    /// An acknowledged change that never reached a final read. Marks the first lost message that would have carried it
    /// there, or else the change itself.
    fn missed_change(&self) -> Option<Cause> {
        let mut readers = self
            .run
            .history
            .iter()
            .filter(|op| op.is_final && op.is_ok());
        let (reader, (index, change)) = readers.find_map(|read| {
            let missed = self.without_reads(!self.nodes[usize::from(read.node)].past);
            Some((
                read.node,
                self.operations(missed).find(|(_, op)| op.is_ok())?,
            ))
        })?;

        let lost = self.run.trace.iter().find(|event| {
            let is_lost =
                matches!(event.kind, TraceKind::Lost(_)) && event.to == Endpoint::Node(reader);
            is_lost && self.past_of(event.id) >> index & 1 == 1
        });

        let (kind, message, why) = match lost {
            Some(lost) => (
                CauseKind::MessageLost,
                lost.id,
                "a message was lost, and no later one arrived",
            ),
            None => (
                CauseKind::NeverSent,
                *self.requests.get(index)?,
                "no later message reached it",
            ),
        };
        let sentence = format!(
            "n{reader} never received n{}'s {}: {why}",
            change.node,
            change.action.name()
        );
        Some(self.cause(kind, "gossip", message, sentence))
    }

    /// A cause whose story consists of the marked message and all requests.
    fn cause(
        &self,
        kind: CauseKind,
        lesson: &'static str,
        message: u64,
        sentence: String,
    ) -> Cause {
        let with_clients = self
            .run
            .trace
            .iter()
            .filter(|event| event.from.is_client() || event.to.is_client());
        Cause {
            kind,
            sentence,
            sure: true,
            lesson,
            operation: None,
            message: Some(message),
            evidence: with_clients
                .map(|event| event.id)
                .chain([message])
                .collect(),
            requests: self.requests.iter().copied().enumerate().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use quipu_harness::history::{Plan, Workload};
    use quipu_harness::run::simulate;

    use super::*;
    use crate::lab::Lab;
    use crate::test_node::TestNode;
    use crate::toys::{Gossiping, LastWriter, OneNumber, ROUND};

    /// Shrinks the run of `seed`. Returns the trace event that sends the marked message, and the cause's sentence.
    fn culprit(node: &TestNode, workload: Workload, seed: u64) -> (TraceEvent, String) {
        let options = Options {
            workload,
            node_count: 3,
            rate: 50.0,
            time_limit: 1,
            quiet_time: 1.0,
            ..Options::default()
        };
        let failing = Lab::quiet(None)
            .shortest(node, &options, seed)
            .unwrap()
            .unwrap();
        let plan = Plan::Script(failing.script.clone());
        let (run, mut checked) = simulate(
            &failing.options,
            &plan,
            failing.world_seed,
            &node.make,
            true,
        )
        .unwrap();
        mark_culprit(&failing, &node.make, &run, &mut checked);
        let cause = checked
            .causes
            .first()
            .unwrap_or_else(|| panic!("seed {seed}: no cause"));
        let sent = run
            .trace
            .iter()
            .find(|event| Some(event.id) == cause.message)
            .unwrap();
        (sent.clone(), cause.sentence.clone())
    }

    #[test]
    fn the_merge_that_loses_an_update_is_marked() {
        let maximum = TestNode::gossiping("", || Gossiping::in_rounds(OneNumber::default(), ROUND));
        let last_writer =
            TestNode::gossiping("", || Gossiping::in_rounds(LastWriter::default(), ROUND));
        for (node, workload) in [
            (maximum, Workload::GCounter),
            (last_writer, Workload::MvRegister),
        ] {
            for seed in 0..3 {
                let (sent, sentence) = culprit(&node, workload, seed);
                assert!(
                    !sent.from.is_client() && !sent.to.is_client(),
                    "{workload}, seed {seed}: {sent:?}"
                );
                assert!(
                    sentence.contains(&sent.to.to_string()),
                    "{workload}, seed {seed}: {sentence}"
                );
            }
        }
    }

    #[test]
    fn an_add_that_never_leaves_its_node_is_marked() {
        let silent = TestNode::gossiping("", || {
            Gossiping::in_rounds(OneNumber::default(), ROUND * 100_000)
        });
        let (sent, _) = culprit(&silent, Workload::GCounter, 0);
        assert!(
            sent.from.is_client() && sent.label.starts_with("add"),
            "{sent:?}"
        );
    }
}
