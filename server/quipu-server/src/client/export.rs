//! The RDB files that `SYNC` builds on demand: one without keys, or one that joins the files of several shards.

use std::fs::{self, File};
use std::io::{self, BufWriter, Seek};
use std::path::Path;

use quipu_rdb::{Writer, join};
use quipu_site::Site;

use crate::storage::files::create_data_file;

/// The content that a client has chosen with `REPLCONF rdb-filter-only`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ExportFilter {
    #[default]
    All,
    Functions,
    Nothing,
}

/// Returns an RDB file without keys. It has the function libraries of `site`, if that is given.
pub(super) fn without_keys(site: Option<&Site>) -> io::Result<Vec<u8>> {
    let mut writer = Writer::new(Vec::new())?;
    writer.add(&site.map(Site::export_libraries).unwrap_or_default())?;
    writer.finish()
}

/// Joins the files of several shards into one unlinked file, and returns it with its size. It blocks.
pub(super) fn join_files(
    files: Vec<File>,
    directory: &Path,
    client: u64,
) -> io::Result<(File, u64)> {
    let path = directory.join(format!("export-{client}-unfinished"));
    let file = create_data_file(&path)?;
    fs::remove_file(path)?;

    let mut file = join(files, BufWriter::new(file))?.into_inner()?;
    let size = file.stream_position()?;
    file.rewind()?;
    Ok((file, size))
}
