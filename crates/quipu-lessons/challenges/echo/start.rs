//! Every reply has an empty text.

use runtime::{Context, Result};
use serde::Deserialize;
use serde_json::json;

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Echo { echo: String },
}

fn main() {
    runtime::run(handle);
}

async fn handle(cx: Context, event: Event) -> Result {
    match event {
        Event::Echo { echo } => {
            eprintln!("received {echo}");
            cx.reply(json!({"type": "echo_ok", "echo": ""}));
        }
    }
    Ok(())
}
