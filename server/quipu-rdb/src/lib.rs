//! RDB files, append-only files and dumps of Redis and Valkey.
//!
//! This crate is internal to Quipu: its items may change in any release.
//!
//! It reads what Redis 6.2 to 8.10 and Valkey 7.2 to 9.1 write, and writes what Redis 7.0 reads. Expiries of hash
//! fields need the format of Redis 7.4. It uses no files or sockets of its own. Lengths in the input are not trusted:
//! memory grows with what has been read.
//!
//! ```
//! use quipu_rdb::{Value, open_dump};
//!
//! // The reply of Redis 7.0 to `DUMP`, after `SADD ids 5 7`.
//! let dump = b"\x0b\x0c\x02\0\0\0\x02\0\0\0\x05\0\x07\0\x0a\0JH]\x18\xacJi4";
//! let (content, version) = open_dump(dump).unwrap();
//! let Some(Value::Set(members)) = Value::read(content, version, 0) else { panic!() };
//! assert_eq!(members.iter().collect::<Vec<_>>(), [b"5", b"7"]);
//! ```
//!
//! # Code map
//! - `dump.rs`: the payloads of `DUMP` and `FUNCTION DUMP`. `checksum.rs`: CRC-64.
//! - `value.rs`, `stream.rs`, `hll.rs`: the value of a key. `packs.rs`: the compact encodings of small collections.
//! - `write.rs`: writing files and streams. `omission.rs`: notes on what an export lacks.
//! - `template.rs`: hashes that share their field names.
//! - `text.rs`: the encodings of lengths and strings.
//! - `input.rs`: files and connections, and the commands in them. `reader.rs`: RDB files. `join.rs`: merging RDB files.
//!
//! # Alternatives
//!
//! The crate `rdb` 0.3 lacks the newest encodings, and keeps whole files in memory.

mod checksum;
mod dump;
mod hll;
mod input;
mod join;
mod omission;
mod packs;
mod reader;
mod stream;
mod template;
mod text;
mod value;
mod write;

pub use dump::{libraries, open_dump, seal_dump, seal_libraries};
pub use hll::{REGISTERS, hash_for_hll, read_hll, write_hll};
pub use input::{Corruption, Error, Input};
pub use join::join;
pub use omission::Omission;
pub use reader::{Item, Piece, Reader};
pub use stream::{Group, Id, Pending, Stream};
pub use text::{put_number, put_text};
pub use value::{Texts, VALKEY, Value, type_byte};
pub use write::{
    REDIS_7_0, REDIS_7_4, Writer, is_from_redis, put_database, put_expiry, put_library,
};
