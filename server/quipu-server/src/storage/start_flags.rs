//! Recognizes an `--alone` or `--moved` that was meant for one start, and has stayed in a service's command line.
//!
//! A second `--alone` would split the cluster. A second `--moved` would let a restored backup vote, and sell its units
//! again. The directory therefore records the flags of its latest start, and backups include that record.

use std::path::Path;
use std::{fs, io};

use quipu_site::data_dir::{self, Files};

use crate::config::Config;
use crate::error::StartError;
use crate::shell::shell_quote;
use crate::storage::files::Directory;

/// The record: one flag per line. It is missing after a restore, and in directories of releases up to 0.1.4.
pub(crate) const FILE: &str = "start-flags";

const ALONE: &str = "--alone";
const MOVED: &str = "--moved";

/// The state of a directory before a start changes it.
pub(crate) struct StartFlags {
    files: Directory,
    previous: Option<String>,
    /// True unless the directory is new, or was copied or repaired since its latest start.
    is_original: bool,
    is_behind: bool,
}

impl StartFlags {
    pub(crate) fn read(dir: &Path) -> Self {
        let files = Directory(dir.to_owned());
        Self {
            previous: fs::read_to_string(dir.join(FILE)).ok(),
            // If the id is unreadable, the recovery reports that.
            is_original: data_dir::is_original(&files).unwrap_or(true),
            is_behind: data_dir::is_behind(&files).unwrap_or(false),
            files,
        }
    }

    /// Returns true if `--moved` is given, and not left over.
    pub(crate) fn has_moved(&self, config: &Config) -> bool {
        config.has_moved && !self.had(MOVED)
    }

    /// Returns true if `--alone` is given, and not known to be left over.
    pub(crate) fn is_alone(&self, config: &Config) -> bool {
        config.alone && !self.is_alone_left_over()
    }

    /// Returns true if `--alone` may be left over or not. Ignoring it could then connect a copy to the running sites.
    /// `has_others` is true if the site knows other members.
    pub(crate) fn is_alone_ambiguous(&self, has_others: bool) -> bool {
        if self.is_original {
            self.previous.is_none()
        } else {
            self.had(ALONE) && has_others
        }
    }

    /// Returns true if the directory may lack members that have joined since it was copied, so that `--alone` applies
    /// even if it lists none. A leftover flag must not cut a single site off from its shared log.
    pub(crate) fn may_lack_members(&self, config: &Config) -> bool {
        if config.shared_log.is_some() {
            !self.is_original && !self.had(ALONE)
        } else {
            !self.is_original || self.is_behind
        }
    }

    /// Returns true if the directory was copied or restored since its latest start.
    pub(crate) fn is_restored(&self) -> bool {
        !self.is_original || self.is_behind && (self.previous.is_none() || self.had(ALONE))
    }

    /// Returns a message for the operator about each flag that is ignored.
    pub(crate) fn warnings(&self, config: &Config) -> Vec<String> {
        let flags = [
            (
                config.alone && self.is_alone_left_over(),
                ALONE,
                "--new-cluster",
            ),
            (config.has_moved && self.had(MOVED), MOVED, MOVED),
        ];
        let ignored = flags.iter().filter(|(is_ignored, ..)| *is_ignored);
        ignored
            .map(|(_, flag, option)| {
                format!(
                    "{flag} is ignored, because it was already used for this data: remove it; to apply it again, stop \
                     the server and run `quipu restore {option} --data {}`",
                    shell_quote(config.data.display())
                )
            })
            .collect()
    }

    /// Records the flags of this start. Their effects must be durable.
    pub(crate) fn record(&self, config: &Config) -> Result<(), StartError> {
        let flags = [
            config.alone.then_some(ALONE),
            config.has_moved.then_some(MOVED),
        ];
        let text: String = flags
            .into_iter()
            .flatten()
            .flat_map(|flag| [flag, "\n"])
            .collect();
        if self.previous.as_ref() == Some(&text) {
            return Ok(());
        }

        // A site must start on a full disk. It then has no record, and not a wrong one.
        data_dir::replace(&self.files, FILE, text.as_bytes())
            .or_else(|_| self.files.remove(FILE))
            .map_err(|error| self.unusable(error))
    }

    fn is_alone_left_over(&self) -> bool {
        self.is_original && self.had(ALONE)
    }

    fn had(&self, flag: &str) -> bool {
        self.previous
            .as_ref()
            .is_some_and(|text| text.contains(flag))
    }

    fn unusable(&self, error: io::Error) -> StartError {
        StartError::Data(self.files.0.join(FILE), error)
    }
}

/// Makes the start after a restore ignore `--alone` in a new cluster, and refuse it in the old one.
pub(crate) fn record_restore(files: &Directory, is_new_cluster: bool) -> io::Result<()> {
    if is_new_cluster {
        data_dir::replace(files, FILE, format!("{ALONE}\n").as_bytes())
    } else {
        files.remove(FILE).and_then(|()| files.sync())
    }
}
