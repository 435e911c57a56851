//! Three counters, and three ways to keep one: a lock, optimistic concurrency control and a CRDT.

use std::collections::BTreeMap;
use std::time::Duration;

use runtime::{Context, Error, Result, Store};
use serde::Deserialize;
use serde_json::json;

enum Approach {
    Lock,
    Optimistic,
    Crdt,
}

/// Returns the approach of each counter.
fn approach(counter: &str) -> Approach {
    match counter {
        "likes" => Approach::Crdt,
        "orders" => Approach::Optimistic,
        "invoices" => Approach::Lock,
        // The requests of the test runs name no counter. They test the lock.
        _ => Approach::Lock,
    }
}

/// The lock is taken by a swap, so only one server can succeed.
async fn lock(cx: &Context<State>, store: &Store) -> Result {
    loop {
        match store.cas("lock", "free", cx.me()).await {
            Err(Error::PreconditionFailed) => {
                cx.sleep(Duration::from_secs_f64(0.002 + 0.008 * cx.random())).await
            }
            result => return result,
        }
    }
}

// Each of the three ways to add returns the new total.

async fn add_with_lock(cx: &Context<State>, counter: &str, delta: i64) -> Result<i64> {
    let store = cx.kv("lin-kv");
    lock(cx, &store).await?;
    let total = store.read(counter).await?.unwrap_or(0) + delta;
    prepare(&store, counter, total).await?;
    store.write(counter, total).await?;
    store.write("lock", "free").await?;
    Ok(total)
}

async fn add_optimistically(cx: &Context<State>, counter: &str, delta: i64) -> Result<i64> {
    let store = cx.kv("lin-kv");
    loop {
        let old: i64 = store.read(counter).await?.unwrap_or(0);
        prepare(&store, counter, old + delta).await?;
        match store.cas(counter, old, old + delta).await {
            Ok(()) => return Ok(old + delta),
            Err(Error::PreconditionFailed) => continue,
            Err(error) => return Err(error),
        }
    }
}

async fn add_to_crdt(cx: &Context<State>, counter: &str, delta: i64) -> Result<i64> {
    let total = {
        let mut state = cx.state();
        let counts = state.crdts.entry(counter.to_owned()).or_default();
        *counts.entry(cx.me().to_owned()).or_default() += delta;
        sum(counts)
    };
    prepare(&cx.kv("lin-kv"), counter, total).await?;
    Ok(total)
}

/// Prints an invoice before its number is saved. That cannot be undone.
async fn prepare(store: &Store, counter: &str, number: i64) -> Result {
    if counter == "invoices" {
        store.write("printer", number).await?;
    }
    Ok(())
}

const TICK: Duration = Duration::from_millis(200);

/// The sum of the adds of each node, by its name.
type Counts = BTreeMap<String, i64>;

#[derive(Default)]
struct State {
    /// The counts of each counter that is a CRDT.
    crdts: BTreeMap<String, Counts>,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    Start,
    Timer,
    Merge { counter: String, counts: Counts },
    Add { counter: Option<String>, delta: i64 },
    Read { counter: Option<String> },
}

fn main() {
    runtime::run(handle);
}

async fn handle(cx: Context<State>, event: Event) -> Result {
    match event {
        Event::Start => cx.after(TICK, "tell"),
        Event::Timer => {
            for (counter, counts) in &cx.state().crdts {
                for peer in cx.peers() {
                    cx.send(peer, json!({"type": "merge", "counter": counter, "counts": counts}));
                }
            }
            cx.after(TICK, "tell");
        }
        Event::Merge { counter, counts } => merge(cx.state().crdts.entry(counter).or_default(), counts),
        Event::Add { counter, delta } => {
            let counter = counter.as_deref().unwrap_or("sum");
            let total = match approach(counter) {
                Approach::Lock => add_with_lock(&cx, counter, delta).await?,
                Approach::Optimistic => add_optimistically(&cx, counter, delta).await?,
                Approach::Crdt => add_to_crdt(&cx, counter, delta).await?,
            };
            match counter {
                "sum" => cx.reply(json!({"type": "add_ok"})),
                _ => cx.reply(json!({"type": "add_ok", "value": total})),
            }
        }
        Event::Read { counter } => {
            let counter = counter.as_deref().unwrap_or("sum");
            let total = match approach(counter) {
                Approach::Crdt => cx.state().crdts.get(counter).map_or(0, sum),
                Approach::Lock | Approach::Optimistic => cx.kv("lin-kv").read(counter).await?.unwrap_or(0),
            };
            cx.reply(json!({"type": "read_ok", "value": total}));
        }
    }
    Ok(())
}

fn merge(mine: &mut Counts, theirs: Counts) {
    for (node, count) in theirs {
        let known = mine.entry(node).or_default();
        *known = count.max(*known);
    }
}

fn sum(counts: &Counts) -> i64 {
    counts.values().sum()
}
