//! Test cases and their evaluation.

use quipu_harness::check::{Checked, Validity};
use quipu_harness::history::{Options, Plan, Workload};
use quipu_harness::run::{simulate, world_seed};
use quipu_harness::workload::check;
use quipu_harness::world::MakeNode;

/// Number of seeds per case.
const SEEDS: u64 = 2;

/// Minimum numbers of wrong and right nodes per workload.
const MIN_WRONG: usize = 6;
const MIN_RIGHT: usize = 2;

/// A node and its expected verdict.
pub(crate) struct Case {
    /// The behaviour of the node, as a verb phrase.
    behaviour: &'static str,
    make: MakeNode,
    verdict: Verdict,
    /// A part of the cause that every run must name.
    because: Option<&'static str>,
    /// Changes the options of the runs.
    with: fn(&mut Options),
}

/// The verdict that every run of a case must get.
#[derive(Clone, Copy, Debug)]
enum Verdict {
    /// Invalid, with a failure kind that contains this text.
    Wrong(&'static str),
    /// Invalid with `--strict` only, with a failure kind that contains this text.
    WrongIfStrict(&'static str),
    /// Unknown, for a reason that contains this text.
    Unknown(&'static str),
    /// Valid, with `--strict` as well.
    Right,
}

impl Case {
    /// A node that must be found invalid, with a kind of failure that contains `kind`.
    pub(crate) fn wrong(behaviour: &'static str, kind: &'static str, make: MakeNode) -> Self {
        Self::new(behaviour, make, Verdict::Wrong(kind))
    }

    /// A node that must be found invalid with `--strict`, and valid without.
    pub(crate) fn wrong_if_strict(
        behaviour: &'static str,
        kind: &'static str,
        make: MakeNode,
    ) -> Self {
        Self::new(behaviour, make, Verdict::WrongIfStrict(kind))
    }

    /// A node whose verdict must be unknown, for a reason that contains `why`.
    pub(crate) fn unknown(behaviour: &'static str, why: &'static str, make: MakeNode) -> Self {
        Self::new(behaviour, make, Verdict::Unknown(why))
    }

    /// A correct node that must be found valid, also with `--strict`.
    pub(crate) fn right(behaviour: &'static str, make: MakeNode) -> Self {
        Self::new(behaviour, make, Verdict::Right)
    }

    /// Changes the options of the case.
    pub(crate) fn with(self, with: fn(&mut Options)) -> Self {
        Self { with, ..self }
    }

    /// Requires that the first cause of each run contains this text.
    pub(crate) fn because(self, cause: &'static str) -> Self {
        Self {
            because: Some(cause),
            ..self
        }
    }

    fn new(behaviour: &'static str, make: MakeNode, verdict: Verdict) -> Self {
        Self {
            behaviour,
            make,
            verdict,
            because: None,
            with: |_| {},
        }
    }

    /// Runs one seed. The error describes the actual verdict.
    fn run_seed(&self, workload: Workload, seed: u64) -> Result<(), String> {
        let mut options = Options {
            workload,
            node_count: 3,
            concurrency: 6,
            rate: 50.0,
            time_limit: 10,
            latency: 10,
            seed,
            ..Options::default()
        };
        (self.with)(&mut options);

        let has_trace = self.because.is_some();
        let (run, by_default) = simulate(
            &options,
            &Plan::Random,
            world_seed(seed),
            &self.make,
            has_trace,
        )
        .map_err(|error| format!("no run: {error}"))?;

        let cause = by_default.causes.first().map(|cause| &*cause.sentence);
        if self
            .because
            .is_some_and(|because| !cause.is_some_and(|cause| cause.contains(because)))
        {
            return Err(format!("explained by {cause:?}"));
        }

        let strictly = check(
            &Options {
                strict: true,
                ..options
            },
            &run.history,
            &run.faults,
        );
        if self.verdict.fits(&by_default, &strictly) {
            return Ok(());
        }

        let describe = |checked: &Checked| format!("{:?} {:?}", checked.verdict, checked.kinds);
        let reads = strictly
            .reads
            .iter()
            .flat_map(|check| &check.examples)
            .map(|example| &example.text);
        Err(format!(
            "{}; with --strict {}; {:?}; {:?}",
            describe(&by_default),
            describe(&strictly),
            sentences(&by_default),
            reads.take(3).collect::<Vec<_>>(),
        ))
    }
}

impl Verdict {
    fn fits(self, by_default: &Checked, strictly: &Checked) -> bool {
        let invalid = |checked: &Checked, kind: &str| {
            checked.verdict == Validity::Invalid
                && checked.kinds.iter().any(|found| found.contains(kind))
        };
        match self {
            Self::Wrong(kind) => invalid(by_default, kind),
            Self::WrongIfStrict(kind) => {
                by_default.verdict == Validity::Valid && invalid(strictly, kind)
            }
            Self::Unknown(why) => {
                let gives_reason = || {
                    sentences(by_default)
                        .iter()
                        .any(|sentence| sentence.contains(why))
                };
                by_default.verdict == Validity::Unknown && gives_reason()
            }
            Self::Right => {
                by_default.verdict == Validity::Valid && strictly.verdict == Validity::Valid
            }
        }
    }
}

fn sentences(checked: &Checked) -> Vec<&str> {
    checked
        .findings
        .iter()
        .filter_map(|finding| finding.sentence.as_deref())
        .collect()
}

/// Runs all cases of a workload. Fails with a list of those that did not get their expected verdict.
/// Also fails if there are fewer than [`MIN_WRONG`] wrong or [`MIN_RIGHT`] right nodes.
pub(crate) fn assert_verdicts(workload: Workload, cases: &[Case]) {
    let wrong = cases
        .iter()
        .filter(|case| matches!(case.verdict, Verdict::Wrong(_) | Verdict::WrongIfStrict(_)));
    let right = cases
        .iter()
        .filter(|case| matches!(case.verdict, Verdict::Right));
    let wrong = wrong.count();
    let right = right.count();
    assert!(
        wrong >= MIN_WRONG && right >= MIN_RIGHT,
        "{workload} has {wrong} wrong and {right} right nodes"
    );

    let mut mismatches = Vec::new();
    for case in cases {
        for seed in 0..SEEDS {
            if let Err(instead) = case.run_seed(workload, seed) {
                let Case {
                    behaviour, verdict, ..
                } = case;
                mismatches.push(format!(
                    "a node that {behaviour}: seed {seed} must be {verdict:?}, but is {instead}"
                ));
                break;
            }
        }
    }

    assert!(
        mismatches.is_empty(),
        "{workload}:\n{}",
        mismatches.join("\n")
    );
}
