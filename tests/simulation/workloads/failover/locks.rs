//! The checks of a lock and of the *lock clock*, by which it expires. All times are the simulator's, in milliseconds.
//! `since` is the time at which a command was sent, and `now` the time of its reply.

use std::collections::{BTreeMap, BTreeSet};

/// The time by which a lock can end too early in a run, because the clock of a home catches up.
const DRIFT: u64 = 15;

#[derive(Default)]
pub(crate) struct Locks {
    /// The TTL that each client asks for.
    ttls: Vec<u64>,
    /// The time until which each holder relies on the lock.
    holders: BTreeMap<usize, u64>,
    released: BTreeSet<usize>,
    /// The fencing tokens, each with the time at which its holder received it.
    tokens: Vec<(u64, i64)>,
    readings: Vec<ClockReading>,
}

/// One measurement of how far the home's lock clock lags behind the true time. The read ran at an unknown moment of its
/// request, so the lag has two bounds. `at` is the time of the reply.
struct ClockReading {
    at: u64,
    min_lag: i64,
    max_lag: i64,
}

impl Locks {
    /// Returns the number of a new client.
    pub(crate) fn add_client(&mut self, ttl: u64) -> usize {
        self.ttls.push(ttl);
        self.ttls.len() - 1
    }

    /// Returns the newest client that has held the lock and not released it, with its TTL. Its lease may be over.
    pub(crate) fn holder(&self) -> Option<(usize, u64)> {
        self.holders
            .keys()
            .next_back()
            .map(|client| (*client, self.ttls[*client]))
    }

    /// Records that a client no longer relies on the lock.
    pub(crate) fn release(&mut self, client: usize) {
        self.holders.remove(&client);
        self.released.insert(client);
    }

    /// Records that a client has acquired or extended the lock, with a command sent at `since`. Fails if another client
    /// still relies on the lock. Does nothing if the client's lease is already over, or if it has released the lock.
    pub(crate) fn hold(&mut self, client: usize, since: u64, now: u64) -> Result<(), String> {
        let until = (since + self.ttls[client]).saturating_sub(DRIFT);
        if until <= now || self.released.contains(&client) {
            return Ok(());
        }

        self.holders.retain(|_, until| *until > now);
        if let Some((other, until)) = self.holders.iter().find(|(other, _)| **other != client) {
            return Err(format!(
                "the lock has two holders: {client}, and {other} until {until}"
            ));
        }

        let latest = self.holders.entry(client).or_default();
        *latest = until.max(*latest);
        Ok(())
    }

    /// Checks that a holder's token is new, and higher than all that were received before it asked.
    pub(crate) fn check_token(&mut self, token: i64, since: u64, now: u64) -> Result<(), String> {
        if let Some((_, earlier)) = self
            .tokens
            .iter()
            .find(|(at, other)| *other == token || *at < since && *other > token)
        {
            return Err(format!("the fencing token {token} follows {earlier}"));
        }
        self.tokens.push((now, token));
        Ok(())
    }

    /// Checks that the clock by which locks expire, which has shown `time`, has gained at most `DRIFT` on the
    /// simulated time. Otherwise a lock could expire while its holder relies on it.
    pub(crate) fn check_clock(&mut self, time: i64, since: u64, now: u64) -> Result<(), String> {
        let lag_at = |moment: u64| moment.cast_signed() - time;
        let reading = ClockReading {
            at: now,
            min_lag: lag_at(since),
            max_lag: lag_at(now),
        };

        let earlier = self.readings.iter().filter(|earlier| earlier.at < since);
        let gain = earlier
            .map(|earlier| earlier.min_lag - reading.max_lag)
            .max()
            .unwrap_or(0);
        self.readings.push(reading);
        if gain > DRIFT.cast_signed() {
            Err(format!("the clock of decisions has gained {gain} ms"))
        } else {
            Ok(())
        }
    }

    /// Returns the time that the lock clock has certainly lost during the run. Locks last that much longer.
    pub(crate) fn clock_loss(&self) -> i64 {
        let smallest = self.readings.iter().map(|reading| reading.max_lag).min();
        let largest = self.readings.iter().map(|reading| reading.min_lag).max();
        largest.unwrap_or(0) - smallest.unwrap_or(0)
    }
}
