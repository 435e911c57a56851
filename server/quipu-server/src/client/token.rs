//! Session tokens, with which a client reads its own writes at another site.
//!
//! Ranges replicate independently, so a token has one version for each range that it covers. Its text is a list of
//! parts such as `2-4-HEX`, the version of range 2 of 4, with dots between them. Without sharding, it is only `HEX`.
//!
//! A split gives each new range the history of its parent. A part therefore applies to every range inside its own, and
//! a token stays valid across a split.

use std::collections::BTreeMap;
use std::fmt;

use quipu_crdt::Lattice;
use quipu_store::{ErrorReply, Version};

use crate::slots::Range;

/// The range of a server without sharding.
pub(super) const ALL_KEYS: Range = Range {
    number: 0,
    count: 1,
};

/// The maximum length of a token, in bytes. It allows for 1,000 ranges with ten concurrent writers each.
const MAX_LENGTH: usize = 512 << 10;

/// The reason why a token cannot be made or awaited. It is displayed as the error reply.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum SessionTokenError {
    #[error("ERR invalid token: get one with QUIPU.TOKEN")]
    Invalid,
    #[error("TIMEOUT this site does not have all changes of the token yet")]
    Behind,
    #[error("UNBLOCKED client unblocked via CLIENT UNBLOCK")]
    Unblocked,
    #[error("CLUSTERDOWN the process at {0} does not answer: retry, or pass a key to QUIPU.TOKEN")]
    Unreachable(String),
    /// The error reply of another process.
    #[error("{0}")]
    Refused(String),
}

impl From<SessionTokenError> for ErrorReply {
    fn from(error: SessionTokenError) -> Self {
        error.to_string().into()
    }
}

/// The versions of some ranges, by the number of the range and the number of all ranges.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct SessionToken(BTreeMap<(u16, u16), Version>);

impl SessionToken {
    /// Returns the token for a version of one range.
    pub(super) fn new(range: Range, version: Version) -> Self {
        Self([((range.number, range.count), version)].into())
    }

    pub(super) fn parse(text: &[u8]) -> Result<Self, SessionTokenError> {
        let text = str::from_utf8(text)
            .ok()
            .filter(|text| text.len() <= MAX_LENGTH);

        let mut token = Self::default();
        for part in text.ok_or(SessionTokenError::Invalid)?.split('.') {
            token.merge(&parse_part(part).ok_or(SessionTokenError::Invalid)?);
        }
        Ok(token)
    }

    /// Adds the changes of another token.
    pub(super) fn merge(&mut self, other: &Self) {
        for (range, version) in &other.0 {
            self.0.entry(*range).or_default().join(version);
        }
    }

    /// Returns the changes that a range must have, or `None` if the token has none of its slots.
    pub(super) fn version_of(&self, range: Range) -> Option<Version> {
        let slots = range.slots();
        let mut required: Option<Version> = None;
        for (&(number, count), version) in &self.0 {
            let part = Range { number, count }.slots();
            if part.start() <= slots.end() && slots.start() <= part.end() {
                required.get_or_insert_default().join(version);
            }
        }
        required
    }

    /// Returns true if the token comes from a sharded server, and names its ranges.
    pub(super) fn names_ranges(&self) -> bool {
        self.0.keys().any(|(_, count)| *count > 1)
    }
}

impl fmt::Display for SessionToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, ((number, count), version)) in self.0.iter().enumerate() {
            if index > 0 {
                f.write_str(".")?;
            }
            if *count > 1 {
                write!(f, "{number}-{count}-")?;
            }
            f.write_str(&hex::encode(version.encode()))?;
        }
        Ok(())
    }
}

/// A call of `QUIPU.READ-AFTER` that must wait.
pub(super) struct TokenWait {
    pub(super) token: SessionToken,
    /// The ranges that may lack changes of the token.
    pub(super) ranges: Vec<Range>,
    /// The timeout for all ranges together. 0 means none.
    pub(super) millis: u64,
}

fn parse_part(text: &str) -> Option<SessionToken> {
    let (range, digits) = match text.splitn(3, '-').collect::<Vec<_>>()[..] {
        [digits] => (ALL_KEYS, digits),
        [number, count, digits] => {
            let (number, count) = (number.parse().ok()?, count.parse().ok()?);
            (Range { number, count }, digits)
        }
        _ => return None,
    };

    let version = Version::decode(&hex::decode(digits).ok()?).ok()?;
    (range.number < range.count).then(|| SessionToken::new(range, version))
}

#[cfg(test)]
mod tests {
    use quipu_crdt::ReplicaId;

    use super::*;

    fn version(number: u64) -> Version {
        Version::up_to(ReplicaId::new("paris".into(), 1), number)
    }

    #[test]
    fn a_part_applies_to_its_range_and_to_the_children_of_a_split() {
        for (count, factor) in [(1, 1), (1, 4), (3, 1), (3, 2), (7, 5)] {
            for parent in (Range { number: 0, count }).all() {
                let text = SessionToken::new(parent, version(5)).to_string();
                let token = SessionToken::parse(text.as_bytes()).unwrap();

                let count = count * factor;
                for child in (Range { number: 0, count }).all() {
                    let expected = (child.number / factor == parent.number).then(|| version(5));
                    assert_eq!(token.version_of(child), expected, "{text} in {child:?}");
                }
            }
        }
    }

    #[test]
    fn tokens_that_are_joined_by_a_dot_cover_the_changes_of_both() {
        let [new, old] = [7, 5].map(|number| SessionToken::new(ALL_KEYS, version(number)));
        assert_eq!(new.to_string(), hex::encode(version(7).encode()));
        assert_eq!(
            SessionToken::parse(format!("{new}.{old}").as_bytes()),
            Ok(new)
        );
    }

    #[test]
    fn malformed_tokens_are_refused() {
        for pattern in [
            "",
            "0",
            "0g",
            "V.",
            "1-V",
            "0-0-V",
            "4-4-V",
            "0-65536-V",
            "0-2-V-V",
        ] {
            let text = pattern.replace('V', &hex::encode(version(5).encode()));
            assert_eq!(
                SessionToken::parse(text.as_bytes()),
                Err(SessionTokenError::Invalid),
                "{pattern}"
            );
        }
    }
}
