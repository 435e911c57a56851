//! All nodes write the same integer.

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
    Changed { sum: i64 },
    Add { delta: i64 },
    Read,
}

fn main() {
    runtime::run(handle);
}

async fn handle(cx: Context<State>, event: Event) -> Result {
    let mut state = cx.state();
    match event {
        Event::Changed { sum } => state.sum = sum,
        Event::Add { delta } => {
            state.sum += delta;
            for peer in cx.peers() {
                cx.send(peer, json!({"type": "changed", "sum": state.sum}));
            }
            cx.reply(json!({"type": "add_ok"}));
        }
        Event::Read => cx.reply(json!({"type": "read_ok", "value": state.sum})),
    }
    Ok(())
}
