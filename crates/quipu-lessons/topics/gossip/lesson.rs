//! Stale reads between two rounds of gossip, and changes that are sent at once.

use std::time::Duration;

use quipu_harness::history::{Action, Options, Plan, Script, ScriptedOperation};
use quipu_harness::run::shrink::ScriptedRun;
use quipu_harness::run::{simulate, world_seed};

use crate::lab::{Lab, LessonError, replay};
use crate::report::{Block, Claim, Question, Report, Story};
use crate::stats::{Rate, Table};
use crate::test_node::TestNode;
use crate::toys::{Gossiping, PerNode};

/// The time between two rounds of gossip.
const TICK: Duration = Duration::from_millis(500);
/// The time of the add, in milliseconds.
const ADD_AT_MS: u64 = 600;
/// The time from the add to the read in the story, in milliseconds.
const STORY_DELAY_MS: u64 = 50;

/// The rates of stale reads at one delay after the add.
struct Row {
    delay_ms: u64,
    /// Changes are sent only in rounds.
    in_rounds: Rate,
    /// Changes are also sent at once.
    at_once: Rate,
    /// Changes are also sent at once, but 30 % of messages are lost.
    lossy: Rate,
}

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let seeds = lab.seeds(200);
    let rounds = TestNode::gossiping("sent each round", || {
        Gossiping::in_rounds(PerNode::default(), TICK)
    });
    let pushed = TestNode::gossiping("sent at once and each round", || {
        Gossiping::at_once(PerNode::default(), TICK)
    });

    let mut table = Table::new([
        "time from add to read",
        "sent each round",
        "sent at once",
        "sent at once, 30 % of messages lost",
    ]);
    let measure = |delay_ms| -> Result<Row, LessonError> {
        Ok(Row {
            delay_ms,
            in_rounds: stale_rate(lab, &rounds, 0.0, delay_ms, seeds)?,
            at_once: stale_rate(lab, &pushed, 0.0, delay_ms, seeds)?,
            lossy: stale_rate(lab, &pushed, 0.3, delay_ms, seeds)?,
        })
    };
    let earliest = measure(10)?;
    let early = measure(STORY_DELAY_MS)?;
    let quarter_round = measure(125)?;
    let half_round = measure(250)?;
    let latest = measure(490)?;
    for row in [&earliest, &early, &quarter_round, &half_round, &latest] {
        table.row([
            format!("{} ms", row.delay_ms),
            row.in_rounds.stats(),
            row.at_once.stats(),
            row.lossy.stats(),
        ]);
    }

    let schedule = first_stale_schedule(&rounds, seeds)?;
    let story_for = |node: &TestNode, title: &str| -> Result<Option<Story>, LessonError> {
        let replayed = schedule
            .as_ref()
            .map(|schedule| replay(node, schedule, title))
            .transpose()?;
        Ok(replayed.map(|(story, _)| story))
    };
    let mut wrong = story_for(&rounds, "An add that another node does not show yet")?;
    if let Some(story) = &mut wrong {
        // Replace the checker's verdict.
        story.lines.pop();
        story.lines.push(format!(
            "{}: the read lacks an add that was acknowledged before, and no check forbids that.",
            Story::CONCLUSION
        ));
    }
    let right = story_for(&pushed, "The same schedule, sent at once")?;

    let failure = vec![
        Block::text(format!(
            "Two nodes send each other their whole state every {} ms. One receives an add, and some time \
             later a client reads the other. How often does the read miss the add?",
            TICK.as_millis()
        )),
        Block::Rate(early.in_rounds.clone()),
        Block::text(
            "This is not an error, because the value converges. But a reader waits half a round on \
            average.",
        ),
    ];
    let fix = vec![
        Block::Rate(early.at_once.clone()),
        Block::Table(table),
        Block::text(
            "If a message is lost, the next round delivers the change. Sending at once gives speed, and \
             the rounds give reliability.",
        ),
    ];

    Ok(Report {
        setup: None,
        failure: failure.into_iter().chain(wrong.map(Block::Story)).collect(),
        fix: right.map(Block::Story).into_iter().chain(fix).collect(),
        extension: None,
        questions: questions(&early, &half_round, &latest),
        claims: vec![
            Claim::happens(&early.in_rounds),
            Claim::never(&early.at_once),
            Claim::new("one schedule shows a stale read", schedule.is_some()),
            Claim::new(
                "fewer reads are stale as time passes",
                earliest.in_rounds.share() > latest.in_rounds.share(),
            ),
            Claim::new(
                "if messages are lost, changes wait for the next round",
                early.lossy.hits > 0,
            ),
        ],
    })
}

fn questions(early: &Row, half_round: &Row, latest: &Row) -> Vec<Question> {
    vec![
        Question::new(
            "Nodes gossip every half second. How stale is a read?",
            format!(
                "It depends on the time since the add: {} of the reads missed it after {} ms, {} after {} \
                 ms and {} after {} ms.",
                early.in_rounds.percent(),
                early.delay_ms,
                half_round.in_rounds.percent(),
                half_round.delay_ms,
                latest.in_rounds.percent(),
                latest.delay_ms
            ),
        ),
        Question::new(
            "If every change is sent at once, why are the rounds needed?",
            format!(
                "They repeat lost messages. At 30 % loss, {} of the reads missed the add after {} ms, and \
                 {} after {} ms.",
                early.lossy.percent(),
                early.delay_ms,
                latest.lossy.percent(),
                latest.delay_ms
            ),
        ),
    ]
}

/// An add on n0, and a read on n1 after a delay.
fn schedule(seed: u64, loss: f64, delay_ms: u64) -> ScriptedRun {
    let at = |worker, millis, action| ScriptedOperation {
        at: Duration::from_millis(millis),
        worker,
        action,
    };
    let operations = vec![
        at(0, ADD_AT_MS, Action::Add(1)),
        at(1, ADD_AT_MS + delay_ms, Action::Read),
    ];
    ScriptedRun {
        options: Options {
            node_count: 2,
            concurrency: 2,
            time_limit: 1,
            quiet_time: 0.0,
            loss,
            seed,
            ..Options::default()
        },
        script: Script {
            operations,
            faults: Vec::new(),
            final_reads: Vec::new(),
        },
        world_seed: world_seed(seed),
        kind: "stale",
    }
}

/// Runs a [`schedule`], and returns true if its read does not include its add.
fn read_misses_add(node: &TestNode, schedule: &ScriptedRun) -> Result<bool, LessonError> {
    let plan = Plan::Script(schedule.script.clone());
    let (run, _) = simulate(
        &schedule.options,
        &plan,
        schedule.world_seed,
        &node.make,
        false,
    )?;
    Ok(run
        .history
        .iter()
        .any(|op| op.action == Action::Read && op.counter() == Some(0)))
}

/// The rate of reads that miss an add made `delay_ms` milliseconds earlier.
fn stale_rate(
    lab: &Lab<'_>,
    node: &TestNode,
    loss: f64,
    delay_ms: u64,
    seeds: u64,
) -> Result<Rate, LessonError> {
    let mut failure = None;
    let what = format!(
        "{}: reads that miss the add after {delay_ms} ms",
        node.label
    );
    let rate = lab.measure_rate(what, seeds, |seed| {
        match read_misses_add(node, &schedule(seed, loss, delay_ms)) {
            Ok(missed) => missed,
            Err(error) => {
                failure = Some(error);
                false
            }
        }
    });
    failure.map_or(Ok(rate), Err)
}

/// The first schedule on which a read misses the add.
fn first_stale_schedule(node: &TestNode, seeds: u64) -> Result<Option<ScriptedRun>, LessonError> {
    for seed in 0..seeds {
        let schedule = schedule(seed, 0.0, STORY_DELAY_MS);
        if read_misses_add(node, &schedule)? {
            return Ok(Some(schedule));
        }
    }
    Ok(None)
}
