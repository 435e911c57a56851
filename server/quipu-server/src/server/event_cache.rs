//! The latest encoded events of large values, which all HTTP readers of a key share.
//!
//! Each reader still reads the key with its own permissions. Only the conversion to JSON is saved, which takes most of the
//! time. An event is found by the reply from which it was made, so it is never stale.

use std::collections::BTreeMap;
use std::rc::Rc;

/// The size of a reply from which its event is kept, in bytes.
const MIN_REPLY: usize = 512;

/// The maximum size of all replies and events, in bytes.
const MAX_BYTES: usize = 4 << 20;

/// The events since the latest tick, by the command that has read the value.
#[derive(Default)]
pub(crate) struct EventCache {
    events: BTreeMap<Vec<u8>, (Vec<u8>, Rc<str>)>,
    bytes: usize,
}

impl EventCache {
    /// Returns the event for the reply to a command. Calls `encode` unless it is cached.
    pub(crate) fn get_or_encode(
        &mut self,
        command: &[u8],
        reply: Vec<u8>,
        encode: impl FnOnce(&[u8]) -> String,
    ) -> Rc<str> {
        if let Some((_, event)) = self
            .events
            .get(command)
            .filter(|(known, _)| *known == reply)
        {
            return Rc::clone(event);
        }

        let event: Rc<str> = encode(&reply).into();
        let size = command.len() + reply.capacity() + event.len();
        if reply.len() >= MIN_REPLY && size <= MAX_BYTES {
            if self.bytes + size > MAX_BYTES {
                self.clear();
            }
            self.bytes += size;
            self.events
                .insert(command.to_vec(), (reply, Rc::clone(&event)));
        }
        event
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_shared_only_for_the_same_command_and_reply() {
        let mut cache = EventCache::default();
        let mut get = |command: &str, byte: u8, event: &str| {
            cache.get_or_encode(command.as_bytes(), vec![byte; MIN_REPLY], |_| {
                event.to_owned()
            })
        };
        assert_eq!(&*get("a", 1, "first"), "first");
        assert_eq!(&*get("b", 1, "other key"), "other key");
        assert_eq!(&*get("a", 1, "not encoded"), "first");
        assert_eq!(&*get("a", 2, "changed"), "changed");
    }
}
