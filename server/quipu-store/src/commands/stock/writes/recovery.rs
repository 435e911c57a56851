//! Finding the stocks of a store, and moving the units of shares that no running directory sells from.
//!
//! Every move is a transfer within one stock, so the sum of its shares stays exact even if two sites make it. A share
//! is then overdrawn, and its *debt* is deducted from the others.

use super::owners::{Receiver, is_own, owner_of};
use super::{
    add_stock, change_share, other_sites, read_stock_fields, repay_debts, sellable_shares, stock_of,
};
use crate::causal::Dot;
use crate::store::Store;
use crate::store::class::HASH;
use crate::store::elected_share::{heir_of, is_sold_by_elected_home};
use crate::store::parking::{parking_directory, record_parking};
use crate::types::Fields;
use crate::types::raft_group::ELECTED;
use crate::types::stock::{Stock, StockShare, generation_start, parse_share};

/// The most cells of the key table, and the most stocks, that one call of [`scan_stocks`] reads.
const CELLS_PER_SCAN: u32 = 10_000;
const STOCKS_PER_SCAN: usize = 100;

/// The most fields that are read to tell a stock from another hash.
const MAX_EXAMINED_FIELDS: usize = 32;

/// The stocks in a part of the key table.
pub struct StockScan {
    /// The stocks with their stored names.
    pub stocks: Vec<(Vec<u8>, Stock)>,
    /// The cursor for the next part, or `None` at the end of the table.
    pub next: Option<u32>,
}

/// Returns the next stocks from a cursor on. The first cursor is 0.
pub fn scan_stocks(store: &Store, mut cursor: u32) -> StockScan {
    let end = cursor.saturating_add(CELLS_PER_SCAN).min(store.keys.end());
    let mut stocks = Vec::new();
    while cursor < end && stocks.len() < STOCKS_PER_SCAN {
        if let Some((name, content)) = store.keys.at(cursor)
            && content.part().is_some_and(|hash| has_shares(store, hash))
        {
            stocks.push((name.to_vec(), stock_of(store, name)));
        }
        cursor += 1;
    }

    let next = (cursor < store.keys.end()).then_some(cursor);
    StockScan { stocks, next }
}

/// Moves the lost units of a stock to this site's share, or removes them if `discards`. Returns their number. The
/// shares of the directories `in_use` stay.
///
/// The caller must know all sales that any member knows, and no other site may do this at the same time.
pub fn reclaim_stock(store: &mut Store, name: &[u8], in_use: &[u64], discards: bool) -> i64 {
    let fields = read_stock_fields(store, name).unwrap_or_default();
    let of_removed = fields.removed_units();
    let mut lost = fields.valid;
    lost.retain(|share| {
        let is_present =
            |owner: &str| owner == ELECTED || other_sites(store).any(|site| site == owner);
        let directory = heir_of(store, share.directory).map_or(share.directory, |(_, heir)| heir);
        let has_owner = owner_of(store, share).as_deref().is_some_and(is_present)
            || is_own(store, share)
            || in_use.contains(&directory);
        share.count > 0 && !has_owner
    });

    let units = StockShare::sum(&lost).saturating_add(of_removed);
    if units == 0 {
        return 0;
    }

    store.refresh(name);
    for share in lost {
        if discards {
            change_share(store, name, &share, -share.count);
        } else {
            move_share(store, name, share, &Receiver::of(store, name));
        }
    }
    if of_removed > 0 {
        for share in &fields.removed {
            change_share(store, name, share, share.count.saturating_neg());
        }
        if !discards {
            add_stock(store, name, of_removed);
        }
    }
    store.directories.record_trade();
    store.raise(HASH, "hincrby", name);
    units
}

/// Repays a stock's debts from this store's units, and collects the rest in the share that sells them. That is the
/// elected home's for a strong stock. Otherwise it has the id by which the other sites know this site's directory.
pub fn settle_stock(store: &mut Store, name: &[u8]) {
    collect_units(store, name, &Receiver::of(store, name));
}

/// Returns true if the elected home has units of a stock that it no longer sells. Its draft must then
/// [settle](settle_stock) the stock.
pub fn is_stranded_at_elected_home(store: &Store, name: &[u8], stock: &Stock) -> bool {
    stock.others.contains_key(ELECTED) && !is_sold_by_elected_home(store, name)
}

/// Leaves this site's units to its next start, which may have another directory. Returns false if the cluster's format
/// is too old.
pub fn park_stock(store: &mut Store, name: &[u8]) -> bool {
    let parking = Receiver {
        site: store.id().node.to_string(),
        directory: parking_directory(store),
    };
    record_parking(store);
    collect_units(store, name, &parking)
}

/// Repays debts, and moves the units that this store can sell to one share. Returns false if that is impossible.
fn collect_units(store: &mut Store, name: &[u8], to: &Receiver) -> bool {
    if to.directory == 0 {
        return false;
    }

    repay_debts(store, name);
    let fields = read_stock_fields(store, name).unwrap_or_default();
    for share in sellable_shares(store, fields.valid) {
        if share.directory != to.directory || share.site != to.site {
            move_share(store, name, share, to);
        }
    }
    true
}

/// Moves all units of a share to another one of its generation.
fn move_share(store: &mut Store, name: &[u8], from: StockShare, to: &Receiver) {
    store.refresh(name);
    change_share(store, name, &from, -from.count);

    let to = StockShare {
        site: to.site.clone(),
        directory: to.directory,
        ..from
    };
    change_share(store, name, &to, to.count);
    store.directories.record_trade();
}

/// Returns true if a hash is a stock. It reads only the first field of most other hashes.
///
/// A field such as `user:0123456789abcdef` looks like a share without a generation. It counts only if the site that it
/// names has incremented it, or if it names this directory.
fn has_shares(store: &Store, hash: &Fields) -> bool {
    for (field, _) in hash.pairs(&store.history).take(MAX_EXAMINED_FIELDS) {
        let text = std::str::from_utf8(&field).unwrap_or_default();
        let Some(share) = parse_share(text, 0) else {
            return generation_start(text).is_some();
        };

        let is_owner = |dot: Dot| store.history.id(dot.incarnation()).node.as_str() == share.site;
        let is_used = hash
            .counter(&field)
            .is_some_and(|counter| counter.parts().any(|(dot, _)| is_owner(dot)));
        if !share.generation.is_empty() || is_used || is_own(store, &share) {
            return true;
        }
    }
    false
}
