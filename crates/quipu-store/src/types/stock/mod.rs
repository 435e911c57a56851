//! Stocks that several sites sell from without ever selling a unit twice.
//!
//! A stock is a hash. Each field is the share of one data directory, such as `paris:8f3a12bc01234567`, and
//! counts the units that may be sold there. Only the site that runs with the directory takes from its share.
//! Others can add to it, so a site never knows too much of its own share, and the sum of all shares is what
//! is left.
//!
//! A share belongs to a directory and not a name: a copy has the same name, and must not sell the same units.
//!
//! A removal takes only what its author had seen, so the receiving half of a concurrent gift survives it.
//! Since format 6, each unit therefore belongs to a *generation*. The first `ADD` writes its marker, a field
//! such as `@18bcfe5680071c3f09a2d4b6`, and the names of its shares end with that. Whatever removes a unit
//! also removes the marker, which is never written again. Shares without their marker cannot be sold.
//!
//! Two sites can each take units for a sale that a client has retried. Since format 7, the stock therefore
//! remembers the [ids](super::counter::ids) of its sales. All sites exclude the same one of the two, so its units
//! return to a share of its site. That needs no further change, and no site can do it twice.
//!
//! `writes.rs` reads, sells and moves units, and `commands.rs` has `QUIPU.STOCK`.

pub(crate) mod commands;
pub(crate) mod writes;

use std::collections::BTreeMap;

use super::hash::Fields;
use crate::causal::Dot;

/// Number of hex digits of the time at which a generation began, and of the random number after it.
const DIGITS: usize = 12;

/// The data directories from whose shares sites sell.
#[derive(Clone, Debug, Default)]
pub struct Directories {
    /// The numbers of this site's directory, and of those that it has replaced.
    own: Vec<u64>,
    /// The directory of each site that was linked since the start.
    others: BTreeMap<String, u64>,
    /// True if units were sold or given away since the last call of `take_traded`.
    has_traded: bool,
}

/// A stock, as this site knows it.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Stock {
    /// The units that this site can sell.
    pub here: i64,
    /// The shares of the other members.
    pub others: BTreeMap<String, i64>,
    /// Unsellable units: those of copied directories and forgotten sites, and those added to a removed stock.
    pub lost: i64,
}

/// The fields of a stock.
#[derive(Default)]
struct StockFields {
    /// The generations that have a marker, ascending.
    generations: Vec<String>,
    /// The shares that can be sold.
    valid: Vec<StockShare>,
    /// The sum of the other shares. Both halves of a gift cancel out.
    removed: i64,
}

/// The units of one generation that may be sold with one directory.
struct StockShare {
    /// The site that ran with the directory when the share was made.
    site: String,
    directory: u64,
    /// The name of the marker, or an empty one if the stock is older than format 6.
    generation: String,
    count: i64,
}

impl StockShare {
    fn name(&self) -> String {
        name_of(&self.site, self.directory, &self.generation)
    }
}

impl Directories {
    /// Creates the state of a site whose directory has no number yet.
    pub(crate) fn new(number: u64) -> Self {
        Self {
            own: vec![number],
            ..Self::default()
        }
    }

    /// Sets the numbers of this site's data directory, and of those that it has replaced. The site must know
    /// every sale from the shares of these directories, and no other site may use them. Without this call,
    /// each incarnation has a new directory.
    pub fn set_own(&mut self, numbers: Vec<u64>) {
        self.own = numbers;
    }

    /// Returns the number of this site's data directory.
    pub fn own(&self) -> u64 {
        self.own.first().copied().unwrap_or(0)
    }

    /// Notes the number of a linked site's data directory.
    pub fn note_other(&mut self, site: &str, number: u64) {
        self.others.insert(site.to_owned(), number);
    }

    /// Returns true if units were sold or given away since the last call. The WAL must be synced before
    /// others learn of it, because after a power cut the site would sell them again.
    pub const fn take_traded(&mut self) -> bool {
        std::mem::replace(&mut self.has_traded, false)
    }

    /// Returns true if this site sells from the shares of a directory.
    fn is_own(&self, directory: u64) -> bool {
        self.own.contains(&directory)
    }

    /// Returns the directory of another site. An earlier release has none.
    fn of_site(&self, site: &str) -> Option<u64> {
        self.others
            .get(site)
            .copied()
            .filter(|directory| *directory > 0)
    }

    const fn note_trade(&mut self) {
        self.has_traded = true;
    }

    /// Returns the site that runs with a directory, if known. `site` ran with it when its share was made.
    fn owner_of<'a>(&'a self, site: &'a str, directory: u64) -> Option<&'a str> {
        let owner = self.others.iter().find(|(_, known)| **known == directory);
        owner
            .map(|(site, _)| &**site)
            .or_else(|| (!self.others.contains_key(site)).then_some(site))
    }
}

impl Stock {
    /// Returns the number of units that are left.
    pub fn left(&self) -> i64 {
        self.others
            .values()
            .fold(self.here, |sum, share| sum.saturating_add(*share))
    }

    /// Returns the reason for which a buyer is refused, if the sites for which `is_reachable` is true have
    /// too little. Sites that cannot be reached may have more than is known.
    pub fn refusal(&self, wanted: i64, is_reachable: impl Fn(&str) -> bool) -> Option<String> {
        let (near, away): (Vec<_>, Vec<_>) =
            self.others.iter().partition(|(site, _)| is_reachable(site));
        let left = near
            .iter()
            .fold(self.here, |sum, (_, share)| sum.saturating_add(**share));
        if left >= wanted {
            return None;
        }
        let away: Vec<String> = away
            .iter()
            .map(|(site, share)| format!("{site} ({share})"))
            .collect();
        Some(match &away[..] {
            [] => format!("SOLDOUT {left} left"),
            _ => format!(
                "UNREACHABLE {left} left here; no link to {}",
                away.join(", ")
            ),
        })
    }
}

fn name_of(site: &str, directory: u64, generation: &str) -> String {
    format!("{site}:{directory:016x}{generation}")
}

fn share_of(field: &str, count: i64) -> Option<StockShare> {
    let (site, rest) = field.rsplit_once(':')?;
    let (directory, generation) = rest.split_at_checked(16)?;
    let directory = u64::from_str_radix(directory, 16).ok()?;
    let is_valid = generation.is_empty() || beginning_of(generation).is_some();
    is_valid.then(|| StockShare {
        site: site.into(),
        directory,
        generation: generation.into(),
        count,
    })
}

/// Returns the time at which a generation began, if this is the name of a marker.
fn beginning_of(marker: &str) -> Option<u64> {
    let is_valid = |digits: &&str| {
        digits.len() == 2 * DIGITS && digits.bytes().all(|digit| digit.is_ascii_hexdigit())
    };
    u64::from_str_radix(&marker.strip_prefix('@').filter(is_valid)?[..DIGITS], 16).ok()
}

pub(crate) fn is_stock(fields: &Fields) -> bool {
    let mut names = fields
        .counters()
        .map(|(field, _)| std::str::from_utf8(field));
    names.any(|field| field.is_ok_and(|field| share_of(field, 0).is_some()))
}

/// Returns true if a change of `site` that passes a test has added to another site's share without a generation.
pub(crate) fn has_old_gift(fields: &Fields, site: &str, test: impl Fn(Dot) -> bool) -> bool {
    fields.counters().any(|(field, counter)| {
        let share = std::str::from_utf8(field)
            .ok()
            .and_then(|field| share_of(field, 0));
        share.is_some_and(|share| share.generation.is_empty() && share.site != site)
            && counter.parts().any(|(dot, _)| test(dot))
    })
}
