//! Migration from Redis: `quipu import` and `REPLICAOF`.
//!
//! Threads of their own read the files and connections of Redis, and send commands to the server as clients
//! do. So they need no state of the server, and a large file does not hold up other clients.
//!
//! - `files.rs` reads RDB and AOF files. `follow.rs` replicates a running Redis, via `source.rs`.
//! - `import.rs` sends their data to a server or to `scratch.rs`. `summary.rs` is its result.
//! - `state.rs`: the server's side of a migration. `error.rs`: the errors.
//!
//! The server translates the replicated commands itself, because some translations depend on the data at that moment.
//! The commands do not go to the home, because Redis has already decided their outcome.

mod error;
mod files;
pub(crate) mod follow;
pub(crate) mod import;
mod scratch;
pub(crate) mod source;
pub(crate) mod state;
mod summary;

use std::ops::RangeInclusive;

pub use error::ImportError;
pub use files::{expand_path, import_files};
pub use import::Import;
pub use summary::{LeftOut, Summary};

/// The beginning of the result of a replication that has ended with a warning. The warning follows.
pub const OK_WITH_WARNING: &str = "OK, but ";

/// Returns the address and the slots in a line of `CLUSTER NODES`, or `None` for a node without slots. A line has an
/// id, an address, flags, five more fields, and then the slots.
pub fn parse_cluster_node(line: &str) -> Option<(String, Vec<RangeInclusive<u16>>)> {
    let fields: Vec<&str> = line.split(' ').collect();
    let address = fields.get(1)?.split('@').next()?.to_owned();

    let slots = fields.get(8..)?.iter().filter_map(|slots| {
        let (first, last) = slots.split_once('-').unwrap_or((slots, slots));
        Some(first.parse().ok()?..=last.parse().ok()?)
    });
    let slots: Vec<_> = slots.collect();
    (!slots.is_empty()).then_some((address, slots))
}
