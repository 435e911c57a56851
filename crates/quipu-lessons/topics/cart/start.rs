//! The newest cart replaces the others.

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

#[derive(Default)]
struct State {
    lines: Lines,
    /// The number of the last change, and its author.
    version: (u64, String),
    made: u64,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Start,
    Timer,
    Merge { lines: Lines, version: (u64, String) },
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
                cx.send(peer, json!({"type": "merge", "lines": state.lines, "version": state.version}));
            }
            cx.after(TICK, "tell");
        }
        Event::Merge { lines, version } => {
            if version > state.version {
                state.lines = lines;
                state.version = version;
            }
        }
        Event::AddItem { product, quantity } => {
            let tag = state.new_tag(cx.me());
            state.lines.insert(tag.clone(), Line { product, quantity, is_set: false });
            state.version = (state.version.0 + 1, cx.me().to_owned());
            cx.reply(json!({"type": "add_item_ok", "added": [tag], "removed": []}));
        }
        Event::SetQuantity { product, quantity } => {
            let removed = remove(&mut state.lines, |line| line.product == product);
            let tag = state.new_tag(cx.me());
            state.lines.insert(tag.clone(), Line { product, quantity, is_set: true });
            state.version = (state.version.0 + 1, cx.me().to_owned());
            cx.reply(json!({"type": "set_quantity_ok", "added": [tag], "removed": removed}));
        }
        Event::RemoveItem { product } => {
            let removed = remove(&mut state.lines, |line| line.product == product);
            state.version = (state.version.0 + 1, cx.me().to_owned());
            cx.reply(json!({"type": "remove_item_ok", "added": [], "removed": removed}));
        }
        Event::Checkout => {
            let removed = remove(&mut state.lines, |_| true);
            state.version = (state.version.0 + 1, cx.me().to_owned());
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
    /// Returns a tag that no other change has.
    fn new_tag(&mut self, me: &str) -> String {
        self.made += 1;
        format!("{me}-{}", self.made)
    }
}
