//! The texts of the course: an exercise with its messages, a project's README, hints, and the outline.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::fs;
use std::path::PathBuf;

use quipu_harness::history::{Challenge, NemesisKind, Workload};
use quipu_harness::workload::messages;
use quipu_lessons::grade::Rules;
use quipu_lessons::outline::Topic;
use quipu_lessons::plain;
use quipu_lessons::task::{Exercise, Text};

use super::maelstrom;
use super::progress::Progress;
use super::project::{Project, file_error};
use crate::exit::Exit;
use crate::terminal::{Paint, print_line, text_width};
use crate::test_flags::program_name;

/// Prints Markdown, followed by an empty line.
pub(crate) fn print(markdown: &str) {
    let paint = Paint::of_stdout();
    plain::markdown(markdown, text_width(), &|text| paint.bold(text))
        .iter()
        .for_each(print_line);
}

/// Prints the title and the teaching of a topic.
pub(crate) fn print_topic(topic: &Topic) {
    let title = Text::of_topic(&topic.name).title();
    let teaching = plain::teaching(&topic.name, &program_name());
    print(&format!("# {title}\n\n{teaching}"));
}

/// Prints a challenge and its messages, and the command that starts it.
pub(crate) fn print_challenge(challenge: Challenge) -> Result<(), Exit> {
    print(&Statement::of(Exercise::Challenge(challenge))?.markdown);
    print(
        "# Next step\n\nThis writes a project for it. `--lang` also takes `go`, `rust` and `js`.",
    );
    print_line(format!(
        "    {} new {challenge} --lang python",
        program_name()
    ));
    Ok(())
}

/// Prints a project's exercise and the messages of its workload.
pub(crate) fn print_exercise(project: &Project) -> Result<(), Exit> {
    print(&Statement::new(project)?.markdown);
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

/// Prints the outline, with a mark at each name in `done`.
fn print_outline(done: &BTreeSet<String>) {
    let paint = Paint::of_stdout();
    plain::index(text_width(), &|text| paint.bold(text), &|name| {
        done.contains(name)
    })
    .iter()
    .for_each(print_line);
    print_line("");

    let quipu = program_name();
    print(&format!(
        "- `{quipu} learn NAME` explains a topic or a challenge.\n\
         - `{quipu} new NAME` starts a task or a challenge in your own editor.\n\
         - `{quipu} learn --open` opens the course in the browser."
    ));
}

/// Prints the outline, and marks the solved exercises. A topic without a task is marked once it has been read.
pub(crate) fn print_list(progress: &Progress) {
    let mut done = progress.solved();
    let read = progress.read_topics().filter(|topic| !topic.has_task());
    done.extend(read.map(|topic| topic.name.clone()));
    print_outline(&done);
    print_line(progress.summary());
}

/// Returns the README of a project.
pub(crate) fn readme(project: &Project) -> Result<String, Exit> {
    let language = project.language;
    let Statement {
        mut markdown,
        has_stores,
    } = Statement::new(project)?;

    let source = language.source_path();
    let _ = write!(
        markdown,
        "## Commands\n\nYour program is `{source}`. The runtime needs no changes.\n\n{}",
        commands(project)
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

/// The flags of `quipu check` that a README lists, each with its purpose.
const CHECKS: [(&[&str], &str); 5] = [
    (&[], "build and check the program"),
    (&["--watch"], "the same after each save"),
    (&["--hint"], "show the next hint"),
    (&["--solution"], "print the solution"),
    (&["--next"], "write the project of the next exercise"),
];

/// Returns the commands of a README, and where to run them. `cargo quipu` works inside the project only if that has
/// its own alias.
fn commands(project: &Project) -> String {
    let (place, directory) = if program_name() == "quipu" || project.alias().is_some() {
        ("this directory", PathBuf::from("."))
    } else {
        let full = std::path::absolute(&project.directory);
        (
            "Quipu's repository",
            full.unwrap_or_else(|_| project.directory.clone()),
        )
    };
    let project = Project {
        directory,
        ..*project
    };

    let lines = CHECKS.map(|(flags, purpose)| (project.check_command(flags), purpose));
    let width = lines
        .iter()
        .map(|(command, _)| command.len())
        .max()
        .unwrap_or(0);
    let mut text = format!("Run these in {place}:\n\n```sh\n");
    for (command, purpose) in lines {
        let _ = writeln!(text, "{command:width$}  # {purpose}");
    }
    text + "```\n"
}

/// The text of an exercise.
struct Statement {
    markdown: String,
    /// True if its nodes can reach the key-value services.
    has_stores: bool,
}

impl Statement {
    /// The text for a project. That of a challenge ends with the commands for Maelstrom.
    fn new(project: &Project) -> Result<Self, Exit> {
        let mut statement = Self::of(project.exercise)?;
        if let Exercise::Challenge(challenge) = project.exercise {
            let commands = maelstrom::instructions(challenge, project.language, &project.directory);
            statement.markdown += &section("Under Maelstrom", Some(&commands));
        }
        Ok(statement)
    }

    fn of(exercise: Exercise) -> Result<Self, Exit> {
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
        let quipu = program_name();
        let teaching = match exercise {
            Exercise::Task(task) => plain::teaching(task.id, &quipu),
            Exercise::Challenge(_) => text.teaching(),
        };
        let markdown = [
            format!(
                "# {} ({})\n\n{teaching}\n\n",
                exercise.title(),
                exercise.label()
            ),
            section("Task", text.section("Task").as_deref()),
            section("Goals", text.section("Goals").as_deref()),
            section("The test", conditions.as_deref()),
            section("Messages", message_formats(options.workload).as_deref()),
        ];
        Ok(Self {
            markdown: plain::with_commands(&markdown.concat(), &quipu),
            has_stores,
        })
    }
}

/// Returns the manual's section on a workload. Where that refers to the rules for changes, they follow in place.
fn message_formats(workload: Workload) -> Option<String> {
    let own = messages::section(&workload.to_string())?;
    let complete = match own.split_once("\n(see `changes`)") {
        Some((before, after)) => format!("{before}{after}\n\n{}", messages::section("changes")?),
        None => own.to_owned(),
    };
    Some(format!(
        "`>` marks a request, and `<` its reply. The runtime handles `msg_id` and `in_reply_to`.\n\n{complete}"
    ))
}

/// Returns a section of Markdown, or nothing if it has no body.
pub(crate) fn section(heading: &str, body: Option<&str>) -> String {
    body.map(|body| format!("## {heading}\n\n{}\n\n", body.trim()))
        .unwrap_or_default()
}
