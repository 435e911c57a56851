//! A read swaps the sum with itself, to check that it is current.

use runtime::{Context, Error, Result, Store};
use serde::Deserialize;
use serde_json::json;

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Add { delta: i64 },
    Read,
}

fn main() {
    runtime::run(handle);
}

async fn handle(cx: Context, event: Event) -> Result {
    let store = cx.kv("seq-kv");
    match event {
        Event::Add { delta } => {
            change(&store, delta).await?;
            cx.reply(json!({"type": "add_ok"}));
        }
        Event::Read => {
            let sum = change(&store, 0).await?;
            cx.reply(json!({"type": "read_ok", "value": sum}));
        }
    }
    Ok(())
}

/// Adds to the sum, and returns it.
async fn change(store: &Store, delta: i64) -> Result<i64> {
    loop {
        let old: i64 = store.read("counter").await?.unwrap_or(0);
        match store.cas("counter", old, old + delta).await {
            Ok(()) => return Ok(old + delta),
            Err(Error::PreconditionFailed) => continue,
            Err(error) => return Err(error),
        }
    }
}
