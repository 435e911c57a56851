//! `quipu challenge`: runs a challenge of Gossip Glomers with its official options, and checks its goals.
//!
//! [`quipu_lessons::grade::challenge`] decides the verdict. `session` executes its runs, and `brief`, `text` and `json`
//! show it.

mod brief;
mod json;
mod maelstrom;
mod priority;
mod progress;
mod session;
mod shrink;
mod text;

use std::path::PathBuf;
use std::sync::OnceLock;

use clap::builder::Resettable;
use clap::{Arg, Args};
use quipu_harness::history::{Challenge, Concurrency, NemesisKind, Options, SeqKv, Topology};
use quipu_harness::model_check::Spec;
use quipu_harness::text::counted;
use quipu_lessons::grade::challenge::{Clock, Clocks, Grade, Plan, grade};
use quipu_node::nodes::BuiltIn;

use super::test::{NodeUnderTest, ProgramFlags};
use crate::course::checker::is_inside_check;
use crate::course::project::Project;
use crate::exit::{Exit, Status};
use crate::interrupt;
use crate::node_flags::NodeFlags;
use crate::terminal::{Paint, eprint_text, print_line, print_text};
use crate::test_flags::{name_parser, program_name, push_option};
use session::{Session, note_real_time};
use text::Text;

/// The seed without `--seed`. It is fixed, so that a program gets the same verdict each time.
const DEFAULT_SEED: u64 = 1;

/// Run a Gossip Glomers challenge and check its goals.
///
/// Runs your program with the challenge's official options. Besides Maelstrom's checks, it enforces what the
/// challenge's text demands, such as the limits on messages and latency, and prints each goal beside the
/// measured value. A challenge with partitions always gets one under load, and short runs that inject each of its
/// faults at each message in turn.
///
/// Challenge 4 runs its official test in real time, where data races show. Meanwhile, in virtual time, it searches short
/// executions as `quipu search` does, restarts the nodes, provokes overlapping requests and stale reads, and repeats
/// short versions of the official test with other seeds. A program that cannot be simulated is tested in real time only.
///
/// Without --bin, it runs the project in the current directory, or else Quipu's own solution. Without a number, it lists
/// the challenges with their last results.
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
    /// Otherwise the verdict fits one screen, with the story of one failure. A short execution in which your program fails ends the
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
        "challenge" | "seed" | "seeds" | "json" => flag,
        "bin" => flag.help("Your program; it starts once per node"),
        "is_virtual" => flag.help("Use only virtual time: faster, and a seed repeats"),
        "is_real_time" => flag.help("Use only real time"),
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

/// The form of the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Output {
    /// One screen.
    Brief,
    /// All parts, with `--verbose`.
    Full,
    Json,
}

impl ChallengeCommand {
    /// Runs the challenge and saves its result for the list, or prints that list.
    pub(crate) fn run(self) -> Result<Status, Exit> {
        self.check_stray_args()?;
        let Some(challenge) = self.challenge else {
            return self.list_challenges();
        };

        let seed = self.seed.unwrap_or(DEFAULT_SEED);
        let runs = self.runs(challenge, seed);
        let official = &runs[0];
        let node = self.node_or_solution(challenge);
        let subject = NodeUnderTest {
            node: &node,
            program: &self.program,
        };
        subject.check(official.workload)?;
        self.print_heading(challenge, subject, official);

        let simulated = self.simulated_program(subject, official);
        let clocks = match &simulated {
            Some(_) => Clocks::Both,
            None if subject.is_real_time() => Clocks::Only(Clock::Real),
            None => Clocks::Only(Clock::Virtual),
        };
        let failed_before = (self.stops_early() && self.seed.is_none())
            .then(|| progress::failed_run(challenge, &subject.label(official.workload)));

        let session = Session {
            challenge,
            subject,
            simulated: NodeUnderTest {
                program: simulated.as_ref().unwrap_or(&self.program),
                ..subject
            },
            flags: [self.to_args(), subject.to_args(official.workload)].concat(),
            plan: Plan {
                runs,
                clocks,
                seeds: self.seeds,
                failed_before: failed_before.flatten(),
                stops_early: self.stops_early(),
                is_program: self.program.bin.is_some(),
            },
            out: self.out.as_deref(),
            output: self.output(),
            progress: OnceLock::new(),
        };

        // `quipu check --watch` ends an outdated check with SIGTERM, and does not want its results.
        if is_inside_check() {
            interrupt::listen();
        } else {
            interrupt::listen_with_sigterm();
        }
        match self.show(&session, &grade(&session, &session.plan))? {
            Status::Interrupted => Ok(interrupt::status_or(Status::Interrupted)),
            status => Ok(status),
        }
    }

    /// Says whose program runs.
    fn print_heading(&self, challenge: Challenge, subject: NodeUnderTest<'_>, official: &Options) {
        let whose = if self.uses_built_in_solution() {
            format!(
                "Quipu's own solution `{}`",
                subject.label(official.workload)
            )
        } else {
            subject.describe(official.workload)
        };
        let heading = format!("Challenge {challenge}: {}, with {whose}", challenge.title());
        if self.json {
            eprint_text(heading);
        } else {
            print_text(Paint::of_stdout().bold(&heading));
        }

        let count = official.node_count;
        let nodes = &self.program.nodes;
        if !nodes.is_empty()
            && *nodes != [count.to_string()]
            && self.program.ignores_names(official)
        {
            eprint_text(format!(
                "warning: --nodes has no effect, because challenge {challenge} has {}",
                counted(count, "node")
            ));
        }
    }

    /// Returns the program in virtual time, if the challenge has a search and the user has not chosen a clock. Prints a
    /// note if the program cannot be simulated.
    fn simulated_program(
        &self,
        subject: NodeUnderTest<'_>,
        official: &Options,
    ) -> Option<ProgramFlags> {
        if !subject.is_real_time()
            || self.program.is_real_time
            || Spec::of_challenge(official).is_none()
        {
            return None;
        }
        let simulated = self.program.to_virtual();
        simulated
            .inspect_err(|error| note_real_time(error.message()))
            .ok()
    }

    /// Saves and prints a grade, and returns its status.
    fn show<'a>(
        &self,
        session: &'a Session<'a>,
        grade: &'a Grade<Session<'a>>,
    ) -> Result<Status, Exit> {
        let challenge = session.challenge;
        let status = Status::from(grade.outcome());
        let error = grade.attempt.error.as_ref().map(|(_, error)| error);
        let report = json::report(session, grade);
        session.write(grade)?;

        let has_default_seed = self.seed.is_none() && self.seeds.is_none() && !is_inside_check();
        if status == Status::Passed
            && has_default_seed
            && progress::has_passed_before(challenge, &report)
        {
            eprint_text(format!(
                "note: this was seed {DEFAULT_SEED} again; --seeds 20 tries others"
            ));
        }
        // Save a crash too, so that the list does not keep showing an earlier success.
        if status != Status::Interrupted && matches!(error, None | Some(Exit::Crash(_))) {
            progress::save(challenge, &report);
        }

        let text = Text { session, grade };
        if session.output == Output::Full {
            text.print_parts();
        }
        match (session.output, error) {
            (Output::Brief, Some(error)) => {
                text.print_story();
                return Err(error.clone());
            }
            (_, Some(error)) => return Err(error.clone()),
            (Output::Json, None) => {
                print_line(format!("{report:#}"));
                return Ok(status);
            }
            (Output::Brief, None) => text.print_brief(),
            (Output::Full, None) => text.print_summary(),
        }

        let is_refusal = matches!(status, Status::Failed | Status::Crashed);
        match (session.output, status) {
            // `quipu check` has its own verdict and next step.
            (Output::Brief, Status::Passed | Status::Failed) if is_inside_check() => {}
            (Output::Brief, Status::Passed) => {
                text.print_verdict();
                print_text(self.step_after_pass(challenge));
            }
            (Output::Brief, _) if is_refusal && !is_inside_check() => {
                text.print_verdict();
                print_text(self.step_after_refusal(session, grade.attempt.seed));
            }
            _ => text.print_verdict(),
        }
        Ok(status)
    }

    fn step_after_pass(&self, challenge: Challenge) -> String {
        let quipu = program_name();
        let next = Challenge::all().skip_while(|it| *it != challenge).nth(1);
        match (&self.program.bin, next) {
            (None, _) => format!(
                "Next, write your own: `{quipu} new {challenge} --lang go` (or rust, python, js)"
            ),
            (Some(_), Some(next)) => format!(
                "Next, start challenge {next}: `{quipu} new {next} --lang go` (or rust, python, js)"
            ),
            (Some(_), None) => format!("Next, take the course: `{quipu} learn`"),
        }
    }

    fn step_after_refusal(&self, session: &Session<'_>, seed: u64) -> String {
        let challenge = session.challenge;
        match self.program.bin.as_deref().map(Project::named_by) {
            None if challenge == Challenge::Counter => format!(
                "Next, run the fix: `{} challenge {challenge} --node {}`",
                program_name(),
                BuiltIn::Versioned.name()
            ),
            None => format!(
                "Next, run Quipu's solution: `{} challenge {challenge} --node {}`",
                program_name(),
                challenge.solution().name()
            ),
            Some(Some(project)) => {
                format!("Next, get a hint: `{}`", project.check_command(&["--hint"]))
            }
            Some(None) => format!(
                "Next, fix your program and run it again: `{}`",
                session.command(seed)
            ),
        }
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

        let hint = if let Some(bin) = &self.program.bin {
            let bin = bin.display();
            format!("the program's arguments follow `--`, as in --bin {bin} -- {arg}")
        } else if arg.parse::<BuiltIn>().is_ok() {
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
            Output::Json
        } else if self.verbose {
            Output::Full
        } else {
            Output::Brief
        }
    }

    /// The command-line arguments that change the challenge's runs in the same way.
    fn to_args(&self) -> Vec<String> {
        let mut args = Vec::new();
        let mut add = |name, value| push_option(&mut args, name, value);
        let faults: Vec<_> = self.nemesis.iter().map(ToString::to_string).collect();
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
        args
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
