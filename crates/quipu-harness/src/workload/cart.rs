//! `cart`: a shopping cart. The quantity of a product is the sum of its additions plus the largest of its settings,
//! without those that a later setting, removal or checkout had seen.
//!
//! A removal covers only what it had seen. So a concurrent addition survives, no addition is lost, and a removed line
//! does not come back.
//!
//! The check builds on `check::ledger`. Each addition and each *setting* (a `SetQuantity`) is a *contribution* to its
//! product. A reply can give its change a unique *name*, like the tag in an observed-remove set; see `check::names`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quipu_maelstrom::{ChangeKind, ReplyShape};
use quipu_node::{Reply, Request};
use serde_json::json;

use super::{ClientView, Generator, Rules};
use crate::check::finals::{self, Anomaly};
use crate::check::ledger::{Contribution, Ledger, Presence, View, VisibilityCursor};
use crate::check::names::{Intent, Removes};
use crate::check::{AcceptableSums, Finding, Incarnations, ReadCheck, ReadCheckName};
use crate::history::{Action, Operation, Outcome};

const PRODUCTS: [&str; 4] = ["apples", "bread", "cheese", "dates"];

/// The kind of failure of a cart that lacks an acknowledged addition.
pub const LOST: &str = "an acknowledged addition is lost";
/// The kind of failure of a cart that shows a removed line.
pub const RESURRECTED: &str = "a removed line came back, or counts twice";
const BETWEEN: &str = "a quantity matches no sum of additions";
const NEVER_ADDED: &str = "a read shows a product that was never added";

type Lines = BTreeMap<Arc<str>, u64>;

/// For each product, the contributions that all further reads of a node may count or not.
type Settled<'a> = BTreeMap<&'a str, AcceptableQuantities>;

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
        let check_read = |lines: &Lines| {
            anomalies(
                history,
                &ledger,
                ledger.keys(),
                &Settled::new(),
                lines,
                View::End,
            )
        };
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
        let mut check = ReadCheck::new(ReadCheckName::OwnChanges);
        let mut nodes: BTreeMap<u16, (VisibilityCursor<'_, '_, &str>, Settled<'_>)> =
            BTreeMap::new();
        for (index, read) in history.iter().enumerate() {
            if let Some(lines) = read_lines(read) {
                let (cursor, settled) = nodes
                    .entry(read.node)
                    .or_insert_with(|| (VisibilityCursor::new(&ledger), Settled::new()));
                cursor.advance(read, |product, made| {
                    settled
                        .entry(*product)
                        .or_default()
                        .include(&history[made.op].action, Presence::Optional);
                });

                let anomaly = anomalies(
                    history,
                    &ledger,
                    cursor.keys(),
                    settled,
                    &lines,
                    View::At(read),
                )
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
#[derive(Clone, Default)]
struct AcceptableQuantities {
    /// The sum of the additions that must count.
    required_sum: i128,
    /// The number of additions that may count, by amount.
    optional_adds: BTreeMap<i64, i128>,
    /// The largest setting that must count.
    required_setting: i64,
    /// The settings that may count.
    optional_settings: BTreeSet<i64>,
}

impl AcceptableQuantities {
    /// Takes a contribution into account.
    fn include(&mut self, action: &Action, presence: Presence) {
        let (amount, is_setting) = match *action {
            Action::AddItem { quantity, .. } => (quantity, false),
            Action::SetQuantity { quantity, .. } => (quantity, true),
            _ => return,
        };
        let amount = i64::try_from(amount).unwrap_or(i64::MAX);
        match (presence, is_setting) {
            (Presence::Required, false) => self.required_sum += i128::from(amount),
            (Presence::Required, true) => self.required_setting = self.required_setting.max(amount),
            (Presence::Optional, false) => *self.optional_adds.entry(amount).or_default() += 1,
            (Presence::Optional, true) => _ = self.optional_settings.insert(amount),
            (Presence::Forbidden, _) => {}
        }
    }

    fn contains(&self, quantity: i128) -> bool {
        let larger = self
            .optional_settings
            .iter()
            .filter(|set| **set > self.required_setting);
        let mut settings = larger.chain([&self.required_setting]);
        settings.any(|set| self.is_optional_sum(quantity - self.required_sum - i128::from(*set)))
    }

    /// True if some of the optional additions add up to `sum`.
    fn is_optional_sum(&self, sum: i128) -> bool {
        if !(0..=self.optional_total()).contains(&sum) {
            return false;
        }
        let adds = || {
            self.optional_adds
                .range(1..)
                .map(|(amount, count)| (*amount, *count))
        };

        // Among many small additions, taking the largest first nearly always succeeds.
        let mut rest = sum;
        for (amount, count) in adds().rev() {
            let amount = i128::from(amount);
            rest -= amount * count.min(rest / amount);
        }
        if rest == 0 {
            return true;
        }

        let fitting = adds().flat_map(|(amount, count)| {
            (0..count.min(sum / i128::from(amount))).map(move |_| amount)
        });
        AcceptableSums::new(0, &fitting.collect::<Vec<_>>()).contains(sum)
    }

    fn optional_total(&self) -> i128 {
        self.optional_adds
            .iter()
            .map(|(amount, count)| i128::from(*amount) * count)
            .sum()
    }

    /// The smallest and the largest acceptable quantity.
    fn range(&self) -> (i128, i128) {
        let max = self.optional_total();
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

/// The anomalies of a read that shows these lines. `keys` are the products with the contributions that may count,
/// besides the `settled` ones.
fn anomalies<'l, 'k: 'l>(
    history: &[Operation],
    ledger: &Ledger<'_, &str>,
    keys: impl Iterator<Item = (&'l &'k str, impl IntoIterator<Item = &'l Contribution>)>,
    settled: &Settled<'_>,
    lines: &Lines,
    view: View<'_>,
) -> Vec<Anomaly> {
    let mut anomalies = Vec::new();
    for (product, made) in keys {
        let mut acceptable = settled.get(*product).cloned().unwrap_or_default();
        for made in made {
            acceptable.include(&history[made.op].action, ledger.presence(made, view));
        }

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

#[cfg(test)]
mod tests {
    use quipu_node::Time;

    use super::*;
    use crate::history::{Answer, Options};

    fn add(quantity: u64) -> Action {
        Action::AddItem {
            product: "bread".into(),
            quantity,
        }
    }

    #[test]
    fn optional_additions_give_exactly_their_subset_sums() {
        let mut acceptable = AcceptableQuantities::default();
        for quantity in [0, 2, 2, 3] {
            acceptable.include(&add(quantity), Presence::Optional);
        }
        assert!(
            (0..10)
                .filter(|sum| acceptable.contains(*sum))
                .eq([0, 2, 3, 4, 5, 7])
        );
    }

    #[test]
    fn a_read_does_not_revisit_what_another_node_may_have_removed() {
        let round = [(0, add(1)), (1, Action::Checkout), (0, Action::Read)];
        let operation = |(step, (node, action)): (u64, _)| Operation {
            worker: 0,
            process: 0,
            node,
            action,
            is_final: false,
            invoked: Time::from_millis(2 * step),
            completed: Time::from_millis(2 * step + 1),
            answer: Answer::Missing,
            outcome: Outcome::Info("timeout".into()),
        };
        let history: Vec<_> = (0..300)
            .zip(round.into_iter().cycle())
            .map(operation)
            .collect();
        let ledger = ledger(&Incarnations::new(&Options::default(), &[]), &history);

        let mut cursor = VisibilityCursor::new(&ledger);
        let mut settled = 0;
        for read in history.iter().filter(|op| op.action == Action::Read) {
            cursor.advance(read, |_, _| settled += 1);
            assert_eq!(cursor.keys().flat_map(|(_, made)| made).count(), 0);
        }
        assert_eq!(settled, 100);
    }
}
