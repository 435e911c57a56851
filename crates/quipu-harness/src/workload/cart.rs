//! `cart`: a shopping cart. The quantity of a product is the sum of its additions plus the largest of its settings,
//! without those that a later setting, removal or checkout had seen.
//!
//! A removal covers only what it had seen. So a concurrent addition survives, no addition is lost, and a removed line
//! does not come back.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_maelstrom::{ChangeKind, ReplyShape};
use quipu_node::{Reply, Request};
use serde_json::json;

use super::{Generator, LastRead, Rules};
use crate::check::finals::{self, Problem};
use crate::check::ledger::{Fate, Ledger, Made, Present, View};
use crate::check::names::{Asked, Removes};
use crate::check::{AcceptableSums, Finding, Lives, ReadCheck};
use crate::history::{Action, Operation, Outcome};

const PRODUCTS: [&str; 4] = ["apples", "bread", "cheese", "dates"];

const LOST: &str = "an acknowledged addition is lost";
const BACK: &str = "a removed line came back, or counts twice";
const BETWEEN: &str = "a quantity matches no sum of additions";
const STRANGE: &str = "a read shows a product that was never added";

type Lines = BTreeMap<Arc<str>, u64>;

pub(super) struct Cart;

impl Rules for Cart {
    fn draw(&self, generator: &mut Generator) -> Action {
        let rng = &mut generator.rng;
        let draw = rng.below(40);
        if draw < 18 {
            return Action::Read;
        }
        let product = PRODUCTS[rng.index(PRODUCTS.len())].to_owned();
        match draw {
            18..30 => Action::AddItem {
                product,
                quantity: 1 + rng.below(3),
            },
            30..34 => Action::SetQuantity {
                product,
                quantity: rng.below(5),
            },
            34..39 => Action::RemoveItem(product),
            _ => Action::Checkout,
        }
    }

    fn request(&self, action: &Action, _: &LastRead) -> Option<(Request, ReplyShape)> {
        let (request, kind) = match action {
            Action::AddItem { product, quantity } => (
                Request::AddItem {
                    product: product.as_str().into(),
                    quantity: *quantity,
                },
                ChangeKind::AddItem,
            ),
            Action::SetQuantity { product, quantity } => (
                Request::SetQuantity {
                    product: product.as_str().into(),
                    quantity: *quantity,
                },
                ChangeKind::SetQuantity,
            ),
            Action::RemoveItem(product) => (
                Request::RemoveItem(product.as_str().into()),
                ChangeKind::RemoveItem,
            ),
            Action::Checkout => (Request::Checkout, ChangeKind::Checkout),
            Action::Read => return Some((Request::Read, ReplyShape::ReadLines)),
            _ => return None,
        };
        Some((request, ReplyShape::Changed(kind)))
    }

    fn judge(&self, lives: &Lives, history: &[Operation]) -> Finding {
        let mut ledger = ledger(lives, history);
        let of_all = std::mem::take(&mut ledger.problems);
        let judge = |lines: &Lines| problems(history, &ledger, ledger.keys(), lines, View::End);
        finals::finding(history, shown, |lines| json!(lines), judge, of_all)
            .unless(ledger.doubt(shows))
    }

    /// Checks that every read shows what its node acknowledged, and nothing that had not been added by then.
    fn check_reads(&self, lives: &Lives, history: &[Operation]) -> Vec<ReadCheck> {
        let ledger = ledger(lives, history);
        let mut check = ReadCheck::new("own-changes");
        let mut nodes: BTreeMap<u16, Present<'_, '_, &str>> = BTreeMap::new();
        for (index, read) in history.iter().enumerate() {
            if let Some(lines) = shown(read) {
                let present = nodes
                    .entry(read.node)
                    .or_insert_with(|| Present::new(&ledger));
                let keys = present.advance(read);
                let problem = problems(history, &ledger, keys, &lines, View::At(read))
                    .into_iter()
                    .next();
                check.note(
                    index,
                    problem.map(|problem| format!("n{} {}", read.node, problem.text)),
                );
            }
        }
        vec![check]
    }
}

/// The contributions to each product: additions and settings.
fn ledger<'a>(lives: &Lives, history: &'a [Operation]) -> Ledger<'a, &'a str> {
    let asked = |_, op: &'a Operation| {
        // A change with quantity 0 need not have a name.
        let names = |quantity: u64| usize::from(quantity > 0)..=1;
        Some(match &op.action {
            Action::AddItem { product, quantity } => Asked {
                makes: Some(&**product),
                names: names(*quantity),
                removes: Removes::Merged(&**product),
            },
            Action::SetQuantity { product, quantity } => Asked {
                makes: Some(&**product),
                names: names(*quantity),
                removes: Removes::Under(&**product),
            },
            Action::RemoveItem(product) => Asked {
                makes: None,
                names: 0..=0,
                removes: Removes::Under(&**product),
            },
            // A checkout may name its order, which is not a line of the cart.
            Action::Checkout => Asked {
                makes: None,
                names: 0..=1,
                removes: Removes::Everything,
            },
            _ => return None,
        })
    };
    Ledger::new(lives, history, asked, shows)
}

fn shows(read: &Operation, product: &&str) -> bool {
    let Outcome::Ok(Reply::Lines(lines)) = &read.outcome else {
        return false;
    };
    lines.get(*product).is_some_and(|quantity| *quantity > 0)
}

fn shown(op: &Operation) -> Option<Lines> {
    match &op.outcome {
        // A quantity of 0 is the same as no line.
        Outcome::Ok(Reply::Lines(lines)) => {
            let lines = lines.iter().filter(|(_, quantity)| **quantity > 0);
            Some(
                lines
                    .map(|(product, quantity)| (Arc::clone(product), *quantity))
                    .collect(),
            )
        }
        _ => None,
    }
}

/// The quantities that a product may have: a sum of additions plus one of the settings.
#[derive(Default)]
struct Lawful {
    certain: i128,
    open: Vec<i64>,
    /// The largest setting that must count.
    least_set: i64,
    /// The settings that may count.
    open_set: Vec<i64>,
}

impl Lawful {
    fn of<'l>(
        history: &[Operation],
        ledger: &Ledger<'_, &str>,
        made: impl Iterator<Item = &'l Made>,
        view: View<'_>,
    ) -> Self {
        let mut lawful = Self::default();
        for made in made {
            let (amount, is_setting) = match history[made.op].action {
                Action::AddItem { quantity, .. } => (quantity, false),
                Action::SetQuantity { quantity, .. } => (quantity, true),
                _ => continue,
            };
            let amount = i64::try_from(amount).unwrap_or(i64::MAX);
            match (ledger.fate(made, view), is_setting) {
                (Fate::There, false) => lawful.certain += i128::from(amount),
                (Fate::There, true) => lawful.least_set = lawful.least_set.max(amount),
                (Fate::Open, false) => lawful.open.push(amount),
                (Fate::Open, true) => lawful.open_set.push(amount),
                (Fate::Gone, _) => {}
            }
        }
        lawful
    }

    fn contains(&self, quantity: i128) -> bool {
        let sums = AcceptableSums::new(self.certain, &self.open);
        let larger = self.open_set.iter().filter(|set| **set > self.least_set);
        let mut settings = larger.chain([&self.least_set]);
        settings.any(|set| sums.contains(quantity - i128::from(*set)))
    }

    fn range(&self) -> (i128, i128) {
        let most: i128 = self.open.iter().copied().map(i128::from).sum();
        let most_set = self
            .open_set
            .iter()
            .copied()
            .max()
            .unwrap_or(0)
            .max(self.least_set);
        (
            self.certain + i128::from(self.least_set),
            self.certain + most + i128::from(most_set),
        )
    }
}

/// The problems of a read that shows these lines. `keys` are the products with the contributions that may count.
fn problems<'l, 'k: 'l>(
    history: &[Operation],
    ledger: &Ledger<'_, &str>,
    keys: impl Iterator<Item = (&'l &'k str, impl IntoIterator<Item = &'l Made>)>,
    lines: &Lines,
    view: View<'_>,
) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (product, made) in keys {
        let lawful = Lawful::of(history, ledger, made.into_iter(), view);
        let quantity = i128::from(lines.get(*product).copied().unwrap_or(0));
        if lawful.contains(quantity) {
            continue;
        }
        let (least, most) = lawful.range();
        let kind = match quantity {
            _ if quantity < least => LOST,
            _ if quantity > most => BACK,
            _ => BETWEEN,
        };
        let range = if least == most {
            least.to_string()
        } else {
            format!("{least} to {most}")
        };
        let text = format!("shows {quantity} {product}; expected {range}");
        problems.push(Problem { kind, text });
    }
    if let Some(stranger) = lines.keys().find(|product| !ledger.knows(&&***product)) {
        problems.push(Problem {
            kind: STRANGE,
            text: format!("shows {stranger}, which was never added"),
        });
    }
    problems
}
