//! The count of the units of stocks that no member can sell.
//!
//! Stocks are ordinary hashes without an index, so a *census* scans the key table in the background. It is fast after a
//! change of the members, their directories, the homes or the modes, and at an operator's request. Otherwise it only has to
//! notice late frames, so it is slow, and an idle site takes none.

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Store, is_stranded_at_elected_home, scan_stocks, settle_stock};

use crate::protocol::{Effect, Intent, MonotonicTime, WalOffset};
use crate::replica::Cx;
use crate::replication::Peers;

/// The parts of the key table that an urgent scan reads in one tick.
pub(super) const URGENT_SCANS: usize = 10;

/// The pause after a census, in milliseconds for each part of the key table.
const PAUSE_PER_SCAN: u64 = 1000;

/// The most keys that are listed, and the most bytes of their names.
const MAX_LISTED: usize = 1000;
const MAX_LISTED_BYTES: usize = 64 << 10;

/// Units of stocks that are lost, or were until they were reclaimed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LostStock {
    /// The number of units.
    pub units: i64,
    /// The number of stocks with such units.
    pub keys: usize,
    /// The database, the key and the units of the first of these stocks.
    pub listed: Vec<(usize, Vec<u8>, i64)>,
    key_bytes: usize,
}

impl LostStock {
    pub(super) fn add(&mut self, name: &[u8], units: i64, store: &Store) {
        if units <= 0 {
            return;
        }

        let (database, key) = store.database_of(name);
        self.units = self.units.saturating_add(units);
        self.keys += 1;
        if self.listed.len() < MAX_LISTED && self.key_bytes + key.len() <= MAX_LISTED_BYTES {
            self.key_bytes += key.len();
            self.listed.push((database, key.to_vec(), units));
        }
    }
}

/// The latest count, and the progress of the next.
#[derive(Default)]
pub(crate) struct StockCensus {
    latest: LostStock,
    /// The cursor and the count of a running census.
    running: Option<(u32, LostStock)>,
    /// True until a census has ended that knows the present owners.
    is_urgent: bool,
    /// True if a client waits for that.
    is_awaited: bool,
    owners: Option<Owners>,
    /// The end of the WAL at the beginning of the latest census.
    counted: WalOffset,
    next_census: MonotonicTime,
}

/// The facts that decide which shares have an owner, and where their units belong.
#[derive(PartialEq, Eq)]
struct Owners {
    store: ReplicaId,
    format: u8,
    /// The revisions of the directories and of the homes.
    revisions: [u64; 2],
    others: Vec<NodeName>,
    is_leader: bool,
}

impl StockCensus {
    /// Begins an urgent census, unless one is running.
    pub(crate) fn request(&mut self) {
        self.is_awaited = true;
        if !self.is_urgent {
            self.restart();
        }
    }

    pub(crate) fn restart(&mut self) {
        self.running = None;
        self.is_urgent = true;
    }

    /// Continues or begins a census. It also settles each stock, unless the site is leaving. At the leader, it returns
    /// the stored names of the stocks that the elected home must settle.
    pub(crate) fn tick(
        &mut self,
        others: &[NodeName],
        is_leader: bool,
        peers: &Peers,
        cx: &mut Cx<'_>,
    ) -> Vec<Vec<u8>> {
        if cx.replica.is_loading() || cx.replica.clock().is_unverified() {
            self.restart();
            return Vec::new();
        }
        let owners = Owners {
            store: cx.store.id(),
            format: cx.store.format(),
            revisions: [cx.store.directories.revision(), cx.store.homes.revision()],
            others: others.to_vec(),
            is_leader,
        };
        if self.owners.as_ref() != Some(&owners) {
            self.owners = Some(owners);
            self.restart();
        }

        // Lost units can also expire.
        let may_differ = cx.wal.end() != self.counted || self.latest.keys > 0;
        let is_due = self.is_urgent || may_differ && cx.now.monotonic >= self.next_census;
        if self.running.is_none() && is_due {
            self.running = Some((0, LostStock::default()));
            self.counted = cx.wal.end();
            self.next_census = cx.now.monotonic;
        }

        let may_settle = peers.intents.own() == Intent::None && !cx.replica.is_read_replica();
        let mut stranded = Vec::new();
        for _ in 0..if self.is_urgent { URGENT_SCANS } else { 1 } {
            self.scan(may_settle, &mut stranded, cx);
        }
        if is_leader && may_settle {
            stranded
        } else {
            Vec::new()
        }
    }

    pub(crate) const fn latest(&self) -> &LostStock {
        &self.latest
    }

    pub(crate) const fn is_urgent(&self) -> bool {
        self.is_urgent
    }

    fn scan(&mut self, may_settle: bool, stranded: &mut Vec<Vec<u8>>, cx: &mut Cx<'_>) {
        let Some((cursor, mut lost)) = self.running.take() else {
            return;
        };

        let scan = scan_stocks(cx.store, cursor);
        for (name, stock) in scan.stocks {
            lost.add(&name, stock.lost, cx.store);
            if may_settle {
                settle_stock(cx.store, &name);
            }
            if is_stranded_at_elected_home(cx.store, &name, &stock) {
                stranded.push(name);
            }
        }

        self.next_census += PAUSE_PER_SCAN;
        if let Some(cursor) = scan.next {
            self.running = Some((cursor, lost));
            return;
        }
        self.latest = lost;
        self.is_urgent = false;
        if std::mem::take(&mut self.is_awaited) {
            cx.out.push(Effect::Confirmed);
        }
    }
}
