//! Edits are sent with their position.

use runtime::{Context, Result};
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Default)]
struct State {
    letters: Vec<char>,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Edit { position: usize, length: usize, text: String },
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
        Event::Edit { position, length, text } => replace(&mut state.letters, position, length, &text),
        Event::Insert { position, .. } if position > state.letters.len() => cx.reply(beyond()),
        Event::Insert { position, text } => {
            let after = state.letters[..position].last().copied();
            let before = state.letters.get(position).copied();
            edit(&cx, &mut state.letters, position, 0, &text);
            cx.reply(json!({"type": "insert_ok", "after": after, "before": before}));
        }
        Event::Delete { position, length } if position + length > state.letters.len() => cx.reply(beyond()),
        Event::Delete { position, length } => {
            let deleted = String::from_iter(&state.letters[position..position + length]);
            edit(&cx, &mut state.letters, position, length, "");
            cx.reply(json!({"type": "delete_ok", "text": deleted}));
        }
        Event::Read => cx.reply(json!({"type": "read_ok", "text": String::from_iter(&state.letters)})),
    }
    Ok(())
}

fn beyond() -> Value {
    json!({"type": "error", "code": 22, "text": "beyond the end of the text"})
}

/// Edits the text here and tells the others.
fn edit(cx: &Context<State>, letters: &mut Vec<char>, position: usize, length: usize, text: &str) {
    replace(letters, position, length, text);
    for peer in cx.peers() {
        cx.send(peer, json!({"type": "edit", "position": position, "length": length, "text": text}));
    }
}

fn replace(letters: &mut Vec<char>, position: usize, length: usize, text: &str) {
    let (start, end) = (position.min(letters.len()), (position + length).min(letters.len()));
    letters.splice(start..end, text.chars());
}
