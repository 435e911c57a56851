//! Stocks that several sites sell from without ever selling a piece twice.
//!
//! A stock is a hash. Each field is the part of one data directory, such as `paris:8f3a12bc01234567`, and counts the pieces
//! that may be sold there. Only the site that runs with the directory takes from its part. Others can add to it, so a site never knows too much of its
//! own part, and the sum of all parts is what is left.
//!
//! A part belongs to a directory and not to a name: a copied directory has the same name, and must not sell the same pieces.
//!
//! A removal takes only what its author had seen, so the receiving half of a concurrent gift survives it. Since format 6, each piece
//! therefore belongs to a *generation*. The first `ADD` writes its marker, a field such as `@18bcfe5680071c3f09a2d4b6`, and the names of
//! its parts end with that. Whatever removes a piece also removes the marker, which is never written again. Parts without their marker
//! cannot be sold.

pub(crate) mod commands;

use std::collections::BTreeMap;
use std::ops::Range;

use super::hash::Fields;
use crate::causal::interval;
use crate::database::RESERVED;
use crate::keyspace::Object;
use crate::number::{Number, parse_integer};
use crate::ordered;
use crate::protocol::{Failure, Result};
use crate::store::Store;

/// The first format with generations.
const GENERATIONS: u8 = 6;

/// Number of hexadecimal digits of the time at which a generation began, and of the random number that follows it.
const DIGITS: usize = 12;

/// Longest time for which a site waits until its clock has reached the beginning of a generation, in milliseconds. A later beginning
/// is from a clock that was wrong.
const MAX_WAIT: u64 = 20_000;

/// The data directories from whose parts sites sell.
#[derive(Clone, Debug, Default)]
pub(crate) struct Directories {
    /// The numbers of this site's directory, and of those that it has replaced.
    own: Vec<u64>,
    /// The directory of each site that was linked since the start.
    others: BTreeMap<String, u64>,
    /// True if pieces were sold or given away since the latest look.
    has_traded: bool,
}

/// A stock, as this site knows it.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Stock {
    /// The pieces that this site can sell.
    pub here: i64,
    /// The parts of the other members.
    pub others: BTreeMap<String, i64>,
    /// The pieces that nobody can sell: those of copied directories and forgotten sites, and those added to a stock that was removed.
    pub lost: i64,
}

/// The fields of a stock.
#[derive(Default)]
struct Parts {
    /// The generations that have a marker, ascending.
    generations: Vec<String>,
    /// The parts that can be sold.
    valid: Vec<Part>,
    /// The sum of the other parts. Both halves of a gift cancel out.
    removed: i64,
}

/// The pieces of one generation that may be sold with one directory.
struct Part {
    /// The site that ran with the directory when the part was made.
    site: String,
    directory: u64,
    /// The name of the marker, or an empty one if the stock is older than format 6.
    generation: String,
    count: i64,
}

impl Part {
    /// Returns the name of the field.
    fn name(&self) -> String {
        name_of(&self.site, self.directory, &self.generation)
    }
}

impl Directories {
    /// Creates the state of a site whose directory has no number yet.
    pub(crate) fn new(number: u64) -> Self {
        Self { own: vec![number], ..Self::default() }
    }
}

impl Stock {
    /// Returns the number of pieces that are left.
    pub fn left(&self) -> i64 {
        self.others.values().fold(self.here, |sum, part| sum.saturating_add(*part))
    }

    /// Returns the reason for which a buyer is refused, if the sites for which `is_reachable` is true have too little. Sites that
    /// cannot be reached may have more than is known.
    pub fn refusal(&self, wanted: i64, is_reachable: impl Fn(&str) -> bool) -> Option<String> {
        let (near, away): (Vec<_>, Vec<_>) = self.others.iter().partition(|(site, _)| is_reachable(site));
        let left = near.iter().fold(self.here, |sum, (_, part)| sum.saturating_add(**part));
        if left >= wanted {
            return None;
        }
        let away: Vec<String> = away.iter().map(|(site, part)| format!("{site} ({part})")).collect();
        Some(match &away[..] {
            [] => format!("SOLDOUT {left} left"),
            _ => format!("UNREACHABLE {left} left here; no link to {}", away.join(", ")),
        })
    }
}

impl Store {
    /// Sets the numbers of this site's data directory, and of those that it has replaced. The site must know every sale from the parts of
    /// these directories, and no other site may use them. Without this call, each incarnation has a new directory.
    pub fn set_directories(&mut self, numbers: Vec<u64>) {
        self.directories.own = numbers;
    }

    /// Returns the number of this site's data directory.
    pub fn directory(&self) -> u64 {
        self.directories.own.first().copied().unwrap_or(0)
    }

    /// Notes the number of a linked site's data directory.
    pub fn note_directory(&mut self, site: &str, number: u64) {
        self.directories.others.insert(site.to_owned(), number);
    }

    /// Returns true if pieces were sold or given away since the last call. The log must be synced before others learn of it, because
    /// after a power cut the site would sell them again.
    pub const fn take_traded(&mut self) -> bool {
        std::mem::replace(&mut self.directories.has_traded, false)
    }

    /// Returns a stock. Without the key there is nothing left.
    pub(crate) fn stock_at(&self, name: &[u8]) -> Result<Stock> {
        let Parts { valid, removed, .. } = self.parts(name)?;
        let others = ordered::collect(self.other_sites().map(|site| (site, 0)));
        let mut stock = Stock { here: 0, others, lost: removed.max(0) };
        for Part { site, directory, count, .. } in valid {
            let sum = match self.owner_of(&site, directory).and_then(|owner| stock.others.get_mut(owner)) {
                _ if self.directories.own.contains(&directory) => &mut stock.here,
                Some(others) => others,
                None => &mut stock.lost,
            };
            // Without generations, a sale at the same time as a removal of the key leaves a negative part.
            *sum = sum.saturating_add(count.max(0));
        }
        Ok(stock)
    }

    /// Returns the stock under a key, as it is stored, or an empty one if the key has something else.
    pub fn stock(&self, name: &[u8]) -> Stock {
        self.stock_at(name).unwrap_or_default()
    }

    /// Returns the end of the cells in which keys can be.
    pub fn cells(&self) -> u32 {
        u32::try_from(self.keys.table().end()).unwrap_or(u32::MAX)
    }

    /// Returns the stocks at some cells of which this site has pieces, with their number.
    pub fn own_stocks(&self, cells: Range<u32>) -> Vec<(Vec<u8>, i64)> {
        let names = cells.filter_map(|cell| Some(self.keys.at(cell)?.0));
        let stocks = names.map(|name| (name.to_vec(), self.stock(name).here));
        stocks.filter(|(_, pieces)| *pieces > 0).collect()
    }

    /// Adds pieces to this site's part.
    pub(crate) fn add_stock(&mut self, name: &[u8], count: i64) {
        self.refresh(name);
        let Parts { generations, valid, .. } = self.parts(name).unwrap_or_default();
        let generation = match generations.into_iter().find(|generation| self.has_reached(generation)) {
            Some(generation) => generation,
            None if self.format < GENERATIONS || valid.iter().any(|part| part.generation.is_empty()) => {
                String::new()
            }
            None => self.begin_generation(name),
        };
        let field = name_of(self.id().node.as_str(), self.directory(), &generation);
        // What is missing was sold from a stock that others had removed.
        let missing = valid.iter().find(|part| part.name() == field).map_or(0, |part| part.count.min(0));
        self.increment_field(name, field.as_bytes(), Number::from(count.saturating_sub(missing)));
    }

    /// Takes pieces from this site's parts, and returns how many are of each generation. Takes none if it has too few for now.
    pub(crate) fn take_stock(&mut self, name: &[u8], mut count: i64) -> Option<Vec<(String, i64)>> {
        let own = self.parts_for(name, count)?;
        self.refresh(name);
        let mut all = Vec::new();
        for part in own {
            let taken = part.count.min(count);
            if taken > 0 {
                self.increment_field(name, part.name().as_bytes(), Number::from(-taken));
                all.push((part.generation, taken));
                count -= taken;
            }
        }
        self.directories.has_traded = true;
        Some(all)
    }

    /// Moves pieces from this site's part to that of another site. Returns false if the other site is not linked, or this one has too
    /// few for now.
    pub fn give_stock(&mut self, name: &[u8], count: i64, site: &str) -> bool {
        let Some(directory) = self.linked_directory(site) else { return false };
        let Some(taken) = self.take_stock(name, count) else { return false };
        for (generation, count) in taken {
            self.increment_field(name, name_of(site, directory, &generation).as_bytes(), Number::from(count));
        }
        true
    }

    /// Returns the directory of a linked site. An earlier release has none.
    pub(crate) fn linked_directory(&self, site: &str) -> Option<u64> {
        self.directories.others.get(site).copied().filter(|directory| *directory > 0 && self.is_present(site))
    }

    /// Refuses another name for a stock of which others have pieces. They could be selling these under the old name.
    pub(crate) fn check_stock_stays(&self, name: &[u8]) -> Result {
        let Ok(parts) = self.parts(name) else { return Ok(()) };
        // Any other hash can have fields that look like parts without a generation.
        let is_part =
            |part: &Part| !part.generation.is_empty() || self.other_sites().any(|site| site == part.site);
        match parts
            .valid
            .iter()
            .find(|part| part.count > 0 && !self.directories.own.contains(&part.directory) && is_part(part))
        {
            Some(Part { site, .. }) => Err(Failure::from(format!(
                "ERR {site} has units of this stock, and could sell them twice: collect them here with QUIPU.STOCK GIVE"
            ))),
            None => Ok(()),
        }
    }

    /// Gives a stock that was just copied to a key a generation of its own. The old markers could bring back what was removed.
    pub(crate) fn renew_stock(&mut self, name: &[u8]) {
        let Some(parts) = self.parts(name).ok().filter(|parts| !parts.generations.is_empty()) else { return };
        let generation = if self.format < GENERATIONS { String::new() } else { self.begin_generation(name) };
        for marker in &parts.generations {
            self.clear_field(name, marker.as_bytes());
        }
        for part in parts.valid {
            self.clear_field(name, part.name().as_bytes());
            self.increment_field(
                name,
                name_of(&part.site, part.directory, &generation).as_bytes(),
                Number::from(part.count),
            );
        }
    }

    /// Returns true if this site can sell pieces now.
    pub(crate) fn can_take_stock(&self, name: &[u8], count: i64) -> bool {
        self.parts_for(name, count).is_some()
    }

    /// Returns the parts from which this site can sell now, if they have enough.
    fn parts_for(&self, name: &[u8], count: i64) -> Option<Vec<Part>> {
        let mut own = self.parts(name).ok()?.valid;
        own.retain(|part| {
            part.count > 0
                && self.directories.own.contains(&part.directory)
                && self.has_reached(&part.generation)
        });
        (own.iter().fold(0, |sum: i64, part| sum.saturating_add(part.count)) >= count).then_some(own)
    }

    /// Reads the fields of a stock. Without the key there are none.
    fn parts(&self, name: &[u8]) -> Result<Parts> {
        let (mut generations, mut valid) = (Vec::new(), Vec::new());
        for (field, value) in
            self.fields(name)?.into_iter().flat_map(|fields| fields.pairs(&self.incarnations))
        {
            let field = std::str::from_utf8(field).map_err(|_| Failure::WRONG_TYPE)?;
            if beginning_of(field).is_some() {
                generations.push(field.to_owned());
            } else {
                valid.push(part_of(field, parse_integer(&value).unwrap_or(0)).ok_or(Failure::WRONG_TYPE)?);
            }
        }
        ordered::sort(&mut generations);
        // A generation begins only where there are no older parts, so these remain of a stock that was removed.
        let is_removed = |part: &mut Part| {
            !(generations.contains(&part.generation) || generations.is_empty() && part.generation.is_empty())
        };
        let removed =
            valid.extract_if(.., is_removed).fold(0, |sum: i64, part| sum.saturating_add(part.count));
        Ok(Parts { generations, valid, removed })
    }

    /// Writes the marker of a new generation, and returns its name.
    fn begin_generation(&mut self, name: &[u8]) -> String {
        let mask = (1 << (4 * DIGITS)) - 1;
        let (time, random) = (interval(self.now).max(self.passed(name)), self.rng.u64(..) ^ self.directory());
        let marker = format!("@{:0DIGITS$x}{:0DIGITS$x}", time & mask, random & mask);
        self.write_field(name, marker.as_bytes(), b"0");
        marker
    }

    /// Returns true if this site's clock has reached the beginning of a generation. Until then, an expiry of an earlier stock could
    /// remove a sale, and leave the marker and the pieces.
    fn has_reached(&self, generation: &str) -> bool {
        beginning_of(generation).is_none_or(|time| time <= self.now || time - self.now > MAX_WAIT)
    }

    /// Returns the site that runs with a directory, if that is known. `site` is the one that ran with it when its part was made.
    fn owner_of<'a>(&'a self, site: &'a str, directory: u64) -> Option<&'a str> {
        let owner = self.directories.others.iter().find(|(_, known)| **known == directory);
        owner
            .map(|(site, _)| &**site)
            .or_else(|| (!self.directories.others.contains_key(site)).then_some(site))
    }

    /// Returns the names of the other members and of all linked sites.
    fn other_sites(&self) -> impl Iterator<Item = String> {
        let members = self
            .fields(RESERVED)
            .ok()
            .flatten()
            .into_iter()
            .flat_map(|fields| fields.pairs(&self.incarnations));
        let members = members.filter_map(|(site, _)| std::str::from_utf8(site).ok().map(str::to_owned));
        let is_other =
            |site: &String| !site.is_empty() && !site.starts_with('\0') && site != self.id().node.as_str();
        members.chain(self.linked_sites().cloned()).filter(is_other)
    }
}

/// Returns true if a key has parts of a stock, shown or expired.
pub(crate) fn is_stock(object: &Object) -> bool {
    let all = std::iter::once(object).chain(object.expired.iter().map(|expired| &expired.content));
    let mut counters = all.filter_map(Object::part::<Fields>).flat_map(Fields::counters);
    counters.any(|(field, _)| std::str::from_utf8(field).is_ok_and(|field| part_of(field, 0).is_some()))
}

fn name_of(site: &str, directory: u64, generation: &str) -> String {
    format!("{site}:{directory:016x}{generation}")
}

/// Reads the field of a part.
fn part_of(field: &str, count: i64) -> Option<Part> {
    let (site, rest) = field.rsplit_once(':')?;
    let (directory, generation) = rest.split_at_checked(16)?;
    let directory = u64::from_str_radix(directory, 16).ok()?;
    let is_valid = generation.is_empty() || beginning_of(generation).is_some();
    is_valid.then(|| Part { site: site.to_owned(), directory, generation: generation.to_owned(), count })
}

/// Returns the time at which a generation began, if this is the name of a marker.
fn beginning_of(marker: &str) -> Option<u64> {
    let is_valid =
        |digits: &&str| digits.len() == 2 * DIGITS && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    u64::from_str_radix(&marker.strip_prefix('@').filter(is_valid)?[..DIGITS], 16).ok()
}
