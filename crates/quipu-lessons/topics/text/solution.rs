//! An RGA: each letter has a name and names the letter before it.

use std::collections::BTreeMap;
use std::time::Duration;

use runtime::{Context, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const TICK: Duration = Duration::from_millis(200);

/// A letter stays as a tombstone after its deletion.
#[derive(Deserialize, Serialize)]
struct Letter {
    text: char,
    /// The name of the letter before it, or `""` at the start.
    after: String,
    deleted: bool,
}

/// The letters, by their names.
type Letters = BTreeMap<String, Letter>;

#[derive(Default)]
struct State {
    letters: Letters,
    newest: u64,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Start,
    Timer,
    Merge { letters: Letters, newest: u64 },
    Insert { position: usize, text: String },
    Delete { position: usize, length: usize },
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
                cx.send(peer, json!({"type": "merge", "letters": state.letters, "newest": state.newest}));
            }
            cx.after(TICK, "tell");
        }
        Event::Merge { letters, newest } => {
            for (name, letter) in letters {
                let deleted = letter.deleted;
                state.letters.entry(name).or_insert(letter).deleted |= deleted;
            }
            state.newest = state.newest.max(newest);
        }
        Event::Insert { position, text } => cx.reply(state.insert(cx.me(), position, &text)),
        Event::Delete { position, length } => cx.reply(state.delete(position, length)),
        Event::Read => cx.reply(json!({"type": "read_ok", "text": state.text_of(&state.in_order())})),
    }
    Ok(())
}

fn beyond() -> Value {
    json!({"type": "error", "code": 22, "text": "beyond the end of the text"})
}

impl State {
    /// Inserts a text, and returns the reply.
    fn insert(&mut self, me: &str, position: usize, text: &str) -> Value {
        let shown = self.in_order();
        let Some((left, right)) = shown.split_at_checked(position) else { return beyond() };
        let mut last = left.last().cloned().unwrap_or_default();
        for text in text.chars() {
            self.newest += 1;
            // With leading zeros, names sort by age.
            let name = format!("{:09}-{me}", self.newest);
            self.letters.insert(name.clone(), Letter { text, after: last, deleted: false });
            last = name;
        }
        let text_of = |name: &String| self.letters[name].text;
        json!({"type": "insert_ok", "after": left.last().map(text_of), "before": right.first().map(text_of)})
    }

    /// Deletes a part of the text, and returns the reply.
    fn delete(&mut self, position: usize, length: usize) -> Value {
        let shown = self.in_order();
        let Some(names) = shown.get(position..position + length) else { return beyond() };
        for name in names {
            self.letters.entry(name.clone()).and_modify(|letter| letter.deleted = true);
        }
        json!({"type": "delete_ok", "text": self.text_of(names)})
    }

    /// Returns the names of the visible letters. Of several letters after the same one, the newest comes first.
    fn in_order(&self) -> Vec<String> {
        let mut after: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (name, letter) in &self.letters {
            after.entry(&letter.after).or_default().push(name);
        }
        let mut open = after.remove("").unwrap_or_default();
        let mut shown = Vec::new();
        while let Some(name) = open.pop() {
            if !self.letters[name].deleted {
                shown.push(name.to_owned());
            }
            open.extend(after.remove(name).unwrap_or_default());
        }
        shown
    }

    fn text_of(&self, names: &[String]) -> String {
        names.iter().map(|name| self.letters[name].text).collect()
    }
}
