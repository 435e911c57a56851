//! The slow log: the latest commands that took long.

use std::collections::VecDeque;
use std::time::Duration;

use quipu_store::Output;

/// The maximum number of arguments that are kept of a slow command, as in Redis.
const MAX_ARGS: usize = 32;

/// The maximum number of bytes that are kept of each argument, as in Redis.
const MAX_ARG_BYTES: usize = 128;

/// Constant-time commands are measured only if the limit for slow commands is below this, in microseconds.
const QUICK_THRESHOLD: i64 = 1000;

/// The latest slow commands.
#[derive(Default)]
pub(crate) struct SlowLog {
    pub(crate) settings: SlowLogSettings,
    next: i64,
    entries: VecDeque<SlowEntry>,
}

/// The settings `slowlog-log-slower-than` and `slowlog-max-len`.
pub(crate) struct SlowLogSettings {
    /// The threshold in microseconds. If it is negative, nothing is measured.
    pub(crate) slower_than: i64,
    pub(crate) max_len: usize,
}

struct SlowEntry {
    id: i64,
    seconds: u64,
    micros: u128,
    args: Vec<Vec<u8>>,
    address: String,
    client: Vec<u8>,
}

impl Default for SlowLogSettings {
    fn default() -> Self {
        Self {
            slower_than: 10_000,
            max_len: 128,
        }
    }
}

impl SlowLog {
    /// Returns true if a command must be timed for the slow log. `is_quick` is true for a constant-time command.
    #[inline]
    pub(crate) const fn measures(&self, is_quick: bool) -> bool {
        self.settings.slower_than >= 0 && (!is_quick || self.settings.slower_than < QUICK_THRESHOLD)
    }

    /// Records a command if it was slow. `address` and `name` are those of its client. `is_secret` selects the
    /// positions to redact. `now` is the wall clock in milliseconds.
    pub(crate) fn record(
        &mut self,
        took: Duration,
        now: u64,
        address: &str,
        name: &[u8],
        args: &[&[u8]],
        is_secret: impl Fn(usize) -> bool,
    ) {
        let micros = took.as_micros();
        if !u128::try_from(self.settings.slower_than).is_ok_and(|threshold| micros >= threshold) {
            return;
        }

        self.entries.push_front(SlowEntry {
            id: self.next,
            seconds: now / 1000,
            micros,
            args: shortened(args, is_secret),
            address: address.to_owned(),
            client: name.to_vec(),
        });
        self.next += 1;
        self.entries.truncate(self.settings.max_len);
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn clear(&mut self) {
        self.entries.clear();
    }

    /// Writes the newest `max` entries as the reply of `SLOWLOG GET`.
    pub(crate) fn show(&self, max: usize, out: &mut dyn Output) {
        out.array(max.min(self.entries.len()));
        for entry in self.entries.iter().take(max) {
            out.array(6);
            out.integer(entry.id);
            out.integer(i64::try_from(entry.seconds).unwrap_or(i64::MAX));
            out.integer(i64::try_from(entry.micros).unwrap_or(i64::MAX));
            out.array(entry.args.len());
            entry.args.iter().for_each(|arg| out.bulk(arg));
            out.bulk(entry.address.as_bytes());
            out.bulk(&entry.client);
        }
    }
}

/// Returns the arguments as they are kept: limited in number and length, and without secrets.
fn shortened(args: &[&[u8]], is_secret: impl Fn(usize) -> bool) -> Vec<Vec<u8>> {
    let shown = if args.len() > MAX_ARGS {
        MAX_ARGS - 1
    } else {
        args.len()
    };
    let short = |arg: &&[u8]| match arg.split_at_checked(MAX_ARG_BYTES) {
        Some((begin, rest)) if !rest.is_empty() => {
            [begin, format!("... ({} more bytes)", rest.len()).as_bytes()].concat()
        }
        _ => arg.to_vec(),
    };

    let shown_arg = |(at, arg)| {
        if is_secret(at) {
            b"(redacted)".to_vec()
        } else {
            short(arg)
        }
    };
    let mut short: Vec<_> = args[..shown].iter().enumerate().map(shown_arg).collect();
    if shown < args.len() {
        short.push(format!("... ({} more arguments)", args.len() - shown).into_bytes());
    }
    short
}
