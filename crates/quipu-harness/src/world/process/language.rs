//! Recognizes scripts in the languages whose interpreter Quipu can find by itself.

use std::path::Path;

/// An interpreted language.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Language {
    JavaScript,
    Python,
}

impl Language {
    /// Recognizes an interpreter, such as `node` or `/usr/bin/python3.12`.
    pub(crate) fn of_interpreter(command: &str) -> Option<Self> {
        match command_name(command) {
            "node" | "nodejs" => Some(Self::JavaScript),
            // The frameworks of macOS use the capital letter.
            "python" | "Python" | "uv" => Some(Self::Python),
            _ => None,
        }
    }

    pub(crate) fn of_extension(path: &Path) -> Option<Self> {
        match path.extension()?.to_str()? {
            "js" | "mjs" | "cjs" | "ts" | "mts" | "cts" => Some(Self::JavaScript),
            "py" => Some(Self::Python),
            _ => None,
        }
    }

    /// The default interpreter, for a script that cannot be executed itself.
    pub(crate) const fn interpreter(self) -> &'static str {
        match self {
            Self::JavaScript => "node",
            Self::Python => "python3",
        }
    }
}

/// True if a file with this beginning counts as text: its first 512 bytes contain no NUL.
pub(crate) fn is_text(bytes: &[u8]) -> bool {
    !bytes.iter().take(512).any(|byte| *byte == 0)
}

/// Returns the first line of a script without its `#!`, if it has one.
pub(crate) fn shebang(text: &str) -> Option<&str> {
    text.lines().next()?.strip_prefix("#!")
}

/// Splits a shebang into the interpreter and its arguments. Skips `env` with its assignments.
pub(crate) fn command_args(shebang: &str) -> impl Iterator<Item = &str> {
    shebang
        .split_whitespace()
        .skip_while(|arg| matches!(file_name(arg), "env" | "-S") || arg.contains('='))
}

/// Returns the name of a command without its directory and its version: `ruby` for `/usr/bin/ruby3.1`.
pub(crate) fn command_name(command: &str) -> &str {
    file_name(command).trim_end_matches(|c: char| c.is_ascii_digit() || c == '.')
}

/// Returns the last component of a path.
pub(crate) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}
