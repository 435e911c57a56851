//! The writer of a chain: reads its last link and adds new ones by compare-and-swap.
//!
//! A *proposal* is a tally that a node asks to put into the chain.

use std::sync::Arc;
use std::time::Duration;

use super::link::{Link, Proposal};
use super::timeout::AdaptiveTimeout;
use crate::nodes::settings::Settings;
use crate::{Answer, Cx, KvError, KvRequest, RpcId, Service, Time, Value};

/// The shortest time between two pipelined swaps. A store with low latency has answered the first swap by then.
const MIN_BATCHING_DELAY: Duration = Duration::from_millis(10);

/// The pipeline depth: the maximum number of unconfirmed links, each derived from the previous link. Their swaps are
/// spread over one round trip: an eighth of it apart, but at least `MIN_BATCHING_DELAY`.
const MAX_LINKS_IN_FLIGHT: u32 = 8;

/// The writer of one chain.
#[derive(Debug)]
pub(in crate::nodes::counters) struct Writer {
    key: Value,
    /// The node's own key. Writing to it moves the node to the store's newest state.
    barrier: Value,
    /// The number of failed RPCs without a successful swap after which the store counts as unavailable.
    attempts: u32,
    /// The last link known to be in the chain. `None` means that the chain is assumed to be empty.
    last_link: Option<Link>,
    /// True if `last_link` may be outdated, so that the chain must be read.
    is_stale: bool,
    /// The read of the chain that is in flight, and the time at which it was sent.
    read: Option<(RpcId, Time)>,
    /// The swaps in flight, in the order of sending.
    swaps: Vec<Swap>,
    /// The time since which proposals have been waiting for the next swap.
    pending_since: Option<Time>,
    /// The number of failed RPCs since the last successful swap.
    failures: u32,
    timeout: AdaptiveTimeout,
}

/// A swap in flight.
#[derive(Debug)]
struct Swap {
    rpc: RpcId,
    sent_at: Time,
    to: Link,
}

/// The result of handling an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::nodes::counters) enum Outcome {
    /// The writer did not send the RPC, or the answer no longer matters.
    Unrelated,
    /// There is no result yet.
    Pending,
    /// The writer has read the chain, or its swap has succeeded. [`Writer::last_link`] returns the latest link.
    Updated,
    /// A swap has timed out or got a malformed answer, so it may or may not have succeeded.
    Indeterminate,
    /// The store cannot be used. The text is a human-readable message.
    Unavailable(Arc<str>),
}

/// The writer's progress with the proposals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::nodes::counters) enum Progress {
    /// All proposals were sent just now.
    Sent,
    /// The writer waits for an answer or has nothing to do.
    Waiting,
    /// The writer must be called again at this time.
    Until(Time),
}

impl Writer {
    pub(in crate::nodes::counters) fn new(key: &str, me: &str, settings: &Settings) -> Self {
        Self {
            key: key.into(),
            barrier: format!("{key}-{me}").as_str().into(),
            attempts: settings.attempts,
            last_link: None,
            is_stale: false,
            read: None,
            swaps: Vec::new(),
            pending_since: None,
            failures: 0,
            timeout: AdaptiveTimeout::new(settings.question_timeout),
        }
    }

    /// The last link known to be in the chain.
    pub(in crate::nodes::counters) const fn last_link(&self) -> Option<&Link> {
        self.last_link.as_ref()
    }

    /// The average round-trip time to the store.
    pub(in crate::nodes::counters) fn round_trip_time(&self) -> Duration {
        self.timeout.average()
    }

    /// The timeout for an answer of the store.
    pub(in crate::nodes::counters) fn answer_timeout(&self) -> Duration {
        self.timeout.current()
    }

    /// Records a link that another node has found in the chain, and forgets the swaps in flight. Ignores the link
    /// unless it is newer than `last_link`.
    pub(in crate::nodes::counters) fn learn(&mut self, link: Link) {
        if self
            .last_link
            .as_ref()
            .is_none_or(|last_link| last_link.count() < link.count())
        {
            self.last_link = Some(link);
            self.is_stale = false;
            // These swaps start from links that are no longer in the store.
            self.swaps.clear();
        }
    }

    /// Makes the writer read the chain before the next swap.
    pub(in crate::nodes::counters) const fn mark_stale(&mut self) {
        self.is_stale = true;
    }

    /// Takes the next step towards a link that contains all proposals: reads the chain, sends a swap, or waits.
    pub(in crate::nodes::counters) fn advance<'w>(
        &mut self,
        cx: &mut Cx<'_>,
        proposals: impl Iterator<Item = (&'w Arc<str>, &'w Proposal)> + Clone,
    ) -> Progress {
        // Wait for a read in flight. If `last_link` is stale, wait for the swaps in flight to end before reading.
        if self.read.is_some() || (self.is_stale && !self.swaps.is_empty()) {
            return Progress::Waiting;
        }
        if self.is_stale {
            self.start_read(cx);
            return Progress::Waiting;
        }

        // Build on the newest link, even if its swap is still in flight.
        let newest = self
            .swaps
            .last()
            .map(|swap| &swap.to)
            .or(self.last_link.as_ref());
        let Some(next) = Link::after(newest, proposals) else {
            return Progress::Waiting;
        };

        let bases = self.bases();
        if bases.len() > MAX_LINKS_IN_FLIGHT as usize {
            return Progress::Waiting;
        }

        let send_at = *self.pending_since.get_or_insert(cx.now()) + self.batching_delay();
        if cx.now() < send_at {
            return Progress::Until(send_at);
        }

        // Swaps in flight may be lost or reordered, so send one swap from each value that the key may hold. At most one
        // of these swaps can succeed.
        for from in bases {
            self.send_swap(cx, from.as_ref(), next.clone());
        }
        self.pending_since = None;
        Progress::Sent
    }

    /// The batching delay before the next swap. It is zero unless a swap is in flight.
    fn batching_delay(&self) -> Duration {
        if self.swaps.is_empty() {
            Duration::ZERO
        } else {
            MIN_BATCHING_DELAY.max(self.timeout.average() / MAX_LINKS_IN_FLIGHT)
        }
    }

    /// Handles an answer, if its RPC came from this writer.
    pub(in crate::nodes::counters) fn on_answer(
        &mut self,
        cx: &Cx<'_>,
        rpc: RpcId,
        result: &Result<Answer, KvError>,
    ) -> Outcome {
        if let Some((_, sent_at)) = self.read.take_if(|(read, _)| *read == rpc) {
            self.record_round_trip(cx, sent_at, result);
            return self.on_read(result.clone());
        }

        let Some(index) = self.swaps.iter().position(|swap| swap.rpc == rpc) else {
            return Outcome::Unrelated;
        };
        let Swap { sent_at, to, .. } = self.swaps.remove(index);
        self.record_round_trip(cx, sent_at, result);
        self.on_swap(&to, result.clone())
    }

    /// Updates the adaptive timeout with the result of an RPC that was sent at `sent_at`.
    fn record_round_trip(&mut self, cx: &Cx<'_>, sent_at: Time, result: &Result<Answer, KvError>) {
        match result {
            Err(KvError::Unknown(_)) => self.timeout.record_timeout(),
            _ => self.timeout.record_answer(cx.now().since(sent_at)),
        }
    }

    /// Handles the result of reading the chain.
    fn on_read(&mut self, result: Result<Answer, KvError>) -> Outcome {
        let last_link = match result {
            Ok(Answer::Value(value)) => Link::parse(value).map(Some),
            Ok(other) => Err(KvError::Malformed(
                format!("expected a value, got {other}").into(),
            )),
            Err(KvError::KeyDoesNotExist) => Ok(None),
            Err(error) => Err(error),
        };

        match last_link {
            Ok(last_link) => {
                self.last_link = last_link;
                self.is_stale = false;
                Outcome::Updated
            }
            Err(error @ KvError::Unknown(_)) => self.record_failure(&error, Outcome::Pending),
            Err(error) => Outcome::Unavailable(error.to_string().into()),
        }
    }

    /// Handles the result of a swap to the link `to`.
    fn on_swap(&mut self, to: &Link, result: Result<Answer, KvError>) -> Outcome {
        let Err(error) = result else {
            self.swaps.retain(|swap| swap.to.count() > to.count());
            self.last_link = Some(to.clone());
            self.is_stale = false;
            self.failures = 0;
            return Outcome::Updated;
        };

        // Several swaps may lead to the same link. The link has failed only when all of those swaps have failed.
        let has_other_swap = self.swaps.iter().any(|swap| swap.to.count() == to.count());
        if !has_other_swap {
            if error.is_definite() {
                // The swaps failed from every link that the key could have held, so another node has changed it. Or a
                // duplicate of a successful swap was refused, and its answer came first.
                self.swaps.clear();
            }
            self.is_stale = self.swaps.is_empty();
        }

        let outcome = if error.is_definite() {
            Outcome::Pending
        } else {
            Outcome::Indeterminate
        };
        self.record_failure(&error, outcome)
    }

    /// Counts a failed RPC. Returns `outcome`, or [`Outcome::Unavailable`] if the attempts are used up.
    fn record_failure(&mut self, error: &KvError, outcome: Outcome) -> Outcome {
        self.failures += 1;
        if self.failures < self.attempts {
            return outcome;
        }

        self.failures = 0;
        Outcome::Unavailable(error.to_string().into())
    }

    /// Sends a read of the key. A sequentially consistent store may return an old state to callers that only read.
    /// Maelstrom's store moves callers that change something to the newest state, so the node first writes a new value
    /// to its own key. If that write fails, the read may be stale. Then the next swap is refused, which does no harm.
    fn start_read(&mut self, cx: &mut Cx<'_>) {
        let timeout = self.timeout.current();

        let unique = format!("{:x}-{}", cx.boot(), cx.next_rpc_id().0);
        let barrier = KvRequest::Write {
            key: self.barrier.clone(),
            value: Value::text(unique),
        };
        cx.ask(Service::SeqKv, barrier, timeout);

        let request = KvRequest::Read {
            key: self.key.clone(),
        };
        let rpc = cx.ask(Service::SeqKv, request, timeout);
        self.read = Some((rpc, cx.now()));
    }

    /// The values that the key can hold if no other node has changed it: the last link seen, and the links in flight.
    /// `None` stands for a missing key.
    fn bases(&self) -> Vec<Option<Link>> {
        let mut bases = vec![self.last_link.clone()];
        let mut newest_count = self.last_link.as_ref().map(Link::count);
        for Swap { to, .. } in &self.swaps {
            // Several swaps may lead to the same link. List it once.
            if newest_count.is_none_or(|count| count < to.count()) {
                newest_count = Some(to.count());
                bases.push(Some(to.clone()));
            }
        }
        bases
    }

    /// Sends a compare-and-swap from `from` to `to`. Without `from`, the swap creates the key.
    fn send_swap(&mut self, cx: &mut Cx<'_>, from: Option<&Link>, to: Link) {
        let request = KvRequest::CompareAndSwap {
            key: self.key.clone(),
            // If the chain is empty, no stored value can match this text.
            from: from.map_or_else(|| Value::text("(none)"), |from| from.value().clone()),
            to: to.value().clone(),
            create_if_not_exists: from.is_none(),
        };

        let rpc = cx.ask(Service::SeqKv, request, self.timeout.current());
        self.swaps.push(Swap {
            rpc,
            sent_at: cx.now(),
            to,
        });
    }
}
