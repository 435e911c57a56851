//! Checks of the source text: formatters, linters, and the repository's own rules.

pub(crate) mod format;
pub(crate) mod lint;
pub(crate) mod tidy;
