//! The numbers of subscribers at other sites, for `PUBLISH` and `PUBSUB NUMSUB`.
//!
//! Linked sites send each other the numbers that have changed, so `PUBLISH` needs no round trip.

use std::collections::BTreeMap;

use quipu_site::Message;
use quipu_store::ordered;
use serde_bytes::Bytes;

use crate::pubsub::channels::Channels;

/// The first format whose releases know [`Message::Subscribers`].
const FIRST_FORMAT: u8 = 5;

/// The size at which a message is full, in bytes. Each name counts with a fixed overhead.
const MAX_MESSAGE: usize = 1 << 16;
const NAME_OVERHEAD: usize = 64;

/// True for a pattern, and the name.
type Topic = (bool, Vec<u8>);

/// The subscribers that the two sites of a link know of.
#[derive(Default)]
pub(crate) struct Subscribers {
    /// The numbers at the other site.
    theirs: BTreeMap<Topic, u64>,
    /// The names whose number here has changed, each with true if the other site knows of no subscriber.
    /// `None` if that site runs an earlier release.
    unsent: Option<BTreeMap<Topic, bool>>,
}

impl Subscribers {
    /// Returns the state of a new link to a site that reads formats up to `newest`.
    pub(crate) fn new(channels: &Channels, newest: u8) -> Self {
        let names = channels.all().map(|(is_pattern, name)| ((is_pattern, name.to_vec()), true));
        let unsent = (newest >= FIRST_FORMAT).then(|| ordered::collect(names));
        Self { theirs: BTreeMap::new(), unsent }
    }

    /// Returns true if the other site knows all numbers.
    pub(crate) fn are_sent(&self) -> bool {
        self.unsent.as_ref().is_none_or(BTreeMap::is_empty)
    }

    /// Returns the next message with changed numbers, if there are any.
    pub(crate) fn message(&mut self, channels: &Channels) -> Option<Vec<u8>> {
        let unsent = self.unsent.as_mut().filter(|unsent| !unsent.is_empty())?;
        let mut names = Vec::new();
        let mut size = 0;
        while size < MAX_MESSAGE
            && let Some((name, _)) = unsent.pop_first()
        {
            size += NAME_OVERHEAD + name.1.len();
            names.push(name);
        }
        let number = |(is_pattern, name): &Topic| channels.subscribers_of(*is_pattern, name) as u64;
        let numbers = names.iter().map(|name| (name.0, Bytes::new(&name.1), number(name)));
        Some(Message::Subscribers(numbers.collect()).encode())
    }

    pub(crate) fn learn(&mut self, numbers: Vec<(bool, Vec<u8>, u64)>) {
        for (is_pattern, name, number) in numbers {
            if number == 0 {
                self.theirs.remove(&(is_pattern, name));
            } else {
                self.theirs.insert((is_pattern, name), number);
            }
        }
    }

    /// Returns true unless the other site is known to have no subscriber of a channel.
    pub(crate) fn may_receive(&self, channel: &[u8]) -> bool {
        self.unsent.is_none() || self.receivers_of(channel) > 0
    }

    /// Frees the state of an ended link. The subscribers of a site that `is_gone` miss nothing.
    pub(crate) fn end(&mut self, is_gone: bool) {
        self.unsent = None;
        if is_gone {
            self.theirs.clear();
        }
    }

    /// Notes that the number of subscribers here has grown or shrunk by one, to `number`.
    pub(crate) fn note(&mut self, is_pattern: bool, name: &[u8], number: usize, has_grown: bool) {
        let Some(unsent) = &mut self.unsent else { return };
        // Short subscriptions leave nothing behind, so a slow link holds no more names than both sites know.
        let name = (is_pattern, name.to_vec());
        let is_unknown = unsent.remove(&name).unwrap_or(has_grown && number == 1);
        if number > 0 || !is_unknown {
            unsent.insert(name, is_unknown);
        }
    }

    pub(crate) fn subscribers_of(&self, channel: &[u8]) -> u64 {
        self.theirs.get(&(false, channel.to_vec())).copied().unwrap_or(0)
    }

    /// Returns the number of clients at the other site that receive a message, as Redis counts them.
    pub(crate) fn receivers_of(&self, channel: &[u8]) -> u64 {
        let patterns = self.theirs.range((true, Vec::new())..);
        let matching = patterns.filter(|((_, pattern), _)| quipu_store::fits(pattern, channel));
        self.subscribers_of(channel) + matching.map(|(_, number)| number).sum::<u64>()
    }
}
