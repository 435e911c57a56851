//! Packs the inputs of fuzz targets into one archive each, and unpacks them: `pack binary json`, `unpack binary json`.
//!
//! Equal inputs give equal archives.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;

fn main() -> io::Result<()> {
    let mut arguments = std::env::args().skip(1);
    let action = match arguments.next().as_deref() {
        Some("pack") => pack,
        Some("unpack") => unpack,
        _ => {
            return Err(io::Error::other(
                "usage: quipu-fuzz-pack pack|unpack TARGET...",
            ));
        }
    };

    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("../corpus");
    arguments.try_for_each(|target| action(&corpus.join(&target), &corpus.join(target + ".tar.gz")))
}

/// Writes the distinct files of a directory to the archive, replacing its content, and then removes the directory.
fn pack(dir: &Path, archive: &Path) -> io::Result<()> {
    let files = fs::read_dir(dir)?.map(|entry| fs::read(entry?.path()));
    let mut inputs = files.collect::<io::Result<Vec<_>>>()?;

    // Sorted inputs compress well. They are numbered, because hashes as names would take most of the archive.
    inputs.sort_unstable();
    inputs.dedup();

    let mut packed = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::best()));
    for (number, input) in inputs.iter().enumerate() {
        let mut header = tar::Header::new_ustar();
        header.set_mode(0o644);
        header.set_size(input.len() as u64);
        packed.append_data(&mut header, format!("{number:04}"), &input[..])?;
    }

    fs::write(archive, packed.into_inner()?.finish()?)?;
    fs::remove_dir_all(dir)
}

/// Adds the inputs of an archive to a directory.
fn unpack(dir: &Path, archive: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    // A new target has no archive yet.
    if archive.exists() {
        tar::Archive::new(GzDecoder::new(File::open(archive)?)).unpack(dir)
    } else {
        Ok(())
    }
}
