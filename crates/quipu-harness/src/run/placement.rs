//! Places a fault at each message of a short run in turn, so that a verdict does not depend on lucky timing.
//!
//! A run without faults lists the messages. Each further run repeats it with one [`PlacedFault`]. A kill follows a
//! message, because a step that sends nothing leaves no trace of a node that restarts empty. Runs of a single update
//! come first, so the first failure is short without shrinking.
//!
//! A request can come at a bad moment too. So a second update is also placed at each message that the first one causes.
//!
//! - A place is a sender, a recipient and a count. It lives in the network, which all runtimes share, and in the
//!   options, so the run replays.
//! - A kill silences its node from the chosen message on, and the process ends a moment later. The kill is therefore
//!   exact in real time too.
//! - A run ends as soon as all nodes are correct, so only a failure takes the long quiet time. Identical gossip is
//!   tried once per update.
//!
//! A kill after a reply also loses the node's requests that are still in transit, so a write counts only once the store
//! has answered. If a run has more places than its budget allows, the seed selects among them.

use std::collections::BTreeSet;
use std::time::Duration;

use quipu_node::Rng;
use quipu_sim::{PlacedFault, PlacedKind, Recipient};

use crate::check::{Checked, FindingName, Validity};
use crate::history::{
    Action, Challenge, ExtraRun, LatencyDistribution, MistakeKind, NemesisKind, Options, Place,
    Run, ShortRun, places,
};
use crate::workload::short_run;

/// The latency in milliseconds. A request that a node sends just before a reply is still in transit at the kill.
const LATENCY: u64 = 10;

/// The number of moments at which a second update is tried at most.
const MAX_INTERLEAVINGS: usize = 4;

/// The seconds that the nodes of a challenge get to recover from a fault, enough for a long lease to expire.
const CHALLENGE_QUIET_TIME: f64 = 30.0;

/// A kind of fault that a challenge requires its nodes to tolerate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promise {
    /// Nodes restart at any time, without their memory and their files.
    Kills,
    /// Messages between nodes are lost, as in a short partition.
    Drops,
    /// Messages between nodes overtake each other.
    Delays,
}

impl Promise {
    /// The fault that it allows at a message to this recipient.
    const fn fault_at(self, to: Recipient) -> Option<PlacedKind> {
        match (self, to) {
            (Self::Kills, _) => Some(PlacedKind::Kill),
            (Self::Drops, Recipient::Node(_)) => Some(PlacedKind::Drop),
            (Self::Delays, Recipient::Node(_)) => Some(PlacedKind::Delay),
            _ => None,
        }
    }
}

/// Runs and checks a test with a trace. The seed of the world must be the same in each call.
pub type Execute<'a, E> = &'a mut dyn FnMut(&Options) -> Result<(Run, Checked), E>;

/// The parameters of a search.
#[derive(Clone, Debug)]
pub struct FaultSearch {
    /// The options of the full test. Short runs keep its workload, its checks and its quiet time. Only a failing run
    /// takes all of that time.
    pub options: Options,
    /// The faults to place.
    pub promises: Vec<Promise>,
    /// The limit on the number of runs times their nodes. Beyond it, the seed selects a sample of the faults.
    pub max_starts: usize,
    /// True if equal options give equal runs, as in virtual time.
    pub is_repeatable: bool,
}

/// The result of a search.
#[derive(Clone, Debug, Default)]
pub struct Searched {
    /// The number of faults that were tried.
    pub tried: usize,
    /// The number of faults that the limit excluded.
    pub skipped: usize,
    /// The run that failed or was interrupted. It is the last one that was executed.
    pub failure: Option<Trial>,
}

/// An executed run.
#[derive(Clone, Debug)]
pub struct Trial {
    /// The options, which include the placed fault.
    pub options: Options,
    /// The record.
    pub run: Run,
    /// The verdict.
    pub checked: Checked,
}

impl Trial {
    /// True if the run ends the search. A fault may hit the only operation of its kind, so `stats` does not count.
    fn has_failed(&self) -> bool {
        let Self {
            options,
            run,
            checked,
        } = self;
        let mut findings = checked.findings.iter();

        run.interrupted
            || run.mistakes.iter().any(|it| it.kind == MistakeKind::Exited)
            || findings.any(|it| it.validity == Validity::Invalid && it.name != FindingName::Stats)
            || (options.strict && checked.reads.iter().any(|check| check.violations > 0))
    }
}

impl FaultSearch {
    /// The search of a challenge with these runs. `None` if none of them has a fault.
    pub fn of_challenge(runs: &[Options], is_real_time: bool) -> Option<Self> {
        let is_partitioned = |run: &&Options| run.nemesis.contains(&NemesisKind::Partition);
        let official = runs.iter().find(is_partitioned)?;
        if short_run::rounds(official.workload).is_empty() {
            return None;
        }

        let promises = match official.challenge? {
            Challenge::Counter => vec![Promise::Kills, Promise::Drops],
            Challenge::ReadCommitted => vec![Promise::Drops, Promise::Delays],
            _ => vec![Promise::Drops],
        };
        Some(Self {
            options: Options {
                quiet_time: CHALLENGE_QUIET_TIME,
                strict: false,
                ..official.clone()
            },
            promises,
            max_starts: if is_real_time { 60 } else { 225 },
            is_repeatable: !is_real_time,
        })
    }

    /// Tries the faults until a run fails.
    pub fn run<E>(&self, execute: Execute<'_, E>) -> Result<Searched, E> {
        if self.promises.is_empty() || short_run::rounds(self.options.workload).is_empty() {
            return Ok(Searched::default());
        }

        let mut searched = Searched::default();
        let mut delays = Vec::new();
        for is_minimal in [true, false] {
            let plan = ShortRun {
                is_minimal,
                second_client: None,
                ends_early: true,
                fault: None,
            };
            let baseline = self.trial(plan, execute)?;
            if baseline.has_failed() {
                searched.failure = Some(self.simplify(baseline, plan, execute)?);
                break;
            }

            let runs = self.max_starts / usize::from(self.options.node_count);
            let limit = if is_minimal {
                runs / 4
            } else {
                runs.saturating_sub(searched.tried)
            };
            let (faults, skipped) = self.select_faults(&baseline, limit);
            searched.skipped += skipped;

            for fault in faults {
                searched.tried += 1;
                let plan = ShortRun {
                    fault: Some(fault),
                    ..plan
                };
                let trial = self.trial(plan, execute)?;
                if trial.has_failed() {
                    searched.failure = Some(self.simplify(trial, plan, execute)?);
                    return Ok(searched);
                }
            }
            if is_minimal {
                delays = interleavings(&baseline);
            }
        }

        for delay in delays {
            if searched.failure.is_none() {
                searched.failure = self.interleave(delay, execute)?;
            }
        }
        Ok(searched)
    }

    /// Sends a second update `delay` after the first. If kills are promised, repeats that with a kill after the last
    /// acknowledgement. Returns the run that fails.
    fn interleave<E>(&self, delay: Duration, execute: Execute<'_, E>) -> Result<Option<Trial>, E> {
        let mut plan = ShortRun {
            is_minimal: true,
            second_client: Some(delay),
            ends_early: true,
            fault: None,
        };
        let mut trial = self.trial(plan, execute)?;

        if !trial.has_failed() && self.promises.contains(&Promise::Kills) {
            let second_acknowledgement = places(&trial.run, self.options.node_count)
                .filter(acknowledges_add)
                .nth(1);
            plan.fault = second_acknowledgement.map(|place| place.fault(PlacedKind::KillAll));
            trial = self.trial(plan, execute)?;
        }
        trial
            .has_failed()
            .then(|| self.simplify(trial, plan, execute))
            .transpose()
    }

    /// Selects up to `limit` faults at the messages of a run, and counts the others. The kills after acknowledgements
    /// come first, and are never left out.
    fn select_faults(&self, baseline: &Trial, limit: usize) -> (Vec<PlacedFault>, usize) {
        let mut selected = Vec::new();
        let mut others = Vec::new();
        for place in distinct_places(baseline) {
            for kind in self.promises.iter().filter_map(|it| it.fault_at(place.to)) {
                if kind.is_kill() && acknowledges_add(&place) {
                    selected.extend([place.fault(kind), place.fault(PlacedKind::KillAll)]);
                } else {
                    others.push(place.fault(kind));
                }
            }
        }

        let room = limit.saturating_sub(selected.len());
        let skipped = others.len().saturating_sub(room);
        if skipped > 0 {
            Rng::new(self.options.seed).shuffle(&mut others);
        }
        selected.extend(others.into_iter().take(room));
        (selected, skipped)
    }

    /// Removes the repeated reads from a run that never converged, if it fails in the same way without them.
    fn simplify<E>(
        &self,
        failed: Trial,
        plan: ShortRun,
        execute: Execute<'_, E>,
    ) -> Result<Trial, E> {
        let is_brief = failed.run.ended.since(failed.run.began) < self.options.quiet_span();
        if is_brief || !self.is_repeatable || failed.run.interrupted {
            return Ok(failed);
        }

        let patient = ShortRun {
            ends_early: false,
            ..plan
        };
        match self.trial(patient, execute) {
            Ok(simple)
                if simple.has_failed()
                    && simple.checked.kinds.first() == failed.checked.kinds.first() =>
            {
                Ok(simple)
            }
            // The caller may keep files of the last run.
            _ => self.trial(plan, execute),
        }
    }

    /// Executes a short run on a network without random faults.
    fn trial<E>(&self, plan: ShortRun, execute: Execute<'_, E>) -> Result<Trial, E> {
        let mut options = Options {
            concurrency: 2 * u32::from(self.options.node_count),
            idle_nodes: 0,
            time_limit: 0,
            latency: LATENCY,
            latency_dist: LatencyDistribution::Constant,
            loss: 0.0,
            duplicate: 0.0,
            faults: Vec::new(),
            node_availability: None,
            extra_run: Some(ExtraRun::Short(plan)),
            ..self.options.clone()
        };
        options.nemesis.retain(|kind| *kind == NemesisKind::NoStore);

        let (run, checked) = execute(&options)?;
        Ok(Trial {
            options,
            run,
            checked,
        })
    }
}

/// The messages of a run, without those that only repeat an earlier one since the last update, as gossip and polls do.
fn distinct_places(trial: &Trial) -> impl Iterator<Item = Place<'_>> {
    let Trial { options, run, .. } = trial;
    let mut seen = BTreeSet::new();
    places(run, options.node_count).filter(move |place| {
        let sent = place.sent;
        let updates = run.history.iter().filter(|op| op.action != Action::Read);
        let earlier_updates = updates.filter(|op| op.invoked <= sent.at).count();
        // A label has no message ids, but may be cut short.
        let length = run.bodies.evidence(sent.id).map(str::len);
        seen.insert((earlier_updates, sent.from, sent.to, &sent.label, length))
            || acknowledges_add(place)
    })
}

/// The times after a run's only update at which a message of its node is on the way to a peer or a store.
fn interleavings(minimal: &Trial) -> Vec<Duration> {
    let Some(update) = minimal.run.history.first() else {
        return Vec::new();
    };

    let halfway = Duration::from_millis(LATENCY / 2);
    let mut delays: Vec<_> = distinct_places(minimal)
        .filter(|place| place.from == update.node && place.to != Recipient::Client)
        .map(|place| place.sent.at.since(update.invoked) + halfway)
        .collect();
    delays.dedup_by(|later, earlier| *later < *earlier + halfway);
    delays.truncate(MAX_INTERLEAVINGS);
    delays
}

fn acknowledges_add(place: &Place<'_>) -> bool {
    place.to == Recipient::Client && place.sent.label.starts_with("add_ok")
}
