//! The commands that belong to no single data type.
//!
//! - `keys.rs`, `expiry.rs`, `databases.rs`: keys of any type, their TTLs, and databases.
//! - `dump.rs`: `DUMP` and `RESTORE`. `sort.rs`: `SORT`. `homes.rs`: the commands for homes, modes and fencing tokens.

pub(crate) mod databases;
pub(crate) mod dump;
pub(crate) mod expiry;
pub(crate) mod homes;
pub(crate) mod keys;
pub(crate) mod sort;
