//! The state of the exchange with one peer: acknowledged positions, retries, and receipts that are due.
//!
//! The *log* is this node's numbered buffer of recent deltas, and a *position* is a number in it. A range covers the
//! entries after its `base`, up to and including `upto`.

use std::collections::BTreeMap;
use std::time::Duration;

use super::log::Source;
use super::wire::Receipt;
use crate::time::Time;

/// The maximum number of acknowledged ranges beyond a gap. Further ranges are not remembered and are sent again.
const MAX_RANGES: usize = 64;

/// The state of the exchange with one peer.
///
/// Invariant: the incarnation `boot` of the peer has everything in this node's log up to `acked`, and the ranges in
/// `acked_ranges`.
///
/// A peer with a new boot number may have lost its state, so the `Link` forgets everything about it. Messages meant for
/// the earlier incarnation may still arrive, and the new incarnation acknowledges them. But those messages omit the
/// changes that came from the earlier incarnation, which the new incarnation may lack. So receipts for positions from
/// before the restart was noticed are ignored, and the peer must first acknowledge a full state.
#[derive(Debug, Default)]
pub(super) struct Link {
    boot: Option<u64>,
    /// The log position at which a restart of the peer was noticed. Receipts that end before it do not count.
    restart_position: u64,
    /// The peer has acknowledged the log up to this position, without gaps.
    acked: u64,
    /// Acknowledged ranges beyond a gap: the end of each range by its base.
    acked_ranges: BTreeMap<u64, u64>,
    /// The log has been sent up to this position.
    pub(super) sent: u64,
    /// The number of retries, or of digests if the peer is not a neighbour, since the peer last answered.
    pub(super) failures: u32,
    /// The time of the next retry.
    pub(super) retry_at: Option<Time>,
    /// The receipt that has not been sent yet, and the time at which it is due.
    pending_receipt: Option<(Receipt, Time)>,
}

impl Link {
    /// Records the peer's boot number, and returns true if the peer has restarted. After a restart, the `Link` is
    /// reset, and `advance` supplies its `restart_position`.
    pub(super) fn observe_boot(&mut self, boot: u64, advance: impl FnOnce() -> u64) -> bool {
        let restarted = self.boot.is_some_and(|known| known != boot);
        if restarted {
            *self = Self {
                restart_position: advance(),
                ..Self::default()
            };
        }
        self.boot = Some(boot);
        restarted
    }

    /// The peer is known to have the log up to this position; 0 if nothing is known.
    pub(super) const fn acked(&self) -> u64 {
        self.acked
    }

    /// The peer's current incarnation as the source of deltas.
    pub(super) fn as_source(&self, peer: usize) -> Option<Source> {
        self.boot.map(|boot| Source { peer, boot })
    }

    /// Records that the peer has the log entries after `base` up to `upto`. Ignores a range that ends before
    /// `restart_position`.
    pub(super) fn acknowledge(&mut self, base: u64, upto: u64) {
        if upto < self.restart_position {
            return;
        }

        if base <= self.acked {
            self.acked = self.acked.max(upto);
        } else if self.acked_ranges.len() < MAX_RANGES {
            let range = self.acked_ranges.entry(base).or_default();
            *range = upto.max(*range);
        }

        // Absorb the ranges whose gap has closed.
        while let Some(range) = self.acked_ranges.first_entry() {
            if *range.key() > self.acked {
                break;
            }
            self.acked = self.acked.max(range.remove());
        }
        self.sent = self.sent.max(self.acked);
    }

    /// Resets the failure count. A scheduled retry is postponed to `now + retry_after`, or cancelled if everything is
    /// acknowledged.
    pub(super) fn record_answer(&mut self, now: Time, retry_after: Duration) {
        self.failures = 0;
        let is_retry_needed = self.retry_at.is_some() && self.acked < self.sent;
        self.retry_at = is_retry_needed.then(|| now + retry_after);
    }

    /// Schedules a receipt for `due`, or merges it into the pending receipt, which keeps its time. If the two cannot be
    /// merged, returns the pending receipt, which must be sent now.
    pub(super) fn schedule_receipt(&mut self, receipt: Receipt, due: Time) -> Option<Receipt> {
        let Some((pending_receipt, pending_due)) = self.pending_receipt else {
            self.pending_receipt = Some((receipt, due));
            return None;
        };

        if let Some(merged) = pending_receipt.merged(receipt) {
            self.pending_receipt = Some((merged, pending_due));
            None
        } else {
            self.pending_receipt = Some((receipt, due));
            Some(pending_receipt)
        }
    }

    /// Takes the pending receipt, to include it in a message.
    pub(super) fn take_pending_receipt(&mut self) -> Option<Receipt> {
        self.pending_receipt.take().map(|(receipt, _)| receipt)
    }

    /// The time at which the pending receipt must be sent on its own.
    pub(super) fn receipt_due_at(&self) -> Option<Time> {
        self.pending_receipt.map(|(_, due)| due)
    }

    /// The time of the next retry or receipt, whichever comes first.
    pub(super) fn next_due(&self) -> Option<Time> {
        self.retry_at.into_iter().chain(self.receipt_due_at()).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn receipt(base: u64, upto: u64) -> Receipt {
        Receipt { of: 1, base, upto }
    }

    #[test]
    fn receipts_count_in_any_order_once_the_gap_is_closed() {
        let mut link = Link::default();
        link.acknowledge(3, 5);
        link.acknowledge(1, 2);
        assert_eq!(link.acked(), 0);
        link.acknowledge(0, 1);
        assert_eq!(link.acked(), 2);
        link.acknowledge(2, 3);
        assert_eq!((link.acked(), link.sent), (5, 5));
        link.acknowledge(0, 4);
        assert_eq!(link.acked(), 5, "an old receipt takes nothing back");
    }

    #[test]
    fn a_restarted_peer_must_acknowledge_a_full_state_first() {
        let mut link = Link::default();
        assert!(!link.observe_boot(7, || unreachable!(
            "it was not known in another incarnation"
        )));
        link.acknowledge(0, 5);
        assert!(link.observe_boot(8, || 7));
        link.acknowledge(5, 7);
        assert_eq!(link.acked(), 0);
        link.acknowledge(0, 6);
        assert_eq!(
            link.acked(),
            0,
            "a state from before the restart was noticed is no ground to stand on"
        );
        link.acknowledge(0, 7);
        assert_eq!(link.acked(), 7);
        assert!(!link.observe_boot(8, || unreachable!("it was not restarted")));
        assert_eq!(link.acked(), 7);
    }

    #[test]
    fn a_message_postpones_the_retry_or_cancels_it_if_nothing_is_pending() {
        let mut link = Link {
            sent: 3,
            failures: 2,
            retry_at: Some(Time::from_millis(5)),
            ..Link::default()
        };
        link.acknowledge(0, 2);
        link.record_answer(Time::from_millis(100), Duration::from_millis(7));
        assert_eq!(
            (link.failures, link.retry_at, link.next_due()),
            (0, Some(Time::from_millis(107)), link.retry_at)
        );
        link.acknowledge(2, 3);
        link.record_answer(Time::from_millis(100), Duration::from_millis(7));
        assert_eq!((link.retry_at, link.next_due()), (None, None));
        link.sent = 4;
        link.record_answer(Time::from_millis(100), Duration::from_millis(7));
        assert_eq!(link.retry_at, None, "no try was planned");
    }

    #[test]
    fn ranges_beyond_a_gap_are_bounded() {
        let mut link = Link::default();
        for range in 1..1000 {
            link.acknowledge(2 * range, 2 * range + 1);
        }
        assert_eq!(link.acked_ranges.len(), MAX_RANGES);
        link.acknowledge(0, 5000);
        assert_eq!((link.acked(), link.acked_ranges.len()), (5000, 0));
    }

    #[test]
    fn adjacent_pending_receipts_are_merged() {
        let mut link = Link::default();
        let soon = Time::from_millis(1);
        let later = Time::from_millis(2);
        assert_eq!(link.schedule_receipt(receipt(3, 5), soon), None);
        assert_eq!(link.schedule_receipt(receipt(0, 3), later), None);
        assert_eq!(
            link.receipt_due_at(),
            Some(soon),
            "the first one's time counts"
        );
        assert_eq!(
            link.schedule_receipt(receipt(8, 9), later),
            Some(receipt(0, 5)),
            "a gap: the first goes out by itself"
        );
        assert_eq!(link.take_pending_receipt(), Some(receipt(8, 9)));
        assert_eq!(link.take_pending_receipt(), None);
    }

    #[test]
    fn receipts_for_different_incarnations_are_never_merged() {
        let mut link = Link::default();
        link.schedule_receipt(receipt(0, 3), Time::ZERO);
        let other_incarnation = Receipt {
            of: 2,
            base: 0,
            upto: 9,
        };
        assert_eq!(
            link.schedule_receipt(other_incarnation, Time::ZERO),
            Some(receipt(0, 3))
        );
    }
}
