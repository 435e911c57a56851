//! The functions that run commands. Each checks its arguments, reads the [`Store`](crate::Store), passes it changes,
//! and replies. `dispatch/table.rs` connects them with their names, and `types/` has the state that they change.
//!
//! Each data type has a module here. Its `writes.rs` creates the changes, for these commands and for other callers.
//!
//! - `counter/`: `INCR` and its relatives, exactly-once counting, and sliding windows.
//! - `string/`: `SET`, bitmaps, `LCS` and their relatives.
//! - `hash/`: `HSET` and its relatives. `hash/expiry.rs`: `HEXPIRE` and its relatives.
//! - `set.rs`, `list.rs`, `hll.rs`, `stream/`: `SADD`, `LPUSH`, `PFADD`, `XADD` and their relatives.
//! - `zset/`: `ZADD`, ranges, unions and geospatial commands.
//! - `state/`: `QUIPU.STATE`. `state/orders.rs`: its subcommands for carts.
//! - `stock/`: `QUIPU.STOCK`. `stock/writes/` reads, sells and moves units.
//! - `transaction/`: `QUIPU.ONCE`. `transaction/writes.rs`: the corrections of duplicates.
//! - `generic/`: the commands for keys of any type. They use the other modules, which never use them.

pub(crate) mod counter;
pub(crate) mod generic;
pub(crate) mod hash;
pub(crate) mod hll;
pub(crate) mod list;
pub(crate) mod set;
pub(crate) mod state;
pub(crate) mod stock;
pub(crate) mod stream;
pub(crate) mod string;
pub(crate) mod transaction;
pub(crate) mod zset;
