//! The directory id under which the elected home owns units of [stocks](crate::types::stock).
//!
//! A Raft group knows all its sales, as a data directory does, so it can own a share. The entry that ends the group
//! names a directory as the *heir* of all its shares. A group that is ended by force has no heir. It may still be
//! selling, so its units are lost.
//!
//! The group cannot sell from the leader's share, because the leader's real store would not see an uncommitted sale. It
//! cannot ask for units on demand either, because a script cannot wait.

use super::Store;
use crate::mode::Mode;
use crate::types::raft_group::ELECTED;

/// Returns the directory id of the active Raft group. One that has ended and become active again has a new id.
pub(crate) fn elected_directory(store: &Store) -> Option<u64> {
    let group = store.homes.raft_group()?.id;
    let is_superseded = store.draft.is_on() && group != store.id();
    if is_superseded {
        return None;
    }
    (group.incarnation..u64::MAX).find(|directory| heir_of(store, *directory).is_none())
}

/// Returns true if all commands on a key run at the elected home.
pub(crate) fn is_sold_by_elected_home(store: &Store, name: &[u8]) -> bool {
    let home = store.homes.home_of(name);
    home.is_some_and(|(_, home)| home.site == ELECTED) && store.homes.mode_of(name) == Mode::Strong
}

/// Returns the site and the directory id that have inherited the shares of a Raft group.
pub(crate) fn heir_of(store: &Store, directory: u64) -> Option<(String, u64)> {
    let value = store.reserved_field(heir_field(directory).as_bytes())?;
    let (heir, site) = value.split_first_chunk()?;
    let site = String::from_utf8_lossy(site).into_owned();
    Some((site, u64::from_be_bytes(*heir)))
}

/// Leaves the shares of a draft's ended Raft group to the site `home`, or to the leader if that is no known site.
pub(super) fn name_heir(draft: &mut Store, directory: u64, home: &str) {
    let Some(leader) = draft.draft.leader() else {
        return;
    };

    for site in [home, leader.as_str()] {
        if let Some(heir) = draft.directories.directory_id_of(site) {
            let value = [&heir.to_be_bytes(), site.as_bytes()].concat();
            return draft.write_reserved(heir_field(directory).as_bytes(), &value);
        }
    }
}

fn heir_field(directory: u64) -> String {
    format!("\0heir:{directory:016x}")
}
