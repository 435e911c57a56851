//! Every swap, even that of a read, changes the store.

use runtime::{Context, Error, Result, Store};
use serde::{Deserialize, Serialize};
use serde_json::json;

/// The value in the store. `version` counts its swaps.
#[derive(Default, Deserialize, Serialize)]
struct Counter {
    sum: i64,
    version: u64,
}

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
        let old: Counter = store.read("counter").await?.unwrap_or_default();
        let next = Counter { sum: old.sum + delta, version: old.version + 1 };
        match store.cas("counter", &old, &next).await {
            Ok(()) => return Ok(next.sum),
            Err(Error::PreconditionFailed) => continue,
            Err(error) => return Err(error),
        }
    }
}
