//! The server's clocks, and what the operator learns if one is wrong.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::OnceLock;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use quipu_crdt::NodeName;
use quipu_site::Now;

use crate::client::commands::Known;
use crate::logging::Level;
use crate::server::Server;
use crate::status::prometheus::{escaped, head};

/// The host's wall clock, in milliseconds since 1970. It can be wrong: the site's time is that of its store.
#[expect(clippy::disallowed_methods, reason = "the server is the store's clock")]
pub(crate) fn wall() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// Returns both clocks for the site's machine.
pub(crate) fn now() -> Now {
    Now { wall: wall(), steady: steady() }
}

/// A clock that measures how long something takes.
#[expect(clippy::disallowed_methods, reason = "disks and commands run in real time")]
pub(crate) fn instant() -> Instant {
    Instant::now()
}

/// Milliseconds since the first call. Unlike [`wall`], this clock never jumps. It goes on while the machine is suspended, because
/// the wall clock would otherwise seem to have jumped.
#[cfg(target_os = "linux")]
pub(crate) fn steady() -> u64 {
    use rustix::time::{ClockId, clock_gettime};
    static BEGIN: OnceLock<i64> = OnceLock::new();
    let time = clock_gettime(ClockId::Boottime);
    let millis = time.tv_sec * 1000 + time.tv_nsec / 1_000_000;
    // 0 stands for a time before everything.
    (millis - BEGIN.get_or_init(|| millis)).max(0).unsigned_abs() + 1
}

/// Milliseconds since the first call. Unlike [`wall`], this clock never jumps.
#[cfg(not(target_os = "linux"))]
pub(crate) fn steady() -> u64 {
    static BEGIN: OnceLock<Instant> = OnceLock::new();
    // 0 stands for a time before everything.
    u64::try_from(BEGIN.get_or_init(instant).elapsed().as_millis()).unwrap_or(u64::MAX).saturating_add(1)
}

impl Server {
    /// Returns true if a command waits until the site has compared its clock with another one.
    pub(crate) fn awaits_clock(&self, command: Known) -> bool {
        let uses_time = || match command.name() {
            "ping" | "echo" => false,
            "exec" | "time" => true,
            _ => command.of_store().is_some() || command.spec().writes,
        };
        self.site.is_clock_unverified() && !self.site.is_loading() && uses_time()
    }

    /// Tells the operator when the site begins or ceases to ignore its host's clock.
    pub(crate) fn report_clock(&mut self) {
        for state in self.site.take_clock_events() {
            let Some(error) = state.error else {
                self.logger.log(Level::Notice, "the clock of this host is used again");
                continue;
            };
            let (seconds, side) =
                (error.unsigned_abs().div_ceil(1000), if error > 0 { "ahead" } else { "behind" });
            let text = format!(
                "the clock of this host is wrong ({seconds} s {side}): until it is corrected, the site keeps the time of its \
                 cluster and does not become the home"
            );
            self.logger.log(Level::Warning, text);
        }
    }

    /// Writes the lines of `INFO` about clocks.
    pub(crate) fn write_clock_info(&self, text: &mut String) -> std::fmt::Result {
        let status = match self.clock_error() {
            Some(_) => "wrong",
            None if self.shards().any(|shard| shard.site.is_clock_unverified()) => "unverified",
            None => "ok",
        };
        let wrong = self.peer_clocks().into_iter().filter(|(_, is_wrong)| *is_wrong);
        let wrong: Vec<String> = wrong.map(|(name, _)| name.to_string()).collect();
        write!(
            text,
            "clock_status:{status}\r\nclock_skew_ms:{}\r\nclock_faults:{}\r\nclock_wrong_at:{}\r\n",
            self.clock_error().unwrap_or(0),
            self.sum(|shard| shard.site.clock().faults),
            wrong.join(","),
        )
    }

    /// Writes the metrics about clocks.
    pub(crate) fn write_clock_metrics(&self, text: &mut String) {
        let (error, faults) = (self.clock_error(), self.sum(|shard| shard.site.clock().faults));
        let seconds = error.unwrap_or(0) as f64 / 1000.0;
        for (name, kind, help, value) in [
            (
                "quipu_clock_ok",
                "gauge",
                "0 while the site ignores its host's clock",
                f64::from(error.is_none()),
            ),
            ("quipu_clock_skew_seconds", "gauge", "Time by which the ignored clock is ahead", seconds),
            (
                "quipu_clock_faults_total",
                "counter",
                "Times that the host's clock was found wrong",
                faults as f64,
            ),
        ] {
            head(text, name, kind, help);
            // Writing to a string does not fail.
            let _ = writeln!(text, "{name} {value}");
        }
        head(text, "quipu_peer_clock_ok", "gauge", "0 if the clock of a linked site is wrong");
        for (name, is_wrong) in self.peer_clocks() {
            let _ = writeln!(
                text,
                "quipu_peer_clock_ok{{site=\"{}\"}} {}",
                escaped(name.as_str()),
                u8::from(!is_wrong)
            );
        }
    }

    /// Returns the time by which the host's clock is ahead, in milliseconds, if some shard ignores it.
    fn clock_error(&self) -> Option<i64> {
        self.shards().find_map(|shard| shard.site.clock().error)
    }

    /// Returns the linked sites, each with true if its clock is wrong.
    fn peer_clocks(&self) -> BTreeMap<NodeName, bool> {
        let mut all = BTreeMap::new();
        for site in self.shards().map(|shard| &shard.site) {
            for (name, _) in site.peers().filter(|(_, peer)| peer.is_linked()) {
                *all.entry(name).or_default() |= site.has_wrong_clock(name);
            }
        }
        all
    }
}
