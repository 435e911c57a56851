//! Confirms a failure on fresh nodes, and explains it.
//!
//! The *marked* step is the first after which the result cannot be right: from the state before it, the execution still
//! ends well if the messages in flight arrive, or else if they are lost. From the state after it, it ends badly either
//! way. Reruns from those states find it. A cause is named only if the execution proves it.

use std::mem::discriminant;

use quipu_node::{KvRequest, Reply, Service, Time};
use quipu_sim::{Endpoint, LossCause, Observation, Probes, StoreChange, TraceEvent, TraceKind};

use super::cluster::Cluster;
use super::ending::{OldMessage, SHORT_WAITS, Violation, Waits};
use super::nodes::{Halt, Nodes};
use super::recording::Recording;
use crate::cause;
use crate::check::{
    AcceptableSums, Cause, CauseKind, Checked, FindingName, Goal, GoalName, Support, Validity,
};
use crate::history::{Action, Options, Run};
use crate::text::printable;
use crate::workload::{check, value_text};

/// The maximum length of a value in a sentence.
const MAX_VALUE_CHARS: usize = 60;

/// A wrong execution of fresh nodes.
#[derive(Clone, Debug)]
pub struct Counterexample {
    /// The options with which its history is checked.
    pub options: Options,
    /// The execution, with its trace.
    pub run: Run,
    /// The verdict. Its only goal is the one that the execution misses.
    pub checked: Checked,
    /// The nodes' values around each delivery, if they answer reads from memory.
    pub probes: Probes,
    /// The time of the first step after which the result cannot be right, if one step decides it.
    pub marked: Option<Time>,
    /// The faults in the execution, each as a clause such as `n0 is killed`.
    pub faults: Vec<String>,
    /// The changes of `seq-kv`, in order.
    pub changes: Vec<StoreChange>,
    /// True if a node crashes, or prints something that no client or node can receive.
    pub is_crash: bool,
    /// True if a request gets no answer, although nothing has failed.
    pub hangs: bool,
}

impl Counterexample {
    /// The wrong result, as a sentence without a full stop.
    pub fn symptom(&self) -> &str {
        self.checked.goals.first().map_or("", |goal| &goal.measured)
    }

    /// True if a message between nodes is lost in it.
    pub fn loses_message(&self) -> bool {
        let is_loss = |event: &TraceEvent| event.kind == TraceKind::Lost(LossCause::Loss);
        self.run.trace.iter().any(is_loss)
    }
}

/// A recorded execution before its ending.
pub(super) struct Played {
    cluster: Cluster,
    needs_answers: bool,
    /// True if it probably fails. Otherwise the nodes are first read after short waits, because waits may take real time.
    is_suspect: bool,
}

impl Played {
    pub(super) const fn suspect(cluster: Cluster, needs_answers: bool) -> Self {
        Self {
            cluster,
            needs_answers,
            is_suspect: true,
        }
    }

    pub(super) const fn unsuspected(cluster: Cluster) -> Self {
        Self {
            cluster,
            needs_answers: false,
            is_suspect: false,
        }
    }

    fn end(&mut self, nodes: &mut Nodes<'_>) -> Result<Option<Violation>, Halt> {
        let cluster = &mut self.cluster;
        if let Some(violation) = cluster.complete_calls(nodes, self.needs_answers)? {
            return Ok(Some(violation));
        }
        for wait in SHORT_WAITS.into_iter().filter(|_| !self.is_suspect) {
            let violation = cluster.read_after(nodes, wait)?;
            let is_final = match violation {
                None | Some(Violation::Changed(_)) => true,
                Some(Violation::Wrong) => false,
                Some(_) => nodes.is_real_time(),
            };
            if is_final {
                return Ok(violation);
            }
        }
        cluster.read_after(nodes, cluster.spec().convergence_timeout)
    }
}

/// Plays an execution on fresh nodes and ends it. Returns `None` unless it is wrong.
pub(super) fn confirm(
    nodes: &mut Nodes<'_>,
    play: &dyn Fn(&mut Nodes<'_>) -> Result<Played, Halt>,
) -> Result<Option<Counterexample>, Halt> {
    nodes.on_fresh_nodes(|nodes| {
        let mut played = play(nodes)?;
        let Some(violation) = played.end(nodes)? else {
            return Ok(None);
        };

        let mut cluster = played.cluster;
        let recording = *cluster.recording.take().unwrap_or_default();
        let failure = Failure {
            cluster,
            recording,
            violation,
        };
        let marked = match failure.marked_step(nodes) {
            Err(Halt::Limit(_)) => None,
            marked => marked?,
        };
        Ok(Some(failure.into_counterexample(marked)))
    })
}

/// A wrong execution that has ended.
struct Failure {
    cluster: Cluster,
    recording: Recording,
    violation: Violation,
}

/// The marked step, by its time.
#[derive(Clone, Copy)]
enum Mark {
    Step(Time),
    /// A change of a store that replaces a value, and thereby changes the sum that nodes read.
    Overwrite(Time),
}

impl Mark {
    const fn time(self) -> Time {
        let (Self::Step(at) | Self::Overwrite(at)) = self;
        at
    }
}

impl Failure {
    /// The first step after which the result cannot be right. `None` if that is unknown, or if the result
    /// is wrong whatever happens after the first update.
    fn marked_step(&self, nodes: &mut Nodes<'_>) -> Result<Option<Mark>, Halt> {
        match &self.violation {
            Violation::Crash(_) => {
                return Ok(self
                    .recording
                    .trace
                    .last()
                    .map(|event| Mark::Step(event.at)));
            }
            Violation::Unanswered(call) => {
                return Ok(Some(Mark::Step(self.cluster.calls[*call].invoked)));
            }
            Violation::Changed(old) => return Ok(Some(Mark::Step(old.arrived))),
            Violation::Unserved(_) => {
                let kill = self.cluster.faults.first();
                return Ok(kill.map(|(at, _)| Mark::Step(*at)));
            }
            Violation::MissedAdd { read, .. } => {
                let stale = self
                    .observations_during(*read)
                    .filter(|(_, seen)| is_stale(seen));
                return Ok(stale.last().map(|(event, _)| Mark::Step(event.at)));
            }
            Violation::Wrong => {}
        }
        if let Some((_, at)) = self.overtaken_read() {
            return Ok(Some(Mark::Step(at)));
        }
        // The values of replicas show the wrong merge itself, which may come long after the result is decided.
        if nodes.is_real_time() || self.recording.probes.is_some() {
            return Ok(None);
        }

        let checkpoints = &self.recording.checkpoints;
        let (mut low, mut high) = (0, checkpoints.len());
        let mut waits = Waits::default();
        while low < high {
            let middle = low.midpoint(high);
            if self.is_doomed(nodes, &mut waits, &checkpoints[middle])? {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        if low == 0 || low == checkpoints.len() {
            return Ok(None);
        }

        // An add that is overwritten before its acknowledgement is lost only by the latter. The overwrite explains more.
        let decisive = checkpoints[low].stamp();
        let mut replies = self.cluster.calls.iter().flat_map(|call| &call.reply);
        let is_reply = replies.any(|(at, _)| *at == decisive);
        let first = if is_reply { 0 } else { low - 1 };

        let overwrite = self.last_overwrite(nodes, &checkpoints[first..=low])?;
        Ok(Some(
            overwrite.map_or(Mark::Step(decisive), Mark::Overwrite),
        ))
    }

    /// The time of the last step that changes the sum, unless its node merely adds what its clients have asked for.
    fn last_overwrite(
        &self,
        nodes: &mut Nodes<'_>,
        checkpoints: &[Cluster],
    ) -> Result<Option<Time>, Halt> {
        let mut sum_from = |state: &Cluster| {
            let mut cluster = cut_off(state);
            cluster.complete_calls(nodes, false)?;
            cluster.read_after(nodes, cluster.spec().convergence_timeout)?;
            Ok(final_sum(&cluster, 0))
        };

        for [before, after] in checkpoints.array_windows().rev() {
            let at = after.stamp();
            let Some((event, _)) = self.change_at(at) else {
                continue;
            };
            let sums = sum_from(before)?.zip(sum_from(after)?);
            let Some((old, new)) = sums.filter(|(old, new)| old != new) else {
                continue;
            };

            let pending = after
                .calls
                .iter()
                .filter_map(|call| match (&call.action, &call.reply) {
                    (_, Some((replied, _))) if *replied < at => None,
                    (Action::Add(delta), _) if event.to == Endpoint::Node(call.node) => {
                        Some(*delta)
                    }
                    _ => None,
                });
            let pending: Vec<_> = pending.collect();
            return Ok((!AcceptableSums::new(old, &pending).contains(new)).then_some(at));
        }
        Ok(None)
    }

    /// True if the execution fails in the same way from this state on, whether its messages arrive or not.
    fn is_doomed(
        &self,
        nodes: &mut Nodes<'_>,
        waits: &mut Waits,
        state: &Cluster,
    ) -> Result<bool, Halt> {
        for cluster in [state, &cut_off(state)] {
            let violation = waits.judge(nodes, cluster, false)?;
            if violation.as_ref().map(discriminant) != Some(discriminant(&self.violation)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The node and the time of the overtaking read, if it is the only reason why final reads are wrong: another node's
    /// final read is right.
    fn overtaken_read(&self) -> Option<(u16, Time)> {
        let acceptable = self.acceptable_sums()?;
        let is_right = |node: &u16| {
            final_sum(&self.cluster, *node).is_some_and(|sum| acceptable.contains(sum))
        };
        let mut overtaken = self.recording.overtaken.iter().copied();
        let first = overtaken.find(|(node, _)| !is_right(node))?;
        self.cluster
            .nodes()
            .any(|node| is_right(&node))
            .then_some(first)
    }

    fn into_counterexample(mut self, mark: Option<Mark>) -> Counterexample {
        // A lost message explains only why nodes differ in the end. Replicas lose most of their messages.
        if self.recording.probes.is_some() && !self.ends_diverged() {
            self.recording.remove_losses();
        }

        let options = self.cluster.spec().options.clone();
        let run = Run {
            history: self.cluster.history(),
            faults: self.cluster.faults.clone(),
            healed: self.cluster.now,
            ended: self.cluster.stamp(),
            trace: self.recording.trace.clone(),
            bodies: self.recording.bodies.clone(),
            ..Run::default()
        };
        let mut checked = check(&options, &run.history, &run.faults);
        let goal = self.missed_goal(&checked);
        // The checker's own sentence says it already.
        let sentence = Some(goal.measured.clone()).filter(|_| self.violation != Violation::Wrong);
        checked.apply_goals(vec![goal]);
        for finding in &mut checked.findings {
            match finding.name {
                FindingName::Challenge => finding.sentence.clone_from(&sentence),
                FindingName::Workload => {}
                // Rates mean nothing for so few operations.
                _ => finding.sentence = None,
            }
        }
        checked.causes = self.causes(&options, &run, &checked, mark);

        let store = self.cluster.stores.get(&Service::SeqKv);
        Counterexample {
            options,
            run,
            checked,
            marked: mark.map(Mark::time),
            changes: store.iter().flat_map(|it| it.changes().cloned()).collect(),
            hangs: matches!(self.violation, Violation::Unanswered(_)),
            is_crash: matches!(&self.violation, Violation::Crash(crash) if !crash.is_malformed_reply),
            probes: self.recording.probes.unwrap_or_default(),
            faults: self.recording.faults,
        }
    }

    fn missed_goal(&self, checked: &Checked) -> Goal {
        let calls = &self.cluster.calls;
        let workload = GoalName::Finding(FindingName::Workload);
        let (name, demand, measured) = match &self.violation {
            Violation::Crash(crash) => (
                GoalName::Finding(FindingName::Protocol),
                "nodes keep running, and follow the protocol",
                crash.sentence.to_string(),
            ),
            Violation::Unanswered(call) => (
                GoalName::Finding(FindingName::Availability),
                "nodes answer every request",
                format!(
                    "n{} never answers `{}`",
                    calls[*call].node, calls[*call].action
                ),
            ),
            Violation::Unserved(call) => (
                GoalName::Recovery,
                "nodes serve requests after the quiet time",
                format!(
                    "n{} fails to serve `{}`",
                    calls[*call].node, calls[*call].action
                ),
            ),
            Violation::MissedAdd { read, expected } => (
                GoalName::FreshReads,
                "a read includes every acknowledged add",
                format!(
                    "n{} reads {} instead of at least {expected}",
                    calls[*read].node,
                    calls[*read].result().map(value_text).unwrap_or_default()
                ),
            ),
            Violation::Changed(old) => (
                GoalName::SingleFault,
                "an old message changes nothing",
                format!(
                    "n{} goes from {} to {}",
                    old.node,
                    quoted(&old.before),
                    quoted(&old.after)
                ),
            ),
            Violation::Wrong => {
                let (name, demand) = if self.overtaken_read().is_some() {
                    (
                        GoalName::FreshReads,
                        "no read is stale after the quiet time",
                    )
                } else if !self.cluster.faults.is_empty() {
                    (
                        GoalName::Stateless,
                        "nodes are stateless: a restart loses no add",
                    )
                } else if self.cluster.spec().is_counter() {
                    (workload, "every add counts exactly once")
                } else {
                    (workload, "every read is right")
                };
                (name, demand, self.describe_wrong_result(checked))
            }
        };
        Goal::new(name, demand, measured, Some(Validity::Invalid))
    }

    fn describe_wrong_result(&self, checked: &Checked) -> String {
        if let Some((node, sum, acceptable)) = self.wrong_sum() {
            return format!("n{node} reads {sum} instead of {acceptable}");
        }
        let finding = checked.workload();
        let own = finding.sentence.clone();
        let mut reads = checked.reads.iter().flat_map(|check| &check.examples);
        own.filter(|_| finding.validity == Validity::Invalid)
            .or_else(|| reads.next().map(|example| example.text.clone()))
            .unwrap_or_default()
    }

    /// The cause that the execution proves. For a request without an answer, it is what the node did meanwhile.
    fn causes(
        &self,
        options: &Options,
        run: &Run,
        checked: &Checked,
        mark: Option<Mark>,
    ) -> Vec<Cause> {
        let marked = mark.map(Mark::time);
        let proven = |(kind, lesson, sentence)| {
            let mut at_mark = run.trace.iter().filter(|event| Some(event.at) == marked);
            let message = at_mark.next().map(|event| event.id).filter(|id| *id != 0);
            Cause {
                support: Support::Trace,
                message,
                delivered_at: marked,
                evidence: message.into_iter().collect(),
                ..Cause::possible(kind, lesson, sentence)
            }
        };
        let own = match &self.violation {
            Violation::Crash(_) => return Vec::new(),
            Violation::Changed(old) => Some(old_message_cause(old)),
            Violation::MissedAdd { read, .. } => self.stale_read_cause(*read),
            Violation::Wrong => self
                .overtaken_read()
                .map(|(node, _)| overtaken_fence_cause(node))
                .or_else(|| match mark? {
                    Mark::Overwrite(at) => self.overwrite_cause(at),
                    Mark::Step(_) => None,
                }),
            Violation::Unanswered(_) | Violation::Unserved(_) => None,
        };
        if let Some(own) = own {
            return vec![proven(own)];
        }

        let hangs = matches!(
            self.violation,
            Violation::Unanswered(_) | Violation::Unserved(_)
        );
        let mut causes = cause::find(options, run, checked);
        for cause in &mut causes {
            // The same operations were right in every execution with fewer faults.
            if matches!(cause.support, Support::Suspected(_)) && self.recording.faults.len() == 1 {
                cause.support = Support::Rerun;
            }
        }
        causes.retain(|cause| cause.is_sure() || hangs);
        causes.truncate(1);
        causes
    }

    /// Explains an overwrite, if the final sum lacks exactly one of the adds.
    fn overwrite_cause(&self, at: Time) -> Option<Explanation> {
        let (event, seen) = self.change_at(at)?;
        let (key, to, verb) = match &seen.request {
            KvRequest::Write { key, value } => (key, value, "write"),
            KvRequest::CompareAndSwap { key, to, .. } => (key, to, "swap"),
            KvRequest::Read { .. } | KvRequest::Timestamp => return None,
        };
        let (_, sum, acceptable) = self.wrong_sum()?;
        let (node, from) = (event.to, seen.held.as_ref()?);

        let mut amounts = self.cluster.acknowledged(self.cluster.stamp());
        let lost = amounts.find(|amount| acceptable.contains(sum + amount))?;
        let sentence = format!(
            "Lost update: {node} overwrote {from} with {to} in key {key} by a {verb}, so `add {lost}` is lost"
        );
        Some((CauseKind::LostUpdate, "lost-update", sentence))
    }

    /// Explains a read that missed an add, if its node got a stale answer meanwhile.
    fn stale_read_cause(&self, read: usize) -> Option<Explanation> {
        let node = Endpoint::Node(self.cluster.calls[read].node);
        let during: Vec<_> = self
            .observations_during(read)
            .map(|(_, seen)| seen)
            .collect();
        let stale = during.iter().rposition(|seen| is_stale(seen))?;

        let is_idle_fence =
            |seen: &&Observation| !matches!(seen.request, KvRequest::Read { .. }) && !seen.changed;
        let (lesson, reason) = if during[..=stale].iter().any(is_idle_fence) {
            (
                "fences",
                "Its write changed nothing in that state, so it did not bring the node up to date",
            )
        } else {
            (
                "stale-reads",
                "Only a change that a node sends after the read has arrived, and whose answer it awaits, brings it up \
                 to date. Reading again does not",
            )
        };
        let sentence = format!("Stale read: seq-kv answered {node} from an old state. {reason}");
        Some((CauseKind::StaleAnswer, lesson, sentence))
    }

    /// The change of a store at a time, with its event.
    fn change_at(&self, at: Time) -> Option<(&TraceEvent, &Observation)> {
        self.observations()
            .find(|(event, seen)| event.at == at && seen.changed)
    }

    fn observations(&self) -> impl Iterator<Item = (&TraceEvent, &Observation)> {
        self.recording
            .trace
            .iter()
            .filter_map(|event| match &event.kind {
                TraceKind::Observed(seen) => Some((event, &**seen)),
                _ => None,
            })
    }

    /// The requests that the stores served for the node of a call, while the call was open.
    fn observations_during(
        &self,
        call: usize,
    ) -> impl Iterator<Item = (&TraceEvent, &Observation)> {
        let call = &self.cluster.calls[call];
        self.observations().filter(move |(event, _)| {
            let is_open = matches!(&call.reply, Some((replied, _)) if (call.invoked..=*replied).contains(&event.at));
            is_open && event.to == Endpoint::Node(call.node)
        })
    }

    fn acceptable_sums(&self) -> Option<AcceptableSums> {
        let cluster = &self.cluster;
        let checked = check(&cluster.spec().options, &cluster.history(), &cluster.faults);
        checked.workload().acceptable.clone()
    }

    /// The first wrong final read of a counter: its node, its sum, and the sums that would be right.
    fn wrong_sum(&self) -> Option<(u16, i128, AcceptableSums)> {
        let acceptable = self.acceptable_sums()?;
        let mut sums = self
            .cluster
            .nodes()
            .filter_map(|node| Some((node, final_sum(&self.cluster, node)?)));
        let (node, sum) = sums.find(|(_, sum)| !acceptable.contains(*sum))?;
        Some((node, sum, acceptable))
    }

    fn ends_diverged(&self) -> bool {
        let finals = self.cluster.calls.iter().filter(|call| call.is_final);
        let values: Vec<_> = finals.map(|call| call.result().map(value_text)).collect();
        values.windows(2).any(|pair| pair[0] != pair[1])
    }
}

/// A state whose messages in flight are lost.
fn cut_off(state: &Cluster) -> Cluster {
    let mut cluster = state.clone();
    while !cluster.in_flight.is_empty() {
        cluster.lose(0);
    }
    cluster
}

fn final_sum(cluster: &Cluster, node: u16) -> Option<i128> {
    let mut calls = cluster.calls.iter();
    match calls
        .find(|call| call.is_final && call.node == node)?
        .result()?
    {
        Reply::Counter(sum) => Some(*sum),
        _ => None,
    }
}

/// The kind of a cause, its lesson and its sentence.
type Explanation = (CauseKind, &'static str, String);

fn overtaken_fence_cause(node: u16) -> Explanation {
    let sentence = format!(
        "Stale read: n{node}'s read overtook its own write on the way to seq-kv. A write makes a read current only if \
         the node waits for the write's answer before it reads"
    );
    (CauseKind::StaleAnswer, "stale-reads", sentence)
}

fn old_message_cause(old: &OldMessage) -> Explanation {
    let sentence = if old.is_duplicate {
        "A message that arrives twice changes the result. A message that is already known must change nothing"
    } else {
        "A late message changes the result. An old message must neither undo nor repeat an update"
    };
    (CauseKind::DoneTwice, "maximum", sentence.into())
}

fn quoted(value: &str) -> String {
    printable(value, MAX_VALUE_CHARS)
}

fn is_stale(seen: &Observation) -> bool {
    seen.held != seen.latest
}
