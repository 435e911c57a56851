//! The errors of the layout, of its store, and of an operator's request.

use std::error::Error;
use std::fmt;

/// The reason why a server or a data directory does not fit the layout of its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum LayoutError {
    WasSplit(u16),
    Unfinished { to: u16, remaining: String },
    OtherCount(u16),
    OtherVersion(u16),
    AwaitsSplitData,
    Unreadable(String),
}

impl fmt::Display for LayoutError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::WasSplit(to) => write!(
                f,
                "the cluster was split into {to} ranges, and this server has the old ranges: run `quipu split --ranges \
                 {to}` on its data directory or use an empty one, and start with --ranges {to}"
            ),
            Self::Unfinished { to, remaining } => write!(
                f,
                "the split into {to} ranges is not finished: run `quipu split --ranges {to}` at the servers of the old \
                 ranges {remaining}"
            ),
            Self::OtherCount(count) => write!(
                f,
                "the shared log has {count} ranges: start with --ranges {count} and a data directory that fits, or give \
                 the log another name (nats://HOST:PORT/NAME)"
            ),
            Self::OtherVersion(range) => write!(
                f,
                "range {range} was already split, with other writes than this directory has: start this server with an \
                 empty directory; `quipu restore --new-cluster` opens a copy of this one"
            ),
            Self::AwaitsSplitData => f.write_str(
                "waiting for the data of this range: start the server whose directory was split",
            ),
            Self::Unreadable(reason) => f.write_str(reason),
        }
    }
}

impl Error for LayoutError {}

/// A failed request to the store of the layout, with its message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LayoutFailure {
    /// The store has said that this account must not use the layout. Ranges still move, but only the data
    /// directories record that.
    Denied(String),
    /// Any other failure, including a timeout. A write may have taken effect, or may still do so.
    Unavailable(String),
}

impl fmt::Display for LayoutFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Denied(text) | Self::Unavailable(text)) = self;
        f.write_str(text)
    }
}

impl Error for LayoutFailure {}

/// The reason why a server cannot change the ranges that it holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum HoldError {
    NoSuchRange,
    NoSharedLog,
    LastHolder,
    Drained,
}

impl fmt::Display for HoldError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoSuchRange => "there is no such range",
            Self::NoSharedLog => "the ranges can only move between servers with --shared-log",
            Self::Drained => "this server has given up all its ranges, and stops",
            Self::LastHolder => {
                "no other server holds one of these ranges: let another one take it first"
            }
        })
    }
}

impl Error for HoldError {}
