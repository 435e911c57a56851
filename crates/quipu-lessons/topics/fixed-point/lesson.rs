//! Sums of floats and of whole cents, in different orders.

use quipu_crdt::{Amount, AmountCounter, Lattice, NodeName, Overflow, ReplicaId, Unit};
use quipu_node::Rng;

use crate::lab::{Lab, LessonError};
use crate::report::Report;

/// Euros and cents.
enum Eur {}

impl Unit for Eur {
    const CODE: &'static str = "EUR";
    const SCALE: u8 = 2;
}

const REPLICAS: usize = 3;
const PAYMENTS: u16 = 20;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let lab = lab.by_default(1000);
    let inexact = lab.count("floats, compared with the exact sum", |seed| {
        let orders = orders(seed);
        let exact = exact_sum(&orders[0]) as f64 / 100.0;
        Ok(orders
            .iter()
            .any(|order| float_sum(order).to_bits() != exact.to_bits()))
    })?;
    let diverged = lab.count("floats, compared with the other replicas", |seed| {
        let sums = orders(seed).map(|order| float_sum(&order).to_bits());
        Ok(sums.iter().any(|sum| *sum != sums[0]))
    })?;
    let cents = lab.count("whole cents, compared with the exact sum", |seed| {
        for order in orders(seed) {
            if fixed_point_sum(&order)?.minor() != i128::from(exact_sum(&order)) {
                return Ok(true);
            }
        }
        Ok(false)
    })?;

    let setup = format!(
        "In each test, {PAYMENTS} payments of up to 100 euros reach {REPLICAS} replicas, each in another order. The \
         test fails if a replica's sum differs."
    );
    Ok(Report::new(setup)
        .fails(&inexact)
        .fails(&diverged)
        .passes(&cents)
        .conclude("The errors are far below a cent. But checksums, tests and auditors compare replicas exactly."))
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
