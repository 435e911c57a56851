//! `quipu challenge`: runs a challenge of Gossip Glomers with its official options, and checks its goals.

mod progress;

use std::path::PathBuf;

use clap::Args;
use quipu_harness::check::{Goal, Validity};
use quipu_harness::history::{Challenge, Options, Workload};
use quipu_harness::report::results;
use serde_json::{Value as Json, json};

use super::report::{CRASH, Style, place};
use super::test::{ProgramFlags, Repeat, Subject};
use crate::exit::Exit;
use crate::interrupt::{self, INTERRUPTED};
use crate::node_flags::NodeFlags;
use crate::terminal::{Paint, complain, say};
use crate::test_flags::{as_typed, drawn_seed};

/// Run a Gossip Glomers challenge and check its goals.
///
/// Runs your program with the challenge's official options. Besides Maelstrom's checks, it enforces what the
/// challenge's text demands, such as the limits on messages and latency, and prints each goal beside the
/// measured value. A challenge with partitions always gets one under load.
///
/// Without --bin, it runs Quipu's own solution. Without a number, it lists the challenges with their last
/// results.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct ChallengeCommand {
    /// Number of the challenge: 1, 2, 3a to 3e, 4, 5a to 5c, or 6a to 6c
    #[arg(value_name = "NUMBER", value_parser = parse_number)]
    challenge: Option<Challenge>,
    /// A program that was given without --bin.
    #[arg(hide = true)]
    misplaced: Option<String>,
    /// Seed of all random choices [default: random]
    #[arg(long, requires = "challenge", allow_negative_numbers = true)]
    seed: Option<u64>,
    /// Also fail on checks that the challenge does not demand, such as a stale read during the load
    #[arg(long, requires = "challenge")]
    strict: bool,
    /// Directory for the results; a challenge with two runs uses its subdirectories 1 and 2
    /// [default: store/WORKLOAD/challenge-NUMBER-NODE-SEED]
    #[arg(long, value_name = "DIR", requires = "challenge")]
    out: Option<PathBuf>,
    /// Print the results, or the list, as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    program: ProgramFlags,
    #[command(flatten)]
    node: NodeFlags,
}

const EXAMPLES: &str = "\
Examples:
  quipu challenge
  quipu challenge 3d
  quipu challenge 4 --bin ./my-counter
  quipu challenge 1 --bin python3 -- echo.py
  quipu challenge 3e --virtual --bin ./my-go-package --seed 7
  quipu challenge 4 --node cas --json

Exit codes: 0 passed, 1 failed, 2 unknown, 130 interrupted, 254 usage error, 255 crash of a node or of quipu.";

impl ChallengeCommand {
    pub(crate) fn run(self) -> Result<u8, Exit> {
        if let Some(program) = &self.misplaced {
            return Err(Exit::usage(format!(
                "unexpected argument `{program}`; name a program with --bin {program}"
            )));
        }
        let Some(challenge) = self.challenge else { return self.list() };
        let seed = self.seed.unwrap_or_else(drawn_seed);
        let runs: Vec<_> =
            challenge.runs(seed).into_iter().map(|run| Options { strict: self.strict, ..run }).collect();
        let workload = runs[0].workload;
        let node = self.node_or_solution(challenge, workload)?;
        let subject = Subject { node: &node, program: &self.program };
        subject.check(workload)?;
        let command = self.command(challenge, seed, node.words(workload));
        let label = subject.label(workload);
        let attempt = Attempt { challenge, seed, subject, label, command, runs, flags: &self };
        interrupt::listen();
        let mut results = Vec::new();
        let ending = attempt.run_all(&mut results);
        // Nodes that do not even start count too, so that the list does not show an earlier success.
        let code = if matches!(ending, Err(Exit::Crash(_))) { CRASH } else { ending.clone()? };
        let report = attempt.report(code, &results);
        if code != INTERRUPTED {
            progress::save(challenge, &report);
        }
        ending?;
        say(if self.json {
            format!("{report:#}")
        } else {
            format!("\n{}", conclusion(challenge, code, &results))
        });
        Ok(code)
    }

    fn list(&self) -> Result<u8, Exit> {
        if self.program.bin.is_some() || self.node.kind_and_settings().is_some() {
            return Err(Exit::usage(format!(
                "the number of the challenge is missing; choose one of {}",
                numbers("")
            )));
        }
        progress::list(self.json);
        Ok(0)
    }

    /// The flags of the built-in node. Selects Quipu's solution if neither a node nor a program is given.
    fn node_or_solution(&self, challenge: Challenge, workload: Workload) -> Result<NodeFlags, Exit> {
        if self.program.bin.is_some() || self.node.kind_and_settings().is_some() {
            return Ok(self.node.clone());
        }
        // The words are `--node`, the workload's default node, and the settings.
        let mut words = self.node.words(workload);
        words[1] = challenge.solution().into();
        NodeFlags::from_words(&words).map_err(Exit::crash)
    }

    /// The shell command that runs the challenge again.
    fn command(&self, challenge: Challenge, seed: u64, node_words: Vec<String>) -> String {
        let mut words = vec!["quipu".into(), "challenge".into(), challenge.to_string()];
        words.extend(["--seed".into(), seed.to_string()]);
        words.extend(self.strict.then(|| "--strict".into()));
        words.extend(self.program.words().unwrap_or(node_words));
        as_typed(&words)
    }
}

/// One attempt at a challenge, which consists of one or two runs.
struct Attempt<'a> {
    challenge: Challenge,
    seed: u64,
    subject: Subject<'a>,
    /// The name of the node or the program.
    label: String,
    /// The shell command that repeats the attempt.
    command: String,
    runs: Vec<Options>,
    flags: &'a ChallengeCommand,
}

impl Attempt<'_> {
    /// Does the runs and collects their results, until one crashes or is interrupted. Returns the exit code.
    fn run_all(&self, results: &mut Vec<Json>) -> Result<u8, Exit> {
        let mut worst = Validity::Valid;
        for (index, options) in self.runs.iter().enumerate() {
            let (code, verdict, result) = self.run(index, options)?;
            results.push(result);
            if code != verdict.exit_code() {
                return Ok(code);
            }
            worst = worst.max(verdict);
        }
        Ok(worst.exit_code())
    }

    /// Does one run, writes its files and prints its summary. Returns its exit code, verdict and results.
    fn run(&self, index: usize, options: &Options) -> Result<(u8, Validity, Json), Exit> {
        let heading = self.heading(index, options);
        if self.flags.json {
            complain(heading);
        } else {
            say(format!("{}{}\n", if index > 0 { "\n" } else { "" }, Paint::of_stdout().bold(&heading)));
        }
        let directory = self.directory(index, options);
        let repeat = if index == 0 { Repeat::Twice } else { Repeat::Once };
        let mut tested = self.subject.run(options, Some(&directory), repeat)?;
        tested.labels.command.clone_from(&self.command);
        let finished = tested.finished(options);
        if self.flags.json {
            finished.write()?;
        } else {
            finished.report(Style::Summary)?;
        }
        let all = results::to_json(options, &tested.labels.node, &tested.run, &tested.checked);
        let mut result = json!({
            "result": result_word(finished.exit_code()),
            "directory": directory.display().to_string(),
            "goals": tested.checked.goals.iter().map(Goal::to_json).collect::<Json>(),
        });
        for name in ["valid?", "maelstrom-valid?", "options", "fault-counts", "failure-kinds"] {
            result[name] = all[name].clone();
        }
        Ok((finished.exit_code(), tested.checked.verdict, result))
    }

    /// The report of the attempt, as `--json` prints it.
    fn report(&self, code: u8, results: &[Json]) -> Json {
        json!({
            "challenge": self.challenge.to_string(),
            "title": self.challenge.title(),
            "result": result_word(code),
            "node": self.label,
            "built-in?": self.flags.program.bin.is_none(),
            "seed": self.seed,
            "command": self.command,
            "runs": results,
        })
    }

    fn heading(&self, index: usize, options: &Options) -> String {
        let heading = format!("Challenge {}: {}", self.challenge, self.challenge.title());
        if self.runs.len() == 1 {
            return heading;
        }
        let faults = if options.nemesis.is_empty() { "without" } else { "with" };
        format!("{heading}; run {} of {}, {faults} partitions", index + 1, self.runs.len())
    }

    /// The directory of a run. By default it is beside those of `quipu test`, so that `store/WORKLOAD/latest`
    /// finds it.
    fn directory(&self, index: usize, options: &Options) -> PathBuf {
        match &self.flags.out {
            Some(out) if self.runs.len() == 1 => out.clone(),
            Some(out) => out.join((index + 1).to_string()),
            None => {
                let variant = if index > 0 { " partition" } else { "" };
                place(None, options, &format!("challenge {}{variant} {}", self.challenge, self.label))
            }
        }
    }
}

/// The result that an exit code stands for.
const fn result_word(code: u8) -> &'static str {
    match code {
        0 => "passed",
        1 => "failed",
        2 => "unknown",
        INTERRUPTED => "interrupted",
        _ => "crashed",
    }
}

/// The last line: the result of all runs together, with the goals that were missed.
fn conclusion(challenge: Challenge, code: u8, runs: &[Json]) -> String {
    let goals = runs.iter().filter_map(|run| run["goals"].as_array()).flatten();
    let mut missed: Vec<&str> = Vec::new();
    for goal in goals.filter(|goal| goal["status"] == "missed").filter_map(|goal| goal["goal"].as_str()) {
        missed.extend((!missed.contains(&goal)).then_some(goal));
    }
    let (validity, words) = match code {
        0 => (Validity::Valid, "passed".into()),
        1 if missed.is_empty() => (Validity::Invalid, "failed".into()),
        1 => (Validity::Invalid, format!("failed. Missed: {}", missed.join("; "))),
        2 => (Validity::Unknown, "has no verdict: a run was inconclusive".into()),
        INTERRUPTED => (Validity::Unknown, "was interrupted".into()),
        _ => (Validity::Invalid, "failed: a node crashed".into()),
    };
    Paint::of_stdout().coloured(validity, &format!("Challenge {challenge} {words}."))
}

/// Parses the number of a challenge as people write it: `3d`, `3D`, `#3d`, `3-d`, `challenge-3d`, `03d`.
fn parse_number(text: &str) -> Result<Challenge, String> {
    let plain: String = text.to_lowercase().chars().filter(|letter| !"#-_./ ".contains(*letter)).collect();
    let number = plain.trim_start_matches("challenge").trim_start_matches('0');
    number.parse().map_err(|_| match numbers(number) {
        parts if !number.is_empty() && !parts.is_empty() => {
            format!("challenge {number} has the parts {parts}; choose one")
        }
        _ => format!("there is no such challenge; choose one of {}", numbers("")),
    })
}

/// The numbers that begin with `prefix`, separated by commas.
fn numbers(prefix: &str) -> String {
    let numbers = Challenge::all().map(|challenge| challenge.to_string());
    numbers.filter(|number| number.starts_with(prefix)).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_read_as_people_write_them() {
        for text in ["3d", "3D", "#3d", "3-d", "challenge-3d", "03d", "Challenge #3d", "3d/"] {
            assert_eq!(parse_number(text), Ok(Challenge::LowLatencyBroadcast), "{text}");
        }
        assert_eq!(parse_number("5").unwrap_err(), "challenge 5 has the parts 5a, 5b, 5c; choose one");
        for text in ["7", "3f", "0", "", "10", "é"] {
            assert!(parse_number(text).unwrap_err().starts_with("there is no such challenge"), "{text}");
        }
    }
}
