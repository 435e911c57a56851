//! The names of the files, and the manifest: the file `folder`, which lists the files that must exist.

use std::fmt::Write as _;
use std::io;

use super::{File, Files, read_all, replace};

/// The first line of the manifest.
const TITLE: &str = "quipu folder 1";

/// The files that a directory contains, or must contain.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Manifest {
    /// The position before which the newest snapshot covers the WAL.
    pub(super) snapshot: Option<u64>,
    /// The positions at which the files of the WAL begin, ascending.
    pub(super) segments: Vec<u64>,
    /// The WAL is synced at least up to here.
    pub(super) synced: u64,
    /// True if the snapshot on which the WAL builds is lost. Another site must send a new one.
    pub(super) lacks_snapshot: bool,
}

/// Returns the name of a WAL segment (`kind` is `log`) or of a snapshot (`kind` is `copy`) at this WAL position.
pub fn file_name(kind: &str, position: u64) -> String {
    format!("{kind}-{position:020}")
}

/// Returns true if the directory has its manifest, or has put it aside on a full disk.
pub fn has_manifest(files: &impl Files) -> io::Result<bool> {
    Ok(files
        .list()?
        .iter()
        .any(|name| name == Manifest::NAME || name == Manifest::OUTDATED))
}

/// Returns the position in the name of a file of this kind.
fn position(name: &str, kind: &str) -> Option<u64> {
    name.strip_prefix(kind)?.strip_prefix('-')?.parse().ok()
}

impl Manifest {
    /// The name of the file that holds the manifest.
    pub(super) const NAME: &str = "folder";

    /// The name to which the old manifest is moved while a full disk prevents writing a new one.
    pub(super) const OUTDATED: &str = "folder-outdated";

    /// Reads the manifest. Returns the default if there is none, as in directories of format 4.
    pub(super) fn read(files: &impl Files) -> io::Result<Self> {
        let file = match files.open(Self::NAME) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            file => file?,
        };
        let text = String::from_utf8_lossy(&read_all(&file)?).into_owned();
        Self::parse(&text)
            .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "it is damaged"))
    }

    fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        if lines.next()? != TITLE || !text.ends_with("\nend\n") {
            return None;
        }

        let mut manifest = Self::default();
        for line in lines.take_while(|line| *line != "end") {
            let (key, position) = line.split_once(' ')?;
            let position = position.parse().ok()?;
            match key {
                "copy" => manifest.snapshot = Some(position),
                "log" => manifest.segments.push(position),
                "synced" => manifest.synced = position,
                "lacks-copy" => manifest.lacks_snapshot = true,
                // A later release may add keys.
                _ => {}
            }
        }
        Some(manifest)
    }

    pub(super) fn write(&self, files: &impl Files) -> io::Result<()> {
        let mut text = format!("{TITLE}\n");
        let snapshot = self.snapshot.iter().map(|snapshot| ("copy", snapshot));
        let segments = self.segments.iter().map(|segment| ("log", segment));
        let lacks_snapshot = self.lacks_snapshot.then_some(("lacks-copy", &0));
        let rest = [("synced", &self.synced)].into_iter().chain(lacks_snapshot);
        for (key, position) in snapshot.chain(segments).chain(rest) {
            let _ = writeln!(text, "{key} {position}");
        }
        replace(files, Self::NAME, (text + "end\n").as_bytes())
    }

    /// Returns true if the file `name` is superseded by newer files.
    pub(super) fn is_replaced(&self, name: &str) -> bool {
        let is_before = |kind, first| position(name, kind).is_some_and(|at| Some(at) < first);
        is_before("copy", self.snapshot) || is_before("log", self.segments.first().copied())
    }

    /// Returns a manifest of the files that exist. Its other fields have their defaults.
    pub(super) fn from_files(files: &impl Files) -> io::Result<Self> {
        let names = files.list()?;
        let of = |kind: &str| {
            let mut positions: Vec<u64> = names
                .iter()
                .filter_map(|name| position(name, kind))
                .collect();
            positions.sort_unstable();
            positions
        };
        Ok(Self {
            snapshot: of("copy").pop(),
            segments: of("log"),
            ..Self::default()
        })
    }

    /// Returns the name of a file that must be there, but is not in `found`. A newer snapshot stands in for the
    /// listed one. A missing WAL segment does not count if this manifest [is outdated](Self::is_outdated).
    pub(super) fn missing_in(
        &self,
        found: &Self,
        files: &impl Files,
    ) -> io::Result<Option<String>> {
        if let Some(snapshot) = self.snapshot
            && found.snapshot < self.snapshot
        {
            return Ok(Some(file_name("copy", snapshot)));
        }

        let missing = self.missing_segments(found).next();
        if missing.is_some() && self.is_outdated(found, files)? {
            return Ok(None);
        }
        Ok(missing)
    }

    /// Returns the names of the files of the WAL that must be there, but are not in `found`.
    pub(super) fn missing_segments(&self, found: &Self) -> impl Iterator<Item = String> {
        let missing = self
            .segments
            .iter()
            .filter(|segment| found.segments.binary_search(segment).is_err());
        missing.map(|segment| file_name("log", *segment))
    }

    /// Returns true if the directory was used after this manifest was written. Its files were then
    /// written in format 4, which has no manifest and leaves an existing one as it is.
    fn is_outdated(&self, found: &Self, files: &impl Files) -> io::Result<bool> {
        let newest = found.segments.last().copied();
        if found.snapshot != self.snapshot || newest > self.segments.last().copied() {
            return Ok(true);
        }
        // The newest file was empty if it begins at the synced position.
        Ok(newest == Some(self.synced)
            && files
                .open(&file_name("log", self.synced))?
                .read(0, &mut [0])?
                > 0)
    }
}
