//! Migration from Redis: `quipu import` and `REPLICAOF`.
//!
//! Threads of their own read the files and connections of Redis, and send commands to the server as clients do. So they need no state of
//! the server, and a large file does not hold up other clients.
//!
//! - `import.rs`, `files.rs`: commands from RDB and AOF files. `follow.rs`: the thread that follows a running Redis.
//! - `state.rs`, `progress.rs`: the server's view of that thread. `summary.rs`, `evictions.rs`: data that was left out.
//!
//! Imports: `clock`, `config`, `logging`, `net`, `slots`.

pub(crate) mod batch;
pub(crate) mod evictions;
pub(crate) mod files;
pub(crate) mod follow;
pub(crate) mod import;
pub(crate) mod pipe;
pub(crate) mod progress;
pub(crate) mod scratch;
pub(crate) mod source;
pub(crate) mod state;
pub(crate) mod summary;

use std::ops::RangeInclusive;

pub use files::import_files;
pub use import::{Import, ImportError};
pub use source::connect;
pub use summary::{LeftOut, Summary};

/// Reads a line of `CLUSTER NODES`: id, address, roles, five more arguments, and the slots of a server that clients use.
pub fn with_slots(line: &str) -> Option<(String, Vec<RangeInclusive<u16>>)> {
    let args: Vec<&str> = line.split(' ').collect();
    let address = args.get(1)?.split('@').next()?.to_owned();
    let slots = args.get(8..)?.iter().filter_map(|slots| {
        let (first, last) = slots.split_once('-').unwrap_or((slots, slots));
        Some(first.parse().ok()?..=last.parse().ok()?)
    });
    let slots: Vec<_> = slots.collect();
    (!slots.is_empty()).then_some((address, slots))
}
