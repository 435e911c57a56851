//! Conditions on the value of a string: compare-and-set with `SET`, and compare-and-delete.
//!
//! Calls with a condition run at the home, so that only one of several concurrent ones succeeds. `DIGEST` and a `DELEX`
//! without a condition do not need the home.

use xxhash_rust::xxh3::xxh3_64;

use super::string_or_hll;
use crate::protocol::{Args, ErrorReply, Output, Result, choice, is, reply};
use crate::store::Store;

/// The length of a digest, in hexadecimal digits.
const DIGITS: usize = 16;

/// One of the options `IFEQ`, `IFNE`, `IFDEQ` and `IFDNE`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Comparison {
    wants_equal: bool,
    by_digest: bool,
}

impl Comparison {
    pub(crate) fn parse(option: &[u8]) -> Option<Self> {
        let names = [
            ("ifeq", (true, false)),
            ("ifne", (false, false)),
            ("ifdeq", (true, true)),
            ("ifdne", (false, true)),
        ];
        choice(option, &names).map(|(wants_equal, by_digest)| Self {
            wants_equal,
            by_digest,
        })
    }

    /// Returns true if the condition holds. A missing value is unequal to everything. Fails if a digest is needed
    /// and `expected` has the wrong length.
    pub(super) fn holds(self, value: Option<&[u8]>, expected: &[u8]) -> Result<bool> {
        let is_equal = match value {
            None => false,
            Some(value) if !self.by_digest => value == expected,
            Some(value) if expected.len() == DIGITS => is(expected, &digest_of(value)),
            Some(_) => return Err("ERR must be exactly 16 hexadecimal characters".into()),
        };
        Ok(is_equal == self.wants_equal)
    }
}

/// `DELEX key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest]`.
pub(crate) fn delex(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let removes = match *args {
        [key] => store.has(key),
        [key, option, expected] => {
            let value = string_or_hll(store, key);
            let value = value
                .map_err(|_| "ERR Key should be of string type if conditions are specified")?;
            if value.is_none() {
                return reply(out, false);
            }
            let invalid = "ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE";
            let comparison = Comparison::parse(option).ok_or(invalid)?;
            comparison.holds(value.as_deref(), expected)?
        }
        _ => return Err(ErrorReply::MISUSE),
    };

    if removes {
        store.delete(args[0]);
    }
    reply(out, removes)
}

/// `DELIFEQ key value`, which is Valkey's equivalent of `DELEX key IFEQ value`.
pub(crate) fn delifeq(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let is_equal = string_or_hll(store, args[0])?.as_deref() == Some(args[1]);
    if is_equal {
        store.delete(args[0]);
    }
    reply(out, is_equal)
}

/// `DIGEST key`: replies with the XXH3 hash of a string, for `IFDEQ` and `IFDNE`.
pub(crate) fn digest(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    reply(
        out,
        string_or_hll(store, args[0])?.as_deref().map(digest_of),
    )
}

fn digest_of(value: &[u8]) -> String {
    format!("{:0DIGITS$x}", xxh3_64(value))
}
