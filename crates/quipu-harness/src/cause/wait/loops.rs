//! Detects nodes that keep sending RPCs while a client waits.
//!
//! In each method, `rpcs` are the requests that the node sent during the wait, and that a service executed.

use std::collections::BTreeMap;

use quipu_node::{KvRequest, Value};
use quipu_sim::Endpoint;

use super::Wait;
use crate::cause::reading::{is_lock_name, number};
use crate::cause::stale::{key_of, last_change};
use crate::cause::swaps::Attempts;
use crate::cause::timeline::{ServedRpc, quoted};
use crate::cause::{Cause, CauseKind, Support};
use crate::history::Answer;
use crate::text::counted;

/// Minimum number of equal requests that count as a loop.
const MIN_LOOP: usize = 4;

/// Minimum number of reads that count as a loop. A node may also poll in the background.
const MIN_READS: usize = 50;

/// The shortest time without a retry that counts as a stall, in seconds.
const STALL_SECONDS: f64 = 0.9;

/// The reason for the refusal of a swap with the error `key-does-not-exist`.
const MISSING_KEY: &str = "the key does not exist and the swap lacks create_if_not_exists";

impl<'a> Wait<'_, 'a> {
    /// Detects that the node keeps trying to take a lock that is never released.
    pub(super) fn held_lock(&self, rpcs: &[ServedRpc<'a>]) -> Option<Cause> {
        let tries = rpcs
            .iter()
            .filter(|it| (it.is_rejected() || it.is_read()) && self.is_lock_key(it));
        let tries = most_frequent(tries, |it| key_of(it));
        let last = *tries.last()?;
        let key = key_of(last)?;
        let acquisition = last_change(self.timeline, (last.service, key), self.end)?;
        let count = tries
            .iter()
            .filter(|it| it.served_at > acquisition.served_at)
            .count();
        if count < MIN_LOOP || self.seconds_left(acquisition.served_at) < STALL_SECONDS {
            return None;
        }

        let is_killed = self
            .timeline
            .crash_after(acquisition.node, acquisition.served_at)
            .is_some_and(|at| at < self.end);
        let sentence = format!(
            "Lock not released: n{} set key {key} to {} and {}; n{} tried {count} times to take the lock and {}",
            acquisition.node,
            acquisition.written_value()?,
            if is_killed {
                "was killed"
            } else {
                "did not reset it"
            },
            self.op.node,
            self.describe_outcome()
        );
        let mut cause = Self::cause_at(CauseKind::LockHeld, "", sentence, last);
        cause.evidence.extend(acquisition.messages());

        // A number may be data, and a lost request may have been the release.
        let is_lock = is_lock_name(key) || number(acquisition.written_value()).is_none();
        let has_losses = self.timeline.sent_by(acquisition.node).any(|(_, it)| {
            it.sent > acquisition.served_at && it.lost.is_some() && !it.is_between_nodes()
        });
        Some(Cause {
            support: self
                .loop_support(last, count)
                .provided(is_lock && !has_losses),
            message: Some(acquisition.request_id),
            ..cause
        })
    }

    /// True if the key of a request is a lock rather than data, according to its name or its values.
    fn is_lock_key(&self, rpc: &ServedRpc<'_>) -> bool {
        let is_node = |value: &Value| matches!(value.to_string().parse(), Ok(Endpoint::Node(_)));
        let has_lock_values = match &rpc.observation.request {
            KvRequest::CompareAndSwap { from, to, .. } => {
                match (number(Some(from)), number(Some(to))) {
                    (Some(0), Some(to)) => {
                        self.op.delta().is_some_and(|delta| to != i128::from(delta))
                    }
                    _ => is_node(to) || matches!(to, Value::Bool(_)),
                }
            }
            _ => rpc.observation.held.as_ref().is_some_and(is_node),
        };
        has_lock_values || key_of(rpc).is_some_and(is_lock_name)
    }

    /// The support for blaming a loop of `count` RPCs that ends with `last`. A short loop that ends early leaves most of
    /// the wait unexplained.
    fn loop_support(&self, last: &ServedRpc<'_>, count: usize) -> Support {
        let fills_wait = 2.0 * self.seconds_left(last.served_at) <= self.seconds_left(self.start);
        self.rpc_support(last)
            .provided(fills_wait || count >= MIN_READS)
    }

    /// The support for blaming an RPC. If the node also sends such RPCs while no client waits, they may be background work.
    fn rpc_support(&self, rpc: &ServedRpc<'_>) -> Support {
        let timeline = self.timeline;
        let requests = timeline.run.history.iter().zip(&timeline.operations);
        let busy: Vec<_> = requests
            .filter(|(op, _)| op.node == rpc.node)
            .filter_map(|(_, it)| Some(it.received?..it.reply.map_or(usize::MAX, |(_, at)| at)))
            .collect();

        let earlier = timeline
            .rpcs
            .iter()
            .take_while(|it| it.served_at < self.start);
        let mut unprompted = earlier
            .filter(|it| {
                (it.node, key_of(it), it.is_read()) == (rpc.node, key_of(rpc), rpc.is_read())
            })
            .map(|it| timeline.request_sent_at(it))
            .filter(|sent| !busy.iter().any(|span| span.contains(sent)));
        // One such RPC may initialize the key.
        Support::Trace.provided(unprompted.nth(1).is_none())
    }

    /// Detects that the node repeats a refused swap, although the key is missing or without rereading it.
    pub(super) fn same_swap(&self, rpcs: &[ServedRpc<'a>]) -> Option<Cause> {
        let refused = rpcs
            .iter()
            .filter(|it| it.is_rejected() && !self.is_lock_key(it));
        let same = most_frequent(refused, |it| it.observation.request.to_string());
        if same.len() < MIN_LOOP {
            return None;
        }
        let first = *same.first()?;
        let last = *same.last()?;
        let KvRequest::CompareAndSwap { key, from, .. } = &last.observation.request else {
            return None;
        };

        let reads = rpcs
            .iter()
            .filter(|it| it.is_read() && it.served_at > first.served_at);
        let rereads = reads.clone().filter(|it| {
            let shows_it = it.observation.held.as_ref().is_none_or(|held| held == from);
            key_of(it) == Some(key) && shows_it
        });

        let node = self.op.node;
        let service = last.service;
        let count = same.len();
        let swap = quoted(&last.observation.request);
        let ending = self.describe_outcome();
        let sentence = match &last.observation.latest {
            None => format!(
                "Endless retries: {service} refused n{node}'s {swap} {count} times, because {MISSING_KEY}; \
                 n{node} {ending}"
            ),
            Some(_) if 2 * rereads.count() >= count => return None,
            Some(latest) if 2 * reads.count() >= count => format!(
                "Retry from an outdated value: n{node} read between its swaps, but sent the same {swap} {count} times, \
                 although the key held {}; n{node} {ending}",
                quoted(latest)
            ),
            Some(latest) => format!(
                "Retry without rereading: n{node} sent the same {swap} {count} times, although the key held {}; \
                 n{node} {ending}",
                quoted(latest)
            ),
        };
        Some(Cause {
            support: self.loop_support(last, count),
            ..Self::cause_at(
                CauseKind::EndlessRetries,
                "compare-and-swap",
                sentence,
                last,
            )
        })
    }

    /// Detects that the node reads one key again and again. `last_refusal` is the last refused swap for this request;
    /// only reads after it count, and without it the cause is unverified.
    pub(super) fn endless_reads(
        &self,
        rpcs: &[ServedRpc<'a>],
        last_refusal: Option<&ServedRpc<'a>>,
    ) -> Option<Cause> {
        let since = last_refusal.map_or(self.start, |it| it.served_at);
        let after = || rpcs.iter().filter(|it| it.served_at > since);
        let reads = most_frequent(after().filter(|it| it.is_read()), |it| key_of(it));
        // Discount the reads that other client requests explain: each reads the key at first, and again after each
        // swap.
        let explained = 2 * self.other_request_count() + after().filter(|it| !it.is_read()).count();
        if reads.len() < MIN_READS + explained {
            return None;
        }
        let last = *reads.last()?;

        let since = last_refusal.map(|it| {
            format!(
                "after {} refused its {}, ",
                it.service,
                quoted(&it.observation.request)
            )
        });
        let sentence = format!(
            "Endless retries: {}n{} read key {} {} times and {}",
            since.unwrap_or_default(),
            self.op.node,
            key_of(last)?,
            reads.len(),
            self.describe_outcome()
        );

        let mut cause = Self::cause_at(
            CauseKind::EndlessRetries,
            last_refusal.map_or("", |_| "compare-and-swap"),
            sentence,
            last_refusal.unwrap_or(last),
        );
        cause.evidence.extend(last.messages());
        Some(Cause {
            support: self.rpc_support(last).provided(last_refusal.is_some()),
            ..cause
        })
    }

    /// Detects that the service refused the swaps for this request, and that the node stalled, gave up, or kept trying.
    /// Returns `None` for a stall that a lost message may explain.
    pub(super) fn after_refusals(&self, attempts: &Attempts<'a>) -> Option<Cause> {
        let Attempts { refused, success } = attempts;
        // Refusals do not explain what goes wrong after a swap has succeeded.
        if success.is_some_and(|it| {
            self.contains(it.served_at)
                && (!self.op.is_ok() || self.seconds_left(it.served_at) >= STALL_SECONDS)
        }) {
            return None;
        }

        let answered_at =
            |it: &ServedRpc<'_>| self.timeline.answer_received_at(it).unwrap_or(it.served_at);
        // The seconds from a refusal until the next swap, or until the end of the operation.
        let pause = |(index, it): (usize, &ServedRpc<'a>)| {
            let next = refused
                .get(index + 1)
                .or(success.as_ref())
                .map_or(0.0, |next| {
                    self.seconds_left(self.timeline.request_sent_at(next))
                });
            (self.seconds_left(answered_at(it)) - next, *it)
        };
        let (seconds, before_pause) = refused
            .iter()
            .enumerate()
            .map(pause)
            .max_by(|a, b| a.0.total_cmp(&b.0))?;

        let last = refused.last()?;
        let node = self.op.node;
        let service = last.service;
        let ending = self.describe_outcome();

        if seconds >= STALL_SECONDS {
            // A lost message explains the pause better.
            let me = Endpoint::Node(node);
            let mut losses = self.timeline.transmissions.values().filter(|it| {
                it.lost.is_some() && (it.from == me || it.to == me && !it.is_between_nodes())
            });
            if losses.any(|it| (before_pause.served_at..self.end).contains(&it.sent)) {
                return None;
            }

            let sentence = format!(
                "Stalled after a failed compare-and-swap: {service} refused n{node}'s {}; n{node} sent no retry for \
                 {seconds:.1} s, and {ending}",
                quoted(&before_pause.observation.request)
            );
            return Some(Cause {
                support: self
                    .rpc_support(&before_pause)
                    .provided(!self.changes_key_after(&before_pause, seconds)),
                ..Self::cause_at(
                    CauseKind::Stalled,
                    "compare-and-swap",
                    sentence,
                    &before_pause,
                )
            });
        }

        let has_given_up = self.op.answer != Answer::Missing && !self.op.is_ok();
        // No retry can succeed while the key is missing.
        let lacks_key = last.observation.latest.is_none();
        let (kind, name) = match refused.len() {
            _ if has_given_up && lacks_key => (CauseKind::Unserved, "Missing key"),
            _ if has_given_up => (CauseKind::Unserved, "Gave up too early"),
            MIN_LOOP.. => (CauseKind::EndlessRetries, "Endless retries"),
            _ => return None,
        };

        let swaps = counted(refused.len(), "compare-and-swap");
        let refusal = format!("{name}: {service} refused {swaps} of key {}", key_of(last)?);
        let sentence = if lacks_key {
            format!("{refusal}, because {MISSING_KEY}; n{node} {ending}")
        } else {
            format!("{refusal}, and n{node} {ending}")
        };
        Some(Cause {
            support: self.rpc_support(last),
            ..Self::cause_at(kind, "compare-and-swap", sentence, last)
        })
    }

    /// True if the node changed the key within `seconds` after a refusal. That may have been a retry, in a batch of adds.
    fn changes_key_after(&self, refusal: &ServedRpc<'_>, seconds: f64) -> bool {
        let later = self
            .timeline
            .rpcs
            .iter()
            .filter(|it| it.served_at > refusal.served_at);
        later
            .take_while(|it| self.timeline.seconds(refusal.served_at, it.served_at) < seconds)
            .any(|it| {
                it.node == refusal.node && key_of(it) == key_of(refusal) && it.observation.changed
            })
    }
}

/// Groups RPCs by the key that `by` returns, and returns the largest group in its original order.
fn most_frequent<'e, 'a, K: Ord>(
    rpcs: impl Iterator<Item = &'e ServedRpc<'a>>,
    by: impl Fn(&ServedRpc<'a>) -> K,
) -> Vec<&'e ServedRpc<'a>> {
    let mut groups: BTreeMap<K, Vec<&ServedRpc<'a>>> = BTreeMap::new();
    for rpc in rpcs {
        groups.entry(by(rpc)).or_default().push(rpc);
    }
    groups
        .into_values()
        .max_by_key(Vec::len)
        .unwrap_or_default()
}
