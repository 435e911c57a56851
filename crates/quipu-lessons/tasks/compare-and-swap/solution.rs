//! A swap succeeds only if the sum has not changed since it was read. Needs the crate `quipu-maelstrom`.

use std::process::ExitCode;
use std::time::Duration;

use quipu_maelstrom::{Call, Kv, KvClient, KvError, PerRequest, Reply, Request, Service, serve};

async fn answer(call: Call, request: Request) -> Reply {
    let store = KvClient::new(call.line, Service::LinKv, Duration::from_secs(1));
    let outcome = match request {
        Request::Add(delta) => add(&store, delta).await.map(|()| Reply::AddOk),
        Request::Read => store.read_int_or("sum", 0).await.map(|sum| Reply::Counter(sum.into())),
        other => return Reply::not_served(&other),
    };
    outcome.unwrap_or_else(Reply::from)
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
