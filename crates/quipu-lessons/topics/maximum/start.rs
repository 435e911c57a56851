//! All nodes keep the same sum, and merge it by maximum.

use std::time::Duration;

use runtime::{Context, Result};
use serde::Deserialize;
use serde_json::json;

const TICK: Duration = Duration::from_millis(200);

#[derive(Default)]
struct State {
    sum: i64,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Start,
    Timer,
    Merge { sum: i64 },
    Add { delta: i64 },
    Read,
}

fn main() {
    runtime::run(handle);
}

async fn handle(cx: Context<State>, event: Event) -> Result {
    let mut state = cx.state();
    match event {
        Event::Start => cx.after(TICK, "tell"),
        Event::Timer => {
            for peer in cx.peers() {
                cx.send(peer, json!({"type": "merge", "sum": state.sum}));
            }
            cx.after(TICK, "tell");
        }
        Event::Merge { sum } => state.sum = state.sum.max(sum),
        Event::Add { delta } => {
            state.sum += delta;
            cx.reply(json!({"type": "add_ok"}));
        }
        Event::Read => cx.reply(json!({"type": "read_ok", "value": state.sum})),
    }
    Ok(())
}
