//! Increments and decrements are counted separately. Both counts only grow.

use std::collections::BTreeMap;
use std::time::Duration;

use runtime::{Context, Result};
use serde::Deserialize;
use serde_json::json;

const TICK: Duration = Duration::from_millis(200);

/// A total for each node, by its name.
type Counts = BTreeMap<String, i64>;

#[derive(Default)]
struct State {
    up: Counts,
    down: Counts,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Start,
    Timer,
    Merge { up: Counts, down: Counts },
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
                cx.send(peer, json!({"type": "merge", "up": state.up, "down": state.down}));
            }
            cx.after(TICK, "tell");
        }
        Event::Merge { up, down } => {
            merge(&mut state.up, up);
            merge(&mut state.down, down);
        }
        Event::Add { delta } => {
            let half = if delta > 0 { &mut state.up } else { &mut state.down };
            *half.entry(cx.me().to_owned()).or_default() += delta.abs();
            cx.reply(json!({"type": "add_ok"}));
        }
        Event::Read => cx.reply(json!({"type": "read_ok", "value": sum(&state.up) - sum(&state.down)})),
    }
    Ok(())
}

fn merge(mine: &mut Counts, theirs: Counts) {
    for (node, count) in theirs {
        let known = mine.entry(node).or_default();
        *known = count.max(*known);
    }
}

fn sum(counts: &Counts) -> i64 {
    counts.values().sum()
}
