//! `quipu check`: builds and grades a project of `quipu new`.

use std::path::PathBuf;

use clap::Args;

use crate::course::project::Project;
use crate::course::{judge, page, watch};
use crate::exit::Exit;
use crate::interrupt;
use crate::terminal::say;

/// Build and check your solution of a task or challenge.
///
/// Works in a project of `quipu new`. The program runs in virtual time, under the faults of its task.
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
}

const EXAMPLES: &str = "\
Examples:
  quipu check
  quipu check lost-update-go --watch
  quipu check --hint

Exit codes of a check: 0 solved, 1 not solved, 130 interrupted, 254 usage error, 255 crash.";

impl CheckCommand {
    pub(crate) fn run(self) -> Result<u8, Exit> {
        let project = Project::find(&self.directory)?;
        if self.hint {
            page::print_hints(&project)?;
        } else if self.solution {
            let Project { exercise, language, .. } = project;
            let missing =
                || Exit::usage(format!("{} has no solution in {language}; try --hint", exercise.label()));
            say(exercise.solution(language).ok_or_else(missing)?.trim_end());
        } else if self.next {
            judge::start_next(&project)?.iter().for_each(page::print_first_steps);
        } else {
            interrupt::listen_with_sigterm();
            let is_solved = if self.watch { watch::watch(project)? } else { self.check_once(&project)? };
            return Ok(interrupt::code(u8::from(!is_solved)));
        }
        Ok(0)
    }

    fn check_once(&self, project: &Project) -> Result<bool, Exit> {
        let outcome = judge::check(project, self.json, &|| false)?;
        if self.json {
            say(format!("{:#}", outcome.to_json(project)));
        } else if !interrupt::is_asked() {
            outcome.print(project);
            let (name, flag) = if outcome.is_solved() { ("Next", "--next") } else { ("Hint", "--hint") };
            say(format!("{name}: {}", project.check_command(&[flag])));
        }
        Ok(outcome.is_solved())
    }
}
