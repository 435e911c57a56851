//! Each merge is a maximum. `a` is this node's value, `b` was received.

use std::collections::BTreeMap;
use std::time::Duration;

use runtime::{Context, Result};
use serde::{Deserialize, Serialize};
use serde_json::json;

/// The likes that each node has counted, such as `{"n0": 2, "n1": 1}`.
type Counts = BTreeMap<String, i64>;

fn merge_likes(a: &Counts, b: &Counts) -> Counts {
    let mut merged = a.clone();
    for (node, &count) in b {
        let known = merged.entry(node.clone()).or_default();
        *known = count.max(*known);
    }
    merged
}

/// The title and the time of its edit.
#[derive(Deserialize, Serialize)]
struct Title {
    time: u64,
    text: String,
}

fn merge_title(a: Title, b: Title) -> Title {
    if (b.time, &b.text) > (a.time, &a.text) { b } else { a }
}

/// The order of the variants is that of the maximum.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
enum Status {
    Draft,
    Published,
    Hidden,
}

fn merge_status(a: Status, b: Status) -> Status {
    a.max(b)
}

const TICK: Duration = Duration::from_millis(200);

#[derive(Deserialize)]
#[serde(tag = "field", rename_all = "snake_case")]
enum Operands {
    Likes { a: Counts, b: Counts },
    Title { a: Title, b: Title },
    Status { a: Status, b: Status },
}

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
    Combine(Operands),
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
        Event::Merge { counts } => state.counts = merge_likes(&state.counts, &counts),
        Event::Add { delta } => {
            *state.counts.entry(cx.me().to_owned()).or_default() += delta;
            cx.reply(json!({"type": "add_ok"}));
        }
        Event::Read => cx.reply(json!({"type": "read_ok", "value": state.counts.values().sum::<i64>()})),
        // The check of the laws calls the merges with this request.
        Event::Combine(operands) => {
            let value = match operands {
                Operands::Likes { a, b } => json!(merge_likes(&a, &b)),
                Operands::Title { a, b } => json!(merge_title(a, b)),
                Operands::Status { a, b } => json!(merge_status(a, b)),
            };
            cx.reply(json!({"type": "combine_ok", "value": value}));
        }
    }
    Ok(())
}
