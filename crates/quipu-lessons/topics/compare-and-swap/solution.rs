//! A swap succeeds only if the sum has not changed since it was read.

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
    let store = cx.kv("lin-kv");
    match event {
        Event::Add { delta } => {
            add(&store, delta).await?;
            cx.reply(json!({"type": "add_ok"}));
        }
        Event::Read => {
            let sum: i64 = store.read("sum").await?.unwrap_or(0);
            cx.reply(json!({"type": "read_ok", "value": sum}));
        }
    }
    Ok(())
}

async fn add(store: &Store, delta: i64) -> Result {
    loop {
        let sum: i64 = store.read("sum").await?.unwrap_or(0);
        match store.cas("sum", sum, sum + delta).await {
            Err(Error::PreconditionFailed) => continue,
            result => return result,
        }
    }
}
