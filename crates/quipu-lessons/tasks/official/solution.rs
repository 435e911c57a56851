//! Every swap, even that of a read, changes the store. Needs the crate `quipu-maelstrom`.

use std::process::ExitCode;
use std::time::Duration;

use quipu_maelstrom::{Call, Kv, KvClient, KvError, PerRequest, Reply, Request, Value, serve};

async fn answer(call: Call, request: Request) -> Reply {
    let store = KvClient::seq_kv(call.line, Duration::from_secs(1));
    let outcome = match request {
        Request::Add(delta) => change(&store, delta).await.map(|_| Reply::AddOk),
        Request::Read => change(&store, 0).await.map(Reply::Counter),
        other => return Reply::not_served(&other),
    };
    outcome.unwrap_or_else(Reply::from)
}

/// Adds to the sum, and returns it.
async fn change(store: &KvClient, delta: i64) -> Result<i128, KvError> {
    loop {
        let old = match store.read("counter").await {
            Err(KvError::KeyDoesNotExist) => counter(0, 0),
            other => other?,
        };
        let field = |name| old.get(name).and_then(Value::as_int).unwrap_or(0);
        let (sum, turn) = (field("sum") + i128::from(delta), field("turn") + 1);
        match store.compare_and_swap("counter", old, counter(sum, turn), true).await {
            Err(KvError::PreconditionFailed) => {}
            other => return other.map(|()| sum),
        }
    }
}

fn counter(sum: i128, turn: i128) -> Value {
    Value::map([("sum", Value::Int(sum)), ("turn", Value::Int(turn))])
}

fn main() -> ExitCode {
    serve(|_| Box::new(PerRequest::new(answer)))
}
