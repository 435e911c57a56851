//! Finding the stocks of a store, and moving the units of shares that no running directory sells from.
//!
//! Every move is a transfer within one stock, so the sum of its shares stays exact even if two sites make it. A share
//! is then overdrawn, and its *debt* is deducted from the others.

use super::{
    add_stock, change_share, is_own, other_sites, read_stock_fields, repay_debts, sellable_shares,
    stock_of,
};
use crate::causal::Dot;
use crate::format::STOCK_RECOVERY;
use crate::store::Store;
use crate::store::class::HASH;
use crate::types::Fields;
use crate::types::stock::{ABANDONED, PARKED, Stock, StockShare, generation_start, parse_share};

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
        let owner = store.directories.owner_of(&share.site, share.directory);
        let has_owner = other_sites(store).any(|site| owner == Some(&site))
            || is_own(store, share)
            || in_use.contains(&share.directory);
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
            move_share(store, name, share, store.directories.own());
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

/// Repays a stock's debts from this site's units, and collects the rest under the id by which the other sites know its
/// directory. They would count the shares of its earlier ids as lost.
pub fn settle_stock(store: &mut Store, name: &[u8]) {
    collect_units(store, name, store.directories.own());
}

/// Leaves this site's units to its next start, which may have another directory. Returns false if the cluster's format
/// is too old.
pub fn park_stock(store: &mut Store, name: &[u8]) -> bool {
    collect_units(store, name, PARKED)
}

/// Makes all parked units lost. A copy that leaves its cluster cannot learn whether they have been sold.
pub fn abandon_parked_stocks(store: &mut Store) {
    let mut cursor = Some(0);
    while let Some(scan) = cursor.map(|cursor| scan_stocks(store, cursor)) {
        for (name, _) in scan.stocks {
            for share in read_stock_fields(store, &name).unwrap_or_default().valid {
                if share.directory == PARKED && share.count > 0 {
                    move_share(store, &name, share, ABANDONED);
                }
            }
        }
        cursor = scan.next;
    }
}

/// Repays debts, and moves the units that this site can sell to a directory id. Returns false if that is impossible.
fn collect_units(store: &mut Store, name: &[u8], directory: u64) -> bool {
    if store.format() < STOCK_RECOVERY || directory == 0 {
        return false;
    }

    repay_debts(store, name);
    let fields = read_stock_fields(store, name).unwrap_or_default();
    for share in sellable_shares(store, fields.valid) {
        if share.directory != directory || share.site != store.id().node.as_str() {
            move_share(store, name, share, directory);
        }
    }
    true
}

/// Moves all units of a share to a directory id under this site's name.
fn move_share(store: &mut Store, name: &[u8], from: StockShare, directory: u64) {
    store.refresh(name);
    change_share(store, name, &from, -from.count);

    let to = StockShare {
        site: store.id().node.to_string(),
        directory,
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
        let text = std::str::from_utf8(field).unwrap_or_default();
        let Some(share) = parse_share(text, 0) else {
            return generation_start(text).is_some();
        };

        let is_owner = |dot: Dot| store.history.id(dot.incarnation()).node.as_str() == share.site;
        let is_used = hash
            .counter(field)
            .is_some_and(|counter| counter.parts().any(|(dot, _)| is_owner(dot)));
        if !share.generation.is_empty() || is_used || is_own(store, &share) {
            return true;
        }
    }
    false
}
