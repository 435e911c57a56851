//! Each add has a tag. The merge is a union.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use runtime::{Context, Result};
use serde::Deserialize;
use serde_json::{Value, json};

const TICK: Duration = Duration::from_millis(200);

/// The element of each add, by the tag of the add.
type Adds = BTreeMap<String, Value>;

#[derive(Default)]
struct State {
    adds: Adds,
    made: u64,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Start,
    Timer,
    Merge { adds: Adds },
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
                cx.send(peer, json!({"type": "merge", "adds": state.adds}));
            }
            cx.after(TICK, "tell");
        }
        Event::Merge { adds } => state.adds.extend(adds),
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
    /// Returns a tag that no other change has.
    fn new_tag(&mut self, me: &str) -> String {
        self.made += 1;
        format!("{me}-{}", self.made)
    }
}
