//! Random entries of sets, hashes and sorted sets.

use std::collections::BTreeSet;

use super::args::{Args, integer, is};
use super::error::{ErrorReply, Result};
use super::output::Output;
use super::reply::{ToReply, write_entries};

/// The maximum number of entries that a client may request with a negative count, which allows repetitions.
const MAX_REPETITIONS: i64 = 10_000_000;

/// Returns `count` distinct random indexes below `len`, or all of them if there are fewer. Their order is not always
/// random: a small sample is sorted.
pub(crate) fn distinct_indexes(len: usize, count: usize, rng: &mut fastrand::Rng) -> Vec<usize> {
    // Few indexes rarely collide, so drawing them is cheaper than shuffling all.
    if count < len / 3 {
        let mut chosen = BTreeSet::new();
        while chosen.len() < count {
            chosen.insert(rng.usize(..len));
        }
        return chosen.into_iter().collect();
    }
    let mut chosen: Vec<_> = (0..len).collect();
    rng.shuffle(&mut chosen);
    chosen.truncate(count);
    chosen
}

/// Parses the count, which may be negative down to minus [`MAX_REPETITIONS`].
fn random_count(text: &[u8]) -> Result<i64> {
    match integer(text)? {
        count if count >= -MAX_REPETITIONS => Ok(count),
        i64::MIN => Err(ErrorReply::new(
            "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807",
        )),
        _ => Err("ERR value is out of range".into()),
    }
}

/// The options of `SRANDMEMBER`, `HRANDFIELD` and `ZRANDMEMBER`.
pub(crate) struct Random {
    /// The number of distinct entries, or, if it is negative, of entries with repetitions.
    count: Option<i64>,
    with_values: bool,
}

impl Random {
    /// Parses the options. `keyword` is the one that requests values.
    pub(crate) fn parse(options: Args<'_>, keyword: &str) -> Result<Self> {
        let count = options
            .first()
            .map(|count| random_count(count))
            .transpose()?;
        let with_values = match options {
            [] | [_] => false,
            [_, option] if is(option, keyword) => true,
            _ => return Err(ErrorReply::SYNTAX),
        };
        if with_values && count.is_some_and(|count| count > i64::MAX / 2) {
            return Err("ERR value is out of range".into());
        }
        Ok(Self { count, with_values })
    }

    /// Replies with random entries of a collection of `len` entries. Without a count, the reply is one name or a
    /// null. `entry` returns the name and the value at an index.
    pub(crate) fn write<N: ToReply, V: ToReply>(
        &self,
        len: usize,
        rng: &mut fastrand::Rng,
        entry: impl Fn(usize) -> Option<(N, V)>,
        out: &mut dyn Output,
    ) {
        let Some(count) = self.count else {
            let chosen = if len == 0 {
                None
            } else {
                entry(rng.usize(..len))
            };
            return chosen.map(|(name, _)| name).write_to(out);
        };
        let wanted = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
        // The size of the key does not bound repetitions, so they are drawn while the reply is written.
        let distinct = if count < 0 {
            Vec::new()
        } else {
            distinct_indexes(len, wanted, rng)
        };
        let repeated = if count < 0 && len > 0 { wanted } else { 0 };
        let count = distinct.len() + repeated;
        let indexes = distinct
            .into_iter()
            .chain((0..repeated).map(|_| rng.usize(..len)));
        write_entries(count, indexes.filter_map(entry), self.with_values, out);
    }
}
