//! The version that a site confirms to others. They may delete their WALs up to it, and `WAIT` counts on it.

use std::num::NonZeroU64;

use quipu_crdt::{Dot, Lattice, VersionVector};

use crate::Site;
use crate::wal::Wal;

/// The latest version whose changes survive the end of the process.
#[derive(Debug, Default)]
pub(crate) struct Confirmed {
    version: VersionVector,
    /// A later version, and the end of the WAL at that time.
    next: Option<(u64, VersionVector)>,
}

impl Confirmed {
    /// Creates the state of a site that has read this version from its directory.
    pub(crate) const fn new(version: VersionVector) -> Self {
        Self { version, next: None }
    }
}

impl Site {
    /// Returns true if the WAL is not written up to its end yet, and a heartbeat must follow once it is.
    pub const fn has_unconfirmed(&self) -> bool {
        self.confirmed.next.is_some()
    }

    /// Returns the version for a heartbeat. The site's own changes always count: others must know them before they remove
    /// expired keys.
    pub(crate) fn confirmed(&mut self, wal: &impl Wal) -> VersionVector {
        let (me, now, written) = (self.store.id(), self.store.version(), wal.written());
        let Confirmed { version, next } = &mut self.confirmed;
        if let Some((_, reached)) = next.take_if(|(end, _)| *end <= written) {
            *version = reached;
        }
        let own = NonZeroU64::new(now.of(me)).map(|number| VersionVector::up_to(Dot::new(me, number)));
        if wal.end() <= written {
            (*version, *next) = (now, None);
        } else if next.is_none() {
            *next = Some((wal.end(), now));
        }
        version.clone().joined(&own.unwrap_or_default())
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use quipu_crdt::wire;
    use quipu_store::{Frame, Replies};

    use super::*;
    use crate::snapshot::tests::site;
    use crate::{Effect, Entry, Input, MemoryWal, Message, Now};

    /// A WAL of which a part is written.
    pub(crate) struct Unwritten(pub(crate) MemoryWal, pub(crate) u64);

    impl Wal for Unwritten {
        fn begin(&self) -> u64 {
            self.0.begin()
        }

        fn end(&self) -> u64 {
            self.0.end()
        }

        fn written(&self) -> u64 {
            self.1
        }

        fn read(&mut self, position: u64) -> Option<Entry<'_>> {
            self.0.read(position)
        }

        fn append(&mut self, frame: Frame, now: u64) {
            self.0.append(frame, now);
        }
    }

    /// Returns the version that a site reports to another one.
    fn reported(site: &mut Site, wal: &mut Unwritten) -> VersionVector {
        let mut out = Vec::new();
        site.step(Input::Room("tokyo".into(), 0), wal, Now::default(), &mut out);
        let version = out.iter().find_map(|effect| match effect {
            Effect::Send(_, message) => match Message::decode(message)? {
                Message::Heartbeat { version, .. } => wire::decode(version).ok(),
                _ => None,
            },
            _ => None,
        });
        version.unwrap()
    }

    #[test]
    fn changes_of_others_are_confirmed_once_they_are_written() {
        let (mut paris, mut tokyo) = (site("paris"), site("tokyo"));
        assert_eq!(paris.link(&tokyo.hello(0, Vec::new())), Ok(true));
        let mut wal = Unwritten(MemoryWal::default(), 0);
        let (me, id) = (paris.store.id(), tokyo.store.id());
        let mut learn = |paris: &mut Site, wal: &mut Unwritten| {
            tokyo.store.execute(&[b"INCR", b"n"], &mut Replies::default());
            let frames: Vec<Frame> = tokyo.store.take_frames().collect();
            let last = frames.last().unwrap().last;
            for frame in frames {
                paris.learn(frame.bytes, wal, Now::default()).unwrap();
            }
            last
        };
        let first = learn(&mut paris, &mut wal);
        let early = reported(&mut paris, &mut wal);
        assert_eq!((early.of(me), early.of(id)), (paris.store.version().of(me), 0));
        assert!(paris.has_unconfirmed());
        wal.1 = wal.end();
        learn(&mut paris, &mut wal);
        // More follows all the time, but what is written is confirmed.
        assert_eq!(reported(&mut paris, &mut wal).of(id), first);
        wal.1 = wal.end();
        assert_eq!(reported(&mut paris, &mut wal), paris.store.version());
        assert!(!paris.has_unconfirmed());
    }
}
