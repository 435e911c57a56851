//! Batches of counter requests, which are executed and answered together.
//!
//! Some counters run one store operation at a time, and collect new requests in a batch meanwhile. All adds of a batch
//! become one write to the store, and all its reads share one read.

use crate::nodes::failure::Failure;
use crate::nodes::settings::Settings;
use crate::{Cx, Reply, ReplyTo, Request, Time};

/// Requests that are carried out together.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) adds: Vec<Add>,
    pub(super) reads: Vec<ReplyTo>,
}

/// One add of a batch.
#[derive(Debug)]
pub(super) struct Add {
    from: ReplyTo,
    delta: i64,
    /// The reason why this add was dropped from the batch, if it was.
    dropped: Option<Failure>,
}

impl Batch {
    /// Adds a request, or answers it at once if counters do not serve it.
    pub(super) fn push(&mut self, cx: &mut Cx<'_>, from: ReplyTo, request: &Request) {
        match request {
            Request::Add(delta) => self.adds.push(Add {
                from,
                delta: *delta,
                dropped: None,
            }),
            Request::Read => self.reads.push(from),
            other => cx.reply(from, Reply::not_served_by_counter(other)),
        }
    }

    /// The earliest time at which a request of the batch times out. `None` if the batch is empty.
    pub(super) fn give_up_at(&self, settings: &Settings) -> Option<Time> {
        let adds = self.adds.iter().map(|add| add.from.deadline);
        let reads = self.reads.iter().map(|from| from.deadline);
        let first = adds.chain(reads).min()?;
        Some(settings.give_up_at(first))
    }

    /// Returns `base` plus all deltas. An add that would overflow is dropped permanently, because a retry must never
    /// contain an add that the previous attempt lacked.
    ///
    /// `indeterminate` is true if an earlier attempt with this batch may have succeeded.
    pub(super) fn apply(&mut self, base: i64, indeterminate: bool) -> i64 {
        let mut sum = base;
        for add in self.adds.iter_mut().filter(|add| add.dropped.is_none()) {
            match sum.checked_add(add.delta) {
                Some(next) => sum = next,
                None if indeterminate => {
                    let text = "an earlier attempt may have succeeded; now the sum would overflow";
                    add.dropped = Some(Failure::Unknown(text.into()));
                }
                None => add.dropped = Some(Failure::Overflow),
            }
        }
        sum
    }

    /// Removes and answers all adds. A dropped add gets its own failure, and the others get `result`.
    pub(super) fn answer_adds<T>(&mut self, cx: &mut Cx<'_>, result: &Result<T, Failure>) {
        for add in self.adds.drain(..) {
            let reply = match (add.dropped, result) {
                (Some(failure), _) => failure.into(),
                (None, Ok(_)) => Reply::AddOk,
                (None, Err(failure)) => failure.clone().into(),
            };
            cx.reply(add.from, reply);
        }
    }

    /// Removes all reads and answers them with `result`. Failures are reported as definite.
    pub(super) fn answer_reads(&mut self, cx: &mut Cx<'_>, result: &Result<i128, Failure>) {
        for from in self.reads.drain(..) {
            let reply = match result {
                Ok(sum) => Reply::Counter(*sum),
                Err(failure) => failure.clone().into_definite().into(),
            };
            cx.reply(from, reply);
        }
    }

    /// Removes and returns the requests that have timed out by `now`.
    pub(super) fn take_overdue(&mut self, settings: &Settings, now: Time) -> Self {
        let overdue = |from: &ReplyTo| settings.give_up_at(from.deadline) <= now;
        Self {
            adds: self.adds.extract_if(.., |add| overdue(&add.from)).collect(),
            reads: self.reads.extract_if(.., |from| overdue(from)).collect(),
        }
    }
}
