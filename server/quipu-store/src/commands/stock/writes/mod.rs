//! Reading stocks, and selling and moving their units.
//!
//! A stock is a hash with a field for each share. Each generation has one more field, its *marker*, without which its
//! shares cannot be sold. *Legacy* shares have no generation. If two sites have made the same sale, one of them gets
//! its units back as a *refund*.
//!
//! `owners.rs` finds the owner of a share, and `recovery.rs` moves the units that their owner cannot sell.

pub(crate) mod owners;
pub(crate) mod recovery;

use serde_bytes::Bytes;

use crate::causal::{Dot, interval};
use crate::commands::hash::{increment_field, pairs};
use crate::keyspace::Content;
use crate::number::{Number, parse_integer};
use crate::protocol::{ErrorReply, Result};
use crate::store::parking::is_parking;
use crate::store::{Store, races};
use crate::types::counter::ids::{Digest, IdChange, cancellation_of};
use crate::types::raft_group::ELECTED;
use crate::types::stock::{
    DIGITS, Stock, StockFields, StockShare, generation_start, parse_share, share_field_name,
};
use crate::types::{Change, Fields, Target};
use owners::{Receiver, is_own, owner_of};

/// The longest time that a site waits for its clock to reach the start of a generation, in milliseconds. A start
/// further in the future must come from a wrong clock, and is ignored.
const MAX_WAIT: u64 = 20_000;

/// Returns the stock under a key. A missing key is an empty stock. Fails if the key holds anything else.
pub(crate) fn stock_at(store: &Store, name: &[u8]) -> Result<Stock> {
    let fields = read_stock_fields(store, name)?;
    let others = other_sites(store).map(|site| (site, 0)).collect();
    let mut stock = Stock {
        here: 0,
        others,
        lost: fields.removed_units(),
    };

    for share in &fields.valid {
        let sum = match owner_of(store, share).as_deref() {
            _ if is_own(store, share) => &mut stock.here,
            Some(ELECTED) if share.count > 0 => stock.others.entry(ELECTED.into()).or_default(),
            Some(owner) => stock.others.get_mut(owner).unwrap_or(&mut stock.lost),
            None => &mut stock.lost,
        };
        *sum = sum.saturating_add(share.count.max(0));
    }

    let mut debt = fields.debt;
    for units in std::iter::once(&mut stock.here).chain(stock.others.values_mut()) {
        let deducted = debt.min(*units);
        *units -= deducted;
        debt -= deducted;
    }
    Ok(stock)
}

/// Returns the stock under a stored name, or an empty one if the key holds anything else.
pub fn stock_of(store: &Store, name: &[u8]) -> Stock {
    stock_at(store, name).unwrap_or_default()
}

/// Adds units to the share of the [`Receiver`]. Begins a generation if the stock needs one.
pub(crate) fn add_stock(store: &mut Store, name: &[u8], count: i64) {
    store.open_for_write(name);
    let StockFields {
        generations,
        valid,
        debt,
        ..
    } = read_stock_fields(store, name).unwrap_or_default();
    let generation = match generations
        .into_iter()
        .find(|generation| has_reached(store, generation))
    {
        Some(generation) => generation,
        None if valid.iter().any(|share| share.generation.is_empty()) => String::new(),
        None => begin_generation(store, name),
    };

    let Receiver { site, directory } = Receiver::of(store, name);
    let field = share_field_name(&site, directory, &generation);
    // Unless it is a debt, a negative share comes from sales that were concurrent with a removal of the stock.
    let missing = valid
        .iter()
        .find(|share| debt == 0 && share.name() == field)
        .map_or(0, |share| share.count.min(0));
    let by = Number::from(count.saturating_sub(missing));
    increment_field(store, name, field.as_bytes(), by);
}

/// Takes `count` units from this site's shares, and returns each generation with the number taken from it. Returns
/// `None` and changes nothing if there are too few.
pub(crate) fn take_stock(store: &mut Store, name: &[u8], count: i64) -> Option<Vec<(String, i64)>> {
    let StockFields { valid, debt, .. } = read_stock_fields(store, name).ok()?;
    let mut own = sellable_shares(store, valid);
    if StockShare::sum(&own) - debt < count {
        return None;
    }

    if debt > 0 {
        repay_debts(store, name);
        own = sellable_shares(store, read_stock_fields(store, name).ok()?.valid);
    }
    Some(withdraw(store, name, own, count))
}

/// Moves this site's units to the overdrawn shares, as far as they suffice.
pub(super) fn repay_debts(store: &mut Store, name: &[u8]) {
    let StockFields { valid, debt, .. } = read_stock_fields(store, name).unwrap_or_default();
    let (overdrawn, rest): (Vec<_>, _) = valid.into_iter().partition(StockShare::is_overdrawn);
    let own = sellable_shares(store, rest);
    let mut units = debt.min(StockShare::sum(&own));
    if units == 0 {
        return;
    }

    withdraw(store, name, own, units);
    for share in overdrawn {
        let repaid = units.min(share.count.saturating_neg());
        change_share(store, name, &share, repaid);
        units -= repaid;
    }
}

/// Takes `count` units from some shares, and returns each generation with the number taken from it.
fn withdraw(
    store: &mut Store,
    name: &[u8],
    shares: Vec<StockShare>,
    mut count: i64,
) -> Vec<(String, i64)> {
    store.refresh(name);
    let mut all = Vec::new();
    for share in shares {
        let taken = share.count.min(count);
        if taken > 0 {
            change_share(store, name, &share, -taken);
            all.push((share.generation, taken));
            count -= taken;
        }
    }
    store.directories.record_trade();
    all
}

pub(super) fn change_share(store: &mut Store, name: &[u8], share: &StockShare, by: i64) {
    if by != 0 {
        increment_field(store, name, share.name().as_bytes(), Number::from(by));
    }
}

/// Records the id of the sale that has just taken `count` units, so that they are refunded if another site has made
/// the same sale.
pub(crate) fn record_sale(store: &mut Store, name: &[u8], id: Digest, count: i64) {
    // Each share stores this incarnation's consecutive increments as one sum. A refund goes to the oldest sum that
    // spans the sale. Extending that sum now keeps the refund in one share.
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

/// Records a sale of no units, which wins over a concurrent sale with this id. That one is then refunded like any
/// duplicate. Returns false and changes nothing if there is no stock.
pub(crate) fn record_cancellation(store: &mut Store, name: &[u8], id: Digest) -> bool {
    if !read_stock_fields(store, name).is_ok_and(|fields| !fields.valid.is_empty()) {
        return false;
    }

    // A sale is recorded in a sum of this incarnation.
    add_stock(store, name, 0);
    record_sale(store, name, cancellation_of(id), 0);
    record_sale(store, name, id, 0);
    true
}

/// Returns true if a sale has taken its units from the present stock, and not from a removed one.
pub(crate) fn has_sale(store: &Store, name: &[u8], id: &Digest) -> bool {
    let object = store.keys.object(name);
    let Some(field) = object.and_then(|object| object.share_of_sale(id)) else {
        return false;
    };
    let valid = read_stock_fields(store, name).unwrap_or_default().valid;
    valid.iter().any(|share| share.name().as_bytes() == field)
}

/// Moves units to another site's share. Returns false and changes nothing if that site is not linked or is leaving,
/// or if this site cannot sell that many now.
pub fn give_stock(store: &mut Store, name: &[u8], count: i64, site: &str) -> bool {
    let Some(directory) = linked_directory(store, site) else {
        return false;
    };
    if store.peers.check_staying(site).is_err() {
        return false;
    }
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

/// Returns the directory id of a site. Returns `None` if it is not linked, or if its release reports no id.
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
    let is_elsewhere = |share: &StockShare| share.count > 0 && !is_own(store, share);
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

/// Moves the shares of `name`, a fresh copy of `original`, into a new generation, because the copied markers could
/// revive removed units. Does nothing unless `original` is a stock with a generation.
///
/// The shares are read from `original`, because the copied fields lack the refunds.
pub(crate) fn renew_stock(store: &mut Store, original: &[u8], name: &[u8]) {
    let Some(shares) = read_stock_fields(store, original)
        .ok()
        .filter(|shares| !shares.generations.is_empty())
    else {
        return;
    };

    let generation = begin_generation(store, name);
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
    read_stock_fields(store, name).is_ok_and(|StockFields { valid, debt, .. }| {
        StockShare::sum(&sellable_shares(store, valid)) - debt >= count
    })
}

/// Returns those of the valid `shares` from which this site can sell now.
pub(super) fn sellable_shares(store: &Store, mut shares: Vec<StockShare>) -> Vec<StockShare> {
    shares.retain(|share| {
        share.count > 0
            && is_own(store, share)
            && (!is_parking(share.directory) || store.directories.is_caught_up())
            && has_reached(store, &share.generation)
    });
    shares
}

/// Reads the fields of a stock. Without the key there are none.
pub(super) fn read_stock_fields(store: &Store, name: &[u8]) -> Result<StockFields> {
    let mut generations = Vec::new();
    let mut valid = Vec::new();
    for (field, value) in pairs(store, name)? {
        let field = std::str::from_utf8(&field).map_err(|_| ErrorReply::WRONG_TYPE)?;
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

    // A generation begins only if there are no legacy shares (those without a generation). So any legacy share
    // beside a marker is a remnant of a removed stock.
    let are_legacy_valid = generations.is_empty() && !is_remnant(store, name, &valid);
    let is_removed = |share: &mut StockShare| {
        !(generations.contains(&share.generation)
            || are_legacy_valid && share.generation.is_empty())
    };
    let removed = valid.extract_if(.., is_removed).collect();
    let overdrawn = valid.iter().filter(|share| share.is_overdrawn());
    let debt = StockShare::sum(overdrawn).saturating_neg();
    Ok(StockFields {
        generations,
        valid,
        removed,
        debt,
    })
}

/// Returns true if the shares without a generation are only the remains of transfers that were concurrent
/// with a removal. In that case both halves of each transfer cancel out, and no site has a unit that it
/// added itself.
fn is_remnant(store: &Store, name: &[u8], shares: &[StockShare]) -> bool {
    let legacy = || shares.iter().filter(|share| share.generation.is_empty());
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

    legacy().any(|share| share.count < 0)
        && legacy().fold(0, |sum: i64, share| sum.saturating_add(share.count)) <= 0
        && !legacy().any(has_added)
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

/// Returns true if this site's clock has reached the start of a generation, or if that is more than [`MAX_WAIT`]
/// away. Before the start, an expiry of an earlier stock could remove a sale, and leave the marker and the units.
fn has_reached(store: &Store, generation: &str) -> bool {
    generation_start(generation)
        .is_none_or(|time| time <= store.now() || time - store.now() > MAX_WAIT)
}

/// Returns the names of the other members and of all linked sites.
pub(super) fn other_sites(store: &Store) -> impl Iterator<Item = String> {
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
