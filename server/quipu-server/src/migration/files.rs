//! The files of Redis: RDB files, append-only files, and the directories in which Redis 7 keeps both.
//!
//! Commands that could change other keys of the server are replayed in a *scratch store* in this process. Its content
//! is then sent to the server.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use flate2::read::MultiGzDecoder;
use quipu_rdb::{Error, Input, Reader};

use super::error::ImportError;
use super::import::{Batch, Import};
use super::summary::Summary;
use crate::net::resp::{Request, parse};

/// The first bytes of a gzip file.
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// Receives the result so far, and the number of bytes that were read. It can end the import.
type ReadProgress<'a> = &'a mut dyn FnMut(&Summary, u64) -> ControlFlow<()>;

/// The reason why the import of a data set ends early.
enum ImportStop {
    Failed(ImportError),
    /// The receiver of the progress has asked for it.
    Interrupted,
}

impl From<ImportError> for ImportStop {
    fn from(error: ImportError) -> Self {
        Self::Failed(error)
    }
}

type ImportStep<T = ()> = Result<T, ImportStop>;

/// Imports RDB files, append-only files, and directories with a manifest. A file that has only commands continues the
/// data set before it. `progress` is called after each item or command, and can end the import early.
pub fn import_files(
    import: &mut Import,
    paths: &[PathBuf],
    progress: ReadProgress<'_>,
) -> Result<(), ImportError> {
    let mut datasets: Vec<Vec<PathBuf>> = Vec::new();
    for path in paths {
        let files =
            expand_path(path).map_err(|error| ImportError::File(path.clone(), error.into()))?;
        match datasets.last_mut() {
            Some(dataset) if has_only_commands(path) => dataset.extend(files),
            _ => datasets.push(files),
        }
    }

    let mut done = 0;
    for files in &datasets {
        let mut dataset = Dataset {
            import,
            scratch: None,
            has_commands: false,
            has_snapshot: false,
            progress,
            done,
        };
        let result = dataset.import(files);
        done = dataset.done;
        if let Err(ImportStop::Failed(lost @ ImportError::Server(_))) = result {
            return Err(lost);
        }

        // The held TTLs must also be released after a failed or interrupted import.
        let ended = import
            .end_replay()
            .and_then(|()| import.confirm_with_sites());
        match result {
            Ok(()) => ended?,
            Err(ImportStop::Interrupted) => return ended,
            Err(ImportStop::Failed(error)) => return Err(error),
        }
    }
    Ok(())
}

fn has_only_commands(path: &Path) -> bool {
    // A pipe can be read only once. The import reports a file that cannot be read.
    path.is_file()
        && !is_manifest(path)
        && open(path).is_ok_and(|mut input| matches!(is_rdb(&mut input), Ok(false)))
}

fn open(path: &Path) -> io::Result<Input<Box<dyn Read>>> {
    decompressed(path).map(Input::new)
}

/// Opens a file or a pipe, which may be compressed with gzip.
fn decompressed(path: &Path) -> io::Result<Box<dyn Read>> {
    let mut file = File::open(path)?;
    let mut magic = Vec::new();
    file.by_ref()
        .take(GZIP_MAGIC.len() as u64)
        .read_to_end(&mut magic)?;

    let is_compressed = magic == GZIP_MAGIC;
    let whole = io::Cursor::new(magic).chain(file);
    Ok(if is_compressed {
        Box::new(MultiGzDecoder::new(whole))
    } else {
        Box::new(whole)
    })
}

/// Returns true if a file's name has this ending, apart from `.gz`.
fn has_ending(path: &Path, ending: &str) -> bool {
    let name = path.as_os_str().as_encoded_bytes();
    name.strip_suffix(b".gz")
        .unwrap_or(name)
        .ends_with(ending.as_bytes())
}

fn is_manifest(path: &Path) -> bool {
    path.extension().is_some_and(|kind| kind == "manifest")
}

fn is_rdb(input: &mut Input<impl Read>) -> Result<bool, Error> {
    Ok(input.starts_with(b"REDIS")? || input.starts_with(b"VALKEY")?)
}

/// Returns the files of a manifest or of its directory, in the order of their import. Any other file stands for itself.
pub fn expand_path(path: &Path) -> io::Result<Vec<PathBuf>> {
    let manifest = if path.is_dir() {
        find_manifest(path)?
    } else if is_manifest(path) {
        path.to_path_buf()
    } else if is_archive(path) {
        return Err(io::Error::other(
            "it is an archive: unpack it, and import the RDB file or the directory of append-only files",
        ));
    } else {
        return Ok(vec![path.to_path_buf()]);
    };

    let listed = parse_manifest(&fs::read_to_string(&manifest)?)?;
    Ok(listed
        .iter()
        .map(|file| manifest.with_file_name(file))
        .collect())
}

fn find_manifest(directory: &Path) -> io::Result<PathBuf> {
    let mut manifests = fs::read_dir(directory)?
        .map(|file| Ok(file?.path()))
        .collect::<io::Result<Vec<_>>>()?;
    manifests.retain(|file| is_manifest(file));
    if manifests.len() > 1 {
        // Redis writes a manifest under this name first.
        let is_temporary = |name: &OsStr| name.as_encoded_bytes().starts_with(b"temp-");
        manifests.retain(|file| !file.file_name().is_some_and(is_temporary));
    }

    match &manifests[..] {
        [manifest] => Ok(manifest.clone()),
        [] => Err(io::Error::other(format!(
            "the directory has no `*.manifest` file{}",
            suggest_files(directory)
        ))),
        _ => Err(io::Error::other(
            "the directory has several `*.manifest` files",
        )),
    }
}

/// Returns advice that names the data of Redis in a directory, or an empty text if it has none.
fn suggest_files(directory: &Path) -> String {
    let has_manifest = |path: &Path| {
        let files = fs::read_dir(path).into_iter().flatten().flatten();
        files.map(|file| file.path()).any(|file| is_manifest(&file))
    };
    let files = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut names: Vec<_> = files
        .map(|file| file.path())
        .filter(|path| has_ending(path, ".rdb") || has_ending(path, ".aof") || has_manifest(path))
        .map(|path| format!("`{}`", path.display()))
        .collect();
    names.sort();

    if names.is_empty() {
        String::new()
    } else {
        format!(": import {} instead", names.join(" or "))
    }
}

/// Returns true for a file of `zip`, or of `tar` with or without gzip.
fn is_archive(path: &Path) -> bool {
    /// The position of the text `ustar` in the first header of `tar`.
    const TAR_MAGIC: std::ops::Range<usize> = 257..262;

    let mut head = [0; TAR_MAGIC.end];
    // A pipe can be read only once.
    let is_read = path.is_file()
        && decompressed(path).is_ok_and(|mut file| file.read_exact(&mut head).is_ok());
    let is_of_redis = [&b"REDIS"[..], b"VALKEY", b"*"]
        .iter()
        .any(|magic| head.starts_with(magic));
    is_read && !is_of_redis && (head.starts_with(b"PK\x03\x04") || head[TAR_MAGIC] == *b"ustar")
}

/// Returns the files of a manifest, the base first. A line reads `file NAME seq 1 type i`.
fn parse_manifest(manifest: &str) -> io::Result<Vec<String>> {
    let mut listed = Vec::new();
    for line in manifest
        .lines()
        .filter(|line| !line.starts_with('#') && !line.is_empty())
    {
        // Names are quoted as in an inline command.
        let args = match parse(format!("{line}\n").as_bytes(), true) {
            Request::Line(args, _) => args,
            _ => Vec::new(),
        };
        let pairs = args.as_chunks::<2>().0;
        let value = |name: &[u8]| {
            pairs
                .iter()
                .find(|[arg, _]| arg == name)
                .map(|[_, value]| &value[..])
        };

        match (value(b"file").map(String::from_utf8_lossy), value(b"type")) {
            // The file is no longer needed.
            (_, Some(b"h")) => {}
            (Some(file), Some(b"b")) => listed.insert(0, file.into_owned()),
            (Some(file), Some(b"i")) => listed.push(file.into_owned()),
            _ => {
                return Err(io::Error::other(format!(
                    "the manifest has an unknown line: {line}"
                )));
            }
        }
    }

    if listed.is_empty() {
        Err(io::Error::other("the manifest lists no file"))
    } else {
        Ok(listed)
    }
}

/// The import of files that together have the content of one Redis.
struct Dataset<'a, 'b> {
    import: &'a mut Import,
    /// The import that replays the commands, if the server cannot.
    scratch: Option<Import>,
    has_commands: bool,
    /// True once an RDB file is imported.
    has_snapshot: bool,
    progress: &'a mut (dyn FnMut(&Summary, u64) -> ControlFlow<()> + 'b),
    /// The number of bytes in the previous files.
    done: u64,
}

impl Dataset<'_, '_> {
    /// Imports the files in order. If they were replayed in a scratch store, its content is then sent to the server.
    fn import(&mut self, files: &[PathBuf]) -> ImportStep {
        let is_aof = |file: &&PathBuf| files.len() > 1 || has_ending(file, ".aof");
        if let Some(first) = files.first().filter(is_aof) {
            self.expect_commands(first)?;
        }

        let result = files.iter().try_for_each(|file| self.read_file(file));
        match (self.scratch.take(), &result) {
            // The data before a corrupt part is imported.
            (Some(scratch), Ok(()) | Err(ImportStop::Failed(ImportError::File(..)))) => {
                self.send_result(scratch).and(result)
            }
            _ => result,
        }
    }

    /// Prepares for replaying commands, on the first call: chooses between the server and a scratch store, and begins
    /// the replay there. Call it before the first key is sent, if possible. Fails if the server has keys that may not
    /// be replaced.
    fn expect_commands(&mut self, path: &Path) -> ImportStep {
        if std::mem::replace(&mut self.has_commands, true) {
            return Ok(());
        }

        let is_incremental = self.has_snapshot || has_ending(path, ".incr.aof");
        if self.import.needs_scratch(path, is_incremental)? {
            self.scratch = Some(Import::to_scratch());
        }
        Ok(self.target().begin_replay()?)
    }

    /// Returns the import that receives keys and commands: the scratch store if there is one.
    fn target(&mut self) -> &mut Import {
        self.scratch.as_mut().unwrap_or(self.import)
    }

    fn report_progress(&mut self, offset: u64) -> ImportStep {
        let summary = self.scratch.as_ref().unwrap_or(self.import).summary();
        if (self.progress)(summary, self.done + offset).is_break() {
            Err(ImportStop::Interrupted)
        } else {
            Ok(())
        }
    }

    /// Imports one file: an RDB snapshot, commands, or a snapshot followed by commands.
    fn read_file(&mut self, path: &Path) -> ImportStep {
        let failed = |error| ImportStop::Failed(ImportError::File(path.to_path_buf(), error));
        let mut input = open(path).map_err(|error| failed(error.into()))?;
        if is_rdb(&mut input).map_err(failed)? || has_ending(path, ".rdb") {
            input = self.read_snapshot(path, input)?;
            self.has_snapshot = true;
        }

        let mut batch = Batch::default();
        self.target().select(0);
        let is_truncated = loop {
            let command = match input.command() {
                Ok(Some(command)) => command,
                Ok(None) => break false,
                // Redis also ignores an incomplete last command.
                Err(Error::Incomplete(_)) if input.offset() > 0 => break true,
                Err(error) => return Err(failed(error)),
            };

            self.expect_commands(path)?;
            if let Some(commands) = batch.add(command) {
                self.target().run(&commands)?;
            }
            self.report_progress(input.offset())?;
        };

        for (is_incomplete, what) in [(is_truncated, "command"), (batch.is_open(), "transaction")] {
            if is_incomplete && self.import.owns_key(b"") {
                let reason = format!("the last {what} is incomplete, as after a crash");
                self.import
                    .leave_out(&reason, path.as_os_str().as_encoded_bytes());
            }
        }

        self.done += input.offset();
        Ok(())
    }

    /// Imports an RDB file, and returns the input after it.
    fn read_snapshot<R: Read>(&mut self, path: &Path, input: Input<R>) -> ImportStep<Input<R>> {
        let failed = |error| ImportStop::Failed(ImportError::File(path.to_path_buf(), error));
        let mut reader = Reader::new(input).map_err(failed)?;
        while let Some(item) = reader.next_item().map_err(failed)? {
            if reader.precedes_commands() {
                self.expect_commands(path)?;
            }
            self.target().add(item, reader.version())?;
            self.report_progress(reader.offset())?;
        }
        if reader.is_export_without_notes() {
            self.import.warn(format!(
                "{} does not list what its export left out: if that server had IDs, stocks, fencing tokens, users or \
                 modes, the file lacks them; `quipu backup` keeps them",
                path.display()
            ));
        }
        Ok(reader.into_input())
    }

    /// Sends the content of the scratch store to the server.
    fn send_result(&mut self, scratch: Import) -> ImportStep {
        let Some(file) = self.import.finish_scratch(scratch)? else {
            return Ok(());
        };
        self.read_snapshot(Path::new("the result of the commands"), Input::new(file))
            .map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_of_a_manifest_can_have_any_name() {
        let manifest = "file \"a b.incr\" seq 1 type i\nfile old seq 1 type h\n# note\nfile type seq 2 type b\n";
        assert_eq!(parse_manifest(manifest).unwrap(), ["type", "a b.incr"]);
        assert!(
            ["", "file a seq 1", "file a seq 1 type x"]
                .iter()
                .all(|manifest| parse_manifest(manifest).is_err())
        );
    }
}
