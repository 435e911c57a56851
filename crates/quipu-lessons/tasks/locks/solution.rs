//! The lock is taken by a swap, so only one server can succeed. Needs the crate `quipu-maelstrom`.

use std::process::ExitCode;
use std::time::Duration;

use quipu_maelstrom::{Call, Kv, KvClient, KvError, PerRequest, Reply, Request, Service, serve};

async fn answer(call: Call, request: Request) -> Reply {
    let store = KvClient::new(call.line.clone(), Service::LinKv, Duration::from_secs(1));
    let outcome = match request {
        Request::Add(delta) => add(&store, &call, delta).await.map(|()| Reply::AddOk),
        Request::Read => store.read_int_or("sum", 0).await.map(|sum| Reply::Counter(sum.into())),
        other => return Reply::not_served(&other),
    };
    outcome.unwrap_or_else(Reply::from)
}

async fn add(store: &KvClient, call: &Call, delta: i64) -> Result<(), KvError> {
    lock(store, call).await?;
    let sum = store.read_int_or("sum", 0).await?;
    store.write("sum", (sum + delta).into()).await?;
    store.write("lock", "free".into()).await
}

/// Tries to take the lock until it succeeds.
async fn lock(store: &KvClient, call: &Call) -> Result<(), KvError> {
    loop {
        match store.compare_and_swap("lock", "free".into(), call.identity.me.as_str().into(), true).await {
            Err(KvError::PreconditionFailed) => {}
            other => return other,
        }
        call.line.pause(Duration::from_millis(2 + call.line.random_below(8))).await;
    }
}

fn main() -> ExitCode {
    serve(|_| Box::new(PerRequest::new(answer)))
}
