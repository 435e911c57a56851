//! `quipu search --bin`: model-checks the user's own program in virtual time.

use std::cell::RefCell;
use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args, ValueEnum};
use quipu_harness::check::Validity;
use quipu_harness::history::{Options, Workload};
use quipu_harness::model_check::{Effort, Faults, Limit, Limits, SearchError, Spec};
use quipu_harness::text::with_commas;
use quipu_harness::world::lockstep::Program;
use quipu_harness::world::stepped::Launcher;
use quipu_lessons::grade::{self, Found, Searched};
use serde_json::{Value as Json, json};

use crate::commands::test::prepare_for_search;
use crate::exit::{Exit, Status};
use crate::interrupt;
use crate::terminal::{Paint, ProgressLine, eprint_text, print_line, print_text};
use crate::test_flags::name_parser;

/// The flags of a search of a program.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("bounded").multiple(true).conflicts_with("store").args(["workload", "faults", "max_faults", "starts"]))]
#[command(next_help_heading = "Your own program")]
pub(super) struct ProgramSearchFlags {
    /// Program to check; anything that `quipu test --virtual --bin` accepts
    #[arg(long, value_name = "PROGRAM", conflicts_with_all = ["node", "lose", "timers", "from_zero", "attempts"])]
    pub bin: Option<PathBuf>,
    /// Its workload: g-counter, pn-counter, or-set, mv-register, text, cart or kafka [default: g-counter]
    #[arg(long, short, requires = "bin", value_parser = name_parser::<Workload>(), hide_possible_values = true)]
    workload: Option<Workload>,
    /// Faults to inject besides stale answers, separated by commas; kafka gets none unless they are listed [default: loss,duplicate,reorder]
    #[arg(long, requires = "bin", value_delimiter = ',')]
    faults: Vec<FaultKind>,
    /// Maximum number of faults in one execution [default: 2, or 1 in the largest scenarios]
    #[arg(long, requires = "bin", value_name = "N", value_parser = clap::value_parser!(u8).range(0..=8))]
    max_faults: Option<u8>,
    /// Maximum number of starts of the program; the verdict is unknown if the shallow executions need more [default: 5000]
    #[arg(long, requires = "bin", value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    starts: Option<u64>,
    /// g-counter: require every read to include all acknowledged adds, not only the final reads
    #[arg(long, requires = "bin")]
    current_reads: bool,
    /// Real time in seconds for which a node may compute without waiting [default: 10]
    #[arg(long, value_name = "SECONDS", requires = "bin", value_parser = clap::value_parser!(u64).range(1..=86_400))]
    step_timeout: Option<u64>,
    /// Arguments of the program
    #[arg(last = true, value_name = "ARGS", requires = "bin")]
    args: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum FaultKind {
    /// Only stale answers
    None,
    /// A node restarts without its memory and its files (counters)
    Kill,
    /// A message between nodes is lost, as in a partition
    #[value(alias = "partition")]
    Loss,
    /// A message between nodes arrives twice
    Duplicate,
    /// A message between nodes arrives after much newer ones
    Reorder,
    /// A request to a store, or its answer, is lost
    StoreLoss,
}

/// The default of `--starts`.
const STARTS: u64 = 5000;

/// The flags that a search of a program shares with one of a built-in node.
#[derive(Clone, Copy, Debug)]
pub(super) struct CommonFlags {
    pub nodes: u16,
    pub operations: usize,
    pub states: u64,
    pub as_json: bool,
}

impl ProgramSearchFlags {
    /// Warns about each of these flags in a search of built-in nodes. Clap accepts them beside a flag that excludes `--bin`.
    pub(super) fn warn_unused(&self) {
        for (name, is_given) in [
            ("workload", self.workload.is_some()),
            ("faults", !self.faults.is_empty()),
            ("max-faults", self.max_faults.is_some()),
            ("starts", self.starts.is_some()),
            ("current-reads", self.current_reads),
            ("step-timeout", self.step_timeout.is_some()),
        ] {
            if is_given {
                eprint_text(format!(
                    "warning: --{name} has no effect without --bin. A built-in counter gets every order of messages, \
                     and --lose adds timeouts."
                ));
            }
        }
    }

    pub(super) fn run(&self, bin: &Path, common: CommonFlags) -> Result<Status, Exit> {
        let spec = self.spec(common.nodes)?;
        let faults = self.max_faults.unwrap_or(Limits::QUICK.faults);
        let starts = self.starts.unwrap_or(STARTS);
        let limits = Limits {
            operations: common.operations,
            faults,
            // Two operations must get that many faults.
            depth: Limits::QUICK.depth.max(2 + usize::from(faults)),
            starts,
            spare_starts: starts / 2,
            deepens_all: true,
            states: common.states,
        };

        let program = self.prepare(bin)?;
        let label = bin.display().to_string();
        let Some(searched) = search_with_progress(&program, &label, &spec, limits)? else {
            return Ok(interrupt::status_or(Status::Interrupted));
        };

        let (status, verdict) = match (&searched.found, searched.coverage.limit) {
            (Some(found), _) if found.counterexample.is_crash() => (Status::Crashed, "crashed"),
            (Some(_), _) => (Status::Failed, "wrong"),
            (None, Some(_)) => (Status::Unknown, "unknown"),
            (None, None) => (Status::Passed, "right"),
        };
        if common.as_json {
            let mut report = searched.coverage.to_json();
            report["node"] = json!(label);
            report["verdict"] = json!(verdict);
            report["counterexample"] = searched.found.as_ref().map_or(Json::Null, describe);
            report["slow-store"] = searched.slow_store.as_ref().map_or(Json::Null, describe);
            print_line(format!("{report:#}"));
        } else {
            let is_g_counter = self.workload() == Workload::GCounter;
            print(&searched, is_g_counter && !spec.faults.kills);
        }
        Ok(status)
    }

    /// Prepares the program for virtual time.
    pub(super) fn prepare(&self, bin: &Path) -> Result<Program, Exit> {
        prepare_for_search(bin, &self.args, self.step_timeout)
    }

    fn workload(&self) -> Workload {
        self.workload.unwrap_or(Workload::GCounter)
    }

    fn spec(&self, node_count: u16) -> Result<Spec, Exit> {
        let workload = self.workload();
        let usual = [FaultKind::Loss, FaultKind::Duplicate, FaultKind::Reorder];
        let kinds = if self.faults.is_empty() && workload != Workload::Kafka {
            &usual[..]
        } else {
            &self.faults
        };
        let faults = Faults {
            kills: kinds.contains(&FaultKind::Kill),
            loss: kinds.contains(&FaultKind::Loss),
            duplicates: kinds.contains(&FaultKind::Duplicate),
            reordering: kinds.contains(&FaultKind::Reorder),
            store_loss: kinds.contains(&FaultKind::StoreLoss),
        };

        let is_counter = matches!(workload, Workload::GCounter | Workload::PnCounter);
        let options = Options {
            workload,
            node_count,
            // Maelstrom checks only the final reads of a counter.
            strict: !is_counter && workload != Workload::Kafka,
            ..Options::default()
        };
        let Some(mut spec) = Spec::new(&options, faults) else {
            let names: Vec<_> = Spec::WORKLOADS.iter().map(ToString::to_string).collect();
            return Err(Exit::usage(format!(
                "--workload: {workload} cannot be searched; choose one of {}, or use `quipu explore --virtual`",
                names.join(", ")
            )));
        };

        if faults.kills && !is_counter {
            return Err(Exit::usage(format!(
                "--faults kill applies only to counters; test {workload} with `quipu explore --virtual --nemesis kill`"
            )));
        }
        if self.current_reads && workload != Workload::GCounter {
            return Err(Exit::usage(
                "--current-reads applies only to the workload g-counter",
            ));
        }
        spec.current_reads = self.current_reads;
        spec.tries_slow_store = is_counter;
        Ok(spec)
    }
}

/// Searches, and shows the progress. Returns `None` if the user interrupts it.
pub(crate) fn search_with_progress(
    launcher: &dyn Launcher,
    label: &str,
    spec: &Spec,
    limits: Limits,
) -> Result<Option<Searched>, Exit> {
    let line = RefCell::new(ProgressLine::new());
    let watch = |Effort { steps, .. }| {
        let message = || {
            format!(
                "trying short executions: {} steps",
                with_commas(steps.into())
            )
        };
        line.borrow_mut().update(message);
        interrupt::break_if_requested()
    };
    let result = grade::search(launcher, label, spec, limits, &watch);
    line.borrow().finish();

    match result {
        Ok(searched) => Ok(Some(searched)),
        Err(SearchError::Interrupted) => Ok(None),
        Err(SearchError::Unusable(reason)) => Err(Exit::crash(format!(
            "{reason}\nto run the program in real time, use `quipu test` or `quipu challenge`, and leave out --virtual"
        ))),
    }
}

/// A counterexample as it appears in JSON reports.
pub(crate) fn describe(found: &Found) -> Json {
    let Found {
        counterexample,
        failure,
        ..
    } = found;
    let (outcomes, steps): (Vec<_>, Vec<_>) = failure.story.iter().partition(|line| line.outcome);
    let stderr = steps.iter().enumerate().filter_map(|(index, line)| {
        let stderr = line.stderr.as_ref()?;
        Some(json!({ "step": index, "node": format!("n{}", stderr.node), "lines": stderr.lines }))
    });
    json!({
        "complaint": counterexample.symptom(),
        "faults": counterexample.faults,
        "story": steps.iter().map(|line| line.text.as_str()).collect::<Json>(),
        "marked": steps.iter().position(|line| line.guilty),
        "stderr": stderr.collect::<Json>(),
        "result": outcomes.iter().map(|line| line.text.as_str()).collect::<Json>(),
    })
}

/// Prints the result. `lacks_kills` says that challenge 4 would demand more than this search did.
fn print(searched: &Searched, lacks_kills: bool) {
    let Searched {
        coverage,
        found,
        slow_store,
    } = searched;
    for level in &coverage.levels {
        let executions = with_commas(level.executions.into());
        print_text(format!("{executions:>13}  {}", level.describe()));
    }
    if !coverage.levels.is_empty() {
        let executions = with_commas(coverage.executions().into());
        print_text(format!("{executions:>13}  executions are right\n"));
    }

    let paint = Paint::of_stdout();
    let Some(found) = found else {
        if let Some(slow) = slow_store {
            slow.failure.lines().into_iter().for_each(print_text);
            print_text(format!("\n{}\n", slow.slow_store_sentence()));
        }
        match coverage.limit {
            Some(Limit::Starts(_) | Limit::Steps(_)) => {
                print_text("To search further, raise --starts.");
            }
            Some(Limit::States(_)) => print_text("To search further, raise --states."),
            Some(Limit::Unrepeatable) | None => {}
        }
        if lacks_kills {
            print_text("No node was restarted. Challenge 4 does that, and so does --faults kill.");
        }
        let (validity, verdict) = match coverage.limit {
            Some(_) => (Validity::Unknown, "Unknown"),
            None => (Validity::Valid, "Right"),
        };
        return print_text(format!(
            "{}: {}.",
            paint.coloured(validity, verdict),
            coverage.clauses().join("; ")
        ));
    };
    found.failure.lines().into_iter().for_each(print_text);
    let mut lines = found.counterexample.symptom().lines();
    let symptom = lines.next().unwrap_or_default().trim_end_matches('.');
    print_text(format!(
        "\n{}: {symptom}.",
        paint.coloured(Validity::Invalid, "Wrong")
    ));
}
