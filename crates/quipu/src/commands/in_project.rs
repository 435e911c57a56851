//! Makes a project of `quipu new` the subject of the commands that run nodes.
//!
//! The flags that a project implies are added to the command line before it is parsed. All commands therefore follow one
//! rule, and the commands that they print are complete.

use std::ffi::OsString;
use std::path::Path;

use clap::{Arg, Args, Command};
use quipu_harness::history::{Challenge, Options};
use quipu_lessons::grade::Rules;
use quipu_lessons::task::Exercise;

use super::challenge::ChallengeCommand;
use super::explore::ExploreCommand;
use super::replay::ReplayCommand;
use super::search::SearchCommand;
use super::spelling::CommandLine;
use super::test::TestCommand;
use crate::course::project::Project;
use crate::node_flags::NodeFlags;
use crate::test_flags::{TestDefaults, option_args};

/// Adds `--bin` inside a project, unless the arguments select other nodes. Without `-w`, also adds the options of the
/// project's exercise.
pub(super) fn complete(mut arguments: Vec<OsString>) -> Vec<OsString> {
    let command = match arguments.get(1).and_then(|name| name.to_str()) {
        Some("test") => TestCommand::augment_args(Command::new("test")),
        Some("explore") => ExploreCommand::augment_args(Command::new("explore")),
        Some("replay") => ReplayCommand::augment_args(Command::new("replay")),
        Some("search") => SearchCommand::augment_args(Command::new("search")),
        Some("challenge") => ChallengeCommand::augment_args(Command::new("challenge")),
        _ => return arguments,
    };
    let line = CommandLine::split(&command, &arguments[2..]);

    // `challenge` without a number prints a list, and a saved run after `replay` names its own nodes.
    let is_challenge = command.get_name() == "challenge";
    if line.words.len() != usize::from(is_challenge) || selects_other_nodes(&command, &line) {
        return arguments;
    }
    let project = match line.value("bin") {
        Some(bin) => Project::named_by(Path::new(bin)),
        None => Project::current(),
    };
    let Some(project) = project else {
        return arguments;
    };

    let mut implied = Vec::new();
    if !line.has("bin") {
        implied.extend(["--bin".into(), project.directory.into_os_string()]);
    }
    if !is_challenge
        && !line.has("workload")
        && let Some(options) = options_of(project.exercise)
    {
        let flags = match command.get_name() {
            // That flag has its own workload and faults.
            "search" if line.has("store") => Vec::new(),
            "search" => search_flags(&options, &line),
            "explore" => test_flags(&options, TestDefaults::CHALLENGE, &line),
            _ => test_flags(&options, TestDefaults::MAELSTROM, &line),
        };
        implied.extend(flags.into_iter().map(OsString::from));
    }
    arguments.splice(2..2, implied);
    arguments
}

/// True if a flag is about built-in nodes or servers.
fn selects_other_nodes(command: &Command, line: &CommandLine<'_>) -> bool {
    let built_in = NodeFlags::augment_args(Command::new("node"));
    let bin = command
        .get_arguments()
        .filter(|flag| flag.get_id() == "bin");
    let conflicts = bin.flat_map(|bin| command.get_arg_conflicts_with(bin));

    let flags = built_in
        .get_arguments()
        .chain(conflicts)
        .filter_map(Arg::get_long);
    flags.chain(["redis", "start"]).any(|long| line.has(long))
}

/// The options of a task's test runs, or of a challenge's first official run.
fn options_of(exercise: Exercise) -> Option<Options> {
    match exercise {
        Exercise::Task(task) => Some(Rules::parse(task.json).ok()?.options),
        Exercise::Challenge(challenge) => challenge.runs(0).into_iter().next(),
    }
}

fn search_flags(options: &Options, line: &CommandLine<'_>) -> Vec<String> {
    let mut flags = vec![format!("--workload={}", options.workload)];
    if options.challenge == Some(Challenge::Counter) && !line.has("faults") {
        flags.push("--faults=kill,loss".to_owned());
    }
    flags
}

/// The flags for `options`, except those that the user has given, or that depend on one of these.
fn test_flags(options: &Options, defaults: TestDefaults, line: &CommandLine<'_>) -> Vec<String> {
    let is_replaced = |long: &str| match long {
        _ if line.has(long) => true,
        "seed" => true,
        "node-count" | "concurrency" | "idle-nodes" => line.counts_nodes(),
        "latency-dist" => line.has("latency"),
        _ => false,
    };

    let all = option_args(options, defaults);
    let flags = all.chunk_by(|_, next| !next.starts_with("--"));
    let kept = flags.filter(|flag| !is_replaced(flag[0].trim_start_matches('-')));
    kept.flatten().cloned().collect()
}
