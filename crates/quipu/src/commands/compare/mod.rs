//! `quipu compare`: measures counters built on different mechanisms, and recommends one.

mod advise;
#[cfg(any(feature = "engines", test))]
mod consent;
#[cfg(feature = "engines")]
mod engines;

use std::fs;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use quipu_harness::report::store::check_directory;
use quipu_study::report;
use quipu_study::sweep::{run_all, run_count};

use crate::exit::{Exit, Status};
use crate::interrupt;
use crate::terminal::{StepProgress, eprint_line, print_line};

/// Compare CRDTs with optimistic updates, locks, leaders and quorums.
///
/// Each mechanism implements a counter. The comparison runs in virtual time, so the same command always writes the same
/// files. With --engine, it runs in real time on a database server, and the results depend on this machine.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES, args_conflicts_with_subcommands = true)]
pub struct CompareCommand {
    #[command(subcommand)]
    action: Option<Action>,
    /// Write the report to this directory, as HTML, Markdown, CSV and SVG [default: print it as Markdown]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Measure fewer settings, with shorter runs
    #[arg(long)]
    quick: bool,
    #[cfg(feature = "engines")]
    #[command(flatten)]
    engines: engines::EngineFlags,
    /// Measure a real engine; not available in this build
    #[cfg(not(feature = "engines"))]
    #[arg(long, value_name = "ENGINE")]
    engine: Vec<String>,
}

#[derive(Debug, Subcommand)]
enum Action {
    Advise(advise::AdviseCommand),
}

const EXAMPLES: &str = "\
Examples:
  quipu compare --out report
  quipu compare --quick
  quipu compare advise --invariant non-negative --round-trip 80 --survive-partition

With the feature `engines` (cargo build --release --features engines):
  quipu compare --engine redis --engine postgres --clients 8,64";

impl CompareCommand {
    pub(crate) fn run(self) -> Result<Status, Exit> {
        if let Some(Action::Advise(advise)) = self.action {
            advise.run();
            return Ok(Status::Passed);
        }

        let is_out_empty = self
            .out
            .as_deref()
            .map(|dir| check_directory(dir, MARKER_DIR))
            .transpose();
        let is_out_empty = is_out_empty.map_err(|error| Exit::usage(format!("--out: {error}")))?;
        #[cfg(feature = "engines")]
        if self.engines.are_given() {
            return self
                .engines
                .run(self.out.as_deref(), self.quick)
                .map(|()| Status::Passed);
        }
        #[cfg(not(feature = "engines"))]
        if !self.engine.is_empty() {
            return Err(Exit::usage(
                "--engine: this program was built without engines; build it with: cargo build --release \
                 --features engines",
            ));
        }

        interrupt::listen();
        let total = run_count(self.quick);
        eprint_line(format!(
            "Simulating {total} runs. Quipu's repository has the finished report: {COMMITTED_REPORT}"
        ));
        let progress = StepProgress::new(total);
        let jobs = std::thread::available_parallelism().map_or(1, usize::from);
        let study = run_all(self.quick, jobs, &mut |run, what| {
            progress.update(run, || what.to_owned());
            interrupt::break_if_requested()
        });
        progress.finish();

        match self.out {
            _ if study.sections.is_empty() => {
                eprint_line("interrupted before the first section was complete");
            }
            // A partial report must not replace an earlier one.
            Some(dir) if study.interrupted && is_out_empty == Some(false) => {
                print_line(format!(
                    "interrupted after {} runs; {} is unchanged",
                    study.runs,
                    dir.display()
                ));
            }
            None => print_line(report::text(&study, self.quick).trim_end()),
            Some(dir) => {
                let files = report::files(&study, self.quick);
                for (path, content) in &files {
                    write_file(&dir.join(path), content)?;
                }
                let page = dir.join("index.html");
                print_line(format!(
                    "{} runs, wrote {} files; open {}",
                    study.runs,
                    files.len(),
                    page.display()
                ));
            }
        }
        Ok(interrupt::status_or(Status::Passed))
    }
}

const COMMITTED_REPORT: &str = "crates/quipu-study/report/README.md";

/// A subdirectory by which an output directory of this command is recognized.
const MARKER_DIR: &str = "csv";

/// Writes a file of the report, and creates its directory if necessary.
fn write_file(path: &Path, content: &str) -> Result<(), Exit> {
    let failed = |error: std::io::Error| Exit::usage(format!("--out: {}: {error}", path.display()));
    if let Some(dir) = path.parent() {
        fs::create_dir_all(dir).map_err(failed)?;
    }
    fs::write(path, content).map_err(failed)
}
