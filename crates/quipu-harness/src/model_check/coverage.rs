//! The executions that a search has covered.

use std::fmt;

use serde_json::{Value as Json, json};

use super::nodes::Effort;
use crate::text::{counted, with_commas};

/// The executions that a search has covered.
#[derive(Clone, Debug, Default)]
pub struct Coverage {
    /// The levels that were searched completely, summed up for each scenario.
    pub levels: Vec<Level>,
    /// The first limit that kept a scenario from its required depth, if one did.
    pub limit: Option<Limit>,
    /// The level in which it was reached, in words.
    pub unfinished: Option<String>,
    /// The number of fixed schedules that passed.
    pub schedules: usize,
    /// The most swaps in a row that a node has lost in one of them.
    pub lost_swaps: usize,
    /// The number of faults that were placed, over all executions.
    pub faults: u64,
    /// The work of the search.
    pub effort: Effort,
}

/// The executions of some operations, up to a depth.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Level {
    /// The operations in words: `add 1 at n0, add 2 at n1`.
    pub scenario: String,
    /// Their number.
    pub operations: usize,
    /// The maximum number of faults. `None` for replicas, which get any number.
    pub faults: Option<u8>,
    /// The maximum number of departures from the default order. `None` for replicas, which get any number.
    pub delays: Option<u8>,
    /// The number of executions.
    pub executions: u64,
}

/// A limit of a search, with its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// The starts of nodes.
    Starts(u64),
    /// The steps of nodes.
    Steps(u64),
    /// The states of the search.
    States(u64),
    /// Several failures that fresh nodes did not repeat. They show that the search's shortcuts do not fit the node.
    Unrepeatable,
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (count, noun) = match *self {
            Self::Starts(count) => (count, "program start"),
            Self::Steps(count) => (count, "step"),
            Self::States(count) => (count, "state"),
            Self::Unrepeatable => return f.write_str("executions that cannot be repeated"),
        };
        f.write_str(&counted(with_commas(count.into()), noun))
    }
}

impl Level {
    /// The operations and the faults, in words.
    pub fn describe(&self) -> String {
        let variety = match (self.faults, self.delays) {
            (Some(0), Some(0)) => "in order, no fault".into(),
            (Some(faults), Some(delays)) => format!(
                "up to {} or {}",
                counted(faults, "fault"),
                counted(delays, "delay")
            ),
            _ => "any order of merges".into(),
        };
        format!("{}; {variety}", self.scenario)
    }
}

impl Coverage {
    /// Notes a required level that a limit has left unfinished.
    pub(super) fn give_up(&mut self, limit: Limit, level: &Level) {
        self.limit.get_or_insert(limit);
        self.unfinished.get_or_insert_with(|| level.describe());
    }

    /// Adds a level without a failure to the others of its scenario.
    pub(super) fn complete(&mut self, level: Level) {
        let faults = u64::from(level.faults.unwrap_or(0)).saturating_mul(level.executions);
        self.faults = self.faults.saturating_add(faults);

        let mut known = self.levels.iter_mut();
        let Some(known) = known.find(|known| known.scenario == level.scenario) else {
            return self.levels.push(level);
        };
        known.faults = known.faults.max(level.faults);
        known.delays = known.delays.max(level.delays);
        known.executions = known.executions.saturating_add(level.executions);
    }

    /// The number of executions in all complete levels.
    pub fn executions(&self) -> u64 {
        let counts = self.levels.iter().map(|level| level.executions);
        counts.fold(0, u64::saturating_add)
    }

    /// Says what a search without a failure has covered, in clauses without a full stop. The first is a summary.
    pub fn clauses(&self) -> Vec<String> {
        let mut clauses = vec![self.summary()];
        if self.lost_swaps > 1 {
            let swaps = self.lost_swaps;
            clauses.push(format!(
                "the sum stays right after {swaps} failed compare-and-swaps in a row"
            ));
        }
        if let Some(level) = &self.unfinished {
            clauses.push(format!("not every execution was tried for: {level}"));
        }
        clauses
    }

    fn summary(&self) -> String {
        let levels = || self.levels.iter();
        let Some(operations) = levels().map(|level| level.operations).max() else {
            return "no execution could be searched to its end".into();
        };

        let has_merges = levels().any(|level| level.faults.is_none());
        let has_delays = levels().any(|level| level.delays > Some(0));
        let faults = levels().filter_map(|level| level.faults).max().unwrap_or(0);
        let variety = match (has_delays, faults) {
            _ if has_merges => ", with lost, repeated and late messages".into(),
            (false, 0) => String::new(),
            (true, 0) => ", in different orders".into(),
            _ => format!(
                ", in different orders and with up to {}",
                counted(faults, "fault")
            ),
        };

        let executions = counted(with_commas(self.executions().into()), "execution");
        let requests = counted(operations, "request");
        format!("no failure in {executions} of up to {requests}{variety}")
    }

    /// The coverage as it appears in reports.
    pub fn to_json(&self) -> Json {
        let level = |level: &Level| {
            json!({
                "operations": level.scenario,
                "faults": level.faults,
                "delays": level.delays,
                "executions": level.executions,
            })
        };
        json!({
            "executions": self.executions(),
            "levels": self.levels.iter().map(level).collect::<Json>(),
            "limit": self.limit.map(|limit| limit.to_string()),
            "unfinished": self.unfinished,
            "schedules": self.schedules,
            "lost-swaps": self.lost_swaps,
            "starts": self.effort.starts,
            "steps": self.effort.steps,
        })
    }
}
