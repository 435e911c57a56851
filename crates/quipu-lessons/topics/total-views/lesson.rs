//! Sliding windows of event time, late events, and retries.

use std::collections::BTreeSet;

use quipu_crdt::{Added, Lattice, NodeName, ReplicaId, WindowedCounter};
use quipu_node::Rng;

use crate::diagram::Diagram;
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Question, Report, Story};
use crate::stats::{Rate, Table, percent};

/// The width of a bucket in seconds.
const WIDTH: u64 = 10;
/// The number of buckets in a window.
const WINDOW: u64 = 6;
/// The number of buckets by which an event may be late.
const LATENESS: u64 = 1;
type Windowed = WindowedCounter<WIDTH, WINDOW, LATENESS>;

const NODES: u16 = 3;
const EVENTS: u64 = 600;
/// The seconds over which the events happen.
const SPAN: u64 = 120;

/// The report of a view: the node that receives it, the view's unique number, and the seconds of event and arrival.
struct View {
    node: u16,
    number: u64,
    happened: u64,
    arrives: u64,
}

/// The number of views in the last window, by each method of counting.
struct Outcome {
    /// The correct number.
    actual: u128,
    /// The reports that arrived during the window.
    by_arrival: u128,
    /// The reports of views in the window, including repeated ones.
    retried: u128,
    /// The value of the windowed counter, which leaves out late views.
    windowed: u128,
    /// The views that the windowed counter counted as late, in all windows.
    late: u128,
    /// The late views that happened in this window.
    late_in_window: u128,
}

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let seeds = lab.seeds(300);
    let mut failure = None;

    let mut rate = |what: &str, wrong: fn(&Outcome) -> bool| -> Rate {
        lab.measure_rate(what, seeds, |seed| match count_views(seed) {
            Ok(outcome) => wrong(&outcome),
            Err(error) => {
                failure = Some(error);
                true
            }
        })
    };
    let arrival = rate("counted on arrival: wrong windows", |it| {
        it.by_arrival != it.actual
    });
    let retried = rate(
        "counted by event time, repeated reports too: wrong windows",
        |it| it.retried != it.actual,
    );
    let windowed = rate(
        "counted once by event time, late views separately: wrong windows",
        |it| it.windowed + it.late_in_window != it.actual,
    );
    if let Some(error) = failure {
        return Err(error);
    }

    let mut arrival_error = 0.0;
    let mut retried_error = 0.0;
    let mut late_share = 0.0;
    let mut windowed_error = 0.0;
    for seed in 0..seeds {
        let outcome = count_views(seed)?;
        arrival_error += relative_error(outcome.by_arrival, outcome.actual);
        retried_error += relative_error(outcome.retried, outcome.actual);
        late_share += outcome.late as f64 / EVENTS as f64;
        windowed_error += relative_error(outcome.windowed + outcome.late_in_window, outcome.actual);
    }
    let means =
        [arrival_error, retried_error, late_share].map(|sum| percent(sum / seeds.max(1) as f64));

    let mut table = Table::new(["method", "wrong windows", "average error"]);
    table.row(["on arrival".into(), arrival.stats(), means[0].clone()]);
    table.row([
        "by event time, repeated reports too".into(),
        retried.stats(),
        means[1].clone(),
    ]);
    table.row([
        "by event time, each view once".into(),
        windowed.stats(),
        percent(windowed_error),
    ]);

    let (wrong_story, right_story) = stories()?;
    Ok(Report {
        setup: Some(setup()),
        failure: vec![
            Block::text(
                "There are two obvious methods: count a view when its report arrives, or count each report \
                 by the time of the view.",
            ),
            Block::Rate(arrival.clone()),
            Block::Rate(retried.clone()),
            Block::Story(wrong_story),
        ],
        fix: vec![
            Block::text(
                "The same reports, counted once each by the time of the view, and merged over all nodes:",
            ),
            Block::Rate(windowed.clone()),
            Block::Table(table),
            Block::Story(right_story),
        ],
        extension: None,
        questions: questions(&arrival, &windowed, &means),
        claims: vec![
            Claim::happens(&arrival),
            Claim::happens(&retried),
            Claim::never(&windowed),
        ],
    })
}

fn questions(
    arrival: &Rate,
    windowed: &Rate,
    [by_arrival, retried, late]: &[String; 3],
) -> Vec<Question> {
    vec![
        Question::new(
            "Event time or processing time?",
            format!(
                "Use event time to count the views of a period. With processing time, {} of the windows \
                 were wrong, by {} on average.",
                arrival.percent(),
                by_arrival
            ),
        ),
        Question::new(
            "Reports are delivered at least once, and the dashboard shows too many views. Why?",
            format!(
                "Repeated reports are counted again: the average error was {}. With a number in each \
                 report, {} of {} windows were wrong. {} of the events arrived too late for any window and \
                 were counted separately.",
                retried, windowed.hits, windowed.trials, late
            ),
        ),
        Question::new(
            "The program that counts the views crashes. Are views lost, or counted twice?",
            "Neither, if it saves its position in the log together with the counts, in one transaction. \
             Quipu's example `examples/views` counts a million views this way, while its consumers are \
             killed 300 times.",
        ),
    ]
}

fn setup() -> String {
    format!(
        "{NODES} nodes count {EVENTS} views over {SPAN} s. Phones report a view up to half a minute \
         later. A window is {WINDOW} buckets of {WIDTH} s. An event that is more than {LATENESS} bucket \
         late is counted separately."
    )
}

/// Random reports in the order of arrival. Each is up to 30 s late, and 5 % are repeated up to 5 s after that.
fn views(seed: u64) -> Vec<View> {
    let mut rng = Rng::new(seed);
    let mut views = Vec::new();
    for number in 0..EVENTS {
        let node = u16::try_from(rng.below(NODES.into())).unwrap_or(0);
        let happened = rng.below(SPAN);
        let arrives = happened + rng.below(30);
        views.push(View {
            node,
            number,
            happened,
            arrives,
        });
        if rng.chance(0.05) {
            views.push(View {
                node,
                number,
                happened,
                arrives: arrives + 1 + rng.below(5),
            });
        }
    }
    views.sort_by_key(|view| (view.arrives, view.number));
    views
}

/// Each node counts the views reported to it. At the end all nodes are joined, and the window that ends with the last
/// bucket is read.
fn count_views(seed: u64) -> Result<Outcome, LessonError> {
    let end = SPAN - 1;
    let from = SPAN - WINDOW * WIDTH;
    let mut nodes: Vec<Windowed> = vec![Windowed::default(); NODES.into()];
    let mut seen_numbers: BTreeSet<u64> = BTreeSet::new();
    let mut outcome = Outcome {
        actual: 0,
        by_arrival: 0,
        retried: 0,
        windowed: 0,
        late: 0,
        late_in_window: 0,
    };

    for view in views(seed) {
        let in_window = u128::from(view.happened >= from);
        outcome.by_arrival += u128::from((from..SPAN).contains(&view.arrives));
        outcome.retried += in_window;
        if seen_numbers.insert(view.number) {
            outcome.actual += in_window;
            let id = ReplicaId::new(NodeName::new(&format!("n{}", view.node)), 1);
            let added = nodes[usize::from(view.node)].add(id, view.happened, 1, view.arrives);
            if let Added::Late(_) = added? {
                outcome.late_in_window += in_window;
            }
        }
    }

    let all = nodes.iter().fold(Windowed::default(), Lattice::joined);
    outcome.windowed = all.value(end)?;
    outcome.late = all.late();
    Ok(outcome)
}

/// The relative error of a count.
fn relative_error(shown: u128, actual: u128) -> f64 {
    shown.abs_diff(actual) as f64 / actual.max(1) as f64
}

/// One view that is reported late and twice.
fn stories() -> Result<(Story, Story), LessonError> {
    let id = ReplicaId::new(NodeName::new("n0"), 1);
    let mut counter = Windowed::default();
    let mut wrong = Diagram::new();
    let mut right = Diagram::new();

    let mut shown = 0;
    for (index, happened) in [5, 5].into_iter().enumerate() {
        shown += 1;
        wrong.request(0, &format!("view at {happened} s"), &format!("ok: {shown}"));
        if index == 0 {
            let added = counter.add(id, happened, 1, 60)?;
            drop(added);
        }
        let value = counter.value(happened)?;
        right.request(
            0,
            &format!("view #1 at {happened} s"),
            &format!("ok: {value}"),
        );
    }

    let value = counter.value(5)?;
    let copy = Windowed::default().joined(&counter).joined(&counter);
    let joined = copy.value(5)?;
    wrong.wrong_request(
        0,
        "read",
        &shown.to_string(),
        &format!(
            "{value} view happened, but {shown} are \
        shown"
        ),
    );

    right.send(0, 1, "buckets", &joined.to_string());
    right.request(1, "read", &joined.to_string());
    right.conclude("a repeated report and a repeated join count once.");
    Ok((
        wrong.into_story("A report that is sent twice"),
        right.into_story("The same reports with numbers"),
    ))
}
