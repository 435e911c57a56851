//! Limits on client memory: `client-output-buffer-limit` for each, and `maxmemory-clients` for all.
//!
//! As in Redis, a client over a limit is disconnected. Unlike there, 0 selects a default instead of no limit.
//!
//! A reply is built whole, because streaming it would let other clients change the key halfway. If a reply exceeds its
//! limit, the client is disconnected. The command still completes, so that a transaction stays atomic.
//!
//! The buffers of clients have their own budget, apart from `maxmemory`. Evictions replicate, so one slow reader could
//! otherwise empty all sites.

use std::cell::Cell;
use std::rc::Rc;

use tokio::task::yield_now;

use crate::config::size;
use crate::metrics::process::available_memory;

/// The bounds of the default limit on a client's unsent replies, in bytes. That limit is twice `maxmemory`, or the
/// upper bound if `maxmemory` is not set.
const MIN_REPLY: u64 = 64 << 20;
const MAX_REPLY: u64 = 2 << 30;

/// The lower bounds of the default budget of all clients: on a small machine, and with a small `maxmemory`.
const MIN_BUDGET: u64 = 256 << 20;
const MIN_BUDGET_WITH_MAXMEMORY: u64 = 512 << 20;

/// The reason why a value of `client-output-buffer-limit` or `maxmemory-clients` is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.as_str())]
pub(crate) enum LimitError {
    ArgumentCount,
    UnknownClass,
    InvalidNumber,
    InvalidTotal,
}

impl LimitError {
    /// Returns the message, which is that of Redis.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::ArgumentCount => "Wrong number of arguments in buffer limit configuration.",
            Self::UnknownClass => "Invalid client class specified in buffer limit configuration.",
            Self::InvalidNumber => {
                "Error in hard, soft or soft_seconds setting in buffer limit configuration."
            }
            Self::InvalidTotal => "argument must be a memory or percent value",
        }
    }
}

/// The limits of one class of clients. A `hard` of 0 selects the default; a `soft` of 0 means no soft limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ClassLimit {
    hard: u64,
    /// The output may exceed this size for `seconds`.
    soft: u64,
    seconds: u64,
}

/// The setting `client-output-buffer-limit`. No client is in the class `replica`, because sites have links.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct OutputLimits {
    normal: ClassLimit,
    replica: ClassLimit,
    pubsub: ClassLimit,
}

impl Default for OutputLimits {
    fn default() -> Self {
        Self {
            normal: ClassLimit {
                hard: 0,
                soft: 0,
                seconds: 0,
            },
            replica: ClassLimit {
                hard: 256 << 20,
                soft: 64 << 20,
                seconds: 60,
            },
            pubsub: ClassLimit {
                hard: 32 << 20,
                soft: 8 << 20,
                seconds: 60,
            },
        }
    }
}

impl OutputLimits {
    /// Returns these limits, with those of the named classes replaced.
    fn with_classes(mut self, text: &str) -> Result<Self, LimitError> {
        let args: Vec<&str> = text.split_whitespace().collect();
        let (classes @ [_, ..], []) = args.as_chunks::<4>() else {
            return Err(LimitError::ArgumentCount);
        };

        for [class, hard, soft, seconds] in classes {
            let class = match &*class.to_ascii_lowercase() {
                "normal" => &mut self.normal,
                "replica" | "slave" => &mut self.replica,
                "pubsub" => &mut self.pubsub,
                _ => return Err(LimitError::UnknownClass),
            };
            let (Some(hard), Some(soft), Ok(seconds)) = (size(hard), size(soft), seconds.parse())
            else {
                return Err(LimitError::InvalidNumber);
            };

            *class = ClassLimit {
                hard,
                soft,
                seconds,
            };
        }
        Ok(self)
    }
}

/// The setting `maxmemory-clients`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MaxTotal {
    Bytes(u64),
    /// A percentage of `maxmemory`.
    Percent(u64),
}

impl Default for MaxTotal {
    fn default() -> Self {
        Self::Bytes(0)
    }
}

/// The memory limits of clients, and the total size of their buffers. All clients share one budget.
#[derive(Default)]
pub(crate) struct Budget {
    limits: Cell<OutputLimits>,
    max_total: Cell<MaxTotal>,
    /// The memory that this process may use, or 0 if it is unknown.
    available: u64,
    /// The total size of all clients' buffers in bytes, without queued push messages.
    total: Cell<usize>,
    /// The number of evicted clients whose tasks have not freed their memory yet.
    evicting: Cell<usize>,
}

impl Budget {
    pub(crate) fn new() -> Self {
        Self {
            available: available_memory(),
            ..Self::default()
        }
    }

    /// Returns the setting `client-output-buffer-limit`.
    pub(crate) fn limits(&self) -> String {
        let OutputLimits {
            normal,
            replica,
            pubsub,
        } = self.limits.get();
        let classes = [("normal", normal), ("slave", replica), ("pubsub", pubsub)];
        classes
            .map(|(name, limit)| format!("{name} {} {} {}", limit.hard, limit.soft, limit.seconds))
            .join(" ")
    }

    /// Replaces the output limits of the classes that a value of `client-output-buffer-limit` names.
    pub(crate) fn set_limits(&self, text: &str) -> Result<(), LimitError> {
        self.limits.set(self.limits.get().with_classes(text)?);
        Ok(())
    }

    /// Returns the setting `maxmemory-clients`.
    pub(crate) fn max_total(&self) -> String {
        match self.max_total.get() {
            MaxTotal::Bytes(bytes) => bytes.to_string(),
            MaxTotal::Percent(percent) => format!("{percent}%"),
        }
    }

    /// Sets `maxmemory-clients` to a size, or to a percentage of `maxmemory`.
    pub(crate) fn set_max_total(&self, text: &str) -> Result<(), LimitError> {
        let parsed = match text.strip_suffix('%') {
            Some(percent) => percent
                .parse()
                .ok()
                .filter(|percent| *percent <= 100)
                .map(MaxTotal::Percent),
            None => size(text).map(MaxTotal::Bytes),
        };
        self.max_total.set(parsed.ok_or(LimitError::InvalidTotal)?);
        Ok(())
    }

    /// Returns the size of all buffers. Queued push messages are left out, because subscribers share them.
    pub(crate) fn total(&self) -> u64 {
        self.total.get() as u64
    }

    /// Returns the limit on all clients' buffers together, in bytes.
    ///
    /// The default is the smaller of `maxmemory` and a quarter of the available memory. Each has a lower bound.
    pub(super) fn limit(&self, max_memory: u64) -> u64 {
        let chosen = match self.max_total.get() {
            MaxTotal::Bytes(bytes) => bytes,
            MaxTotal::Percent(percent) => max_memory / 100 * percent,
        };
        if chosen > 0 {
            return chosen;
        }

        let by_machine = (nonzero_or_else(self.available, || u64::MAX) / 4).max(MIN_BUDGET);
        let by_maxmemory = nonzero_or_else(max_memory, || u64::MAX).max(MIN_BUDGET_WITH_MAXMEMORY);
        by_maxmemory.min(by_machine)
    }
}

/// Returns a setting, or its default if it is 0.
fn nonzero_or_else(setting: u64, default: impl FnOnce() -> u64) -> u64 {
    if setting > 0 { setting } else { default() }
}

/// A kind of buffer whose size is charged to a client.
#[derive(Clone, Copy)]
pub(crate) enum Buffer {
    /// Input that is not executed yet.
    Input,
    /// The queued commands and the watched keys of a transaction.
    Transaction,
    /// The names of channels and patterns.
    Subscriptions,
    /// The prefixes of `CLIENT TRACKING`.
    Prefixes,
    /// Commands that wait for their home.
    Forwarded,
    /// Results of a home that wait for earlier ones, or for the client to read.
    Results,
    /// Replies that are not sent yet.
    Output,
    /// The unsent part of an HTTP response.
    Response,
    /// The parts of sets and hashes that an event stream follows.
    Collections,
}

/// The sizes of one client's buffers, in bytes.
#[derive(Default)]
pub(crate) struct Buffers {
    budget: Rc<Budget>,
    /// The size of each kind of buffer, indexed by [`Buffer`].
    sizes: [Cell<usize>; 9],
    /// The size of the queued push messages, now and at the previous check. Checks run once a second.
    messages: Cell<usize>,
    previous_messages: Cell<usize>,
    /// The number of consecutive checks at which the output exceeded the soft limit.
    checks_over_soft_limit: Cell<u64>,
    is_evicted: Cell<bool>,
    /// True after `CLIENT NO-EVICT ON`.
    is_protected: Cell<bool>,
    /// True if the client is disconnected because of `client-output-buffer-limit`.
    is_over_output_limit: Cell<bool>,
}

impl Buffers {
    pub(crate) fn new(budget: &Rc<Budget>) -> Self {
        let mut buffers = Self::default();
        buffers.budget = Rc::clone(budget);
        buffers
    }

    #[inline]
    pub(crate) fn get(&self, buffer: Buffer) -> usize {
        self.sizes[buffer as usize].get()
    }

    /// Sets the size of a buffer, and updates the total of the shared budget.
    #[inline]
    pub(crate) fn set(&self, buffer: Buffer, bytes: usize) {
        let old = self.sizes[buffer as usize].replace(bytes);
        self.budget.total.update(|total| total - old + bytes);
    }

    /// Yields until the evicted clients have freed their memory. Clients with pending input would otherwise run first.
    #[inline]
    pub(crate) async fn wait_for_evictions(&self) {
        while self.budget.evicting.get() > 0 {
            yield_now().await;
        }
    }

    /// Marks the client as evicted, or clears the mark once the client has freed its memory.
    pub(super) fn set_evicted(&self, is_evicted: bool) {
        let was_evicted = self.is_evicted.replace(is_evicted);
        self.budget
            .evicting
            .update(|count| count + usize::from(is_evicted) - usize::from(was_evicted));
    }

    /// Returns the size of all buffers and queued messages.
    pub(crate) fn memory(&self) -> usize {
        self.total() + self.messages.get()
    }

    pub(crate) const fn is_protected(&self) -> bool {
        self.is_protected.get()
    }

    pub(crate) fn set_protected(&self, is_protected: bool) {
        self.is_protected.set(is_protected);
    }

    pub(super) const fn is_over_output_limit(&self) -> bool {
        self.is_over_output_limit.get()
    }

    pub(crate) fn set_over_output_limit(&self, is_over: bool) {
        self.is_over_output_limit.set(is_over);
    }

    #[inline]
    pub(crate) const fn has_messages(&self) -> bool {
        self.messages.get() > 0
    }

    /// Counts a message that enters the client's queue. Returns false, and counts nothing, if the queue would exceed
    /// the hard limit of the class `pubsub`.
    pub(super) fn add_message(&self, bytes: usize) -> bool {
        let limit = nonzero_or_else(self.class_limit(true).hard, || MAX_REPLY);
        let fits = (self.messages.get() + bytes) as u64 <= limit;
        if fits {
            self.messages.update(|messages| messages + bytes);
        }
        fits
    }

    /// Records that a message has left the client's queue.
    pub(crate) fn remove_message(&self, bytes: usize) {
        self.messages.update(|messages| messages - bytes);
    }

    /// Returns the size of the replies and messages that are not sent yet.
    pub(crate) fn output(&self) -> usize {
        self.get(Buffer::Output) + self.get(Buffer::Response) + self.messages.get()
    }

    /// Returns the maximum size of the replies that wait for the client. It is the hard limit of the client's class,
    /// capped by the budget of all clients unless `CLIENT NO-EVICT` is on.
    pub(super) fn reply_limit(&self, is_subscriber: bool, max_memory: u64) -> usize {
        let default = || {
            nonzero_or_else(max_memory.saturating_mul(2), || MAX_REPLY).clamp(MIN_REPLY, MAX_REPLY)
        };
        let budget = if self.is_protected() {
            u64::MAX
        } else {
            self.budget.limit(max_memory)
        };

        let limit = nonzero_or_else(self.class_limit(is_subscriber).hard, default);
        usize::try_from(limit.min(budget)).unwrap_or(usize::MAX)
    }

    /// Counts a second over the soft limit, or resets that count. Returns true if the output has exceeded the limit
    /// for too long. Called once a second.
    pub(super) fn tick_soft_limit(&self, is_subscriber: bool) -> bool {
        let ClassLimit { soft, seconds, .. } = self.class_limit(is_subscriber);
        let checks = &self.checks_over_soft_limit;
        if soft > 0 && self.output() as u64 >= soft {
            checks.update(|checks| checks + 1);
        } else {
            checks.set(0);
        }
        checks.get() > seconds.saturating_add(1)
    }

    /// Records the current size of the queued messages, for [`Self::charged`]. Called once a second.
    pub(super) fn age_messages(&self) {
        self.previous_messages.set(self.messages.get());
    }

    /// Returns the bytes charged to the budget. Queued messages count only up to their size at the previous check, so
    /// a short burst evicts nobody.
    pub(super) fn charged(&self) -> u64 {
        (self.total() + self.messages.get().min(self.previous_messages.get())) as u64
    }

    fn total(&self) -> usize {
        self.sizes.iter().map(Cell::get).sum()
    }

    fn class_limit(&self, is_subscriber: bool) -> ClassLimit {
        let limits = self.budget.limits.get();
        if is_subscriber {
            limits.pubsub
        } else {
            limits.normal
        }
    }
}

impl Drop for Buffers {
    fn drop(&mut self) {
        self.budget.total.update(|total| total - self.total());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_changes_only_the_classes_that_it_names() {
        let budget = Budget::default();
        budget.set_limits("NORMAL 1mb 2k 3 replica 0 0 0").unwrap();
        assert_eq!(
            budget.limits(),
            "normal 1048576 2000 3 slave 0 0 0 pubsub 33554432 8388608 60"
        );

        for wrong in [
            "",
            "normal 1 2",
            "master 1 2 3",
            "normal x 2 3",
            "normal 1 2 -3",
        ] {
            assert!(budget.set_limits(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_default_budget_follows_the_machine_and_maxmemory() {
        let megabytes = |available: u64, setting: &str, max_memory: u64| {
            let budget = Budget {
                available: available << 20,
                ..Budget::default()
            };
            budget.set_max_total(setting).unwrap();
            budget.limit(max_memory << 20) >> 20
        };

        assert_eq!(
            [megabytes(8000, "0", 0), megabytes(500, "0", 0)],
            [2000, 256]
        );
        assert_eq!(
            [50, 1000, 6000].map(|max_memory| megabytes(8000, "0", max_memory)),
            [512, 1000, 2000]
        );
        assert_eq!(
            [
                megabytes(8000, "3mb", 50),
                megabytes(8000, "10%", 100),
                megabytes(8000, "10%", 0)
            ],
            [3, 10, 2000]
        );
    }

    #[test]
    fn dropped_buffers_are_subtracted_from_the_total() {
        let budget = Rc::default();
        let one = Buffers::new(&budget);
        let other = Buffers::new(&budget);

        one.set(Buffer::Input, 5);
        other.set(Buffer::Output, 9);
        other.set(Buffer::Output, 7);
        assert_eq!(budget.total(), 12);

        drop(one);
        assert_eq!(budget.total(), 7);
    }
}
