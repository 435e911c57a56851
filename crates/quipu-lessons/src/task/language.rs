//! The languages in which a task can be solved, and their runtimes.
//!
//! A *runtime* here is the library on which a learner's node is written. A *starter* is the source file with which the
//! learner begins.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::files;

/// The file of a runtime that becomes a part of each README.
const REFERENCE: &str = "calls.md";

/// A language that has a runtime, starters and solutions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Language {
    /// Go.
    Go,
    /// Rust.
    Rust,
    /// Python.
    Python,
    /// JavaScript, on Node.js.
    #[serde(rename = "js")]
    JavaScript,
}

impl Language {
    /// All languages.
    pub const ALL: [Self; 4] = [Self::Go, Self::Rust, Self::Python, Self::JavaScript];

    /// The name on the command line, in hints and in `runtimes/`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Go => "go",
            Self::Rust => "rust",
            Self::Python => "python",
            Self::JavaScript => "js",
        }
    }

    /// The extension of source files.
    pub const fn extension(self) -> &'static str {
        match self {
            Self::Go => "go",
            Self::Rust => "rs",
            Self::Python => "py",
            Self::JavaScript => "js",
        }
    }

    /// The path of the learner's file in a project.
    pub const fn source_path(self) -> &'static str {
        match self {
            Self::Go => "main.go",
            Self::Rust => "src/main.rs",
            Self::Python => "node.py",
            Self::JavaScript => "node.js",
        }
    }

    /// Returns the other files of a project, as paths and contents: the runtime and the manifest.
    ///
    /// The suffix `.in` is removed from paths. A manifest is stored with it, because Cargo would not package a
    /// directory that contains a `Cargo.toml`.
    pub fn runtime(self) -> Vec<(&'static str, &'static str)> {
        files::sources_in(&format!("runtimes/{}", self.name()))
            .filter(|(path, _)| *path != REFERENCE)
            .map(|(path, content)| (path.strip_suffix(".in").unwrap_or(path), content))
            .collect()
    }

    /// Returns the calls that the runtime offers to a node, in Markdown.
    pub fn reference(self) -> &'static str {
        files::source(&format!("runtimes/{}/{REFERENCE}", self.name())).unwrap_or_default()
    }
}

impl fmt::Display for Language {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Go => "Go",
            Self::Rust => "Rust",
            Self::Python => "Python",
            Self::JavaScript => "JavaScript",
        })
    }
}
