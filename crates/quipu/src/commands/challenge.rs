//! `quipu challenge`: runs a challenge of Gossip Glomers with its official options, and checks its goals.

mod attempt;
mod outcome;
mod placement;
mod progress;
mod reliance;
mod search;
mod seeds;
mod shrink;
mod story;

use std::io::{IsTerminal, stdout};
use std::path::PathBuf;

use clap::builder::Resettable;
use clap::{Arg, Args};
use quipu_harness::history::{Challenge, Concurrency, NemesisKind, Options, SeqKv, Topology};
use quipu_lessons::grade::Found;
use quipu_node::nodes::BuiltIn;

use super::test::{NodeUnderTest, ProgramFlags, Repeat};
use crate::exit::{Exit, Status};
use crate::interrupt;
use crate::node_flags::NodeFlags;
use crate::terminal::{Paint, print_line};
use crate::test_flags::{name_parser, program_name, push_option, shell_command};
use attempt::{Attempt, Output};
use outcome::Outcome;
use seeds::Tally;

/// The seed without `--seed`. It is fixed, so that a program gets the same verdict each time.
const DEFAULT_SEED: u64 = 1;

/// Run a Gossip Glomers challenge and check its goals.
///
/// Runs your program with the challenge's official options. Besides Maelstrom's checks, it enforces what the
/// challenge's text demands, such as the limits on messages and latency, and prints each goal beside the
/// measured value. A challenge with partitions always gets one under load, and short runs that inject each of its
/// faults at each message in turn.
///
/// Challenge 4 begins with a search of every short execution, as in `quipu search`, if it runs in virtual
/// time. It has two more runs: one restarts the nodes, and one provokes overlapping requests and stale reads. It ends
/// by saying what the counter relies on.
///
/// Without --bin, it runs Quipu's own solution. Without a number, it lists the challenges with their last
/// results.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES, after_long_help = format!("{EXAMPLES}\n{MORE_HELP}"), mut_args(shorten_help))]
pub struct ChallengeCommand {
    /// 1, 2, 3a to 3e, 4, 5a to 5c, or 6a to 6c; omit it to list them
    #[arg(value_name = "NUMBER", value_parser = parse_number)]
    challenge: Option<Challenge>,
    /// A program that was given without --bin.
    #[arg(hide = true)]
    misplaced: Option<String>,
    /// Seed of all random choices [default: 1]
    #[arg(long, requires = "challenge", allow_negative_numbers = true)]
    seed: Option<u64>,
    /// Run N seeds from --seed on, and show the first failure
    #[arg(long, value_name = "N", requires = "challenge", value_parser = clap::value_parser!(u64).range(1..))]
    seeds: Option<u64>,
    /// Use two clients per node, and check every read
    ///
    /// A read during the load must then show its own node's acknowledged writes, nothing that was never written, and no
    /// less than an earlier read of that node. It may still lack the writes of other nodes.
    #[arg(long, requires = "challenge")]
    strict: bool,
    /// More faults for the last official run, separated by commas
    #[arg(long, value_delimiter = ',', requires = "challenge", value_parser = name_parser::<NemesisKind>())]
    nemesis: Vec<NemesisKind>,
    /// Behaviour of seq-kv in the official runs [default: maelstrom]
    #[arg(long, requires = "challenge", value_parser = name_parser::<SeqKv>())]
    seq_kv: Option<SeqKv>,
    /// Topology that broadcast nodes receive [default: grid]
    #[arg(long, requires = "challenge", value_parser = name_parser::<Topology>())]
    topology: Option<Topology>,
    /// Directory for the results; further runs use subdirectories
    /// [default: store/WORKLOAD/challenge-NUMBER-NODE-SEED]
    #[arg(long, value_name = "DIR", requires = "challenge")]
    out: Option<PathBuf>,
    /// Print every run, and go on after a short failure
    ///
    /// On a terminal, only runs that fail are printed otherwise. A short execution in which your program fails ends the
    /// challenge, unless --verbose, --json or --seeds is given.
    #[arg(long, short, requires = "challenge")]
    verbose: bool,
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
  quipu challenge 4 --bin ./my-counter
  quipu challenge 1 --bin python3 -- echo.py
  quipu challenge 3e --virtual --bin ./my-go-package --seeds 20";

const MORE_HELP: &str = "  quipu challenge 4 --node cas --json

Exit codes: 0 passed, 1 failed, 2 unknown, 130 interrupted, 254 usage error, 255 crash of a node or of quipu.";

/// Hides all but the common flags from `-h`, so that it fits one screen. `--help` still shows them.
fn shorten_help(flag: Arg) -> Arg {
    match flag.get_id().as_str() {
        "challenge" | "seed" | "seeds" | "strict" | "json" => flag,
        "bin" => flag.help("Your program; it starts once per node"),
        "is_virtual" => flag.help("Run it in virtual time: faster, and a seed repeats"),
        // `ChallengeCommand::check_stray_args` explains arguments without a program.
        "args" => flag.requires(Resettable::Reset),
        "node" => {
            let help = "Built-in node to run instead of Quipu's solution";
            let more = format!("{help}\n\n`quipu test --help` lists them.");
            flag.help(help)
                .long_help(more)
                .hide_possible_values(true)
                .help_heading(None)
        }
        _ => flag.hide_short_help(true),
    }
}

impl ChallengeCommand {
    /// Runs the challenge and saves its result for the list, or prints that list.
    pub(crate) fn run(self) -> Result<Status, Exit> {
        self.check_stray_args()?;
        let Some(challenge) = self.challenge else {
            return self.list_challenges();
        };

        let seed = self.seed.unwrap_or(DEFAULT_SEED);
        let workload = challenge.runs(seed)[0].workload;
        let node = self.node_or_solution(challenge);
        let subject = NodeUnderTest {
            node: &node,
            program: &self.program,
        };
        subject.check(workload)?;

        interrupt::listen();
        let (attempt, mut outcome, tally) = self.grade(challenge, seed, subject)?;
        // The class of a counter that has failed at once would only delay that news.
        let reliance = outcome
            .maelstrom
            .and_then(|_| reliance::find(&attempt, &outcome));
        if interrupt::is_requested() && outcome.status == Status::Passed {
            outcome.status = Status::Interrupted;
        }

        let mut report = attempt.report(&outcome);
        if challenge == Challenge::Counter {
            reliance::add_to_report(reliance.as_ref(), &mut report);
        }
        if let Some(tally) = &tally {
            report["seeds"] = tally.to_json();
        }
        // Save a crash too, so that the list does not keep showing an earlier success.
        if outcome.status != Status::Interrupted
            && matches!(outcome.error, None | Some(Exit::Crash(_)))
        {
            progress::save(challenge, &report);
        }
        if let Some(error) = outcome.error {
            return Err(error);
        }

        if self.json {
            print_line(format!("{report:#}"));
            return Ok(outcome.status);
        }

        let is_overview = self.output() == Output::Failures && outcome.status == Status::Passed;
        if is_overview {
            let heading = format!(
                "Challenge {challenge}: {}, seed {}",
                challenge.title(),
                attempt.seed
            );
            print_line(format!("{}\n", Paint::of_stdout().bold(&heading)));
            outcome.overview().into_iter().for_each(print_line);
        } else if outcome.maelstrom.is_some() || outcome.search.is_null() {
            print_line("");
        }
        if self.uses_built_in_solution() {
            print_line(format!(
                "{}This was Quipu's own solution, `{}`. Start yours with `{} new {challenge} --lang go|rust|python|js`.\n",
                if is_overview { "\n" } else { "" },
                attempt.label(),
                program_name()
            ));
        }
        if let Some(tally) = tally {
            tally.lines().into_iter().for_each(print_line);
            let directory = report["runs"]
                .as_array()
                .and_then(|runs| runs.last()?["directory"].as_str());
            print_line(format!(
                "{:13}the rest is about seed {}, in {}/",
                "",
                attempt.seed,
                directory.unwrap_or(".")
            ));
        }
        let mut remarks: Vec<_> = reliance.iter().flat_map(reliance::Finding::lines).collect();
        // The summary of a run names its page. The overview and a counterexample have no summary.
        if is_overview || outcome.search["counterexample"].is_object() {
            remarks.extend(
                outcome
                    .page
                    .iter()
                    .map(|page| format!("page         {}", page.display())),
            );
        }
        outcome
            .conclusion(challenge, remarks)
            .into_iter()
            .for_each(print_line);
        Ok(outcome.status)
    }

    /// Rejects a program or a node that was given without its flag.
    fn check_stray_args(&self) -> Result<(), Exit> {
        let stray = if self.program.bin.is_none() {
            self.program.args.first()
        } else {
            None
        };
        let Some(arg) = self.misplaced.as_ref().or(stray) else {
            return Ok(());
        };

        let hint = if arg.parse::<BuiltIn>().is_ok() {
            format!("select the built-in node with --node {arg}, or a program with --bin")
        } else {
            format!("name a program with --bin {arg}")
        };
        Err(Exit::usage(format!("unexpected argument `{arg}`; {hint}")))
    }

    /// Prints all challenges with their last results. Fails if `--node` or `--bin` is given without a challenge.
    fn list_challenges(&self) -> Result<Status, Exit> {
        if !self.uses_built_in_solution() {
            return Err(Exit::usage(format!(
                "the number of the challenge is missing; choose one of {}",
                numbers_with_prefix("")
            )));
        }
        progress::print_list(self.json);
        Ok(Status::Passed)
    }

    /// Returns true if neither `--node` nor `--bin` is given, so that Quipu's own solution runs.
    fn uses_built_in_solution(&self) -> bool {
        self.program.bin.is_none() && self.node.kind_and_settings().is_none()
    }

    /// Returns the node flags as given. Without `--node` and `--bin`, it adds the node that solves the challenge.
    fn node_or_solution(&self, challenge: Challenge) -> NodeFlags {
        if self.uses_built_in_solution() {
            self.node.clone().with_node(challenge.solution())
        } else {
            self.node.clone()
        }
    }

    const fn stops_early(&self) -> bool {
        self.program.bin.is_some() && !self.verbose && !self.json && self.seeds.is_none()
    }

    fn output(&self) -> Output {
        if self.json {
            Output::Files
        } else if self.verbose || !stdout().is_terminal() {
            Output::Summary
        } else {
            Output::Failures
        }
    }

    /// Grades the subject: first the search, then the run that failed last time, and then all runs.
    ///
    /// Returns the attempt that decides the result, its outcome, and with `--seeds` the counts over all seeds.
    fn grade<'a>(
        &self,
        challenge: Challenge,
        seed: u64,
        subject: NodeUnderTest<'a>,
    ) -> Result<(Attempt<'a>, Outcome, Option<Tally>), Exit> {
        let first = self.new_attempt(challenge, seed, subject);
        let Some(mut searched) = search::run(&first, self.output())? else {
            return self.attempt_seeds(seed, &|seed| self.new_attempt(challenge, seed, subject));
        };

        let mut found = searched.take_urgent();
        if let Some(found) = &found {
            search::print(&first, found, self.output());
        }
        let new_attempt = |seed| Attempt {
            is_searched: true,
            shrinks: found.is_none(),
            ..self.new_attempt(challenge, seed, subject)
        };

        // A node that never answers would only make the long runs very slow.
        let hangs = |found: &Found| found.counterexample.hangs && subject.program.bin.is_some();
        let (attempt, mut outcome, tally) = match &found {
            Some(found) if self.stops_early() || hangs(found) => {
                (new_attempt(seed), first.begin(self.out.as_deref()), None)
            }
            _ => self.attempt_seeds(seed, &new_attempt)?,
        };

        if let Some(crash) = searched
            .found
            .take()
            .filter(|_| outcome.status == Status::Passed)
        {
            search::print(&first, &crash, self.output());
            found = Some(crash);
        }
        if outcome.status.is_finished() {
            attempt.add_search(&searched, found.as_ref(), &mut outcome)?;
        }
        Ok((attempt, outcome, tally))
    }

    /// Repeats the run that failed in the last attempt of this program. Returns it if it fails again.
    fn repeat_failure<'a>(
        &self,
        new_attempt: &dyn Fn(u64) -> Attempt<'a>,
    ) -> Option<(Attempt<'a>, Outcome)> {
        let usual = new_attempt(DEFAULT_SEED);
        if !self.stops_early() || self.seed.is_some() || usual.subject.is_real_time() {
            return None;
        }
        let (seed, index) = progress::failed_run(usual.challenge, &usual.label())?;
        // The attempt begins with that run anyway.
        if (seed, index) == (DEFAULT_SEED, 0) || index >= usual.runs.len() {
            return None;
        }

        let attempt = new_attempt(seed);
        let outcome = attempt.run_alone(index, self.out.as_deref());
        (outcome.status != Status::Passed).then_some((attempt, outcome))
    }

    /// Attempts the challenge with the seed `first`, or with `--seeds` consecutive seeds from there. With `--seeds`
    /// in virtual time, the deciding seed then runs again to write its files. A failure in either run counts.
    fn attempt_seeds<'a>(
        &self,
        first: u64,
        new_attempt: &dyn Fn(u64) -> Attempt<'a>,
    ) -> Result<(Attempt<'a>, Outcome, Option<Tally>), Exit> {
        if let Some((attempt, outcome)) = self.repeat_failure(new_attempt) {
            return Ok((attempt, outcome, None));
        }

        let out = self.out.as_deref();
        let output = self.output();
        let Some(count) = self.seeds else {
            let attempt = new_attempt(first);
            let outcome = attempt.run(out, output, Repeat::Twice);
            return Ok((attempt, outcome, None));
        };

        let attempts = (0..count).map(|index| new_attempt(first.wrapping_add(index)));
        let (tally, attempt, mut outcome) = Tally::run(attempts, count, out)?;
        if !attempt.subject.is_real_time() && outcome.status != Status::Interrupted {
            // Run the seed again to write its files. If the program passes this time, the first failure still counts.
            let repeated = attempt.run(out, output, Repeat::Twice);
            if repeated.status != Status::Passed || outcome.status == Status::Passed {
                outcome = repeated;
            }
        }
        Ok((attempt, outcome, Some(tally)))
    }

    /// Prepares an *attempt*, the challenge's runs with one seed, without running it.
    fn new_attempt<'a>(
        &self,
        challenge: Challenge,
        seed: u64,
        subject: NodeUnderTest<'a>,
    ) -> Attempt<'a> {
        let runs = self.runs(challenge, seed);

        let mut args = vec!["quipu".into(), "challenge".into(), challenge.to_string()];
        let mut add = |name, value| push_option(&mut args, name, value);
        let faults: Vec<_> = self.nemesis.iter().map(ToString::to_string).collect();
        add("seed", Some(seed.to_string()));
        if !faults.is_empty() {
            add("nemesis", Some(faults.join(",")));
        }
        add("seq-kv", self.seq_kv.map(|model| model.to_string()));
        add(
            "topology",
            self.topology.map(|topology| topology.to_string()),
        );
        if self.strict {
            args.push("--strict".into());
        }
        args.extend(subject.to_args(runs[0].workload));

        Attempt {
            challenge,
            seed,
            subject,
            command: shell_command(&args),
            runs,
            stops_early: self.stops_early(),
            is_searched: false,
            shrinks: true,
        }
    }

    /// The options of the challenge's runs, with the changes that the flags ask for.
    fn runs(&self, challenge: Challenge, seed: u64) -> Vec<Options> {
        let mut runs = challenge.runs(seed);
        for run in &mut runs {
            run.strict = self.strict;
            run.concurrency = run
                .concurrency
                .max(Concurrency::by_default(self.strict).workers(run.node_count));
            run.topology = self.topology.unwrap_or(run.topology);
            if let Some(seq_kv) = self.seq_kv
                && run.extra_run.is_none()
            {
                run.seq_kv = seq_kv;
            }
        }

        // Only the last official run gets more faults, because the limits of 3d and 3e apply to their first run.
        if let Some(last) = runs.iter_mut().rfind(|run| run.extra_run.is_none()) {
            for kind in &self.nemesis {
                if !last.nemesis.contains(kind) {
                    last.nemesis.push(*kind);
                }
            }
        }
        runs
    }
}

/// An argument that does not name exactly one challenge.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum ChallengeNumberError {
    #[error(
        "challenge {number} has the parts {}; choose one",
        numbers_with_prefix(number)
    )]
    Ambiguous { number: String },
    #[error(
        "there is no such challenge; choose one of {}",
        numbers_with_prefix("")
    )]
    Unknown,
}

/// Parses the number of a challenge in its common spellings: `3d`, `3D`, `#3d`, `3-d`, `challenge-3d`, `03d`.
fn parse_number(text: &str) -> Result<Challenge, ChallengeNumberError> {
    let plain: String = text
        .to_lowercase()
        .chars()
        .filter(|character| !"#-_./ ".contains(*character))
        .collect();
    let number = plain
        .trim_start_matches("challenge")
        .trim_start_matches('0');

    number.parse().map_err(|_| {
        if number.is_empty() || numbers_with_prefix(number).is_empty() {
            ChallengeNumberError::Unknown
        } else {
            ChallengeNumberError::Ambiguous {
                number: number.to_owned(),
            }
        }
    })
}

/// The numbers that begin with `prefix`, separated by commas.
fn numbers_with_prefix(prefix: &str) -> String {
    let numbers = Challenge::all().map(|challenge| challenge.to_string());
    numbers
        .filter(|number| number.starts_with(prefix))
        .collect::<Vec<_>>()
        .join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_spellings_of_a_number_are_accepted() {
        for text in [
            "3d",
            "3D",
            "#3d",
            "3-d",
            "challenge-3d",
            "03d",
            "Challenge #3d",
            "3d/",
        ] {
            assert_eq!(
                parse_number(text),
                Ok(Challenge::LowLatencyBroadcast),
                "{text}"
            );
        }
        assert_eq!(
            parse_number("5").unwrap_err().to_string(),
            "challenge 5 has the parts 5a, 5b, 5c; choose one"
        );
        for text in ["7", "3f", "0", "", "10", "é"] {
            assert!(
                parse_number(text)
                    .unwrap_err()
                    .to_string()
                    .starts_with("there is no such challenge"),
                "{text}"
            );
        }
    }
}
