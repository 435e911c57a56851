//! An OR-Set: adds by tag, and a summary of all tags that the node has seen.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use runtime::{Context, Result};
use serde::Deserialize;
use serde_json::{Value, json};

const TICK: Duration = Duration::from_millis(200);

/// The element of each add, by the tag of the add.
type Adds = BTreeMap<String, Value>;

/// The number of changes that have been seen of each node.
type Seen = BTreeMap<String, u64>;

#[derive(Default)]
struct State {
    adds: Adds,
    seen: Seen,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Start,
    Timer,
    Merge { adds: Adds, seen: Seen },
    Add { element: Value },
    Remove { element: Value },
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
                cx.send(peer, json!({"type": "merge", "adds": state.adds, "seen": state.seen}));
            }
            cx.after(TICK, "tell");
        }
        Event::Merge { adds, seen } => state.merge(adds, seen),
        Event::Add { element } => {
            let tag = state.new_tag(cx.me());
            state.adds.insert(tag.clone(), element);
            cx.reply(json!({"type": "add_ok", "added": [tag], "removed": []}));
        }
        Event::Remove { element } => {
            let removed = remove(&mut state.adds, |added| *added == element);
            cx.reply(json!({"type": "remove_ok", "added": [], "removed": removed}));
        }
        Event::Read => {
            let elements: HashSet<&Value> = state.adds.values().collect();
            cx.reply(json!({"type": "read_ok", "value": elements}));
        }
    }
    Ok(())
}

/// Removes the entries that `is_chosen` selects, and returns their tags.
fn remove(entries: &mut Adds, is_chosen: impl Fn(&Value) -> bool) -> Vec<String> {
    let tags: Vec<String> =
        entries.iter().filter(|(_, entry)| is_chosen(entry)).map(|(tag, _)| tag.clone()).collect();
    entries.retain(|_, entry| !is_chosen(entry));
    tags
}

impl State {
    /// Drops what the others have removed, and takes what is new here.
    fn merge(&mut self, theirs: Adds, seen: Seen) {
        self.adds.retain(|tag, _| theirs.contains_key(tag) || !covers(&seen, tag));
        self.adds.extend(theirs.into_iter().filter(|(tag, _)| !covers(&self.seen, tag)));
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
