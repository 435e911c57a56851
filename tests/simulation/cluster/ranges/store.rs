//! The two services of NATS that ownership depends on: the stored layout, and the announcements.

use quipu_site::ownership::{Layout, LayoutFailure, OwnershipEvent, RangeAnnouncement};

use super::Ranges;

/// The longest time after which a request without a reply fails. A late write takes effect within twice this time.
const TIMEOUT: u64 = 600;

#[derive(Default)]
pub(super) struct LayoutStore {
    layout: Option<Layout>,
    revision: u64,
    /// The time until which most requests fail.
    pub(super) failing_until: u64,
    /// The time until which announcements are lost.
    pub(super) muted_until: u64,
}

/// The outcome of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Answered,
    Refused,
    Lost,
    ReplyLost,
    /// It may arrive after its sender has given up, or has ended.
    Late,
}

impl LayoutStore {
    pub(super) const fn layout(&self) -> Option<&Layout> {
        self.layout.as_ref()
    }

    pub(super) const fn repair(&mut self) {
        self.failing_until = 0;
        self.muted_until = 0;
    }

    fn replace(&mut self, revision: u64, layout: Layout) -> bool {
        let is_current = revision == self.revision;
        if is_current {
            self.layout = Some(layout);
            self.revision += 1;
        }
        is_current
    }
}

impl Ranges<'_> {
    /// Returns the layout that a starting server gets.
    pub(super) fn fetch_layout(&mut self, at: usize) -> Option<Layout> {
        let is_answered = self.draw_fate(at) == Fate::Answered;
        self.common.store.layout.clone().filter(|_| is_answered)
    }

    pub(super) fn read_layout(&mut self, at: usize, id: u64) {
        let read = |store: &mut LayoutStore| (store.layout.clone(), store.revision);
        self.request(at, id, read, OwnershipEvent::Read);
    }

    pub(super) fn write_layout(&mut self, at: usize, id: u64, revision: u64, layout: Layout) {
        let write = move |store: &mut LayoutStore| store.replace(revision, layout);
        self.request(at, id, write, OwnershipEvent::Written);
    }

    /// Sends an announcement to the other servers.
    pub(super) fn publish(&mut self, from: usize, announcement: RangeAnnouncement) {
        if self.now() < self.common.store.muted_until || self.is_cut_off(from) {
            return;
        }

        let latency = self.first().timing.latency;
        self.defer(2 * latency, move |ranges| {
            let now = ranges.now();
            for to in ranges.servers() {
                if to != from
                    && !ranges.is_cut_off(to)
                    && let Some(server) = ranges.server_mut(to)
                {
                    server.heard.insert(from, (now, announcement.clone()));
                }
            }
        });
    }

    /// Sends a request of the process `id`, which gets exactly one event for it.
    fn request<T: 'static>(
        &mut self,
        at: usize,
        id: u64,
        execute: impl FnOnce(&mut LayoutStore) -> T + 'static,
        event: fn(Result<T, LayoutFailure>) -> OwnershipEvent,
    ) {
        let fate = self.draw_fate(at);
        let latency = self.first().draw_latency();
        if fate != Fate::Answered {
            self.first().count_event("failed requests for the layout");
            let delay = if fate == Fate::Refused {
                latency
            } else {
                self.first().rng.u64(..TIMEOUT)
            };
            let failure = LayoutFailure::Unavailable(format!("{fate:?}"));
            self.deliver(delay, at, id, event(Err(failure)));
        }

        let delay = match fate {
            Fate::Answered | Fate::ReplyLost => latency,
            Fate::Late => self.first().rng.u64(..2 * TIMEOUT),
            Fate::Refused | Fate::Lost => return,
        };
        self.defer(delay, move |ranges| {
            let reply = execute(&mut ranges.common.store);
            if fate == Fate::Answered {
                ranges.deliver(latency, at, id, event(Ok(reply)));
            }
        });
    }

    fn draw_fate(&mut self, at: usize) -> Fate {
        use Fate::{Answered, Late, Lost, Refused, ReplyLost};

        if self.is_cut_off(at) {
            Lost
        } else if self.now() < self.common.store.failing_until {
            self.first()
                .draw(&[Answered, Answered, Refused, Lost, ReplyLost, Late])
        } else {
            Answered
        }
    }

    fn is_cut_off(&self, at: usize) -> bool {
        self.all[0].network.is_isolated(at)
    }
}
