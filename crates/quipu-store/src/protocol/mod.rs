//! What all commands share: their arguments, replies and errors. The bytes of RESP are the host's job.
//!
//! - `args.rs`: keywords, numbers and times. `glob.rs`: patterns.
//! - `output.rs`: replies. `failure.rs`: errors.
//! - `scan.rs`, `random.rs`: the options and replies of `SCAN`, `SRANDMEMBER` and their relatives.
//!
//! Imports: `collections`, `number`.

mod args;
mod failure;
mod glob;
mod output;
mod random;
mod scan;

pub(crate) use args::{
    Arguments, MILLIS, MILLIS_AT, SECONDS, SECONDS_AT, Unit, first_with_elements, float, integer, is,
    milliseconds, positive, seconds,
};
pub(crate) use failure::{Failure, Result};
pub use glob::fits;
pub use output::{Output, Recording, Replies, Reply, play};
pub(crate) use output::{bulk_or_null, integer_of, text_of};
pub(crate) use random::{Random, distinct_indexes};
pub(crate) use scan::{Scan, Scanned};
