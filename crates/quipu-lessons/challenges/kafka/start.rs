//! The logs are in the memory of one node. Commits are forgotten.

use std::collections::BTreeMap;

use runtime::{Context, Result};
use serde::Deserialize;
use serde_json::json;

#[derive(Default)]
struct State {
    /// Pairs of offset and message.
    logs: BTreeMap<String, Vec<(usize, u64)>>,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Send { key: String, msg: u64 },
    Poll { offsets: BTreeMap<String, usize> },
    CommitOffsets,
    ListCommittedOffsets,
}

fn main() {
    runtime::run(handle);
}

async fn handle(cx: Context<State>, event: Event) -> Result {
    let mut state = cx.state();
    match event {
        Event::Send { key, msg } => {
            let log = state.logs.entry(key).or_default();
            let offset = log.len();
            log.push((offset, msg));
            cx.reply(json!({"type": "send_ok", "offset": offset}));
        }
        Event::Poll { offsets } => {
            let msgs: BTreeMap<_, _> = offsets
                .iter()
                .filter_map(|(key, &offset)| Some((key, state.logs.get(key)?.get(offset..)?)))
                .collect();
            cx.reply(json!({"type": "poll_ok", "msgs": msgs}));
        }
        Event::CommitOffsets => cx.reply(json!({"type": "commit_offsets_ok"})),
        Event::ListCommittedOffsets => cx.reply(json!({"type": "list_committed_offsets_ok", "offsets": {}})),
    }
    Ok(())
}
