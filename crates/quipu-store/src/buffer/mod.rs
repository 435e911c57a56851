//! Buffers that pass large values on without copying them.
//!
//! A value arrives in the input of a client, in a message or in a file. The host makes that buffer a
//! [`SharedBytes`], and passes ordinary slices of it on. The keyspace and each [`Rope`] recognize a large
//! slice by its address, and keep a reference in place of a copy. The code in between needs no second
//! version for large values. Sharing changes no result, only the use of memory.
//!
//! - `shared.rs`: reference-counted bytes. `rope.rs`: an encoding that contains such bytes.

mod rope;
mod shared;

pub use rope::Rope;
pub use shared::SharedBytes;
pub(crate) use shared::StoredBytes;
