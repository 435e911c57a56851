//! The registers are in the memory of one node. A missing one reads as 0.

use std::collections::BTreeMap;

use runtime::{Context, Result};
use serde::Deserialize;
use serde_json::json;

#[derive(Default)]
struct State {
    registers: BTreeMap<u64, Option<u64>>,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    /// Each operation is `r` or `w`, a key and a value.
    Txn { txn: Vec<(char, u64, Option<u64>)> },
}

fn main() {
    runtime::run(handle);
}

async fn handle(cx: Context<State>, event: Event) -> Result {
    let mut state = cx.state();
    match event {
        Event::Txn { mut txn } => {
            for (kind, key, value) in &mut txn {
                if *kind == 'w' {
                    state.registers.insert(*key, *value);
                } else {
                    *value = state.registers.get(key).copied().unwrap_or(Some(0));
                }
            }
            cx.reply(json!({"type": "txn_ok", "txn": txn}));
        }
    }
    Ok(())
}
