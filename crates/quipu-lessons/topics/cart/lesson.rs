//! Three carts on one schedule: the newer cart wins, a union, and an OR-Set.

use std::time::Duration;

use quipu_harness::check::Validity;
use quipu_harness::history::{
    Action, NemesisKind, Options, Plan, Script, ScriptedOperation, TimedFault, Workload,
};
use quipu_harness::run::shrink::ScriptedRun;
use quipu_harness::run::{simulate, world_seed};
use quipu_harness::workload::{CART_ADDITION_LOST, CART_LINE_RESURRECTED};
use quipu_node::nodes::NodeKind;
use quipu_sim::{Fault, Partition};

use crate::comparison::{Measured, challenge_options, describe_test};
use crate::lab::{Lab, LessonError, replay};
use crate::report::{Block, Claim, Question, Report};
use crate::stats::Table;
use crate::test_node::TestNode;
use crate::toys::{CartMerge, Gossiping, ROUND, ToyCart};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let seeds = lab.seeds(50);
    let options = Options {
        workload: Workload::Cart,
        nemesis: vec![NemesisKind::Partition],
        nemesis_interval: 2.0,
        ..challenge_options()
    };
    let toy = |label: &str, merge_rule| {
        TestNode::gossiping(label, move || {
            Gossiping::at_once(ToyCart::new(merge_rule), ROUND)
        })
    };
    let carts = [
        toy("newer cart wins", CartMerge::NewerWins),
        toy("union of both carts", CartMerge::Union),
        TestNode::plain(NodeKind::Cart),
    ];

    let schedule = two_phones();
    let mut table = Table::new(["cart", "both phones show in the end", "verdict"]);
    let mut stories = Vec::new();
    let mut measured = Vec::new();
    let mut verdicts = Vec::new();
    for cart in &carts {
        measured.push(Measured::explore(lab, cart, &options, seeds)?);
        let (story, checked) = replay(
            cart,
            &schedule,
            &format!("Two phones, one cart: {}", cart.label),
        )?;
        let verdict = match checked.kinds.first() {
            Some(kind) => format!("wrong: {kind}"),
            None => "right".into(),
        };
        table.row([
            cart.label.clone(),
            final_reads_text(cart, &schedule)?,
            verdict,
        ]);
        stories.push(story);
        verdicts.push(checked);
    }

    let [replaced, united, correct] = &measured[..] else {
        unreachable!("three carts are measured");
    };
    let fails_as = |index: usize, kind| verdicts[index].kinds.contains(&kind);
    let claims = vec![
        Claim::happens(&replaced.rate),
        Claim::happens(&united.rate),
        Claim::never(&correct.rate),
        Claim::new(
            "on this schedule, `newer cart wins` loses an addition",
            fails_as(0, CART_ADDITION_LOST),
        ),
        Claim::new(
            "on this schedule, the union restores a removed item",
            fails_as(1, CART_LINE_RESURRECTED),
        ),
        Claim::new(
            "on this schedule, the library's cart is correct",
            verdicts[2].verdict == Validity::Valid,
        ),
    ];

    let mut failure = vec![Block::text(format!(
        "There are two naive ways to merge carts: the cart that was saved later replaces the other, or the \
         result is the union of both. Test: {}, with partitions.",
        describe_test(&options)
    ))];
    let last = stories.pop();
    for (cart, story) in [replaced, united].into_iter().zip(stories) {
        failure.extend(cart.blocks());
        failure.push(Block::Story(story));
    }

    let mut fix = correct.blocks();
    fix.extend(last.map(Block::Story));
    fix.push(Block::text("All three carts on the same schedule:"));
    fix.push(Block::Table(table));

    Ok(Report {
        setup: Some(setup()),
        failure,
        fix,
        extension: None,
        questions: questions([replaced, united, correct]),
        claims,
    })
}

fn questions([replaced, united, correct]: [&Measured; 3]) -> Vec<Question> {
    vec![Question::new(
        "Deleted items reappear in the cart. Which merge causes this?",
        format!(
            "A union: {} of its tests failed. If the newer cart replaces the older one, additions are lost: \
             {} of the tests failed. With unique tags and a causal context, {} of {} failed.",
            united.rate.percent(),
            replaced.rate.percent(),
            correct.rate.hits,
            correct.rate.trials
        ),
    )]
}

fn setup() -> String {
    String::from(
        "One phone is offline. On it, the customer removes the milk and adds tea and eggs. On the other \
         phone, the customer adds one more milk and a loaf of bread.",
    )
}

/// Both phones have two milk and then lose contact. One removes the milk and adds tea and eggs. The other adds one
/// more milk and a bread.
fn two_phones() -> ScriptedRun {
    let at = |worker, millis, action| ScriptedOperation {
        at: Duration::from_millis(millis),
        worker,
        action,
    };
    let add = |product: &str, quantity| Action::AddItem {
        product: product.into(),
        quantity,
    };
    let operations = vec![
        at(0, 50, add("milk", 2)),
        at(0, 500, Action::RemoveItem("milk".into())),
        at(1, 520, add("milk", 1)),
        at(0, 540, add("tea", 1)),
        at(1, 560, add("bread", 1)),
        at(0, 580, add("eggs", 6)),
    ];

    let cut = Fault::Partition(Partition::isolating(&[0], 2));
    let faults = vec![TimedFault {
        at: Duration::from_millis(450),
        fault: cut,
    }];

    let options = Options {
        workload: Workload::Cart,
        node_count: 2,
        concurrency: 2,
        time_limit: 1,
        quiet_time: 5.0,
        ..Options::default()
    };
    ScriptedRun {
        options,
        script: Script {
            operations,
            faults,
            final_reads: vec![0, 1],
        },
        world_seed: world_seed(0),
        kind: "two phones",
    }
}

/// Runs the schedule, and returns the results of the final reads as text. Equal results appear once.
fn final_reads_text(node: &TestNode, schedule: &ScriptedRun) -> Result<String, LessonError> {
    let plan = Plan::Script(schedule.script.clone());
    let (run, _) = simulate(
        &schedule.options,
        &plan,
        schedule.world_seed,
        &node.make,
        false,
    )?;
    let final_reads = run.history.iter().filter(|op| op.is_final);
    let mut shown: Vec<String> = final_reads.map(|op| op.outcome.to_string()).collect();
    shown.dedup();
    Ok(shown.join(" / "))
}
