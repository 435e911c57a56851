//! The scenario with a wrong clock. One machine at a time has a clock that is far off, while sites are cut off,
//! killed and stopped.
//!
//! No site may act on that clock: nothing expires early, no TTL is wrong afterwards, and the site does not become the
//! home.

use quipu_store::Reply;

use crate::cluster::Cluster;

/// Largest error of a correct clock, in milliseconds.
const MAX_SKEW: i64 = 500;

/// The largest allowed difference between the time that a site uses and the true time, in milliseconds.
const MAX_ERROR: u64 = 3000;

/// The time between two *rounds*, in each of which the clocks of all sites are checked.
const ROUND: u64 = 250;

/// Errors of a wrong clock, in milliseconds.
const CLOCK_ERRORS: [i64; 4] = [20_000, 50_000, 3_600_000, 86_400_000];

/// A key, and the true time at which it expires.
type ExpiringKey = (String, u64);

impl Cluster {
    /// A scenario: takes random steps, and checks the TTLs of all keys at its end.
    pub(crate) fn play_clocks(&mut self) -> Result<(), String> {
        let mut written = Vec::new();
        let mut wrong = 0;
        self.converge_clocks(&mut written)?;

        for _ in 0..self.rng.usize(10..30) {
            let at = self.rng.usize(..self.profile.roles.len());
            match self.rng.u8(..8) {
                0..3 => {
                    self.set_clock(wrong, false);
                    if at != wrong {
                        self.converge_clocks(&mut written)?;
                    }
                    wrong = at;
                    self.set_clock(wrong, true);
                }
                3 => self.set_clock(wrong, false),
                4 => self.disconnect(&[at]),
                5 => self.restart_with_clock(at, wrong, &mut written)?,
                _ => {}
            }
            (0..self.rng.u8(1..6)).try_for_each(|_| self.use_clocks(&mut written))?;
        }
        self.set_clock(wrong, false);
        self.converge_clocks(&mut written)?;
        self.converge()?;

        for at in 0..self.profile.roles.len() {
            if let Some(error) = self.site(at).clock().error {
                return Err(format!("s{at} still ignores a right clock, by {error} ms"));
            }
            written.iter().try_for_each(|key| self.check_ttl(at, key))?;
        }
        Ok(())
    }

    /// Gives a machine a random clock offset: one of [`CLOCK_ERRORS`] if `is_wrong`, and otherwise a small skew.
    fn set_clock(&mut self, at: usize, is_wrong: bool) {
        let error = if is_wrong {
            CLOCK_ERRORS[self.rng.usize(..CLOCK_ERRORS.len())]
        } else {
            self.rng.i64(0..MAX_SKEW)
        };
        let clock_offset = if self.rng.bool() { error } else { -error };
        self.machines[at].clock_offset = clock_offset;
        self.trace(|| format!("the clock of s{at} is ahead by {clock_offset}"));
    }

    /// Restarts a site, with or without a hand-over. `wrong` is the site whose clock may be wrong; if it restarts, it
    /// gets a new wrong clock. The network is healed first, because a site without a link cannot verify its clock.
    fn restart_with_clock(
        &mut self,
        at: usize,
        wrong: usize,
        written: &mut Vec<ExpiringKey>,
    ) -> Result<(), String> {
        self.converge_clocks(written)?;
        if self.rng.bool() {
            let now = self.clocks(at);
            let is_wrong = self.machines[wrong].clock_offset.abs() > MAX_SKEW;
            let successor = self.site(at).hand_over(now);
            if is_wrong && successor == Some(self.machines[wrong].name) {
                return Err(format!("s{wrong} becomes the home with a wrong clock"));
            }
        }

        self.sync(at);
        self.crash(at, false, None);
        if at == wrong {
            self.set_clock(at, true);
        }
        self.start(at);
        self.trace(|| format!("s{at} has restarted"));
        self.converge_clocks(written)
    }

    /// Heals the network, and runs enough rounds for the sites to compare their clocks.
    fn converge_clocks(&mut self, written: &mut Vec<ExpiringKey>) -> Result<(), String> {
        self.heal();
        (0..8).try_for_each(|_| self.use_clocks(written))
    }

    /// Checks the time that each site uses, sometimes writes a key with a TTL there, and lets one round pass.
    fn use_clocks(&mut self, written: &mut Vec<ExpiringKey>) -> Result<(), String> {
        for at in 0..self.profile.roles.len() {
            self.set_time(at);
            if !self.is_serving(at) {
                continue;
            }

            let time = self.site(at).now();
            if time.abs_diff(self.true_time()) > MAX_ERROR {
                return Err(format!(
                    "s{at} uses the time {time} at {}",
                    self.true_time()
                ));
            }

            if self.rng.u8(..8) == 0 {
                let key = format!("xc{}", written.len());
                let ttl = [5_000, 15_000, 600_000][self.rng.usize(..3)];
                self.call(at, &format!("SET {key} v PX {ttl}"));
                self.sync(at);
                written.push((key, self.true_time() + ttl));
            }
        }

        self.run(ROUND)
    }

    /// Checks that a key expires at the right time.
    fn check_ttl(&mut self, at: usize, (key, expiry): &ExpiringKey) -> Result<(), String> {
        self.set_time(at);
        match self.call(at, &format!("PEXPIRETIME {key}")) {
            Reply::Integer(-2) if *expiry <= self.true_time() + 2 * MAX_ERROR => Ok(()),
            Reply::Integer(time) if time.unsigned_abs().abs_diff(*expiry) <= MAX_ERROR => Ok(()),
            reply => Err(format!(
                "{key} expires at {expiry}, but s{at} replies {reply:?} at {}",
                self.true_time()
            )),
        }
    }
}
