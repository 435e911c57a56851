//! Reading stocks, and selling and moving their units.

use std::ops::Range;

use serde_bytes::Bytes;

use super::{
    DIGITS, Stock, StockFields, StockShare, generation_start, parse_share, share_field_name,
};
use crate::causal::{Dot, interval};
use crate::format::{GENERATIONS, REFUNDS};
use crate::keyspace::Content;
use crate::number::{Number, parse_integer};
use crate::protocol::{ErrorReply, Result};
use crate::store::{Store, races};
use crate::types::counter::ids::{Digest, IdChange};
use crate::types::hash::commands::{increment_field, pairs};
use crate::types::{Change, Fields, Target};

/// Longest time for which a site waits until its clock has reached the beginning of a generation, in
/// milliseconds. A later beginning is from a clock that was wrong.
const MAX_WAIT: u64 = 20_000;

/// Returns a stock. Without the key there is nothing left.
pub(crate) fn stock_at(store: &Store, name: &[u8]) -> Result<Stock> {
    let StockFields { valid, removed, .. } = read_stock_fields(store, name)?;
    let others = other_sites(store).map(|site| (site, 0)).collect();
    let mut stock = Stock {
        here: 0,
        others,
        lost: removed.max(0),
    };

    for StockShare {
        site,
        directory,
        count,
        ..
    } in valid
    {
        let owner = store.directories.owner_of(&site, directory);
        let sum = match owner.and_then(|owner| stock.others.get_mut(owner)) {
            _ if store.directories.is_own(directory) => &mut stock.here,
            Some(others) => others,
            None => &mut stock.lost,
        };
        // Without generations, a sale at the same time as a removal of the key leaves a negative share.
        *sum = sum.saturating_add(count.max(0));
    }
    Ok(stock)
}

/// Returns the stock under a key, as it is stored, or an empty one if the key has something else.
pub fn stock_of(store: &Store, name: &[u8]) -> Stock {
    stock_at(store, name).unwrap_or_default()
}

/// Returns the stocks at some cells of which this site has units, with their number.
pub fn own_stocks(store: &Store, cells: Range<u32>) -> Vec<(Vec<u8>, i64)> {
    let names = cells.filter_map(|cell| Some(store.keys.at(cell)?.0));
    let stocks = names.map(|name| (name.to_vec(), stock_of(store, name).here));
    stocks.filter(|(_, units)| *units > 0).collect()
}

pub(crate) fn add_stock(store: &mut Store, name: &[u8], count: i64) {
    store.open_for_write(name);
    let StockFields {
        generations, valid, ..
    } = read_stock_fields(store, name).unwrap_or_default();
    let generation = match generations
        .into_iter()
        .find(|generation| has_reached(store, generation))
    {
        Some(generation) => generation,
        None if store.format() < GENERATIONS
            || valid.iter().any(|share| share.generation.is_empty()) =>
        {
            String::new()
        }
        None => begin_generation(store, name),
    };

    let field = share_field_name(
        store.id().node.as_str(),
        store.directories.own(),
        &generation,
    );
    // A negative share comes from sales that were concurrent with a removal of the stock.
    let missing = valid
        .iter()
        .find(|share| share.name() == field)
        .map_or(0, |share| share.count.min(0));
    let by = Number::from(count.saturating_sub(missing));
    increment_field(store, name, field.as_bytes(), by);
}

/// Takes units from this site's shares, and returns how many are of each generation. Takes all or none.
pub(crate) fn take_stock(
    store: &mut Store,
    name: &[u8],
    mut count: i64,
) -> Option<Vec<(String, i64)>> {
    let own = sellable_shares(store, name, count)?;

    store.refresh(name);
    let mut all = Vec::new();
    for share in own {
        let taken = share.count.min(count);
        if taken > 0 {
            increment_field(store, name, share.name().as_bytes(), Number::from(-taken));
            all.push((share.generation, taken));
            count -= taken;
        }
    }
    store.directories.record_trade();
    Some(all)
}

/// Records the id of the sale that has just taken `count` units, so that they return if another site has made it too.
pub(crate) fn record_sale(store: &mut Store, name: &[u8], id: Digest, count: i64) {
    if store.format() < REFUNDS {
        return;
    }

    // A refund goes to the oldest sum that spans the sale. Extending that sum now keeps the refund in one share.
    let valid = read_stock_fields(store, name).unwrap_or_default().valid;
    let sums = valid.iter().map(StockShare::name).filter_map(|field| {
        let at = Target::field(name, field.as_bytes());
        let sum = store.keys.content(name)?.own_increments(&at, store.me())?;
        Some((sum, field))
    });
    if let Some((sum, field)) = sums.min_by_key(|(sum, _)| sum.first) {
        let sale = IdChange {
            id,
            total: sum.total,
            by: -count,
        };
        store.change(&Change::Sale {
            key: Bytes::new(name),
            share: Bytes::new(field.as_bytes()),
            sale,
        });
    }
}

/// Moves units to another site's share. Returns false if that is not linked, or there are too few here.
pub fn give_stock(store: &mut Store, name: &[u8], count: i64, site: &str) -> bool {
    let Some(directory) = linked_directory(store, site) else {
        return false;
    };
    let Some(taken) = take_stock(store, name, count) else {
        return false;
    };

    for (generation, count) in taken {
        let field = share_field_name(site, directory, &generation);
        increment_field(store, name, field.as_bytes(), Number::from(count));
        if generation.is_empty() {
            races::record_legacy_transfer(store);
        }
    }
    true
}

/// Returns the directory id of a linked site, or `None` if its release reports no id.
pub(crate) fn linked_directory(store: &Store, site: &str) -> Option<u64> {
    if store.is_present(site) {
        store.directories.directory_id_of(site)
    } else {
        None
    }
}

/// Fails if a key is a stock of which other sites have units. It must not be renamed, because they
/// could sell these under the old name.
pub(crate) fn check_stock_rename(store: &Store, name: &[u8]) -> Result {
    let Ok(shares) = read_stock_fields(store, name) else {
        return Ok(());
    };
    // Any other hash can have fields that look like shares without a generation.
    let is_share = |share: &StockShare| {
        !share.generation.is_empty() || other_sites(store).any(|site| site == share.site)
    };
    let is_elsewhere =
        |share: &StockShare| share.count > 0 && !store.directories.is_own(share.directory);
    let mut valid = shares.valid.iter();
    let Some(share) = valid.find(|share| is_elsewhere(share) && is_share(share)) else {
        return Ok(());
    };

    let site = &share.site;
    let message = format!(
        "ERR {site} has units of this stock, and could sell them twice: collect them here with QUIPU.STOCK GIVE"
    );
    Err(message.into())
}

/// Gives the copy of a stock its own generation. The old markers could bring back what was removed. The shares
/// are read from the `original`, because its fields lack the refunds.
pub(crate) fn renew_stock(store: &mut Store, original: &[u8], name: &[u8]) {
    let Some(shares) = read_stock_fields(store, original)
        .ok()
        .filter(|shares| !shares.generations.is_empty())
    else {
        return;
    };

    let generation = if store.format() < GENERATIONS {
        String::new()
    } else {
        begin_generation(store, name)
    };
    for marker in &shares.generations {
        store.clear_field(name, marker.as_bytes());
    }
    for share in shares.valid {
        store.clear_field(name, share.name().as_bytes());
        let field = share_field_name(&share.site, share.directory, &generation);
        increment_field(store, name, field.as_bytes(), share.count.into());
    }
}

/// Returns true if this site can sell units now.
pub(crate) fn can_take_stock(store: &Store, name: &[u8], count: i64) -> bool {
    sellable_shares(store, name, count).is_some()
}

/// Returns the shares from which this site can sell now, if they have enough.
fn sellable_shares(store: &Store, name: &[u8], count: i64) -> Option<Vec<StockShare>> {
    let mut own = read_stock_fields(store, name).ok()?.valid;
    own.retain(|share| {
        share.count > 0
            && store.directories.is_own(share.directory)
            && has_reached(store, &share.generation)
    });
    let total = own
        .iter()
        .fold(0, |sum: i64, share| sum.saturating_add(share.count));
    (total >= count).then_some(own)
}

/// Reads the fields of a stock. Without the key there are none.
fn read_stock_fields(store: &Store, name: &[u8]) -> Result<StockFields> {
    let mut generations = Vec::new();
    let mut valid = Vec::new();
    for (field, value) in pairs(store, name)? {
        let field = std::str::from_utf8(field).map_err(|_| ErrorReply::WRONG_TYPE)?;
        if generation_start(field).is_some() {
            generations.push(field.to_owned());
        } else {
            let refund = store
                .keys
                .object(name)
                .map_or(0, |object| object.refund(field.as_bytes()));
            let count = parse_integer(&value).unwrap_or(0).saturating_add(refund);
            valid.push(parse_share(field, count).ok_or(ErrorReply::WRONG_TYPE)?);
        }
    }
    generations.sort();

    // A generation begins only where there are no older shares, so these remain of a stock that was removed.
    let has_older = generations.is_empty() && !is_remnant(store, name, &valid);
    let is_removed = |share: &mut StockShare| {
        !(generations.contains(&share.generation) || has_older && share.generation.is_empty())
    };
    let removed = valid
        .extract_if(.., is_removed)
        .fold(0, |sum: i64, share| sum.saturating_add(share.count));
    Ok(StockFields {
        generations,
        valid,
        removed,
    })
}

/// Returns true if the shares without a generation are only the remains of transfers that were concurrent
/// with a removal. In that case both halves of each transfer cancel out, and no site has a unit that it
/// added itself.
fn is_remnant(store: &Store, name: &[u8], shares: &[StockShare]) -> bool {
    let older = || shares.iter().filter(|share| share.generation.is_empty());
    let fields = store.keys.content(name).and_then(Content::part::<Fields>);
    let has_added = |share: &StockShare| {
        let is_own = |dot: Dot| store.history.id(dot.incarnation()).node.as_str() == share.site;
        let counter = fields.and_then(|fields| fields.counter(share.name().as_bytes()));
        counter.is_none_or(|counter| {
            counter
                .parts()
                .any(|(dot, sum)| is_own(dot) && sum > Number::ZERO)
        })
    };

    store.format() >= REFUNDS
        && older().any(|share| share.count < 0)
        && older().fold(0, |sum: i64, share| sum.saturating_add(share.count)) <= 0
        && !older().any(has_added)
}

/// Writes the marker of a new generation, and returns its name.
fn begin_generation(store: &mut Store, name: &[u8]) -> String {
    let mask = (1 << (4 * DIGITS)) - 1;
    let time = interval(store.now()).max(store.last_passed_expiry(name));
    let random = store.rng.u64(..) ^ store.directories.own();
    let marker = format!("@{:0DIGITS$x}{:0DIGITS$x}", time & mask, random & mask);
    store.write_field(name, marker.as_bytes(), b"0");
    marker
}

/// Returns true if this site's clock has reached the beginning of a generation. Until then, an expiry of an
/// earlier stock could remove a sale, and leave the marker and the units.
fn has_reached(store: &Store, generation: &str) -> bool {
    generation_start(generation)
        .is_none_or(|time| time <= store.now() || time - store.now() > MAX_WAIT)
}

/// Returns the names of the other members and of all linked sites.
fn other_sites(store: &Store) -> impl Iterator<Item = String> {
    let members = store
        .reserved_pairs()
        .filter_map(|(site, _)| std::str::from_utf8(site).ok().map(str::to_owned));
    let is_other = |site: &String| {
        !site.is_empty() && !site.starts_with('\0') && site != store.id().node.as_str()
    };
    members
        .chain(store.peers.linked().iter().cloned())
        .filter(is_other)
}
