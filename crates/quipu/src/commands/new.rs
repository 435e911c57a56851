//! `quipu new`: writes the project of a task or a challenge.

use std::path::{Path, PathBuf};

use clap::Args;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::error::ErrorKind;
use quipu_lessons::task::{Exercise, Language};
use serde_json::{Value as Json, json};

use crate::course::progress::Progress;
use crate::course::project::Project;
use crate::course::{page, suggestion, toolchain};
use crate::exit::{Exit, Status};
use crate::terminal::{eprint_line, print_line};
use crate::test_flags::program_name;

/// Start a task of the course, or a challenge, in your own editor.
///
/// Writes a project with a broken node, its runtime and a README, and prints the task. Existing files are never
/// changed. Without arguments, this lists the tasks and challenges, and marks those that you have solved.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct NewCommand {
    /// Name of a task, or number of a Gossip Glomers challenge
    #[arg(value_name = "TASK-OR-CHALLENGE")]
    exercise: Option<String>,
    /// Directory of the project [default: the name and the language, such as or-set-go]
    #[arg(value_name = "DIR")]
    directory: Option<PathBuf>,
    /// Language of the project
    #[arg(long, short, value_name = "LANGUAGE", ignore_case = true, value_parser = language_parser())]
    lang: Option<Language>,
    /// Print the list as JSON
    #[arg(long, conflicts_with = "exercise")]
    json: bool,
}

const EXAMPLES: &str = "\
Examples:
  # List the tasks and challenges
  quipu new
  # Start the first task
  quipu new lost-update --lang go
  quipu check lost-update-go --watch
  # Start challenge 4 in the directory `counter`
  quipu new 4 --lang rust counter";

impl NewCommand {
    pub(crate) fn run(self) -> Result<Status, Exit> {
        let Some(name) = &self.exercise else {
            self.print_list();
            return Ok(Status::Passed);
        };

        let exercise = Exercise::find(name).ok_or_else(|| unknown_exercise(name))?;
        let language = self.lang.ok_or_else(|| {
            Exit::usage("choose a language: add --lang go, --lang rust, --lang python or --lang js")
        })?;
        let mut project = Project::in_parent(Path::new(""), exercise, language);
        project.directory = self.directory.unwrap_or(project.directory);
        project.create()?;

        page::print_exercise(&project)?;
        page::print_first_steps(&project);
        if let Err(error) = toolchain::check_installed(language) {
            eprint_line(format!("\nwarning: {error}"));
        }
        Ok(Status::Passed)
    }

    fn print_list(&self) {
        let progress = Progress::of_user();
        if self.json {
            let solved = progress.solved();
            let entry = |exercise: Exercise| {
                let id = exercise.id();
                json!({ "exercise": id, "title": exercise.title(), "solved": solved.contains(&id) })
            };
            return print_line(format!(
                "{:#}",
                Exercise::all().map(entry).collect::<Json>()
            ));
        }

        page::print_list(&progress);
        if let Some(next) = progress.next_unsolved(None) {
            let language = self.lang.map_or("go|rust|python|js", Language::name);
            print_line(format!(
                "Next: {} new {} --lang {language}",
                program_name(),
                next.id()
            ));
        }
    }
}

/// A parser for the names of languages and their aliases, such as `py`.
fn language_parser() -> impl TypedValueParser<Value = Language> {
    let value = |language: Language| {
        let aliases: &[&str] = match language {
            Language::Go => &["golang"],
            Language::Rust => &["rs"],
            Language::Python => &["py", "python3"],
            Language::JavaScript => &["javascript", "node"],
        };
        PossibleValue::new(language.name()).aliases(aliases)
    };
    PossibleValuesParser::new(Language::ALL.map(value)).try_map(move |name| {
        Language::ALL
            .into_iter()
            .find(|language| value(*language).matches(&name, true))
            .ok_or_else(|| clap::Error::new(ErrorKind::InvalidValue))
    })
}

/// The usage error for an unknown exercise. It suggests the most similar name.
fn unknown_exercise(name: &str) -> Exit {
    let suggestion = suggestion::did_you_mean(name, Exercise::all().map(Exercise::id));
    Exit::usage(format!(
        "there is no task or challenge `{name}`;{suggestion} `{} new` lists them",
        program_name()
    ))
}
