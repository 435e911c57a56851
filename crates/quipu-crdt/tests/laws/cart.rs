//! The shopping cart: quantities and notes by product, and the open orders.
//!
//! A command is *in force* until a later command undoes it. A *past* is the set of commands that a replica knows.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::{Cart, Causal, ReplicaId};
use quipu_laws::{OperationId, Operations, Past, Record};

use crate::kind::{Args, Command, Kind, number, unknown};
use crate::store::check_dots_agree;

/// The quantity and the notes of each product.
type Lines = BTreeMap<String, (u128, Vec<String>)>;

/// True if the later command undoes the earlier one.
fn undoes(later: Args, earlier: Args) -> bool {
    let is_same_product = later[1] == earlier[1];
    let takes_all = matches!(later[0], "checkout" | "clear");
    match earlier[0] {
        "add" | "set" | "decrement" => {
            takes_all || is_same_product && matches!(later[0], "set" | "remove")
        }
        "note" => {
            takes_all
                || is_same_product && matches!(later, ["note" | "remove", ..] | ["set", _, "0", _])
        }
        _ => false,
    }
}

/// The effect of one command at the replica that made it.
struct Effect {
    /// The command. A decrement that leaves nothing is a removal.
    args: Args,
    /// The commands that were in force there.
    seen: Operations,
    undone: Operations,
}

/// The effects of all commands that were not refused.
struct Effects<'a> {
    past: Past<'a, Command>,
    all: BTreeMap<OperationId, Effect>,
}

impl<'a> Effects<'a> {
    fn of(past: Past<'a, Command>) -> Self {
        let mut effects = Self {
            past,
            all: BTreeMap::new(),
        };
        for (id, record) in past.whole().filter(Record::has_delta).iter() {
            let seen = effects.in_force(record.seen);
            let args = match record.operation.0 {
                ["decrement", product, by, _] if effects.quantity(seen, product) <= number(by) => {
                    ["remove", product, "", ""]
                }
                args => args,
            };
            let undone = seen
                .iter()
                .filter(|earlier| undoes(args, effects.all[earlier].args))
                .collect();
            effects.all.insert(id, Effect { args, seen, undone });
        }
        effects
    }

    /// The content that the cart should have after this past.
    fn lines(&self, past: Past<'_, Command>) -> Lines {
        let in_force = self.in_force(past.operations());
        let mut lines = Lines::new();
        for product in ["1", "2"] {
            let notes = self.select(in_force, "note", product);
            let notes: BTreeSet<String> =
                notes.iter().map(|id| self.all[id].args[2].into()).collect();
            let quantity = self.quantity(in_force, product);
            if quantity > 0 {
                lines.insert(product.into(), (quantity, Vec::from_iter(notes)));
            }
        }
        lines
    }

    /// The largest quantity that any of the concurrent settings gives.
    fn quantity(&self, in_force: Operations, product: &str) -> u128 {
        let settings = self.select(in_force, "set", product).into_iter();
        let quantity = |setting| self.quantity_with(setting, in_force, product);
        settings
            .filter(|id| self.all[id].args[2] != "0")
            .map(Some)
            .map(quantity)
            .max()
            .unwrap_or_else(|| quantity(None))
    }

    /// Lists the units of a product one by one, and lets each decrement strike out some that it covers.
    fn quantity_with(
        &self,
        setting: Option<OperationId>,
        in_force: Operations,
        product: &str,
    ) -> u128 {
        let count = |id: &OperationId| number::<usize>(self.all[id].args[2]);
        let dot = |id: &OperationId| (self.past.record(*id).replica, *id);
        let covers = |decrement: &OperationId, unit: &OperationId| {
            let seen =
                ["add", "set"].map(|verb| self.select(self.all[decrement].seen, verb, product));
            seen.iter()
                .flatten()
                .any(|id| count(id) > 0 && dot(id).0 == dot(unit).0 && id >= unit)
        };

        let mut sources = self.select(in_force, "add", product);
        sources.extend(setting);
        sources.sort_by_key(dot);
        let mut units: Vec<OperationId> =
            sources.iter().flat_map(|id| vec![*id; count(id)]).collect();

        let mut decrements = self.select(in_force, "decrement", product);
        decrements.sort_by_key(|id| {
            (
                units.iter().filter(|unit| covers(id, unit)).count(),
                dot(id),
            )
        });
        for id in &decrements {
            units
                .extract_if(.., |unit| covers(id, unit))
                .take(count(id))
                .for_each(drop);
        }
        units.len() as u128
    }

    fn in_force(&self, known: Operations) -> Operations {
        let known: Operations = known
            .iter()
            .filter(|id| self.all.contains_key(id))
            .collect();
        known
            .iter()
            .fold(known, |rest, id| rest.without(self.all[&id].undone))
    }

    fn select(&self, commands: Operations, verb: &str, product: &str) -> Vec<OperationId> {
        commands
            .iter()
            .filter(|id| self.all[id].args[..2] == [verb, product])
            .collect()
    }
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

/// The checkout whose order is closed by the command `id`. `None` if that closes none, or if no order was open.
fn closed_order(past: Past<'_, Command>, id: OperationId, args: Args) -> Option<OperationId> {
    let ["cancel" | "fulfil", index, ..] = args else {
        return None;
    };
    let open = open_orders(past.before(id));
    open.get(number::<usize>(index).checked_rem(open.len())?)
        .copied()
}

fn should_be_refused(effects: &Effects<'_>, id: OperationId) -> bool {
    let past = effects.past;
    let before = past.before(id);
    match past.record(id).operation.0 {
        ["note", product, ..] => !effects.lines(before).contains_key(product),
        ["checkout", ..] => effects.lines(before).is_empty(),
        ["cancel" | "fulfil", ..] => open_orders(before).is_empty(),
        _ => false,
    }
}

impl Kind for Causal<Cart<String>> {
    /// The content of the cart, and the open orders.
    type View = (Lines, Vec<Lines>);

    const ALWAYS_JOINS: bool = false;

    fn commands() -> Vec<Command> {
        Command::all(
            "add 1 2, decrement 1 1, checkout, set 1 3, note 1 ada, note 1 bob, note 2 blue, add 1 1, add 2 1, \
             set 1 2, set 1 0, add 1 4, decrement 1 1, decrement 1 2, decrement 2 3, \
             set 2 5, remove 1, remove 2, fulfil 0, fulfil 1, cancel 0, clear",
        )
    }

    /// `fulfil N` and `cancel N` close the open order with this number, modulo the number of open orders.
    fn perform(&mut self, replica: ReplicaId, args: Args) -> Option<Self> {
        let [_, product, argument, _] = args;
        let own = product.to_owned();
        match args[0] {
            "add" => self.add(replica, own, number(argument)).ok(),
            "set" => self.set_quantity(replica, own, number(argument)).ok(),
            "decrement" => self.decrement(replica, own, number(argument)).ok(),
            "remove" => Some(self.remove(replica, product)),
            "note" => self.set_note(replica, own, argument.into()).ok(),
            "checkout" => self.checkout(replica).ok(),
            "clear" => Some(self.clear(replica)),
            verb @ ("cancel" | "fulfil") => {
                let shipments = self.shipments();
                let shipment = &shipments[number::<usize>(product).checked_rem(shipments.len())?];
                match verb {
                    "cancel" => self.cancel(replica, shipment.order).ok(),
                    _ => self.fulfil(replica, shipment).ok(),
                }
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

    /// A quantity is the sum of the `add` commands in force, plus the largest `set` in force, minus the decrements.
    /// An order holds the content of the cart at the checkout, until it is closed.
    fn specification(past: Past<'_, Command>) -> Self::View {
        let effects = Effects::of(past);
        for (id, record) in past.iter() {
            assert_eq!(
                record.has_delta(),
                !should_be_refused(&effects, id),
                "{record:?}"
            );
        }
        (
            effects.lines(past),
            open_orders(past)
                .into_iter()
                .map(|id| effects.lines(past.before(id)))
                .collect(),
        )
    }

    fn own_laws(&self, other: &Self) -> Result<(), String> {
        check_dots_agree(self, other)
    }
}

tests!(cart: Causal<Cart<String>>, script "cart");
