//! The shopping cart.

use js_sys::{Array, Reflect};
use quipu_crdt::{CartError, Causal, Dot, Order, OrderLine, Shipment};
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
    /** The name of the order, for `cancel`. */
    id: string;
    lines: CartLine[];
    /** The lines to ship: `lines` without the units that a fulfilled or an earlier order has too. Empty for a duplicate. */
    due: CartLine[];
    /** The ids of other orders with some of the same goods: open ones, and those closed before this one arrived. */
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

    /// Removes all products and returns the delta. The orders stay, and so do additions that are not known here.
    pub fn clear(&mut self) -> Vec<u8> {
        self.0.apply(Causal::<quipu_crdt::Cart<String>>::clear)
    }

    /// Moves all lines from the cart into an order and returns the delta. Throws if the cart is empty.
    pub fn checkout(&mut self) -> Change {
        self.0.change(Causal::<quipu_crdt::Cart<String>>::checkout)
    }

    /// Closes an item of `orders`, records its `due` lines as shipped, and returns the delta. A duplicate is not due these
    /// units again. Call it when you decide to ship, before you read `orders` again.
    ///
    /// It also records an order that was cancelled meanwhile. If `due` has some of the due units but not all, the rest
    /// becomes a new order. Throws if the order is unknown or already fulfilled.
    pub fn fulfil(
        &mut self,
        #[wasm_bindgen(unchecked_param_type = "CartOrder")] order: &JsValue,
    ) -> Change {
        let mut due = Vec::new();
        for line in Array::from(&property(order, "due")) {
            let quantity = property(&line, "quantity").as_f64().unwrap_or(f64::NAN);
            due.push(OrderLine {
                product: property(&line, "product").as_string().unwrap_or_default(),
                quantity: unsigned("order", quantity)?,
                notes: Vec::new(),
            });
        }

        let dot = self.find_order(&property(order, "id").as_string().unwrap_or_default())?;
        self.0
            .change(|cart, id| cart.fulfil(id, &Shipment::new(dot, due)))
    }

    /// Removes an order of which nothing was shipped, and returns the delta. A duplicate of it is then due in full.
    /// Throws if there is no such order.
    pub fn cancel(&mut self, order: &str) -> Change {
        let dot = self.find_order(order)?;
        self.0.change(|cart, id| cart.cancel(id, dot))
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
            .zip(self.0.shipments())
            .map(|((_, order), shipment)| order_to_js(order, &shipment))
            .collect()
    }

    fn find_order(&self, id: &str) -> Result<Dot, CartError> {
        self.0.order_named(id).ok_or(CartError::NoSuchOrder)
    }
}

/// Reads a property that the JavaScript class has checked.
fn property(object: &JsValue, name: &str) -> JsValue {
    Reflect::get(object, &name.into()).unwrap_or_default()
}

/// Creates a `CartOrder`.
fn order_to_js(order: &Order<String>, shipment: &Shipment<String>) -> JsValue {
    let overlaps = shipment.overlaps.iter().map(Dot::to_string);
    let overlaps: Array = overlaps.map(JsValue::from).collect();
    object([
        ("id", shipment.order.to_string().into()),
        ("lines", lines_to_js(order.lines()).into()),
        ("due", lines_to_js(&shipment.due).into()),
        ("overlaps", overlaps.into()),
    ])
}

fn lines_to_js(lines: &[OrderLine<String>]) -> Array {
    let convert = |line: &OrderLine<String>| {
        let notes = line.notes.iter().map(String::as_str).collect();
        line_to_js(&line.product, line.quantity, notes)
    };
    lines.iter().map(convert).collect()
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
