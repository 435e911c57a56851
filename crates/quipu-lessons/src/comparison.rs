//! The structure of most lessons: a failing node, a correct node on the same seeds, and the shortest failing schedule
//! with both.

use quipu_harness::check::Validity;
use quipu_harness::history::{Concurrency, Options, SeqKv};
use quipu_harness::run::explore::Exploration;
use quipu_harness::run::shrink::ScriptedRun;
use quipu_harness::text::counted;

use crate::lab::{Lab, LessonError, replay};
use crate::report::{Block, Claim, Story};
use crate::stats::Rate;
use crate::test_node::TestNode;

/// The test of the Gossip Glomers counter challenge, at half its length: 3 nodes, 100 operations a second for 10 s,
/// then 10 s without requests.
pub(crate) fn challenge_options() -> Options {
    Options {
        node_count: 3,
        concurrency: 3,
        rate: 100.0,
        time_limit: 10,
        ..Options::default()
    }
}

/// Describes a test's load and quiet time, as part of a sentence.
pub(crate) fn describe_test(options: &Options) -> String {
    format!(
        "{}, then {} s without requests",
        describe_load(options),
        options.quiet_time
    )
}

/// Describes a test's load, as part of a sentence.
pub(crate) fn describe_load(options: &Options) -> String {
    let Options {
        node_count,
        rate,
        time_limit,
        ..
    } = options;
    format!("{node_count} nodes, {rate} operations a second for {time_limit} s")
}

/// The results of testing one node on many seeds.
pub(crate) struct Measured {
    pub(crate) rate: Rate,
    pub(crate) exploration: Exploration,
    /// The command line that repeats the measurement. `None` for a node that exists only in a lesson.
    command: Option<String>,
}

impl Measured {
    /// Tests a node on the first `seeds` seeds.
    pub(crate) fn explore(
        lab: &Lab<'_>,
        node: &TestNode,
        options: &Options,
        seeds: u64,
    ) -> Result<Self, LessonError> {
        let exploration = lab.explore(node, options, seeds)?;
        let rate = Rate::new(
            format!("{}: failed tests", node.label),
            exploration.failures,
            exploration.seeds,
        );
        Ok(Self {
            rate,
            exploration,
            command: command(node, options, seeds),
        })
    }

    /// Returns the rate, the kinds of failure, and the command that measures the same.
    pub(crate) fn blocks(&self) -> Vec<Block> {
        let mut blocks = vec![Block::Rate(self.rate.clone())];
        if !self.exploration.kinds.is_empty() {
            let kinds = self
                .exploration
                .kinds
                .iter()
                .map(|(kind, count)| format!("{kind} ({})", counted(count, "test")));
            blocks.push(Block::text(format!(
                "Kinds of failure: {}.",
                kinds.collect::<Vec<_>>().join("; ")
            )));
        }

        blocks.extend(self.command.clone().map(Block::Command));
        blocks
    }

    /// The share of answered final reads that were wrong. For counters only.
    pub(crate) fn wrong_finals(&self) -> Rate {
        let (all, wrong) = self.exploration.final_reads;
        Rate::new("wrong final reads", wrong, all)
    }
}

/// The results of a failing node and a correct one on the same seeds.
pub(crate) struct Comparison {
    pub(crate) failing: Measured,
    pub(crate) correct: Measured,
    /// Both nodes on the shortest failing schedule. `None` if no seed failed.
    pub(crate) shortest: Option<Shortest>,
}

/// The shortest failing schedule, and the runs of both nodes on it.
pub(crate) struct Shortest {
    pub(crate) schedule: ScriptedRun,
    pub(crate) failing: Story,
    pub(crate) correct: Story,
    pub(crate) correct_verdict: Validity,
}

impl Shortest {
    /// The number of operations in the schedule, including final reads.
    pub(crate) fn operations(&self) -> usize {
        self.schedule.script.operations.len() + self.schedule.script.final_reads.len()
    }
}

impl Comparison {
    /// Measures both on the same seeds, and shrinks the first failure.
    pub(crate) fn run(
        lab: &Lab<'_>,
        failing: &TestNode,
        correct: &TestNode,
        options: &Options,
        seeds: u64,
    ) -> Result<Self, LessonError> {
        let measured = Measured::explore(lab, failing, options, seeds)?;
        let measured_correct = Measured::explore(lab, correct, options, seeds)?;

        let schedule = match measured.exploration.first_failure {
            Some(seed) => lab.shortest(failing, options, seed)?,
            None => None,
        };
        let shortest = schedule
            .map(|schedule| run_both(failing, correct, schedule))
            .transpose()?;
        Ok(Self {
            failing: measured,
            correct: measured_correct,
            shortest,
        })
    }

    /// The failure: its rate and the shortest story.
    pub(crate) fn failure_blocks(&self) -> Vec<Block> {
        let mut blocks = self.failing.blocks();
        blocks.extend(
            self.shortest
                .as_ref()
                .map(|shortest| Block::Story(shortest.failing.clone())),
        );
        blocks
    }

    /// The correct node: its rate on the same seeds, and its story on the same schedule.
    pub(crate) fn fix_blocks(&self) -> Vec<Block> {
        let mut blocks = self.correct.blocks();
        blocks.extend(
            self.shortest
                .as_ref()
                .map(|shortest| Block::Story(shortest.correct.clone())),
        );
        blocks
    }

    /// Claims that one node fails, that the other does not, and that the shortest schedule shows the difference.
    pub(crate) fn claims(&self) -> Vec<Claim> {
        let correct_passes = self
            .shortest
            .as_ref()
            .is_some_and(|it| it.correct_verdict != Validity::Invalid);
        vec![
            Claim::happens(&self.failing.rate),
            Claim::never(&self.correct.rate),
            Claim::new(
                "the correct node passes on the shortest failing schedule",
                correct_passes,
            ),
        ]
    }

    /// The number of operations in the shortest failing run, for a sentence; "no" if none was found.
    pub(crate) fn shortest_length(&self) -> String {
        self.shortest
            .as_ref()
            .map_or_else(|| "no".into(), |shortest| shortest.operations().to_string())
    }
}

/// Replays a schedule with both nodes.
fn run_both(
    failing: &TestNode,
    correct: &TestNode,
    schedule: ScriptedRun,
) -> Result<Shortest, LessonError> {
    let title = format!(
        "The shortest failing run found for `{}` ({})",
        failing.label, schedule.kind
    );
    let (failing_story, _) = replay(failing, &schedule, &title)?;

    let title = format!("The same schedule with `{}`", correct.label);
    let (correct_story, checked) = replay(correct, &schedule, &title)?;

    Ok(Shortest {
        schedule,
        failing: failing_story,
        correct: correct_story,
        correct_verdict: checked.verdict,
    })
}

/// The `quipu explore` command that repeats a measurement. `None` if the node is not built in.
fn command(node: &TestNode, options: &Options, seeds: u64) -> Option<String> {
    let mut args = format!(
        "quipu explore -w {} {} --seeds {seeds} --node-count {} --rate {} --time-limit {}",
        options.workload,
        node.args.as_ref()?,
        options.node_count,
        options.rate,
        options.time_limit
    );
    let mut add = |is_needed: bool, flag: String| {
        if is_needed {
            args.push(' ');
            args.push_str(&flag);
        }
    };

    let kinds: Vec<String> = options.nemesis.iter().map(ToString::to_string).collect();
    add(!kinds.is_empty(), format!("--nemesis {}", kinds.join(",")));
    add(
        differ(
            options.nemesis_interval,
            Options::default().nemesis_interval,
        ),
        format!("--nemesis-interval {}", options.nemesis_interval),
    );
    add(
        differ(options.quiet_time, Options::default().quiet_time),
        format!("--quiet-time {}", options.quiet_time),
    );

    let models = &options.consistency_models;
    add(
        *models != Options::default().consistency_models,
        format!("--consistency-models {models}"),
    );
    add(
        options.latency > 0,
        format!("--latency {}", options.latency),
    );
    add(options.loss > 0.0, format!("--loss {}", options.loss));
    add(
        options.duplicate > 0.0,
        format!("--duplicate {}", options.duplicate),
    );
    add(
        options.seq_kv != SeqKv::Maelstrom,
        format!("--seq-kv {}", options.seq_kv),
    );
    add(options.strict, "--strict".into());
    add(
        options.concurrency != Concurrency::by_default(options.strict).workers(options.node_count),
        format!("--concurrency {}", options.concurrency),
    );

    Some(args)
}

fn differ(one: f64, other: f64) -> bool {
    one.total_cmp(&other).is_ne()
}
