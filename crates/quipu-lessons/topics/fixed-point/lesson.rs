//! A float sum depends on the order of arrival; a fixed-point sum does not.

use quipu_crdt::{Amount, AmountCounter, Lattice, NodeName, Overflow, ReplicaId, Unit};
use quipu_node::Rng;

use crate::diagram::Diagram;
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Question, Report, Story};

/// Euros and cents.
enum Eur {}

impl Unit for Eur {
    const CODE: &'static str = "EUR";
    const SCALE: u8 = 2;
}

const REPLICAS: usize = 3;
const PAYMENTS: u16 = 20;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let seeds = lab.seeds(1000);
    let differ = lab.measure_rate(
        "float sums: runs with replicas that differ",
        seeds,
        |seed| {
            let orders = orders(seed);
            let sums = orders.each_ref().map(|order| float_sum(order));
            sums.iter().any(|sum| sum.to_bits() != sums[0].to_bits())
        },
    );
    let wrong = lab.measure_rate(
        "float sums: runs with a replica that differs from the exact sum",
        seeds,
        |seed| {
            let orders = orders(seed);
            let exact = exact_sum(&orders[0]);
            orders
                .iter()
                .any(|order| float_sum(order).to_bits() != (exact as f64 / 100.0).to_bits())
        },
    );

    let mut overflow = None;
    let fixed = lab.measure_rate(
        "fixed point: runs with a replica that differs from the exact sum",
        seeds,
        |seed| {
            let orders = orders(seed);
            let exact = exact_sum(&orders[0]);
            orders.iter().any(|order| match fixed_point_sum(order) {
                Ok(sum) => sum.minor() != i128::from(exact),
                Err(error) => {
                    overflow = Some(LessonError::from(error));
                    true
                }
            })
        },
    );
    if let Some(error) = overflow {
        return Err(error);
    }

    let smallest_example = smallest_example();
    let (float_story, fixed_story) = stories(smallest_example)?;
    Ok(Report {
        setup: Some(setup()),
        failure: vec![
            Block::text("The payments added as 64-bit floats:"),
            Block::Rate(differ.clone()),
            Block::Rate(wrong.clone()),
            Block::text(
                "The smallest example, found by trying all triples of multiples of 0.1 below 1:",
            ),
            Block::Story(float_story),
        ],
        fix: vec![
            Block::text("The same payments in the same orders, as an `AmountCounter` in cents:"),
            Block::Rate(fixed.clone()),
            Block::Story(fixed_story),
        ],
        extension: None,
        questions: vec![
            Question::new(
                "Two replicas of a float sum have received the same updates. Are they equal?",
                format!(
                    "Not always. With {PAYMENTS} payments in different orders, {} of the runs ended with \
                     replicas that differ; with cents, {} of {} did.",
                    differ.percent(),
                    fixed.hits,
                    fixed.trials
                ),
            ),
            Question::new(
                "The error is tiny. Why does it matter?",
                format!(
                    "Because replicas are compared exactly, for example by checksums, tests and auditors. \
                     In {} of the float runs, a replica did not show the exact sum.",
                    wrong.percent()
                ),
            ),
        ],
        claims: vec![
            Claim::happens(&differ),
            Claim::happens(&wrong),
            Claim::never(&fixed),
        ],
    })
}

fn setup() -> String {
    format!(
        "{PAYMENTS} payments of up to 100 euros reach {REPLICAS} replicas, each in a different order. \
         Every replica adds them up."
    )
}

/// A payment: the payer, and the amount in cents.
type Payment = (u16, i64);

/// The payments in the order in which each replica receives them.
fn orders(seed: u64) -> [Vec<Payment>; REPLICAS] {
    let mut rng = Rng::new(seed);
    let mut payments: Vec<Payment> = (0..PAYMENTS)
        .map(|payer| (payer, cents(1 + rng.below(10_000))))
        .collect();
    std::array::from_fn(|_| {
        rng.shuffle(&mut payments);
        payments.clone()
    })
}

fn cents(amount: u64) -> i64 {
    i64::try_from(amount).unwrap_or(i64::MAX)
}

fn exact_sum(payments: &[Payment]) -> i64 {
    payments.iter().map(|(_, cents)| cents).sum()
}

fn float_sum(payments: &[Payment]) -> f64 {
    payments
        .iter()
        .fold(0.0, |sum, (_, cents)| sum + *cents as f64 / 100.0)
}

/// The sum of a replica that receives the payments in this order, each as the delta of its payer.
fn fixed_point_sum(payments: &[Payment]) -> Result<Amount<Eur>, Overflow> {
    let mut sum = AmountCounter::<Eur>::default();
    for (payer, cents) in payments {
        let payer = ReplicaId::new(NodeName::new(&format!("payer{payer}")), 1);
        let delta = AmountCounter::default().add(payer, Amount::from_minor(i128::from(*cents)))?;
        sum.join(&delta);
    }
    Ok(sum.value())
}

/// The first triple of multiples of 0.1, in lexicographic order, whose float sum depends on the order of addition.
fn smallest_example() -> [Payment; 3] {
    let tenths = || (1..10).map(|tenth| 10 * tenth);
    let triples = tenths()
        .flat_map(|a| tenths().flat_map(move |b| tenths().map(move |c| [(0, a), (1, b), (2, c)])));
    let depends_on_order = |[a, b, c]: &[Payment; 3]| {
        float_sum(&[*a, *b, *c]).to_bits() != float_sum(&[*c, *b, *a]).to_bits()
    };
    triples
        .into_iter()
        .find(depends_on_order)
        .unwrap_or([(0, 10), (1, 20), (2, 30)])
}

/// The story of three payments in two opposite orders: first with floats, then in cents.
fn stories([a, b, c]: [Payment; 3]) -> Result<(Story, Story), LessonError> {
    let orders = [[a, b, c], [c, b, a]];
    let mut diagram = Diagram::new();
    for (node, order) in (0_u16..).zip(orders) {
        for (_, cents) in order {
            diagram.request(node, &format!("add {}", cents as f64 / 100.0), "ok");
        }
    }

    let sums = orders.map(|order| float_sum(&order));
    diagram.request(0, "read", &sums[0].to_string());
    let why = format!(
        "n0 shows {} and n1 shows {} after the same payments",
        sums[0], sums[1]
    );
    diagram.wrong_request(1, "read", &sums[1].to_string(), &why);
    let wrong = diagram.into_story("The same payments in two orders, as floats");

    let mut diagram = Diagram::new();
    for (node, order) in (0_u16..).zip(orders) {
        for (_, cents) in order {
            diagram.request(
                node,
                &format!("add {}", Amount::<Eur>::from_minor(cents.into())),
                "ok",
            );
        }
        let sum = fixed_point_sum(&order)?;
        diagram.request(node, "read", &sum.to_string());
    }
    diagram.conclude("the sum of integers does not depend on their order.");
    Ok((
        wrong,
        diagram.into_story("The same payments in the same orders, in cents"),
    ))
}
