//! Each node knows only its own adds.

use std::collections::BTreeMap;

use runtime::{Context, Result};
use serde::Deserialize;
use serde_json::json;

/// The sum of the adds of each node, by its name.
type Counts = BTreeMap<String, i64>;

#[derive(Default)]
struct State {
    counts: Counts,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Add { delta: i64 },
    Read,
}

fn main() {
    runtime::run(handle);
}

async fn handle(cx: Context<State>, event: Event) -> Result {
    let mut state = cx.state();
    match event {
        Event::Add { delta } => {
            *state.counts.entry(cx.me().to_owned()).or_default() += delta;
            cx.reply(json!({"type": "add_ok"}));
        }
        Event::Read => cx.reply(json!({"type": "read_ok", "value": sum(&state.counts)})),
    }
    Ok(())
}

fn sum(counts: &Counts) -> i64 {
    counts.values().sum()
}
