//! Reads the corpus of a fuzz target, for the tests that replay it. Those tests include this file with `#[path]`.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use flate2::read::GzDecoder;

/// Returns the inputs of a fuzz target.
pub(crate) fn inputs(target: &str) -> Vec<Vec<u8>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .find(|directory| directory.join("fuzz/corpus").is_dir())
        .expect("the test is in the repository");
    let path = root.join(format!("fuzz/corpus/{target}.tar.gz"));
    let mut archive = tar::Archive::new(GzDecoder::new(
        File::open(path).expect("the corpus is there"),
    ));

    let read = |entry: std::io::Result<tar::Entry<_>>| {
        let mut input = Vec::new();
        entry
            .expect("readable")
            .read_to_end(&mut input)
            .expect("readable");
        input
    };
    archive.entries().expect("readable").map(read).collect()
}
