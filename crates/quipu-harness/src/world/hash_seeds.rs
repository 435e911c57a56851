//! The seeds with which nodes in Python hash their strings in virtual time. They determine the order of sets.

use serde::{Deserialize, Serialize};

/// The rule that gives each node in Python its hash seed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HashSeeds {
    /// Each start of a node draws one, and so needs a new host. Saved runs that name no rule have this one.
    #[default]
    PerStart,
    /// Each node has its own, which changes when it restarts. All runs have the same few, and share their hosts.
    PerNode,
}
