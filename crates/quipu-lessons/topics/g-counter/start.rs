//! Each add is sent to the other nodes once.

use runtime::{Context, Result};
use serde::Deserialize;
use serde_json::json;

#[derive(Default)]
struct State {
    sum: i64,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Added { delta: i64 },
    Add { delta: i64 },
    Read,
}

fn main() {
    runtime::run(handle);
}

async fn handle(cx: Context<State>, event: Event) -> Result {
    let mut state = cx.state();
    match event {
        Event::Added { delta } => state.sum += delta,
        Event::Add { delta } => {
            state.sum += delta;
            for peer in cx.peers() {
                cx.send(peer, json!({"type": "added", "delta": delta}));
            }
            cx.reply(json!({"type": "add_ok"}));
        }
        Event::Read => cx.reply(json!({"type": "read_ok", "value": state.sum})),
    }
    Ok(())
}
