//! `quipu search`: checks short executions. This file has the exhaustive search of counters, with every answer that
//! `seq-kv` may give.

pub(super) mod program;

use std::fmt::Write;
use std::sync::Arc;

use clap::Args;
use clap::builder::ArgPredicate;
use quipu_harness::history::Workload;
use quipu_harness::model_check::{
    Bounds, Demands, Property, Rule, SearchStats, Verdict, exhaust, unlucky_seed,
};
use quipu_harness::text::{counted, with_commas};
use quipu_harness::world::MakeNode;
use quipu_harness::world::stepped::{Launcher, Simulated};
use quipu_node::nodes::{BuiltIn, Fence, Settings, Storage};
use serde_json::{Value as Json, json};

use super::search_rows::{ROWS, Row};
use crate::exit::{Exit, Status};
use crate::interrupt;
use crate::node_flags::{NodeFlags, SettingFlags, node_parser};
use crate::server::build_node;
use crate::terminal::{Paint, ProgressLine, now, print_line, print_text};
use program::{CommonFlags, ProgramSearchFlags};

/// Model-check your program or a built-in counter: try its short executions.
///
/// Prints either the number of correct executions or the shortest counterexample. That is the one with the fewest
/// client operations and, among those, the fewest steps.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct SearchCommand {
    /// Built-in node to check [default: all counters over seq-kv, as a table]
    #[arg(long, value_parser = node_parser())]
    node: Option<BuiltIn>,
    /// Answers that seq-kv may give: `definition` or `maelstrom` [default: both, one after the other]
    ///
    /// `definition` allows every answer that is sequentially consistent, `maelstrom` only those of Maelstrom's store.
    /// With --bin, it gives your counter the exhaustive search of the built-in ones, in which no timer fires.
    #[arg(long, value_name = "RULE")]
    store: Option<Rule>,
    /// Number of nodes, each with one client; 3 with --bin
    #[arg(long, default_value_t = 2, default_value_if("bin", ArgPredicate::IsPresent, "3"), value_name = "N", value_parser = clap::value_parser!(u8).range(1..=3))]
    nodes: u8,
    /// Maximum number of client operations in one execution
    #[arg(long, default_value_t = 4, value_name = "N", value_parser = clap::value_parser!(u8).range(2..=8))]
    operations: u8,
    /// Maximum number of requests to the store that time out in one execution; each may or may not take effect
    #[arg(long, default_value_t = 0, value_name = "N")]
    lose: u8,
    /// Maximum number of timers that fire in one execution
    #[arg(long, default_value_t = 2, value_name = "N")]
    timers: u8,
    /// lossy, cas, keys: start with the value 0 under every key
    #[arg(long)]
    from_zero: bool,
    /// Maximum number of attempts in a retry loop of a node
    #[arg(long, default_value_t = 3, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1000))]
    attempts: u32,
    /// Maximum number of states; the verdict is unknown if there are more
    #[arg(long, default_value_t = 50_000_000, value_name = "N")]
    states: u64,
    #[command(flatten)]
    settings: SettingFlags,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    program: ProgramSearchFlags,
}

const EXAMPLES: &str = "\
A built-in counter gets every combination of adds and reads, every order of messages, and every answer that the store may give. \
Your program gets the executions with the fewest faults and delays first, and must end with the right value on all nodes. \
The built-in nodes `chain` and `versioned` must be linearizable. For the other ones, a read must include every add that was acknowledged before it began.

Examples:
  quipu search --bin ./my-counter --faults kill,loss
  quipu search --bin ./my-counter --store definition --operations 3
  quipu search -w or-set --bin python3 -- set.py
  quipu search
  quipu search --node cas --fence identity --from-zero --store maelstrom
  quipu search --node locked --store definition
  quipu search --node chain --nodes 3 --operations 3 --attempts 1
  quipu search --node cas --fence fresh --blind-retry --lose 1 --operations 3

Exit codes: 0 correct within the bounds, 1 wrong, 2 a limit cut the search short, 130 interrupted, \
254 usage error, 255 crash. Without --node and --bin, 0 means that every row of the table has the expected verdict.";

/// One search: a node, the rule for the answers of the store, and the bounds.
struct Case {
    label: String,
    /// The variants of the node.
    launchers: Vec<Box<dyn Launcher>>,
    property: Property,
    rule: Rule,
    /// True if every key starts with the value 0.
    from_zero: bool,
    bounds: Bounds,
}

/// A case and its result.
struct Outcome {
    case: Case,
    verdict: Verdict,
    stats: SearchStats,
    seconds: f64,
}

impl SearchCommand {
    pub(crate) fn run(self) -> Result<Status, Exit> {
        interrupt::listen();
        if let Some(bin) = &self.program.bin {
            if self.settings != SettingFlags::default() {
                return Err(Exit::usage(
                    "--bin cannot be used with the settings of built-in nodes",
                ));
            }
            if let Some(rule) = self.store {
                return self.run_cases([Case {
                    label: bin.display().to_string(),
                    launchers: vec![Box::new(self.program.prepare(bin)?)],
                    property: Property::CompleteReads,
                    rule,
                    from_zero: false,
                    // A program's timers include its timeouts, and this search loses no answer.
                    bounds: Bounds {
                        timers: 0,
                        ..self.bounds()
                    },
                }]);
            }
            let common = CommonFlags {
                nodes: self.nodes.into(),
                operations: self.operations.into(),
                states: self.states,
                as_json: self.json,
            };
            return self.program.run(bin, common);
        }

        self.program.warn_unused();
        match self.node {
            Some(kind) => self.run_one(kind),
            None if self.from_zero || self.settings != SettingFlags::default() => {
                Err(Exit::usage("settings need a node: select one with --node"))
            }
            None => self.run_all(),
        }
    }

    /// Searches one node under each rule.
    fn run_one(&self, kind: BuiltIn) -> Result<Status, Exit> {
        if !kind.serves().contains(&"g-counter") {
            return Err(Exit::usage(format!("--node: {kind} is not a counter")));
        }
        if self.from_zero && !matches!(kind, BuiltIn::Lossy | BuiltIn::Cas | BuiltIn::Keys) {
            return Err(Exit::usage(format!(
                "--from-zero: {kind} does not store plain numbers"
            )));
        }
        self.settings.check(kind)?;

        let label = self.settings.label(kind);
        let settings = self.settings.settings();
        if kind.storage(&settings) != Storage::Service {
            return Err(Exit::usage(format!(
                "{label}: the node gossips or writes to disk; only nodes over a store can be searched"
            )));
        }

        self.run_cases(self.rules().into_iter().map(|rule| Case {
            label: label.clone(),
            launchers: self.launchers(kind, &settings),
            property: property(kind),
            rule,
            from_zero: self.from_zero,
            bounds: self.bounds(),
        }))
    }

    /// Searches each case, and prints the results in full.
    fn run_cases(&self, cases: impl IntoIterator<Item = Case>) -> Result<Status, Exit> {
        let mut outcomes = Vec::new();
        for case in cases.into_iter().take_while(|_| !interrupt::is_requested()) {
            let outcome = Self::search(case)?;
            if !self.json {
                self.print(&outcome);
            }
            outcomes.push(outcome);
        }

        self.print_json(&outcomes)?;
        let worst = outcomes.iter().map(Outcome::status).max();
        Ok(interrupt::status_or(worst.unwrap_or(Status::Passed)))
    }

    /// Searches all nodes of [`ROWS`], and prints a table. The exit code says whether the verdicts are as expected.
    fn run_all(&self) -> Result<Status, Exit> {
        if !self.json {
            print_line(format!(
                "{}; up to {} attempts per retry loop",
                self.bounds(),
                self.attempts
            ));
            let columns = self.rules().into_iter().map(|rule| match rule {
                Rule::Definition => " by the definition |",
                Rule::Maelstrom => " on Maelstrom's store |",
            });
            let columns: Vec<_> = columns.collect();
            print_line(format!(
                "\n| counter |{}\n|---|{}",
                columns.concat(),
                "---|".repeat(columns.len())
            ));
        }

        let mut worst = Status::Passed;
        let mut outcomes = Vec::new();
        for row in ROWS.iter().take_while(|_| !interrupt::is_requested()) {
            let args: Vec<_> = row.node.iter().map(|word| (*word).to_owned()).collect();
            let node = NodeFlags::from_args(&args).map_err(Exit::crash)?;
            let (kind, settings) = node
                .kind_and_settings()
                .ok_or_else(|| Exit::crash("a row without a node"))?;

            let mut line = format!("| {} |", row.name);
            for rule in self.rules() {
                // A swap of the sum with itself needs an existing key, so the store starts with 0.
                let from_zero = settings.fence == Fence::Identity;
                let label = node.label(Workload::GCounter);
                let bounds = row.limit_bounds(self.bounds());
                let case = Case {
                    label,
                    launchers: self.launchers(kind, &settings),
                    property: property(kind),
                    rule,
                    from_zero,
                    bounds,
                };

                let outcome = Self::search(case)?;
                let is_expected = self.is_as_expected(row, &outcome);
                let _ = write!(
                    line,
                    " {}{} |",
                    outcome.summary(),
                    if is_expected { "" } else { " (UNEXPECTED)" }
                );
                let status = match outcome.verdict {
                    Verdict::GivenUp => Status::Unknown,
                    _ => Status::passed_if(is_expected),
                };
                worst = worst.max(status);
                outcomes.push(outcome);
            }
            if !self.json {
                print_line(line);
            }
        }

        self.print_json(&outcomes)?;
        Ok(interrupt::status_or(worst))
    }

    /// Returns the rule of `--store`, or both rules.
    fn rules(&self) -> Vec<Rule> {
        self.store.map_or_else(
            || vec![Rule::Definition, Rule::Maelstrom],
            |rule| vec![rule],
        )
    }

    fn bounds(&self) -> Bounds {
        Bounds {
            nodes: self.nodes.into(),
            operations: self.operations.into(),
            lose: self.lose,
            timers: self.timers,
            states: self.states,
        }
    }

    /// The variants of a built-in node. With `--fence random`, one has a seed under which its random numbers repeat.
    fn launchers(&self, kind: BuiltIn, settings: &Settings) -> Vec<Box<dyn Launcher>> {
        let mut seeds = vec![1];
        if settings.fence == Fence::Random {
            seeds.push(unlucky_seed());
        }
        let settings = Settings {
            attempts: self.attempts,
            ..settings.clone()
        };

        let make: MakeNode = Arc::new(move || build_node(kind, &settings));
        let launcher = |seed| Box::new(Simulated::untimed(make.clone(), seed)) as Box<dyn Launcher>;
        seeds.into_iter().map(launcher).collect()
    }

    /// Searches one case, and shows the progress.
    fn search(case: Case) -> Result<Outcome, Exit> {
        let demands = Demands {
            rule: case.rule,
            property: case.property,
            held: case.from_zero.then_some(0),
        };

        let mut line = ProgressLine::new();
        let started = now();
        let result = exhaust(&case.launchers, demands, case.bounds, &mut |so_far| {
            line.update(|| {
                let operations = counted(so_far.operations, "operation");
                let states = counted(so_far.states, "state");
                format!(
                    "{}, {}: programs of {operations}, {states}",
                    case.label, case.rule
                )
            });
            interrupt::break_if_requested()
        });
        line.finish();

        let (verdict, stats) =
            result.map_err(|error| Exit::usage(format!("{}: {error}", case.label)))?;
        Ok(Outcome {
            case,
            verdict,
            stats,
            seconds: started.elapsed().as_secs_f64(),
        })
    }

    /// Returns true unless the outcome contradicts the row's expected verdict.
    ///
    /// A faulty counter may pass with fewer than 3 operations, with one node, or with `--lose`.
    fn is_as_expected(&self, row: &Row, outcome: &Outcome) -> bool {
        let is_correct = row.is_correct(outcome.case.rule, self.lose);
        match outcome.verdict {
            Verdict::Right => is_correct || self.operations < 3 || self.nodes < 2 || self.lose > 0,
            Verdict::Wrong(_) => !is_correct,
            Verdict::GivenUp => true,
        }
    }

    fn print(&self, outcome: &Outcome) {
        let Outcome {
            case,
            verdict,
            stats,
            seconds,
        } = outcome;

        print_text(Paint::of_stdout().bold(&format!(
            "{} over seq-kv, {}",
            case.label,
            describe_rule(case.rule)
        )));
        let attempts = counted(self.attempts, "attempt");
        let retries = self
            .node
            .map(|_| format!("; up to {attempts} per retry loop"));
        print_text(format!(
            "bounds       {}{}",
            case.bounds,
            retries.unwrap_or_default()
        ));
        print_text(format!("required     {}", requirement(case.property)));

        match verdict {
            Verdict::Right => print_text(format!(
                "right        all {} executions",
                with_commas(stats.count.executions)
            )),
            Verdict::Wrong(found) => print_text(format!(
                "wrong        after {}, in {}; {}\n\n{found}",
                counted(found.operations, "client operation"),
                counted(found.steps, "step"),
                if found.is_shortest {
                    "nothing shorter is wrong"
                } else {
                    "the search for fewer steps ended early"
                }
            )),
            Verdict::GivenUp if interrupt::is_requested() => {
                print_text("unknown      interrupted; no error in the executions searched so far");
            }
            Verdict::GivenUp => {
                print_text("unknown      there are more states than --states allows");
            }
        }

        if stats.count.unanswered > 0 {
            print_text(format!(
                "UNANSWERED   {} executions end with an unanswered request",
                with_commas(stats.count.unanswered)
            ));
        }
        if stats.count.cut > 0 {
            print_text(format!(
                "truncated    {} executions ended at the limit of timers or steps",
                with_commas(stats.count.cut)
            ));
        }
        print_text(format!(
            "searched     {} programs, {} states, {} sums read; {seconds:.1} s\n",
            with_commas(stats.scenarios.into()),
            with_commas(stats.states.into()),
            with_commas(stats.reads.into())
        ));
    }

    /// Prints the outcomes as JSON with `--json`. Does nothing without it.
    fn print_json(&self, outcomes: &[Outcome]) -> Result<(), Exit> {
        if !self.json {
            return Ok(());
        }
        let document = json!({
            "nodes": self.nodes,
            "operations": self.operations,
            "lose": self.lose,
            "timers": outcomes.first().map_or(self.timers, |it| it.case.bounds.timers),
            "attempts": self.attempts,
            "results": outcomes.iter().map(Outcome::to_json).collect::<Vec<_>>(),
        });
        print_line(serde_json::to_string_pretty(&document).map_err(Exit::crash)?);
        Ok(())
    }
}

/// Returns the property that a node must satisfy.
const fn property(kind: BuiltIn) -> Property {
    match kind {
        BuiltIn::Chain | BuiltIn::Versioned => Property::Linearizable,
        _ => Property::CompleteReads,
    }
}

/// Describes the property that a node must satisfy.
const fn requirement(property: Property) -> &'static str {
    match property {
        Property::Linearizable => {
            "every operation takes effect at one moment between its beginning and its end"
        }
        Property::CompleteReads => {
            "a read includes every add acknowledged before it began, and any of the others"
        }
    }
}

const fn describe_rule(rule: Rule) -> &'static str {
    match rule {
        Rule::Definition => "sequentially consistent by definition",
        Rule::Maelstrom => "like Maelstrom's store",
    }
}

impl Outcome {
    const fn status(&self) -> Status {
        match self.verdict {
            Verdict::Right => Status::Passed,
            Verdict::Wrong(_) => Status::Failed,
            Verdict::GivenUp => Status::Unknown,
        }
    }

    fn summary(&self) -> String {
        match &self.verdict {
            Verdict::Right => format!(
                "right: all {} executions",
                with_commas(self.stats.count.executions)
            ),
            Verdict::Wrong(found) => {
                format!(
                    "wrong: {}, {}",
                    counted(found.operations, "operation"),
                    counted(found.steps, "step")
                )
            }
            Verdict::GivenUp if interrupt::is_requested() => "unknown: interrupted".into(),
            Verdict::GivenUp => "unknown: too many states".into(),
        }
    }

    fn to_json(&self) -> Json {
        let Self {
            case,
            verdict,
            stats,
            ..
        } = self;
        let found = match verdict {
            Verdict::Wrong(found) => json!({
                "operations": found.operations,
                "steps": found.steps,
                "story": found.story,
                "order": found.order,
                "complaint": found.violation,
            }),
            Verdict::Right | Verdict::GivenUp => Json::Null,
        };

        json!({
            "node": case.label,
            "store": case.rule.to_string(),
            "from-zero": case.from_zero,
            "demanded": requirement(case.property),
            "verdict": match verdict {
                Verdict::Right => "right",
                Verdict::Wrong(_) => "wrong",
                Verdict::GivenUp => "unknown",
            },
            "programs": stats.scenarios,
            "states": stats.states,
            // These numbers may exceed the exact range of a JSON number.
            "executions": stats.count.executions.to_string(),
            "cut": stats.count.cut.to_string(),
            "unanswered": stats.count.unanswered.to_string(),
            "sums-read": stats.reads,
            "counterexample": found,
        })
    }
}
