//! The limits of packets, buffers and the log.

use std::time::{Duration, UNIX_EPOCH};

/// The maximum size of a request or a reply: 1 MiB. More changes than that travel in several requests.
pub const MAX_PACKET_BYTES: usize = 1 << 20;

/// The maximum size of all packets of one message. It matters for a value that cannot be split.
pub(crate) const MAX_MESSAGE_BYTES: usize = 1 << 30;

/// The number of unfinished transfers and catch-ups that a replica keeps.
pub(crate) const MAX_TRANSFERS: usize = 32;

/// The newest format of messages.
pub(crate) const FORMAT: u8 = 3;

/// The limits that the simulation lowers, so that a short run reaches them, and the clock that it replaces.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// The size of the part of a message that one packet carries.
    pub(crate) part_bytes: usize,
    /// The size at which the changes of a message are cut off. A piece of a catch-up has about twice as much.
    pub(crate) piece_bytes: usize,
    /// A catch-up of this size is so cheap that it may arrive from several peers.
    pub(crate) small_bytes: usize,
    /// The memory for recent deltas. A peer that is further behind catches up by its version.
    pub(crate) recent_bytes: usize,
    /// The log is compacted when its deltas exceed both this size and that of its snapshot. It grows in such steps.
    pub(crate) compaction_bytes: usize,
    /// The number of peers whose receipts are kept. Any other peer catches up by its version.
    pub(crate) peers: usize,
    /// The number of peers whose unfinished catch-ups are kept.
    pub(crate) senders: usize,
    /// The newest format of messages that the replica uses.
    pub(crate) format: u8,
    /// Returns the Unix time.
    pub(crate) clock: fn() -> Duration,
    /// The number of messages in one exchange.
    pub(crate) messages: usize,
    /// The longest pause of an exchange that waits for another one.
    pub(crate) pause: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            part_bytes: MAX_PACKET_BYTES - 64,
            piece_bytes: 128 << 10,
            small_bytes: 8 << 10,
            recent_bytes: 8 << 20,
            compaction_bytes: 64 << 10,
            peers: 4096,
            senders: MAX_TRANSFERS,
            format: FORMAT,
            clock: || UNIX_EPOCH.elapsed().unwrap_or_default(),
            messages: 10_000,
            pause: Duration::from_millis(200),
        }
    }
}
