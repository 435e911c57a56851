//! A write of a new value before each read makes the read current. Needs the crate `quipu-maelstrom`.

use std::process::ExitCode;
use std::time::Duration;

use quipu_maelstrom::{Call, Kv, KvClient, KvError, PerRequest, Reply, Request, serve};

async fn answer(call: Call, request: Request) -> Reply {
    // 64 random bits are a new value.
    let fresh = call.line.random_below(u64::MAX);
    let store = KvClient::seq_kv(call.line, Duration::from_secs(1));
    let outcome = match request {
        Request::Add(delta) => add(&store, delta).await.map(|()| Reply::AddOk),
        Request::Read => read(&store, fresh).await.map(|sum| Reply::Counter(sum.into())),
        other => return Reply::not_served(&other),
    };
    outcome.unwrap_or_else(Reply::from)
}

async fn read(store: &KvClient, fresh: u64) -> Result<i64, KvError> {
    store.write("fresh", fresh.into()).await?;
    store.read_int_or("sum", 0).await
}

async fn add(store: &KvClient, delta: i64) -> Result<(), KvError> {
    loop {
        let sum = store.read_int_or("sum", 0).await?;
        match store.compare_and_swap("sum", sum.into(), (sum + delta).into(), true).await {
            Err(KvError::PreconditionFailed) => {}
            other => return other,
        }
    }
}

fn main() -> ExitCode {
    serve(|_| Box::new(PerRequest::new(answer)))
}
