//! The end of an execution: a quiet time without faults, the final reads, and the verdict.
//!
//! The ending makes no choices. Messages arrive in order, and `seq-kv` answers from its newest state, so a counter that
//! catches up by polling is right. There are three exceptions:
//!
//! - A final read that a node sends while its own write is still in flight overtakes that write, because a fence that is
//!   not awaited must not count.
//! - If idle nodes lag, a node that has not asked the store during the quiet time gets the oldest state that it may,
//!   until it changes the store. Only a wrong value counts then, because a node that waits to catch up is right.
//! - The schedule of [stale polls](super::timers) gives each node a number of stale answers first.

use std::collections::BTreeSet;
use std::time::Duration;

use quipu_node::{KvRequest, Reply, Service, Time};
use quipu_sim::{Endpoint, Fault, TraceKind};

use super::cluster::{Answering, Cluster, Crash, Transit};
use super::nodes::{Halt, Nodes};
use super::spec::{QUIET_TIME, Spec};
use crate::check::{Checked, ReadCheckName, Validity};
use crate::history::{Action, CLIENT_TIMEOUT, Operation};
use crate::workload::{ClientView, check, is_unavailability, value_text};

/// The time that a node has to answer `init`, as in Maelstrom.
const INIT_TIMEOUT: Duration = Duration::from_secs(10);

/// The number of times in a row that the messages in flight arrive at once. From then on they take [`LATENCY`], so that
/// time passes in a loop of requests.
const INSTANT_ROUNDS: u32 = 25;
const LATENCY: Duration = Duration::from_millis(5);

/// The number of steps after which a wait ends early, once it has lasted for [`QUIET_TIME`].
const MAX_QUIET_STEPS: u64 = 1000;

/// The number of steps in five quiet seconds above which nodes count as busy.
const BUSY_STEPS: u64 = 150;

/// The waits after which most nodes have converged.
pub(super) const SHORT_WAITS: [Duration; 3] = [
    Duration::ZERO,
    Duration::from_millis(300),
    Duration::from_millis(1200),
];

/// The add that shows whether a node works. No short scenario has its amount.
const LAST_ADD: Action = Action::Add(8);

/// The maximum number of old messages that arrive after the final reads. The oldest ones are chosen.
const MAX_OLD_MESSAGES: usize = 100;

/// The maximum number of polls in the final read of a log.
const MAX_FINAL_POLLS: usize = 40;

/// The way in which an execution is wrong.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Violation {
    /// A node has crashed or broken the protocol.
    Crash(Crash),
    /// The call with this index has no answer, although nothing has failed.
    Unanswered(usize),
    /// The call with this index has failed after the quiet time.
    Unserved(usize),
    /// The workload's checker refuses the history.
    Wrong,
    /// A read lacks an add that was acknowledged before it.
    MissedAdd { read: usize, expected: i128 },
    /// An old message has changed the value of a node that had converged.
    Changed(OldMessage),
}

/// An old message that changes a value.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct OldMessage {
    pub(super) is_duplicate: bool,
    pub(super) node: u16,
    pub(super) arrived: Time,
    pub(super) before: String,
    pub(super) after: String,
}

/// The waits after which a search reads the nodes. It begins with the one that sufficed last time, because a wait costs
/// steps, and a wait that is too short costs starts.
#[derive(Debug, Default)]
pub(super) struct Waits {
    /// The index of the wait that sufficed, without a fault, after a kill, and with lagging nodes.
    sufficient: [usize; 3],
    /// True once a node has needed the longest wait. Until then, busy nodes do not get it, because it is so costly.
    pub(super) is_patient: bool,
}

impl Waits {
    /// Ends an execution after ever longer waits, and returns the violation that remains after the longest.
    pub(super) fn judge(
        &mut self,
        nodes: &mut Nodes<'_>,
        cluster: &Cluster,
        needs_answers: bool,
    ) -> Result<Option<Violation>, Halt> {
        let mut cluster = cluster.clone();
        if let Some(violation) = cluster.complete_calls(nodes, needs_answers)? {
            return Ok(Some(violation));
        }

        let long = [Duration::from_secs(5), cluster.spec().convergence_timeout];
        let waits = SHORT_WAITS.into_iter().chain(long);
        let kind = if cluster.idle_nodes_lag {
            2
        } else {
            usize::from(!cluster.faults.is_empty())
        };
        let sufficient = &mut self.sufficient[kind];
        let mut violation = None;
        for (index, wait) in waits.enumerate().skip(*sufficient) {
            let mut ended = cluster.clone();
            violation = ended.read_after(nodes, wait)?;
            if violation.is_none() {
                *sufficient = index;
                break;
            }
            if !self.is_patient && wait == long[0] && ended.steps > cluster.steps + BUSY_STEPS {
                break;
            }
        }
        Ok(violation)
    }
}

impl Cluster {
    /// Runs until every call has ended, and judges the calls so far.
    pub(super) fn complete_calls(
        &mut self,
        nodes: &mut Nodes<'_>,
        needs_answers: bool,
    ) -> Result<Option<Violation>, Halt> {
        self.await_inits(nodes)?;
        self.await_calls(nodes, None)?;
        self.lagging.clear();

        let unanswered = self.calls.iter().position(|call| call.reply.is_none());
        let unanswered = unanswered.filter(|_| needs_answers);
        Ok(self
            .crash()
            .or_else(|| self.missed_add())
            .or_else(|| self.wrong_history())
            .or(unanswered.map(Violation::Unanswered)))
    }

    /// Waits, reads every node, and judges the execution. If a node may be out of order, it then adds at that node, and
    /// does the same again.
    pub(super) fn read_after(
        &mut self,
        nodes: &mut Nodes<'_>,
        wait: Duration,
    ) -> Result<Option<Violation>, Halt> {
        if self.idle_nodes_lag {
            return self.read_lagging_after(nodes, wait);
        }

        self.stay_quiet(nodes, wait)?;
        let violation = self.read_all(nodes)?;
        let Some(node) = self.doubtful_node().filter(|_| violation.is_none()) else {
            return Ok(violation);
        };

        self.calls.iter_mut().for_each(|call| call.is_final = false);
        let add = self.call(nodes, node, &LAST_ADD)?;
        if self.calls[add].result().is_none() {
            return Ok(self.crash().or(Some(Violation::Unserved(add))));
        }
        self.stay_quiet(nodes, wait)?;
        self.read_all(nodes)
    }

    /// Waits, and reads every node. Those that have not asked `seq-kv` meanwhile get its oldest possible answers.
    fn read_lagging_after(
        &mut self,
        nodes: &mut Nodes<'_>,
        wait: Duration,
    ) -> Result<Option<Violation>, Halt> {
        self.idle = self.nodes().collect();
        self.stay_quiet(nodes, wait)?;

        self.lagging = std::mem::take(&mut self.idle);
        let violation = self.read_all(nodes)?;
        self.lagging.clear();
        Ok(violation.filter(|violation| *violation == Violation::Wrong))
    }

    /// Does the final read of one node. That of a log may take several polls.
    fn read_to_end(&mut self, nodes: &mut Nodes<'_>, node: u16) -> Result<(), Halt> {
        let rules = self.rules();
        let mut view = ClientView::default();
        let mut next = Some(rules.final_read(&self.history()));

        for _ in 0..MAX_FINAL_POLLS {
            let Some(action) = next else { break };
            let read = self.invoke(nodes, node, &action)?;
            self.calls[read].is_final = true;
            self.await_calls(nodes, Some(node))?;

            next = self.calls[read].result().and_then(|reply| {
                view.record(&action, &rules.outcome(&action, reply));
                rules.next_final_read(&view)
            });
        }
        Ok(())
    }

    /// Does the final reads, and judges the execution. Earlier final reads become ordinary ones.
    fn read_all(&mut self, nodes: &mut Nodes<'_>) -> Result<Option<Violation>, Halt> {
        self.calls.iter_mut().for_each(|call| call.is_final = false);
        let checkpoints = self.recording.as_ref().map(|it| it.checkpoints.len());
        let first = self.calls.len();
        // A read may repair the store from its node's memory, so the nodes without updates come first.
        let mut readers: Vec<_> = self.nodes().collect();
        readers.sort_by_key(|node| self.spec().has_stores() && self.has_updates(*node));
        for node in readers {
            self.read_to_end(nodes, node)?;

            // A story ends at the first wrong read, unless the other nodes' values help to explain it.
            let is_told = matches!(&self.recording, Some(it) if it.probes.is_none() && it.overtaken.is_empty());
            // A lagging node may fail to answer, so its failure must not hide the wrong read of the next one.
            let has_failed =
                !self.idle_nodes_lag && self.calls.last().is_some_and(|it| it.result().is_none());
            // A message of a log is lost only if no node returns it.
            if is_told && !self.spec().is_log() && (has_failed || self.wrong_history().is_some()) {
                break;
            }
        }
        if let Some((recording, count)) = self.recording.as_mut().zip(checkpoints) {
            recording.checkpoints.truncate(count);
        }

        let unserved = (first..self.calls.len()).find(|read| self.calls[*read].result().is_none());
        let violation = self
            .crash()
            .or_else(|| self.wrong_history())
            .or(unserved.map(Violation::Unserved));
        match violation {
            None => self.deliver_old_messages(nodes),
            violation => Ok(violation),
        }
    }

    /// Runs until all nodes have answered `init`.
    pub(super) fn await_inits(&mut self, nodes: &mut Nodes<'_>) -> Result<(), Halt> {
        self.run(nodes, self.now + INIT_TIMEOUT, None, &Self::is_ready)?;
        if let Some(node) = self.starting_node() {
            self.note_crash(node, "does not answer `init`");
        }
        Ok(())
    }

    /// Makes a call, and runs until it has ended. Returns its index.
    pub(super) fn call(
        &mut self,
        nodes: &mut Nodes<'_>,
        node: u16,
        action: &Action,
    ) -> Result<usize, Halt> {
        let index = self.invoke(nodes, node, action)?;
        self.await_calls(nodes, None)?;
        Ok(index)
    }

    /// Runs until no call is open. The requests of `overtaking` overtake its writes.
    fn await_calls(&mut self, nodes: &mut Nodes<'_>, overtaking: Option<u16>) -> Result<(), Halt> {
        let until = self.now + CLIENT_TIMEOUT;
        self.run(nodes, until, overtaking, &|it| !it.has_open_calls())
    }

    /// Delivers messages and fires timers for a while.
    pub(super) fn stay_quiet(&mut self, nodes: &mut Nodes<'_>, wait: Duration) -> Result<(), Halt> {
        let (began, steps) = (self.now, self.steps);
        let may_end_early = self.faults.is_empty();
        let has_waited_enough = |it: &Self| {
            may_end_early && it.now.since(began) >= QUIET_TIME && it.steps > steps + MAX_QUIET_STEPS
        };
        self.run(nodes, began + wait, None, &has_waited_enough)
    }

    /// Delivers messages in order and fires timers, up to a time or until `is_done`.
    fn run(
        &mut self,
        nodes: &mut Nodes<'_>,
        until: Time,
        overtaking: Option<u16>,
        is_done: &dyn Fn(&Self) -> bool,
    ) -> Result<(), Halt> {
        let mut rounds = 0;
        while !is_done(self) && self.crash.is_none() {
            if self.in_flight.is_empty() {
                rounds = 0;
                if self.wake(nodes, until)?.is_none() {
                    self.now = self.now.max(until);
                    break;
                }
            } else {
                rounds += 1;
                if rounds > INSTANT_ROUNDS {
                    if self.now >= until {
                        break;
                    }
                    self.now = self.now + LATENCY;
                }
                if let Some(node) = overtaking {
                    self.overtake_writes(nodes, node)?;
                }
                for _ in 0..self.in_flight.len() {
                    self.deliver(nodes, 0, Answering::Promptly)?;
                }
            }
            self.fire_due_timers(nodes)?;
        }
        Ok(())
    }

    /// Wakes each node whose deadline has passed or is about to. Hosts add microseconds to equal periods.
    pub(super) fn fire_due_timers(&mut self, nodes: &mut Nodes<'_>) -> Result<(), Halt> {
        let until = self.now + Duration::from_micros(500);
        for _ in self.nodes() {
            self.wake(nodes, until)?;
        }
        Ok(())
    }

    /// Answers a node's reads that are in flight behind its own write, from the node's position.
    fn overtake_writes(&mut self, nodes: &mut Nodes<'_>, node: u16) -> Result<(), Halt> {
        let is_read = |transit: &Transit| {
            let (from, service, request) = transit.rpc()?;
            (from == node && service == Service::SeqKv)
                .then_some(matches!(request, KvRequest::Read { .. }))
        };
        let mut requests = self.in_flight.iter().map(is_read);
        let Some(write) = requests.position(|is_read| is_read == Some(false)) else {
            return Ok(());
        };

        for index in (write..self.in_flight.len()).rev() {
            if is_read(&self.in_flight[index]) == Some(true) {
                let store = self.stores.entry(Service::SeqKv).or_default();
                let (position, newest) = (store.position(node), store.newest());
                self.deliver(nodes, index, Answering::Stale(position))?;

                let at = self.stamp();
                if let Some(recording) = self.recording.as_mut().filter(|_| position < newest) {
                    recording.overtaken.push((node, at));
                }
            }
        }
        Ok(())
    }

    /// Delivers old messages between nodes, and reads each receiver again. A harmless one leaves no trace.
    fn deliver_old_messages(&mut self, nodes: &mut Nodes<'_>) -> Result<Option<Violation>, Halt> {
        // An old message may still carry out a call whose outcome is unknown. A log has no single value.
        if self.spec().is_log() || self.calls.iter().any(|call| call.result().is_none()) {
            return Ok(None);
        }

        let faults = self.spec().faults;
        let mut seen = BTreeSet::new();
        let mut old = self.old_messages.clone();
        old.retain(|(transit, has_arrived)| {
            let is_allowed = if *has_arrived {
                faults.duplicates
            } else {
                faults.reordering
            };
            is_allowed && seen.insert(transit.packet.message.clone())
        });

        for (transit, is_duplicate) in old.into_iter().take(MAX_OLD_MESSAGES) {
            let Endpoint::Node(node) = transit.to() else {
                continue;
            };
            let length = self.recording.as_ref().map_or(0, |it| it.trace.len());
            let before = self.last_value(node);
            let kind = if is_duplicate {
                TraceKind::Duplicated
            } else {
                TraceKind::Received
            };
            self.deliver_copy(nodes, &transit, kind)?;
            let arrived = self.stamp();
            self.call(nodes, node, &Action::Read)?;

            if let Some(crash) = self.crash() {
                return Ok(Some(crash));
            }
            if let Some((before, after)) = before.zip(self.last_value(node))
                && before != after
            {
                return Ok(Some(Violation::Changed(OldMessage {
                    is_duplicate,
                    node,
                    arrived,
                    before,
                    after,
                })));
            }
            self.forget_last_call(length);
        }
        Ok(None)
    }

    /// The value in the last call of a node, which must be a read.
    fn last_value(&self, node: u16) -> Option<String> {
        let last = self.calls.iter().rfind(|call| call.node == node)?;
        last.result().map(value_text)
    }

    fn has_updates(&self, node: u16) -> bool {
        let mut calls = self.calls.iter();
        calls.any(|call| call.node == node && call.action != Action::Read)
    }

    /// A node that may not serve adds: one that was killed, or the first one to refuse an add if none has succeeded.
    fn doubtful_node(&self) -> Option<u16> {
        let killed = self.faults.iter().find_map(|(_, fault)| match fault {
            Fault::Kill(victims) => victims.first().copied(),
            _ => None,
        });

        let mut adds = self
            .calls
            .iter()
            .filter(|call| matches!(call.action, Action::Add(_)));
        let first = adds.clone().find(|call| call.reply.is_some());
        let all_failed = adds.all(|call| call.result().is_none());
        killed.or(first.filter(|_| all_failed).map(|call| call.node))
    }

    fn crash(&self) -> Option<Violation> {
        self.crash.clone().map(Violation::Crash)
    }

    fn wrong_history(&self) -> Option<Violation> {
        is_wrong(self.spec(), &self.history(), &self.faults).then_some(Violation::Wrong)
    }

    /// The first read that lacks an acknowledged add, if reads must be current. Amounts must be positive.
    fn missed_add(&self) -> Option<Violation> {
        let calls = self.calls.iter().enumerate();
        calls
            .filter(|_| self.spec().current_reads)
            .find_map(|(read, call)| {
                let Reply::Counter(value) = call.result()? else {
                    return None;
                };
                let expected = self.acknowledged(call.invoked).sum();
                (*value < expected).then_some(Violation::MissedAdd { read, expected })
            })
    }

    /// The amounts of the adds that were acknowledged before a time.
    pub(super) fn acknowledged(&self, before: Time) -> impl Iterator<Item = i128> {
        self.calls
            .iter()
            .filter_map(move |call| match (&call.action, &call.reply) {
                (Action::Add(delta), Some((at, Reply::AddOk))) if *at < before => {
                    Some(i128::from(*delta))
                }
                _ => None,
            })
    }
}

/// True if the workload's checker finds a wrong result in a history. Requests that fail are not wrong.
pub(super) fn is_wrong(spec: &Spec, history: &[Operation], faults: &[(Time, Fault)]) -> bool {
    let checked = check(&spec.options, history, faults);
    checked.workload().validity == Validity::Invalid
        || has_wrong_commit(&checked)
        || checked.kinds.iter().any(|kind| !is_unavailability(kind))
}

/// True if a log has forgotten a committed offset, or has listed one that nobody committed.
pub(super) fn has_wrong_commit(checked: &Checked) -> bool {
    let names = [ReadCheckName::CommitsKept, ReadCheckName::CommittedOffsets];
    let mut checks = checked.reads.iter();
    checks.any(|check| names.contains(&check.name) && check.violations > 0)
}
