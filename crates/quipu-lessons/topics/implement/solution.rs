//! A G-Counter: one count for each node.

use std::collections::BTreeMap;
use std::time::Duration;

use runtime::{Context, Result};
use serde::Deserialize;
use serde_json::json;

const TICK: Duration = Duration::from_millis(200);

/// The sum of the adds of each node, by its name.
type Counts = BTreeMap<String, i64>;

/// Returns the counts after `me` has added `delta`.
fn increment(counts: &Counts, me: &str, delta: i64) -> Counts {
    let mut counts = counts.clone();
    *counts.entry(me.to_owned()).or_default() += delta;
    counts
}

/// Returns what both nodes know together.
fn merge(mine: &Counts, theirs: &Counts) -> Counts {
    let mut merged = mine.clone();
    for (node, &count) in theirs {
        let known = merged.entry(node.clone()).or_default();
        *known = count.max(*known);
    }
    merged
}

/// Returns the number that a client reads.
fn value(counts: &Counts) -> i64 {
    counts.values().sum()
}

// The rest sends and receives. The three functions above count.

#[derive(Default)]
struct State {
    counts: Counts,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Start,
    Timer,
    Merge { counts: Counts },
    Add { delta: i64 },
    Read,
    Combine { a: Counts, b: Counts },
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
                cx.send(peer, json!({"type": "merge", "counts": state.counts}));
            }
            cx.after(TICK, "tell");
        }
        Event::Merge { counts } => state.counts = merge(&state.counts, &counts),
        Event::Add { delta } => {
            state.counts = increment(&state.counts, cx.me(), delta);
            cx.reply(json!({"type": "add_ok"}));
        }
        Event::Read => cx.reply(json!({"type": "read_ok", "value": value(&state.counts)})),
        // The check of the laws calls `merge` with this request.
        Event::Combine { a, b } => cx.reply(json!({"type": "combine_ok", "value": merge(&a, &b)})),
    }
    Ok(())
}
