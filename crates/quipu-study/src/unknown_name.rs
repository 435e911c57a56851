//! The error of parsing a name from the command line.

use std::fmt;

/// A name that is not that of a mechanism or an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownName {
    /// The kind of thing that was expected, such as `mechanism`.
    pub(crate) kind: &'static str,
    pub(crate) name: String,
    pub(crate) known: Vec<&'static str>,
}

impl fmt::Display for UnknownName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, name, known } = self;
        write!(
            f,
            "there is no {kind} `{name}`; there are: {}",
            known.join(", ")
        )
    }
}

impl std::error::Error for UnknownName {}
