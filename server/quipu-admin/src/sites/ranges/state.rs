//! The state of a running process, as far as a move depends on it.

use std::collections::{BTreeMap, BTreeSet};

use quipu_server::numbers;

use crate::sites::election::parse_info_fields;

/// The ranges and the resources of a process.
#[derive(Clone, Debug)]
pub(super) struct ProcessState {
    /// The address under which it was asked.
    pub(super) address: String,
    pub(super) id: String,
    /// Its setting `hold`. It may not have received all of these yet.
    pub(super) wanted: BTreeSet<u16>,
    /// The ranges of which it has data, even if it no longer should.
    pub(super) held: BTreeSet<u16>,
    /// The fields of `INFO`. Earlier releases lack some.
    info: BTreeMap<String, String>,
}

impl ProcessState {
    pub(super) fn parse(address: String, id: String, hold: &str, info: &str) -> Self {
        let fields = parse_info_fields(info).into_iter();
        let info: BTreeMap<_, _> = fields
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        Self {
            address,
            id,
            wanted: parse_ranges(Some(hold)),
            held: parse_ranges(info.get("ranges_held").map(String::as_str)),
            info,
        }
    }

    pub(super) fn field(&self, name: &str) -> Option<&str> {
        self.info.get(name).map(String::as_str)
    }

    /// Returns a numeric field, or 0 if it is missing.
    pub(super) fn number(&self, name: &str) -> u64 {
        self.field(name)
            .and_then(|text| text.parse().ok())
            .unwrap_or(0)
    }

    /// Returns the id that all processes of its machine share. Witnesses and releases up to 0.1.4 report none.
    pub(super) fn machine(&self) -> Option<&str> {
        self.field("machine_id")
    }

    /// Returns the ranges of all processes of its machine, according to the layout.
    pub(super) fn machine_ranges(&self) -> BTreeSet<u16> {
        parse_ranges(self.field("machine_ranges"))
    }

    /// Returns the wanted ranges that it has not received completely.
    pub(super) fn loading(&self) -> BTreeSet<u16> {
        let caught_up = self
            .field("ranges_caught_up")
            .or_else(|| self.field("ranges_held"));
        &self.wanted - &parse_ranges(caught_up)
    }

    pub(super) fn has(&self, range: u16) -> bool {
        self.wanted.contains(&range) || self.held.contains(&range)
    }

    /// Returns true if both are processes of one machine.
    pub(super) fn is_beside(&self, other: &Self) -> bool {
        self.id == other.id || self.machine().is_some() && self.machine() == other.machine()
    }

    /// Returns the failure of NATS that keeps the process from moving ranges.
    pub(super) fn nats_problem(&self) -> Option<&str> {
        // Without access to the layout, ranges move all the same. They always do in 0.1.5, which lacks this field.
        let needs_layout = self.field("assignment_denied") == Some("0");
        self.field("shared_log_problem")
            .or_else(|| self.field("assignment_problem").filter(|_| needs_layout))
    }

    /// Returns true if the elected home of a range has no majority without the vote of this process.
    pub(super) fn is_needed_voter(&self, range: u16) -> bool {
        let line = self
            .field(&format!("home_range{range}"))
            .unwrap_or_default();
        let part = |name| line.split(',').find_map(|part| part.strip_prefix(name));
        let votes = |voters: &str| {
            voters
                .split('|')
                .any(|voter| Some(voter) == self.field("site"))
        };
        part("voters=").is_some_and(votes)
            && part("spare_voters=").and_then(|spare| spare.parse::<i64>().ok()) < Some(1)
    }
}

fn parse_ranges(text: Option<&str>) -> BTreeSet<u16> {
    text.and_then(numbers).into_iter().flatten().collect()
}
