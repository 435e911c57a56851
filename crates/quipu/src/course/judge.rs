//! Builds a project, and gives its verdict.

use std::ops::ControlFlow;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{env, fs, thread};

use quipu_harness::check::Validity;
use quipu_harness::history::Challenge;
use quipu_harness::world::lockstep::{Program, Runtime};
use quipu_lessons::grade::{self, Rules, Subject, Verdict};
use quipu_lessons::task::{Exercise, Task};
use serde_json::{Value as Json, json};

use super::progress::Progress;
use super::project::{Project, failed};
use super::{page, toolchain};
use crate::exit::Exit;
use crate::interrupt;
use crate::terminal::{LiveLine, Paint, say};

const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// The result of a check.
pub(crate) struct Outcome {
    /// `solved`, `failed`, `does-not-build` or `interrupted`.
    result: &'static str,
    lines: Vec<String>,
    /// The report of `quipu challenge --json`.
    challenge: Json,
}

/// Checks a project, and records it if it is solved. `stop` is asked between the runs of a task.
pub(crate) fn check(project: &Project, as_json: bool, stop: &dyn Fn() -> bool) -> Result<Outcome, Exit> {
    toolchain::find(project.language).map_err(Exit::usage)?;
    let outcome = match (build(project), project.exercise) {
        _ if interrupt::is_asked() => Outcome::of("interrupted", Vec::new()),
        (Err(printed), _) => Outcome::of("does-not-build", printed.lines().map(str::to_owned).collect()),
        (Ok((_, runtime)), Exercise::Task(task)) => check_task(project, task, runtime, stop)?,
        (Ok((program, _)), Exercise::Challenge(challenge)) => check_challenge(challenge, &program, as_json)?,
    };
    if outcome.is_solved() {
        Progress::of_user(true).note_solved(project.exercise);
    }
    Ok(outcome)
}

fn build(project: &Project) -> Result<(std::path::PathBuf, Runtime), String> {
    thread::scope(|scope| {
        let building = scope.spawn(|| toolchain::build(project));
        let mut line = LiveLine::new();
        while !building.is_finished() {
            line.tell(|| format!("building {}", project.source().display()));
            thread::park_timeout(Duration::from_millis(20));
        }
        line.finish();
        building.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

fn check_task(
    project: &Project,
    task: &Task,
    runtime: Runtime,
    stop: &dyn Fn() -> bool,
) -> Result<Outcome, Exit> {
    let rules = Rules::parse(task.json).map_err(Exit::crash)?;
    let subject = Subject::program(Program::new(runtime, STEP_TIMEOUT));
    let mut line = LiveLine::new();
    let grade = grade::grade(&subject, &rules, grade::PROGRAM_RUNS, &mut |progress| {
        line.tell(|| match progress {
            grade::Progress { stage, done: 0, total: 0 } => stage.to_owned(),
            grade::Progress { stage, done, total: 0 } => format!("{stage}: {done} runs"),
            grade::Progress { stage, done, total } => format!("{stage}: {done} of {total}"),
        });
        if stop() { ControlFlow::Break(()) } else { interrupt::flow() }
    });
    line.finish();
    if interrupt::is_asked() || matches!(grade.verdict, Verdict::Interrupted) {
        return Ok(Outcome::of("interrupted", Vec::new()));
    }

    let mut lines = grade.lines();
    if let Verdict::Wrong(failure) = &grade.verdict {
        let path = project.private_file("failure.html")?;
        fs::write(&path, &failure.page).map_err(|error| failed("write", &path, &error))?;
        lines.extend([String::new(), format!("The diagram of this run is in {}.", path.display())]);
    }
    Ok(Outcome::of(if grade.is_solved() { "solved" } else { "failed" }, lines))
}

/// Runs `quipu challenge`, which prints its own verdict unless `as_json` is set.
fn check_challenge(challenge: Challenge, program: &Path, as_json: bool) -> Result<Outcome, Exit> {
    let unstarted = |error| Exit::crash(format!("cannot start `quipu challenge`: {error}"));
    let mut command = Command::new(env::current_exe().map_err(unstarted)?);
    command.args(["challenge", &challenge.to_string(), "--virtual", "--bin"]).arg(program);
    command.args(as_json.then_some("--json")).stdin(Stdio::null()).stderr(Stdio::inherit());
    let stdout = if as_json { Stdio::piped() } else { Stdio::inherit() };
    let output = command.stdout(stdout).output().map_err(unstarted)?;
    let result = match output.status.code() {
        Some(0) => "solved",
        _ if interrupt::is_asked() => "interrupted",
        _ => "failed",
    };
    Ok(Outcome {
        result,
        lines: Vec::new(),
        challenge: serde_json::from_slice(&output.stdout).unwrap_or_default(),
    })
}

impl Outcome {
    const fn of(result: &'static str, lines: Vec<String>) -> Self {
        Self { result, lines, challenge: Json::Null }
    }

    pub(crate) fn is_solved(&self) -> bool {
        self.result == "solved"
    }

    pub(crate) fn to_json(&self, project: &Project) -> Json {
        json!({
            "exercise": project.exercise.id(),
            "language": project.language.name(),
            "result": self.result,
            "lines": self.lines,
            "challenge": self.challenge,
        })
    }

    /// Prints the verdict. A solved exercise also gets its explanation and the learner's progress.
    pub(crate) fn print(&self, project: &Project) {
        if self.result == "interrupted" {
            return;
        }
        self.lines.iter().for_each(say);
        say("");
        let (paint, label) = (Paint::of_stdout(), project.exercise.label());
        if !self.is_solved() {
            let reason = if self.result == "does-not-build" { ": the program does not build" } else { "" };
            return say(
                paint.coloured(Validity::Invalid, &format!("You have not solved {label} yet{reason}."))
            );
        }
        for (heading, name) in [("Why it works", "Solution"), ("Limits", "Limits")] {
            page::print(&page::section(heading, project.exercise.text().section(name).as_deref()));
        }
        say(paint.coloured(Validity::Valid, &format!("You have solved {label}.")));
        say(Progress::of_user(true).summary());
    }
}

/// Writes the project of the next unsolved exercise, unless it exists, and prints its text.
pub(crate) fn start_next(project: &Project) -> Result<Option<Project>, Exit> {
    let Some(exercise) = Progress::of_user(true).next(Some(project.exercise)) else {
        say("You have solved all other tasks and challenges.");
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
