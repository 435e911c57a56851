//! Three ways to count the views of the last minute.

use std::collections::BTreeSet;

use quipu_crdt::{Added, Lattice, NodeName, ReplicaId, WindowedCounter};
use quipu_node::Rng;

use crate::lab::{Lab, LessonError};
use crate::report::Report;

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
    /// The late views that happened in this window.
    late_in_window: u128,
}

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let miscounts = |label, count: fn(&Outcome) -> u128| {
        lab.count(label, |seed| {
            let outcome = count_views(seed)?;
            Ok(count(&outcome) != outcome.actual)
        })
    };
    let arrival = miscounts("by the time of arrival", |it| it.by_arrival)?;
    let retried = miscounts("by event time, without IDs", |it| it.retried)?;
    let windowed = miscounts("by event time, each ID once", |it| {
        it.windowed + it.late_in_window
    })?;

    let setup = format!(
        "In each test, {NODES} nodes count {EVENTS} views over {SPAN} seconds. Phones report a view up to half a \
         minute late, and repeat 5 % of the reports. The test fails if the count of the last minute is wrong, \
         including the stragglers that are counted separately."
    );
    Ok(Report::new(setup)
        .fails(&arrival)
        .fails(&retried)
        .passes(&windowed))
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
    Ok(outcome)
}
