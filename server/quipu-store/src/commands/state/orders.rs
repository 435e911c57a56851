//! `QUIPU.STATE FULFIL` and `CANCEL`: the closing of a cart's orders, for back ends that do not have the library.

use quipu_crdt::wire::{self, Named};
use quipu_crdt::{CartError, CartState, OrderLine, ReplicaId, Shipment};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{creations_at, generation_name, state_at};
use crate::commands::state::writes::join_state;
use crate::protocol::{
    Args, ErrorReply, OptionParser, Output, Result, STATE_MISMATCH, reply, unsigned,
};
use crate::store::Store;
use crate::store::class::GENERIC;

type Cart = CartState<String>;

/// `QUIPU.STATE FULFIL key order [PART name] SHIPPED [product quantity ...]`: closes an order of which these units were
/// shipped. Replies with 1 if the order was open, and otherwise 0. It also records the units of a cancelled order.
pub(crate) fn fulfil(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let mut options = OptionParser(&args[2..]);
    let part = options.value("part");
    if !options.flag("shipped") {
        return Err(ErrorReply::MISUSE);
    }

    let mut shipped = Vec::new();
    for pair in options.0.chunks(2) {
        let [product, quantity] = pair else {
            return Err(ErrorReply::MISUSE);
        };
        shipped.push(OrderLine {
            product: text(product)?.to_owned(),
            quantity: unsigned(quantity, "ERR a quantity cannot be negative")?,
            notes: Vec::new(),
        });
    }

    reply(out, close(store, args[0], args[1], part, Some(shipped))?)
}

/// `QUIPU.STATE CANCEL key order [PART name]`: removes an order of which nothing was shipped. Replies with 1 if the
/// order was open, and otherwise 0.
pub(crate) fn cancel(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let mut options = OptionParser(&args[2..]);
    let part = options.value("part");
    if options.has_more() {
        return Err(ErrorReply::MISUSE);
    }

    reply(out, close(store, args[0], args[1], part, None)?)
}

/// Fulfils an order, or cancels it if `shipped` is `None`. Returns false if the order is not open.
fn close(
    store: &mut Store,
    key: &[u8],
    order: &[u8],
    part: Option<&[u8]>,
    shipped: Option<Vec<OrderLine<String>>>,
) -> Result<bool> {
    let part = part.map(text).transpose()?;
    let Some(state) = state_at(store, key)? else {
        return Ok(false);
    };
    let cart = state.cart(part).ok_or_else(|| {
        format!("{STATE_MISMATCH}: expected a Cart, or the name of one after PART")
    })?;

    let Some(id) = cart.order_named(&String::from_utf8_lossy(order)) else {
        return Ok(false);
    };
    let open = cart.orders().find(|(open, _)| *open == id);
    let is_open = open.is_some();

    let replica = writer_of(store, key)?;
    let delta = match shipped {
        Some(shipped) => {
            if let Some((_, open)) = open {
                check_shipped(&shipped, open.lines())?;
            }
            cart.clone().fulfil(replica, &Shipment::new(id, shipped))
        }
        None => cart.clone().cancel(replica, id),
    };
    let delta = match delta {
        Err(CartError::NoSuchOrder) => return Ok(false),
        other => other.map_err(|error| format!("ERR {error}"))?,
    };

    join_state(store, key, &encode(&delta, part), usize::MAX, false)?;
    store.raise(GENERIC, "join", key);
    Ok(is_open)
}

/// Fails unless each shipped line fits into a different ordered line. After a typing error, a duplicate would be due.
fn check_shipped(shipped: &[OrderLine<String>], ordered: &[OrderLine<String>]) -> Result {
    let is_shipped = |line: &&OrderLine<String>| {
        let mut all = shipped.iter();
        all.any(|part| part.product == line.product && part.quantity <= line.quantity)
    };

    if ordered.iter().filter(is_shipped).count() == shipped.len() {
        Ok(())
    } else {
        Err(ErrorReply::new(
            "ERR SHIPPED names a product twice, or more of it than the order has",
        ))
    }
}

/// The replica id under which this site changes a state. It differs for each generation of the key, because a new
/// generation may lack changes of the old id that clients still have.
fn writer_of(store: &Store, key: &[u8]) -> Result<ReplicaId> {
    let site = store.id();
    let generation = generation_name(&creations_at(store, key)?);
    let hash = xxh3_64_with_seed(generation.as_bytes(), site.incarnation);
    Ok(ReplicaId::from_entropy(site.node, hash))
}

fn encode(delta: &Cart, part: Option<&str>) -> Vec<u8> {
    let Some(name) = part else {
        return wire::encode(delta);
    };

    let mut parts = Named::default();
    parts.insert(name, delta);
    parts.encode()
}

fn text(bytes: &[u8]) -> Result<&str> {
    str::from_utf8(bytes).map_err(|_| ErrorReply::new("ERR the names in a state are UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::{Cart, encode};
    use crate::testing::{call, id, pair, pass, say, store};
    use crate::{Reply, Store};

    /// The carts of a laptop and a phone that have both ordered the same two teas.
    fn double_order() -> [Cart; 2] {
        let base = Cart::new().add(id("ada", 1), "tea".into(), 2).unwrap();
        ["laptop", "phone"].map(|name| {
            let mut cart = base.clone();
            cart.checkout(id(name, 1)).unwrap();
            cart
        })
    }

    fn join(store: &mut Store, cart: &Cart, part: Option<&str>) {
        let args: [&[u8]; 4] = [b"QUIPU.STATE", b"JOIN", b"k", &encode(cart, part)];
        assert_eq!(call(store, &args), Reply::Integer(1));
    }

    fn json(store: &mut Store) -> String {
        let Reply::Bulk(json) = say(store, "QUIPU.STATE GET k") else {
            panic!("the key is missing");
        };
        String::from_utf8(json).unwrap()
    }

    #[test]
    fn a_late_duplicate_of_a_fulfilled_order_is_not_due_at_any_site() {
        let [mut paris, mut tokyo] = pair();
        let [laptop, phone] = double_order();
        join(&mut paris, &laptop, None);

        let fulfil = "QUIPU.STATE FULFIL k laptop@1:1 SHIPPED tea 2";
        assert_eq!(say(&mut paris, fulfil), Reply::Integer(1));
        assert_eq!(say(&mut paris, fulfil), Reply::Integer(0));

        pass(&mut paris, &mut tokyo);
        join(&mut tokyo, &phone, None);
        let json = json(&mut tokyo);
        assert!(json.contains(r#""due":[],"id":"phone@1:1""#), "{json}");
        assert!(json.contains(r#""overlaps":["laptop@1:1"]"#), "{json}");
    }

    #[test]
    fn the_duplicate_of_a_cancelled_order_is_due() {
        let mut paris = store("paris", 1);
        let [laptop, phone] = double_order();
        join(&mut paris, &laptop, Some("cart"));

        let cancel = "QUIPU.STATE CANCEL k laptop@1:1 PART cart";
        assert_eq!(say(&mut paris, cancel), Reply::Integer(1));

        join(&mut paris, &phone, Some("cart"));
        let json = json(&mut paris);
        assert!(
            json.contains(r#""due":[{"#) && !json.contains("laptop"),
            "{json}"
        );
    }

    #[test]
    fn an_order_that_was_cancelled_too_late_is_recorded() {
        let mut paris = store("paris", 1);
        let [laptop, phone] = double_order();
        join(&mut paris, &laptop, None);
        say(&mut paris, "QUIPU.STATE CANCEL k laptop@1:1");

        let fulfil = "QUIPU.STATE FULFIL k laptop@1:1 SHIPPED tea 2";
        assert_eq!(say(&mut paris, fulfil), Reply::Integer(0));

        join(&mut paris, &phone, None);
        let json = json(&mut paris);
        assert!(json.contains(r#""due":[],"id":"phone@1:1""#), "{json}");
    }

    #[test]
    fn a_wrong_command_changes_nothing() {
        let mut paris = store("paris", 1);
        join(&mut paris, &double_order()[0], None);
        let before = json(&mut paris);

        for options in [
            "tea 2",
            "SHIPPED tea",
            "SHIPPED tea -1",
            "SHIPPED tea 3",
            "SHIPPED milk 1",
            "SHIPPED tea 1 tea 1",
            "PART cart SHIPPED",
        ] {
            let command = format!("QUIPU.STATE FULFIL k laptop@1:1 {options}");
            let reply = say(&mut paris, &command);
            assert!(matches!(reply, Reply::Error(_)), "{options}: {reply:?}");
        }
        assert_eq!(json(&mut paris), before);
    }
}
