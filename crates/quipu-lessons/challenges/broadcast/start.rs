//! A node remembers only the latest number, and tells nobody.

use std::collections::BTreeSet;

use runtime::{Context, Result};
use serde::Deserialize;
use serde_json::json;

#[derive(Default)]
struct State {
    messages: BTreeSet<u64>,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Topology,
    Broadcast { message: u64 },
    Read,
}

fn main() {
    runtime::run(handle);
}

async fn handle(cx: Context<State>, event: Event) -> Result {
    let mut state = cx.state();
    match event {
        Event::Topology => cx.reply(json!({"type": "topology_ok"})),
        Event::Broadcast { message } => {
            state.messages = BTreeSet::from([message]);
            cx.reply(json!({"type": "broadcast_ok"}));
        }
        Event::Read => cx.reply(json!({"type": "read_ok", "messages": state.messages})),
    }
    Ok(())
}
