//! The format versions of frames and snapshots, and the first version that supports each feature.
//!
//! The constants below cover the stored data. The formats also add these messages and records:
//!
//! - Format 6: Raft's messages and WAL records, chunks of messages, clock readings, scripts, requests for an fsync, the
//!   role and the peers in a hello, the stamps and barriers of Pub/Sub, shard channels, and heartbeats in the shared
//!   log. Users and functions get revisions.
//! - Format 8: delta heartbeats, and a separate key for the dialing site's proof of the secret. Two sites that can both
//!   read it use these even while their cluster writes an older format.
//! - Format 9: resumable transfers of snapshots, inquiries, and signatures in NATS. A site tells its witnesses which
//!   format it writes. The reserved key records that the shared log is signed, and which witnesses sign.
//!
//! Sites report their formats over links, and not in the replicated member list, because an earlier release would
//! mistake such an entry for a site.
//!
//! A restore as a new cluster writes its time into the reserved key, in any format. Earlier releases ignore that field.
//!
//! An expiry time with its highest bit set belongs to a Redis that is being replicated. Earlier releases read it as a
//! time in the far future.

/// The newest format of frames and snapshots. It is the first byte of each frame and snapshot head.
///
/// A program reads every format from [`OLDEST`] on. A format has everything of the previous one, and adds
/// kinds of changes at the end of `Change`. The encoding does not describe itself, so existing kinds never
/// change. A store writes them only once [`Store::upgrade_format`](crate::Store::upgrade_format) allows it.
///
/// Format 9 is released. Format 10 takes all changes to stored or sent data until the next release.
pub const FORMAT: u8 = 10;

/// The oldest format that this program reads and writes.
pub const OLDEST: u8 = 4;

/// The first format with homes.
pub const HOMES: u8 = 5;

/// The first format with sorted sets.
pub(crate) const SCORES: u8 = 5;

/// The first format with lists.
pub(crate) const LISTS: u8 = 5;

/// The first format with streams.
pub(crate) const STREAMS: u8 = 5;

/// The first format in which sites change single bits.
pub(crate) const BITS: u8 = 5;

/// The first format in which increments of counters have ids.
pub(crate) const IDS: u8 = 5;

/// The first format in which changes have times. They come from the headers of frames.
pub(crate) const TIMED: u8 = 5;

/// The first format with databases other than 0.
pub(crate) const SEVERAL_DATABASES: u8 = 5;

/// The first format in which the home of a prefix can be removed.
pub(crate) const REMOVALS: u8 = 6;

/// The first format with elected homes.
pub const ELECTIONS: u8 = 6;

/// The first format with series of fencing tokens.
pub(crate) const SERIES: u8 = 6;

/// The first format whose frames have keyspace events.
pub(crate) const EVENTS: u8 = 6;

/// The first format with patches of long strings.
pub(crate) const PATCHES: u8 = 5;

/// The first format in which stocks have generations.
pub(crate) const GENERATIONS: u8 = 6;

/// The first format with consistency modes.
pub const MODES: u8 = 6;

/// The first format in which a write repeats the expiry of its key, so that a concurrent removal does not leave the
/// value without one.
pub(crate) const RETAINED_EXPIRIES: u8 = 6;

/// The first format in which fields of hashes have expiries.
pub(crate) const FIELD_EXPIRIES: u8 = 6;

/// The first format in which one change writes several fields of a hash.
pub(crate) const FIELD_BATCHES: u8 = 6;

/// The first format in which keys can hold CRDT states of `quipu-crdt`.
pub(crate) const STATES: u8 = 6;

/// The first format whose reserved key has the full names of sites that are too long for a `NodeName`.
pub(crate) const LONG_NAMES: u8 = 7;

/// The first format whose reserved key has the prefixes whose home was elected until too few sites were left.
pub(crate) const SUSPENSIONS: u8 = 7;

/// The first format in which a request to the leader carries the digests of the replies that the requesting site's
/// own store gives to its reads.
pub const PREVIEWS: u8 = 7;

/// The first format in which the expiries of hash fields merge by the same rules as those of keys.
pub(crate) const TIMED_FIELDS: u8 = 7;

/// The first format in which the winner of concurrent writes keeps its own expiry.
pub(crate) const RANKED_EXPIRIES: u8 = 7;

/// The first format in which a removal wins over a concurrent `SET XX` or `HSETEX FXX`.
pub(crate) const REMOVED_UPDATES: u8 = 7;

/// The first format in which concurrent edits of a string merge.
pub const EDITS: u8 = 7;

/// The first format in which a stock gets back the units of a sale that two sites have made.
pub(crate) const REFUNDS: u8 = 7;

/// The first format in which the result of a pop has the positions of its elements.
pub(crate) const POPPED_POSITIONS: u8 = 7;

/// The first format in which a home names the keys that a transaction has watched.
pub(crate) const WATCHED_KEYS: u8 = 7;

/// The first format in which the key with a source's position is marked, so that it is not evicted.
pub(crate) const SOURCE_MARKS: u8 = 7;

/// The first format in which sites resolve conflicting versions of a CRDT state that were written under one
/// writer ID.
pub(crate) const SETTLEMENTS: u8 = 7;

/// The first format in which a home lists the reads of scripts on keys that they do not declare.
pub const SCRIPT_READS: u8 = 7;

/// The first format in which the transaction of an outbox's batch stores the errors of its commands.
pub(crate) const BATCH_ERRORS: u8 = 7;

/// The first format in which snapshots have a sparse matrix clock, and the first frame of an incarnation omits the
/// dependencies that an earlier first frame implies.
pub(crate) const BASELINES: u8 = 8;

/// The first format whose states can hold decrements of carts, and moves, times and removal rules of documents.
pub(crate) const REVISED_STATES: u8 = 8;

/// The first format whose snapshots have packed keys.
pub(crate) const PACKED_KEYS: u8 = 8;

/// The first format whose snapshots have the tombstones of counters, so that two snapshots merge exactly.
pub const TOMBSTONES: u8 = 9;

/// The first format whose states can hold a `PnCounterMap`.
pub(crate) const COUNTER_MAPS: u8 = 9;

/// The first format with ids of transactions, and whose snapshots have the milestones by which ids age.
pub(crate) const TRANSACTION_IDS: u8 = 9;

/// The first format in which a window records a change of its length.
pub(crate) const RESIZED_WINDOWS: u8 = 9;

/// The first format whose reserved key records whether a former member may return.
pub(crate) const STANDINGS: u8 = 9;

/// The first format in which an expiry shows that a plain command has set it.
pub(crate) const PLAIN_EXPIRIES: u8 = 9;

/// The first format in which a late increment does not bring back the expired ones of its sum.
pub(crate) const EXPIRED_SUMS: u8 = 9;

/// The first format in which stocks have debts and parked units.
pub(crate) const STOCK_RECOVERY: u8 = 9;

/// The first format in which the elected home can own units of stocks.
pub(crate) const ELECTED_SHARES: u8 = 9;

/// The first format whose releases refuse the id of a cancelled sale, and refund a concurrent one.
pub(crate) const CANCELLED_SALES: u8 = 9;

/// The first format in which the additions to an HLL keep their dots until they are folded.
pub(crate) const HLL_ADDITIONS: u8 = 9;

/// The first format whose reserved key records that a site has stopped in order.
pub(crate) const ORDERLY_STOPS: u8 = 10;

/// The first format in which the id of a count has a fingerprint of its increments.
pub(crate) const CHECKED_COUNTS: u8 = 10;

/// The first format in which the writes of a duplicate count get the time of its first run.
pub(crate) const BACKDATED_WRITES: u8 = 10;

/// The first format in which concurrent scores can merge by their absolute values.
pub(crate) const ABSOLUTE_SCORES: u8 = 10;
