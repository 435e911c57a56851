//! The record of a process's share in the layout: a read, followed by a compare-and-swap if something has changed.

use std::collections::BTreeSet;

use super::layout::{RangeShare, apply_change};
use super::{Layout, LayoutFailure, LayoutRead, Ownership, OwnershipEffect, ProcessView, RangeSet};
use crate::protocol::MonotonicTime;

/// A process's knowledge of the stored layout.
#[derive(Debug, Default)]
pub(super) struct LayoutRecord {
    /// The latest layout that had this process's share.
    layout: Option<Layout>,
    /// That share, unless a write has been sent since. A write without a reply can still take effect until another one
    /// has succeeded, and so can the last write of the previous process.
    confirmed: Option<RangeShare>,
    /// The failure of the latest attempt.
    failure: Option<LayoutFailure>,
    /// True once that failure has been logged.
    is_reported: bool,
    request: Option<LayoutRequest>,
    /// The time of the next periodic read.
    next_read: MonotonicTime,
    /// The members that an operator has removed from a range, until the layout shows that.
    forgotten: BTreeSet<(String, u16)>,
}

/// The request in flight.
#[derive(Debug)]
enum LayoutRequest {
    Read,
    Write(LayoutUpdate),
}

/// A layout with the changes of this process.
#[derive(Debug)]
struct LayoutUpdate {
    layout: Layout,
    share: RangeShare,
    /// The wanted ranges on which `share` is based. An operator can change them during the write.
    based_on: RangeSet,
    forgotten: BTreeSet<(String, u16)>,
}

impl LayoutRecord {
    /// Returns true if the layout is known to show a range as wanted by this process.
    pub(super) fn promises(&self, range: u16) -> bool {
        self.confirmed
            .as_ref()
            .is_some_and(|share| share.wanted.contains(&range))
    }
}

impl Ownership {
    /// Takes a range from a site that an operator has removed from its members.
    pub fn forget(&mut self, site: &str, range: u16) {
        if self.settings.has_share() {
            self.record.forgotten.insert((site.to_owned(), range));
        }
    }

    /// Returns the latest known layout, which may be outdated.
    pub const fn layout(&self) -> Option<&Layout> {
        self.record.layout.as_ref()
    }

    /// Returns the reason why the layout cannot be used although the shared log works.
    pub fn layout_failure(&self) -> Option<&LayoutFailure> {
        self.record
            .failure
            .as_ref()
            .filter(|_| self.record.is_reported)
    }

    /// Returns true if the layout is known to have the current share, or this process cannot have one in it.
    pub(super) fn is_recorded(&self, view: &ProcessView) -> bool {
        self.lacks_access()
            || self.record.failure.is_none() && self.record.confirmed == Some(self.share(view))
    }

    /// Returns true if this process has to do without the layout.
    pub(super) const fn lacks_access(&self) -> bool {
        !self.settings.has_share() || matches!(self.record.failure, Some(LayoutFailure::Denied(_)))
    }

    pub(super) fn read_if_due(&mut self, view: &ProcessView) {
        if !self.settings.has_share() || self.record.request.is_some() {
            return;
        }

        // A failure that came with an outage of the shared log has probably ended with it.
        let is_urgent = view.follows_log() && !self.record.is_reported && !self.is_recorded(view);
        if is_urgent || view.now >= self.record.next_read {
            self.record.request = Some(LayoutRequest::Read);
            self.effects.push(OwnershipEffect::Read);
        }
    }

    pub(super) fn on_read(&mut self, result: LayoutRead, view: &ProcessView) {
        let request = self.end_request(view);
        debug_assert!(
            matches!(request, Some(LayoutRequest::Read)),
            "a read is open"
        );
        let (stored, revision) = match result {
            Ok(read) => read,
            Err(failure) => return self.on_failure(failure, view),
        };
        let Some(layout) = self.writable_layout(stored.as_ref(), view) else {
            self.record.confirmed = None;
            return;
        };

        self.keep_abandoned_ranges(&layout, view);
        let update = self.update(layout, view);
        if self.record.confirmed.is_some() && stored.as_ref() == Some(&update.layout) {
            return self.adopt(update);
        }

        self.record.confirmed = None;
        self.effects
            .push(OwnershipEffect::Write(revision, update.layout.clone()));
        self.record.request = Some(LayoutRequest::Write(update));
    }

    pub(super) fn on_written(&mut self, result: Result<bool, LayoutFailure>, view: &ProcessView) {
        let request = self.end_request(view);
        debug_assert!(
            matches!(request, Some(LayoutRequest::Write(_))),
            "a write is open"
        );
        match (result, request) {
            (Ok(true), Some(LayoutRequest::Write(update))) => {
                self.adopt(update);
                self.effects.push(OwnershipEffect::MarkAssigned);
            }
            // Another server was faster, and the next tick tries again.
            (Ok(_), _) => self.clear_failure(),
            (Err(failure), _) => self.on_failure(failure, view),
        }
    }

    fn end_request(&mut self, view: &ProcessView) -> Option<LayoutRequest> {
        self.record.next_read = view.now + self.settings.read_interval;
        self.record.request.take()
    }

    /// Returns the layout in which this process may record its share. Stops the process if it must not run.
    fn writable_layout(&mut self, stored: Option<&Layout>, view: &ProcessView) -> Option<Layout> {
        let count = self.settings.count;
        let Some(layout) = stored else {
            // A server with a wrong number of ranges cannot open its logs, and must not define the layout either.
            return view.follows_log().then(|| Layout::new(count));
        };

        if let Err(error) = view.check(layout, count) {
            self.effects.push(OwnershipEffect::Fail(error));
            return None;
        }
        (layout.count == count).then(|| layout.clone())
    }

    /// Revokes the request to give up a range if all other holders have recorded theirs first. Otherwise each would
    /// wait for the others.
    fn keep_abandoned_ranges(&mut self, layout: &Layout, view: &ProcessView) {
        let id = self.settings.start.id;
        for range in &layout.wanted_by(id, self.settings.index) - &self.wanted {
            let is_served = view.shards.contains_key(&range) && self.releasing() != Some(range);
            if is_served && layout.is_abandoned_by_others(id, range) {
                self.wanted.insert(range);
                self.is_draining = false;
                self.effects.push(OwnershipEffect::Warn(format!(
                    "range {range} stays here, because its other holders are giving it up"
                )));
            }
        }
    }

    /// Enters the share of this process. The first update after a start also learns the ranges that it should have.
    fn update(&self, mut layout: Layout, view: &ProcessView) -> LayoutUpdate {
        let settings = &self.settings;
        let mut share = self.share(view);
        let based_on = share.wanted.clone();

        if self.record.layout.is_none() {
            let assigned = layout.register(&settings.start, &settings.plan, settings.index);
            if !self.is_draining {
                share.wanted = apply_change(&assigned, &settings.opened(), &share.wanted);
                share
                    .wanted
                    .retain(|range| Some(*range) != self.releasing());
                share.held.extend(&share.wanted);
            }
        }
        for (site, range) in &self.record.forgotten {
            layout.forget(site, *range);
        }
        layout.set_share(&settings.start, settings.index, share.clone());

        LayoutUpdate {
            layout,
            share,
            based_on,
            forgotten: self.record.forgotten.clone(),
        }
    }

    /// Takes over an update that the store has.
    fn adopt(&mut self, update: LayoutUpdate) {
        if !self.is_draining {
            self.wanted = apply_change(&update.share.wanted, &update.based_on, &self.wanted);
        }

        // A release can have begun during the write, if access was denied until now.
        let is_outdated = self
            .releasing()
            .is_some_and(|range| update.share.wanted.contains(&range));
        self.record.confirmed = (!is_outdated).then_some(update.share);
        self.record.layout = Some(update.layout);
        self.record.forgotten = &self.record.forgotten - &update.forgotten;
        self.clear_failure();
    }

    /// Keeps a failure. Logs it once, unless the shards report that the shared log is down too.
    fn on_failure(&mut self, failure: LayoutFailure, view: &ProcessView) {
        let consequence = match failure {
            LayoutFailure::Denied(_) => {
                self.record.confirmed = None;
                "only the data directory records moves of ranges"
            }
            LayoutFailure::Unavailable(_) => "no range moves to or from this server",
        };
        if view.follows_log() && !self.record.is_reported {
            self.effects.push(OwnershipEffect::Warn(format!(
                "{failure}; until that works, {consequence}"
            )));
        }

        self.record.is_reported = view.follows_log();
        self.record.failure = Some(failure);
    }

    fn clear_failure(&mut self) {
        self.record.failure = None;
        self.record.is_reported = false;
    }
}
