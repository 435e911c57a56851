//! A saved run, which can be replayed exactly: `run.json`.

#[cfg(not(target_family = "wasm"))]
mod load;

use serde::{Deserialize, Serialize};

use crate::history::{Options, Plan, Script};
use crate::world::HashSeeds;

/// The file's name in a run's directory.
pub const FILE_NAME: &str = "run.json";

/// Everything that determines a run in virtual time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SavedRun {
    /// Version of this format.
    pub version: u32,
    /// The built-in node and its settings, or the program, as command-line arguments.
    pub node_arguments: Vec<String>,
    /// The test's options, seed included.
    pub options: Options,
    /// Seed of the simulated world. It differs from [`crate::run::world_seed`] of the options' seed only in shrunk
    /// runs.
    pub world_seed: u64,
    /// The operations and faults; `None` if they are drawn from the seed.
    pub script: Option<Script>,
    /// The user's program; `None` for a built-in node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<SavedProgram>,
}

/// The user's program in a saved run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedProgram {
    /// The working directory of the command, to which paths in the node's arguments are relative.
    pub directory: String,
    /// The hash of the program's code, in hexadecimal. Other code may produce another run from the same seed.
    pub hash: String,
    /// The rule for Python's hash seeds.
    #[serde(default)]
    pub hash_seeds: HashSeeds,
}

/// The current version of the format.
pub const VERSION: u32 = 1;

impl SavedRun {
    /// The operations and faults to run: the saved ones, or else those drawn from the seed.
    pub fn plan(&self) -> Plan {
        self.script.clone().map_or(Plan::Random, Plan::Script)
    }

    /// The content of the file.
    pub fn to_text(&self) -> String {
        serde_json::to_string_pretty(self).expect("plain data can always be written as JSON") + "\n"
    }
}
