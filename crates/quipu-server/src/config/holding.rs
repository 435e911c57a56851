//! The ranges that each process holds after moves. They are saved, because a restart that undid a move could leave a
//! range without a holder.
//!
//! Each process has a file `held-N` in the data directory, with two lines: the ranges that the flags gave to all
//! processes, and the ranges that this process holds now. The file is valid only while the flags stay the same.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::error::StartError;
use crate::slots::numbers;

/// The ranges that a server holds.
#[derive(Clone, Debug)]
pub struct Holding {
    /// The number of ranges in the cluster.
    pub count: u16,
    /// The ranges that the flags give to each process on this machine. The processes use consecutive ports.
    pub processes: Vec<Vec<u16>>,
    /// The index of this process among them.
    pub index: usize,
}

impl Holding {
    /// Returns the ranges that a process opens at its start: the saved ones if they are valid, or else those of the
    /// flags.
    pub(crate) fn initial_ranges(&self, data: &Path, process: usize) -> Vec<u16> {
        let given = || self.processes.get(process).cloned().unwrap_or_default();
        // A process whose file cannot be read does not start, because `remove_stale` fails.
        let saved = self.read_saved(data, process).unwrap_or_default();
        saved.unwrap_or_else(given)
    }

    /// Removes what this process has saved with other flags. It would become valid again if those flags returned.
    /// Fails if the file exists but cannot be read.
    pub(crate) fn remove_stale(&self, data: &Path) -> Result<(), StartError> {
        let path = path(data, self.index);
        match self.read_saved(data, self.index) {
            Ok(Some(_)) => return Ok(()),
            Ok(None) => {}
            Err(error) => return Err(StartError::Data(path, error)),
        }

        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(StartError::Data(path, error))
            }
            _ => Ok(()),
        }
    }

    /// Saves the ranges of this process atomically.
    pub(crate) fn save(&self, data: &Path, held: &[u16]) -> io::Result<()> {
        let path = path(data, self.index);
        let new = path.with_extension("new");

        let mut file = File::create(&new)?;
        writeln!(
            file,
            "{}\n{}",
            self.ranges_from_flags(),
            format_ranges(held)
        )?;
        file.sync_all()?;

        fs::rename(new, path)?;
        File::open(data)?.sync_all()
    }

    /// Returns the ranges that a process has saved under the current flags.
    fn read_saved(&self, data: &Path, process: usize) -> io::Result<Option<Vec<u16>>> {
        match fs::read_to_string(path(data, process)) {
            Ok(text) => Ok(self.parse_saved(&text)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the held ranges in the content of a file, unless it is invalid or was saved under other flags.
    fn parse_saved(&self, text: &str) -> Option<Vec<u16>> {
        let (given, held) = text.split_once('\n')?;
        if given.trim() != self.ranges_from_flags() {
            return None;
        }

        let held = numbers(held.trim())?;
        held.iter().all(|range| *range < self.count).then_some(held)
    }

    /// Returns the ranges that the flags give to all processes, as the file's first line.
    fn ranges_from_flags(&self) -> String {
        self.processes
            .iter()
            .map(format_ranges)
            .collect::<Vec<_>>()
            .join(" ")
    }
}

fn path(data: &Path, process: usize) -> PathBuf {
    data.join(format!("held-{process}"))
}

/// Formats range numbers as the comma-separated list that `--hold` takes.
pub(crate) fn format_ranges<'a>(ranges: impl IntoIterator<Item = &'a u16>) -> String {
    ranges
        .into_iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moves_count_until_the_flags_change() {
        let data = std::env::temp_dir().join(format!("quipu-held-{}", std::process::id()));
        fs::create_dir_all(&data).unwrap();

        let first = Holding {
            count: 6,
            processes: vec![vec![0, 1], vec![2]],
            index: 0,
        };
        first.save(&data, &[0, 5]).unwrap();
        first.remove_stale(&data).unwrap();
        assert_eq!(
            [0, 1].map(|process| first.initial_ranges(&data, process)),
            [vec![0, 5], vec![2]]
        );

        let second = Holding {
            processes: vec![vec![0, 1], vec![5]],
            ..first
        };
        assert_eq!(second.initial_ranges(&data, 0), [0, 1]);
        second.remove_stale(&data).unwrap();
        assert_eq!(first.initial_ranges(&data, 0), [0, 1]);

        fs::remove_dir_all(&data).unwrap();
    }

    #[test]
    fn an_unreadable_file_is_an_error_and_stays() {
        let data = std::env::temp_dir().join(format!("quipu-unreadable-{}", std::process::id()));
        fs::create_dir_all(&data).unwrap();
        fs::write(path(&data, 0), b"0\n\xff\n").unwrap();

        let holding = Holding {
            count: 2,
            processes: vec![vec![0]],
            index: 0,
        };
        let error = holding.remove_stale(&data).unwrap_err().to_string();
        assert!(error.contains("held-0"), "{error}");
        assert!(path(&data, 0).exists());

        fs::remove_dir_all(&data).unwrap();
    }

    #[test]
    fn only_a_missing_file_need_not_be_removed() {
        let data = std::env::temp_dir().join(format!("quipu-stale-{}", std::process::id()));
        let holding = Holding {
            count: 2,
            processes: vec![vec![0]],
            index: 0,
        };
        holding.remove_stale(&data).unwrap();

        fs::create_dir_all(path(&data, 0)).unwrap();
        let error = holding.remove_stale(&data).unwrap_err().to_string();
        assert!(error.contains("held-0"), "{error}");

        fs::remove_dir_all(&data).unwrap();
    }
}
