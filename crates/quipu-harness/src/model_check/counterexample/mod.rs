//! Confirms a failure on fresh nodes, and explains it.
//!
//! The execution itself is the explanation. `mark` finds the step that goes wrong, and `explanation` names a cause if
//! that step proves one. `stall` does the finding for a request without an answer, and `restart` for an execution with a
//! kill. `account` relates the changes of a store to the adds.

mod account;
mod explanation;
mod mark;
mod restart;
mod stall;

use quipu_node::{KvRequest, Reply, Service, Time, Value};
use quipu_sim::{
    Endpoint, LossCause, Observation, Probes, StoreChange, TraceEvent, TraceKind, key_of,
};

use self::mark::{Mark, Mistake};
use super::cluster::{Call, Cluster, Crash, CrashKind};
use super::ending::{SHORT_WAITS, Violation, has_wrong_commit};
use super::nodes::{Halt, Nodes};
use super::recording::Recording;
use crate::check::{AcceptableSums, Checked, FindingName, Goal, GoalName, Validity};
use crate::history::{Options, Run};
use crate::text::{escaped, printable};
use crate::workload::{check, value_text};

/// The maximum length of a value in a sentence.
const MAX_VALUE_CHARS: usize = 60;

/// The way in which the nodes of a counterexample fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Breakdown {
    /// A reply is wrong, malformed or an error.
    WrongReply,
    /// A request gets no answer, although nothing has failed.
    Hang,
    /// A node exits, after it has answered `init`.
    Exit,
    /// A node does not start, or prints something that no client or node can receive.
    Protocol,
}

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
    /// The id of the message that goes wrong in that step, unless the step is a kill.
    pub marked_message: Option<u64>,
    /// The faults in the execution, each as a clause such as `n0 is killed`.
    pub faults: Vec<String>,
    /// The changes of `seq-kv`, in order.
    pub changes: Vec<StoreChange>,
    /// The way in which its nodes fail.
    pub breakdown: Breakdown,
}

impl Counterexample {
    /// The wrong result, as a sentence without a full stop.
    pub fn symptom(&self) -> &str {
        self.checked.goals.first().map_or("", |goal| &goal.measured)
    }

    /// True if a node exits, or breaks the protocol so that it cannot go on.
    pub const fn is_crash(&self) -> bool {
        matches!(self.breakdown, Breakdown::Exit | Breakdown::Protocol)
    }

    /// True if a node writes a key that it has read, without comparing its value.
    pub(super) fn has_blind_write(&self) -> bool {
        let requests = self.run.trace.iter().filter_map(|event| match &event.kind {
            TraceKind::Observed(seen) => Some((event.to, &seen.request)),
            _ => None,
        });
        requests.clone().any(|(node, request)| match request {
            KvRequest::Write { key, .. } => {
                let read = KvRequest::Read { key: key.clone() };
                requests.clone().any(|other| other == (node, &read))
            }
            _ => false,
        })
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
    /// True if it probably fails. Otherwise the nodes are first read after short waits, which cost fewer steps.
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
                Some(_) => false,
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
        let marked = match failure.mark(nodes) {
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

impl Failure {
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
            step_stderr: self.recording.stderr.clone(),
            ..Run::default()
        };
        let mut checked = check(&options, &run.history, &run.faults);
        let goal = self.missed_goal(&checked, mark);
        // The checker's own sentence says it already.
        let sentence = (self.violation != Violation::Wrong).then(|| goal.measured.clone());
        checked.apply_goals(vec![goal]);
        for finding in &mut checked.findings {
            match finding.name {
                FindingName::Challenge => finding.sentence.clone_from(&sentence),
                FindingName::Workload => {}
                // Rates mean nothing for so few operations.
                _ => finding.sentence = None,
            }
        }
        checked.causes = Vec::from_iter(match mark {
            Some(mark) => self.cause(mark),
            None => self.missing_reply_cause(),
        });

        let store = self.cluster.stores.get(&Service::SeqKv);
        Counterexample {
            options,
            run,
            checked,
            marked: mark.map(|mark| mark.at),
            marked_message: mark.and_then(|mark| mark.message),
            changes: store.iter().flat_map(|it| it.changes().cloned()).collect(),
            breakdown: self.breakdown(),
            probes: self.recording.probes.unwrap_or_default(),
            faults: self.recording.faults.iter().map(|it| escaped(it)).collect(),
        }
    }

    const fn breakdown(&self) -> Breakdown {
        match &self.violation {
            Violation::Crash(crash) => match crash.kind {
                CrashKind::Exit(_) => Breakdown::Exit,
                CrashKind::Protocol => Breakdown::Protocol,
                CrashKind::MalformedReply => Breakdown::WrongReply,
            },
            Violation::Unanswered(_) => Breakdown::Hang,
            _ => Breakdown::WrongReply,
        }
    }

    fn missed_goal(&self, checked: &Checked, mark: Option<Mark>) -> Goal {
        let calls = &self.cluster.calls;
        let workload = GoalName::Finding(FindingName::Workload);
        let (name, demand, measured) = match &self.violation {
            Violation::Crash(crash) => (
                GoalName::Finding(FindingName::Protocol),
                "nodes keep running, and follow the protocol",
                self.describe_crash(crash),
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
                let is_stale = matches!(
                    mark.and_then(|mark| mark.mistake),
                    Some(Mistake::StaleRead(_) | Mistake::StalePoll | Mistake::UnawaitedFence(_))
                );
                let (name, demand) = if is_stale {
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
                } else if has_wrong_commit(checked) {
                    (workload, "committed offsets are kept")
                } else if self.cluster.spec().is_log() {
                    (workload, "no message is lost or reordered")
                } else {
                    (workload, "every read is right")
                };
                (name, demand, self.describe_wrong_result(checked))
            }
        };
        Goal::new(name, demand, escaped(&measured), Some(Validity::Invalid))
    }

    /// Describes a crash. The node's last output is left out if the story shows it at that step.
    fn describe_crash(&self, crash: &Crash) -> String {
        let is_shown = self.recording.stderr.iter().any(|it| it.at == crash.at);
        match crash.sentence.split_once(".\n") {
            Some((first, _)) if is_shown => first.to_owned(),
            _ => crash.sentence.to_string(),
        }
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

    /// The request that a store served at a time, with its event.
    fn observation_at(&self, at: Time) -> Option<(&TraceEvent, &Observation)> {
        self.observations().find(|(event, _)| event.at == at)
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

    /// True if some node reads or compares this key. Nobody reads the key of a fence.
    fn is_read(&self, key: &Value) -> bool {
        self.observations().any(|(_, seen)| {
            key_of(&seen.request) == Some(key) && !matches!(seen.request, KvRequest::Write { .. })
        })
    }

    /// True if a change of a store, up to a time, may include an add. A peer may store it if nodes send each other messages.
    fn may_have_stored(&self, add: &Call, until: Time) -> bool {
        let may_forward = self.has_messages_between_nodes();
        self.observations().any(|(event, seen)| {
            seen.changed
                && (add.invoked..=until).contains(&event.at)
                && (may_forward || event.to == Endpoint::Node(add.node))
                && key_of(&seen.request).is_some_and(|key| self.is_read(key))
        })
    }

    fn checked(&self) -> Checked {
        let cluster = &self.cluster;
        check(&cluster.spec().options, &cluster.history(), &cluster.faults)
    }

    fn acceptable_sums(&self) -> Option<AcceptableSums> {
        self.checked().workload().acceptable.clone()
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

    /// True if the first wrong final read of a counter lacks exactly this amount.
    fn lacks(&self, amount: i128) -> bool {
        self.wrong_sum()
            .is_some_and(|(_, sum, acceptable)| acceptable.contains(sum.saturating_add(amount)))
    }

    fn ends_diverged(&self) -> bool {
        let finals = self.cluster.calls.iter().filter(|call| call.is_final);
        let values: Vec<_> = finals.map(|call| call.result().map(value_text)).collect();
        values.windows(2).any(|pair| pair[0] != pair[1])
    }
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

fn quoted(value: &str) -> String {
    printable(value, MAX_VALUE_CHARS)
}

fn is_stale(seen: &Observation) -> bool {
    seen.held != seen.latest
}
