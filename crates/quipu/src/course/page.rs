//! The texts of the course: an exercise with its messages, a project's README, hints, and the list of exercises.

use std::fmt::Write;
use std::fs;

use quipu_harness::history::{Challenge, NemesisKind, Workload};
use quipu_harness::workload::messages;
use quipu_lessons::grade::Rules;
use quipu_lessons::plain;
use quipu_lessons::task::{self, Exercise, Language};

use super::progress::Progress;
use super::project::{Project, file_error};
use crate::exit::Exit;
use crate::terminal::{Paint, print_line, text_width};

/// Prints Markdown, followed by an empty line.
pub(crate) fn print(markdown: &str) {
    let paint = Paint::of_stdout();
    plain::markdown(markdown, text_width(), &|text| paint.bold(text))
        .iter()
        .for_each(print_line);
}

/// Prints a project's exercise and the messages of its workload.
pub(crate) fn print_exercise(project: &Project) -> Result<(), Exit> {
    print(&Statement::new(project.exercise)?.markdown);
    Ok(())
}

/// Prints the file to edit and the command that checks it.
pub(crate) fn print_first_steps(project: &Project) {
    print(&format!(
        "Edit {}. {} has this text, and the calls that a node can make. This checks your program after each save:",
        project.source().display(),
        project.path("README.md").display()
    ));
    print_line(format!("    {}", project.check_command(&["--watch"])));
}

/// Prints the hints that the learner has seen, and one more. Saves the new count in the project.
pub(crate) fn print_hints(project: &Project) -> Result<(), Exit> {
    let hints = project.exercise.text().hints(project.language);
    let file = project.private_file("hints")?;
    let seen: usize = fs::read_to_string(&file)
        .ok()
        .and_then(|text| text.trim().parse().ok())
        .unwrap_or(0);
    let count = seen.saturating_add(1).min(hints.len());
    fs::write(&file, format!("{count}\n")).map_err(|error| file_error("write", &file, &error))?;

    for (index, hint) in hints.iter().take(count).enumerate() {
        print(&format!("Hint {} of {}: {hint}", index + 1, hints.len()));
    }
    if count == hints.len() {
        print_line("There are no more hints.");
        if project.exercise.solution(project.language).is_some() {
            print_line(format!(
                "`{}` prints the solution.",
                project.check_command(&["--solution"])
            ));
        }
    }
    Ok(())
}

/// Prints all tasks and challenges, and marks the solved ones.
pub(crate) fn print_list(progress: &Progress) {
    let paint = Paint::of_stdout();
    let solved = progress.solved();
    let print_part = |title: &str, exercises: Vec<Exercise>| {
        if exercises.is_empty() {
            return;
        }
        print_line(paint.bold(title));
        for exercise in exercises {
            let mark = if solved.contains(&exercise.id()) {
                "done"
            } else {
                ""
            };
            print_line(format!(
                "{mark:>4}  {:<18}{}",
                exercise.id(),
                exercise.title()
            ));
        }
        print_line("");
    };

    for part in task::parts() {
        print_part(&part.title, part.tasks().map(Exercise::Task).collect());
    }
    print_part(
        "Gossip Glomers",
        Challenge::all().map(Exercise::Challenge).collect(),
    );
    print_line(progress.summary());
}

/// Returns the README of a project.
pub(crate) fn readme(exercise: Exercise, language: Language) -> Result<String, Exit> {
    let Statement {
        mut markdown,
        has_stores,
    } = Statement::new(exercise)?;

    let source = language.source_path();
    let _ = write!(
        markdown,
        "## Commands\n\nYour program is `{source}`. The runtime needs no changes.\n\n{COMMANDS}"
    );
    let _ = write!(markdown, "\n## Calls of a node\n\n{}", language.reference());
    if has_stores {
        let _ = write!(
            markdown,
            "\n{}",
            section("Messages of `seq-kv`", messages::section("seq-kv"))
        );
    }
    Ok(markdown.trim_end().to_owned() + "\n")
}

const COMMANDS: &str = "\
```sh
quipu check             # build and check the program
quipu check --watch     # the same after each save
quipu check --hint      # show the next hint
quipu check --solution  # print the solution
quipu check --next      # write the project of the next exercise
```
";

/// The text of an exercise.
struct Statement {
    markdown: String,
    /// True if its nodes can reach the key-value services.
    has_stores: bool,
}

impl Statement {
    fn new(exercise: Exercise) -> Result<Self, Exit> {
        let (options, conditions) = match exercise {
            Exercise::Task(task) => {
                let rules = Rules::parse(task.json).map_err(Exit::crash)?;
                let conditions = rules.conditions();
                (rules.options, Some(conditions))
            }
            Exercise::Challenge(challenge) => (challenge.runs(0).swap_remove(0), None),
        };
        let has_stores = !options.nemesis.contains(&NemesisKind::NoStore)
            && !matches!(
                options.workload,
                Workload::Echo | Workload::UniqueIds | Workload::Broadcast
            );

        let text = exercise.text();
        let markdown = [
            format!(
                "# {} ({})\n\n{}\n\n",
                exercise.title(),
                exercise.label(),
                text.problem()
            ),
            section("Task", text.section("Task").as_deref()),
            section("The test", conditions.as_deref()),
            section("Messages", messages::section(&options.workload.to_string())),
        ];
        Ok(Self {
            markdown: markdown.concat(),
            has_stores,
        })
    }
}

/// Returns a section of Markdown, or nothing if it has no body.
pub(crate) fn section(heading: &str, body: Option<&str>) -> String {
    body.map(|body| format!("## {heading}\n\n{}\n\n", body.trim()))
        .unwrap_or_default()
}
