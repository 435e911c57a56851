//! The write with the highest number wins.

use std::time::Duration;

use runtime::{Context, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const TICK: Duration = Duration::from_millis(200);

#[derive(Deserialize, Serialize)]
struct Write {
    number: u64,
    author: String,
    value: Value,
}

impl Write {
    /// A newer write has a higher rank.
    fn rank(&self) -> (u64, &str) {
        (self.number, &self.author)
    }

    fn tag(&self) -> String {
        format!("{}-{}", self.author, self.number)
    }
}

#[derive(Default)]
struct State {
    last: Option<Write>,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Start,
    Timer,
    Merge { last: Option<Write> },
    Write { value: Value },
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
                cx.send(peer, json!({"type": "merge", "last": state.last}));
            }
            cx.after(TICK, "tell");
        }
        Event::Merge { last } => {
            if last.as_ref().map(Write::rank) > state.last.as_ref().map(Write::rank) {
                state.last = last;
            }
        }
        Event::Write { value } => {
            let removed: Vec<String> = state.last.iter().map(Write::tag).collect();
            let number = state.last.as_ref().map_or(0, |last| last.number) + 1;
            let write = Write { number, author: cx.me().to_owned(), value };
            cx.reply(json!({"type": "write_ok", "added": [write.tag()], "removed": removed}));
            state.last = Some(write);
        }
        Event::Read => {
            let values: Vec<&Value> = state.last.iter().map(|last| &last.value).collect();
            cx.reply(json!({"type": "read_ok", "values": values, "context": 0}));
        }
    }
    Ok(())
}
