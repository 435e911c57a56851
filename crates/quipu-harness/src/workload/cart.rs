//! `cart`: a shopping cart. The quantity of a product is the sum of its additions plus the largest of its settings,
//! without those that a later setting, removal or checkout had seen.
//!
//! A removal covers only what it had seen. So a concurrent addition survives, no addition is lost, and a removed line
//! does not come back.
//!
//! The check builds on `check::ledger`. Each addition and each *setting* (a `SetQuantity`) is a *contribution* to its
//! product. A reply can give its change a unique *name*, like the tag in an observed-remove set; see `check::names`.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_maelstrom::{ChangeKind, ReplyShape};
use quipu_node::{Reply, Request};
use serde_json::json;

use super::{ClientView, Generator, Rules};
use crate::check::finals::{self, Anomaly};
use crate::check::ledger::{Contribution, Ledger, Presence, View, VisibilityCursor};
use crate::check::names::{Intent, Removes};
use crate::check::{AcceptableSums, Finding, Incarnations, ReadCheck};
use crate::history::{Action, Operation, Outcome};

const PRODUCTS: [&str; 4] = ["apples", "bread", "cheese", "dates"];

/// The kind of failure of a cart that lacks an acknowledged addition.
pub const LOST: &str = "an acknowledged addition is lost";
/// The kind of failure of a cart that shows a removed line.
pub const RESURRECTED: &str = "a removed line came back, or counts twice";
const BETWEEN: &str = "a quantity matches no sum of additions";
const NEVER_ADDED: &str = "a read shows a product that was never added";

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

    fn request(&self, action: &Action, _: &ClientView) -> Option<(Request, ReplyShape)> {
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

    fn check_history(&self, incarnations: &Incarnations, history: &[Operation]) -> Finding {
        let mut ledger = ledger(incarnations, history);
        let history_anomalies = std::mem::take(&mut ledger.anomalies);
        let check_read =
            |lines: &Lines| anomalies(history, &ledger, ledger.keys(), lines, View::End);
        finals::finding(
            history,
            read_lines,
            |lines| json!(lines),
            check_read,
            history_anomalies,
        )
        .unknown_if(ledger.inconclusive_reason(shows))
    }

    /// Checks that every read shows what its node acknowledged, and nothing that had not been added by then.
    fn check_reads(&self, incarnations: &Incarnations, history: &[Operation]) -> Vec<ReadCheck> {
        let ledger = ledger(incarnations, history);
        let mut check = ReadCheck::new("own-changes");
        let mut nodes: BTreeMap<u16, VisibilityCursor<'_, '_, &str>> = BTreeMap::new();
        for (index, read) in history.iter().enumerate() {
            if let Some(lines) = read_lines(read) {
                let present = nodes
                    .entry(read.node)
                    .or_insert_with(|| VisibilityCursor::new(&ledger));
                let keys = present.advance(read);
                let anomaly = anomalies(history, &ledger, keys, &lines, View::At(read))
                    .into_iter()
                    .next();
                check.record(
                    index,
                    anomaly.map(|anomaly| format!("n{} {}", read.node, anomaly.text)),
                );
            }
        }
        vec![check]
    }
}

/// The contributions to each product: additions and settings.
fn ledger<'a>(incarnations: &Incarnations, history: &'a [Operation]) -> Ledger<'a, &'a str> {
    let intent = |_, op: &'a Operation| {
        // A change with quantity 0 need not have a name.
        let names = |quantity: u64| usize::from(quantity > 0)..=1;
        Some(match &op.action {
            Action::AddItem { product, quantity } => Intent {
                makes: Some(&**product),
                names: names(*quantity),
                removes: Removes::Merged(&**product),
            },
            Action::SetQuantity { product, quantity } => Intent {
                makes: Some(&**product),
                names: names(*quantity),
                removes: Removes::Under(&**product),
            },
            Action::RemoveItem(product) => Intent {
                makes: None,
                names: 0..=0,
                removes: Removes::Under(&**product),
            },
            // A checkout may name its order, which is not a line of the cart.
            Action::Checkout => Intent {
                makes: None,
                names: 0..=1,
                removes: Removes::Everything,
            },
            _ => return None,
        })
    };
    Ledger::new(incarnations, history, intent, shows)
}

/// True if a read has a line for the product.
fn shows(read: &Operation, product: &&str) -> bool {
    let Outcome::Ok(Reply::Lines(lines)) = &read.outcome else {
        return false;
    };
    lines.get(*product).is_some_and(|quantity| *quantity > 0)
}

/// The lines that a successful read returned.
fn read_lines(op: &Operation) -> Option<Lines> {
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

/// The acceptable quantities of a product: a sum of additions plus one of the settings.
#[derive(Default)]
struct AcceptableQuantities {
    /// The sum of the additions that must count.
    required_sum: i128,
    /// The additions that may count.
    optional_adds: Vec<i64>,
    /// The largest setting that must count.
    required_setting: i64,
    /// The settings that may count.
    optional_settings: Vec<i64>,
}

impl AcceptableQuantities {
    fn of<'l>(
        history: &[Operation],
        ledger: &Ledger<'_, &str>,
        made: impl Iterator<Item = &'l Contribution>,
        view: View<'_>,
    ) -> Self {
        let mut acceptable = Self::default();
        for made in made {
            let (amount, is_setting) = match history[made.op].action {
                Action::AddItem { quantity, .. } => (quantity, false),
                Action::SetQuantity { quantity, .. } => (quantity, true),
                _ => continue,
            };
            let amount = i64::try_from(amount).unwrap_or(i64::MAX);
            match (ledger.presence(made, view), is_setting) {
                (Presence::Required, false) => acceptable.required_sum += i128::from(amount),
                (Presence::Required, true) => {
                    acceptable.required_setting = acceptable.required_setting.max(amount);
                }
                (Presence::Optional, false) => acceptable.optional_adds.push(amount),
                (Presence::Optional, true) => acceptable.optional_settings.push(amount),
                (Presence::Forbidden, _) => {}
            }
        }
        acceptable
    }

    fn contains(&self, quantity: i128) -> bool {
        let sums = AcceptableSums::new(self.required_sum, &self.optional_adds);
        let larger = self
            .optional_settings
            .iter()
            .filter(|set| **set > self.required_setting);
        let mut settings = larger.chain([&self.required_setting]);
        settings.any(|set| sums.contains(quantity - i128::from(*set)))
    }

    /// The smallest and the largest acceptable quantity.
    fn range(&self) -> (i128, i128) {
        let max: i128 = self.optional_adds.iter().copied().map(i128::from).sum();
        let max_setting = self
            .optional_settings
            .iter()
            .copied()
            .max()
            .unwrap_or(0)
            .max(self.required_setting);
        (
            self.required_sum + i128::from(self.required_setting),
            self.required_sum + max + i128::from(max_setting),
        )
    }
}

/// The anomalies of a read that shows these lines. `keys` are the products with the contributions that may count.
fn anomalies<'l, 'k: 'l>(
    history: &[Operation],
    ledger: &Ledger<'_, &str>,
    keys: impl Iterator<Item = (&'l &'k str, impl IntoIterator<Item = &'l Contribution>)>,
    lines: &Lines,
    view: View<'_>,
) -> Vec<Anomaly> {
    let mut anomalies = Vec::new();
    for (product, made) in keys {
        let acceptable = AcceptableQuantities::of(history, ledger, made.into_iter(), view);
        let quantity = i128::from(lines.get(*product).copied().unwrap_or(0));
        if acceptable.contains(quantity) {
            continue;
        }

        let (min, max) = acceptable.range();
        let kind = match quantity {
            _ if quantity < min => LOST,
            _ if quantity > max => RESURRECTED,
            _ => BETWEEN,
        };
        let range = if min == max {
            min.to_string()
        } else {
            format!("{min} to {max}")
        };
        let text = format!("shows {quantity} {product}; expected {range}");
        anomalies.push(Anomaly { kind, text });
    }

    if let Some(unknown) = lines
        .keys()
        .find(|product| !ledger.contains_key(&&***product))
    {
        anomalies.push(Anomaly {
            kind: NEVER_ADDED,
            text: format!("shows {unknown}, which was never added"),
        });
    }
    anomalies
}
