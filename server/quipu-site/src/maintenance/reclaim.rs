//! Reclaiming the lost units of stocks, exactly once.
//!
//! The site first announces its intent, and waits for the answers of all members. It then knows every sale from the lost
//! shares that any of them knows, and every earlier reclaim. If several sites announce at once, the first by name goes
//! ahead, and the others try again after it.

use std::collections::BTreeSet;
use std::fmt;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Store, reclaim_stock, scan_stocks};

use super::lost_stock::{LostStock, URGENT_SCANS};
use crate::protocol::{Effect, Intent, MonotonicTime, WalOffset};
use crate::replica::{Cx, Replica, members};
use crate::replication::Peers;

/// The longest time without progress, in milliseconds.
const TIMEOUT: u64 = 10_000;

/// The stocks to reclaim, and the use of their units.
#[derive(Clone, Debug, Default)]
pub struct ReclaimOptions {
    /// The keys, in any database. An empty set stands for all.
    pub keys: BTreeSet<Vec<u8>>,
    /// True if the units are written off instead of being put on sale.
    pub discards: bool,
}

/// The reason for which a reclaim has not finished. It displays as the error reply. Repeating the reclaim is safe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReclaimError {
    /// This member has not reported its sales.
    Unreachable(NodeName),
    /// This site is reclaiming already.
    Busy(NodeName),
    /// The asked site is loading or leaving, or cannot write.
    NotReady,
}

impl fmt::Display for ReclaimError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreachable(site) => write!(
                f,
                "UNREACHABLE {site} may know of further sales: wait until it is in sync, or remove it with `quipu forget`"
            ),
            Self::Busy(site) => write!(f, "TRYAGAIN {site} is already reclaiming stocks"),
            Self::NotReady => f.write_str(
                "ERR this site is loading, is leaving, or cannot write: reclaim at another one",
            ),
        }
    }
}

impl std::error::Error for ReclaimError {}

/// A running reclaim.
pub(crate) struct Reclaim {
    options: ReclaimOptions,
    stage: ReclaimStage,
    /// The store to which the cursor belongs.
    store: ReplicaId,
    /// The time of the latest progress, from the first tick on.
    since: Option<MonotonicTime>,
    reclaimed: LostStock,
}

#[derive(Clone, Copy)]
enum ReclaimStage {
    Announcing,
    Scanning { cursor: u32 },
    Syncing { end: WalOffset },
}

impl Reclaim {
    pub(crate) fn begin(options: ReclaimOptions, peers: &mut Peers, store: &Store) -> Self {
        peers.announce(Intent::Reclaim);
        Self {
            options,
            stage: ReclaimStage::Announcing,
            store: store.id(),
            since: None,
            reclaimed: LostStock::default(),
        }
    }

    /// Checks that this site can write, and ask all members.
    pub(crate) fn check(
        peers: &Peers,
        store: &Store,
        replica: &Replica,
    ) -> Result<(), ReclaimError> {
        if replica.is_loading()
            || replica.is_read_replica()
            || peers.intents.own().is_departure()
            || store.directories.own() == 0
            || !store.directories.is_caught_up()
        {
            return Err(ReclaimError::NotReady);
        }

        let mut others = members::others(store).into_iter();
        let absent = others.find(|name| !peers.is_linked(*name));
        absent.map_or(Ok(()), |name| Err(ReclaimError::Unreachable(name)))
    }

    /// Continues, and returns the result at the end. The shared log, if there is one, has the WAL up to `logged`.
    pub(crate) fn tick(
        &mut self,
        logged: WalOffset,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) -> Option<Result<LostStock, ReclaimError>> {
        let now = cx.now.monotonic;
        let since = *self.since.get_or_insert(now);
        let result = match self.advance(logged, peers, cx) {
            Ok(true) => Ok(std::mem::take(&mut self.reclaimed)),
            Ok(false) => {
                self.since = Some(now);
                return None;
            }
            Err(_) if now.since(since) < TIMEOUT && !peers.intents.own().is_departure() => {
                return None;
            }
            Err(error) => Err(error),
        };

        if peers.intents.own() == Intent::Reclaim {
            peers.announce(Intent::None);
        }
        cx.out.push(Effect::Confirmed);
        Some(result)
    }

    /// Returns true at the end, false after some progress, and otherwise the reason for waiting.
    fn advance(
        &mut self,
        logged: WalOffset,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) -> Result<bool, ReclaimError> {
        if let ReclaimStage::Syncing { end } = self.stage {
            let is_durable = self.reclaimed.keys == 0 || cx.wal.synced().min(logged) >= end;
            return is_durable.then_some(true).ok_or(ReclaimError::NotReady);
        }

        Self::check(peers, cx.store, cx.replica)?;
        let in_use = directories_in_use(peers, cx.store)?;
        let mut cursor = match self.stage {
            ReclaimStage::Scanning { cursor } if self.store == cx.store.id() => cursor,
            _ => acquire_turn(peers, cx.store).map(|()| 0)?,
        };
        debug_assert_eq!(peers.intents.own(), Intent::Reclaim);
        self.store = cx.store.id();

        for _ in 0..URGENT_SCANS {
            let Some(next) = self.scan(cursor, &in_use, cx) else {
                self.stage = ReclaimStage::Syncing { end: cx.wal.end() };
                return Ok(false);
            };
            cursor = next;
        }
        self.stage = ReclaimStage::Scanning { cursor };
        Ok(false)
    }

    /// Reclaims the units in one part of the key table, and returns the next cursor.
    fn scan(&mut self, cursor: u32, in_use: &[u64], cx: &mut Cx<'_>) -> Option<u32> {
        let ReclaimOptions { keys, discards } = &self.options;
        let scan = scan_stocks(cx.store, cursor);
        for (name, stock) in scan.stocks {
            if stock.lost > 0 && (keys.is_empty() || keys.contains(cx.store.database_of(&name).1)) {
                let units = reclaim_stock(cx.store, &name, in_use, *discards);
                self.reclaimed.add(&name, units, cx.store);
            }
        }
        cx.commit();
        scan.next
    }
}

/// Returns the directory ids of the other members, once their answers and their changes have arrived.
fn directories_in_use(peers: &mut Peers, store: &Store) -> Result<Vec<u64>, ReclaimError> {
    let mut ids = Vec::new();
    for name in members::others(store) {
        let report = peers.intents.report_of(name, store);
        let report = report.ok_or(ReclaimError::Unreachable(name))?;
        if report.version.is_none() {
            // The member was loading, and is asked again.
            peers.announce(peers.intents.own());
            return Err(ReclaimError::Unreachable(name));
        }
        ids.extend(&report.directories);
    }
    Ok(ids)
}

/// Succeeds if no member was reclaiming when it answered this site's announcement. Otherwise begins another round.
fn acquire_turn(peers: &mut Peers, store: &Store) -> Result<(), ReclaimError> {
    let me = store.id().node;
    let is_reclaiming = |name: &NodeName| {
        let report = peers.intents.report_of(*name, store);
        report.is_some_and(|report| report.intent == Intent::Reclaim)
    };
    let rival = peers.linked_names().filter(is_reclaiming).min();
    if rival.is_none() && peers.intents.own() == Intent::Reclaim {
        return Ok(());
    }

    let yields = rival.is_some_and(|rival| rival < me);
    peers.announce(if yields {
        Intent::None
    } else {
        Intent::Reclaim
    });
    Err(ReclaimError::Busy(rival.unwrap_or(me)))
}
