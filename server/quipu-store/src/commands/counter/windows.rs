//! `QUIPU.WINDOW`: sliding-window counters, which count the events of the last seconds, minutes or hours.
//!
//! A window is a hash. Each field is a *bucket*: its name is the time at which it begins, and its value a
//! counter. So the events of all sites add up, including those that arrive late. The command that starts a bucket
//! removes the old ones, and extends the key's TTL. One more field holds the length of the window, unless that is
//! the default of an hour. A command that changes the length extends the TTL too.
//!
//! A count takes or leaves whole buckets, so each end of a span can be off by one bucket. `COUNT` refuses a span that
//! is shorter than a bucket, or whose events the window does not have.

use std::ops::Range;

use crate::causal::History;
use crate::commands::hash::increment_field;
use crate::keyspace::{Content, Expiry, NEVER};
use crate::number::{Number, parse_integer};
use crate::protocol::{Args, ErrorReply, Output, Result, integer, is, reply};
use crate::store::Store;
use crate::store::class::HASH;
use crate::types::Fields;

/// The length of a new window, unless a command sets another.
const DEFAULT_LENGTH: Length = Length { seconds: 3600 };

/// The longest window: ten years, in seconds.
const MAX_SECONDS: i64 = 10 * 366 * 24 * 3600;

/// The field with the length of a window in seconds.
const LENGTH_FIELD: &[u8] = b"last";

/// The field with the time from which the buckets are complete and fine enough, after the length has changed.
const SINCE_FIELD: &[u8] = b"since";

/// The accepted timestamps, in milliseconds: the years 1973 to 5138. A current timestamp in seconds or microseconds
/// lies outside this range.
const PLAUSIBLE_MILLIS: Range<u64> = 100_000_000_000..100_000_000_000_000;

/// The time by which the clock of a client can be ahead, in milliseconds.
const MAX_CLIENT_SKEW: u64 = 600_000;

/// The number of buckets in a window. A hash with that many fields still fits into a block.
const BUCKETS: u64 = 60;

/// The length of a window or of a span.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Length {
    seconds: u64,
}

impl Length {
    fn new(seconds: i64) -> Option<Self> {
        (1..=MAX_SECONDS).contains(&seconds).then_some(Self {
            seconds: seconds.unsigned_abs(),
        })
    }

    /// Returns the length of the window whose buckets have a [lifetime](Self::lifetime), if there is one.
    fn with_lifetime(lifetime: u64) -> Option<Self> {
        let seconds = lifetime.checked_mul(BUCKETS)? / (BUCKETS + 1) / 1000;
        Self::new(seconds.cast_signed()).filter(|length| length.lifetime() == lifetime)
    }

    const fn millis(self) -> u64 {
        1000 * self.seconds
    }

    /// The length of a bucket, in milliseconds.
    const fn width(self) -> u64 {
        self.millis().div_ceil(BUCKETS)
    }

    /// The time for which a bucket is kept after it begins, in milliseconds.
    const fn lifetime(self) -> u64 {
        self.millis() + self.width()
    }
}

/// The options of the commands.
#[derive(Default)]
struct WindowOptions {
    /// The time of the event, or the end of the span, in milliseconds.
    at: Option<u64>,
    last: Option<Length>,
}

impl WindowOptions {
    fn parse(args: &[&[u8]], now: u64) -> Result<Self> {
        let (pairs, []) = args.as_chunks::<2>() else {
            return Err(ErrorReply::MISUSE);
        };

        let mut options = Self::default();
        for [option, value] in pairs {
            match integer(value)? {
                time if is(option, "at") => options.at = Some(timestamp(time, now)?),
                seconds if is(option, "last") => {
                    let length = Length::new(seconds)
                        .ok_or("ERR LAST takes 1 to 316224000 seconds (ten years)")?;
                    options.last = Some(length);
                }
                _ => return Err(ErrorReply::MISUSE),
            }
        }
        Ok(options)
    }
}

/// Validates the argument of `AT`. Fails if it is not in milliseconds, or too far in the future.
fn timestamp(time: i64, now: u64) -> Result<u64> {
    let plausible = u64::try_from(time)
        .ok()
        .filter(|time| PLAUSIBLE_MILLIS.contains(time));
    let time = plausible.ok_or(
        "ERR AT takes milliseconds since 1970, such as 1700000000000, not seconds or microseconds",
    )?;
    if time > now + MAX_CLIENT_SKEW {
        return Err("ERR AT is more than ten minutes ahead of the server's clock".into());
    }
    Ok(time)
}

/// `QUIPU.WINDOW`: adds to a window, or counts what is in it.
pub(crate) fn window(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    match args {
        [action, rest @ ..] if is(action, "add") && rest.len() > 1 => add(store, rest, out),
        [action, rest @ ..] if is(action, "count") && !rest.is_empty() => count(store, rest, out),
        _ => Err(ErrorReply::MISUSE),
    }
}

/// `QUIPU.WINDOW ADD key n [AT ms] [LAST seconds]`: adds to a window, and replies with its sum.
///
/// `LAST` sets the window's length, also for later commands. An event older than the window changes nothing.
fn add(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let key = args[0];
    let by = integer(args[1])?;
    let now = store.now();
    let window = TimeWindow::read(store, key)?;
    let options = WindowOptions::parse(&args[2..], now)?;
    let at = options.at.map_or(now, |at| at.min(now));
    let length = options.last.unwrap_or(window.length);
    let since = now.saturating_sub(length.millis());
    let sum = window.sum(since, NEVER);

    // An event that comes too late belongs to no window.
    if at + length.millis() <= now {
        return reply(out, sum);
    }

    let begin = at - at % length.width();
    let is_new = window.begins().all(|known| known != begin);
    let is_resized = length != window.length && Some(length) != window.lost_length(store, key);
    let new_sum = sum.checked_add(by).ok_or(ErrorReply::OVERFLOW)?;

    store.open_for_write(key);
    increment_field(store, key, begin.to_string().as_bytes(), Number::from(by));
    // Another site may have removed the length field meanwhile, so each new bucket writes it again.
    if length != window.length || is_new && length != DEFAULT_LENGTH {
        store.write_field(key, LENGTH_FIELD, length.seconds.to_string().as_bytes());
    }
    if is_new {
        remove_old_fields(store, key, &window, length);
    }
    if is_resized {
        record_resize(store, key, &window, length);
    }
    if is_new || length != window.length {
        // The bucket of a late event is not the newest one.
        let newest = window.begins().fold(begin, u64::max).min(now);
        extend_ttl(store, key, newest + length.lifetime());
    }
    store.raise(HASH, "hincrby", key);

    // Like `COUNT`, leave out a bucket that began before the window.
    reply(out, if begin > since { new_sum } else { sum })
}

/// Removes the buckets that have left the window, and the record of a resize that has.
fn remove_old_fields(store: &mut Store, key: &[u8], window: &TimeWindow, length: Length) {
    let now = store.now();
    let is_old = |time: u64| time + length.lifetime() <= now;

    for begin in window.begins().filter(|begin| is_old(*begin)) {
        store.clear_field(key, begin.to_string().as_bytes());
    }
    if window.complete_since.is_some_and(is_old) {
        store.clear_field(key, SINCE_FIELD);
    }
}

/// Records the time from which a window can count spans with its new length.
fn record_resize(store: &mut Store, key: &[u8], window: &TimeWindow, length: Length) {
    let Some(oldest) = window.begins().min() else {
        return;
    };
    let now = store.now();
    let created = store
        .get(key)
        .and_then(|content| content.expiries().iter().map(Expiry::start).min());

    let since = if length < window.length {
        // The existing buckets are too wide.
        now
    } else if oldest.min(created.unwrap_or(0)) + window.length.millis()
        <= now + window.length.width()
    {
        // The window has been full, and has dropped the earlier events.
        now.saturating_sub(window.length.millis())
    } else {
        return;
    };

    if Some(since) > window.complete_since {
        store.write_field(key, SINCE_FIELD, since.to_string().as_bytes());
    }
}

/// Sets the key's expiry to `until`, unless it has a later one.
fn extend_ttl(store: &mut Store, key: &[u8], until: u64) {
    let expiry = store.get(key).map_or(NEVER, Content::expiry);
    if expiry == NEVER || expiry < until {
        store.set_expiry(key, until);
    }
}

/// `QUIPU.WINDOW COUNT key [AT ms] [LAST seconds]`: the sum of the buckets that began within a span, which ends at `AT`.
fn count(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let window = TimeWindow::read(store, args[0])?;
    let now = store.now();
    let options = WindowOptions::parse(&args[1..], now)?;
    let span = options.last.unwrap_or(window.length);
    let end = options.at.unwrap_or(now);

    // A missing key has no length to check against.
    let has_span = options.last.is_some() || options.at.is_some();
    if has_span && !window.buckets.is_empty() {
        let check = |length| window.check_span(length, span, end, now);
        check(window.length)
            .or_else(|error| window.lost_length(store, args[0]).map_or(Err(error), check))?;
    }

    // Without `AT`, the buckets of a site whose clock is ahead count too.
    let until = options.at.unwrap_or(NEVER);
    reply(out, window.sum(end.saturating_sub(span.millis()), until))
}

/// The content of a window.
struct TimeWindow {
    /// The start time in milliseconds and the count of each bucket.
    buckets: Vec<(u64, i64)>,
    length: Length,
    /// The value of [`SINCE_FIELD`].
    complete_since: Option<u64>,
}

impl TimeWindow {
    /// Reads the window under a key. A missing key is an empty window. Fails with `WRONGTYPE` if the hash has any
    /// other field, so that an ordinary hash is never changed like a window.
    fn read(store: &Store, key: &[u8]) -> Result<Self> {
        let mut window = Self {
            buckets: Vec::new(),
            length: DEFAULT_LENGTH,
            complete_since: None,
        };
        if let Some(fields) = store.part::<Fields>(key)? {
            window
                .read_fields(fields, &store.history)
                .ok_or(ErrorReply::WRONG_TYPE)?;
        }

        // No bucket is older than twice the longest window.
        let earliest = store
            .now()
            .saturating_sub(2000 * MAX_SECONDS.unsigned_abs());
        let is_only_since = window.complete_since.is_some() && window.buckets.is_empty();
        if is_only_since || window.begins().any(|begin| begin < earliest) {
            return Err(ErrorReply::WRONG_TYPE);
        }
        Ok(window)
    }

    fn read_fields(&mut self, fields: &Fields, history: &History) -> Option<()> {
        let Some(series) = fields.series() else {
            return fields
                .pairs(history)
                .try_for_each(|(name, value)| self.read_field(&name, &value));
        };

        self.buckets.reserve(fields.len());
        self.buckets.extend(series.buckets());
        series.other_fields().try_for_each(|(name, scalar)| {
            self.read_field(name, &scalar.visible(history).to_bytes()?)
        })
    }

    /// Adds a field of the hash. Returns `None` if a window has no such field.
    fn read_field(&mut self, name: &[u8], value: &[u8]) -> Option<()> {
        let value = parse_integer(value)?;
        match name {
            LENGTH_FIELD => self.length = Length::new(value)?,
            SINCE_FIELD => self.complete_since = Some(value.try_into().ok()?),
            _ => self
                .buckets
                .push((parse_integer(name)?.try_into().ok()?, value)),
        }
        Some(())
    }

    /// Returns the length that the window had before a concurrent `DEL` removed its [`LENGTH_FIELD`]. It follows from
    /// the expiry, which survives with the newest bucket.
    fn lost_length(&self, store: &Store, key: &[u8]) -> Option<Length> {
        let newest = self.begins().max()?;
        let length = Length::with_lifetime(store.get(key)?.expiry().checked_sub(newest)?)?;
        (self.length == DEFAULT_LENGTH && newest.is_multiple_of(length.width())).then_some(length)
    }

    /// Fails unless the buckets of a window of this length can count the span that ends at `end`.
    fn check_span(&self, length: Length, span: Length, end: u64, now: u64) -> Result {
        let longest = length.seconds;
        let shortest = longest.div_ceil(BUCKETS);
        let start = end.saturating_sub(span.millis());

        let error = if !(shortest..=longest).contains(&span.seconds) {
            format!(
                "ERR this window of {longest} seconds counts spans of {shortest} to {longest} seconds; \
                 add the events to a second window with LAST {}",
                span.seconds
            )
        } else if start + length.lifetime() < now {
            format!(
                "ERR the span begins before the last {longest} seconds, which this window keeps; \
                 use a later AT, a shorter LAST or a longer window"
            )
        } else if end > now + length.width() {
            "ERR the span ends ahead of the server's clock; omit AT to count until now".to_owned()
        } else if let Some(since) = self.complete_since.filter(|since| start < *since) {
            format!(
                "ERR the length of this window has changed, so it counts only spans within the last {} seconds; \
                 omit LAST and AT for the sum that it has, and use one key for each length",
                now.saturating_sub(since) / 1000
            )
        } else {
            return Ok(());
        };
        Err(error.into())
    }

    fn begins(&self) -> impl Iterator<Item = u64> {
        self.buckets.iter().map(|(begin, _)| *begin)
    }

    /// Returns the sum of the buckets that began after `since`, and not after `until`.
    fn sum(&self, since: u64, until: u64) -> i64 {
        let within = self
            .buckets
            .iter()
            .filter(|(begin, _)| since < *begin && *begin <= until);
        within.fold(0, |sum, (_, count)| sum.saturating_add(*count))
    }
}
