//! `queue`: clients put jobs into a queue, and do jobs as the workers of common packages do.
//!
//! If jobs may be lost, a worker removes a job when it takes it. Otherwise, it moves the job to a list of its own, does
//! the work, and removes the job there.
//!
//! At the end, each worker looks for jobs in its own list, as it does when it starts, and all together empty the queue. A job
//! that appears only then was late, not lost.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use quipu_maelstrom::ReplyShape;
use quipu_node::{Answer, Reply, Request, Value};
use serde_json::json;

use super::{Generator, LastRead, Rules, element_of, with_last_reads};
use crate::check::reads::{MIN_ANSWERS, SERVED_SHARE};
use crate::check::{Finding, Incarnations, Proof, Validity};
use crate::history::{Action, Delivery, Operation, Outcome};
use crate::text::counted;

const NEVER_ENQUEUED: &str = "a job is done that was never accepted";
const TWICE: &str = "a job is done twice";
const LOST: &str = "an acknowledged job is lost";
const NEARLY_ALL: &str = "nearly all jobs are lost";

/// The number of jobs after which the queue begins to shrink or to grow.
const PHASE: u64 = 64;

pub(super) struct Queue;

impl Rules for Queue {
    fn draw(&self, generator: &mut Generator) -> Action {
        // The queue grows and shrinks in turn. At most one worker waits for a job that does not exist yet.
        let grows = (generator.made / PHASE).is_multiple_of(2);
        let enqueues = match generator.taken.cmp(&generator.made) {
            Ordering::Less => generator.rng.below(4) < if grows { 3 } else { 1 },
            Ordering::Equal => generator.rng.below(4) > 0,
            Ordering::Greater => true,
        };

        if enqueues {
            return Action::Enqueue(generator.next_number());
        }
        generator.taken += 1;
        if generator.delivery == Delivery::AtMostOnce {
            Action::Dequeue
        } else {
            Action::Reserve
        }
    }

    fn draw_for(&self, client: &LastRead, generator: &mut Generator) -> Action {
        // Without this correction, the clients of a dead node would make the others wait at an empty queue.
        generator.taken = generator.taken.saturating_add_signed(client.jobs.miscount);
        match client.jobs.finished.first() {
            Some(job) => Action::Acknowledge(*job),
            None => self.draw(generator),
        }
    }

    fn request(&self, action: &Action, client: &LastRead) -> Option<(Request, ReplyShape)> {
        let worker = ("worker", u64::from(client.worker).into());
        let (fields, shape) = match action {
            Action::Enqueue(job) => (vec![("job", (*job).into())], ReplyShape::Add),
            Action::Dequeue => (vec![], ReplyShape::ReadKey),
            Action::Reserve => (vec![worker], ReplyShape::ReadKey),
            Action::Recover => (vec![worker], ReplyShape::ReadElements),
            Action::Acknowledge(job) => (vec![worker, ("job", (*job).into())], ReplyShape::Add),
            _ => return None,
        };
        Some((
            Request::Custom {
                kind: action.name().into(),
                fields: Value::map(fields),
            },
            shape,
        ))
    }

    fn check_history(&self, incarnations: &Incarnations, history: &[Operation]) -> Finding {
        let delivery = incarnations.options().delivery;
        let found = Found::new(history);

        let mut errors = vec![(NEVER_ENQUEUED, &found.never_enqueued)];
        if delivery != Delivery::AtLeastOnce {
            errors.push((TWICE, &found.twice));
        }
        let inconclusive_reason = found.inconclusive_reason(history);
        if delivery != Delivery::AtMostOnce && inconclusive_reason.is_none() {
            errors.push((LOST, &found.lost));
        }
        errors.retain(|(_, proofs)| !proofs.is_empty());

        let mut kinds: Vec<_> = errors.iter().map(|(kind, _)| *kind).collect();
        if delivery == Delivery::AtMostOnce && found.is_useless() {
            kinds.push(NEARLY_ALL);
        }
        let proofs: Vec<Proof> = errors
            .iter()
            .flat_map(|(_, proofs)| *proofs)
            .cloned()
            .collect();

        let details = json!({
            "acknowledged-count": found.accepted,
            "done-count": found.done,
            "late-count": found.late,
            "lost-count": found.lost.len(),
            "repeated-count": found.twice.len(),
            "unknown-count": found.never_enqueued.len(),
            "problems": proofs
                .iter()
                .take(10)
                .map(|proof| json!({ "ops": proof.operations, "why": proof.sentence }))
                .collect::<Vec<_>>(),
        });
        let validity = if found.accepted == 0 && kinds.is_empty() {
            Validity::Unknown
        } else {
            Validity::of(kinds.is_empty())
        };
        let blamed = proofs
            .iter()
            .flat_map(|proof| &proof.operations)
            .copied()
            .collect();
        let sentence = Some(found.sentence(proofs.first()));
        let finding = Finding {
            blamed,
            proofs,
            kinds,
            ..Finding::new("workload", validity, details, sentence)
        };
        if delivery == Delivery::AtMostOnce {
            finding
        } else {
            finding.unknown_if(inconclusive_reason)
        }
    }

    /// A server can accept jobs and report an empty queue although it hands out none.
    fn is_progress(&self, op: &Operation) -> bool {
        matches!(&op.outcome, Outcome::Ok(reply) if !jobs(reply).is_empty())
    }

    fn final_read(&self, _: &[Operation]) -> Action {
        Action::Recover
    }

    fn next_final_read(&self, client: &LastRead) -> Option<Action> {
        client.jobs.may_have_more.then_some(Action::Dequeue)
    }
}

/// The jobs of a worker, which it remembers when its connection breaks.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Jobs {
    /// Finished jobs that may still be in the worker's own list.
    finished: Vec<u64>,
    /// True if the queue was not empty when the worker last looked, or if it has not looked yet.
    may_have_more: bool,
    /// The number of jobs by which the generator overestimates the queue, because the last request was refused.
    miscount: i64,
}

impl Jobs {
    /// Updates the jobs after an operation. The worker does each job as soon as it has it.
    pub(super) fn record(&mut self, action: &Action, outcome: &Outcome) {
        self.miscount = match (action, outcome) {
            (Action::Enqueue(_), Outcome::Fail(_)) => 1,
            (Action::Dequeue | Action::Reserve, Outcome::Fail(_)) => -1,
            _ => 0,
        };

        let Outcome::Ok(reply) = outcome else {
            self.may_have_more = false;
            return;
        };
        let jobs = jobs(reply);
        match action {
            Action::Reserve => self.finished.extend(jobs.iter().filter_map(element_of)),
            Action::Recover => {
                let finished = jobs.iter().filter_map(element_of).collect();
                *self = Self {
                    finished,
                    may_have_more: true,
                    miscount: 0,
                };
            }
            Action::Acknowledge(job) => self.finished.retain(|finished| finished != job),
            Action::Dequeue => self.may_have_more = !jobs.is_empty(),
            _ => {}
        }
    }
}

/// The jobs in a reply.
fn jobs(reply: &Reply) -> &[Value] {
    match reply {
        Reply::Kv(Answer::Value(Value::Null)) => &[],
        Reply::Kv(Answer::Value(job)) => std::slice::from_ref(job),
        Reply::Elements(jobs) => jobs,
        _ => &[],
    }
}

/// The anomalies of a history, and the numbers of jobs.
#[derive(Default)]
struct Found {
    never_enqueued: Vec<Proof>,
    twice: Vec<Proof>,
    lost: Vec<Proof>,
    /// Acknowledged jobs.
    accepted: usize,
    /// Acknowledged jobs that were done.
    done: usize,
    /// Acknowledged jobs that were done at the end only.
    late: usize,
}

impl Found {
    fn new(history: &[Operation]) -> Self {
        let mut found = Self::default();
        let mut done: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
        for (index, (op, client)) in with_last_reads(history).enumerate() {
            let Outcome::Ok(reply) = &op.outcome else {
                continue;
            };
            for job in jobs(reply) {
                match element_of(job) {
                    // The worker remembers that it has done this job.
                    Some(job)
                        if op.action == Action::Recover && client.jobs.finished.contains(&job) => {}
                    Some(job) => done.entry(job).or_default().push(index),
                    None => {
                        let sentence =
                            format!("n{} handed out {job}, which nobody had enqueued", op.node);
                        found.never_enqueued.push(Proof::of(sentence, vec![index]));
                    }
                }
            }
        }

        let emptied = history.iter().rposition(|op| op.is_final && is_empty(op));
        for (index, op) in history.iter().enumerate() {
            let Action::Enqueue(job) = op.action else {
                continue;
            };
            let times = done.remove(&job).unwrap_or_default();
            found.count(op, index, job, &times, emptied, history);
        }

        for (job, times) in done {
            let sentence = format!(
                "n{} handed out job {job}, which nobody had enqueued",
                history[times[0]].node
            );
            found.never_enqueued.push(Proof::of(sentence, times));
        }
        found
    }

    /// Classifies the job that the operation `index` enqueued. `times` are the operations that handed it out.
    fn count(
        &mut self,
        op: &Operation,
        index: usize,
        job: u64,
        times: &[usize],
        emptied: Option<usize>,
        history: &[Operation],
    ) {
        let node = |index: usize| history[index].node;
        if let [one, other, ..] = times {
            let one_node = node(*one);
            let other_node = node(*other);
            let sentence = if one_node == other_node {
                format!("n{one_node} handed out job {job} twice")
            } else {
                format!("n{one_node} and n{other_node} both handed out job {job}")
            };
            self.twice
                .push(Proof::of(sentence, vec![index, *one, *other]));
        }

        match (&op.outcome, times) {
            (Outcome::Fail(_), [first, ..]) => {
                let sentence = format!(
                    "n{} refused job {job}, but n{} handed it out",
                    op.node,
                    node(*first)
                );
                self.never_enqueued
                    .push(Proof::of(sentence, vec![index, *first]));
            }
            (Outcome::Ok(_), []) => {
                let sentence = format!("n{} acknowledged job {job}, but nobody got it", op.node);
                self.lost.push(Proof::of(
                    sentence,
                    [index].into_iter().chain(emptied).collect(),
                ));
            }
            (Outcome::Ok(_), [first, ..]) => {
                self.done += 1;
                self.late += usize::from(history[*first].is_final);
            }
            _ => {}
        }
        self.accepted += usize::from(op.is_ok());
    }

    /// The reason why the missing jobs may not be lost, if there is one.
    fn inconclusive_reason(&self, history: &[Operation]) -> Option<String> {
        if self.lost.is_empty() {
            return None;
        }

        let missing = format!("{} missing", counted(self.lost.len(), "job"));
        let finals = || history.iter().filter(|op| op.is_final);
        if let Some(unread) = finals().find(|op| op.action == Action::Recover && !op.is_ok()) {
            return Some(format!(
                "{missing}, but a worker at n{} could not read its own list",
                unread.node
            ));
        }
        if !finals().any(is_empty) {
            return Some(format!(
                "{missing}, but the queue was not emptied at the end"
            ));
        }

        // An answer with a job may have been lost after the job was removed.
        let unanswered = history
            .iter()
            .filter(|op| op.action == Action::Dequeue && op.is_unknown())
            .count();
        (self.lost.len() <= unanswered).then(|| {
            format!(
                "{missing}, but {} to take a job got no answer",
                counted(unanswered, "request")
            )
        })
    }

    /// True if the queue delivers hardly anything.
    const fn is_useless(&self) -> bool {
        self.accepted >= MIN_ANSWERS as usize && self.done * (SERVED_SHARE as usize) < self.accepted
    }

    /// The numbers of anomalies, also of those that the delivery guarantee allows, and the first error.
    fn sentence(&self, first: Option<&Proof>) -> String {
        let counts = [
            (&self.never_enqueued, "from nowhere"),
            (&self.twice, "done twice"),
            (&self.lost, "lost"),
        ];
        let counts = counts.iter().filter(|(found, _)| !found.is_empty());
        let counts: Vec<_> = counts
            .map(|(found, description)| format!("{} {description}", counted(found.len(), "job")))
            .collect();
        match first {
            Some(first) => format!("{}; {}", counts.join(", "), first.sentence),
            None if self.accepted == 0 => "no job was enqueued".into(),
            None if counts.is_empty() => format!("{} done, each once", counted(self.done, "job")),
            None => format!("{}, which the promise allows", counts.join(", ")),
        }
    }
}

/// True if the operation found the queue empty.
fn is_empty(op: &Operation) -> bool {
    op.action == Action::Dequeue
        && matches!(&op.outcome, Outcome::Ok(reply) if jobs(reply).is_empty())
}
