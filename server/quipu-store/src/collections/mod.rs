//! Compact containers, on which the data types are built.
//!
//! - `container.rs`: the interface for expiry, snapshots and merges, which every data type has.
//! - `table.rs`: a hash table with stable entries. It uses `index.rs`, `buckets.rs`, `slab.rs`, `name.rs` and `cells.rs`.
//! - `layout.rs`: the tag by which a scan recognizes the table of its cursor.
//! - `sparse.rs`: values for some cells of a table. `timeline.rs`: cells in the order of a time.
//! - `memory.rs`: estimates for `MEMORY USAGE`. `cache.rs`: prefetching into the CPU cache.
//! - `block.rs`: a small hash, set or sorted set in one allocation. `grid.rs`: integers in bit-packed columns.
//! - `sequence.rs`: the elements of a list or a stream. `chunk.rs`: their encoding. `chunk_list.rs`: a long one.
//! - `chunk_bytes.rs`: the memory of a chunk, which is shared if it has a very long element.
//! - `order.rs`: the order of a large sorted set. `copy_on_write.rs`: the pieces that clones share.
//! - `either.rs`: an iterator over a value with two encodings. `lazy_free.rs`: content to free later.

pub(crate) mod block;
mod buckets;
pub(crate) mod cache;
mod cells;
pub(crate) mod chunk;
mod chunk_bytes;
mod chunk_list;
mod container;
mod copy_on_write;
mod either;
pub(crate) mod grid;
mod index;
mod layout;
pub(crate) mod lazy_free;
pub(crate) mod memory;
pub(crate) mod name;
pub(crate) mod order;
mod sequence;
mod slab;
mod sparse;
mod table;
mod timeline;

pub(crate) use block::{
    Block, BlockEntry, MAX_PACKED_BYTES, MAX_PACKED_ENTRIES, OVERHEAD, Origin, Packed,
};
pub(crate) use cells::Cells;
pub(crate) use chunk::{Element, SimplePosition, Write};
pub(crate) use container::Container;
pub(crate) use copy_on_write::CopyOnWrite;
pub(crate) use either::Either;
pub(crate) use index::{Index, PendingLookup};
pub(crate) use layout::mix;
pub use lazy_free::LazyFree;
pub(crate) use lazy_free::{Garbage, LARGE};
pub(crate) use sequence::Sequence;
pub(crate) use slab::{LARGE_BLOCK, Slab};
pub(crate) use sparse::SparseArray;
pub(crate) use table::{CollectionTable, EntryTable, Table, TableEntry};
pub(crate) use timeline::Timeline;
