//! The format versions of frames and snapshots.
//!
//! A feature of a format after [`OLDEST_WRITTEN`] has a constant here, and is used only once the store has that format.
//! `store/legacy.rs` describes the formats that are only read.
//!
//! Sites report their formats over links, and not in the replicated member list, because an earlier release would
//! mistake such an entry for a site.
//!
//! A restore as a new cluster writes its time into the reserved key, in any format. Earlier releases ignore that field.
//!
//! An expiry time with its highest bit set belongs to a Redis that is being replicated.

/// The newest format of frames and snapshots. It is the first byte of each frame and snapshot head.
///
/// A program reads every format from [`OLDEST`] on. A format has everything of the previous one, and adds
/// kinds of changes at the end of `Change`. The encoding does not describe itself, so existing kinds never
/// change. A store writes them only once [`Store::upgrade_format`](crate::Store::upgrade_format) allows it.
///
/// Format 9 is released. Format 10 takes all changes to stored or sent data until the next release.
pub const FORMAT: u8 = 10;

/// The oldest format that this program reads.
pub const OLDEST: u8 = 4;

/// The oldest format that this program writes: that of the previous release. A peer must be able to read it.
pub const OLDEST_WRITTEN: u8 = 9;

/// The first format whose reserved key records that a site has stopped in order.
pub(crate) const ORDERLY_STOPS: u8 = 10;

/// The first format in which the id of a count has a fingerprint of its increments.
pub(crate) const CHECKED_COUNTS: u8 = 10;

/// The first format in which the writes of a duplicate count get the time of its first run.
pub(crate) const BACKDATED_WRITES: u8 = 10;

/// The first format whose documents store a record apart from the one that it has replaced.
pub(crate) const SEPARATE_RECORDS: u8 = 10;

/// The first format that removes a large hash or sorted set with a packed list of its sums.
pub(crate) const PACKED_REMOVALS: u8 = 10;

/// The first format in which `UNLINK` can leave out that list.
pub(crate) const UNLISTED_REMOVALS: u8 = 10;

/// The first format whose voters report the ends of their logs, so that reads need no entry.
pub(crate) const READ_ROUNDS: u8 = 10;

/// The first format in which concurrent scores can merge by their absolute values.
pub(crate) const ABSOLUTE_SCORES: u8 = 10;
