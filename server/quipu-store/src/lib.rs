//! The keyspace of one site: Redis commands in, replies and replicated changes out.
//!
//! This crate is internal to Quipu: its items may change in any release.
//!
//! Every site accepts writes. Concurrent increments of a counter add up, sets and hashes keep the additions of both
//! sides, and two sites that know the same changes have the same content. The crate uses no sockets, files, threads
//! or clocks. The *host* is the code that embeds a [`Store`] and provides these: `quipu-site` replicates it between
//! sites, and `quipu-server` connects it to clients.
//!
//! ```
//! use quipu_crdt::fresh_replica_id;
//! use quipu_store::{Database, Replies, Reply, Store, execute};
//!
//! let site = |name: &str| Store::new(fresh_replica_id!(name), 7);
//! let (mut paris, mut tokyo) = (site("paris"), site("tokyo"));
//! execute(&mut paris, Database::STORED, &[b"INCRBY", b"likes", b"2"], &mut Replies::default());
//! execute(&mut tokyo, Database::STORED, &[b"INCRBY", b"likes", b"3"], &mut Replies::default());
//!
//! // The host takes the changes out as frames, appends them to its WAL, and sends them to the other sites.
//! for frame in paris.take_frames() {
//!     tokyo.receive(&frame.bytes)?;
//! }
//! let mut replies = Replies::default();
//! execute(&mut tokyo, Database::STORED, &[b"GET", b"likes"], &mut replies);
//! assert_eq!(replies.take(), [Reply::Bulk(b"5".to_vec())]);
//! # Ok::<(), quipu_store::FrameError>(())
//! ```
//!
//! # Replication
//!
//! A **frame** holds the changes that a site made between two moments at which it learned something from
//! others. Sites apply frames in causal order: a frame waits until everything that its author had seen has been
//! applied. A removal thus needs no list of names. It removes what its author had seen, and a concurrent
//! addition stays. No states are joined, and a removed key leaves a tombstone at most until all sites know of
//! the removal. The content depends only on the known frames, not on the order of concurrent ones. The
//! exception is a long string that two sites change at the same time: each may lack the other's value until
//! that one [writes it out](Store::write_out). `FLUSHALL` is one change, after which a store applies again what
//! the author [had not seen](RecentFrames::allow_flush).
//!
//! A new site receives a [snapshot](Store::snapshot_head) and then frames.
//!
//! # Restarts
//!
//! Every start of a site writes under a new id, and a counter holds one sum for each id that incremented it. The
//! site *folds* the sums of its earlier incarnations into one, as soon as all members have them. A site without
//! peers never folds: its directory could have been copied, and increments that both copies had folded would count
//! twice once the sites are linked. Each incarnation of such a site adds 17 bytes to the counters that it
//! increments.
//!
//! # Code map
//!
//! The modules are layers, listed here from the bottom. `xtask/tests/layers/layers.txt` has their exact order.
//! Each `mod.rs` lists its files.
//!
//! - `varint.rs`, `number.rs`, `format.rs`, `database.rs`: encoded integers, exact
//!   decimals, format versions, and the stored names of keys.
//! - `mode.rs`, `presets.rs`: the consistency modes, and those that well-known packages need.
//! - `buffer/`: buffers that pass large values on without copying them.
//! - `causal/`: the ids, times and causal dependencies of changes. `collections/`: compact containers.
//! - `protocol/`: arguments, replies and errors.
//! - `types/`: the state of each data type, and its changes. `frame/`: the encoding of changes.
//! - `keyspace/`: all keys, and what changes do to them.
//! - `store/`: [`Store`], which creates and applies changes. Three of its parts are kept with their features:
//!   `draft/state/`, `script/state/` and `replay/state.rs`. `store/legacy/` reads the formats that are no longer written.
//! - `revisions.rs`: users and function libraries, which all ranges of a server share.
//! - `commands/`: the functions of each type's commands. `commands/generic/`: those for any type.
//! - `dispatch/`: the table of commands. `blocking.rs`: blocked clients. `script/`: scripts in Lua.
//! - `execute.rs`: the entry point for commands. `replay/`: applying the commands that a Redis replicates.
//! - `digest.rs`: comparing a key between sites. `once/`: running a transaction that has an id.
//! - `draft/`: the speculative store in which the leader of an elected home runs commands.
//! - `strong_reads.rs`: the reads of strong keys that need no entry in that leader's log.
//!
//! `tests/integration/concurrent/` has the result of every documented pair of concurrent commands.
//! `store/tests/` checks random executions of three sites against a specification of counters.

mod blocking;
mod buffer;
mod causal;
mod collections;
mod commands;
mod database;
mod digest;
mod dispatch;
pub mod draft;
mod execute;
mod format;
mod frame;
mod keyspace;
mod mode;
mod number;
pub mod once;
mod presets;
mod protocol;
mod replay;
mod revisions;
mod script;
mod store;
pub mod strong_reads;
#[cfg(test)]
mod testing;
mod types;
mod varint;

pub use blocking::{WaitCondition, pin_stream_positions};
pub use buffer::{Rope, SharedBytes};
pub use causal::Version;
pub use collections::LazyFree;
pub use commands::generic::databases::count_keys;
pub use commands::generic::homes::move_home;
pub use commands::generic::keys::{matching_keys, scan_keys, scan_tag};
pub use commands::list::return_elements;
pub use commands::state::writes::settle_disputes;
pub use commands::stock::writes::recovery::{
    StockScan, is_stranded_at_elected_home, park_stock, reclaim_stock, scan_stocks, settle_stock,
};
pub use commands::stock::writes::{give_stock, stock_of};
pub use commands::string::writes::merges_edits;
pub use database::{DATABASES, Database, RESERVED};
pub use digest::{digest, digest_of_reply, is_small};
pub use dispatch::{
    Blocking, COMMANDS, ChannelArgs, CommandGroup, CommandSpec, CommandTable, PoppedKeys, Routing,
    Section,
};
pub use dispatch::{category, count_commands, flag, key_spec, write_help};
pub use execute::{execute, reject_unknown, run};
pub use format::{FORMAT, OLDEST, OLDEST_WRITTEN};
pub use frame::{Frame, FrameError, affects, keys_of, results_of};
pub use keyspace::{Keyspace, PREFETCHED};
pub use mode::{Mode, UnknownMode, prefix_of, prefix_warning};
pub use number::parse_integer;
pub use presets::{Preset, presets};
pub use protocol::{
    ErrorReply, NOT_INTEGER, Output, Recording, Replies, Reply, ReplyErrorKind, ScanCursor,
    elements_of, glob_matches, play, split_replies,
};
pub use quipu_rdb::Omission;
pub use replay::{
    PRODUCER_IDS, ReplayCall, ReplayError, Translation, replay, split_by_key, translate,
};
pub use revisions::{Revisions, apply_revisions, set_shared_field};
pub use script::state::{Hash, Libraries, ScriptLog, ScriptSource, Scripts};
pub use script::{Caller, DirectCaller, Gauges, Script, host_commands, run_function_command};
pub use store::batch_errors::{BatchErrors, OUTBOX_LIFETIME};
pub use store::elections::{AwaitedElection, Interim};
pub use store::omissions::USER_PREFIX;
pub use store::parking::{carry_parking, record_parking, void_parking};
pub use store::races::{
    Race, RaceKind, RaceTally, Races, UnknownRaceKind, announce_watched, can_race,
};
pub use store::raft_group::{RaftGroupReport, continue_raft_group, elect_home, has_first_voters};
pub use store::split::SplitKey;
pub use store::{
    Answers, ChunkKeys, CommonProgress, Cursor, DirtyKeys, EventFilter, EvictionOrder, Forced,
    HomeMap, KeyEvent, KeyEvents, LoadedSnapshot, Lookups, PeerStatus, PendingFrames, Policy,
    RETURN_WINDOW_MS, ReadTracker, Receipt, RecentFrames, SLEW_INTERVAL, SiteNames, Stale,
    StaleKey, Standing, Store, TooManyStarts, Ttl, UnknownPolicy, UnseenWrites, Watches,
    fold_edits, mark_string_conflicting, raise_expired, rewrite_string,
};
pub use types::change::Home;
pub use types::counter::source::OUTBOX_PREFIX;
pub use types::raft_group::{ELECTED, Position, RaftGroup, Term, Voter};
pub use types::stock::SOLD_SUFFIX;
pub use types::stock::{Directories, LogIdentity, SaleError, Stock};
pub use types::stream::id::stream_ids_collide;
