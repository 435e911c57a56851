//! Reading the formats 4 to 10, which this program does not write.
//!
//! Their snapshots and frames stay in data directories, backups and shared logs, and sites still send each other such
//! frames from their WALs. So an old frame can arrive at any time, even after frames of the newest format.
//!
//! | Format | What it has added to frames and snapshots |
//! | ------ | ----------------------------------------- |
//! | 5 | Times of changes, flushes, homes, patches, wide numbers, databases, bits, ids, sorted sets, lists, streams |
//! | 6 | Series of fencing tokens, modes, the Raft group, events, expiries of fields, states, generations of stocks |
//! | 7 | Ranked expiries, timed expiries of fields, edits of strings, refunds, watched keys |
//! | 8 | Baselines, the sparse matrix clock, the number of keys in a head, packed keys |
//! | 9 | Tombstones, ids of transactions, milestones, additions to HLLs, debts of stocks |
//! | 10 | Packed sums, checked counts, backdated writes, absolute scores, separate records, orderly stops |
//! | 11 | Nothing: it adds only a message between sites |
//!
//! A later format only appends to [`Change`](crate::types::Change) and to a chunk, so those need no reader of their
//! own. Old values that follow other rules than new ones are kept with their types:
//!
//! - `unlink/`, `types/string/continued.rs`: the removals without a list of sums, in format 10.
//! - `types/hll/legacy.rs`: the shares of HLLs, up to format 8.
//! - `types/string/expiry/untimed.rs`: the expiries of fields in format 6.
//! - `types/stock/`: shares without a generation, up to format 5.
//! - `store/fences.rs`: the fencing tokens of format 5.
//! - `types/expiries/`: the values and expiries of format 4, which have no times.

pub(super) mod unlink;

use postcard::take_from_bytes;

use super::Store;
use super::snapshot::HeadContent;
use crate::causal::{History, Interval, Intervals, Matrix, Times};

/// Returns true if the changes of a frame in this format have the time of its header.
pub(super) const fn has_times(format: u8) -> bool {
    format >= 5
}

/// Returns true if a format has series of fencing tokens. In an older one, a token has the epoch of its home.
pub(super) const fn has_series(format: u8) -> bool {
    format >= 6
}

/// Returns true if the first frame of an incarnation in this format is its baseline, on which later frames rely.
pub(crate) const fn has_baselines(format: u8) -> bool {
    format >= 8
}

/// Returns true if this format has tombstones, and signed messages in a shared log.
pub(super) const fn has_tombstones(format: u8) -> bool {
    format >= 9
}

/// Decodes the head of a snapshot in a format before 9, after its version and time. Returns `None` if it is corrupt.
pub(super) fn decode_head(bytes: &[u8], format: u8) -> Option<HeadContent<'_>> {
    let (ids, rest) = take_from_bytes(bytes).ok()?;
    let (matrix, rest) = if has_baselines(format) {
        take_from_bytes(rest).ok()?
    } else {
        let ((known, rows), rest) = take_from_bytes(rest).ok()?;
        (Matrix::from_rows(known, rows), rest)
    };
    let (inherited, rest) = take_from_bytes(rest).ok()?;
    let mut history = History::from_parts(ids, matrix, inherited)?;
    if !has_times(format) {
        return Some(HeadContent {
            history,
            ..HeadContent::default()
        });
    }

    let ((keys, rows), rest) = if has_baselines(format) {
        take_from_bytes(rest).ok()?
    } else {
        let (rows, rest) = take_from_bytes::<Vec<Vec<Interval>>>(rest).ok()?;
        ((0, rows.into_iter().map(Intervals::from).collect()), rest)
    };
    let ((latest, flushes, homes, answers), rest) = take_from_bytes(rest).ok()?;
    history.times = Times::from_rows(rows, latest);
    Some(HeadContent {
        history,
        keys,
        flushes,
        homes,
        answers,
        home_extension: has_series(format).then_some(rest),
    })
}

impl Store {
    /// Returns a format before 9, if the store has loaded only snapshots and frames of such formats.
    pub const fn older_format(&self) -> Option<u8> {
        if self.loaded_format == 0 || has_tombstones(self.loaded_format) {
            return None;
        }
        Some(self.loaded_format)
    }

    /// Ends the [older format](Self::older_format), and returns it. A site calls this before its first write.
    pub const fn leave_older_format(&mut self) -> Option<u8> {
        let older = self.older_format();
        self.loaded_format = self.format;
        older
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{apply, frames_of, in_format, pair, say};

    #[test]
    fn a_store_has_an_older_format_until_it_leaves_it_or_loads_a_newer_frame() {
        for leaves in [false, true] {
            let [mut paris, mut tokyo] = pair();
            let mut receive = |tokyo: &mut crate::Store, format| {
                say(&mut paris, "INCR k");
                apply(tokyo, &in_format(format, frames_of(&mut paris)));
                tokyo.older_format()
            };
            assert_eq!(tokyo.older_format(), None);
            assert_eq!(
                [5, 8].map(|format| receive(&mut tokyo, format)),
                [Some(5), Some(8)]
            );
            if leaves {
                assert_eq!(tokyo.leave_older_format(), Some(8));
            } else {
                assert_eq!(receive(&mut tokyo, 9), None);
            }
            assert_eq!(receive(&mut tokyo, 8), None);
        }
    }
}
