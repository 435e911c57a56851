//! `QUIPU.WINDOW`: sliding-window counters, which count the events of the last seconds, minutes or hours.
//!
//! A window is a hash. Each field is a *bucket*: its name is the time at which it begins, and its value a
//! counter. So the events of all sites add up, including those that arrive late. The command that starts a bucket
//! removes the old ones, and extends the key's TTL. One more field holds the length of the window, unless that is
//! the default of an hour. A command that changes the length extends the TTL too.

use std::ops::Range;

use crate::keyspace::{Content, NEVER};
use crate::number::{Number, parse_integer};
use crate::protocol::{Args, ErrorReply, Output, Result, integer, is, reply};
use crate::store::Store;
use crate::store::class::HASH;
use crate::types::hash::commands::{increment_field, pairs};

/// The length of a new window in seconds, unless a command sets another.
const DEFAULT_SECONDS: i64 = 3600;

/// The longest window: ten years, in seconds.
const MAX_SECONDS: i64 = 10 * 366 * 24 * 3600;

/// The field with the length of a window in seconds.
const LENGTH_FIELD: &[u8] = b"last";

/// The accepted timestamps, in milliseconds: the years 1973 to 5138. A current timestamp in seconds or microseconds
/// lies outside this range.
const PLAUSIBLE_MILLIS: Range<u64> = 100_000_000_000..100_000_000_000_000;

/// The time by which the clock of a client can be ahead, in milliseconds.
const MAX_CLIENT_SKEW: u64 = 600_000;

/// The number of buckets in a window. A hash with that many fields still fits into a block.
const BUCKETS: u64 = 60;

/// The options of the commands.
struct WindowOptions {
    /// The time of the event, in milliseconds.
    at: u64,
    /// The length of the window, in seconds.
    seconds: i64,
}

impl WindowOptions {
    fn parse(args: &[&[u8]], now: u64, window: &TimeWindow) -> Result<Self> {
        let (pairs, []) = args.as_chunks::<2>() else {
            return Err(ErrorReply::MISUSE);
        };

        let mut options = Self {
            at: now,
            seconds: window.seconds,
        };
        for [option, value] in pairs {
            match integer(value)? {
                time if is(option, "at") => options.at = event_time(time, now)?,
                length @ 1..=MAX_SECONDS if is(option, "last") => options.seconds = length,
                _ if is(option, "last") => {
                    return Err("ERR LAST takes 1 to 316224000 seconds (ten years)".into());
                }
                _ => return Err(ErrorReply::MISUSE),
            }
        }
        Ok(options)
    }

    /// The length of the window, in milliseconds.
    const fn length(&self) -> u64 {
        1000 * self.seconds.unsigned_abs()
    }

    /// The length of a bucket, in milliseconds.
    const fn width(&self) -> u64 {
        self.length().div_ceil(BUCKETS)
    }

    /// The time for which a bucket is kept after it begins, in milliseconds.
    const fn lifetime(&self) -> u64 {
        self.length() + self.width()
    }
}

/// Validates the argument of `AT`, and returns it clamped to `now`. Fails if it is not in milliseconds, or too far
/// in the future.
fn event_time(time: i64, now: u64) -> Result<u64> {
    let plausible = u64::try_from(time)
        .ok()
        .filter(|time| PLAUSIBLE_MILLIS.contains(time));
    let time = plausible.ok_or(
        "ERR AT takes milliseconds since 1970, such as 1700000000000, not seconds or microseconds",
    )?;
    if time > now + MAX_CLIENT_SKEW {
        return Err("ERR AT is more than ten minutes ahead of the server's clock".into());
    }
    Ok(time.min(now))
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
    let options = WindowOptions::parse(&args[2..], now, &window)?;
    let since = now.saturating_sub(options.length());
    let sum = window.sum(since);

    // An event that comes too late belongs to no window.
    if options.at + options.length() <= now {
        return reply(out, sum);
    }

    let begin = options.at - options.at % options.width();
    let is_new = window.buckets.iter().all(|(known, _)| *known != begin);
    let new_sum = sum.checked_add(by).ok_or(ErrorReply::OVERFLOW)?;

    store.open_for_write(key);
    increment_field(store, key, begin.to_string().as_bytes(), Number::from(by));
    // Another site may have removed the length field meanwhile, so each new bucket writes it again.
    if options.seconds != window.seconds || is_new && options.seconds != DEFAULT_SECONDS {
        store.write_field(key, LENGTH_FIELD, options.seconds.to_string().as_bytes());
    }
    if is_new {
        remove_old_buckets(store, key, &window, &options);
    }
    if is_new || options.seconds != window.seconds {
        // The bucket of a late event is not the newest one.
        let begins = window.buckets.iter().map(|(known, _)| *known);
        let newest = begins.fold(begin, u64::max).min(now);
        extend_ttl(store, key, newest + options.lifetime());
    }
    store.raise(HASH, "hincrby", key);

    // Like `COUNT`, leave out a bucket that began before the window.
    reply(out, if begin > since { new_sum } else { sum })
}

/// Removes the buckets that have left the window.
fn remove_old_buckets(store: &mut Store, key: &[u8], window: &TimeWindow, options: &WindowOptions) {
    let now = store.now();
    for (begin, _) in window
        .buckets
        .iter()
        .filter(|(begin, _)| begin + options.lifetime() <= now)
    {
        store.clear_field(key, begin.to_string().as_bytes());
    }
}

/// Sets the key's expiry to `until`, unless it has a later one.
fn extend_ttl(store: &mut Store, key: &[u8], until: u64) {
    let expiry = store.get(key).map_or(NEVER, Content::expiry);
    if expiry == NEVER || expiry < until {
        store.set_expiry(key, until);
    }
}

/// `QUIPU.WINDOW COUNT key [LAST seconds]`: the sum of the buckets that began within this time.
fn count(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let window = TimeWindow::read(store, args[0])?;
    let now = store.now();
    let options = WindowOptions::parse(&args[1..], now, &window)?;
    reply(out, window.sum(now.saturating_sub(options.length())))
}

/// The content of a window.
struct TimeWindow {
    /// The start time in milliseconds and the count of each bucket.
    buckets: Vec<(u64, i64)>,
    /// The length of the window.
    seconds: i64,
}

impl TimeWindow {
    /// Reads the window under a key. A missing key is an empty window. Fails with `WRONGTYPE` if the hash has any
    /// other field, so that an ordinary hash is never changed like a window.
    fn read(store: &Store, key: &[u8]) -> Result<Self> {
        // No bucket is older than twice the longest window.
        let earliest = store
            .now()
            .saturating_sub(2000 * MAX_SECONDS.unsigned_abs());
        let mut window = Self {
            buckets: Vec::new(),
            seconds: DEFAULT_SECONDS,
        };
        for (name, value) in pairs(store, key)? {
            let begin = parse_integer(name).and_then(|begin| u64::try_from(begin).ok());
            match (begin, parse_integer(&value)) {
                (Some(begin), Some(count)) if begin >= earliest => {
                    window.buckets.push((begin, count));
                }
                (None, Some(seconds @ 1..=MAX_SECONDS)) if name == LENGTH_FIELD => {
                    window.seconds = seconds;
                }
                _ => return Err(ErrorReply::WRONG_TYPE),
            }
        }
        Ok(window)
    }

    /// Returns the sum of the buckets that began after a time.
    fn sum(&self, since: u64) -> i64 {
        let counts = self
            .buckets
            .iter()
            .filter(|(begin, _)| *begin > since)
            .map(|(_, count)| count);
        counts.fold(0, |sum, count| sum.saturating_add(*count))
    }
}
