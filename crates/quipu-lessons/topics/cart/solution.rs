//! An OR-Set of lines.

use std::collections::BTreeMap;
use std::time::Duration;

use runtime::{Context, Result};
use serde::{Deserialize, Serialize};
use serde_json::json;

const TICK: Duration = Duration::from_millis(200);

/// Adds to the quantity of a product, or sets it.
#[derive(Deserialize, Serialize)]
struct Line {
    product: String,
    quantity: u64,
    is_set: bool,
}

/// The lines of a cart, by their tags.
type Lines = BTreeMap<String, Line>;

/// The number of changes that have been seen of each node.
type Seen = BTreeMap<String, u64>;

#[derive(Default)]
struct State {
    lines: Lines,
    seen: Seen,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Start,
    Timer,
    Merge { lines: Lines, seen: Seen },
    AddItem { product: String, quantity: u64 },
    SetQuantity { product: String, quantity: u64 },
    RemoveItem { product: String },
    Checkout,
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
                cx.send(peer, json!({"type": "merge", "lines": state.lines, "seen": state.seen}));
            }
            cx.after(TICK, "tell");
        }
        Event::Merge { lines, seen } => state.merge(lines, seen),
        Event::AddItem { product, quantity } => {
            let tag = state.new_tag(cx.me());
            state.lines.insert(tag.clone(), Line { product, quantity, is_set: false });
            cx.reply(json!({"type": "add_item_ok", "added": [tag], "removed": []}));
        }
        Event::SetQuantity { product, quantity } => {
            let removed = remove(&mut state.lines, |line| line.product == product);
            let tag = state.new_tag(cx.me());
            state.lines.insert(tag.clone(), Line { product, quantity, is_set: true });
            cx.reply(json!({"type": "set_quantity_ok", "added": [tag], "removed": removed}));
        }
        Event::RemoveItem { product } => {
            let removed = remove(&mut state.lines, |line| line.product == product);
            cx.reply(json!({"type": "remove_item_ok", "added": [], "removed": removed}));
        }
        Event::Checkout => {
            let removed = remove(&mut state.lines, |_| true);
            cx.reply(json!({"type": "checkout_ok", "added": [], "removed": removed}));
        }
        Event::Read => cx.reply(json!({"type": "read_ok", "lines": quantities(&state.lines)})),
    }
    Ok(())
}

/// Removes the entries that `is_chosen` selects, and returns their tags.
fn remove(entries: &mut Lines, is_chosen: impl Fn(&Line) -> bool) -> Vec<String> {
    let tags: Vec<String> =
        entries.iter().filter(|(_, entry)| is_chosen(entry)).map(|(tag, _)| tag.clone()).collect();
    entries.retain(|_, entry| !is_chosen(entry));
    tags
}

/// Returns the quantity of each product: its additions, and the largest of its settings.
fn quantities(lines: &Lines) -> BTreeMap<&str, u64> {
    let mut parts: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    for line in lines.values() {
        let (added, set) = parts.entry(&line.product).or_default();
        if line.is_set {
            *set = line.quantity.max(*set);
        } else {
            *added += line.quantity;
        }
    }
    parts.into_iter().map(|(product, (added, set))| (product, added + set)).collect()
}

impl State {
    /// Drops what the others have removed, and takes what is new here.
    fn merge(&mut self, theirs: Lines, seen: Seen) {
        self.lines.retain(|tag, _| theirs.contains_key(tag) || !covers(&seen, tag));
        self.lines.extend(theirs.into_iter().filter(|(tag, _)| !covers(&self.seen, tag)));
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
