//! The consistency modes of keys.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The consistency mode of a key, which determines the commands that run at the key's home. Frames encode a
/// mode by its variant index, so do not reorder the variants.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Mode {
    /// No command runs at the home: every site decides alone.
    Local,
    /// Commands that need a single decision run at the home, such as locks, pops and scripts.
    #[default]
    Decisions,
    /// All commands run at the home, so that the sites behave as one Redis.
    Strong,
}

impl Mode {
    /// Returns the name by which users choose the mode.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Local => "local",
            Self::Decisions => "decisions",
            Self::Strong => "strong",
        }
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The error for a name that is not a [`Mode`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnknownMode;

impl fmt::Display for UnknownMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("expected local, decisions or strong")
    }
}

impl std::error::Error for UnknownMode {}

impl FromStr for Mode {
    type Err = UnknownMode;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        [Self::Local, Self::Decisions, Self::Strong]
            .into_iter()
            .find(|mode| text.eq_ignore_ascii_case(mode.name()))
            .ok_or(UnknownMode)
    }
}

/// Returns a warning if a prefix contains a glob character. In a prefix, these have no special meaning.
pub fn prefix_warning(prefix: &[u8]) -> Option<String> {
    let at = prefix.iter().position(|byte| b"*?[".contains(byte))?;
    Some(format!(
        "`{}` is a prefix, not a pattern: it matches only keys that contain this `{}`; `{}` matches all that begin so",
        String::from_utf8_lossy(prefix),
        char::from(prefix[at]),
        String::from_utf8_lossy(&prefix[..at])
    ))
}

/// Returns the prefix that a user means. A final `*`, as in `cart:*` or `*`, stands for the rest of the key.
pub fn prefix_of(pattern: &[u8]) -> &[u8] {
    pattern.strip_suffix(b"*").unwrap_or(pattern)
}
