//! Three ways to merge a cart.

use quipu_harness::history::{NemesisKind, Options, Workload};
use quipu_node::nodes::BuiltIn;

use crate::lab::{Lab, LessonError, built_in, describe, short_test, toy};
use crate::report::Report;
use crate::toys::{CartMerge, Gossiping, ROUND, ToyCart};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        workload: Workload::Cart,
        nemesis: vec![NemesisKind::Partition],
        nemesis_interval: 1.0,
        quiet_time: 3.0,
        ..short_test()
    };
    let cart = |rule| toy(move || Gossiping::in_rounds(ToyCart::new(rule), ROUND));

    let newer = lab.test("keep the newer cart", &cart(CartMerge::NewerWins), &options)?;
    let union = lab.test("union of the carts", &cart(CartMerge::Union), &options)?;
    let lines = lab.test("OR-Set of line items", &built_in(BuiltIn::Cart), &options)?;

    let setup = format!(
        "{}, and cuts links between them. It fails if an added item is lost, or a removed one comes back.",
        describe(&options)
    );
    Ok(Report::new(setup)
        .fails(&newer.rate)
        .fails(&union.rate)
        .passes(&lines.rate))
}
