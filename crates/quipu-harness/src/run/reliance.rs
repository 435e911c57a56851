//! Determines what a counter on `seq-kv` relies on, by running it on ever less helpful stores.
//!
//! Passing the adversary is no proof. For example, it cannot know that a program will release a lock, so it misses the
//! stale reads under a lock.

use std::collections::BTreeSet;

use quipu_node::KvRequest;
use quipu_sim::{Endpoint, TraceKind};

use super::placement::Execute;
use crate::check::{Checked, FindingName, Validity};
use crate::history::{ExtraRun, Options, Run, SeqKv, Workload};

/// The property of the store without which a counter is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reliance {
    /// A node that only reads sees the newest state sooner or later.
    LuckyReads,
    /// A change of any key brings its node up to date, so that a fence works.
    MaelstromStore,
    /// Nothing more than the store promises: the adversary has found no failure.
    SequentialConsistency,
}

impl Reliance {
    /// The name in the results.
    pub const fn name(self) -> &'static str {
        match self {
            Self::LuckyReads => "lucky-reads",
            Self::MaelstromStore => "maelstrom-store",
            Self::SequentialConsistency => "sequential-consistency",
        }
    }

    /// Classifies a counter. The last executed run shows the result.
    ///
    /// Returns `None` if a run is interrupted, or fails on an overloaded machine, or fails for another reason than a
    /// stale answer of the store.
    pub fn find<E>(seed: u64, execute: Execute<'_, E>) -> Result<Option<Self>, E> {
        for (seq_kv, reliance) in [
            (SeqKv::Lazy, Self::LuckyReads),
            (SeqKv::Adversary, Self::MaelstromStore),
        ] {
            let (run, checked) = execute(&Options {
                workload: Workload::GCounter,
                node_count: 3,
                concurrency: 3,
                time_limit: 0,
                latency: 5,
                seq_kv,
                seed,
                extra_run: Some(ExtraRun::IdleReader),
                ..Options::default()
            })?;

            if run.interrupted {
                return Ok(None);
            }
            if checked.workload().validity != Validity::Valid {
                let is_shown =
                    !Self::is_hidden_by_overload(&checked) && fails_by_stale_answer(&run, &checked);
                return Ok(is_shown.then_some(reliance));
            }
        }
        Ok(Some(Self::SequentialConsistency))
    }

    /// True if a run of [`Self::find`] has failed while the machine was overloaded, so that it shows no class.
    pub fn is_hidden_by_overload(checked: &Checked) -> bool {
        let mut findings = checked.findings.iter();
        checked.workload().validity != Validity::Valid
            && findings.any(|finding| finding.name == FindingName::Overload)
    }

    /// Explains the result in a sentence, from the run that shows it.
    pub fn sentence(self, run: &Run, checked: &Checked) -> String {
        let failure = describe_failure(run, checked);
        match self {
            Self::LuckyReads => format!(
                "The counter relies on lucky reads: if seq-kv never advances a node that only reads, {failure}."
            ),
            Self::MaelstromStore => format!(
                "The counter relies on Maelstrom's store, where any change brings a node up to date: on another \
                 sequentially consistent store, {failure}."
            ),
            Self::SequentialConsistency => String::from(
                "The counter relies only on sequential consistency, as far as tested: no read was wrong on the \
                 adversarial store.",
            ),
        }
    }
}

/// True if stale answers explain a failed run: the last answer about a key to a node that failed was stale, or a node has
/// overwritten a key after a stale answer about it.
///
/// Other stale answers prove nothing, because these stores give them to correct counters too.
fn fails_by_stale_answer(run: &Run, checked: &Checked) -> bool {
    let Some((read, acceptable)) = run
        .history
        .last()
        .zip(checked.workload().acceptable.as_ref())
    else {
        return false;
    };
    // All adds are positive, so an old state has a lower sum.
    let highest = acceptable.intervals().last().map(|(_, highest)| *highest);
    if read.counter() > highest {
        return false;
    }

    // The callers and keys whose last answer was stale.
    let mut outdated = BTreeSet::new();
    let mut has_overwritten = false;
    for event in &run.trace {
        let TraceKind::Observed(seen) = &event.kind else {
            continue;
        };
        match &seen.request {
            KvRequest::Read { key } | KvRequest::CompareAndSwap { key, .. } => {
                if seen.held == seen.latest {
                    outdated.remove(&(event.to, key));
                } else {
                    outdated.insert((event.to, key));
                }
            }
            KvRequest::Write { key, .. } => has_overwritten |= outdated.remove(&(event.to, key)),
            KvRequest::Timestamp => {}
        }
    }

    let is_outdated = |node| outdated.iter().any(|(to, _)| *to == Endpoint::Node(node));
    match read.counter() {
        Some(sum) if acceptable.contains(sum) => {
            let mut failed = run.history.iter().filter(|op| !op.is_ok());
            failed.any(|op| is_outdated(op.node))
        }
        Some(_) => has_overwritten || is_outdated(read.node),
        None => is_outdated(read.node),
    }
}

/// Describes the end of a failed run as a clause.
fn describe_failure(run: &Run, checked: &Checked) -> String {
    let Some((read, acceptable)) = run
        .history
        .last()
        .zip(checked.workload().acceptable.as_ref())
    else {
        return "it fails".into();
    };

    let node = read.node;
    let waited = read.invoked.since(run.healed).as_secs();
    match read.counter() {
        Some(sum) if acceptable.contains(sum) => "most adds fail".into(),
        Some(sum) => format!("n{node} still reads {sum} instead of {acceptable} after {waited} s"),
        None => format!("n{node} still serves no read after {waited} s"),
    }
}
