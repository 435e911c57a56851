//! The format versions of frames and snapshots.
//!
//! A feature of a format after [`OLDEST_WRITTEN`] has a constant here, and is used only once the store has that format.
//! `store/legacy/` describes the formats that are only read.
//!
//! Sites report their formats over links, and not in the replicated member list, because a site may be downgraded while
//! it is unlinked.
//!
//! A restore as a new cluster writes its time into the reserved key, in any format.
//!
//! An expiry time with its highest bit set belongs to a Redis that is being replicated.

/// The newest format of frames and snapshots. It is the first byte of each frame and snapshot head.
///
/// A program reads every format from [`OLDEST`] on. A format has everything of the previous one, and adds
/// kinds of changes at the end of `Change`. The encoding does not describe itself, so existing kinds never
/// change. A store writes them only once [`Store::upgrade_format`](crate::Store::upgrade_format) allows it.
///
/// Format 11 is released. Format 12 takes all changes to stored or sent data until the next release.
pub const FORMAT: u8 = 12;

/// The oldest format that this program reads.
pub const OLDEST: u8 = 4;

/// The oldest format that this program writes: that of the previous release. A peer must be able to read it.
pub const OLDEST_WRITTEN: u8 = 11;
