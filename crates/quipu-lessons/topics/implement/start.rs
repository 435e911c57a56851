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
fn increment(counts: &Counts, _me: &str, _delta: i64) -> Counts {
    counts.clone()
}

/// Returns what both nodes know together.
fn merge(mine: &Counts, _theirs: &Counts) -> Counts {
    mine.clone()
}

/// Returns the number that a client reads.
fn value(_counts: &Counts) -> i64 {
    0
}

// The rest is complete. The three functions above are not.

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
