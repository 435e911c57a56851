//! Counts the keys that are evicted during a migration, at this site or another one.
//!
//! Another site's eviction arrives as a deletion. So deletions count, unless all other sites say that they do not evict.

use std::thread::park_timeout;
use std::time::Duration;

use quipu_store::Reply;

use super::import::{Import, ImportError};

/// Time for which the end of a migration waits until the linked sites have its data, in milliseconds.
const WAIT_TIMEOUT: &[u8] = b"10000";

/// Time without a removed key after which other sites have made room, and the maximum number of such waits.
const QUIET: Duration = Duration::from_millis(500);
const MAX_WAITS: usize = 10;

const HERE: &str = "the server has evicted keys, because its memory is full";
const ELSEWHERE: &str = "another site has evicted or deleted keys";
const UNKNOWN: &str = "sites that do not have all data yet, and may evict keys";

/// Numbers of keys since the server's start.
#[derive(Clone, Copy, Default)]
pub(crate) struct Evicted {
    here: u64,
    elsewhere: u64,
}

/// Returns a number in the text of `INFO`, or 0 if the server's release lacks it.
fn field(info: &str, name: &str) -> u64 {
    info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')?.parse().ok()).unwrap_or(0)
}

impl Import {
    pub(crate) fn evictions(&mut self) -> Result<Evicted, ImportError> {
        let here = field(&self.text(&[b"INFO", b"stats"])?, "evicted_keys");
        let elsewhere = field(&self.text(&[b"INFO", b"replication"])?, "evicting_peers_removed_keys");
        Ok(Evicted { here, elsewhere })
    }

    /// Counts the keys that were evicted since the last call.
    pub(crate) fn count_evicted(&mut self) -> Result<(), ImportError> {
        let now = self.evictions()?;
        let before = std::mem::replace(&mut self.evicted, now);
        self.count(HERE, now.here.saturating_sub(before.here));
        self.count(ELSEWHERE, now.elsewhere.saturating_sub(before.elsewhere));
        Ok(())
    }

    /// Does the same after the last write. If a linked site can evict, it first gets the data and the time to make room.
    pub(crate) fn count_last_evicted(&mut self) -> Result<(), ImportError> {
        let info = self.text(&[b"INFO", b"replication"])?;
        if field(&info, "evicting_peers") == 0 {
            return self.count_evicted();
        }
        let is_linked = |line: &&str| line.starts_with("peer") && line.contains(",link=up,");
        let linked = info.lines().filter(is_linked).count() as u64;
        let reached = match self.ask(&[b"WAIT", linked.to_string().as_bytes(), WAIT_TIMEOUT])? {
            Reply::Integer(sites) => sites.unsigned_abs(),
            _ => 0,
        };
        self.count(UNKNOWN, linked.saturating_sub(reached));
        for _ in 0..MAX_WAITS {
            let before = self.evicted.elsewhere;
            park_timeout(QUIET);
            self.count_evicted()?;
            if self.evicted.elsewhere == before {
                break;
            }
        }
        Ok(())
    }

    fn count(&mut self, reason: &str, count: u64) {
        if count > 0 {
            self.summary.leave_out(reason, b"", count);
        }
    }
}
