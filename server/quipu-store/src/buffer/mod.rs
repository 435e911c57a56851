//! Buffers that pass large values on without copying them.
//!
//! A large value arrives in a buffer: a client's input, a message or a file. The host wraps that buffer in a
//! [`SharedBytes`], and passes ordinary slices of it on. The keyspace and each [`Rope`] recognize a large slice by
//! its address, and keep a reference to its buffer instead of a copy. The code in between therefore needs no
//! special case for large values. Sharing affects only memory use, never a result.
//!
//! - `shared.rs`: reference-counted bytes. `rope.rs`: an encoding that contains such bytes.
//!
//! A buffer counts as data while a key refers to it. Otherwise it counts as memory in transit, which causes no
//! eviction. Replies and list elements are still copied.

mod rope;
mod shared;

pub use rope::Rope;
pub use shared::SharedBytes;
pub(crate) use shared::StoredBytes;
