//! `keys`: a counter with one key per node, which only that node writes. A read sums all keys.
//!
//! Two nodes never write the same key, so they cannot overwrite each other's updates. A node has one write in flight at
//! a time, and batches the adds that arrive meanwhile. Plain reads may be stale: about one third of default tests end
//! with a stale read. That is half as many as with `cas`, because every write moves the node to the store's newest
//! state. [`Fence`](super::Fence) applies here too.
//!
//! If the answer to a write is lost, its adds get an indefinite error. Even so, the counter can be wrong: writes are
//! unconditional, so a late or duplicated write can overwrite a newer total and undo acknowledged adds. This bug is
//! left in on purpose. `slots` avoids it with compare-and-swap.

use std::sync::Arc;

use super::batch::Batch;
use crate::nodes::failure::{Failure, int_of, read_int_with_retries};
use crate::nodes::settings::Settings;
use crate::{
    Clock, Coroutines, Cx, Event, Identity, Kv, KvClient, Node, Reply, ReplyTo, Request, Value, all,
};

/// The counter with one key per node.
#[derive(Debug)]
pub struct Keys {
    settings: Settings,
    /// The adds that wait for the current write.
    waiting: Batch,
    /// True while a write is in flight.
    is_writing: bool,
    coroutines: Coroutines<Ended>,
}

/// The result of a coroutine.
#[derive(Debug)]
enum Ended {
    Added(Batch, Result<i64, Failure>),
    Read(ReplyTo, Result<i128, Failure>),
}

impl Keys {
    /// Creates a node that has not started.
    pub fn new(settings: &Settings) -> Self {
        let settings = settings.clone();
        Self {
            settings,
            waiting: Batch::default(),
            is_writing: false,
            coroutines: Coroutines::new(),
        }
    }

    /// Starts to write the waiting adds, unless there are none or a write is in flight. Returns the coroutine's result
    /// if it ended without waiting.
    fn start_add(&mut self, cx: &mut Cx<'_>) -> Option<Ended> {
        if self.is_writing {
            return None;
        }

        let give_up_at = self.waiting.give_up_at(&self.settings)?;
        let mut batch = std::mem::take(&mut self.waiting);
        let key = key_of(cx.me().as_str());
        let Settings {
            question_timeout,
            attempts,
            ..
        } = self.settings;

        self.is_writing = true;
        self.coroutines.start(cx, |line| async move {
            let kv = KvClient::seq_kv(line, question_timeout).until(give_up_at);
            let added = add(&kv, &key, &mut batch, attempts).await;
            Ended::Added(batch, added)
        })
    }

    fn start_read(&mut self, cx: &mut Cx<'_>, from: ReplyTo) -> Option<Ended> {
        let settings = self.settings.clone();
        let identity = Arc::new(cx.identity.clone());
        self.coroutines.start(cx, |line| async move {
            let give_up_at = settings.give_up_at(from.deadline);
            let kv = KvClient::seq_kv(line.clone(), settings.question_timeout).until(give_up_at);
            let sum = read(&kv, &line, &identity, &settings).await;
            Ended::Read(from, sum)
        })
    }

    /// Answers the requests of a coroutine that has ended, and starts the next write. That write may end without
    /// waiting, hence the loop.
    fn finish(&mut self, cx: &mut Cx<'_>, ended: Option<Ended>) {
        let mut next = ended;
        while let Some(ended) = next.take() {
            match ended {
                Ended::Read(from, sum) => {
                    cx.reply(from, sum.map_or_else(Reply::from, Reply::Counter));
                }
                Ended::Added(mut batch, added) => {
                    batch.answer_adds(cx, &added);
                    self.is_writing = false;
                    next = self.start_add(cx);
                }
            }
        }
    }
}

impl Node for Keys {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        let ended = match event {
            Event::Request {
                from,
                request: Request::Read,
            } => self.start_read(cx, from),
            Event::Request { from, request } => {
                self.waiting.push(cx, from, &request);
                self.start_add(cx)
            }
            Event::Answer { question, result } => self.coroutines.answer(cx, question, result),
            Event::Timer(timer) => self.coroutines.timer(cx, timer),
            Event::Start { .. } | Event::Peer { .. } | Event::Durable { .. } => None,
        };

        self.finish(cx, ended);
    }
}

/// The key that holds a node's total.
fn key_of(node: &str) -> String {
    format!("total-{node}")
}

/// Adds a batch to this node's total, and returns the new total.
async fn add<K: Kv>(kv: &K, key: &str, batch: &mut Batch, attempts: u32) -> Result<i64, Failure> {
    let total = read_int_with_retries(kv, key, attempts)
        .await
        .map_err(Failure::before_change)?;
    let new_total = batch.apply(total, false);
    kv.write(key, Value::from(new_total))
        .await
        .map_err(Failure::of_change)?;
    Ok(new_total)
}

/// Reads the totals of all nodes in parallel, and returns their sum.
async fn read<K: Kv, C: Clock>(
    kv: &K,
    clock: &C,
    identity: &Identity,
    settings: &Settings,
) -> Result<i128, Failure> {
    let Settings {
        fence, attempts, ..
    } = *settings;
    fence
        .write_before_read(kv, clock, identity, attempts)
        .await
        .map_err(Failure::before_change)?;

    let totals = all(identity.nodes.iter().map(|node| async move {
        let key = key_of(node.as_str());
        let value = fence.read(kv, &key, attempts).await?;
        int_of(&key, value.as_ref())
    }))
    .await;

    let mut sum = 0;
    for total in totals {
        sum += i128::from(total.map_err(Failure::before_change)?);
    }
    Ok(sum)
}
