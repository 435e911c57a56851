//! The executions that a search has covered.

use std::fmt;

use serde_json::{Value as Json, json};

use super::nodes::Effort;
use crate::text::{counted, with_commas};

/// The executions that a search has covered.
#[derive(Clone, Debug, Default)]
pub struct Coverage {
    /// The deepest level of each scenario that was searched completely.
    pub levels: Vec<Level>,
    /// The limit that ended the search, if one did.
    pub limit: Option<Limit>,
    /// The level in which it was reached, in words.
    pub unfinished: Option<String>,
    /// The number of fixed schedules that passed.
    pub schedules: usize,
    /// The most swaps in a row that a node has lost in one of them.
    pub lost_swaps: usize,
    /// The number of faults that were placed, over all states.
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
    /// The failures that fresh nodes did not repeat. They show that the search's shortcuts do not fit the node.
    FalseAlarms(u64),
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (count, noun) = match *self {
            Self::Starts(count) => (count, "node start"),
            Self::Steps(count) => (count, "step"),
            Self::States(count) => (count, "state"),
            Self::FalseAlarms(count) => (count, "false alarm"),
        };
        f.write_str(&counted(with_commas(count.into()), noun))
    }
}

impl Level {
    /// The operations and the faults, in words.
    pub fn describe(&self) -> String {
        match self.faults {
            None => format!("{}; any order of merges", self.scenario),
            Some(0) => format!("{}; no fault", self.scenario),
            Some(faults) => format!("{}; up to {}", self.scenario, counted(faults, "fault")),
        }
    }
}

impl Coverage {
    /// Notes the level that is being searched.
    pub(super) fn begin(&mut self, level: &Level) {
        self.unfinished = Some(level.describe());
    }

    /// Adds a level without a failure. It replaces the shallower level of the same scenario, which it includes.
    pub(super) fn complete(&mut self, level: Level) {
        self.unfinished = None;
        let mut known = self.levels.iter_mut();
        match known.find(|known| known.scenario == level.scenario) {
            Some(known) => *known = level,
            None => self.levels.push(level),
        }
    }

    /// The number of executions in all complete levels.
    pub fn executions(&self) -> u64 {
        let counts = self.levels.iter().map(|level| level.executions);
        counts.fold(0, u64::saturating_add)
    }

    /// Says what a search without a failure has covered, in clauses without a full stop.
    pub fn clauses(&self) -> Vec<String> {
        let mut clauses = Vec::new();
        if let Some(operations) = self.levels.iter().map(|level| level.operations).max() {
            let executions = counted(with_commas(self.executions().into()), "execution");
            let scenarios = counted(self.levels.len(), "scenario");
            let operations = counted(operations, "operation");
            clauses.push(format!(
                "no failure in all {executions} of {scenarios} with up to {operations}"
            ));
        }

        if self.lost_swaps > 1 {
            let swaps = self.lost_swaps;
            clauses.push(format!(
                "no failure when a rival wins {swaps} swaps in a row"
            ));
        }
        if let Some((limit, level)) = self.limit.zip(self.unfinished.as_ref()) {
            clauses.push(format!(
                "the limit of {limit} cut the search short at: {level}"
            ));
        }
        clauses
    }

    /// The coverage as it appears in reports.
    pub fn to_json(&self) -> Json {
        let level = |level: &Level| {
            json!({
                "operations": level.scenario,
                "faults": level.faults,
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
