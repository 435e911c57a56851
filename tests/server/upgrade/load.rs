//! The clients of an upgrade, and the counts that all sites must have.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use quipu_testkit::{Client, Site, wait_for};

use crate::run_then_stop;

/// The units that each site adds to the stock.
const UNITS: u64 = 1_000_000;

/// The commands for one kind of count.
struct Counter {
    increment: &'static str,
    read: &'static str,
    /// Commands that remove the count. The last reply begins with it.
    take: &'static [&'static str],
}

const COUNTERS: [Counter; 4] = [
    Counter {
        increment: "INCR n",
        read: "GET n",
        take: &[],
    },
    Counter {
        increment: "INCR usage:calls",
        read: "GET usage:calls",
        take: &["GETDEL usage:calls"],
    },
    Counter {
        increment: "HINCRBY usage:cart tea 1",
        read: "HGET usage:cart tea",
        take: &[
            "MULTI",
            "HGET usage:cart tea",
            "HDEL usage:cart tea",
            "EXEC",
        ],
    },
    Counter {
        increment: "ZINCRBY usage:board 1 ann",
        read: "ZSCORE usage:board ann",
        take: &[
            "MULTI",
            "ZSCORE usage:board ann",
            "ZREM usage:board ann",
            "EXEC",
        ],
    },
];

/// The acknowledged commands of all clients.
#[derive(Default)]
pub(super) struct Load {
    /// The number of increments of each counter.
    rounds: AtomicU64,
    taken: [AtomicU64; COUNTERS.len()],
    /// The unsold units of the stock.
    units: AtomicU64,
}

impl Load {
    /// Prepares a cluster for a load with all counters and a stock.
    pub(super) fn prepare(sites: &[Site]) -> Self {
        // A decision would have an unknown outcome while its home restarts.
        sites[0]
            .client()
            .expect(&[("QUIPU.CONSISTENCY usage:* local", "+OK")]);
        let mut units = 0;
        for site in sites {
            let mut client = site.client();
            client.until("QUIPU.CONSISTENCY", |modes| modes.contains("usage:"));
            number(&client.call(&format!("QUIPU.STOCK ADD tickets {UNITS}")));
            units += UNITS;
            check_stock(sites, units);
        }
        Self {
            units: units.into(),
            ..Self::default()
        }
    }

    /// Runs `change` while clients write at these sites. Only the first one takes counts, so none is taken twice.
    pub(super) fn run_during(&self, sites: &[Site], change: impl FnOnce()) {
        let is_over = &AtomicBool::new(false);
        std::thread::scope(|scope| {
            for (index, site) in sites.iter().enumerate() {
                let mut client = site.client();
                scope.spawn(move || {
                    while !is_over.load(Relaxed) {
                        if index == 0 {
                            self.take(&mut client);
                        }
                        (0..3).for_each(|_| self.add_round(&mut client));
                        std::thread::park_timeout(Duration::from_millis(5));
                    }
                });
            }
            run_then_stop(is_over, change);
        });
    }

    /// Waits until the running clients have made some progress.
    pub(super) fn until_progress(&self) {
        // Each round has its own timeout, so only a stall fails, and not a busy machine.
        let first = self.rounds.load(Relaxed);
        for goal in first..=first + 20 {
            wait_for("more writes", || {
                (self.rounds.load(Relaxed) >= goal).then_some(())
            });
        }
    }

    /// Waits until each site has exactly the increments that were not taken, and the units that were not sold.
    pub(super) fn check(&self, sites: &[Site]) {
        for (counter, taken) in COUNTERS.iter().zip(&self.taken) {
            for site in sites {
                site.client().until(counter.read, |reply| {
                    !reply.starts_with("-LOADING")
                        && number(reply) + taken.load(Relaxed) == self.rounds.load(Relaxed)
                });
            }
        }
        check_stock(sites, self.units.load(Relaxed));
    }

    fn add_round(&self, client: &mut Client) {
        for counter in &COUNTERS {
            number(&client.call(counter.increment));
        }
        self.rounds.fetch_add(1, Relaxed);

        let reply = client.call("QUIPU.STOCK TAKE tickets 1");
        if reply.starts_with(':') {
            self.units.fetch_sub(1, Relaxed);
        } else {
            assert!(
                reply.ends_with("-1") || reply.starts_with("-UNREACHABLE"),
                "{reply}"
            );
        }
    }

    fn take(&self, client: &mut Client) {
        for (counter, taken) in COUNTERS.iter().zip(&self.taken) {
            let replies: Vec<_> = counter.take.iter().map(|line| client.call(line)).collect();
            taken.fetch_add(replies.last().map_or(0, |reply| number(reply)), Relaxed);
        }
    }
}

fn check_stock(sites: &[Site], units: u64) {
    let left = format!("\"left\" :{units} ");
    for site in sites {
        site.client().until("QUIPU.STOCK SHOW tickets", |reply| {
            reply.contains(&left) && reply.contains("\"lost\" :0")
        });
    }
}

/// Returns the first number of a reply, or 0 for null. Panics at an error.
fn number(reply: &str) -> u64 {
    let first = reply.split(' ').next().unwrap_or_default();
    match first.trim_matches(['*', '[', ':', '"']) {
        "$-1" => 0,
        digits => digits.parse().expect(reply),
    }
}
