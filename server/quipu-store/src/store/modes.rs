//! The consistency mode of each key, by prefix.
//!
//! A mode does not name a site, so the choice of a mode stays valid when the home moves.

use std::collections::{BTreeMap, BTreeSet};

use crate::mode::Mode;
use crate::types::{Home, ModeChoice};

/// The operators' latest choice for each prefix.
pub(super) type ModeChoices = BTreeMap<Vec<u8>, ModeChoice>;

/// The modes that result from the operators' choices and from the homes.
#[derive(Clone)]
pub(super) struct ModeTable {
    /// The mode of keys that have none of the prefixes.
    default: Mode,
    /// The prefixes, sorted. Among the prefixes that match a key, the longest is the last.
    prefixes: Vec<(Vec<u8>, Mode)>,
    /// A Bloom filter of the prefixes' first two bytes. Most keys need no search.
    filter: [bool; 256],
}

impl Default for ModeTable {
    fn default() -> Self {
        Self::new(&BTreeMap::new(), &BTreeMap::new())
    }
}

impl ModeTable {
    pub(super) fn new(choices: &ModeChoices, homes: &BTreeMap<Vec<u8>, Home>) -> Self {
        let chosen = || {
            choices
                .iter()
                .filter_map(|(prefix, choice)| Some((prefix, choice.mode?)))
        };
        let mode_of = |key: &[u8]| {
            let home = homes.iter().rfind(|(prefix, _)| key.starts_with(prefix));
            let Some((home, _)) = home.filter(|(_, home)| !home.site.is_empty()) else {
                return Mode::Local;
            };
            match chosen().rfind(|(prefix, _)| key.starts_with(prefix)) {
                Some((prefix, mode)) if prefix.len() >= home.len() => mode,
                _ if home.is_empty() => Mode::Decisions,
                // Without a choice, a non-empty prefix with a home of its own runs all its commands there.
                _ => Mode::Strong,
            }
        };

        let names: BTreeSet<_> = chosen()
            .map(|(prefix, _)| prefix)
            .chain(homes.keys())
            .filter(|prefix| !prefix.is_empty())
            .collect();
        // The filter hashes two bytes, so a shorter prefix matches every slot.
        let mut filter = [names.iter().any(|prefix| prefix.len() < 2); 256];
        for prefix in &names {
            filter[hash(prefix)] = true;
        }

        Self {
            default: mode_of(b""),
            filter,
            prefixes: names
                .into_iter()
                .map(|prefix| (prefix.clone(), mode_of(prefix)))
                .collect(),
        }
    }

    #[inline]
    pub(super) fn of_key(&self, key: &[u8]) -> Mode {
        if self.filter[hash(key)] {
            self.search(key)
        } else {
            self.default
        }
    }

    fn search(&self, key: &[u8]) -> Mode {
        let has = |prefix: &[u8]| prefix.first() == key.first() && key.starts_with(prefix);
        self.prefixes
            .iter()
            .rfind(|(prefix, _)| has(prefix))
            .map_or(self.default, |(_, mode)| *mode)
    }

    /// Returns each prefix with its mode, beginning with the empty one.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&[u8], Mode)> {
        let prefixes = self
            .prefixes
            .iter()
            .map(|(prefix, mode)| (&prefix[..], *mode));
        std::iter::once((&[][..], self.default)).chain(prefixes)
    }
}

/// Returns the slot of a key in the filter, from its first two bytes.
#[inline]
const fn hash(key: &[u8]) -> usize {
    if let [first, second, ..] = key {
        first.wrapping_add(second.wrapping_mul(37)) as usize
    } else {
        0
    }
}
