//! The result of an import or of following a Redis.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use quipu_rdb::Omission;

/// Maximum number of keys that a summary names for each reason.
const MAX_NAMES: usize = 10;

/// Maximum number of reasons. Some errors contain the name of their key.
const MAX_REASONS: usize = 50;

/// Maximum length of a name or reason, in bytes.
pub(super) const MAX_NAME: usize = 200;

/// The result of an import so far.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// Number of imported keys.
    pub keys: u64,
    /// Number of libraries of functions.
    pub libraries: u64,
    /// Number of commands.
    pub commands: u64,
    /// Number of keys that had expired.
    pub expired: u64,
    /// Everything that the server lacks, by reason.
    pub left_out: BTreeMap<String, LeftOut>,
    /// Remarks on the files. Unlike `left_out`, they do not make the import incomplete.
    pub warnings: BTreeSet<String>,
}

/// Keys or commands that are left out for one reason.
#[derive(Clone, Debug, Default)]
pub struct LeftOut {
    /// The number of keys or commands.
    pub count: u64,
    /// The names of the first ones.
    pub names: Vec<String>,
}

impl LeftOut {
    /// Returns the count, the reason and the first names as one line.
    pub fn describe(&self, reason: &str) -> impl fmt::Display + use<> {
        let colon = if self.names.is_empty() { "" } else { ": " };
        let more = if self.names.len() == MAX_NAMES && self.count > MAX_NAMES as u64 {
            ", ..."
        } else {
            ""
        };
        format!(
            "{} ({reason}){colon}{}{more}",
            self.count,
            self.names.join(", ")
        )
    }
}

impl Summary {
    /// Adds the result of another server. Every server loads the same libraries, so their number is not summed.
    pub fn add(&mut self, other: &Self) {
        self.keys += other.keys;
        self.libraries = self.libraries.max(other.libraries);
        self.commands += other.commands;
        self.expired += other.expired;
        self.warnings.extend(other.warnings.iter().cloned());

        for (reason, more) in &other.left_out {
            let left_out = self.left_out.entry(reason.clone()).or_default();
            left_out.count += more.count;
            let room = MAX_NAMES.saturating_sub(left_out.names.len());
            left_out.names.extend(more.names.iter().take(room).cloned());
        }
    }

    /// Returns the number of keys and commands that are left out.
    pub(super) fn total_left_out(&self) -> u64 {
        self.left_out.values().map(|left_out| left_out.count).sum()
    }

    /// Counts state that the exporting server has left out. Each of its ranges repeats the notes on users and modes.
    pub(super) fn add_omission(&mut self, omission: &Omission) {
        let reason = format!("the export lacks {}", omission.what);
        let example = omission.example.escape_ascii().to_string();
        let known = self.left_out.get(&reason);
        if !known.is_some_and(|known| known.names.contains(&example)) {
            self.leave_out(&reason, &omission.example, omission.count);
        }
    }

    /// Counts keys or commands that are left out. `name` can be empty.
    pub(super) fn leave_out(&mut self, reason: &str, name: &[u8], count: u64) {
        if count == 0 {
            return;
        }

        let reason = &reason[..reason.floor_char_boundary(MAX_NAME)];
        let has_room = self.left_out.len() < MAX_REASONS || self.left_out.contains_key(reason);
        let reason = if has_room { reason } else { "other errors" };

        let left_out = self.left_out.entry(reason.to_owned()).or_default();
        left_out.count += count;
        if left_out.names.len() < MAX_NAMES && !name.is_empty() {
            let name = name[..name.len().min(MAX_NAME)].escape_ascii().to_string();
            if !left_out.names.contains(&name) {
                left_out.names.push(name);
            }
        }
    }
}
