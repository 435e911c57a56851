//! Loads a saved run, and checks what may have been edited by hand.

use std::collections::BTreeSet;
use std::path::Path;

use super::{FILE_NAME, SavedRun, VERSION};
use crate::run::fault_nodes::nodes_of;
use crate::text_file::{self, FileError};
use crate::workload::{LastRead, rules};

impl SavedRun {
    /// Loads a saved run from its file, or from the folder of a run.
    pub fn load(path: &Path) -> Result<Self, FileError> {
        let is_folder = path.is_dir();
        let path = if is_folder {
            path.join(FILE_NAME)
        } else {
            path.to_path_buf()
        };
        let fail = |problem: String| FileError {
            task: "replay",
            path: path.clone(),
            problem,
        };
        if is_folder && !path.exists() {
            return Err(fail("the file does not exist".into()));
        }
        let text = text_file::read(&path).map_err(fail)?;
        let saved: Self =
            serde_json::from_slice(text.as_bytes()).map_err(|error| fail(error.to_string()))?;
        if saved.version != VERSION {
            return Err(fail(format!(
                "the format has version {}, but this program reads version {VERSION}",
                saved.version
            )));
        }
        saved
            .options
            .validate()
            .map_err(|error| fail(error.to_string()))?;
        saved.check_script().map_err(fail)?;
        Ok(saved)
    }

    /// Checks a script, which may have been edited by hand. Rejects workers and nodes that do not exist, actions of
    /// another workload, and two final reads by one worker.
    fn check_script(&self) -> Result<(), String> {
        let Some(script) = &self.script else {
            return Ok(());
        };
        let workers = script
            .operations
            .iter()
            .map(|op| op.worker)
            .chain(script.final_reads.iter().copied());
        let last = self.options.workers() - 1;
        if let Some(worker) = workers.max().filter(|worker| *worker > last) {
            return Err(format!(
                "the script uses worker {worker}, but the last worker is {last}"
            ));
        }
        let workload = self.options.workload;
        let is_known = |action| {
            rules(workload)
                .request(action, &LastRead::default())
                .is_some()
        };
        if let Some(op) = script.operations.iter().find(|op| !is_known(&op.action)) {
            return Err(format!(
                "the script contains `{}`, which is not an operation of {workload}",
                op.action
            ));
        }
        let mut readers = BTreeSet::new();
        if let Some(worker) = script
            .final_reads
            .iter()
            .find(|worker| !readers.insert(**worker))
        {
            return Err(format!("the script has two final reads by worker {worker}"));
        }
        let nodes = script
            .faults
            .iter()
            .flat_map(|timed| nodes_of(&timed.fault));
        match nodes.max().filter(|node| *node >= self.options.node_count) {
            Some(node) => {
                let last = self.options.node_count - 1;
                Err(format!(
                    "the script uses node n{node}, but the last node is n{last}"
                ))
            }
            None => Ok(()),
        }
    }
}
