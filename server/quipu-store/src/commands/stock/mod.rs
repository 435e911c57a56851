//! `QUIPU.STOCK`: a stock that is never oversold, at any number of sites.

pub(crate) mod writes;

use crate::commands::counter::once;
use crate::commands::counter::once::count_once;
use crate::mode::Mode;
use crate::protocol::{
    Args, ErrorReply, Output, Result, ToReply, integer, is, write_fields, write_map,
};
use crate::store::Store;
use crate::store::class::HASH;
use crate::types::counter::ids::{Digest, cancellation_of};
use crate::types::stock::SOLD_SUFFIX;
use writes::owners::Receiver;
use writes::{
    add_stock, give_stock, has_sale, linked_directory, record_cancellation, record_sale, stock_at,
    take_stock,
};

/// Longest time for which a buyer waits for other sites, in milliseconds.
pub(crate) const TIMEOUT: u64 = 10_000;

/// The prefix of the id by which `<key>:sold` remembers that `RETURN` has added the units of a sale.
const RETURNED: &[u8] = b"\0returned:";

/// `QUIPU.STOCK SHOW|ADD|TAKE|RETURN|GIVE key ...`. If this site has too few units, `TAKE` replies with null, and the
/// server then asks other sites for units.
pub(crate) fn stock(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let Some(key) = args.get(1) else {
        return Err(ErrorReply::MISUSE);
    };
    check_mode(store, args)?;

    let stock = stock_at(store, key)?;
    match args {
        [action, _] if is(action, "show") => {
            out.map(4);
            write_fields(out, &[("left", &stock.left()), ("here", &stock.here)]);
            out.bulk(b"others");
            let others: Vec<_> = stock
                .others
                .iter()
                .map(|(site, units)| (&site[..], units as _))
                .collect();
            write_map(out, &others);
            write_fields(out, &[("lost", &stock.lost)]);
        }
        [action, _, count] if is(action, "add") => {
            let count = units(count)?;
            check_addition(store, key, count)?;
            add_stock(store, key, count);
            store.raise(HASH, "hincrby", key);
            out.integer(stock_at(store, key)?.left());
        }
        [action, _, count, options @ ..] if is(action, "take") => {
            take(store, key, units(count)?, options)?
                .map(|sold| stock.left() - sold)
                .write_to(out);
        }
        [_, _, count, option, id] if is_return(args) && is(option, "id") => {
            out.integer(cancel_sale(store, key, units(count)?, id)?);
        }
        [action, _, count, site] if is(action, "give") => {
            let count = units(count)?;
            let site = std::str::from_utf8(site).unwrap_or_default();
            if site == store.id().node.as_str() {
                return Err(
                    format!("ERR {site} is this site: name the one that gets the units").into(),
                );
            }
            if stock.here < count {
                return Err(format!("ERR this site has only {} to give", stock.here).into());
            }
            // A site that is still joining may never become a member.
            let is_member = |site: &str| store.reserved_field(site.as_bytes()).is_some();
            let is_joining = is_member(store.id().node.as_str()) && !is_member(site);
            if is_joining || linked_directory(store, site).is_none() {
                return Err(
                    "ERR no linked site has this name: QUIPU.MEMBERS lists the sites".into(),
                );
            }
            store.peers.check_staying(site)?;
            if !give_stock(store, key, count, site) {
                return Err(
                    "TRYAGAIN the stock was just created at a site whose clock is ahead".into(),
                );
            }
            store.raise(HASH, "hincrby", key);
            out.integer(stock.here - count);
        }
        _ => return Err(ErrorReply::MISUSE),
    }
    Ok(())
}

/// Returns true for `RETURN`. It is a decision, because two sites could each put the units of one sale on sale again.
pub(crate) fn is_return(args: Args<'_>) -> bool {
    args.first().is_some_and(|action| is(action, "return"))
}

/// Fails if the mode of a stock forbids a call in this store.
pub(crate) fn check_mode(store: &Store, args: Args<'_>) -> Result {
    let [action, key, ..] = args else {
        return Ok(());
    };
    let mode = store.homes.mode_of(key);
    let name = mode.name();

    if is_return(args) {
        if mode == Mode::Local {
            return Err(ErrorReply::needs_decisions("QUIPU.STOCK RETURN"));
        }
        return Ok(());
    }
    if !store.draft.is_on() {
        return Ok(());
    }

    let error = if mode != Mode::Strong && (is(action, "take") || is(action, "give")) {
        format!(
            "ERR the elected home has no units of a stock in the mode {name}: send this command on its own, or make \
             the stock strong with `quipu home`"
        )
    } else if is(action, "give") {
        format!(
            "ERR only the elected home sells a stock in the mode {name}: choose decisions with `quipu home` to sell \
             at every site"
        )
    } else {
        return Ok(());
    };
    Err(error.into())
}

/// Runs `TAKE`. Returns the number of units sold, which is 0 if the sale's id is already known, or `None` if this
/// site has too few. A sale with an id is also counted in the key `<key>:sold`, which remembers the id.
fn take(store: &mut Store, key: &[u8], count: i64, options: Args<'_>) -> Result<Option<i64>> {
    let sold = [key, SOLD_SUFFIX].concat();
    let id = match options {
        [] => None,
        [arg, id] if is(arg, "id") => {
            if is_cancelled(store, &sold, once::digest(id)) {
                return Err(ErrorReply::new(
                    "CANCELLED the sale with this id was cancelled: a new sale needs a new id",
                ));
            }
            match new_id(store, &sold, count, id)? {
                None => return Ok(Some(0)),
                id => id,
            }
        }
        _ => return Err(ErrorReply::MISUSE),
    };

    if take_stock(store, key, count).is_none() {
        return Ok(None);
    }
    if let Some(id) = id {
        record_sale(store, key, id, count);
        store.refresh(&sold);
        count_once(store, &sold, id, count);
    }
    store.raise(HASH, "hincrby", key);
    Ok(Some(count))
}

/// Runs `RETURN`. Returns the number of units that the first call has added. That is 0 if the sale's stock was removed,
/// or if the sale is unknown.
///
/// An unknown sale is cancelled too. Its `TAKE` fails if it is still on its way, and is refunded if another site has
/// already run it.
fn cancel_sale(store: &mut Store, key: &[u8], count: i64, id: &[u8]) -> Result<i64> {
    let sold = [key, SOLD_SUFFIX].concat();
    let sale = once::digest(id);
    let is_known = new_id(store, &sold, count, id)?.is_none();
    let Some(returned) = new_id(store, &sold, 0, &[RETURNED, id].concat())? else {
        return Ok(count);
    };
    if is_cancelled(store, &sold, sale) {
        return Ok(0);
    }
    check_addition(store, key, count)?;
    if !is_known && !record_cancellation(store, key, sale) {
        return Err(ErrorReply::new(
            "ERR the home knows neither the sale nor its stock, so nothing is cancelled",
        ));
    }

    store.directories.record_trade();
    store.refresh(&sold);
    count_once(store, &sold, cancellation_of(sale), -count);
    if !is_known {
        // The sale counts once, whether or not it arrives from another site.
        count_once(store, &sold, sale, count);
        return Ok(0);
    }
    if !has_sale(store, key, &sale) {
        return Ok(0);
    }

    count_once(store, &sold, returned, 0);
    add_stock(store, key, count);
    store.raise(HASH, "hincrby", key);
    Ok(count)
}

/// Returns true if the counter `sold` remembers the cancellation of a sale.
fn is_cancelled(store: &Store, sold: &[u8], sale: Digest) -> bool {
    let counter = store.keys.content(sold);
    counter.is_some_and(|counter| counter.amount_of_id(&cancellation_of(sale)).is_some())
}

/// Returns the digest of an id, or `None` if the counter `sold` has counted it.
fn new_id(store: &Store, sold: &[u8], by: i64, id: &[u8]) -> Result<Option<Digest>> {
    once::check_id(store, sold, by, id).map(|(_, digest)| digest)
}

/// Fails unless this store can add units to a stock.
fn check_addition(store: &Store, key: &[u8], count: i64) -> Result {
    if Receiver::of(store, key).directory == 0 {
        return Err(ErrorReply::new(
            "MISCONF the disk is full, and the data directory has no ID yet: free space and restart",
        ));
    }
    let total = stock_at(store, key)?.left().checked_add(count);
    total.map(drop).ok_or(ErrorReply::OVERFLOW)
}

/// Parses a number of units, which must be positive.
pub(crate) fn units(count: &[u8]) -> Result<i64> {
    let count = integer(count).ok().filter(|count| *count > 0);
    count.ok_or(ErrorReply::new(
        "ERR the number of units must be a positive integer",
    ))
}
