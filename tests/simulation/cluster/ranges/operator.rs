//! An operator who moves ranges and drains servers, several at a time, and without the checks of `quipu drain`.

use quipu_site::ownership::RangeSet;

use super::Ranges;
use crate::faults::Fault;

/// The longest time for which the layout fails, or announcements are lost.
const MAX_OUTAGE: u64 = 4000;

/// The time after which the operator abandons a move.
const MOVE_TIMEOUT: u64 = 10_000;

/// A move whose source has not been told to release the range yet.
pub(super) struct Move {
    range: u16,
    from: usize,
    to: usize,
    deadline: u64,
}

impl Ranges<'_> {
    pub(super) fn inject(&mut self, fault: Fault, at: usize) {
        let mut others = self.servers();
        others.retain(|other| *other != at);
        let Some(other) = self.first().rng.choice(others) else {
            return;
        };
        if self.common.is_recovering || self.server(at).is_none() {
            return;
        }

        let until = self.now() + self.first().rng.u64(..MAX_OUTAGE);
        let held = self.directories(at);
        match fault {
            Fault::FailLayout => self.common.store.failing_until = until,
            Fault::LoseAnnouncements => self.common.store.muted_until = until,
            Fault::DrainTwo => {
                self.change_wanted(at, RangeSet::clear);
                self.change_wanted(other, RangeSet::clear);
            }
            Fault::Drain => self.begin_moves(held, at, other),
            _ => {
                let range = self.first().rng.choice(held);
                self.begin_moves(range, at, other);
            }
        }
    }

    /// Takes the operator's next steps.
    pub(super) fn operate(&mut self) {
        let mut moves = std::mem::take(&mut self.common.moves);
        moves.retain(|open| self.now() < open.deadline && !self.try_release(open));
        self.common.moves = moves;

        if self.common.is_recovering {
            for cluster in &mut self.all {
                (0..cluster.machines.len()).for_each(|at| cluster.start(at));
            }
            for at in self.servers() {
                self.assign(at, self.numbers().collect());
            }
        }
    }

    fn begin_moves(&mut self, ranges: impl IntoIterator<Item = u16>, from: usize, to: usize) {
        let deadline = self.now() + MOVE_TIMEOUT;
        for range in ranges {
            self.first()
                .trace(|| format!("range {range} should move from s{from} to s{to}"));
            self.assign(to, [range].into());
            self.common.moves.push(Move {
                range,
                from,
                to,
                deadline,
            });
        }
    }

    /// Adds ranges to a server. One that was drained starts again, with an empty directory.
    fn assign(&mut self, at: usize, ranges: RangeSet) {
        if self.directories(at).is_empty() {
            self.start_process(at, Some(ranges));
        } else {
            self.change_wanted(at, |wanted| wanted.extend(ranges));
        }
    }

    /// Takes a range from its source, once the target has caught up. Returns true if the source has agreed.
    fn try_release(&mut self, open: &Move) -> bool {
        let shard = self
            .server(open.to)
            .and_then(|server| server.shards.get(&open.range));
        if !shard.is_some_and(|shard| shard.has_caught_up) {
            return false;
        }

        if let Some(source) = self.server_mut(open.from) {
            source
                .ownership
                .name_successor(open.range, super::server::address(open.to));
        }
        self.change_wanted(open.from, |wanted| _ = wanted.remove(&open.range))
    }

    /// Runs `CONFIG SET hold`. Returns false if the server is down or refuses.
    fn change_wanted(&mut self, at: usize, change: impl FnOnce(&mut RangeSet)) -> bool {
        let Some((view, server)) = self.view(at).zip(self.server_mut(at)) else {
            return false;
        };

        let mut wanted = server.ownership.wanted().clone();
        change(&mut wanted);
        server.ownership.set_wanted(wanted, &view).is_ok()
    }
}
