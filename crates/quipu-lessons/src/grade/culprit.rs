//! Finds the step at which a short failing run goes wrong.
//!
//! The harness finds mistakes that are visible in messages, such as an overwritten key. A wrong merge is invisible
//! there. To find it, the workload's checker tests a node's value after each [step](super::steps) against the node's
//! causal past. The search starts at the wrong read, and goes back while the node, or the sender of its message, was
//! already wrong.
//!
//! A message need not carry the whole causal past. The step is therefore a certain cause only if no part of that past
//! explains the new value. A client's request is one only if no merge came before it.

use std::collections::BTreeSet;

use quipu_harness::check::{
    Cause, CauseKind, Checked, FINAL_READ_PREFIX, Finding, Support, Validity,
};
use quipu_harness::history::{Action, Answer, Operation, Options, Outcome, Run};
use quipu_harness::text::printable;
use quipu_harness::workload::{check, value_text};
use quipu_node::Reply;
use quipu_sim::{TraceEvent, TraceKind};
use serde_json::{Map, Value as Json};

use super::steps::{Past, State, Step, Steps, is_between_nodes, uses_store};

/// The maximum number of changes whose subsets are tried as explanations of a value.
const MAX_UNCERTAIN_CHANGES: usize = 7;

/// The maximum length of a value in a sentence.
const MAX_VALUE_CHARS: usize = 60;

/// Makes the first cause in `checked` point to the message at which a run goes wrong.
///
/// A cause of the harness that marks a message gives way only to a more certain one.
pub(crate) fn mark_culprit(options: &Options, run: &Run, steps: &Steps, checked: &mut Checked) {
    let ends_wrong = checked.workload().validity == Validity::Invalid;
    if !ends_wrong && checked.reads.iter().all(|check| check.violations == 0) {
        return;
    }

    // An unexplained cause marks only the wrong reply.
    let is_explained = |cause: &Cause| cause.kind != CauseKind::Unexplained;
    let marked = checked
        .causes
        .first()
        .filter(|cause| is_explained(cause) && cause.message.is_some());
    if marked.is_some_and(Cause::is_sure) {
        return;
    }

    let search = Search {
        options,
        run,
        steps,
    };
    if let Some(cause) = search.wrong_step(wrong_answer(run, checked))
        && (cause.is_sure() || marked.is_none())
    {
        checked.causes.insert(0, cause);
        return;
    }

    if let Some(cause) = checked
        .causes
        .first_mut()
        .filter(|cause| is_explained(cause))
    {
        // A cause without a message is a change that never left its node. If it went to a store, the reader may be at
        // fault instead, and the story marks the wrong reply.
        let request = cause.requests.first().map(|(_, request)| *request);
        cause.message = cause
            .message
            .or_else(|| request.filter(|_| !uses_store(run)));
    } else if ends_wrong {
        let missed = search.missed_change(|reader, change, is_lost| {
            let why = if is_lost {
                "a message was lost, and no later data arrived"
            } else {
                "no later data reached it"
            };
            format!("n{reader} never received {change}: {why}")
        });
        checked.causes.splice(0..0, missed);
    }
}

/// The cause of a run that only needs more time: a change that no message has carried to a node by the deadline.
pub(super) fn late_change(options: &Options, run: &Run, steps: &Steps) -> Option<Cause> {
    let search = Search {
        options,
        run,
        steps,
    };
    search.missed_change(|reader, change, is_lost| {
        let why = if is_lost {
            "A message was lost, and the nodes must repeat it sooner"
        } else {
            "The nodes must send a change sooner"
        };
        format!("Late update: no message has carried {change} to n{reader} by the deadline. {why}")
    })
}

/// The index of the operation to blame in an invalid run: a wrong final read, or else the first one that a check
/// blames, or else the last successful one.
pub(crate) fn wrong_answer(run: &Run, checked: &Checked) -> Option<usize> {
    if checked.verdict != Validity::Invalid {
        return None;
    }

    let finding = checked.workload();
    let is_wrong_final =
        |op: &Operation| op.is_final && op.is_ok() && finding.wrong_finals.contains(&op.process);
    let findings = std::iter::once(finding).chain(&checked.findings);
    let mut blamed = findings.flat_map(|finding| &finding.blamed);
    let mut wrong_reads = checked.reads.iter().flat_map(|check| &check.examples);

    run.history
        .iter()
        .position(is_wrong_final)
        .or_else(|| blamed.next().copied())
        .or_else(|| wrong_reads.next().map(|example| example.operation))
        .or_else(|| run.history.iter().rposition(Operation::is_ok))
}

/// A failing run whose culprit is wanted.
struct Search<'a> {
    options: &'a Options,
    run: &'a Run,
    steps: &'a Steps,
}

/// The reason why a node's value does not fit its causal past.
struct Mismatch {
    sentence: String,
    kind: MismatchKind,
}

enum MismatchKind {
    /// The value lacks a change, or has one too many.
    Value,
    /// The node's replies contradict each other, whichever changes it has received.
    Contradiction,
    /// Another text has the same characters in another order. Either may be the wrong one.
    Disagreement,
}

impl Search<'_> {
    /// The step that led to the wrong reply to `operation`, or else the earliest one after which a node stays wrong.
    fn wrong_step(&self, operation: Option<usize>) -> Option<Cause> {
        let Steps {
            all,
            requests,
            last,
            ..
        } = self.steps;
        let request = operation.and_then(|operation| requests.get(operation));
        let read = all.iter().position(|step| Some(&step.event.id) == request);
        let earliest = || last.values().filter_map(|step| self.origin(*step)).min();

        let index = read.and_then(|read| self.origin(read)).or_else(earliest)?;
        let (sentence, sure) = self.explain(index)?;
        let event = &all[index].event;
        let cause = self.cause(CauseKind::LostUpdate, "laws", event.id, sentence);
        Some(Cause {
            support: Support::Trace.provided(sure),
            delivered_at: Some(event.at),
            ..cause
        })
    }

    /// Follows the wrong value after a step back to the step at which it arose. `None` if the value is right.
    fn origin(&self, mut index: usize) -> Option<usize> {
        let all = &self.steps.all;
        let is_wrong = |index: &usize| self.mismatch_after(*index).is_some();
        self.mismatch_after(index)?;

        loop {
            let step = &all[index];
            let previous = step.previous.filter(is_wrong);
            let Some(earlier) = previous.or_else(|| step.source.filter(is_wrong)) else {
                return Some(index);
            };
            index = earlier;
        }
    }

    /// Describes a step after which its node is wrong. The flag is true if the run proves that the step is at fault.
    fn explain(&self, index: usize) -> Option<(String, bool)> {
        let step = &self.steps.all[index];
        let node = step.node;
        let quoted = |state: &State| Some(printable(&state.text()?, MAX_VALUE_CHARS));

        if let Some(Mismatch { sentence, .. }) = self.mismatch(node, &step.before) {
            let earlier = step
                .previous
                .and_then(|previous| quoted(&self.steps.all[previous].after));
            let how = earlier.map_or_else(
                || "is already wrong".to_owned(),
                |earlier| {
                    format!("has changed from {earlier} without a message, in a timer or a read")
                },
            );
            return Some((
                format!("before the marked step, n{node}'s value {how}: {sentence}"),
                true,
            ));
        }

        let Mismatch { sentence, kind } = self.mismatch_after(index)?;
        let after = quoted(&step.after)?;
        let effect = match quoted(&step.before) {
            Some(before) if before != after => {
                format!("changes n{node}'s value from {before} to {after}")
            }
            _ => format!("leaves n{node}'s value at {after}"),
        };
        let seen = format!("the marked step {effect}");

        // A merge can drop what no read shows, such as one of two adds of an element. A later request then only reveals it.
        if step.event.from.is_client() && self.follows_merge(step) {
            return Some((format!("{seen}. Now {sentence}"), false));
        }

        Some(match kind {
            MismatchKind::Contradiction => {
                (format!("{seen}, which fails a check ({sentence})"), true)
            }
            MismatchKind::Disagreement => (
                format!("{seen}, but {sentence}. One of the two orders is wrong"),
                false,
            ),
            MismatchKind::Value => {
                let ignored = self.ignored_field(step).map_or_else(String::new, |field| {
                    format!(". n{node} has ignored the field `{field}` of that message, and goes on sending its old one")
                });
                (
                    format!("{seen}. Now {sentence}{ignored}"),
                    self.is_inexcusable(step),
                )
            }
        })
    }

    /// The one field in which a peer's message differs from its receiver's own messages, both before and after it.
    fn ignored_field(&self, step: &Step) -> Option<String> {
        let received = &step.event;
        let body = |id| {
            let mut body: Map<String, Json> =
                serde_json::from_str(self.run.bodies.evidence(id)?).ok()?;
            body.remove("msg_id");
            Some(body)
        };
        let theirs = body(received.id).filter(|_| is_between_nodes(received))?;

        let sent = self.run.trace.iter().filter(|it| {
            it.kind == TraceKind::Sent && it.from == received.to && is_between_nodes(it)
        });
        let own = |event: &TraceEvent| body(event.id).filter(|it| it.keys().eq(theirs.keys()));
        let before = sent
            .clone()
            .rev()
            .filter(|it| it.at < received.at)
            .find_map(own)?;
        let after = sent.filter(|it| it.at > received.at).find_map(own)?;

        let mut differing = theirs
            .iter()
            .filter(|(name, value)| before[*name] != **value);
        let (name, value) = differing.next()?;
        let is_ignored = differing.next().is_none() && !value.is_string() && before == after;
        // With the type and one field alone, the whole message is ignored.
        (is_ignored && theirs.len() > 2).then(|| printable(name, MAX_VALUE_CHARS))
    }

    /// True if the node has received a message before this step that can have carried a change.
    fn follows_merge(&self, step: &Step) -> bool {
        let all = &self.steps.all;
        let mut earlier = std::iter::successors(Some(step), |step| all.get(step.previous?));
        earlier.any(|step| {
            let sent_after = step.source.map(|source| &all[source].after.past);
            sent_after.is_some_and(|past| !past.is_disjoint(&self.steps.changes))
        })
    }

    /// True if the values around a step are wrong whatever the messages have carried: no set of changes that explains
    /// the earlier value can grow into one that explains the later value.
    fn is_inexcusable(&self, step: &Step) -> bool {
        let changes = &step.after.past & &self.steps.changes;
        let uncertain: Vec<usize> = changes
            .into_iter()
            .filter(|change| !self.has_acknowledged(step, *change))
            .collect();
        if uncertain.len() > MAX_UNCERTAIN_CHANGES {
            return false;
        }

        // The subsets of `uncertain` that explain a state, as bit masks.
        let explanations = |state: &State| -> Vec<u32> {
            let explains = |subset: &u32| {
                let mut known = state.past.clone();
                for (bit, change) in uncertain.iter().enumerate() {
                    if (subset >> bit) & 1 == 0 {
                        known.remove(change);
                    }
                }
                let fits = |value| self.check(step.node, &known, value).wrong_finals.is_empty();
                state.value.as_ref().is_none_or(fits)
            };
            (0..1 << uncertain.len()).filter(explains).collect()
        };

        let earlier = explanations(&step.before);
        let is_reachable = |later: u32| earlier.iter().any(|earlier| earlier & !later == 0);
        !explanations(&step.after).into_iter().any(is_reachable)
    }

    /// True if the step's node has itself answered an operation by the end of the step.
    fn has_acknowledged(&self, step: &Step, operation: usize) -> bool {
        let request = self.steps.requests[operation];
        let mut events = self
            .run
            .trace
            .iter()
            .skip_while(|event| event.id != request);
        let client = events.next().map(|sent| sent.from);
        let reply = events.find(|event| event.kind == TraceKind::Sent && Some(event.to) == client);
        reply.is_some_and(|reply| reply.from == step.event.to && reply.at <= step.event.at)
    }

    fn mismatch_after(&self, index: usize) -> Option<Mismatch> {
        let step = &self.steps.all[index];
        self.mismatch(step.node, &step.after)
            .or_else(|| self.disagreement(index))
    }

    /// Tests a node's value against its causal past. `None` if it is right or unknown.
    fn mismatch(&self, node: u16, state: &State) -> Option<Mismatch> {
        let value = state.value.as_ref()?;
        let finding = self.check(node, &state.past, value);
        if finding.validity != Validity::Invalid {
            return None;
        }

        let sentence = if let Some(sums) = &finding.acceptable {
            format!(
                "n{node} shows {}, but the adds that can have reached it come to {sums}",
                value_text(value)
            )
        } else {
            let first = finding.details["problems"][0].as_str();
            let problem = first.or(finding.sentence.as_deref())?;
            problem.trim_start_matches(FINAL_READ_PREFIX).to_owned()
        };
        Some(Mismatch {
            sentence,
            kind: if finding.wrong_finals.is_empty() {
                MismatchKind::Contradiction
            } else {
                MismatchKind::Value
            },
        })
    }

    /// Checks a history of the operations `known`, followed by a final read that returns `value`.
    fn check(&self, node: u16, known: &Past, value: &Reply) -> Finding {
        let operations = known.iter().map(|index| &self.run.history[*index]);
        let mut history: Vec<_> = operations.filter(|op| !op.is_final).cloned().collect();
        let end = self.run.ended + self.options.quiet_span();
        history.push(Operation {
            worker: u32::MAX,
            process: u32::MAX,
            node,
            action: Action::Read,
            is_final: true,
            invoked: end,
            completed: end,
            answer: Answer::Given,
            outcome: Outcome::Ok(value.clone()),
        });
        check(self.options, &history, &[]).workload().clone()
    }

    /// Finds an earlier text with the same characters as that after a step, but in another order. Each may be legal by
    /// itself, as with two orders of concurrent insertions.
    fn disagreement(&self, index: usize) -> Option<Mismatch> {
        let characters = |step: &Step| match &step.after.value {
            Some(Reply::Text(text)) => Some(text.chars().collect::<BTreeSet<_>>()),
            _ => None,
        };
        let step = &self.steps.all[index];
        let own = characters(step)?;
        let first = self.steps.all[..index]
            .iter()
            .find(|other| characters(other).as_ref() == Some(&own))?;

        let theirs = printable(&first.after.text()?, MAX_VALUE_CHARS);
        (first.after.value != step.after.value).then(|| Mismatch {
            sentence: format!("n{} has shown {theirs}", first.node),
            kind: MismatchKind::Disagreement,
        })
    }

    /// An acknowledged change that never reached a final read. Marks the first lost message that could have carried it
    /// there, or else the change itself. `describe` gets the reader, a name of the change, and whether a message was lost.
    fn missed_change(&self, describe: fn(u16, &str, bool) -> String) -> Option<Cause> {
        let history = &self.run.history;
        let mut readers = history.iter().filter(|op| op.is_final && op.is_ok());
        let (reader, index) = readers.find_map(|read| {
            let missed = &self.steps.changes - &self.steps.past_of(read.node);
            Some((
                read.node,
                missed.into_iter().find(|index| history[*index].is_ok())?,
            ))
        })?;

        let mut losses = self.steps.losses.iter();
        let loss = losses.find(|loss| loss.receiver == reader && loss.changes.contains(&index));
        let (kind, message) = match loss {
            Some(loss) => (CauseKind::MessageLost, loss.message),
            None => (CauseKind::NeverSent, *self.steps.requests.get(index)?),
        };
        let change = &history[index];
        let name = format!("n{}'s {}", change.node, change.action.name());
        let sentence = describe(reader, &name, loss.is_some());
        Some(self.cause(kind, "gossip", message, sentence))
    }

    /// A certain cause whose story consists of the marked message and all requests.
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
            support: Support::Trace,
            delivered_at: None,
            lesson,
            operation: None,
            message: Some(message),
            evidence: with_clients
                .map(|event| event.id)
                .chain([message])
                .collect(),
            requests: self.steps.requests.iter().copied().enumerate().collect(),
        }
    }
}
