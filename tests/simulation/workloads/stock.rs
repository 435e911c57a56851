//! Clients that buy from stocks (bounded counters). No unit is sold twice or lost, and a buyer gets `SOLDOUT` only if
//! too few units were left. Restored or copied directories and forgotten sites are the exception: they can leave units
//! that nobody can sell.
//!
//! The keys begin with `x`, so that the checks in `random/` skip them.

use std::collections::BTreeMap;

use quipu_site::{Outcome, Task};
use quipu_store::{Reply, is_stranded_at_elected_home, stock_of};
use serde_bytes::ByteBuf;

use crate::cluster::Cluster;
use crate::faults::Fault;
use crate::run::ensure;
use crate::workloads::{Workload, decode_reply, text};

const KEYS: [&str; 2] = ["xs0", "xs1"];

/// A stock whose buyers retry their orders at any site.
const RETRIED: &str = "xr";

/// Everything that was added and sold.
#[derive(Default)]
pub(crate) struct Escrow {
    counts: [Counts; 2],
    /// The units of the sales whose replies are held, by site and stock.
    held: BTreeMap<(usize, usize), i64>,
    /// The buyers that wait, by site and request.
    waiting: BTreeMap<(usize, u64), Buyer>,
    /// The units that were added to [`RETRIED`], and the number of attempts to buy from it.
    retried_units: i64,
    attempts: i64,
    /// True once a directory was deleted that may own units.
    pub(crate) may_have_lost: bool,
}

/// The units of one stock.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    added: i64,
    /// The units whose sale was confirmed to a client.
    sold: i64,
    /// The units whose site was killed before the reply. They may or may not be sold.
    unknown: i64,
}

#[derive(Clone, Copy)]
struct Buyer {
    key: usize,
    count: i64,
    /// The fewest units that were left while the buyer waited, not counting `added`.
    min_left: i64,
    /// The units that were added while the buyer waited. They can come too late for it.
    added: i64,
}

impl Escrow {
    /// Returns the number of units that are certainly left.
    fn left(&self, key: usize) -> i64 {
        let Counts {
            added,
            sold,
            unknown,
        } = self.counts[key];
        let held = self.held.iter().filter(|((_, stock), _)| *stock == key);
        added - sold - unknown - held.map(|(_, count)| count).sum::<i64>()
    }
}

impl Cluster {
    /// Adds, transfers or buys units at a site, or disconnects a buyer. Then runs one command on [`RETRIED`].
    pub(crate) fn use_stock(&mut self, at: usize) {
        let key = self.rng.usize(..KEYS.len());
        let count = self.rng.i64(1..6);
        match self.rng.u8(..16) {
            0 | 1 => {
                let reply = self.call(at, &format!("QUIPU.STOCK ADD {} {}", KEYS[key], 3 * count));
                self.trace(|| format!("s{at}: adds {} to {} -> {reply:?}", 3 * count, KEYS[key]));
                self.sync(at);
                self.escrow.counts[key].added += 3 * count;
                let buyers = self
                    .escrow
                    .waiting
                    .values_mut()
                    .filter(|buyer| buyer.key == key);
                for buyer in buyers {
                    buyer.added += 3 * count;
                }
            }
            2 => {
                let to = self.rng.usize(..self.machines.len());
                let reply = self.call(at, &format!("QUIPU.STOCK GIVE {} {count} s{to}", KEYS[key]));
                self.trace(|| {
                    format!(
                        "s{at}: gives {count} of {} to s{to} -> {reply:?}",
                        KEYS[key]
                    )
                });
            }
            3 if self.sells_at_home() => self.change_stock_mode(at),
            3 => self.disconnect_buyer(at),
            _ => self.buy(at, key, count),
        }
        self.retry_order(at);
        self.finish_write(at);
    }

    fn sells_at_home(&self) -> bool {
        self.profile.workload == Workload::StrongStocks
    }

    /// Chooses a mode for the first stock.
    fn change_stock_mode(&mut self, at: usize) {
        let mode = ["STRONG", "DECISIONS"][self.rng.usize(..2)];
        self.call(at, &format!("QUIPU.CONSISTENCY {} {mode}", KEYS[0]));
        self.trace(|| format!("s{at}: {} becomes {mode}", KEYS[0]));
    }

    /// Runs one command on [`RETRIED`]: adds units, transfers them, or tries the current order. Each order is tried
    /// up to four times with the same idempotency id, at any site.
    fn retry_order(&mut self, at: usize) {
        let action = match self.rng.u8(..8) {
            0 | 1 => {
                self.escrow.retried_units += 6;
                format!("ADD {RETRIED} 6")
            }
            2 | 3 => format!(
                "GIVE {RETRIED} 2 s{}",
                self.rng.usize(..self.machines.len())
            ),
            _ => {
                self.escrow.attempts += 1;
                let order = self.escrow.attempts / 4;
                format!("TAKE {RETRIED} {} ID {order}", 1 + order % 3)
            }
        };

        let reply = self.call(at, &format!("QUIPU.STOCK {action}"));
        self.trace(|| format!("s{at}: {action} -> {reply:?}"));
        if action.starts_with("ADD") {
            self.sync(at);
        }
    }

    /// Checks that the sold, left and lost units of [`RETRIED`] add up at every site. *Lost* units are those that no
    /// site can sell, such as the shares of copied directories and forgotten sites.
    fn check_retried(&mut self) -> Result<(), String> {
        for at in self.running() {
            let sold = text(self.call(at, &format!("GET {RETRIED}:sold")));
            let sold: i64 = sold.map_or(0, |sold| sold.parse().expect("the key is a counter"));
            let rest = stock_of(self.site(at).inspect(), RETRIED.as_bytes());

            // A restored directory can lack additions.
            let total = sold + rest.left() + rest.lost;
            let added = self.escrow.retried_units;
            if total > added || total < added && !self.profile.has_any(&[Fault::Backup]) {
                return Err(format!(
                    "of {added} units, s{at} has sold {sold}, and has {rest:?}"
                ));
            }
        }
        Ok(())
    }

    /// Lets a client take `count` units. It waits if the site must first get rights from other sites.
    fn buy(&mut self, at: usize, key: usize, count: i64) {
        let args = ["QUIPU.STOCK", "TAKE", KEYS[key], &count.to_string()]
            .map(|arg| ByteBuf::from(arg.as_bytes()));
        let task = Task {
            key: ByteBuf::from(KEYS[key]),
            commands: vec![args.into()],
            ..Task::default()
        };

        let now = self.clocks(at);
        let buyer = Buyer {
            key,
            count,
            min_left: self.escrow.left(key),
            added: 0,
        };
        let result = self.site(at).run_or_block(task, now);
        match result {
            Ok(reply) => {
                let receive = self.end_purchase(at, buyer, &reply);
                self.reply_to_write(at, receive);
            }
            Err(number) => {
                self.trace(|| format!("s{at}: {count} of {} are wanted ({number})", KEYS[key]));
                self.escrow.waiting.insert((at, number), buyer);
                self.flush_request(at, number);
            }
        }
    }

    /// Lets a waiting buyer close its connection.
    fn disconnect_buyer(&mut self, at: usize) {
        let first = self
            .escrow
            .waiting
            .range((at, 0)..=(at, u64::MAX))
            .next()
            .map(|(asked, _)| *asked);
        if let Some(asked) = first {
            self.escrow.waiting.remove(&asked);
            self.site(at).cancel_request(asked.1);
            self.trace(|| format!("s{at}: the buyer of {} leaves", asked.1));
        }
    }

    /// Passes the outcome of a request to its buyer. Returns false if the request is not a buyer's.
    pub(crate) fn serve_buyer(&mut self, at: usize, number: u64, outcome: &Outcome) -> bool {
        let Some(buyer) = self.escrow.waiting.remove(&(at, number)) else {
            return false;
        };
        match outcome {
            Outcome::Reply(reply) => {
                let receive = self.end_purchase(at, buyer, reply);
                self.reply_with_result(at, receive);
            }
            Outcome::Unknown if self.sells_at_home() => {
                self.escrow.counts[buyer.key].unknown += buyer.count;
            }
            // A snapshot from another site has replaced this site's store.
            Outcome::Refused(_) | Outcome::Unknown => {}
        }
        true
    }

    /// Checks the reply to a buyer. Returns what the buyer does once the host releases that reply.
    fn end_purchase(
        &mut self,
        at: usize,
        buyer: Buyer,
        reply: &[u8],
    ) -> impl FnOnce(&mut Self) + use<> {
        let Buyer {
            key,
            count,
            min_left,
            added,
        } = buyer;
        let reply = decode_reply(reply);
        self.trace(|| format!("s{at}: {count} of {} -> {reply:?}", KEYS[key]));

        let sold = if matches!(reply, Reply::Integer(_)) {
            count
        } else {
            0
        };
        *self.escrow.held.entry((at, key)).or_default() += sold;

        match reply {
            Reply::Integer(_) => {
                let left = self.escrow.left(key);
                let others = self
                    .escrow
                    .waiting
                    .values_mut()
                    .filter(|other| other.key == key);
                for other in others {
                    other.min_left = other.min_left.min(left - other.added);
                }
            }
            Reply::Error(error) if error.starts_with("SOLDOUT") => {
                // These additions bypass the home, so they can arrive late.
                let is_exact = !self.may_lose_units() && !self.sells_at_home();
                if is_exact && min_left.min(self.escrow.left(key) - added) >= count {
                    self.fail(format!("s{at} refuses {count} of {}: {error}", KEYS[key]));
                }
            }
            Reply::Error(error) if error.starts_with("UNREACHABLE") => {}
            other => self.fail(format!("s{at} replies to a buyer with {other:?}")),
        }

        move |cluster| {
            *cluster.escrow.held.entry((at, key)).or_default() -= sold;
            cluster.escrow.counts[key].sold += sold;
        }
    }

    /// Drops the buyers of a process that has ended. The sales whose replies it held become indeterminate.
    pub(crate) fn disconnect_buyers(&mut self, at: usize) {
        if self.sells_at_home() {
            for (_, buyer) in self.escrow.waiting.range((at, 0)..=(at, u64::MAX)) {
                self.escrow.counts[buyer.key].unknown += buyer.count;
            }
        }
        self.escrow.waiting.retain(|(one, _), _| *one != at);
        for (key, counts) in self.escrow.counts.iter_mut().enumerate() {
            counts.unknown += self.escrow.held.remove(&(at, key)).unwrap_or(0);
        }
    }

    /// Returns true if some units may belong to a copied or deleted directory, or to a forgotten site.
    fn may_lose_units(&self) -> bool {
        self.escrow.may_have_lost
            || self
                .profile
                .has_any(&[Fault::Backup, Fault::Twin, Fault::Absence])
    }

    /// Waits until every buyer has a reply.
    fn await_buyers(&mut self) -> Result<(), String> {
        self.run_until_goal(|cluster| {
            let waiting = &cluster.escrow.waiting;
            ensure(waiting.is_empty(), || {
                format!("nobody serves {:?}", waiting.keys())
            })
        })?;
        self.converge()
    }

    /// Sells everything that is left, and checks the sums.
    pub(crate) fn check_stocks(&mut self) -> Result<(), String> {
        self.await_buyers()?;
        if self.sells_at_home() {
            self.run_until_goal(|cluster| {
                let store = cluster.site(0).inspect();
                let name = KEYS[0].as_bytes();
                let is_stranded = is_stranded_at_elected_home(store, name, &stock_of(store, name));
                ensure(!is_stranded, || {
                    "the elected home keeps its units".to_owned()
                })
            })?;
            self.converge()?;
        }
        self.check_retried()?;
        for (key, name) in KEYS.iter().enumerate() {
            let at = self.rng.usize(..self.machines.len());
            // A buyer gets no answer if its site installs a snapshot meanwhile, and tries again.
            for _ in 0..3 {
                let left = stock_of(self.site(at).inspect(), name.as_bytes()).left();
                if left > 0 {
                    self.await_links()?;
                    self.buy(at, key, left);
                    self.await_buyers()?;
                }
            }

            let counts = self.escrow.counts[key];
            let Counts {
                added,
                sold,
                unknown,
            } = counts;
            let rest = stock_of(self.site(at).inspect(), name.as_bytes());
            if rest.left() > 0 || rest.lost > 0 && !self.may_lose_units() {
                return Err(format!("{rest:?} of {name} cannot be sold at s{at}"));
            }
            // Copied directories and forgotten sites leave parts that nobody can sell.
            let is_lost =
                sold + unknown + rest.lost < added && !self.profile.has_any(&[Fault::Backup]);
            if sold > added || is_lost {
                return Err(format!(
                    "{counts:?} do not fit for {name}, of which {} are lost",
                    rest.lost
                ));
            }
        }
        Ok(())
    }
}
