//! The sender's list of the channels on which a receiver has missed published messages.
//!
//! The list is sent as a [`Signal::Dropped`], and the receiver then disconnects the subscribers of those channels.

use std::collections::BTreeMap;

use quipu_site::Publication;
use serde_bytes::Bytes;

use crate::net::signal::Signal;

/// The maximum memory of the names, in bytes. Beyond it, all of the site's subscribers are affected.
const MAX_NAMES: usize = 1 << 20;

/// The approximate memory of a name without its bytes.
const OVERHEAD: usize = 64;

/// The time of the latest dropped message of each channel, by the monotonic clock.
#[derive(Default)]
pub(crate) struct Missed {
    channels: BTreeMap<Vec<u8>, u64>,
    memory: usize,
    /// The time of the latest dropped message whose channel is not listed. It affects all channels.
    unlisted: Option<u64>,
}

impl Missed {
    /// Creates a list with a loss on all channels up to a monotonic time, or an empty list for `None`.
    pub(crate) fn until(time: Option<u64>) -> Self {
        Self {
            unlisted: time,
            ..Self::default()
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.channels.is_empty() && self.unlisted.is_none()
    }

    /// Records that a message on a channel was dropped at `now`.
    pub(crate) fn record(&mut self, channel: &[u8], now: u64) {
        if let Some(time) = self.channels.get_mut(channel) {
            *time = now;
        } else if self.memory + OVERHEAD + channel.len() <= MAX_NAMES {
            self.memory += OVERHEAD + channel.len();
            self.channels.insert(channel.to_vec(), now);
        } else {
            self.unlisted = Some(now);
        }
    }

    /// Records an encoded message that may not have arrived. If it is itself a list of dropped messages, its channels
    /// are recorded again. Returns the decoded message if a client published it.
    pub(crate) fn record_undelivered<'a>(
        &mut self,
        message: &'a [u8],
        now: u64,
    ) -> Option<Publication<'a>> {
        if let Some(Signal::Dropped { channels, unlisted }) = Signal::decode(message) {
            for (channel, _) in channels {
                self.record(channel, now);
            }
            if unlisted.is_some() {
                self.unlisted = Some(now);
            }
        }
        Publication::decode(message).inspect(|message| self.record(message.channel, now))
    }

    /// Empties the list, and returns it as an encoded [`Signal::Dropped`], which has ages in place of times. Returns
    /// `None` if it was empty.
    pub(crate) fn take(&mut self, now: impl FnOnce() -> u64) -> Option<Vec<u8>> {
        if self.is_empty() {
            return None;
        }

        let Self {
            channels, unlisted, ..
        } = std::mem::take(self);
        let now = now();
        let channels = channels
            .iter()
            .map(|(name, time)| (Bytes::new(name), now - time))
            .collect();
        let unlisted = unlisted.map(|time| now - time);
        Some(Signal::Dropped { channels, unlisted }.encode())
    }
}

/// Returns true if an encoded message was published by a client, and is not a signal.
pub(crate) fn is_published(message: &[u8]) -> bool {
    Publication::decode(message).is_some()
}
