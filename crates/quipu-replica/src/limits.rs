//! The limits of packets, buffers and the log.

/// The maximum size of a request or a reply: 1 MiB. More changes than that travel in several requests.
pub const MAX_PACKET_BYTES: usize = 1 << 20;

/// The maximum size of all packets of one message. A new peer receives the whole state as one message.
pub(crate) const MAX_MESSAGE_BYTES: usize = 1 << 30;

/// The limits that the simulation lowers, so that a short run reaches them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// The size of the part of a message that one packet carries.
    pub(crate) part_bytes: usize,
    /// The memory for recent deltas. A peer that is further behind catches up by its version.
    pub(crate) recent_bytes: usize,
    /// The log is compacted when its deltas exceed both this size and that of its snapshot.
    pub(crate) compaction_bytes: usize,
    /// The number of peers whose receipts are kept. Any other peer catches up by its version.
    pub(crate) peers: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            part_bytes: MAX_PACKET_BYTES - 64,
            recent_bytes: 8 << 20,
            compaction_bytes: 64 << 10,
            peers: 4096,
        }
    }
}
