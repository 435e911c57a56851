//! An OR-Set: adds by name, and a summary of all names that the node has seen.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use runtime::{Context, Result};
use serde::Deserialize;
use serde_json::{Value, json};

const TICK: Duration = Duration::from_millis(200);

/// The element of each add, by the name of the add.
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
            let name = state.new_name(cx.me());
            state.adds.insert(name.clone(), element);
            cx.reply(json!({"type": "add_ok", "added": [name], "removed": []}));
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

/// Removes the entries that `is_chosen` selects, and returns their names.
fn remove(entries: &mut Adds, is_chosen: impl Fn(&Value) -> bool) -> Vec<String> {
    let names: Vec<String> =
        entries.iter().filter(|(_, entry)| is_chosen(entry)).map(|(name, _)| name.clone()).collect();
    entries.retain(|_, entry| !is_chosen(entry));
    names
}

impl State {
    /// Drops what the others have removed, and takes what is new here.
    fn merge(&mut self, theirs: Adds, seen: Seen) {
        self.adds.retain(|name, _| theirs.contains_key(name) || !covers(&seen, name));
        self.adds.extend(theirs.into_iter().filter(|(name, _)| !covers(&self.seen, name)));
        for (node, count) in seen {
            let known = self.seen.entry(node).or_default();
            *known = count.max(*known);
        }
    }

    /// Returns a name that no other change has.
    fn new_name(&mut self, me: &str) -> String {
        let count = self.seen.entry(me.to_owned()).or_default();
        *count += 1;
        format!("{me}-{count}")
    }
}

/// Returns true if the node that sent `seen` has had the change, even if it was removed since.
fn covers(seen: &Seen, name: &str) -> bool {
    let Some((node, number)) = name.split_once('-') else { return false };
    number.parse().is_ok_and(|number: u64| seen.get(node).is_some_and(|count| number <= *count))
}
