//! The shopping cart.

use js_sys::Array;
use quipu_crdt::{CartError, Causal, Dot, Order};
use wasm_bindgen::prelude::*;

use crate::failure::{Failure, unsigned};
use crate::replica::{Change, Replica, object};

#[wasm_bindgen(typescript_custom_section)]
const TYPES: &str = r"
/** One product in a cart or an order. */
export interface CartLine {
    product: string;
    /** The quantity, at least 1. */
    quantity: number;
    /** The notes. There are several if they were written at the same time. */
    notes: string[];
}

/** An order: the lines that a checkout took from the cart. */
export interface CartOrder {
    /** The name of the order, for `close`. */
    id: string;
    lines: CartLine[];
    /** The ids of other orders that took some of the same lines, because two replicas ordered at the same time. */
    overlaps: string[];
}
";

/// A shopping cart: quantities that add up, notes, and orders.
///
/// No addition is lost: a product that is removed here and added elsewhere at the same time stays, with the
/// quantity that was added.
///
/// A line keeps history: its additions and decrements take space until it is set, removed or ordered.
#[wasm_bindgen]
pub struct Cart(Replica<Causal<quipu_crdt::Cart<String>>>);

causal!(Cart);

#[wasm_bindgen]
impl Cart {
    /// Adds `quantity`, by default 1, of a product, and returns the delta.
    pub fn add(&mut self, product: String, quantity: Option<f64>) -> Change {
        let quantity = unsigned("quantity", quantity.unwrap_or(1.0))?;
        self.0.change(|cart, id| cart.add(id, product, quantity))
    }

    /// Lowers the quantity of a product by `quantity`, by default 1, and returns the delta. If none is left, the
    /// product is removed. Unlike `setQuantity`, it does not put the product back after a concurrent checkout or removal.
    pub fn decrement(&mut self, product: String, quantity: Option<f64>) -> Change {
        let quantity = unsigned("quantity", quantity.unwrap_or(1.0))?;
        self.0
            .change(|cart, id| cart.decrement(id, product, quantity))
    }

    /// Replaces the quantity of a product and returns the delta. 0 removes the product.
    #[wasm_bindgen(js_name = setQuantity)]
    pub fn set_quantity(&mut self, product: String, quantity: f64) -> Change {
        let quantity = unsigned("quantity", quantity)?;
        self.0
            .change(|cart, id| cart.set_quantity(id, product, quantity))
    }

    /// Replaces the notes of a product in the cart, such as its size, and returns the delta. Throws if the product is
    /// not in the cart.
    #[wasm_bindgen(js_name = setNote)]
    pub fn set_note(&mut self, product: String, note: String) -> Change {
        self.0.change(|cart, id| cart.set_note(id, product, note))
    }

    /// Removes a product and returns the delta. Additions that are not known here stay.
    pub fn delete(&mut self, product: &str) -> Vec<u8> {
        self.0.apply(|cart, id| cart.remove(id, product))
    }

    /// Moves all lines from the cart into an order and returns the delta. Throws if the cart is empty.
    pub fn checkout(&mut self) -> Change {
        self.0.change(Causal::<quipu_crdt::Cart<String>>::checkout)
    }

    /// Removes an order that was fulfilled or withdrawn, and returns the delta. Throws if there is no such order.
    pub fn close(&mut self, order: &str) -> Change {
        let dot = self
            .0
            .orders()
            .map(|(dot, _)| dot)
            .find(|dot| dot.to_string() == order);
        self.0
            .change(|cart, id| cart.close(id, dot.ok_or(CartError::NoSuchOrder)?))
    }

    /// The quantity of a product in the cart.
    pub fn quantity(&self, product: &str) -> f64 {
        self.0.quantity(product) as f64
    }

    /// The lines of the cart, sorted by product.
    #[wasm_bindgen(getter, unchecked_return_type = "CartLine[]")]
    pub fn value(&self) -> Array {
        self.0
            .lines()
            .map(|(product, quantity)| line_to_js(product, quantity, self.0.notes(product)))
            .collect()
    }

    /// The open orders.
    #[wasm_bindgen(getter, unchecked_return_type = "CartOrder[]")]
    pub fn orders(&self) -> Array {
        self.0
            .orders()
            .map(|(dot, order)| self.order_to_js(dot, order))
            .collect()
    }

    /// Converts an order to a `CartOrder`.
    fn order_to_js(&self, dot: Dot, order: &Order<String>) -> JsValue {
        let lines = order.lines().iter();
        let lines: Array = lines
            .map(|each| {
                line_to_js(
                    &each.product,
                    each.quantity,
                    each.notes.iter().map(String::as_str).collect(),
                )
            })
            .collect();
        let others = self
            .0
            .orders()
            .filter(|(other, theirs)| *other != dot && order.overlaps(theirs));
        let overlaps: Array = others
            .map(|(other, _)| JsValue::from(other.to_string()))
            .collect();
        object([
            ("id", dot.to_string().into()),
            ("lines", lines.into()),
            ("overlaps", overlaps.into()),
        ])
    }
}

/// Creates a `CartLine`.
fn line_to_js(product: &str, quantity: u128, notes: Vec<&str>) -> JsValue {
    let notes: Array = notes.into_iter().map(JsValue::from).collect();
    object([
        ("product", product.into()),
        ("quantity", (quantity as f64).into()),
        ("notes", notes.into()),
    ])
}
