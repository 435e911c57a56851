//! Builds a project, and checks it against its task or challenge.

use std::cell::RefCell;
use std::ops::ControlFlow;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{env, fs};

use quipu_harness::check::Validity;
use quipu_harness::history::Challenge;
use quipu_harness::world::lockstep::{Program, Runtime};
use quipu_lessons::grade::{self, Rules, Seeds, Subject, Verdict};
use quipu_lessons::task::{Exercise, Task};
use serde_json::{Value as Json, json};

use super::progress::Progress;
use super::project::{Project, file_error};
use super::{child, page, toolchain};
use crate::exit::{Exit, Status, USAGE_CODE};
use crate::interrupt;
use crate::scratch;
use crate::terminal::{Paint, ProgressLine, print_line, print_text};

/// The variable that tells `quipu challenge` that `quipu check` has started it.
const INSIDE_CHECK: &str = "QUIPU_INSIDE_CHECK";

/// True if `quipu check` has started this process.
pub(crate) fn is_inside_check() -> bool {
    env::var_os(INSIDE_CHECK).is_some()
}

/// The settings of a check.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    /// The number of seeds, if not the usual one.
    pub(crate) seeds: Option<u64>,
    /// The real time for which a node may compute without waiting, before it counts as an endless loop.
    pub(crate) step_timeout: Duration,
    /// True if the failure of a task is shrunk.
    pub(crate) should_shrink: bool,
    /// True if a challenge reports in JSON, and prints nothing.
    pub(crate) as_json: bool,
    /// True if a challenge prints the details of every run.
    pub(crate) is_verbose: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CheckStatus {
    Solved,
    /// The program passes a task, but with too few seeds. A challenge is solved with any number of seeds.
    Unconfirmed,
    Failed,
    DoesNotBuild,
    Interrupted,
}

/// The result of a check.
pub(crate) struct Outcome {
    status: CheckStatus,
    /// The output of the grader or of the compiler.
    lines: Vec<String>,
    /// The report of `quipu challenge --json`.
    challenge: Json,
}

/// Builds and checks a project. Records a solved exercise in the user's progress.
///
/// `stop` is polled after the build. Once it returns true, the check ends as interrupted.
pub(crate) fn check(
    project: &Project,
    settings: Settings,
    stop: &dyn Fn() -> bool,
) -> Result<Outcome, Exit> {
    toolchain::check_installed(project.language).map_err(Exit::usage)?;
    // Without temporary files no node starts, which would look like a mistake of the learner.
    let scratch = scratch::create()?;

    let outcome = match (toolchain::build(project), project.exercise) {
        _ if interrupt::is_requested() => Outcome::new(CheckStatus::Interrupted, Vec::new()),
        (Err(error), _) if !error.is_in_solution() => return Err(Exit::usage(error)),
        (Err(error), _) => Outcome::new(
            CheckStatus::DoesNotBuild,
            error.to_string().lines().map(str::to_owned).collect(),
        ),
        (Ok((_, runtime)), Exercise::Task(task)) => {
            check_task(project, task, runtime, settings, stop)?
        }
        (Ok((program, _)), Exercise::Challenge(challenge)) => {
            check_challenge(challenge, &program, scratch.path(), settings, stop)?
        }
    };

    if outcome.is_solved() {
        Progress::of_user().record_solved(project.exercise);
    }
    Ok(outcome)
}

/// Grades the program against a task. Prints the first failure at once, and writes the diagram of the shortest one
/// to `.quipu/failure.html`. The seed of a failed run is kept, and runs first in the next check.
fn check_task(
    project: &Project,
    task: &Task,
    runtime: Runtime,
    settings: Settings,
    stop: &dyn Fn() -> bool,
) -> Result<Outcome, Exit> {
    let rules = Rules::parse(task.json).map_err(Exit::crash)?;
    let subject = Subject::program(Program::new(runtime, settings.step_timeout));
    let seeds = settings.seeds.unwrap_or(grade::PROGRAM_RUNS);

    let line = RefCell::new(ProgressLine::new());
    let on_failure = |sentence: &str| {
        if !settings.as_json {
            line.replace(ProgressLine::new()).finish();
            print_text(format!("{sentence}\n"));
        }
    };
    let mut watch = |progress| {
        let grade::Progress { stage, done, total } = progress;
        line.borrow_mut().update(|| match (done, total) {
            (0, 0) => stage.to_owned(),
            (_, 0) => format!("{stage}: run {done}"),
            _ => format!("{stage}: {done} of {total}"),
        });
        let skips_shrinking = !settings.should_shrink && stage == grade::SHRINKING;
        if skips_shrinking || stop() {
            ControlFlow::Break(())
        } else {
            interrupt::break_if_requested()
        }
    };
    // The file is only a hint, so it may be missing or damaged.
    let failed_seed = project.private_file("failed-seed")?;
    let first = fs::read_to_string(&failed_seed)
        .ok()
        .and_then(|text| text.trim().parse().ok());
    let plan = Seeds {
        count: seeds,
        first,
    };
    let grade = grade::grade(&subject, &rules, plan, &mut watch, &on_failure);
    line.borrow().finish();

    if interrupt::is_requested() || stop() || matches!(grade.verdict, Verdict::Interrupted) {
        return Ok(Outcome::new(CheckStatus::Interrupted, Vec::new()));
    }
    if let Verdict::Broken(error) = &grade.verdict
        && error.is_in_environment()
    {
        return Err(Exit::usage(error));
    }
    if grade.is_solved() {
        let _ = fs::remove_file(&failed_seed);
    }
    if grade.is_solved() && seeds < grade::PROGRAM_RUNS {
        return Ok(Outcome::new(CheckStatus::Unconfirmed, Vec::new()));
    }

    let mut lines = grade.lines();
    if let Verdict::Wrong(failure) | Verdict::TooSlow(_, failure) = &grade.verdict {
        if let Some(seed) = failure.seed {
            fs::write(&failed_seed, format!("{seed}\n"))
                .map_err(|error| file_error("write", &failed_seed, &error))?;
        }
        let path = project.private_file("failure.html")?;
        fs::write(&path, &failure.page).map_err(|error| file_error("write", &path, &error))?;
        lines.extend([
            String::new(),
            format!("The diagram of this run is in {}.", path.display()),
        ]);
    }
    Ok(Outcome::new(
        if grade.is_solved() {
            CheckStatus::Solved
        } else {
            CheckStatus::Failed
        },
        lines,
    ))
}

/// Runs `quipu challenge`, which prints its own verdict unless JSON is wanted. Its temporary files go to `scratch`,
/// because it cannot remove them when it is stopped.
fn check_challenge(
    challenge: Challenge,
    program: &Path,
    scratch: &Path,
    settings: Settings,
    stop: &dyn Fn() -> bool,
) -> Result<Outcome, Exit> {
    let spawn_error = |error| Exit::crash(format!("cannot start `quipu challenge`: {error}"));
    let mut command = Command::new(env::current_exe().map_err(spawn_error)?);
    command
        .args(["challenge", &challenge.to_string(), "--virtual", "--bin"])
        .arg(program)
        .env(INSIDE_CHECK, "1")
        .env("TMPDIR", scratch);
    command.args(settings.seeds.map(|seeds| format!("--seeds={seeds}")));
    if settings.step_timeout != Program::STEP_TIMEOUT {
        command.arg(format!(
            "--step-timeout={}",
            settings.step_timeout.as_secs()
        ));
    }
    if settings.is_verbose {
        command.arg("--verbose");
    }
    if settings.as_json {
        command.arg("--json").stdout(Stdio::piped());
    }

    let output =
        child::run(&mut command, &|| stop() || interrupt::is_requested()).map_err(spawn_error)?;
    let output = match output {
        Some(output) if !interrupt::is_requested() => output,
        _ => return Ok(Outcome::new(CheckStatus::Interrupted, Vec::new())),
    };
    if output.status.code() == Some(USAGE_CODE.into()) {
        return Err(Exit::usage(
            "the check could not run, so your solution has no verdict",
        ));
    }

    Ok(Outcome {
        status: if output.status.success() {
            CheckStatus::Solved
        } else {
            CheckStatus::Failed
        },
        lines: Vec::new(),
        challenge: serde_json::from_slice(&output.stdout).unwrap_or_default(),
    })
}

impl Outcome {
    const fn new(status: CheckStatus, lines: Vec<String>) -> Self {
        Self {
            status,
            lines,
            challenge: Json::Null,
        }
    }

    pub(crate) fn is_solved(&self) -> bool {
        self.status == CheckStatus::Solved
    }

    /// True if the check has ended before its verdict.
    pub(crate) fn is_interrupted(&self) -> bool {
        self.status == CheckStatus::Interrupted
    }

    /// Returns the label and the flag of the command that the learner should run next.
    pub(crate) const fn next_step(&self) -> Option<(&'static str, &'static str)> {
        match self.status {
            CheckStatus::Solved => Some(("Next", "--next")),
            CheckStatus::Failed => Some(("Hint", "--hint")),
            CheckStatus::Unconfirmed | CheckStatus::DoesNotBuild | CheckStatus::Interrupted => None,
        }
    }

    /// The status of `quipu check`. Only a task that passes with too few seeds is unknown. A challenge with an unknown
    /// result has failed.
    pub(crate) const fn exit_status(&self) -> Status {
        match self.status {
            CheckStatus::Solved => Status::Passed,
            CheckStatus::Unconfirmed => Status::Unknown,
            CheckStatus::Failed | CheckStatus::DoesNotBuild | CheckStatus::Interrupted => {
                Status::Failed
            }
        }
    }

    pub(crate) fn to_json(&self, project: &Project) -> Json {
        let result = match self.status {
            CheckStatus::Solved => "solved",
            CheckStatus::Unconfirmed => "unconfirmed",
            CheckStatus::Failed => "failed",
            CheckStatus::DoesNotBuild => "does-not-build",
            CheckStatus::Interrupted => "interrupted",
        };
        json!({
            "exercise": project.exercise.id(),
            "language": project.language.name(),
            "result": result,
            "lines": self.lines,
            "challenge": self.challenge,
        })
    }

    /// Prints the verdict. A solved exercise also gets its explanation and the learner's progress.
    pub(crate) fn print(&self, project: &Project) {
        let paint = Paint::of_stdout();
        let label = project.exercise.label();
        let reason = match self.status {
            CheckStatus::Interrupted => return,
            CheckStatus::Unconfirmed => {
                let seeds = grade::PROGRAM_RUNS;
                return print_line(format!(
                    "No failure was found. Solving {label} takes at least {seeds} seeds."
                ));
            }
            CheckStatus::DoesNotBuild => ": the program does not build",
            CheckStatus::Solved | CheckStatus::Failed => "",
        };

        if self.status == CheckStatus::DoesNotBuild {
            self.lines.iter().for_each(print_line);
        } else {
            self.lines.iter().for_each(print_text);
        }
        print_line("");
        if !self.is_solved() {
            return print_line(paint.coloured(
                Validity::Invalid,
                &format!("You have not solved {label} yet{reason}."),
            ));
        }

        for (heading, name) in [
            ("Why the reference solution works", "Solution"),
            ("Limits", "Limits"),
        ] {
            page::print(&page::section(
                heading,
                project.exercise.text().section(name).as_deref(),
            ));
        }
        print_line(paint.coloured(Validity::Valid, &format!("You have solved {label}.")));
        print_line(Progress::of_user().summary());
    }
}

/// Creates the project of the next unsolved exercise, unless it exists, and prints its text. Another part of the same
/// challenge starts with a copy of the learner's sources.
///
/// Returns `None`, after a message, if all other exercises are solved.
pub(crate) fn start_next(project: &Project) -> Result<Option<Project>, Exit> {
    let Some(exercise) = Progress::of_user().next_unsolved(Some(project.exercise)) else {
        print_line("You have solved all other tasks and challenges.");
        return Ok(None);
    };

    let mut next = project.sibling(exercise);
    if next.exists() {
        next = Project::find(&next.directory)?;
    } else if exercise.continues(project.exercise) {
        next.create_from(project)?;
    } else {
        next.create()?;
    }
    page::print_exercise(&next)?;
    Ok(Some(next))
}
