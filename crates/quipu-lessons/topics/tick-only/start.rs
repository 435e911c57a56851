//! The nodes tell each other their counts every ten seconds.

use std::collections::BTreeMap;
use std::time::Duration;

use runtime::{Context, Result};
use serde::Deserialize;
use serde_json::json;

const TICK: Duration = Duration::from_secs(10);

/// The sum of the adds of each node, by its name.
type Counts = BTreeMap<String, i64>;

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
        Event::Merge { counts } => merge(&mut state.counts, counts),
        Event::Add { delta } => {
            *state.counts.entry(cx.me().to_owned()).or_default() += delta;
            cx.reply(json!({"type": "add_ok"}));
        }
        Event::Read => cx.reply(json!({"type": "read_ok", "value": sum(&state.counts)})),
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
