//! Clocks that are wrong. The host finds out which ones are.

use quipu_crdt::NodeName;

use super::Store;
use crate::protocol::{Failure, Result};

impl Store {
    /// Sets a clock back that was wrong, however small the difference is. Keys that it has hidden too early appear again.
    pub fn set_time_back(&mut self, now: u64) {
        self.seal();
        self.now = self.now.min(now.saturating_sub(self.lag));
        self.keys.set_time(self.now);
        self.note_time();
    }

    /// Returns the time of the latest change of any site, rounded down, or 0 in format 4.
    pub fn latest_write(&self) -> u64 {
        let incarnations = (0..).zip(self.incarnations.all_known()).filter(|(_, known)| **known > 0);
        incarnations.map(|(incarnation, _)| self.incarnations.clock(incarnation)).max().unwrap_or(0)
    }

    /// Notes the sites that may not become a home because of their clocks.
    pub fn note_wrong_clocks(&mut self, sites: Vec<NodeName>) {
        self.wrong_clocks = sites;
    }

    /// Refuses a site as a home if its clock is wrong.
    pub(crate) fn check_clock_of(&self, site: &str) -> Result {
        if self.wrong_clocks.iter().any(|wrong| wrong.as_str() == site) {
            return Err(Failure::from(format!(
                "ERR the clock of {site} is wrong or not compared yet, so it cannot become the home: see clock_status in its INFO"
            )));
        }
        Ok(())
    }
}
