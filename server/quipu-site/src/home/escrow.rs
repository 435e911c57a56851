//! The escrow protocol of bounded counters (*stocks*): units are transferred to the site whose clients need them.
//!
//! A *buyer* is a client that waits to take units, and a *sale* is such a decrement.
//!
//! - **A site that has too few units asks all linked sites at once.** Each transfers what it can, and answers with
//!   its version. Once the asking site has that version, it knows exactly how many units the other site has kept.
//! - **A buyer is refused only after a round of requests that began after its arrival.** The units are then sold out,
//!   or unreachable. If there is no site to ask, the buyer is refused at once.
//! - **If several sites have buyers, the first by name gets the units.** Otherwise they could starve each other.
//! - **The elected home asks nobody.** The sites give it all units of its strong stocks, in `maintenance/lost_stock.rs`.
//! - **A sale or transfer must be on disk before anybody learns of it.** `replica/holdback.rs` ensures it.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use quipu_store::{Mode, SaleError, Stock, Store, Version, give_stock, stock_of};
use serde_bytes::Bytes;

use crate::protocol::{Message, MonotonicTime, Task};
use crate::replica::Cx;
use crate::replication::{MAX_SILENCE, Peers};

/// A stock is *busy* if a round follows the previous one within this time, in milliseconds. Its site then requests more
/// units than its buyers need.
const BUSY_WINDOW: u64 = 10_000;

/// The stocks for which this site has buyers.
#[derive(Default)]
pub(crate) struct Escrow {
    /// The latest round for each stock, by stored name.
    rounds: BTreeMap<Vec<u8>, Round>,
    last_round: u64,
}

/// The units that a site requests in one round.
#[derive(Clone, Copy, Default)]
pub(crate) struct Demand {
    /// The number of the round.
    pub(crate) number: u64,
    /// The units that the buyers lack.
    pub(crate) needed: i64,
    /// Extra units to prefetch, for a site with a high rate of sales.
    pub(crate) more: i64,
}

/// The clients that wait here for a stock.
pub(crate) struct Buyers {
    /// The [ticket](super::blocked::Blocked) of each buyer, which is its position in the order of arrival, and the
    /// units that it wants, by ascending ticket.
    pub(super) all: Vec<(u64, i64)>,
    /// The latest ticket of any blocked client.
    pub(super) newest: u64,
}

/// A request to all linked sites.
#[derive(Default)]
struct Round {
    demand: Demand,
    /// The time of the request.
    since: MonotonicTime,
    /// The latest ticket of any blocked client at that time.
    newest: u64,
    asked: BTreeMap<NodeName, Grant>,
}

/// The state of the request to one site.
enum Grant {
    Unsent,
    Awaited,
    /// The site has transferred what it could. This version includes its transfers.
    Given(Version),
}

/// The result of a round.
#[derive(Default)]
pub(super) struct Verdict {
    /// The tickets of the buyers for whom there are too few units, each with its error.
    pub(super) refused: Vec<(u64, String)>,
    /// True if this site has enough units for some buyer. A new stock's units can become available without any change.
    pub(super) can_sell: bool,
}

impl Escrow {
    /// Records that a stock has a buyer, so that [`Self::advance_round`] begins rounds for it.
    pub(super) fn add_buyer(&mut self, stock: &[u8]) {
        self.rounds.entry(stock.to_vec()).or_default();
    }

    /// Drops the state of a stock that has no buyers, unless its latest round began within [`BUSY_WINDOW`].
    pub(super) fn expire(&mut self, stock: &[u8], now: MonotonicTime) {
        if self
            .rounds
            .get(stock)
            .is_some_and(|round| now.since(round.since) >= BUSY_WINDOW)
        {
            self.rounds.remove(stock);
        }
    }

    /// Ends a stock's round if it is over, and returns the buyers to refuse. Begins the next round for the remaining
    /// buyers.
    pub(super) fn advance_round(
        &mut self,
        name: &[u8],
        buyers: &Buyers,
        peers: &Peers,
        cx: &Cx<'_>,
    ) -> Verdict {
        let Some(round) = self
            .rounds
            .get_mut(name)
            .filter(|round| round.is_over(peers, cx))
        else {
            return Verdict::default();
        };

        let stock = possible_shares(cx.store, name);
        let mut verdict = Verdict::default();
        let mut wanted: i64 = 0;
        for &(ticket, units) in &buyers.all {
            // Only a round that began after the buyer's arrival can refuse it.
            let rejection = if ticket <= round.newest {
                let has_answered = |site: &str| round.has_answered(NodeName::new(site), cx.store);
                let error = stock.check_sale(units, has_answered).err();
                error.map(|error| error.to_string())
            } else {
                None
            };
            match rejection {
                Some(rejection) => verdict.refused.push((ticket, rejection)),
                None => wanted = wanted.saturating_add(units),
            }
            verdict.can_sell |= units <= stock.here;
        }

        if wanted > 0 {
            self.last_round += 1;
            let needed = (wanted - stock.here).max(0);
            let is_busy =
                round.demand.number > 0 && cx.now.monotonic.since(round.since) < BUSY_WINDOW;
            let more = if is_busy {
                round.demand.more.saturating_mul(2).max(needed)
            } else {
                0
            };
            let asked = peers
                .linked_names()
                .map(|site| (site, Grant::Unsent))
                .collect();
            let demand = Demand {
                number: self.last_round,
                needed,
                more,
            };
            *round = Round {
                demand,
                since: cx.now.monotonic,
                newest: buyers.newest,
                asked,
            };
        }
        verdict
    }

    /// Sends a site the requests of all rounds that it has not been sent yet.
    pub(crate) fn send(&mut self, site: NodeName, cx: &mut Cx<'_>) {
        for (name, round) in &mut self.rounds {
            let Some(grant @ Grant::Unsent) = round.asked.get_mut(&site) else {
                continue;
            };
            *grant = Grant::Awaited;
            let Demand {
                number,
                needed,
                more,
            } = round.demand;
            cx.send(
                site,
                &Message::EscrowRequest {
                    stock: Bytes::new(name),
                    number,
                    needed,
                    more,
                },
            );
        }
    }

    /// Records the answer of a site, which has transferred what it could up to this version.
    pub(crate) fn receive_grant(
        &mut self,
        site: NodeName,
        stock: &[u8],
        number: u64,
        version: Version,
    ) {
        let round = self
            .rounds
            .get_mut(stock)
            .filter(|round| round.demand.number == number);
        if let Some(grant) = round.and_then(|round| round.asked.get_mut(&site)) {
            *grant = Grant::Given(version);
        }
    }

    /// Returns true if some stock has buyers, or has recently had some.
    pub(crate) fn has_buyers(&self) -> bool {
        !self.rounds.is_empty()
    }

    /// Returns the stored names of the stocks that have or recently had buyers.
    pub(super) fn stocks(&self) -> Vec<Vec<u8>> {
        self.rounds.keys().cloned().collect()
    }
}

impl Round {
    /// Returns true if every asked site has answered or lost its link, or the round has timed out.
    fn is_over(&self, peers: &Peers, cx: &Cx<'_>) -> bool {
        let has_ended =
            |site: &NodeName| !peers.is_linked(*site) || self.has_answered(*site, cx.store);
        cx.now.monotonic.since(self.since) >= MAX_SILENCE || self.asked.keys().all(has_ended)
    }

    /// Returns true if `site` has answered, and its transfers have arrived here.
    fn has_answered(&self, site: NodeName, store: &Store) -> bool {
        matches!(self.asked.get(&site), Some(Grant::Given(latest)) if store.knows(latest))
    }
}

/// Transfers units to a site that has buyers, and answers its request. Beyond the units that those buyers need, this
/// site gives away at most half of what it has left. It gives nothing if it has `buyers` itself and its name sorts
/// first. A site that is loading does not answer.
pub(crate) fn grant(
    site: NodeName,
    stock: &[u8],
    demand: Demand,
    buyers: &Buyers,
    cx: &mut Cx<'_>,
) {
    if cx.replica.is_loading() {
        return;
    }

    let here = stock_of(cx.store, stock).here;
    let needed = demand.needed.max(0);
    let extra = demand.more.min((here - needed) / 2).max(0);
    let count = here.min(needed.saturating_add(extra));
    let has_priority = !buyers.all.is_empty() && cx.name() < site;
    if count > 0 && !has_priority && give_stock(cx.store, stock, count, site.as_str()) {
        cx.commit();
    }

    let version = cx.store.frontier().encode();
    let version = Bytes::new(&version);
    cx.send(
        site,
        &Message::EscrowGrant {
            stock: Bytes::new(stock),
            number: demand.number,
            version,
        },
    );
}

/// Returns the buyers that the elected home refuses. The others wait for the units that reachable sites still have.
pub(super) fn check_elected(
    name: &[u8],
    buyers: &Buyers,
    peers: &Peers,
    draft: &Store,
    source: &Store,
) -> Verdict {
    let stock = possible_shares(draft, name);
    let refuse = |&(ticket, units): &(u64, i64)| {
        let sale = stock.check_sale(units, |site| peers.is_reachable(site, source));
        Some((ticket, sale.err()?.to_string()))
    };
    Verdict {
        refused: buyers.all.iter().filter_map(refuse).collect(),
        can_sell: buyers.all.iter().any(|(_, units)| *units <= stock.here),
    }
}

/// Returns the error for a buyer who has found too few units, if there is no other site that could be asked.
pub(super) fn refuse_at_once(task: &Task, store: &Store, peers: &Peers) -> Option<SaleError> {
    let units = task.units()?;
    if peers.linked_names().next().is_some() {
        return None;
    }

    let name = store.database(task.database).ok()?.name_of(&task.key);
    possible_shares(store, &name)
        .check_sale(units, |_| false)
        .err()
}

/// Returns a stock with the sites that can have units. Those of a strong stock are added only at its home, so no other
/// site has more than is known. Any other stock can have units at a member that has joined through the shared log,
/// while this site does not follow that.
fn possible_shares(store: &Store, name: &[u8]) -> Stock {
    let mut stock = stock_of(store, name);
    if store.homes.mode_of(name) == Mode::Strong {
        stock.others.retain(|_, units| *units > 0);
    } else if !store.directories.is_caught_up() {
        stock.others.insert("the shared log".to_owned(), 0);
    }
    stock
}

#[cfg(test)]
mod tests {
    use quipu_crdt::Lattice;

    use super::*;
    use crate::testing::TestSite;
    use crate::{Effect, Input, Wal};

    fn answer(host: &mut TestSite, site: &str, needed: i64) {
        let demand = Demand {
            number: 1,
            needed,
            more: 0,
        };
        grant(
            site.into(),
            b"tickets",
            demand,
            &Buyers {
                all: Vec::new(),
                newest: 0,
            },
            &mut host.cx(),
        );
    }

    #[test]
    fn a_transfer_is_not_sent_before_it_is_on_disk() {
        let mut paris = TestSite::new("paris");
        paris.link_to("tokyo", 1);
        paris.store.directories.set_own(vec![7]);
        paris.call("QUIPU.STOCK ADD tickets 5");
        paris.step(Input::Tick);
        paris.wal.written = Some(paris.wal.end());
        answer(&mut paris, "tokyo", 2);
        assert_eq!(stock_of(&paris.store, b"tickets").here, 3);
        assert!(paris.cx().sendable_offset() < paris.wal.end());
        paris.wal.written = None;
        assert_eq!(paris.cx().sendable_offset(), paris.wal.end());
    }

    /// Otherwise a buyer could be refused although a third site has just given units to the one that answers.
    #[test]
    fn an_answer_comes_after_all_transfers_that_the_site_has_received() {
        let [mut paris, mut tokyo] = ["paris", "tokyo"].map(TestSite::new);
        paris.learn(tokyo.store.take_frames());
        answer(&mut paris, "oslo", 5);
        let Some(Effect::Send(_, message)) = paris.out.pop() else {
            panic!("no answer")
        };
        let grant = Message::decode(&message);
        let Some(Message::EscrowGrant { version, .. }) = grant else {
            panic!("no grant")
        };
        assert!(
            Version::decode(version)
                .unwrap()
                .includes(&tokyo.store.version())
        );
    }
}
