//! Stale reads between two rounds of gossip, and changes that are sent at once.

use std::time::Duration;

use quipu_harness::history::{Action, Options, Plan, Script, ScriptedOperation};
use quipu_harness::run::shrink::Failing;
use quipu_harness::run::{simulate, world_seed};

use crate::lab::{Lab, LessonError, replay};
use crate::report::{Block, Claim, Question, Report, Story};
use crate::stats::{Rate, Table};
use crate::test_node::TestNode;
use crate::toys::{Gossiping, PerNode};

const TICK: Duration = Duration::from_millis(500);
/// The time of the add, in milliseconds.
const BEGIN: u64 = 600;
/// The delays after which another node is read, in milliseconds.
const AFTER: [u64; 5] = [10, 50, 125, 250, 490];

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
    let mut at: Vec<[Rate; 3]> = Vec::new();
    for after in AFTER {
        let row = [
            stale(lab, &rounds, 0.0, after, seeds)?,
            stale(lab, &pushed, 0.0, after, seeds)?,
            stale(lab, &pushed, 0.3, after, seeds)?,
        ];
        table.row([
            format!("{after} ms"),
            row[0].stats(),
            row[1].stats(),
            row[2].stats(),
        ]);
        at.push(row);
    }

    let schedule = shortest(&rounds, seeds)?;
    let story_for = |node: &TestNode, title: &str| -> Result<Option<Story>, LessonError> {
        let story_for = schedule
            .as_ref()
            .map(|schedule| replay(node, schedule, title))
            .transpose()?;
        Ok(story_for.map(|(story, _)| story))
    };
    let mut wrong = story_for(&rounds, "An add that another node does not show yet")?;
    if let Some(story) = &mut wrong {
        story.lines.pop();
        story.lines.push(format!(
            "{}: the read lacks an add that was acknowledged before, and no check forbids that.",
            Story::CONCLUSION
        ));
    }
    let right = story_for(&pushed, "The same schedule, sent at once")?;

    let first = &at[1];
    let last = &at[4];
    let failure = vec![
        Block::text(format!(
            "Two nodes send each other their whole state every {} ms. One receives an add, and some time \
             later a client reads the other. How often does the read miss the add?",
            TICK.as_millis()
        )),
        Block::Rate(first[0].clone()),
        Block::text(
            "This is not an error, because the value converges. But a reader waits half a round on \
            average.",
        ),
    ];
    let fix = vec![
        Block::Rate(first[1].clone()),
        Block::Table(table),
        Block::text(
            "If a message is lost, the next round delivers the change. Sending at once gives speed, and \
             the rounds give reliability.",
        ),
    ];

    Ok(Report {
        problem: problem(),
        failure: failure.into_iter().chain(wrong.map(Block::Story)).collect(),
        idea: idea(),
        fix: right.map(Block::Story).into_iter().chain(fix).collect(),
        extension: None,
        questions: questions(&at),
        claims: vec![
            Claim::happens(&first[0]),
            Claim::never(&first[1]),
            Claim::new("one schedule shows a stale read", schedule.is_some()),
            Claim::new(
                "fewer reads are stale as time passes",
                at[0][0].share() > last[0].share(),
            ),
            Claim::new(
                "if messages are lost, changes wait for the next round",
                first[2].hits > 0,
            ),
        ],
    })
}

fn questions(at: &[[Rate; 3]]) -> Vec<Question> {
    vec![
        Question::new(
            "Nodes gossip every half second. How stale is a read?",
            format!(
                "It depends on the time since the add: {} of the reads missed it after {} ms, {} after {} \
                 ms and {} after {} ms.",
                at[1][0].percent(),
                AFTER[1],
                at[3][0].percent(),
                AFTER[3],
                at[4][0].percent(),
                AFTER[4]
            ),
        ),
        Question::new(
            "If every change is sent at once, why are the rounds needed?",
            format!(
                "They repeat lost messages. At 30 % loss, {} of the reads missed the add after {} ms, and \
                 {} after {} ms.",
                at[1][2].percent(),
                AFTER[1],
                at[4][2].percent(),
                AFTER[4]
            ),
        ),
    ]
}

fn problem() -> Vec<String> {
    vec![
        "Nodes that gossip in rounds eventually show the same value. How long does this take?"
            .into(),
    ]
}

fn idea() -> Vec<String> {
    vec![
        "A change waits for the next round, which takes up to one interval, and then for one message delay. \
         If a node also sends each change at once, the others see it after one message, and the rounds \
         repeat whatever was lost. Shorter intervals would help too, but they cost messages even when \
         nothing changes."
            .into(),
    ]
}

/// An add on n0, and a read on n1 after a delay.
fn schedule(seed: u64, loss: f64, after: u64) -> Failing {
    let at = |worker, millis, action| ScriptedOperation {
        at: Duration::from_millis(millis),
        worker,
        action,
    };
    let operations = vec![
        at(0, BEGIN, Action::Add(1)),
        at(1, BEGIN + after, Action::Read),
    ];
    Failing {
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

fn misses(node: &TestNode, schedule: &Failing) -> Result<bool, LessonError> {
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

fn stale(
    lab: &Lab<'_>,
    node: &TestNode,
    loss: f64,
    after: u64,
    seeds: u64,
) -> Result<Rate, LessonError> {
    let mut failure = None;
    let what = format!("{}: reads that miss the add after {after} ms", node.label);
    let rate = lab.count(what, seeds, |seed| {
        match misses(node, &schedule(seed, loss, after)) {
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
fn shortest(node: &TestNode, seeds: u64) -> Result<Option<Failing>, LessonError> {
    for seed in 0..seeds {
        let schedule = schedule(seed, 0.0, AFTER[1]);
        if misses(node, &schedule)? {
            return Ok(Some(schedule));
        }
    }
    Ok(None)
}
