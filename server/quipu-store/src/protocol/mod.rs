//! The arguments, replies and errors of all commands. The host encodes and decodes RESP.
//!
//! - `args.rs`: options, numbers and times. `glob.rs`: patterns. `double.rs`: scores as text.
//! - `output.rs`: the receivers of replies. `reply.rs`: values as replies. `error.rs`: errors.
//! - `scan.rs`, `random.rs`: the options and replies of `SCAN`, `SRANDMEMBER` and their relatives.
//! - `cursor.rs`: the number with which a client continues a scan.

mod args;
mod cursor;
mod double;
mod error;
mod glob;
mod output;
mod random;
mod reply;
mod scan;

pub(crate) use args::{
    Args, MILLIS, MILLIS_AT, OptionParser, SECONDS, SECONDS_AT, Unit, at_least, choice, float,
    index_range, integer, is, keys_and_end, keys_before_timeout, milliseconds, optional_count,
    pop_count, saturating_usize, seconds, unsigned, zero_as_unlimited,
};
pub use cursor::ScanCursor;
pub(crate) use double::{as_integer, format_double};
pub use error::{ErrorReply, NOT_INTEGER, ReplyErrorKind};
pub(crate) use error::{ID_CONFLICT, OLDER_SITES, Result, STATE_MISMATCH};
pub use glob::glob_matches;
pub(crate) use output::popped_elements;
pub use output::{Output, Recording, Replies, Reply, elements_of, play, split_replies};
pub(crate) use random::{Random, distinct_indexes};
pub(crate) use reply::{
    Null, NullArray, OK, Status, ToReply, reply, write_entries, write_fields, write_map,
};
pub(crate) use scan::{Scan, Scanned};
