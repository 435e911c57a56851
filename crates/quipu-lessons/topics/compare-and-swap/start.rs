//! All nodes keep one sum in the store `lin-kv`.

use runtime::{Context, Result};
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
            let sum: i64 = store.read("sum").await?.unwrap_or(0);
            store.write("sum", sum + delta).await?;
            cx.reply(json!({"type": "add_ok"}));
        }
        Event::Read => {
            let sum: i64 = store.read("sum").await?.unwrap_or(0);
            cx.reply(json!({"type": "read_ok", "value": sum}));
        }
    }
    Ok(())
}
