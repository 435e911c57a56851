//! Finds and reads the history that a path refers to: a file, a directory, stdin, or a file in an archive.

use std::char::REPLACEMENT_CHARACTER;
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use quipu_text_file::Decoded;

use super::TASK;
use super::error::SourceError;
use crate::archive::{Archive, Content, unpack};
use crate::file_error::FileError;

/// The names of history files in the directory of a run, in order of preference.
pub(super) const FILES: [&str; 4] = [
    "history.jsonl",
    "history.edn",
    "history.txt",
    "history.json",
];

/// The suffix that a compressed history adds to one of [`FILES`].
const GZIP_SUFFIX: &str = ".gz";

/// The directory of Jepsen's histories of single keys, below the directory of a run.
const BY_KEY: &str = "independent";

/// The directory with the results of a later analysis, below the directory of a run.
const ANALYSIS: &str = "analysis";

/// The number of files after which the search for a history silently skips the remaining directories.
const MAX_SEARCHED_FILES: usize = 10_000;

/// A history, and the files beside it.
#[derive(Debug)]
pub(super) struct Source {
    /// The file on disk. Error messages name it, and results are written beside it. For a pipe, it is `stdin`.
    pub(super) file: PathBuf,
    /// Its text.
    pub(super) text: String,
    /// True if a gzip file ended early, so that the end of the text is missing.
    pub(super) is_cut_off: bool,
    /// The path of the history, which may lead into an archive.
    path: PathBuf,
    /// The archive that contains it, and its path.
    archive: Option<(Archive, PathBuf)>,
}

impl Source {
    /// Finds and reads the history.
    pub(super) fn find(path: &Path) -> Result<Self, FileError> {
        let fail = |error| FileError::new(TASK, path, error);
        if path.is_dir() {
            let file = find_in_directory(path).map_err(fail)?;
            return Self::read(&file, None).map_err(|error| FileError::new(TASK, &file, error));
        }

        // `runs.zip/a/history.edn` names a file in an archive.
        let archive = if path.exists() {
            None
        } else {
            path.ancestors().skip(1).find(|path| path.is_file())
        };
        let inner = archive.and_then(|archive| path.strip_prefix(archive).ok());
        Self::read(archive.unwrap_or(path), inner).map_err(fail)
    }

    /// Wraps a text that has no file, and no files beside it.
    pub(super) fn from_text(text: &str) -> Self {
        Self {
            file: "history".into(),
            text: text.into(),
            is_cut_off: false,
            path: PathBuf::new(),
            archive: None,
        }
    }

    /// Reads `file`. If it is an archive, `inner` is the path of a history or a directory within it.
    fn read(file: &Path, inner: Option<&Path>) -> Result<Self, SourceError> {
        let content = unpack(read_bytes(file)?)?;
        let (read, inner, archive) = match content {
            Content::File(_) if inner.is_some() => return Err(SourceError::NotAnArchive),
            Content::File(read) => (read, None, None),
            Content::Archive(archive) => {
                let wanted = inner
                    .unwrap_or(Path::new(""))
                    .to_string_lossy()
                    .replace('\\', "/");
                let names = archive
                    .names()
                    .iter()
                    .filter(|name| Path::new(name).starts_with(&wanted));
                let names: Vec<_> = names.cloned().collect();
                if names.is_empty() && inner.is_some() {
                    return Err(SourceError::NotInArchive);
                }
                let name = choose_history(&names, file)?;
                let read = archive.read(&name).ok_or(SourceError::NotInArchive)?;
                (read?, Some(name), Some(archive))
            }
        };

        // Results are written beside the history, and those of a pipe into the current directory.
        let is_pipe = !file.is_file()
            || ["/dev/fd", "/dev/stdin", "/proc"]
                .iter()
                .any(|prefix| file.starts_with(prefix));
        let file = if is_pipe {
            PathBuf::from("stdin")
        } else {
            file.to_path_buf()
        };

        let container = file.canonicalize().unwrap_or_else(|_| file.clone());
        let path = inner.map_or_else(|| container.clone(), |inner| container.join(inner));
        let is_cut_off = read.is_cut_off;
        let archive = archive.map(|archive| (archive, container));
        Ok(Self {
            file,
            text: decode_history(&read.bytes)?,
            is_cut_off,
            path,
            archive,
        })
    }

    /// Reads the file `name` from the history's directory, or else from the directory of its run. `None` if that fails.
    /// For a pipe, that is the current directory.
    pub(super) fn read_sibling(&mut self, name: &str) -> Option<Vec<u8>> {
        let own = self.path.parent()?.to_path_buf();
        let directories = [own.clone(), self.run_directory().to_path_buf()];
        directories.iter().find_map(|directory| {
            let path = directory.join(name);
            match &mut self.archive {
                Some((archive, container)) => {
                    let name = path
                        .strip_prefix(container)
                        .ok()?
                        .to_str()?
                        .replace('\\', "/");
                    Some(archive.read(&name)?.ok()?.bytes)
                }
                None => fs::read(path).ok(),
            }
        })
    }

    /// Reads another form of the history, which may be compressed, as [`Self::read_sibling`] does.
    pub(super) fn read_sibling_history(&mut self, name: &str) -> Option<String> {
        let bytes = self
            .read_sibling(name)
            .or_else(|| self.read_sibling(&format!("{name}{GZIP_SUFFIX}")))?;
        match unpack(bytes).ok()? {
            Content::File(read) => decode_history(&read.bytes).ok(),
            Content::Archive(_) => None,
        }
    }

    /// The directory of the run.
    pub(super) fn run_directory(&self) -> &Path {
        let own = self.path.parent().unwrap_or(Path::new(""));
        if self.key().is_some() {
            own.ancestors().nth(2).unwrap_or(own)
        } else {
            own
        }
    }

    /// The key, if this is Jepsen's history of a single key: `independent/KEY/history.edn`.
    pub(super) fn key(&self) -> Option<&str> {
        let directory = self.path.parent()?;
        if directory.parent()?.file_name()? != BY_KEY {
            return None;
        }
        directory.file_name()?.to_str()
    }
}

/// Reads a file, or stdin for `-`.
fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    if path != Path::new("-") {
        return fs::read(path);
    }

    let mut bytes = Vec::new();
    io::stdin().read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Returns the text of a history. Invalid bytes are refused, because distinct values would become equal. Only the last
/// character may be incomplete, as in a truncated file.
fn decode_history(bytes: &[u8]) -> Result<String, SourceError> {
    if bytes.starts_with(b"JEPSEN") {
        return Err(SourceError::JepsenBinary);
    }

    let Decoded { text, is_lossy } = quipu_text_file::decode(bytes);
    // The later lines of a log can quote any output of a program.
    quipu_text_file::check(text.lines().next().unwrap_or_default())?;
    if !is_lossy {
        return Ok(text.into_owned());
    }

    let text = text.strip_suffix(REPLACEMENT_CHARACTER).unwrap_or(&text);
    let is_invalid = |line: &str| line.contains(REPLACEMENT_CHARACTER);
    match text.lines().position(is_invalid) {
        Some(index) => Err(SourceError::Encoding(index + 1)),
        None => Ok(text.to_owned()),
    }
}

/// Finds the history in a directory, or in its `latest` run, or else the only one in its subdirectories.
fn find_in_directory(directory: &Path) -> Result<PathBuf, SourceError> {
    let history = |directory: &Path| {
        let names = FILES
            .iter()
            .flat_map(|name| [(*name).to_owned(), format!("{name}{GZIP_SUFFIX}")]);
        names
            .map(|name| directory.join(name))
            .find(|file| file.is_file())
    };
    if let Some(file) = history(directory).or_else(|| history(&directory.join("latest"))) {
        return Ok(file);
    }

    let mut names = Vec::new();
    let mut directories = vec![directory.to_path_buf()];
    while let Some(next) = directories.pop()
        && names.len() < MAX_SEARCHED_FILES
    {
        let entries = fs::read_dir(&next).into_iter().flatten().flatten();
        for entry in entries.filter(|entry| entry.file_type().is_ok_and(|kind| !kind.is_symlink()))
        {
            let path = entry.path();
            if path.is_dir() {
                directories.push(path);
            } else if let Some(name) = path.strip_prefix(directory).ok().and_then(Path::to_str) {
                names.push(name.to_owned());
            }
        }
    }

    let names: Vec<_> = names
        .into_iter()
        .filter(|name| rank(name).is_some())
        .collect();
    if names.is_empty() {
        return Err(SourceError::NotInDirectory);
    }
    choose_history(&names, directory).map(|name| directory.join(name))
}

/// The position of a file's name in [`FILES`].
fn rank(path: &str) -> Option<usize> {
    let name = path.rsplit('/').next()?;
    let name = name.strip_suffix(GZIP_SUFFIX).unwrap_or(name);
    FILES.iter().position(|known| *known == name)
}

/// Picks the only history among the files of the directory or archive `container`. A single file is accepted under any
/// name. In one directory, the first of `FILES` wins, and a run's own history hides its copies and per-key histories.
/// If no file has such a name, each with an extension such as `.json` or `.log` counts as a history.
fn choose_history(names: &[String], container: &Path) -> Result<String, SourceError> {
    if let [name] = names {
        return Ok(name.clone());
    }

    let directory = |name: &str| {
        name.rsplit_once('/')
            .map_or("", |(directory, _)| directory)
            .to_owned()
    };
    let mut best: BTreeMap<String, &String> = BTreeMap::new();
    for name in names.iter().filter(|name| rank(name).is_some()) {
        let known = best.entry(directory(name)).or_insert(name);
        if rank(name) < rank(known) {
            *known = name;
        }
    }

    // Skip the per-key histories and the copy in `analysis` if the history of their run is there too.
    let runs: Vec<String> = best.keys().cloned().collect();
    let is_within = |directory: &String, inner: &str| {
        runs.iter()
            .any(|run| Path::new(directory).starts_with(Path::new(run).join(inner)))
    };
    let mut best: Vec<_> = best.into_iter().collect();
    best.retain(|(directory, _)| {
        ![BY_KEY, ANALYSIS]
            .iter()
            .any(|inner| is_within(directory, inner))
    });

    // An archive of Jepsen's `store` directory may contain runs a second time, under the names of symbolic links.
    let is_link = |directory: &String| {
        directory
            .split('/')
            .any(|name| ["latest", "current"].contains(&name))
    };
    if !best.iter().all(|(directory, _)| is_link(directory)) {
        best.retain(|(directory, _)| !is_link(directory));
    }

    let mut found: Vec<&String> = best.into_iter().map(|(_, name)| name).collect();
    if found.is_empty() {
        // Histories may have any names.
        let is_history = |name: &&String| {
            let extension = name.rsplit('.').next();
            extension.is_some_and(|extension| {
                ["jsonl", "json", "edn", "txt", "log"].contains(&extension)
            })
        };
        found = names.iter().filter(is_history).collect();
    }

    match &*found {
        [] => Err(SourceError::NoHistory),
        [name] => Ok((*name).clone()),
        [first, ..] => Err(SourceError::Ambiguous {
            example: container.join(first),
            names: found.into_iter().cloned().collect(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_that_was_analyzed_has_one_history() {
        let names = [
            "echo/1/history.jsonl",
            "echo/1/analysis/history.jsonl",
            "echo/1/independent/3/history.edn",
        ];
        let names = names.map(str::to_owned);
        assert_eq!(
            choose_history(&names, Path::new("store.zip")).unwrap(),
            "echo/1/history.jsonl"
        );
        assert_eq!(
            choose_history(&names[1..2], Path::new("store.zip")).unwrap(),
            names[1]
        );
    }

    #[test]
    fn only_a_directory_with_the_exact_name_is_part_of_another_run() {
        let choose =
            |names: [&str; 2]| choose_history(&names.map(str::to_owned), Path::new("store.zip"));

        let chosen = choose(["run/history.edn", "run/analysis-old/history.edn"]);
        assert!(
            matches!(chosen, Err(SourceError::Ambiguous { .. })),
            "{chosen:?}"
        );

        let chosen = choose(["analysis/history.edn", "analysis/analysis/history.edn"]);
        assert_eq!(chosen.unwrap(), "analysis/history.edn");
    }
}
