//! Nodes that keep asking a service while a client waits.

use std::collections::BTreeMap;

use quipu_node::{KvRequest, Value};
use quipu_sim::Endpoint;

use super::Wait;
use crate::cause::reading::number;
use crate::cause::stale::{key_of, last_change};
use crate::cause::timeline::{Exchange, quoted};
use crate::cause::{Cause, CauseKind};
use crate::history::Answer;
use crate::text::counted;

/// Minimum number of equal requests that count as a loop.
const MIN_LOOP: usize = 4;

/// Minimum number of reads that count as a loop. A node may also poll in the background.
const MIN_READS: usize = 50;

/// The shortest time without a retry that counts as a stall, in seconds.
const STALL_SECONDS: f64 = 0.9;

impl<'a> Wait<'_, 'a> {
    /// The node waits for a lock that does not change hands any more.
    pub(super) fn held_lock(&self, asked: &[Exchange<'a>]) -> Option<Cause> {
        let tries = asked
            .iter()
            .filter(|it| (it.is_rejected() || it.is_read()) && self.is_of_lock(it));
        let tries = most_frequent(tries, |it| key_of(it));
        let last = *tries.last()?;
        let key = key_of(last)?;
        let taken = last_change(self.timeline, (last.service, key), self.end)?;
        let count = tries.iter().filter(|it| it.served > taken.served).count();
        if count < MIN_LOOP || self.seconds_left(taken.served) < STALL_SECONDS {
            return None;
        }

        let is_killed = self
            .timeline
            .crash_after(taken.node, taken.served)
            .is_some_and(|at| at < self.end);
        let sentence = format!(
            "Lock not released: n{} set key {key} to {} and {}; n{} tried {count} times to take the lock and {}",
            taken.node,
            taken.put()?,
            if is_killed {
                "was killed"
            } else {
                "did not reset it"
            },
            self.op.node,
            self.ending()
        );
        let mut cause = Self::found(CauseKind::LockHeld, "", sentence, last);
        cause.evidence.extend(taken.messages());
        Some(Cause {
            message: Some(taken.request_id),
            ..cause
        })
    }

    /// True if the key of a request is a lock rather than data, according to its name or its values.
    fn is_of_lock(&self, exchange: &Exchange<'_>) -> bool {
        let name = key_of(exchange)
            .map(ToString::to_string)
            .unwrap_or_default()
            .to_lowercase();
        let is_node = |value: &Value| matches!(value.to_string().parse(), Ok(Endpoint::Node(_)));
        let has_lock_values = match &exchange.seen.request {
            KvRequest::CompareAndSwap { from, to, .. } => {
                match (number(Some(from)), number(Some(to))) {
                    (Some(0), Some(to)) => {
                        self.op.delta().is_some_and(|delta| to != i128::from(delta))
                    }
                    _ => is_node(to) || matches!(to, Value::Bool(_)),
                }
            }
            _ => exchange.seen.held.as_ref().is_some_and(is_node),
        };
        let is_named = |word: &str| {
            ["lock", "mutex", "lease"]
                .iter()
                .any(|lock| word.starts_with(lock))
        };
        has_lock_values || name.split(|c: char| !c.is_alphabetic()).any(is_named)
    }

    /// The node repeats a refused swap with the same expected value.
    pub(super) fn same_swap(&self, asked: &[Exchange<'a>]) -> Option<Cause> {
        let refused = asked
            .iter()
            .filter(|it| it.is_rejected() && !self.is_of_lock(it));
        let same = most_frequent(refused, |it| it.seen.request.to_string());
        if same.len() < MIN_LOOP {
            return None;
        }
        let first = *same.first()?;
        let last = *same.last()?;
        let KvRequest::CompareAndSwap { key, from, .. } = &last.seen.request else {
            return None;
        };

        let rereads = asked.iter().filter(|it| {
            let shows_it = it.seen.held.as_ref().is_none_or(|held| held == from);
            it.is_read() && key_of(it) == Some(key) && it.served > first.served && shows_it
        });

        let node = self.op.node;
        let service = last.service;
        let count = same.len();
        let swap = quoted(&last.seen.request);
        let ending = self.ending();
        let sentence = match &last.seen.latest {
            None => format!(
                "Endless retries: {service} refused n{node}'s {swap} {count} times, because the key does not exist and \
                 the swap lacks create_if_not_exists; n{node} {ending}"
            ),
            Some(_) if 2 * rereads.count() >= count => return None,
            Some(latest) => format!(
                "Retry without rereading: n{node} sent the same {swap} {count} times, although the key held {}; \
                 n{node} {ending}",
                quoted(latest)
            ),
        };
        Some(Self::found(
            CauseKind::EndlessRetries,
            "compare-and-swap",
            sentence,
            last,
        ))
    }

    /// The node reads one key again and again. `refusal` is the last swap that it sent for this request.
    pub(super) fn endless_reads(
        &self,
        asked: &[Exchange<'a>],
        refusal: Option<&Exchange<'a>>,
    ) -> Option<Cause> {
        let since = refusal.map_or(self.start, |it| it.served);
        let after = || asked.iter().filter(|it| it.served > since);
        let reads = most_frequent(after().filter(|it| it.is_read()), |it| key_of(it));
        // Discount the reads that other client requests explain: each reads the key at first, and again after each
        // swap.
        let explained = 2 * self.other_requests() + after().filter(|it| !it.is_read()).count();
        if reads.len() < MIN_READS + explained {
            return None;
        }
        let last = *reads.last()?;

        let since = refusal.map(|it| {
            format!(
                "after {} refused its {}, ",
                it.service,
                quoted(&it.seen.request)
            )
        });
        let sentence = format!(
            "Endless retries: {}n{} read key {} {} times and {}",
            since.unwrap_or_default(),
            self.op.node,
            key_of(last)?,
            reads.len(),
            self.ending()
        );

        let mut cause = Self::found(
            CauseKind::EndlessRetries,
            "compare-and-swap",
            sentence,
            refusal.unwrap_or(last),
        );
        cause.evidence.extend(last.messages());
        Some(Cause {
            sure: refusal.is_some(),
            ..cause
        })
    }

    /// The service refused the swaps for this request, and the node stalled, gave up, or kept trying.
    pub(super) fn after_refusals(&self, refused: &[Exchange<'a>]) -> Option<Cause> {
        let known = |it: &Exchange<'_>| self.timeline.answer_received_at(it).unwrap_or(it.served);
        let pause = |(index, it): (usize, &Exchange<'a>)| {
            let next = refused.get(index + 1).map_or(0.0, |next| {
                self.seconds_left(self.timeline.request_sent_at(next))
            });
            (self.seconds_left(known(it)) - next, *it)
        };
        let (seconds, before_pause) = refused
            .iter()
            .enumerate()
            .map(pause)
            .max_by(|a, b| a.0.total_cmp(&b.0))?;

        let last = refused.last()?;
        let node = self.op.node;
        let service = last.service;
        let ending = self.ending();

        if seconds >= STALL_SECONDS {
            // A lost message explains the pause better.
            if self
                .sent()
                .any(|(_, it)| it.lost.is_some() && it.sent > before_pause.served)
            {
                return None;
            }
            let sentence = format!(
                "Stalled after a failed compare-and-swap: {service} refused n{node}'s {}; n{node} sent no retry for \
                 {seconds:.1} s, and {ending}",
                quoted(&before_pause.seen.request)
            );
            return Some(Self::found(
                CauseKind::Stalled,
                "compare-and-swap",
                sentence,
                &before_pause,
            ));
        }

        let has_given_up = self.op.answer != Answer::Missing && !self.op.is_ok();
        let (kind, name) = match refused.len() {
            _ if has_given_up => (CauseKind::Unserved, "Gave up too early"),
            MIN_LOOP.. => (CauseKind::EndlessRetries, "Endless retries"),
            _ => return None,
        };
        let swaps = counted(refused.len(), "compare-and-swap");
        let sentence = format!(
            "{name}: {service} refused {swaps} of key {}, and n{node} {ending}",
            key_of(last)?
        );
        Some(Self::found(kind, "compare-and-swap", sentence, last))
    }
}

/// The largest group of exchanges that agree in `by`, in their order.
fn most_frequent<'e, 'a, K: Ord>(
    exchanges: impl Iterator<Item = &'e Exchange<'a>>,
    by: impl Fn(&Exchange<'a>) -> K,
) -> Vec<&'e Exchange<'a>> {
    let mut groups: BTreeMap<K, Vec<&Exchange<'a>>> = BTreeMap::new();
    for exchange in exchanges {
        groups.entry(by(exchange)).or_default().push(exchange);
    }
    groups
        .into_values()
        .max_by_key(Vec::len)
        .unwrap_or_default()
}
