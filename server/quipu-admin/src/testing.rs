//! Synthetic replies for the tests.

use quipu_server::info::ServerStatus;

/// Returns the status of a server whose `INFO` has these fields, separated by spaces, besides the required ones.
pub(crate) fn status_with(fields: &str) -> ServerStatus {
    let required = "quipu_version:1 site:paris loading:0 cluster_enabled:0 used_memory:0 maxmemory:0 \
                    maxmemory_policy:noeviction";
    let text = format!("{required} {fields}").replace(' ', "\r\n");
    text.parse().expect(fields)
}
