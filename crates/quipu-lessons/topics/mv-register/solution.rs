//! A multi-value register: a write replaces only what its client has read.

use std::collections::BTreeMap;
use std::time::Duration;

use runtime::{Context, Result};
use serde::Deserialize;
use serde_json::{Value, json};

const TICK: Duration = Duration::from_millis(200);

/// The value of each write, by the tag of the write.
type Values = BTreeMap<String, Value>;

/// The number of changes that have been seen of each node.
type Seen = BTreeMap<String, u64>;

#[derive(Default)]
struct State {
    values: Values,
    seen: Seen,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Start,
    Timer,
    Merge { values: Values, seen: Seen },
    Write { value: Value, context: Option<Vec<String>> },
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
                cx.send(peer, json!({"type": "merge", "values": state.values, "seen": state.seen}));
            }
            cx.after(TICK, "tell");
        }
        Event::Merge { values, seen } => state.merge(values, seen),
        Event::Write { value, context } => {
            // A write without a context replaces all values.
            let mut removed = context.unwrap_or_else(|| state.values.keys().cloned().collect());
            removed.retain(|tag| state.values.remove(tag).is_some());
            let tag = state.new_tag(cx.me());
            state.values.insert(tag.clone(), value);
            cx.reply(json!({"type": "write_ok", "added": [tag], "removed": removed}));
        }
        Event::Read => {
            let (tags, values): (Vec<_>, Vec<_>) = state.values.iter().unzip();
            cx.reply(json!({"type": "read_ok", "values": values, "context": tags}));
        }
    }
    Ok(())
}

impl State {
    /// Drops what the others have removed, and takes what is new here.
    fn merge(&mut self, theirs: Values, seen: Seen) {
        self.values.retain(|tag, _| theirs.contains_key(tag) || !covers(&seen, tag));
        self.values.extend(theirs.into_iter().filter(|(tag, _)| !covers(&self.seen, tag)));
        for (node, count) in seen {
            let known = self.seen.entry(node).or_default();
            *known = count.max(*known);
        }
    }

    /// Returns a tag that no other change has.
    fn new_tag(&mut self, me: &str) -> String {
        let count = self.seen.entry(me.to_owned()).or_default();
        *count += 1;
        format!("{me}-{count}")
    }
}

/// Returns true if the node that sent `seen` has had the change, even if it was removed since.
fn covers(seen: &Seen, tag: &str) -> bool {
    let Some((node, number)) = tag.split_once('-') else { return false };
    number.parse().is_ok_and(|number: u64| seen.get(node).is_some_and(|count| number <= *count))
}
