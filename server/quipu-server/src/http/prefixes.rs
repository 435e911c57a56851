//! The prefixes that an event stream can follow. A scan and `CLIENT TRACKING BCAST` see only the keys of one server.

use axum::http::StatusCode;

use super::json::Text;
use super::problem::Problem;
use crate::server::Server;
use crate::slots::{hash_tag, slot};

/// Fails if another server can have a key with one of the prefixes. The stream would miss it silently.
pub(super) fn require_prefixes(server: &Server, prefixes: &[Text]) -> Result<(), Problem> {
    let Some(ranges) = &server.ranges else {
        return Ok(());
    };

    let is_served = |range: u16| ranges.serves(range, server.shards.holds(range));
    let is_here = |prefix: &Text| match hash_tag(&prefix.0) {
        Some(_) => is_served(ranges.range(0).of_slot(slot(&prefix.0)).number),
        None => ranges.range(0).all().all(|range| is_served(range.number)),
    };
    if prefixes.iter().all(is_here) {
        return Ok(());
    }

    let detail = "other servers of this sharded cluster can have keys with this prefix";
    let hint = "name each key, or use a prefix with a hash tag, such as `{user:7}:`, at the server that holds it";
    Err(Problem::new(StatusCode::BAD_REQUEST, detail, hint))
}
