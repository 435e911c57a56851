//! Each node sends its own two counts to the next node.

use std::collections::BTreeMap;
use std::time::Duration;

use runtime::{Context, Result};
use serde::Deserialize;
use serde_json::json;

const TICK: Duration = Duration::from_millis(100);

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
            let place = cx.nodes().iter().position(|node| node == cx.me()).unwrap_or(0);
            let next = &cx.nodes()[(place + 1) % cx.nodes().len()];
            let own = |counts: &Counts| json!({cx.me(): counts.get(cx.me()).unwrap_or(&0)});
            cx.send(next, json!({"type": "merge", "up": own(&state.up), "down": own(&state.down)}));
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
