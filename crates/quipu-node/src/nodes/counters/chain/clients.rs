//! Client requests at one node. Each request gets a sequence number, and is answered once the chain contains it.
//!
//! The node's *proposal* is the tally that it asks to put into the chain.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use super::link::{Link, Proposal, Tally};
use crate::nodes::failure::Failure;
use crate::nodes::settings::Settings;
use crate::{Cx, REPLY_WITHIN, Reply, ReplyTo, Request, Time};

/// A request that has no result this long before its deadline is answered with an error.
pub(in crate::nodes::counters) const MARGIN: Duration = Duration::from_millis(100);

/// The pause after the store was found unavailable, before adds with an unknown outcome are proposed again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The waiting requests, and the tally of all requests of this incarnation.
#[derive(Debug)]
pub(in crate::nodes::counters) struct Clients {
    me: Arc<str>,
    /// The tally of all requests so far, including the waiting ones.
    proposal: Proposal,
    /// The number of the last operation that was sent to a helper or to the store. All operations up to that number may
    /// be in the chain, or may get there later.
    sent: u64,
    /// The number of the last operation that is known to be in the chain.
    confirmed: u64,
    /// The number of the last add whose client was told that the outcome is unknown.
    last_unknown_add: u64,
    /// The end of the pause that began when the store was found unavailable. A request ends it early.
    paused_until: Option<Time>,
    waiting: VecDeque<Waiting>,
}

/// A request that has not been answered.
#[derive(Debug)]
struct Waiting {
    /// The request's number. It is done when the node's tally in the chain counts at least this many operations.
    number: u64,
    from: ReplyTo,
    /// The delta of an add; `None` for a read.
    delta: Option<i64>,
}

impl Clients {
    pub(in crate::nodes::counters) fn new(me: Arc<str>, boot: u64) -> Self {
        let proposal = Proposal {
            tally: Tally {
                boot,
                count: 0,
                sum: 0,
            },
            replaces: None,
        };

        Self {
            me,
            proposal,
            sent: 0,
            confirmed: 0,
            last_unknown_add: 0,
            paused_until: None,
            waiting: VecDeque::new(),
        }
    }

    /// Adds a request, or answers it at once if counters do not serve it. If `is_counted` is false, a read shares the
    /// number of the previous operation, so the read needs no swap and may be stale.
    pub(in crate::nodes::counters) fn push(
        &mut self,
        cx: &mut Cx<'_>,
        from: ReplyTo,
        request: &Request,
        is_counted: bool,
    ) {
        let delta = match request {
            Request::Add(delta) => Some(*delta),
            Request::Read => None,
            other => return cx.reply(from, Reply::not_served_by_counter(other)),
        };

        self.proposal.tally.count += u64::from(delta.is_some() || is_counted);
        self.proposal.tally.sum += i128::from(delta.unwrap_or(0));
        self.paused_until = None;

        self.waiting.push_back(Waiting {
            number: self.proposal.tally.count,
            from,
            delta,
        });
    }

    /// The tally to put into the chain, or `None` if no operation is outstanding.
    ///
    /// An add that was sent and has timed out stays outstanding, so that it does not take effect only with the next
    /// request, which may come much later. After `give_up_all`, nothing is outstanding during the pause.
    pub(in crate::nodes::counters) fn proposal(&self) -> Option<&Proposal> {
        let has_unconfirmed = self.confirmed < self.sent && self.paused_until.is_none();
        if has_unconfirmed || !self.waiting.is_empty() {
            Some(&self.proposal)
        } else {
            None
        }
    }

    /// Records that the tally has left the node and can no longer be withdrawn.
    pub(in crate::nodes::counters) const fn mark_sent(&mut self) {
        self.sent = self.proposal.tally.count;
    }

    /// The arrival time of the first waiting request.
    pub(in crate::nodes::counters) fn waiting_since(&self) -> Option<Time> {
        self.waiting
            .front()
            .map(|first| first.from.deadline - REPLY_WITHIN)
    }

    /// The time at which [`Self::on_time`] must be called.
    pub(in crate::nodes::counters) fn next_due(&self) -> Option<Time> {
        // No request waits during a pause.
        self.give_up_at().or_else(|| self.resume_at())
    }

    /// The end of the pause, if an add may still have to be put into the chain.
    fn resume_at(&self) -> Option<Time> {
        self.paused_until
            .filter(|_| self.confirmed < self.last_unknown_add)
    }

    /// The time at which the first waiting request must be answered.
    fn give_up_at(&self) -> Option<Time> {
        self.waiting
            .front()
            .map(|first| first.from.deadline - MARGIN)
    }

    /// Acknowledges the adds that `link` contains. Returns the reads that it contains, which the caller must answer. If
    /// `link` has a tally of an earlier incarnation, the proposal names it in `replaces` from now on.
    pub(in crate::nodes::counters) fn confirm(
        &mut self,
        cx: &mut Cx<'_>,
        link: &Link,
    ) -> Vec<ReplyTo> {
        let count = match link.tally(&self.me) {
            Some(stored) if stored.boot == self.proposal.tally.boot => stored.count,
            // The tally belongs to an earlier incarnation and must be replaced.
            stored => {
                self.proposal.replaces = stored.map(|stored| stored.boot);
                0
            }
        };
        self.confirmed = count;

        let mut reads = Vec::new();
        while let Some(request) = self.waiting.pop_front_if(|first| first.number <= count) {
            match request.delta {
                Some(_) => cx.reply(request.from, Reply::AddOk),
                None => reads.push(request.from),
            }
        }
        reads
    }

    /// Fails all waiting requests because the store is unavailable, and proposes nothing for a while.
    /// `reason` is the text of the errors.
    pub(in crate::nodes::counters) fn give_up_all(
        &mut self,
        cx: &mut Cx<'_>,
        reason: &Arc<str>,
        settings: &Settings,
    ) {
        // Every deadline is at most `REPLY_WITHIN` away, so this covers all requests.
        self.give_up(cx, cx.now() + 2 * REPLY_WITHIN, reason);
        self.paused_until = Some(cx.now() + RETRY_PAUSE);
        if !settings.resumes_after_attempts() {
            self.last_unknown_add = 0;
        }
    }

    /// Fails the requests that have timed out, and ends a pause that is over.
    pub(in crate::nodes::counters) fn on_time(&mut self, cx: &mut Cx<'_>) {
        self.give_up(cx, cx.now(), &"no answer from the store in time".into());
        if self.resume_at().is_some_and(|at| at <= cx.now()) {
            self.paused_until = None;
        }
    }

    /// Fails the requests that time out at or before `until`. An add that was not sent yet is withdrawn from the tally.
    /// `reason` is the text of the errors.
    fn give_up(&mut self, cx: &mut Cx<'_>, until: Time, reason: &Arc<str>) {
        while self.give_up_at().is_some_and(|at| at <= until) {
            let Some(request) = self.waiting.pop_front() else {
                return;
            };

            let failure = if request.delta.is_some() && request.number <= self.sent {
                // The add has left the node, so it may still get into the chain.
                self.last_unknown_add = request.number;
                Failure::Unknown(Arc::clone(reason))
            } else {
                // No other node has seen the add, so it can be withdrawn. A read changes nothing.
                self.proposal.tally.sum -= i128::from(request.delta.unwrap_or(0));
                Failure::NotDone(Arc::clone(reason))
            };
            cx.reply(request.from, failure.into());
        }
    }

    /// Counts all waiting requests again under new numbers, as a blind retry does. An add whose first attempt succeeded
    /// then counts twice. This is the bug that [`Safeguard::Settling`](crate::nodes::Safeguard::Settling) prevents.
    pub(in crate::nodes::counters) fn count_again(&mut self) {
        for Waiting { number, delta, .. } in &mut self.waiting {
            self.proposal.tally.count += 1;
            self.proposal.tally.sum += i128::from(delta.unwrap_or(0));
            *number = self.proposal.tally.count;
        }
    }
}
