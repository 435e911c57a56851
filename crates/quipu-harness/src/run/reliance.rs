//! Determines what a counter on `seq-kv` relies on, by running it on ever less helpful stores.

use quipu_sim::TraceKind;

use super::placement::Execute;
use crate::check::{Checked, Validity};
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
    /// Returns `None` if a run is interrupted, or fails although no answer of the store was stale.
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
                return Ok(has_stale_answer(&run).then_some(reliance));
            }
        }
        Ok(Some(Self::SequentialConsistency))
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

fn has_stale_answer(run: &Run) -> bool {
    run.trace
        .iter()
        .any(|event| matches!(&event.kind, TraceKind::Observed(seen) if seen.held != seen.latest))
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
