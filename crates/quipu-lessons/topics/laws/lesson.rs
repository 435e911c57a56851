//! Commutativity, associativity and idempotence, each broken once.

use quipu_crdt::{GCounter, Lattice, NodeName, ReplicaId};
use quipu_laws::{Failure, Past, Replica, Settings, Subject, check};
use quipu_node::Rng;

use crate::diagram::Diagram;
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Question, Report, Story};
use crate::stats::{Rate, Table};

/// A merge of two numbers.
type Join = fn(f64, f64) -> f64;

/// True if a merge obeys a law on three numbers.
type Holds = fn(Join, [f64; 3]) -> bool;

/// Each of the first three obeys two of the laws; the last one obeys all.
const JOINS: [(&str, Join); 4] = [
    ("own value", |mine, _| mine),
    ("mean", |a, b| f64::midpoint(a, b)),
    ("sum", |a, b| a + b),
    ("maximum", f64::max),
];

const LAWS: [(&str, Holds); 3] = [
    ("commutative", |join, [a, b, _]| {
        same(join(a, b), join(b, a))
    }),
    ("associative", |join, [a, b, c]| {
        same(join(join(a, b), c), join(a, join(b, c)))
    }),
    ("idempotent", |join, [a, ..]| same(join(a, a), a)),
];

/// The drawn numbers are small and whole, so floats are exact here.
fn same(a: f64, b: f64) -> bool {
    a.total_cmp(&b).is_eq()
}

/// A counter that adds every number it receives.
#[derive(Clone)]
struct Adding(u64);

impl Subject for Adding {
    type Operation = ();
    type Delta = u64;
    type View = u64;

    fn new(_: Replica) -> Self {
        Self(0)
    }

    fn alphabet() -> Vec<()> {
        vec![()]
    }

    fn edit(&mut self, (): &()) -> Option<u64> {
        self.0 += 1;
        Some(1)
    }

    fn receive(&mut self, delta: &u64) {
        self.0 = self.0.saturating_add(*delta);
    }

    fn pull(&mut self, other: &Self) {
        self.0 = self.0.saturating_add(other.0);
    }

    fn view(&self) -> u64 {
        self.0
    }

    fn specification(past: Past<'_, ()>) -> u64 {
        past.iter().count() as u64
    }
}

/// A G-Counter, and the replica that increments it here.
#[derive(Clone)]
struct Counting(GCounter, ReplicaId);

impl Subject for Counting {
    type Operation = ();
    type Delta = GCounter;
    type View = u128;

    fn new(replica: Replica) -> Self {
        let name = NodeName::new(&format!("n{}", replica.node));
        Self(
            GCounter::default(),
            ReplicaId::new(name, replica.incarnation.into()),
        )
    }

    fn alphabet() -> Vec<()> {
        vec![()]
    }

    fn edit(&mut self, (): &()) -> Option<GCounter> {
        self.0.increment(self.1, 1).ok()
    }

    fn receive(&mut self, delta: &GCounter) {
        self.0.join(delta);
    }

    fn pull(&mut self, other: &Self) {
        self.0.join(&other.0);
    }

    fn view(&self) -> u128 {
        self.0.value()
    }

    fn specification(past: Past<'_, ()>) -> u128 {
        past.iter().count() as u128
    }

    fn covered_operations(
        history: &quipu_laws::History<()>,
        id: quipu_laws::OperationId,
        _: &GCounter,
    ) -> quipu_laws::Operations {
        history.by_same_replica_up_to(id)
    }
}

#[expect(
    clippy::unnecessary_wraps,
    reason = "all lessons have this signature, and others can fail"
)]
pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let seeds = lab.seeds(300);
    let (table, rates) = violation_rates(lab, seeds);
    let settings = Settings {
        executions: seeds,
        ..Settings::default()
    };
    let found = check::<Adding>(&settings).err();
    let report = check::<Counting>(&settings);

    let mut failure = vec![
        Block::text(format!(
            "Four ways to merge two numbers, each tried on {seeds} random triples. How often is a law \
             broken?"
        )),
        Block::Table(table),
        Block::text(
            "The next test shows the effect of a broken law on replicas. A counter merges by the sum, in \
             random executions of edits, state transfers and deltas that arrive late or twice. The \
             shortest failing execution:",
        ),
    ];
    if let Some(found) = &found {
        failure.push(Block::Story(Story {
            title: format!("Broken law: {}", found.law),
            lines: found
                .story
                .iter()
                .cloned()
                .chain([format!("{}: {}.", Story::CONCLUSION, found.detail)])
                .collect(),
            picture: None,
        }));
    }

    let (adding, is_sum_correct) = send_twice(
        Adding::new(replica(0)),
        Adding::new(replica(1)),
        "Merge by sum, with the \
        state sent twice",
    );
    let (counting, is_g_counter_correct) = send_twice(
        Counting::new(replica(0)),
        Counting::new(replica(1)),
        "The same schedule with a G-Counter",
    );
    failure.push(Block::Story(adding));

    let fix = vec![
        Block::text(match &report {
            Ok(report) => {
                format!("A G-Counter in the same executions: {report}; no law is broken.")
            }
            Err(failure) => format!("A G-Counter in the same executions: {failure}"),
        }),
        Block::Story(counting),
    ];

    Ok(Report {
        setup: None,
        failure,
        fix,
        extension: None,
        questions: questions(&rates, found.as_ref()),
        claims: claims(
            &rates,
            found.is_some(),
            report.is_ok(),
            [is_sum_correct, is_g_counter_correct],
        ),
    })
}

fn questions(rates: &[Vec<Rate>], found: Option<&Failure>) -> Vec<Question> {
    vec![
        Question::new(
            "Which law does `merge(a, b) = a + b` break?",
            format!(
                "Idempotence, in {} of {} triples. It is commutative and associative ({} and {} \
                 violations).",
                rates[2][2].hits, rates[2][2].trials, rates[2][0].hits, rates[2][1].hits
            ),
        ),
        Question::new(
            "Is the mean of two replicas a CRDT?",
            format!(
                "No. It is not associative ({} of the triples), so the value depends on the order of \
                 the merges.",
                rates[1][1].percent()
            ),
        ),
        Question::new(
            "How can the laws be tested?",
            format!(
                "Run random executions and compare every state with a specification. Here, this found the \
                 bug in the sum after {} executions and shrank it to {} steps.",
                found.map_or(0, |found| found.found_after),
                found.map_or(0, |found| found.story.len())
            ),
        ),
    ]
}

fn claims(
    rates: &[Vec<Rate>],
    is_bug_found: bool,
    is_g_counter_lawful: bool,
    correct_after_duplicate: [bool; 2],
) -> Vec<Claim> {
    let breaks_only = |join: usize, law: usize| {
        rates[join]
            .iter()
            .enumerate()
            .all(|(index, rate)| (rate.hits > 0) == (index == law))
    };
    vec![
        Claim::new("own value breaks only commutativity", breaks_only(0, 0)),
        Claim::new("mean breaks only associativity", breaks_only(1, 1)),
        Claim::new("sum breaks only idempotence", breaks_only(2, 2)),
        Claim::new(
            "maximum breaks no law",
            rates[3].iter().all(|rate| rate.hits == 0),
        ),
        Claim::new("the executions find the bug in the sum", is_bug_found),
        Claim::new(
            "the executions find no bug in a G-Counter",
            is_g_counter_lawful,
        ),
        Claim::new(
            "if the state is sent twice, the sum counts twice and the G-Counter does not",
            correct_after_duplicate == [false, true],
        ),
    ]
}

/// The rates at which each merge breaks each law: as a table, and indexed by [`JOINS`] and then by [`LAWS`].
fn violation_rates(lab: &Lab<'_>, seeds: u64) -> (Table, Vec<Vec<Rate>>) {
    let mut table = Table::new([
        "merge",
        "not commutative",
        "not associative",
        "not idempotent",
    ]);
    let mut all = Vec::new();
    for (name, join) in JOINS {
        let rates: Vec<Rate> = LAWS
            .iter()
            .map(|(law, holds)| {
                lab.measure_rate(format!("{name}: not {law}"), seeds, |seed| {
                    let mut rng = Rng::new(seed);
                    let mut number = || (1 + rng.below(9)) as f64;
                    !holds(join, [number(), number(), number()])
                })
            })
            .collect();
        table.row([
            name.into(),
            rates[0].stats(),
            rates[1].stats(),
            rates[2].stats(),
        ]);
        all.push(rates);
    }
    (table, all)
}

const fn replica(node: u8) -> Replica {
    Replica {
        node,
        incarnation: 1,
    }
}

/// One replica adds 1 and sends its state to another twice. Returns the story, and true if the other then shows the
/// correct sum.
fn send_twice<S: Subject<Operation = ()>>(mut one: S, mut other: S, title: &str) -> (Story, bool)
where
    S::View: std::fmt::Debug,
{
    let mut diagram = Diagram::new();
    let _delta = one.edit(&());
    diagram.request(0, "add 1", "ok");
    for _ in 0..2 {
        other.pull(&one);
        diagram.send(
            0,
            1,
            &format!("state {:?}", one.view()),
            &format!("{:?}", other.view()),
        );
    }

    let shown = format!("{:?}", other.view());
    let added = format!("{:?}", one.view());
    if shown == added {
        diagram.request(1, "read", &shown);
        diagram.conclude("a state that was sent twice counts once.");
    } else {
        diagram.wrong_request(
            1,
            "read",
            &shown,
            &format!("it shows {shown}; {added} was added"),
        );
    }
    (diagram.into_story(title), shown == added)
}
