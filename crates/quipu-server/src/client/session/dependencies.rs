//! The changes that must be durable before a client gets its replies.

use std::collections::BTreeMap;
use std::rc::Rc;

use quipu_site::{Wal, WalOffset};

use crate::config::Config;
use crate::registry::Outgoing;
use crate::server::Shards;
use crate::shard::Shard;

/// The shards that a client's commands have used since the last call of [`Self::hold`].
pub(super) struct Dependencies {
    /// The shard of the latest command. It is kept after [`Self::hold`], for `WAIT` and `EXEC`.
    latest: Dependency,
    /// The shards of the commands before it.
    earlier: Vec<Dependency>,
    /// The end of the client's changes in each range, when it last left that range. It is kept for `WAIT`.
    written_before: BTreeMap<u16, WalOffset>,
    /// The range and the end of its WAL when the latest result of a home arrived.
    last_result: Option<(u16, WalOffset)>,
}

/// A client's use of one shard.
#[derive(Clone, Copy, Default)]
struct Dependency {
    range: u16,
    /// The client's changes are before this position of the WAL.
    written: WalOffset,
    needs_commit: bool,
}

impl Dependency {
    /// Returns the range and the end of the client's changes, if it has written.
    fn changes(self) -> Option<(u16, WalOffset)> {
        (self.written > WalOffset::ZERO).then_some((self.range, self.written))
    }
}

impl Dependencies {
    pub(super) fn new(range: u16) -> Self {
        Self {
            latest: Dependency {
                range,
                ..Dependency::default()
            },
            earlier: Vec::new(),
            written_before: BTreeMap::new(),
            last_result: None,
        }
    }

    /// Records that a command uses the shard of a range. Returns true if the previous command used a different shard.
    #[inline]
    pub(super) fn record_use(&mut self, range: u16) -> bool {
        let is_other = range != self.latest.range;
        if is_other {
            self.switch_to(range);
        }
        is_other
    }

    #[inline(never)]
    fn switch_to(&mut self, range: u16) {
        let next = Dependency {
            range,
            ..Dependency::default()
        };
        let previous = std::mem::replace(&mut self.latest, next);
        self.written_before.extend(previous.changes());
        self.earlier.push(previous);
    }

    /// Records that the shard's next frame has changes of the client.
    #[inline]
    pub(super) fn record_write(&mut self, shard: &Shard) {
        self.record_use(shard.range());
        self.latest.written = shard.wal.end() + 1;
        self.latest.needs_commit = true;
    }

    /// Records that the shard's WAL has the result of a request to a home.
    pub(super) fn record_result(&mut self, shard: &Shard) {
        self.last_result = Some((shard.range(), shard.wal.end()));
    }

    /// Requests the commits that the commands need, and lets each shard hold their replies until then.
    pub(super) fn hold(
        &mut self,
        shards: &mut Shards,
        config: &Config,
        replies: Option<&Rc<Outgoing>>,
    ) {
        for dependency in self.earlier.drain(..).chain([self.latest]) {
            // A shard that has moved away has passed its changes on.
            let Some(shard) = shards.get_mut(dependency.range) else {
                continue;
            };
            if dependency.needs_commit {
                shard.request_commit();
            }

            if let Some(replies) = replies {
                let result_end = self
                    .last_result
                    .take_if(|(range, _)| *range == dependency.range)
                    .map_or(WalOffset::ZERO, |(_, end)| end);
                shard.hold_replies(config, replies, dependency.written, result_end);
            }
        }

        self.latest.needs_commit = false;
    }

    pub(super) const fn latest_range(&self) -> u16 {
        self.latest.range
    }

    /// Returns each range to which the client has ever written, with a WAL position that its changes are before.
    pub(super) fn written_offsets(&self) -> BTreeMap<u16, WalOffset> {
        let mut all = self.written_before.clone();
        all.extend(self.latest.changes());
        all
    }
}
