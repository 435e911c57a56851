//! Each node counts from 1.

use runtime::{Context, Result};
use serde::Deserialize;
use serde_json::json;

#[derive(Default)]
struct State {
    count: u64,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Generate,
}

fn main() {
    runtime::run(handle);
}

async fn handle(cx: Context<State>, event: Event) -> Result {
    let mut state = cx.state();
    match event {
        Event::Generate => {
            state.count += 1;
            cx.reply(json!({"type": "generate_ok", "id": state.count}));
        }
    }
    Ok(())
}
