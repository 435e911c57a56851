//! Loads a saved run, and checks what may have been edited by hand.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use super::{FILE_NAME, SavedRun, VERSION};
use crate::file_error::FileError;
use crate::history::{Action, OptionError, Workload};
use crate::run::fault_nodes::nodes_of;
use crate::workload::{ClientView, rules};

/// The reason why a file is not a run that can be replayed.
#[derive(Debug, thiserror::Error)]
enum LoadError {
    #[error("the file does not exist")]
    Missing,
    #[error(transparent)]
    Read(#[from] io::Error),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("the format has version {0}, but this program reads version {VERSION}")]
    Version(u32),
    #[error(transparent)]
    Options(#[from] OptionError),
    #[error("the script uses worker {worker}, but the last worker is {last}")]
    NoSuchWorker { worker: u32, last: u32 },
    #[error("a fault names node n{node}, but the last node is n{last}")]
    NoSuchNode { node: u16, last: u16 },
    #[error("the script contains `{action}`, which is not an operation of {workload}")]
    ForeignAction { action: Action, workload: Workload },
    #[error("the script has two final reads by worker {0}")]
    DuplicateFinalRead(u32),
}

impl SavedRun {
    /// Loads a saved run from its file, or from the directory of a run.
    pub fn load(path: &Path) -> Result<Self, FileError> {
        let is_directory = path.is_dir();
        let path = if is_directory {
            path.join(FILE_NAME)
        } else {
            path.to_path_buf()
        };

        let saved = if is_directory && !path.exists() {
            Err(LoadError::Missing)
        } else {
            Self::read(&path)
        };
        saved.map_err(|error| FileError::new("replay", &path, error))
    }

    fn read(path: &Path) -> Result<Self, LoadError> {
        let text = quipu_text_file::read(path)?;
        let saved: Self = serde_json::from_str(&text)?;
        if saved.version != VERSION {
            return Err(LoadError::Version(saved.version));
        }

        saved.options.validate()?;
        saved.check_script()?;
        saved.check_faults()?;
        Ok(saved)
    }

    /// Checks the script: the fixed list of operations, faults and final reads, which may have been edited by hand.
    /// Rejects workers that do not exist, actions of another workload, and two final reads by one worker.
    fn check_script(&self) -> Result<(), LoadError> {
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
            return Err(LoadError::NoSuchWorker { worker, last });
        }

        let workload = self.options.workload;
        let is_known = |action| {
            rules(workload)
                .request(action, &ClientView::default())
                .is_some()
        };
        if let Some(op) = script.operations.iter().find(|op| !is_known(&op.action)) {
            return Err(LoadError::ForeignAction {
                action: op.action.clone(),
                workload,
            });
        }

        let mut readers = BTreeSet::new();
        if let Some(worker) = script
            .final_reads
            .iter()
            .find(|worker| !readers.insert(**worker))
        {
            return Err(LoadError::DuplicateFinalRead(*worker));
        }
        Ok(())
    }

    /// Rejects a fault of the script or of the options that names a node that does not exist.
    fn check_faults(&self) -> Result<(), LoadError> {
        let scripted = self.script.iter().flat_map(|script| &script.faults);
        let nodes = scripted
            .chain(&self.options.faults)
            .flat_map(|timed| nodes_of(&timed.fault));
        match nodes.max().filter(|node| *node >= self.options.node_count) {
            Some(node) => {
                let last = self.options.node_count - 1;
                Err(LoadError::NoSuchNode { node, last })
            }
            None => Ok(()),
        }
    }
}
