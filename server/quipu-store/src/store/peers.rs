//! The host's view of the other sites. It decides which of them can become a home or get units of a stock.

use std::collections::BTreeSet;

use quipu_crdt::NodeName;

use crate::protocol::{ErrorReply, Result};
use crate::types::raft_group::Voter;

/// The status of the other sites, as the host reports it.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct PeerStatus {
    linked: BTreeSet<String>,
    /// The linked sites that have announced their departure.
    leaving: BTreeSet<String>,
    /// The sites that may not become a home because of their clocks.
    wrong_clocks: Vec<NodeName>,
    /// The sites that could be the first voters of an elected home, the best first.
    candidates: Vec<Voter>,
}

impl PeerStatus {
    /// Sets whether another site is linked. Moving a home to an unlinked site needs `FORCE`.
    pub fn set_linked(&mut self, site: &str, is_linked: bool) {
        if is_linked {
            self.linked.insert(site.to_owned());
        } else {
            self.linked.remove(site);
            self.leaving.remove(site);
        }
    }

    /// Sets whether a linked site is leaving. It then gets no home, no units of stocks, and no place among first voters.
    pub fn set_leaving(&mut self, site: &str, is_leaving: bool) {
        if is_leaving {
            self.leaving.insert(site.to_owned());
            self.candidates.retain(|voter| voter.name.as_str() != site);
        } else {
            self.leaving.remove(site);
        }
    }

    /// Sets the sites that may not become a home because of their clocks.
    pub fn set_wrong_clocks(&mut self, sites: Vec<NodeName>) {
        self.wrong_clocks = sites;
    }

    /// Sets the sites that could be the first voters of an elected home, the best first.
    pub fn set_candidates(&mut self, candidates: Vec<Voter>) {
        self.candidates = candidates;
    }

    /// Returns the sites that could be the first voters of a Raft group.
    pub fn candidates(&self) -> &[Voter] {
        &self.candidates
    }

    /// Takes over the links of a store that this one replaces.
    pub(super) fn take_over_from(&mut self, old: &mut Self) {
        self.linked = std::mem::take(&mut old.linked);
        self.leaving = std::mem::take(&mut old.leaving);
    }

    pub(crate) const fn linked(&self) -> &BTreeSet<String> {
        &self.linked
    }

    /// Fails if a site is leaving.
    pub(crate) fn check_staying(&self, site: &str) -> Result {
        if self.leaving.contains(site) {
            return Err(format!("ERR {site} is stopping or leaving: name another site").into());
        }
        Ok(())
    }

    /// Fails if a site cannot become a home because its clock is wrong or has not been compared yet.
    pub(crate) fn check_clock(&self, site: &str) -> Result {
        if self.wrong_clocks.iter().any(|wrong| wrong.as_str() == site) {
            return Err(ErrorReply::from(format!(
                "ERR the clock of {site} is wrong or not compared yet, so it cannot become the home: see clock_status in its INFO"
            )));
        }
        Ok(())
    }
}
