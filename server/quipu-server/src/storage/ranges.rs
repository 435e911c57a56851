//! The top level of a data directory: the directories of its ranges, and the markers beside them.
//!
//! A sharded server has a directory for each range, `range-K-of-N`. These entries can lie beside them:
//!
//! | entry | meaning |
//! |---|---|
//! | `assigned` | The ranges follow the layout, and no longer `--hold`. The file is empty. |
//! | `held-N` | The ranges of process N after moves, in a directory without a layout. They are entered into the layout, and the file is then removed. |
//! | `split-to-N.unfinished`, `split-to-N` | The new ranges of an interrupted split. |
//! | `range-K-of-N.released` | A range that is being deleted. |

use std::path::Path;
use std::{fs, io};

use quipu_site::data_dir::{self, Files};
use quipu_site::ownership::RangeSet;

use super::files::Directory;
use crate::config::holding::parse_directory_name;
use crate::slots::numbers;

/// The empty file which says that the directories of the ranges follow an assignment in NATS. Without that assignment,
/// they count instead of `--hold`.
pub(crate) const ASSIGNED: &str = "assigned";

/// The empty file in the directory of a range which says that another machine has restored it. It must not start empty.
pub(crate) const SKIPPED: &str = "skipped";

/// The prefix of the directory in which a split prepares the new ranges. Their number follows.
pub(crate) const SPLIT_PREFIX: &str = "split-to-";

/// The extension of that directory until the ranges in it are complete.
pub(crate) const UNFINISHED: &str = "unfinished";

/// The extension of a range's directory while it is being deleted.
const RELEASED: &str = "released";

/// The names in a data directory.
pub(crate) struct DataRoot {
    files: Directory,
    pub(crate) names: Vec<String>,
}

impl DataRoot {
    /// Lists a directory. A missing one is empty.
    pub(crate) fn read(path: &Path) -> io::Result<Self> {
        let files = Directory(path.to_owned());
        let names = match files.list() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            names => names?,
        };
        Ok(Self { files, names })
    }

    /// Returns the numbers of ranges for which there is data, with 0 for unsharded data. Normally there is one.
    pub(crate) fn counts(&self) -> RangeSet {
        let sharded = self.directories().map(|(_, count)| count);
        sharded.chain(self.has("site").then_some(0)).collect()
    }

    /// Returns the ranges that have a directory.
    pub(crate) fn ranges(&self) -> RangeSet {
        self.directories().map(|(range, _)| range).collect()
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.names.iter().any(|found| found == name)
    }

    /// Returns the number of ranges of an interrupted split.
    pub(crate) fn interrupted_split(&self) -> Option<u16> {
        self.names.iter().find_map(|name| {
            name.strip_prefix(SPLIT_PREFIX)?
                .split('.')
                .next()?
                .parse()
                .ok()
        })
    }

    /// Returns the ranges of each process according to the files `held-N`, if they were written
    /// under this `--hold`. Each has a line with the ranges that the flags gave to all processes, and one with the
    /// ranges of process N after its moves.
    pub(crate) fn legacy_plan(&self, flag: &RangeSet) -> io::Result<Vec<RangeSet>> {
        let parse =
            |text: &str| -> RangeSet { numbers(text.trim()).into_iter().flatten().collect() };

        let mut plan = Vec::new();
        for (name, process) in self.legacy_files() {
            let text = fs::read_to_string(self.files.0.join(name))
                .map_err(|error| io::Error::new(error.kind(), format!("{name}: {error}")))?;
            let Some((given, held)) = text
                .split_once('\n')
                .filter(|(given, _)| parse(given) == *flag)
            else {
                continue;
            };

            if plan.is_empty() {
                plan.extend(given.split_whitespace().map(parse));
            }
            if let Some(ranges) = plan.get_mut(process) {
                *ranges = parse(held);
            }
        }
        Ok(plan)
    }

    /// Creates the file [`ASSIGNED`], and removes the files `held-N`.
    pub(crate) fn mark_assigned(&self) -> io::Result<()> {
        if !self.has(ASSIGNED) {
            fs::File::create(self.files.0.join(ASSIGNED))?;
            self.files.sync()?;
        }
        self.legacy_files()
            .try_for_each(|(name, _)| self.files.remove(name))
    }

    /// Deletes what an interrupted [`remove_range`] has left.
    pub(crate) fn remove_released(&self) {
        for name in &self.names {
            if let Some((range, RELEASED)) = name.split_once('.')
                && parse_directory_name(range).is_some()
            {
                // It only takes space, and the next start tries again.
                _ = fs::remove_dir_all(self.files.0.join(name));
            }
        }
    }

    fn directories(&self) -> impl Iterator<Item = (u16, u16)> {
        self.names
            .iter()
            .filter_map(|name| parse_directory_name(name))
    }

    fn legacy_files(&self) -> impl Iterator<Item = (&String, usize)> {
        self.names
            .iter()
            .filter_map(|name| Some((name, name.strip_prefix("held-")?.parse().ok()?)))
    }
}

/// Returns true if the directory of a range is [marked as fetching](data_dir::mark_fetching).
pub(crate) fn is_fetching(directory: &Path) -> bool {
    data_dir::is_fetching(&Directory(directory.to_owned()))
}

/// Deletes the directory of a range. It is renamed first, because a start would open a partly deleted one.
pub(crate) fn remove_range(directory: &Path) -> io::Result<()> {
    let released = directory.with_extension(RELEASED);
    fs::rename(directory, &released)?;
    Directory(released.join("..")).sync()?;
    fs::remove_dir_all(released)
}
