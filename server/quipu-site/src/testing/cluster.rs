//! Several sites, with their clocks and the network between them.

use std::collections::VecDeque;

use super::TestSite;
use crate::protocol::{MonotonicTime, WallTime};
use crate::{Effect, Input, Now};

/// The maximum number of sites.
const MAX_SITES: usize = 4;

/// Sites whose messages arrive after `delay`. A test adds its own steps as methods for its `Model`.
pub(crate) struct Cluster<Model> {
    pub(crate) sites: Vec<TestSite>,
    /// The true time.
    pub(crate) now: Now,
    /// The milliseconds by which each site's wall clock is ahead.
    pub(crate) skews: [i64; MAX_SITES],
    /// The same for the monotonic clocks.
    pub(crate) monotonic_skews: [u64; MAX_SITES],
    pub(crate) delay: u64,
    /// The sites whose messages are lost, although their links stay.
    pub(crate) isolated: Vec<usize>,
    /// The pairs of sites that lose each other's messages.
    pub(crate) cut: Vec<[usize; 2]>,
    /// All effects other than messages, each with its site.
    pub(crate) effects: Vec<(usize, Effect)>,
    /// The messages on their way, each with the time of its arrival, its sender and its receiver.
    network: VecDeque<(MonotonicTime, usize, usize, Vec<u8>)>,
    /// The state of the test.
    pub(crate) model: Model,
}

impl<Model> Cluster<Model> {
    /// Creates a cluster of sites without links. All clocks show `millis`.
    pub(crate) fn of(sites: Vec<TestSite>, millis: u64, model: Model) -> Self {
        Self {
            sites,
            now: Now {
                wall: WallTime(millis),
                monotonic: MonotonicTime(millis),
            },
            skews: [0; MAX_SITES],
            monotonic_skews: [0; MAX_SITES],
            delay: 0,
            isolated: Vec::new(),
            cut: Vec::new(),
            effects: Vec::new(),
            network: VecDeque::new(),
            model,
        }
    }

    pub(crate) fn advance(&mut self, millis: u64) {
        self.now.wall += millis;
        self.now.monotonic += millis;
    }

    pub(crate) fn clocks(&self, at: usize) -> Now {
        Now {
            wall: WallTime(self.now.wall.0.saturating_add_signed(self.skews[at])),
            monotonic: self.now.monotonic + self.monotonic_skews[at],
        }
    }

    /// Links two sites, unless they are linked.
    pub(crate) fn link(&mut self, one: usize, other: usize) {
        let [here, there] = self.sites.get_disjoint_mut([one, other]).unwrap();
        if !here.peers.is_linked(there.name()) {
            here.connect(there);
        }
    }

    /// Ends the link of two sites, and loses its messages.
    pub(crate) fn unlink(&mut self, one: usize, other: usize) {
        self.network
            .retain(|(_, from, to, _)| ![[one, other], [other, one]].contains(&[*from, *to]));
        for (at, peer) in [(one, other), (other, one)] {
            self.step(at, Input::Unlinked(self.sites[peer].name()));
        }
    }

    /// Passes an input to a site, and then delivers all messages that are due, including the answers to those.
    pub(crate) fn step(&mut self, at: usize, input: Input<'_>) {
        self.step_and_send(at, input);
        let now = self.now.monotonic;
        while let Some((_, from, to, message)) =
            self.network.pop_front_if(|(time, ..)| *time <= now)
        {
            self.step_and_send(to, Input::Received(self.sites[from].name(), &message));
        }
    }

    /// Offers the link from one site to another room for some bytes.
    pub(crate) fn fill_link(&mut self, from: usize, to: usize, room: usize) {
        self.step(from, Input::Writable(self.sites[to].name(), room));
    }

    /// Passes an input to a site, and returns its messages with their receivers, without delivering them.
    pub(crate) fn step_alone(&mut self, at: usize, input: Input<'_>) -> Vec<(usize, Vec<u8>)> {
        self.sites[at].now = self.clocks(at);
        let mut messages = Vec::new();
        for effect in self.sites[at].step_and_save(input) {
            match effect {
                Effect::Send(name, message) => {
                    let to = self.sites.iter().position(|site| site.name() == name);
                    messages.extend(to.map(|to| (to, message.into_vec())));
                }
                other => self.effects.push((at, other)),
            }
        }
        messages
    }

    /// Returns how often a site has shown its operator this state of a link.
    pub(crate) fn count_link_states(&self, state: &str) -> usize {
        let is_shown = |(_, effect): &&(usize, Effect)| matches!(effect, Effect::LinkState(_, shown) if shown == state);
        self.effects.iter().filter(is_shown).count()
    }

    fn step_and_send(&mut self, from: usize, input: Input<'_>) {
        for (to, message) in self.step_alone(from, input) {
            let is_cut = self.cut.contains(&[from, to]) || self.cut.contains(&[to, from]);
            if !is_cut && !self.isolated.contains(&from) && !self.isolated.contains(&to) {
                self.network
                    .push_back((self.now.monotonic + self.delay, from, to, message));
            }
        }
    }
}
