//! The rules, as functions from a text to its violations.

use std::path::Path;

const MAX_FILE_LINES: usize = 1500;

/// Every clone downloads every version of a file.
const MAX_FILE_BYTES: u64 = 256 << 10;

/// The files and directories that may be larger: recorded data that never changes, and generated files that are uncompressed.
const LARGE_FILES: [&str; 6] = [
    "crates/quipu-crdt/tests/traces/sequential",
    "crates/quipu/src/commands/learn/page/index.html.in",
    "crates/quipu/src/commands/learn/page/simulator.wasm",
    "docs/images/run.png",
    "proofs/specification.json",
    "tests/server/recorded/stopped/unlinked",
];

/// Words that mark unfinished work. They are written in two halves, so that this file does not violate its own rule.
const UNFINISHED: [&str; 3] = [
    concat!("FIX", "ME"),
    concat!("TO", "DO"),
    concat!("XX", "X"),
];

/// Paths that exist on one machine only.
const MACHINE_PATHS: [&str; 3] = [
    concat!("/ro", "ot/"),
    concat!("/ho", "me/"),
    concat!("/wo", "rk/"),
];

/// Hosts of package registries. The registry is a setting of the machine, not of the project.
const REGISTRY_HOSTS: [&str; 6] = [
    concat!("crates", ".io"),
    concat!("npmjs", ".org"),
    concat!("npmjs", ".com"),
    concat!("pypi", ".org"),
    concat!("golang", ".org"),
    concat!("deb.debian", ".org"),
];

/// The only permitted source of a locked dependency.
const PUBLIC_INDEX: &str = concat!(
    "\"registry+https://github.com/rust-lang/crates",
    ".io-index\""
);

/// A violation of a rule.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Violation {
    line: usize,
    text: String,
}

impl Violation {
    pub(crate) fn new(line: usize, text: String) -> Self {
        Self { line, text }
    }

    /// Formats the violation with its location: `src/lib.rs:12: ...`.
    pub(crate) fn at(&self, file: &str) -> String {
        format!("{file}:{}: {}", self.line, self.text)
    }
}

/// Returns a violation for each marker of unfinished work, machine-specific path and registry host in a text.
pub(crate) fn check_text(text: &str) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (index, line) in text.lines().enumerate() {
        let mut report = |text: String| {
            violations.push(Violation {
                line: index + 1,
                text,
            });
        };

        for word in UNFINISHED.into_iter().filter(|word| has_word(line, word)) {
            report(format!(
                "`{word}`: finish the work, or describe what is missing and why"
            ));
        }
        for path in machine_paths(line) {
            report(format!("`{path}` exists on one machine only"));
        }
        for host in REGISTRY_HOSTS
            .into_iter()
            .filter(|host| line.contains(host))
        {
            report(format!(
                "`{host}`: the source of packages is a setting of the machine"
            ));
        }
    }
    violations
}

/// Returns a violation if a Rust source has more than [`MAX_FILE_LINES`] lines.
pub(crate) fn check_length(text: &str) -> Option<Violation> {
    let lines = text.lines().count();
    if lines <= MAX_FILE_LINES {
        return None;
    }
    Some(Violation::new(
        lines,
        format!("{lines} lines, at most {MAX_FILE_LINES}"),
    ))
}

/// Returns a violation if a file has more than [`MAX_FILE_BYTES`], unless it is among the [`LARGE_FILES`].
pub(crate) fn check_size(file: &Path, bytes: u64) -> Option<String> {
    let is_allowed = bytes <= MAX_FILE_BYTES || LARGE_FILES.iter().any(|it| file.starts_with(it));
    (!is_allowed).then(|| {
        format!(
            "{}: {bytes} bytes, at most {MAX_FILE_BYTES}: generate it during the build, or make it smaller",
            file.display()
        )
    })
}

/// True if a file begins with module documentation that contains an example.
pub(crate) fn has_module_doc_example(text: &str) -> bool {
    let mut page = text.lines().take_while(|line| line.starts_with("//!"));
    page.any(|line| line.starts_with("//! ```"))
}

/// Returns a violation for each dependency whose source is not [`PUBLIC_INDEX`].
pub(crate) fn check_lock_file(text: &str) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (index, line) in text.lines().enumerate() {
        if line
            .strip_prefix("source = ")
            .is_some_and(|source| source != PUBLIC_INDEX)
        {
            violations.push(Violation {
                line: index + 1,
                text: format!("`{line}`: not the public index"),
            });
        }
    }
    violations
}

/// True if `word` occurs in `line` as a whole word.
fn has_word(line: &str, word: &str) -> bool {
    let part_of_word = |ch: char| ch.is_alphanumeric() || ch == '_';
    line.match_indices(word).any(|(at, _)| {
        !line[..at].ends_with(part_of_word) && !line[at + word.len()..].starts_with(part_of_word)
    })
}

/// Returns the [`MACHINE_PATHS`] that occur in a text.
pub(crate) fn machine_paths(text: &str) -> Vec<&'static str> {
    let paths = MACHINE_PATHS.into_iter();
    paths.filter(|path| has_path(text, path)).collect()
}

/// True if `path` occurs in `line` as an absolute path, not in the middle of a longer one.
fn has_path(line: &str, path: &str) -> bool {
    let part_of_path = |ch: char| ch.is_alphanumeric() || "_-.".contains(ch);
    line.match_indices(path)
        .any(|(at, _)| !line[..at].ends_with(part_of_path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_listed_files_may_be_large() {
        let page = Path::new("crates/quipu/src/commands/learn/page");
        assert_eq!(check_size(&page.join("simulator.wasm"), 6 << 20), None);

        let compressed = page.join("simulator.wasm.gz");
        assert_eq!(check_size(&compressed, MAX_FILE_BYTES), None);
        assert!(check_size(&compressed, MAX_FILE_BYTES + 1).is_some());
    }

    #[test]
    fn a_file_of_1501_lines_is_too_long_and_one_of_1500_is_not() {
        assert_eq!(check_length(&"\n".repeat(1500)), None);
        assert_eq!(
            check_length(&"\n".repeat(1501)).unwrap().at("a.rs"),
            "a.rs:1501: 1501 lines, at most 1500"
        );
    }

    #[test]
    fn unfinished_words_are_found_in_comments_as_whole_words() {
        assert_eq!(
            check_text(&format!("// {}: later", UNFINISHED[0]))[0].line,
            1
        );
        assert_eq!(check_text(&format!("{}S_OF_THE_DAY", UNFINISHED[1])), []);
    }

    #[test]
    fn paths_of_one_machine_are_found_where_they_begin() {
        assert_eq!(
            check_text(&format!("see {}main/README", MACHINE_PATHS[2])).len(),
            1
        );
        assert_eq!(
            check_text(&format!("see crates{}main", MACHINE_PATHS[2])),
            []
        );
    }

    #[test]
    fn paths_of_one_machine_are_found_among_the_strings_of_a_binary() {
        let strings = format!("src/lib.rs\0{}.cargo/lib.rs\0", MACHINE_PATHS[0]);
        assert_eq!(machine_paths(&strings), [MACHINE_PATHS[0]]);
    }

    #[test]
    fn registry_hosts_are_found() {
        assert_eq!(
            check_text(&format!("url = \"https://static.{}\"", REGISTRY_HOSTS[0])).len(),
            1
        );
    }

    #[test]
    fn crate_docs_need_an_example_before_the_code_begins() {
        assert!(has_module_doc_example(
            "//! What it is.\n//!\n//! ```\n//! let x = 1;\n//! ```\nmod a;\n"
        ));
        assert!(!has_module_doc_example(
            "//! What it is.\nmod a;\n//! ```\n"
        ));
        assert!(!has_module_doc_example(""));
    }

    #[test]
    fn a_locked_dependency_from_elsewhere_is_found() {
        assert_eq!(
            check_lock_file(&format!("name = \"a\"\nsource = {PUBLIC_INDEX}\n")),
            []
        );
        assert_eq!(
            check_lock_file("source = \"registry+https://mirror.example/index\"\n")[0].line,
            1
        );
    }
}
