//! The directory id of *parked* units of [stocks](crate::types::stock), which a site without a disk leaves to its next
//! start.
//!
//! Only the shared log can tell that start whether another one has sold them. The id therefore belongs to one log,
//! which is identified by the checksum of its first message. On any other log, as after a restore, the units are lost.
//! A site that begins with a snapshot does not read the first message, so the reserved key records the id too.

use super::Store;
use crate::types::stock::LogIdentity;

/// The field of the reserved key with the [`Parking`].
const FIELD: &[u8] = b"\0parking";

/// The bits that all ids of parked units have.
const PARKED: u64 = 0xffff_ffff << 32;

/// The values of [`Parking::log`] for a log whose first message is unknown, and for one that is yet to begin.
const UNKNOWN_LOG: u64 = 0;
const NEXT_LOG: u64 = 1;

/// The id of the parked units that can be sold, and the log for which that holds.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Parking {
    directory: u64,
    log: u64,
}

impl Parking {
    fn current(store: &Store) -> Self {
        let recorded = Self::recorded(store);
        let LogIdentity::Known(checksum) = store.directories.log() else {
            return recorded;
        };

        let log = PARKED | u64::from(checksum);
        let is_continued = [log, NEXT_LOG].contains(&recorded.log);
        let directory = if is_continued {
            recorded.directory
        } else {
            log
        };
        Self { directory, log }
    }

    fn recorded(store: &Store) -> Self {
        let value = store.reserved_field(FIELD);
        let (directory, log) = value
            .and_then(|value| postcard::from_bytes(&value).ok())
            .unwrap_or((u64::MAX, UNKNOWN_LOG));
        Self { directory, log }
    }

    fn record(self, store: &mut Store) {
        if self != Self::recorded(store) {
            let value = postcard::to_vec(&(self.directory, self.log));
            store.write_reserved(FIELD, &value.expect("numbers can be encoded"));
        }
    }
}

/// Records the identity of this site's shared log for the sites that start later.
pub fn record_parking(store: &mut Store) {
    Parking::current(store).record(store);
}

/// Makes all parked units lost, because the shared log has lost its messages up to a position.
pub fn void_parking(store: &mut Store, position: u64) {
    let current = Parking::current(store);
    let directory = PARKED | (current.log ^ position);
    Parking {
        directory,
        ..current
    }
    .record(store);
}

/// Keeps the parked units on sale in the next shared log. The store must have all changes of the present one.
pub fn carry_parking(store: &mut Store) {
    Parking {
        log: NEXT_LOG,
        ..Parking::current(store)
    }
    .record(store);
}

/// Returns the id of the parked units that can be sold.
pub(crate) fn parking_directory(store: &Store) -> u64 {
    Parking::current(store).directory
}

/// Returns true for an id of parked units, whether or not they can be sold.
pub(crate) const fn is_parking(directory: u64) -> bool {
    directory & PARKED == PARKED
}
