//! Key specifications: the positions of a command's keys, and its access to each.
//!
//! Positions count from the command's name at 0. Cluster clients route by them, and ACLs check the access.

use std::iter::StepBy;
use std::ops::Range;

use crate::number::parse_integer;

/// The use that a command makes of a key, as bits with the [names](NAMES) of Redis.
pub type Access = u16;

/// The names that `COMMAND` reports, from the lowest bit.
pub const NAMES: [&str; 10] = [
    "RO",
    "RW",
    "OW",
    "RM",
    "access",
    "update",
    "insert",
    "delete",
    "not_key",
    "variable_flags",
];

const READ_ONLY: Access = 1;
const READ_WRITE: Access = 1 << 1;
pub(super) const OVERWRITE: Access = 1 << 2;
const REMOVE: Access = 1 << 3;
pub(super) const UPDATE: Access = 1 << 5;
const INSERT: Access = 1 << 6;
pub(super) const DELETE: Access = 1 << 7;

/// The value reaches the client or another key. The user needs the permission to read.
pub const EXPOSES: Access = 1 << 4;
/// The bits for which the user needs the permission to write.
pub const CHANGES: Access = UPDATE | INSERT | DELETE;
/// The argument is treated as a key only for routing, such as a shard channel. ACLs do not check it as a key.
pub const NOT_KEY: Access = 1 << 8;
/// The options of a call can narrow the access.
pub(super) const VARIABLE: Access = 1 << 9;

/// Reads only metadata, such as the length.
pub const INSPECTS: Access = READ_ONLY;
/// Reads the value.
pub const READS: Access = READ_ONLY | EXPOSES;
/// Reads the value, and can change its representation.
pub const REWRITES: Access = READ_WRITE | EXPOSES;
/// Adds to the value.
pub const INSERTS: Access = READ_WRITE | INSERT;
/// Changes parts of the value.
pub const UPDATES: Access = READ_WRITE | UPDATE;
/// Changes the value, and returns something of it.
pub const MODIFIES: Access = UPDATES | EXPOSES;
/// Removes parts of the value.
pub const DELETES: Access = READ_WRITE | DELETE;
/// Removes parts of the value, and returns them.
pub const TAKES: Access = DELETES | EXPOSES;
/// Writes a key that did not exist.
pub const CREATES: Access = OVERWRITE | INSERT;
/// Replaces the whole value.
pub const REPLACES: Access = OVERWRITE | UPDATE;
/// Removes the key.
pub const UNLINKS: Access = REMOVE | DELETE;

/// Some keys of a command, all with the same access.
#[derive(Clone, Copy, Debug)]
pub struct KeySpec {
    /// The positions of the keys.
    pub search: KeySearch,
    /// The use that the command makes of them.
    pub access: Access,
}

/// A way to find keys. The last three need the command's parser, as a value can look like a keyword.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeySearch {
    /// Fixed positions.
    Range(KeyRange),
    /// The argument at this position is the number of the keys that follow it.
    Counted(u8),
    /// The keys follow `STREAMS`, which is at this position or later. As many IDs follow the keys.
    Streams(u8),
    /// One key follows this keyword, which is at this position or later.
    Keyword(&'static str, u8),
    /// Clients cannot find the keys by themselves.
    Unknown,
}

/// Keys at fixed positions. All fields are 0 if there are none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyRange {
    /// The position of the first key.
    pub first: u8,
    /// The position of the last key. -1 is the last argument.
    pub last: i8,
    /// The distance between keys.
    pub step: u8,
}

impl KeyRange {
    /// No keys.
    pub const NONE: Self = Self {
        first: 0,
        last: 0,
        step: 0,
    };
    /// The first argument.
    pub const FIRST: Self = Self {
        first: 1,
        last: 1,
        step: 1,
    };
}

impl KeySearch {
    /// Returns the indexes of the keys in `args`, the arguments after the name. The result is empty for the
    /// searches that need the command's parser.
    pub(super) fn find(self, args: &[&[u8]]) -> StepBy<Range<usize>> {
        match self {
            Self::Range(KeyRange { first, last, step }) => {
                let distance = usize::from(last.unsigned_abs());
                let end = if last < 0 {
                    (args.len() + 1).saturating_sub(distance)
                } else {
                    distance
                };
                (usize::from(first) - 1..end.min(args.len())).step_by(step.into())
            }
            Self::Counted(at) => {
                let first = usize::from(at);
                let count = args
                    .get(first - 1)
                    .and_then(|count| usize::try_from(parse_integer(count)?).ok());
                (first..first.saturating_add(count.unwrap_or(0)).min(args.len())).step_by(1)
            }
            Self::Streams(_) | Self::Keyword(..) | Self::Unknown => (0..0).step_by(1),
        }
    }
}
