//! Stocks: bounded counters by escrow. Several sites sell from one without ever selling a unit twice.
//!
//! A stock is a hash. Each field is the share of one data directory, such as `paris:8f3a12bc01234567`, and
//! counts the units that may be sold there. Only the site that runs with the directory takes from its share.
//! Others can only add to it, so a site never overestimates its own share. The sum of all shares is the
//! remaining stock.
//!
//! A share belongs to a directory and not a name: a copy has the same name, and must not sell the same units.
//!
//! `DEL` removes only what its author had seen, so units that are transferred concurrently would survive it
//! at the receiver. Each unit therefore belongs to a *generation*. The first `ADD` writes
//! its marker, a field such as `@18bcfe5680071c3f09a2d4b6`, and the names of its shares end with that.
//! Any removal that has seen a unit also removes the marker, which is never written again. Shares without their
//! marker cannot be sold.
//!
//! Two sites can each take units for a sale that a client has retried. The stock therefore
//! remembers the [ids](super::counter::ids) of its sales. Every site deterministically ignores the same
//! duplicate, which returns its units to the site that took them. That needs no further change, and no site
//! can do it twice. A cancellation that overtakes its sale makes that sale such a duplicate.
//!
//! An operator can *reclaim* the share of a lost directory. If that directory returns with further sales, its share is
//! negative. Every site deducts such a *debt* from its own units until one has repaid it.
//!
//! The elected home has a share too. It holds the units of the strong stocks, which sell nowhere else.

use std::collections::BTreeMap;
use std::fmt;

use super::hash::Fields;
use crate::causal::Dot;

/// The suffix of the key that counts the sales of a stock, and remembers their ids.
pub const SOLD_SUFFIX: &[u8] = b":sold";

/// Number of hex digits of the time at which a generation began, and of the random number after it.
pub(crate) const DIGITS: usize = 12;

/// A site's knowledge of the shared log that it uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogIdentity {
    /// The site uses none.
    #[default]
    Absent,
    /// The site has not read the first message.
    Unknown,
    /// The first message has this checksum.
    Known(u32),
}

/// The ids of the data directories that own shares: this site's, and those of the other sites.
#[derive(Clone, Debug, Default)]
pub struct Directories {
    /// The ids of this site's data directory, and of the directories that it has replaced.
    own: Vec<u64>,
    /// The directory of each site that was linked since the start.
    others: BTreeMap<String, u64>,
    /// True if units were sold or given away since the last call of `take_traded`.
    has_traded: bool,
    /// True while the store has all sales that are in the shared log, so that it may sell parked units.
    is_caught_up: bool,
    log: LogIdentity,
    /// The number of changes that can have given a share another owner.
    revision: u64,
}

/// A stock, as this site knows it.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Stock {
    /// The units that this site can sell.
    pub here: i64,
    /// The shares of the other members, and that of the elected home if it has units.
    pub others: BTreeMap<String, i64>,
    /// Unsellable units: those of copied directories and forgotten sites, and those added to a removed stock.
    pub lost: i64,
}

/// The reason why a sale cannot be made. It displays as the error reply to the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SaleError {
    /// All sites together have too few units.
    SoldOut {
        /// The units that are left.
        left: i64,
    },
    /// The reachable sites have too few units, and the others may have more.
    Unreachable {
        /// The units that are left at the reachable sites.
        left: i64,
        /// The unreachable sites, each with its last known share.
        sites: Vec<(String, i64)>,
    },
}

impl fmt::Display for SaleError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SoldOut { left } => write!(f, "SOLDOUT {left} left"),
            Self::Unreachable { left, sites } => {
                let sites: Vec<String> = sites
                    .iter()
                    .map(|(site, share)| format!("{site} ({share})"))
                    .collect();
                write!(
                    f,
                    "UNREACHABLE {left} left at reachable sites; no link to {}",
                    sites.join(", ")
                )
            }
        }
    }
}

impl std::error::Error for SaleError {}

/// The fields of a stock.
#[derive(Default)]
pub(crate) struct StockFields {
    /// The generations that have a marker, ascending.
    pub(crate) generations: Vec<String>,
    /// The shares that can be sold.
    pub(crate) valid: Vec<StockShare>,
    /// The shares that cannot be sold, because their generation was removed.
    pub(crate) removed: Vec<StockShare>,
    /// The units by which valid shares are overdrawn.
    pub(crate) debt: i64,
}

impl StockFields {
    /// Returns the units that were added to removed generations. The two halves of a transfer cancel out.
    pub(crate) fn removed_units(&self) -> i64 {
        StockShare::sum(&self.removed).max(0)
    }
}

/// The units of one generation that may be sold with one directory.
pub(crate) struct StockShare {
    /// The site that ran with the directory when the share was made.
    pub(crate) site: String,
    pub(crate) directory: u64,
    /// The name of the marker, or an empty one if the stock is older than format 6.
    pub(crate) generation: String,
    pub(crate) count: i64,
}

impl StockShare {
    pub(crate) fn sum<'a>(shares: impl IntoIterator<Item = &'a Self>) -> i64 {
        let counts = shares.into_iter().map(|share| share.count);
        counts.fold(0, i64::saturating_add)
    }

    /// Returns true if more was taken from the share than it had. Without a generation, a negative share only means that
    /// a sale was concurrent with a removal of the key.
    pub(crate) const fn is_overdrawn(&self) -> bool {
        self.count < 0 && !self.generation.is_empty()
    }

    /// Returns the name of the share's field.
    pub(crate) fn name(&self) -> String {
        share_field_name(&self.site, self.directory, &self.generation)
    }
}

impl Directories {
    /// Uses `incarnation` as the directory id until [`Self::set_own`] is called.
    pub(crate) fn new(incarnation: u64) -> Self {
        Self {
            own: vec![incarnation],
            ..Self::default()
        }
    }

    /// Sets the ids of this site's data directory, and of the directories that it has replaced. The site
    /// must know every sale from the shares of these directories, and no other site may use them. Without
    /// this call, each incarnation has a new directory id.
    pub fn set_own(&mut self, ids: Vec<u64>) {
        self.own = ids;
    }

    /// Returns the id of this site's data directory.
    pub fn own(&self) -> u64 {
        self.own.first().copied().unwrap_or(0)
    }

    /// Records the id of a linked site's data directory.
    pub fn set_other(&mut self, site: &str, id: u64) {
        self.revision += u64::from(self.others.insert(site.to_owned(), id) != Some(id));
    }

    /// Returns all ids from [`Self::set_own`].
    pub fn all_own(&self) -> &[u64] {
        &self.own
    }

    /// Sets whether the store has all sales that are in the shared log, if it uses one.
    pub fn set_caught_up(&mut self, is_caught_up: bool) {
        self.revision += u64::from(is_caught_up && !self.is_caught_up);
        self.is_caught_up = is_caught_up;
    }

    /// Returns the value from [`Self::set_caught_up`].
    pub const fn is_caught_up(&self) -> bool {
        self.is_caught_up
    }

    /// Sets the identity of the shared log, on which the validity of parked units depends.
    pub fn set_log(&mut self, log: LogIdentity) {
        self.revision += u64::from(log != self.log);
        self.log = log;
    }

    /// Returns the value from [`Self::set_log`].
    pub const fn log(&self) -> LogIdentity {
        self.log
    }

    /// Makes these the directories of a draft. It owns none, and its leader is one of the other sites.
    pub(crate) fn follow_leader(&mut self, source: &Self, leader: &str) {
        if self.revision != source.revision || self.others.is_empty() {
            *self = Self {
                own: Vec::new(),
                has_traded: false,
                ..source.clone()
            };
            self.others.insert(leader.to_owned(), source.own());
        }
    }

    /// Returns a number that grows whenever a share may have got another owner.
    pub const fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns true if units were sold or given away since the last call. The WAL must be synced before
    /// others learn of it, because after a power cut the site would sell them again.
    pub const fn take_traded(&mut self) -> bool {
        std::mem::replace(&mut self.has_traded, false)
    }

    /// Returns true if this site sells from the shares of a directory.
    pub(crate) fn is_own(&self, directory: u64) -> bool {
        self.own.contains(&directory)
    }

    /// Returns the directory id of another site. Returns `None` for an unknown site, and for a site whose
    /// release reports no directory id (0).
    pub(crate) fn directory_id_of(&self, site: &str) -> Option<u64> {
        self.others
            .get(site)
            .copied()
            .filter(|directory| *directory > 0)
    }

    pub(crate) const fn record_trade(&mut self) {
        self.has_traded = true;
    }

    /// Returns the other site that runs with a directory. `site` ran with it when its share was made, and is assumed to
    /// do so still unless a link has shown otherwise.
    pub(crate) fn owner_of<'a>(&'a self, site: &'a str, directory: u64) -> Option<&'a str> {
        let owner = self.others.iter().find(|(_, known)| **known == directory);
        match owner {
            Some((owner, _)) => Some(owner),
            // The site now runs with another directory.
            None if self.others.contains_key(site) => None,
            None => Some(site),
        }
    }
}

impl Stock {
    /// Returns the number of units that remain at all sites together, without the unsellable ones.
    pub fn left(&self) -> i64 {
        self.others
            .values()
            .fold(self.here, |sum, share| sum.saturating_add(*share))
    }

    /// Checks that this site and the reachable ones together have `wanted` units. Unreachable sites
    /// do not count, although they may have more than is known.
    pub fn check_sale(
        &self,
        wanted: i64,
        is_reachable: impl Fn(&str) -> bool,
    ) -> Result<(), SaleError> {
        let (reachable, unreachable): (Vec<_>, Vec<_>) =
            self.others.iter().partition(|(site, _)| is_reachable(site));
        let left = reachable
            .iter()
            .fold(self.here, |sum, (_, share)| sum.saturating_add(**share));
        if left >= wanted {
            return Ok(());
        }
        if unreachable.is_empty() {
            return Err(SaleError::SoldOut { left });
        }

        let sites = unreachable
            .into_iter()
            .map(|(site, share)| (site.clone(), *share))
            .collect();
        Err(SaleError::Unreachable { left, sites })
    }
}

pub(crate) fn share_field_name(site: &str, directory: u64, generation: &str) -> String {
    format!("{site}:{directory:016x}{generation}")
}

/// Parses the name of a share's field.
pub(crate) fn parse_share(field: &str, count: i64) -> Option<StockShare> {
    let (site, rest) = field.rsplit_once(':')?;
    let (directory, generation) = rest.split_at_checked(16)?;
    let directory = u64::from_str_radix(directory, 16).ok()?;
    let is_valid = generation.is_empty() || generation_start(generation).is_some();
    is_valid.then(|| StockShare {
        site: site.into(),
        directory,
        generation: generation.into(),
        count,
    })
}

/// Returns the time at which a generation began, if this is the name of a marker.
pub(crate) fn generation_start(marker: &str) -> Option<u64> {
    let digits = marker.strip_prefix('@')?;
    if digits.len() != 2 * DIGITS || !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return None;
    }
    u64::from_str_radix(&digits[..DIGITS], 16).ok()
}

/// Returns true if a hash has shares of a stock.
pub(crate) fn is_stock(fields: &Fields) -> bool {
    match fields.table() {
        // The names suffice, and decoding the counters of a large hash would take far longer.
        Some(table) => fields.has_increments() && table.iter().any(|(field, _)| is_share(field)),
        None => fields.counters().any(|(field, _)| is_share(&field)),
    }
}

/// Returns true if a field has the name of a stock's share.
pub(crate) fn is_share(field: &[u8]) -> bool {
    std::str::from_utf8(field).is_ok_and(|field| parse_share(field, 0).is_some())
}

/// Returns true if another site than `site` has a share from before format 6, with a sum whose last increment
/// satisfies `matches`.
pub(crate) fn has_legacy_transfer(
    fields: &Fields,
    site: &str,
    matches: impl Fn(Dot) -> bool,
) -> bool {
    fields.counters().any(|(field, counter)| {
        let share = std::str::from_utf8(&field)
            .ok()
            .and_then(|field| parse_share(field, 0));
        share.is_some_and(|share| share.generation.is_empty() && share.site != site)
            && counter.parts().any(|(dot, _)| matches(dot))
    })
}
