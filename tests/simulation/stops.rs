//! Clean stops: a site that its operator stops loses no element, whether it is the home or not.

use crate::world::World;

/// A site with an outdated home map cancels a request at the former home, after the current home has popped an element
/// for it.
#[test]
fn a_former_home_does_not_answer_a_cancellation() {
    let class = crate::CLASSES
        .into_iter()
        .find(|class| class.name == "clean stops and lost messages");
    assert_eq!(
        crate::run(class.expect("the class exists"), 2276, None),
        Ok(())
    );
}

/// Longest time that a stopping site needs to drain its requests, or to pass its changes on, in milliseconds.
const MAX_DRAIN: u64 = 60_000;

impl World {
    /// Withdraws the requests of the blocked clients of a site that stops, waits for the results of all its requests,
    /// and closes the site to new ones. Returns true if none remains, and false if the home of one is not linked.
    pub(crate) fn drain(&mut self, at: usize) -> bool {
        self.site(at).recall_requests();
        self.trace(|| format!("s{at} recalls its requests"));
        self.run_until("the requests are drained", |world| {
            !world
                .site(at)
                .undrained_requests()
                .any(|is_linked| is_linked)
        });
        self.site(at).close_to_requests();
        self.site(at).undrained_requests().next().is_none()
    }

    /// Waits until the linked sites have the WAL of a site that stops.
    pub(crate) fn await_wal_replication(&mut self, at: usize) {
        let end = quipu_site::Wal::end(&self.machines[at].directory.wal);
        self.run_until("the linked sites have the WAL", |world| {
            world
                .site(at)
                .peers()
                .all(|(_, peer)| !peer.is_linked() || peer.confirmed_offset() >= end)
        });
    }

    /// Advances the time, runs the sites and delivers their messages until `is_reached`. Records a violation that names
    /// `wait_for` if that takes longer than [`MAX_DRAIN`].
    fn run_until(&mut self, wait_for: &str, is_reached: impl Fn(&mut Self) -> bool) {
        let limit = self.now + MAX_DRAIN;
        while !is_reached(self) {
            if self.now >= limit {
                self.violation
                    .get_or_insert(format!("a stop times out before {wait_for}"));
                return;
            }
            // Delays last for seconds.
            self.now += if self.delays.is_empty() { 20 } else { 200 };
            self.running()
                .into_iter()
                .for_each(|site| self.run_round(site));
            while self.deliver() {}
        }
    }
}
