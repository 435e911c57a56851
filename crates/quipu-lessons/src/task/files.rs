//! The embedded files of `topics/`, `challenges/` and `runtimes/`. Paths are relative to the crate.

include!(concat!(env!("OUT_DIR"), "/files.rs"));

/// Returns a `task.json`.
pub(super) fn definition(path: &str) -> Option<&'static str> {
    get(DEFINITIONS, path)
}

/// Returns the text of a topic or a challenge.
pub(super) fn text(path: &str) -> Option<&'static str> {
    get(TEXTS, path)
}

/// Returns any other file.
pub(super) fn source(path: &str) -> Option<&'static str> {
    get(SOURCES, path)
}

/// Returns the sources below a directory, with paths relative to it.
pub(super) fn sources_in(directory: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    SOURCES.iter().filter_map(move |(path, content)| {
        Some((path.strip_prefix(directory)?.strip_prefix('/')?, *content))
    })
}

fn get(table: &[(&str, &'static str)], path: &str) -> Option<&'static str> {
    table
        .iter()
        .find(|(known, _)| *known == path)
        .map(|(_, content)| *content)
}
