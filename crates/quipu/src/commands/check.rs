//! `quipu check`: builds and grades a project of `quipu new`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use quipu_harness::world::lockstep::Program;
use quipu_lessons::task::{Exercise, Language};

use crate::course::checker::Settings;
use crate::course::project::Project;
use crate::course::{checker, page, watch};
use crate::exit::{Exit, Status};
use crate::interrupt;
use crate::terminal::print_line;
use crate::test_flags::program_name;

/// Build and check your solution of a task or challenge.
///
/// Works in a project of `quipu new`. The program runs in virtual time, under the faults of its task: first every
/// short execution, then long runs with fixed seeds. The same program always gets the same verdict.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct CheckCommand {
    /// The project, or a path in it
    #[arg(value_name = "DIR", default_value = ".")]
    directory: PathBuf,
    /// Check again after each save; keys show hints, the list and the next exercise
    #[arg(long, short, group = "mode")]
    watch: bool,
    /// Show the next hint
    #[arg(long, group = "mode")]
    hint: bool,
    /// Print the solution; your file is not changed
    #[arg(long, group = "mode")]
    solution: bool,
    /// Write the project of the next unsolved exercise beside this one
    #[arg(long, group = "mode")]
    next: bool,
    /// Print the result as JSON
    #[arg(long, group = "mode")]
    json: bool,
    /// Print the details of every run of a challenge
    #[arg(long, short)]
    verbose: bool,
    /// Number of seeds to run; a task counts as solved from 20 on [default: 20 for a task, 1 for a challenge]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    seeds: Option<u64>,
    /// Show the failing run of a task at once, without shrinking it
    #[arg(long)]
    no_shrink: bool,
    /// Real time for which a node may compute without waiting, before it counts as an endless loop [default: 10]
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..=86_400))]
    step_timeout: Option<u64>,
}

const EXAMPLES: &str = "\
Examples:
  # Check the project in the current directory
  quipu check
  # Check a project after each save
  quipu check lost-update-go --watch
  # Get a hint, or continue with the next exercise
  quipu check --hint
  quipu check --next
  # Look harder for a rare failure
  quipu check --seeds 500

Exit codes: 0 solved, 1 not solved, 2 too few seeds, 130 interrupted, 254 usage error or unusable \
environment, 255 crash.";

impl CheckCommand {
    pub(crate) fn run(self) -> Result<Status, Exit> {
        let project = find_project(&self.directory)?;
        if self.hint {
            page::print_hints(&project)?;
        } else if self.solution {
            let Project {
                exercise, language, ..
            } = project;
            let missing = || {
                Exit::usage(format!(
                    "{} has no solution in {language}; try --hint",
                    exercise.label()
                ))
            };
            print_line(exercise.solution(language).ok_or_else(missing)?.trim_end());
        } else if self.next {
            if let Some(next) = checker::start_next(&project)? {
                page::print_first_steps(&next);
            }
        } else {
            interrupt::listen_with_sigterm();
            let settings = Settings {
                seeds: self.seeds,
                step_timeout: self
                    .step_timeout
                    .map_or(Program::STEP_TIMEOUT, Duration::from_secs),
                should_shrink: !self.no_shrink,
                as_json: self.json,
                is_verbose: self.verbose,
            };
            let status = if self.watch {
                watch::watch(project, settings)?
            } else {
                check_once(&project, settings)?
            };
            return Ok(interrupt::status_or(status));
        }
        Ok(Status::Passed)
    }
}

/// Finds the project that contains `path`. For the name of an exercise, the error suggests a command.
fn find_project(path: &Path) -> Result<Project, Exit> {
    let exercise = path.to_str().and_then(Exercise::find);
    let Some(exercise) = exercise.filter(|_| !path.exists()) else {
        return Project::find(path);
    };

    let usual = Language::ALL.map(|language| Project::in_parent(Path::new(""), exercise, language));
    let mut candidates = Project::current().into_iter().chain(usual);
    let hint = match candidates.find(|it| it.exists() && it.exercise.id() == exercise.id()) {
        Some(project) => format!("did you mean `{}`?", project.check_command(&[])),
        None => format!(
            "name the directory of your project, or start {} with `{} new {} --lang go`",
            exercise.label(),
            program_name(),
            exercise.id()
        ),
    };
    Err(Exit::usage(format!(
        "there is no directory `{}`; {hint}",
        path.display()
    )))
}

/// Checks the project, prints the result, and returns its status.
fn check_once(project: &Project, settings: Settings) -> Result<Status, Exit> {
    let outcome = checker::check(project, settings, &|| false)?;
    if settings.as_json {
        print_line(format!("{:#}", outcome.to_json(project)));
    } else {
        outcome.print(project);
        if let Some((label, flag)) = outcome.next_step() {
            print_line(format!("{label}: {}", project.check_command(&[flag])));
        }
    }
    Ok(outcome.exit_status())
}
