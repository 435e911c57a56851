//! The typed status of a server, and waits for conditions on it. A test of the text of `INFO` reads that text instead.

use std::collections::BTreeSet;

use quipu_server::info::{ServerStatus, StatusError};
use quipu_server::numbers;
use quipu_testkit::{Client, Site, TIMEOUT, try_wait_for};

/// Returns the status of a site, once it has read its data directory.
#[track_caller]
pub(crate) fn status(site: &Site) -> ServerStatus {
    until_status(site, |_| true)
}

/// Waits until the status of a site satisfies a condition, and returns it.
#[track_caller]
pub(crate) fn until_status(site: &Site, is_wanted: impl Fn(&ServerStatus) -> bool) -> ServerStatus {
    until_status_at(&mut site.client(), is_wanted)
}

/// Like [`until_status`], for the server of a client.
#[track_caller]
pub(crate) fn until_status_at(
    client: &mut Client,
    is_wanted: impl Fn(&ServerStatus) -> bool,
) -> ServerStatus {
    let mut text = String::new();
    let outcome = try_wait_for("another status", TIMEOUT, || {
        text = String::from_utf8_lossy(&client.call_for_bytes("INFO")).into_owned();
        match text.parse() {
            Err(StatusError::Starting { .. }) => None,
            status => Some(status.unwrap()).filter(&is_wanted),
        }
    });

    match outcome {
        Ok(status) => status,
        Err(error) => panic!("{error}; the last one was\n{text}"),
    }
}

/// Returns true if a field has exactly these ranges, such as `0,2`.
pub(crate) fn are_ranges(field: Option<&BTreeSet<u16>>, expected: &str) -> bool {
    field.is_some_and(|ranges| ranges.iter().eq(numbers(expected).iter().flatten()))
}
