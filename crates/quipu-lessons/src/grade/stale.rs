//! Explains a read that misses an add in a scene, from the requests to the store.

use quipu_harness::text::printable;
use quipu_sim::Endpoint;
use serde_json::Value as Json;

use super::scene::{Message, Recording};
use super::stage::calls;

/// Describes a mistake that the messages show during the read of `client`.
pub(super) fn explain(recording: &Recording, client: u32) -> Option<String> {
    let request = recording.request(client)?;
    let times = request.arrived?..recording.reply(client)?.sent;
    let is_during = |node, sent| node == request.to && times.contains(&sent);

    let first_change = changes(recording).find(|change| is_during(change.from, change.sent));
    let idle = first_change.and_then(|fence| idle_fence(recording, fence));
    idle.or_else(|| {
        calls(recording)
            .iter()
            .filter(|call| call.body["type"] == "read")
            .filter(|call| is_during(Endpoint::Node(call.node), call.at))
            .find_map(|read| late_write(recording, &read.body["key"], &read.answer["value"]))
    })
}

/// Describes a write if its key already held its value.
fn idle_fence(recording: &Recording, fence: &Message) -> Option<String> {
    let arrived = fence.arrived?;
    let (previous, _) = changes(recording)
        .filter(|change| change.to == fence.to && change.body["key"] == fence.body["key"])
        .filter_map(|change| Some((change, change.arrived.filter(|at| *at < arrived)?)))
        .max_by(|(_, one), (_, other)| one.total_cmp(other))?;

    (fence.body["type"] == "write" && previous.body == fence.body).then(|| {
        format!(
            "Before it, {} wrote {} to the key {}, but {} had already stored that value there. A write that changes \
             nothing does not bring a node up to date.",
            fence.from,
            quoted(&fence.body["value"]),
            quoted(&fence.body["key"]),
            previous.from
        )
    })
}

/// Describes the write of `value` to `key` if it arrived after a newer write of its own node.
fn late_write(recording: &Recording, key: &Json, value: &Json) -> Option<String> {
    let writes =
        || changes(recording).filter(|it| it.body["type"] == "write" && it.body["key"] == *key);
    let late = writes().find(|write| write.body["value"] == *value)?;
    let newer = writes().find(|write| {
        let has_overtaken = write.arrived.is_some() && write.arrived < late.arrived;
        write.from == late.from
            && write.sent > late.sent
            && write.body != late.body
            && has_overtaken
    })?;

    Some(format!(
        "It found {} under the key {}. {} wrote that before {}, but the newer write overtook it and was overwritten. \
         Send only one write to a key at a time, or use compare-and-swap.",
        quoted(value),
        quoted(key),
        late.from,
        quoted(&newer.body["value"])
    ))
}

/// The writes and swaps that nodes have sent to stores.
fn changes(recording: &Recording) -> impl Iterator<Item = &Message> {
    recording.messages.iter().filter(|message| {
        let kind = &message.body["type"];
        matches!(message.to, Endpoint::Service(_)) && (kind == "write" || kind == "cas")
    })
}

fn quoted(value: &Json) -> String {
    format!("`{}`", printable(&value.to_string(), 80))
}
