//! `QUIPU.STOCK`: a stock that is never oversold, at any number of sites.

use crate::command::{Command, usage};
use crate::protocol::{Arguments, Failure, Output, Result, integer, is};
use crate::store::Store;
use crate::types::counter::commands::once;

/// Longest time for which a buyer waits for other sites, in milliseconds.
pub(crate) const TIMEOUT: u64 = 10_000;

impl Command {
    /// Returns true for a call that changes nothing, although others of the same command do.
    pub fn only_asks(&self, args: &[&[u8]]) -> bool {
        let is_asked = |action: &&[u8]| ["show", "count", "help"].iter().any(|arg| is(action, arg));
        let is_list = self.name == "quipu.home" && args.len() == 1;
        is_list || matches!(self.name, "quipu.stock" | "quipu.window") && args.get(1).is_some_and(is_asked)
    }

    /// Returns true if a call can need more memory. Some of a command that [grows](Self::grows) only free it.
    #[inline]
    pub fn call_grows(&self, args: &[impl AsRef<[u8]>]) -> bool {
        let frees = |action: &[u8]| is(action, "destroy") || is(action, "delconsumer");
        self.grows && !(self.name == "xgroup" && args.get(1).is_some_and(|action| frees(action.as_ref())))
    }

    /// Returns the number of pieces that a call takes from a stock. Calls of other commands take none.
    pub fn pieces(&self, arguments: &[&[u8]]) -> Option<i64> {
        match arguments {
            [action, _, count, ..] if self.name == "quipu.stock" && is(action, "take") => pieces(count).ok(),
            _ => None,
        }
    }
}

/// `QUIPU.STOCK`: sells from a stock, or shows it. If this site has too little, the reply to `TAKE` is a null. A host then asks the other
/// sites.
pub(crate) fn stock(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    let Some(key) = arguments.get(1) else { return usage::help("quipu.stock", arguments, out) };
    let stock = store.stock_at(key)?;
    match arguments {
        [action, _] if is(action, "show") => {
            out.map(4);
            out.bulk(b"left");
            out.integer(stock.left());
            out.bulk(b"here");
            out.integer(stock.here);
            out.bulk(b"others");
            out.map(stock.others.len());
            for (site, part) in &stock.others {
                out.bulk(site.as_bytes());
                out.integer(*part);
            }
            out.bulk(b"lost");
            out.integer(stock.lost);
        }
        [action, _, count] if is(action, "add") => {
            let count = pieces(count)?;
            if store.directory() == 0 {
                return Err(Failure::new(
                    "MISCONF the disk is full, and the data directory has no ID yet: free space and restart",
                ));
            }
            let left = stock.left().checked_add(count).ok_or(Failure::OVERFLOW)?;
            store.add_stock(key, count);
            out.integer(left);
        }
        [action, _, count, options @ ..] if is(action, "take") => {
            match take(store, key, pieces(count)?, options)? {
                Some(sold) => out.integer(stock.left() - sold),
                None => out.null(),
            }
        }
        [action, _, count, site] if is(action, "give") => {
            let (count, site) = (pieces(count)?, std::str::from_utf8(site).unwrap_or_default());
            if site == store.id().node.as_str() {
                return Err(Failure::from(format!(
                    "ERR {site} is this site: name the one that gets the units"
                )));
            }
            if stock.here < count {
                return Err(Failure::from(format!("ERR this site has only {} to give", stock.here)));
            }
            if store.linked_directory(site).is_none() {
                return Err(Failure::new("ERR no linked site has this name: QUIPU.MEMBERS lists the sites"));
            }
            if !store.give_stock(key, count, site) {
                return Err(Failure::new(
                    "TRYAGAIN the stock was just created at a site whose clock is ahead",
                ));
            }
            out.integer(stock.here - count);
        }
        _ => return Err(Failure::wrong_number("quipu.stock")),
    }
    Ok(())
}

/// Sells pieces, unless the id is known. Returns the number of pieces that were sold now, or `None` if this site has too few.
fn take(store: &mut Store, key: &[u8], count: i64, options: Arguments<'_>) -> Result<Option<i64>> {
    let sold = [key, b":sold"].concat();
    let id = match options {
        [] => None,
        [arg, id] if is(arg, "id") => match once::look(store, &sold, count, id)? {
            (_, None) => return Ok(Some(0)),
            (_, id) => id,
        },
        _ => return Err(Failure::wrong_number("quipu.stock")),
    };
    if store.take_stock(key, count).is_none() {
        return Ok(None);
    }
    if let Some(id) = id {
        store.refresh(&sold);
        store.count_once(&sold, id, count);
    }
    Ok(Some(count))
}

fn pieces(count: &[u8]) -> Result<i64> {
    integer(count)
        .ok()
        .filter(|count| *count > 0)
        .ok_or(Failure::new("ERR the number of units must be a positive integer"))
}
