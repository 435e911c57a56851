//! The shopping cart: quantities and notes by product, and the open orders.
//!
//! A command is *in force* until a later command undoes it. A *past* is the set of commands that a replica knows.

use std::collections::BTreeMap;

use quipu_crdt::{Cart, Causal, ReplicaId};
use quipu_laws::{OperationId, Past, Record};

use crate::kind::{Args, Command, Kind, number, unknown};
use crate::store::check_dots_agree;

/// The quantity and the notes of each product.
type Lines = BTreeMap<String, (u128, Vec<String>)>;

/// True if the later command undoes the earlier one.
fn undoes(later: Args, earlier: Args) -> bool {
    let is_same_product = later[1] == earlier[1];
    let is_checkout = later[0] == "checkout";
    match earlier[0] {
        "add" | "set" => is_checkout || is_same_product && matches!(later[0], "set" | "remove"),
        "note" => {
            is_checkout
                || is_same_product && matches!(later, ["note" | "remove", ..] | ["set", _, "0", _])
        }
        _ => false,
    }
}

/// The content that the cart should have after this past.
fn lines(past: Past<'_, Command>) -> Lines {
    let mut added: BTreeMap<String, u128> = BTreeMap::new();
    let mut set: BTreeMap<String, u128> = BTreeMap::new();
    let mut notes: BTreeMap<String, Vec<String>> = BTreeMap::new();

    // A command that was not refused undoes those that were in force where it was made.
    let standing = past
        .filter(Record::has_delta)
        .standing(|later, earlier| undoes(later.0, earlier.0));
    for id in standing.iter() {
        let [verb, product, argument, _] = past.record(id).operation.0;
        let product = product.to_owned();
        match verb {
            "add" => *added.entry(product).or_default() += number::<u128>(argument),
            "set" => {
                let largest = set.entry(product).or_default();
                *largest = number::<u128>(argument).max(*largest);
            }
            "note" => notes.entry(product).or_default().push(argument.into()),
            _ => {}
        }
    }

    for (product, quantity) in set {
        *added.entry(product).or_default() += quantity;
    }

    let mut lines = Lines::new();
    for (product, quantity) in added.into_iter().filter(|(_, quantity)| *quantity > 0) {
        let mut notes = notes.remove(&product).unwrap_or_default();
        notes.sort();
        notes.dedup();
        lines.insert(product, (quantity, notes));
    }
    lines
}

/// The checkouts whose orders are open, in the order of their replicas.
fn open_orders(past: Past<'_, Command>) -> Vec<OperationId> {
    let effective = past.filter(Record::has_delta);
    let closed: Vec<OperationId> = effective
        .iter()
        .filter_map(|(id, record)| closed_order(past, id, record.operation.0))
        .collect();
    let checkouts = effective
        .iter()
        .filter(|(id, record)| record.operation.0[0] == "checkout" && !closed.contains(id));
    let mut open: Vec<OperationId> = checkouts.map(|(id, _)| id).collect();
    open.sort_by_key(|id| (past.record(*id).replica, *id));
    open
}

/// The checkout whose order is closed by the command `id`. `None` if that is no `close`, or if no order was open.
fn closed_order(past: Past<'_, Command>, id: OperationId, args: Args) -> Option<OperationId> {
    let ["close", index, ..] = args else {
        return None;
    };
    let open = open_orders(past.before(id));
    open.get(number::<usize>(index).checked_rem(open.len())?)
        .copied()
}

fn should_be_refused(past: Past<'_, Command>, id: OperationId) -> bool {
    let before = past.before(id);
    match past.record(id).operation.0 {
        ["note", product, ..] => !lines(before).contains_key(product),
        ["checkout", ..] => lines(before).is_empty(),
        ["close", ..] => open_orders(before).is_empty(),
        _ => false,
    }
}

impl Kind for Causal<Cart<String>> {
    /// The content of the cart, and the open orders.
    type View = (Lines, Vec<Lines>);

    const ALWAYS_JOINS: bool = false;

    fn commands() -> Vec<Command> {
        Command::all(
            "add 1 1, checkout, set 1 3, note 1 ada, note 1 bob, note 2 blue, add 1 2, add 2 1, set 1 2, set 1 0, \
             set 2 5, remove 1, remove 2, close 0, close 1",
        )
    }

    /// `close N` closes the open order with this number, modulo the number of open orders.
    fn perform(&mut self, replica: ReplicaId, args: Args) -> Option<Self> {
        let [_, product, argument, _] = args;
        let own = product.to_owned();
        match args[0] {
            "add" => self.add(replica, own, number(argument)).ok(),
            "set" => self.set_quantity(replica, own, number(argument)).ok(),
            "remove" => Some(self.remove(replica, product)),
            "note" => self.set_note(replica, own, argument.into()).ok(),
            "checkout" => self.checkout(replica).ok(),
            "close" => {
                let orders: Vec<_> = self.orders().map(|(dot, _)| dot).collect();
                self.close(
                    replica,
                    *orders.get(number::<usize>(product).checked_rem(orders.len())?)?,
                )
                .ok()
            }
            _ => unknown(args),
        }
    }

    fn view(&self) -> Self::View {
        let noted = |product: &String| self.notes(product).into_iter().map(String::from).collect();
        let lines = self.lines().map(|(product, quantity)| {
            assert_eq!(self.quantity(product), quantity);
            (product.clone(), (quantity, noted(product)))
        });
        let ordered = self.orders().map(|(_, order)| {
            let lines = order.lines().iter();
            lines
                .map(|line| (line.product.clone(), (line.quantity, line.notes.clone())))
                .collect()
        });
        (lines.collect(), ordered.collect())
    }

    /// A quantity is the sum of the `add` commands in force, plus the largest `set` in force. An order holds the
    /// content of the cart at the checkout, until it is closed.
    fn specification(past: Past<'_, Command>) -> Self::View {
        for (id, record) in past.iter() {
            assert_eq!(
                record.has_delta(),
                !should_be_refused(past, id),
                "{record:?}"
            );
        }
        (
            lines(past),
            open_orders(past)
                .into_iter()
                .map(|id| lines(past.before(id)))
                .collect(),
        )
    }

    fn own_laws(&self, other: &Self) -> Result<(), String> {
        check_dots_agree(self, other)
    }
}

tests!(cart: Causal<Cart<String>>, script "cart");
