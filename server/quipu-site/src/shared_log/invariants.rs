//! The invariants of the shared log. Tests and the simulator check them at each tick, and after each reply of the engine.

use quipu_crdt::Lattice;

use super::SharedLog;
use super::session::{Fence, Stage};
use crate::replica::Cx;

impl SharedLog {
    pub(super) fn assert_invariants(&self, cx: &Cx<'_>) {
        let Self { stage, fence, .. } = *self;
        debug_assert!(
            match fence {
                Fence::Unknown => stage <= Stage::Beginning,
                Fence::Requested(_) => stage == Stage::Fencing,
                Fence::Refused(_) => (Stage::Choosing..=Stage::Reading).contains(&stage),
                Fence::At(_) => stage >= Stage::Choosing,
            },
            "the fence is {fence:?} in the stage {stage:?}"
        );
        debug_assert!(
            stage <= Stage::Reading
                || self.read.position.max(self.loss.until()) + 1 >= fence.position(),
            "the stage is {stage:?} before the fence was read"
        );
        debug_assert!(
            self.appender.is_idle()
                || stage == Stage::Fencing
                || stage > Stage::Reading
                || fence.is_refused(),
            "a payload is appended in the stage {stage:?}"
        );
        debug_assert!(
            self.appender.is_idle() || !cx.replica.is_read_replica(),
            "a read replica appends"
        );
        debug_assert!(
            stage < Stage::Loading || self.download.is_some() == (stage < Stage::Reading),
            "the download does not fit the stage {stage:?}"
        );
        debug_assert!(
            self.snapshot.trimmed <= self.read.position,
            "unread messages were trimmed"
        );

        let offsets = self.content.offsets();
        debug_assert!(
            offsets.synced <= offsets.confirmed && offsets.confirmed <= cx.wal.end(),
            "{offsets:?} do not fit the WAL, which ends at {}",
            cx.wal.end()
        );
        debug_assert!(
            self.content
                .progress
                .version()
                .includes(self.content.seen()),
            "changes that were read would be appended again"
        );
    }
}
