//! `QUIPU.STOCK`: a stock that is never oversold, at any number of sites.

use super::SOLD_SUFFIX;
use super::writes::{add_stock, give_stock, linked_directory, record_sale, stock_at, take_stock};
use crate::protocol::{
    Args, ErrorReply, Output, Result, ToReply, integer, is, write_fields, write_map,
};
use crate::store::Store;
use crate::store::class::HASH;
use crate::types::counter::commands::once;
use crate::types::counter::commands::once::count_once;

/// Longest time for which a buyer waits for other sites, in milliseconds.
pub(crate) const TIMEOUT: u64 = 10_000;

const NOT_ELECTED: &str = "ERR QUIPU.STOCK cannot run at an elected home, because units belong to one site: call it outside of scripts and transactions";

/// `QUIPU.STOCK SHOW|ADD|TAKE|GIVE key ...`. If this site has too few units, `TAKE` replies with null, and the
/// server then asks other sites for units.
pub(crate) fn stock(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let Some(key) = args.get(1) else {
        return Err(ErrorReply::MISUSE);
    };
    if store.draft.is_on() {
        return Err(ErrorReply::new(NOT_ELECTED));
    }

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
            if store.directories.own() == 0 {
                return Err(ErrorReply::new(
                    "MISCONF the disk is full, and the data directory has no ID yet: free space and restart",
                ));
            }

            if stock.left().checked_add(count).is_none() {
                return Err(ErrorReply::OVERFLOW);
            }
            add_stock(store, key, count);
            store.raise(HASH, "hincrby", key);
            out.integer(stock_at(store, key)?.left());
        }
        [action, _, count, options @ ..] if is(action, "take") => {
            take(store, key, units(count)?, options)?
                .map(|sold| stock.left() - sold)
                .write_to(out);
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

/// Runs `TAKE`. Returns the number of units sold, which is 0 if the sale's id is already known, or `None` if this
/// site has too few. A sale with an id is also counted in the key `<key>:sold`, which remembers the id.
fn take(store: &mut Store, key: &[u8], count: i64, options: Args<'_>) -> Result<Option<i64>> {
    let sold = [key, SOLD_SUFFIX].concat();
    let id = match options {
        [] => None,
        [arg, id] if is(arg, "id") => match once::check_id(store, &sold, count, id)? {
            (_, None) => return Ok(Some(0)),
            (_, id) => id,
        },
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

/// Parses a number of units, which must be positive.
pub(crate) fn units(count: &[u8]) -> Result<i64> {
    let count = integer(count).ok().filter(|count| *count > 0);
    count.ok_or(ErrorReply::new(
        "ERR the number of units must be a positive integer",
    ))
}
