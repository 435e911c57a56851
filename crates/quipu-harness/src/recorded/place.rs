//! Finds the history that a path means: a file, a folder, stdin, or a file in an archive.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::packed::{Archive, Content, unpack};
use crate::text_file;

/// The names of history files in the folder of a run, the best first.
const FILES: [&str; 3] = ["history.jsonl", "history.edn", "history.txt"];

/// Packed histories keep their names.
const PACKED: &str = ".gz";

/// The folder of Jepsen's histories of single keys, below the folder of a run.
const BY_KEY: &str = "independent";

/// The folder with the results of a later analysis, below the folder of a run.
const ANALYSIS: &str = "analysis";

/// The files below a folder among which a history is searched.
const SEARCHED_MAX: usize = 10_000;

/// A history, and the files beside it.
#[derive(Debug)]
pub(super) struct Place {
    /// The file on the disk, for messages and for the place of the results.
    pub(super) file: PathBuf,
    /// Its text.
    pub(super) text: String,
    /// True if the end of a packed file is missing.
    pub(super) is_cut_off: bool,
    /// The path of the history, which may lead into an archive.
    path: PathBuf,
    /// The archive that contains it, and its path.
    archive: Option<(Archive, PathBuf)>,
}

impl Place {
    /// Finds and reads the history. The error names the file and the problem.
    pub(super) fn find(path: &Path) -> Result<Self, (PathBuf, String)> {
        if path.is_dir() {
            let file = in_folder(path).map_err(|problem| (path.to_path_buf(), problem))?;
            return Self::read(&file, None).map_err(|problem| (file, problem));
        }
        // `runs.zip/a/history.edn` names a file in an archive.
        let archive = path
            .ancestors()
            .skip(1)
            .find(|path| path.is_file())
            .filter(|_| !path.exists());
        let inner = archive.and_then(|archive| path.strip_prefix(archive).ok());
        Self::read(archive.unwrap_or(path), inner).map_err(|problem| (path.to_path_buf(), problem))
    }

    fn read(file: &Path, inner: Option<&Path>) -> Result<Self, String> {
        let bytes = text_file::read_bytes(file).map_err(|error| error.to_string())?;
        let content = unpack(bytes).map_err(|error| error.to_string())?;
        let (read, inner, archive) = match content {
            Content::File(_) if inner.is_some() => return Err("it is not an archive".into()),
            Content::File(read) => (read, None, None),
            Content::Archive(mut archive) => {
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
                    return Err("the archive has no such file".into());
                }
                let name = chosen(&names, file)?;
                let read = archive.read(&name).ok_or("the archive has no such file")?;
                (
                    read.map_err(|error| error.to_string())?,
                    Some(name),
                    Some(archive),
                )
            }
        };
        // Results are written beside the history, and those of a pipe into the current folder.
        let is_pipe = !file.is_file()
            || ["/dev/fd", "/dev/stdin", "/proc"]
                .iter()
                .any(|place| file.starts_with(place));
        let file = if is_pipe {
            PathBuf::from("stdin")
        } else {
            file.to_path_buf()
        };
        let whole = file.canonicalize().unwrap_or_else(|_| file.clone());
        let path = inner.map_or_else(|| whole.clone(), |inner| whole.join(inner));
        let is_cut_off = read.is_cut_off;
        let archive = archive.map(|archive| (archive, whole));
        Ok(Self {
            file,
            text: text_of(read.bytes)?,
            is_cut_off,
            path,
            archive,
        })
    }

    /// The text of a file in the folder of the run.
    pub(super) fn beside(&mut self, name: &str) -> Option<Vec<u8>> {
        let own = self.path.parent()?.to_path_buf();
        let folders = [own.clone(), self.run().to_path_buf()];
        folders.iter().find_map(|folder| {
            let path = folder.join(name);
            match &mut self.archive {
                Some((archive, whole)) => {
                    let name = path.strip_prefix(whole).ok()?.to_str()?.replace('\\', "/");
                    Some(archive.read(&name)?.ok()?.bytes)
                }
                None => fs::read(path).ok(),
            }
        })
    }

    /// The folder of the run.
    pub(super) fn run(&self) -> &Path {
        let own = self.path.parent().unwrap_or(Path::new(""));
        if self.key().is_some() {
            own.ancestors().nth(2).unwrap_or(own)
        } else {
            own
        }
    }

    /// The key, if this is Jepsen's history of a single key: `independent/KEY/history.edn`.
    pub(super) fn key(&self) -> Option<&str> {
        let folder = self.path.parent()?;
        (folder.parent()?.file_name()? == BY_KEY).then(|| folder.file_name()?.to_str())?
    }
}

/// The text of a history. A character that was cut off at its end is left out, like the event that contains it.
fn text_of(mut bytes: Vec<u8>) -> Result<String, String> {
    if bytes.starts_with(b"JEPSEN") {
        return Err(
            "this is Jepsen's binary form of a test: give the `history.edn` beside it".into(),
        );
    }
    text_file::remove_cut_character(&mut bytes);
    text_file::decode(bytes)
        .map(text_file::without_fence)
        .map_err(|error| error.to_string())
}

/// The history in a folder, or that of its latest run.
fn in_folder(folder: &Path) -> Result<PathBuf, String> {
    let history = |folder: &Path| {
        let names = FILES
            .iter()
            .flat_map(|name| [(*name).to_owned(), format!("{name}{PACKED}")]);
        names
            .map(|name| folder.join(name))
            .find(|file| file.is_file())
    };
    if let Some(file) = history(folder).or_else(|| history(&folder.join("latest"))) {
        return Ok(file);
    }
    let mut names = Vec::new();
    let mut folders = vec![folder.to_path_buf()];
    while let Some(next) = folders.pop().filter(|_| names.len() < SEARCHED_MAX) {
        let entries = fs::read_dir(&next).into_iter().flatten().flatten();
        for entry in entries.filter(|entry| entry.file_type().is_ok_and(|kind| !kind.is_symlink()))
        {
            let path = entry.path();
            if path.is_dir() {
                folders.push(path);
            } else if let Some(name) = path.strip_prefix(folder).ok().and_then(Path::to_str) {
                names.push(name.to_owned());
            }
        }
    }
    let names: Vec<_> = names
        .into_iter()
        .filter(|name| rank(name).is_some())
        .collect();
    if names.is_empty() {
        return Err(format!("the directory has none of {}", FILES.join(", ")));
    }
    chosen(&names, folder).map(|name| folder.join(name))
}

/// The position of a file's name in [`FILES`].
fn rank(path: &str) -> Option<usize> {
    let name = path.rsplit('/').next()?;
    let name = name.strip_suffix(PACKED).unwrap_or(name);
    FILES.iter().position(|known| *known == name)
}

/// The only history among some files. If there are several, the error lists them.
fn chosen(names: &[String], whole: &Path) -> Result<String, String> {
    if let [name] = names {
        return Ok(name.clone());
    }
    let folder = |name: &str| {
        name.rsplit_once('/')
            .map_or("", |(folder, _)| folder)
            .to_owned()
    };
    let mut best: BTreeMap<String, &String> = BTreeMap::new();
    for name in names.iter().filter(|name| rank(name).is_some()) {
        let known = best.entry(folder(name)).or_insert(name);
        if rank(name) < rank(known) {
            *known = name;
        }
    }
    // The history of a run contains those of its keys, and an analysis has it once more.
    let runs: Vec<String> = best.keys().cloned().collect();
    let is_within = |folder: &String, inner: &str| {
        let run = folder
            .split_once(inner)
            .map(|(run, _)| run.trim_end_matches('/'));
        run.is_some_and(|run| runs.iter().any(|known| known == run))
    };
    let mut best: Vec<_> = best.into_iter().collect();
    best.retain(|(folder, _)| {
        ![BY_KEY, ANALYSIS]
            .iter()
            .any(|inner| is_within(folder, inner))
    });
    // An archive of a store may contain runs a second time, under the names of links.
    let is_link = |folder: &String| {
        folder
            .split('/')
            .any(|name| ["latest", "current"].contains(&name))
    };
    if !best.iter().all(|(folder, _)| is_link(folder)) {
        best.retain(|(folder, _)| !is_link(folder));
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
        [] => Err("it contains no history".into()),
        [name] => Ok((*name).clone()),
        [first, ..] => {
            let listed: Vec<&str> = found
                .iter()
                .take(LISTED_MAX)
                .map(|name| name.as_str())
                .collect();
            let more = found.len().saturating_sub(LISTED_MAX);
            let more = if more > 0 {
                format!(" and {more} more")
            } else {
                String::new()
            };
            Err(format!(
                "it contains {} histories: {}{more}; name one, for example {}",
                found.len(),
                listed.join(", "),
                whole.join(first).display()
            ))
        }
    }
}

/// The number of histories that a message lists.
const LISTED_MAX: usize = 20;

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
            chosen(&names, Path::new("store.zip")).as_deref(),
            Ok("echo/1/history.jsonl")
        );
        assert_eq!(
            chosen(&names[1..2], Path::new("store.zip")).as_deref(),
            Ok(&*names[1])
        );
    }
}
