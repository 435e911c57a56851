//! `queue`: clients put jobs into a queue, and do jobs as the workers of common packages do.
//!
//! With at-most-once delivery, a worker removes a job when it takes it (`BRPOP`). Otherwise, it moves the job to a list
//! of its own (`BLMOVE`), does the work, and removes the job there (`LREM`).
//!
//! At the end, each worker looks for jobs in its own list, as it would after a restart, and then all workers drain the
//! queue. A job that appears only then was late, not lost.
//!
//! A job may be missing if its `LPUSH` got no reply, and the verdict is *unknown* if a `BRPOP` without a reply may have
//! taken it. The order of jobs is not checked. Clients never crash between the work and `LREM`; a real worker that does
//! will repeat its job on any server.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use quipu_maelstrom::ReplyShape;
use quipu_node::{Answer, Reply, Request, Value};
use serde_json::json;

use super::{ClientView, Generator, Rules, element_of, with_client_views};
use crate::check::reads::{MIN_ANSWERS, SERVED_SHARE};
use crate::check::{Finding, FindingName, Incarnations, Proof, Validity};
use crate::history::{Action, Delivery, Operation, Outcome};
use crate::text::counted;

const NEVER_ENQUEUED: &str = "a job is done that was never accepted";
const TWICE: &str = "a job is done twice";
const LOST: &str = "an acknowledged job is lost";
const NEARLY_ALL: &str = "nearly all jobs are lost";

/// The number of enqueued jobs after which the queue switches between growing and shrinking.
const PHASE: u64 = 64;

pub(super) struct Queue;

impl Rules for Queue {
    fn draw(&self, generator: &mut Generator) -> Action {
        // The queue grows and shrinks in turn. At most one worker waits for a job that does not exist yet.
        let grows = (generator.number_count / PHASE).is_multiple_of(2);
        let enqueues = match generator.dequeue_count.cmp(&generator.number_count) {
            Ordering::Less => generator.rng.below(4) < if grows { 3 } else { 1 },
            Ordering::Equal => generator.rng.below(4) > 0,
            Ordering::Greater => true,
        };

        if enqueues {
            return Action::Enqueue(generator.next_number());
        }
        generator.dequeue_count += 1;
        if generator.delivery == Delivery::AtMostOnce {
            Action::Dequeue
        } else {
            Action::Reserve
        }
    }

    fn draw_for(&self, client: &ClientView, generator: &mut Generator) -> Action {
        // Without this correction, the clients of a dead node would make the others wait at an empty queue.
        generator.dequeue_count = generator
            .dequeue_count
            .saturating_add_signed(client.jobs.miscount);
        match client.jobs.finished.first() {
            Some(job) => Action::Acknowledge(*job),
            None => self.draw(generator),
        }
    }

    fn request(&self, action: &Action, client: &ClientView) -> Option<(Request, ReplyShape)> {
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
        let report = JobReport::new(history);

        let mut errors = vec![(NEVER_ENQUEUED, &report.never_enqueued)];
        if delivery != Delivery::AtLeastOnce {
            errors.push((TWICE, &report.twice));
        }
        let inconclusive_reason = report.inconclusive_reason(history);
        if delivery != Delivery::AtMostOnce && inconclusive_reason.is_none() {
            errors.push((LOST, &report.lost));
        }
        errors.retain(|(_, proofs)| !proofs.is_empty());

        let mut kinds: Vec<_> = errors.iter().map(|(kind, _)| *kind).collect();
        if delivery == Delivery::AtMostOnce && report.delivers_too_few() {
            kinds.push(NEARLY_ALL);
        }
        let proofs: Vec<Proof> = errors
            .iter()
            .flat_map(|(_, proofs)| *proofs)
            .cloned()
            .collect();

        let details = json!({
            "acknowledged-count": report.accepted,
            "done-count": report.done,
            "late-count": report.late,
            "lost-count": report.lost.len(),
            "repeated-count": report.twice.len(),
            "unknown-count": report.never_enqueued.len(),
            "problems": proofs
                .iter()
                .take(10)
                .map(|proof| json!({ "ops": proof.operations, "why": proof.sentence }))
                .collect::<Vec<_>>(),
        });
        let validity = if report.accepted == 0 && kinds.is_empty() {
            Validity::Unknown
        } else {
            Validity::of(kinds.is_empty())
        };
        let blamed = proofs
            .iter()
            .flat_map(|proof| &proof.operations)
            .copied()
            .collect();
        let sentence = Some(report.sentence(proofs.first()));
        let finding = Finding {
            blamed,
            proofs,
            kinds,
            ..Finding::new(FindingName::Workload, validity, details, sentence)
        };
        if delivery == Delivery::AtMostOnce {
            finding
        } else {
            finding.unknown_if(inconclusive_reason)
        }
    }

    /// Counts only operations that return a job, because a broken server can accept jobs and still report an empty
    /// queue.
    fn is_progress(&self, op: &Operation) -> bool {
        matches!(&op.outcome, Outcome::Ok(reply) if !jobs(reply).is_empty())
    }

    fn final_read(&self, _: &[Operation]) -> Action {
        Action::Recover
    }

    fn next_final_read(&self, client: &ClientView) -> Option<Action> {
        client.jobs.may_have_more.then_some(Action::Dequeue)
    }
}

/// The jobs of a worker, which it remembers when its connection breaks.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Jobs {
    /// Finished jobs that may still be in the worker's own list.
    finished: Vec<u64>,
    /// True if the worker should continue to drain the queue at the end: its last operation listed its own jobs, or
    /// dequeued a job.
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
struct JobReport {
    never_enqueued: Vec<Proof>,
    twice: Vec<Proof>,
    lost: Vec<Proof>,
    /// Jobs whose enqueue succeeded.
    accepted: usize,
    /// Accepted jobs that were done.
    done: usize,
    /// Accepted jobs that were done at the end only.
    late: usize,
}

impl JobReport {
    fn new(history: &[Operation]) -> Self {
        let mut report = Self::default();
        let mut done: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
        for (index, (op, client)) in with_client_views(history).enumerate() {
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
                        report.never_enqueued.push(Proof::of(sentence, vec![index]));
                    }
                }
            }
        }

        let emptied = history
            .iter()
            .rposition(|op| op.is_final && found_queue_empty(op));
        for (index, op) in history.iter().enumerate() {
            let Action::Enqueue(job) = op.action else {
                continue;
            };
            let deliveries = done.remove(&job).unwrap_or_default();
            report.classify_job(op, index, job, &deliveries, emptied, history);
        }

        for (job, deliveries) in done {
            let sentence = format!(
                "n{} handed out job {job}, which nobody had enqueued",
                history[deliveries[0]].node
            );
            report.never_enqueued.push(Proof::of(sentence, deliveries));
        }
        report
    }

    /// Classifies the job that `op`, at `index` in the history, enqueued. `deliveries` are the operations that returned
    /// the job. `emptied` is the last final operation that found the queue empty.
    fn classify_job(
        &mut self,
        op: &Operation,
        index: usize,
        job: u64,
        deliveries: &[usize],
        emptied: Option<usize>,
        history: &[Operation],
    ) {
        let node = |index: usize| history[index].node;
        if let [one, other, ..] = deliveries {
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

        match (&op.outcome, deliveries) {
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
        if !finals().any(found_queue_empty) {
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
    const fn delivers_too_few(&self) -> bool {
        self.accepted >= MIN_ANSWERS as usize && self.done * (SERVED_SHARE as usize) < self.accepted
    }

    /// Summarizes the numbers of anomalies, including those that the delivery guarantee allows, and the first error.
    fn sentence(&self, first: Option<&Proof>) -> String {
        let counts = [
            (&self.never_enqueued, "from nowhere"),
            (&self.twice, "done twice"),
            (&self.lost, "lost"),
        ];
        let counts = counts.iter().filter(|(proofs, _)| !proofs.is_empty());
        let counts: Vec<_> = counts
            .map(|(proofs, description)| format!("{} {description}", counted(proofs.len(), "job")))
            .collect();
        match first {
            Some(first) => format!("{}; {}", counts.join(", "), first.sentence),
            None if self.accepted == 0 => "no job was enqueued".into(),
            None if counts.is_empty() => format!("{} done, each once", counted(self.done, "job")),
            None => format!("{}, which the delivery guarantee allows", counts.join(", ")),
        }
    }
}

/// True if the operation found the queue empty.
fn found_queue_empty(op: &Operation) -> bool {
    op.action == Action::Dequeue
        && matches!(&op.outcome, Outcome::Ok(reply) if jobs(reply).is_empty())
}
