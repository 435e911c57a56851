//! The owners of shares: data directories, the elected home, and the sites that have parked units.

use std::borrow::Cow;

use crate::store::Store;
use crate::store::elected_share::{elected_directory, heir_of, is_sold_by_elected_home};
use crate::store::parking::{is_parking, parking_directory};
use crate::types::raft_group::ELECTED;
use crate::types::stock::{LogIdentity, StockShare};

/// The share that gets some units, in any generation.
pub(crate) struct Receiver {
    pub(super) site: String,
    /// 0 if the directory has no id yet.
    pub(crate) directory: u64,
}

impl Receiver {
    /// Returns the share for the units that this store adds to a stock. That is the elected home's if only that sells
    /// the stock. Otherwise it is this site's, or in a draft the leader's.
    pub(crate) fn of(store: &Store, name: &[u8]) -> Self {
        let (site, directory) = if is_sold_by_elected_home(store, name)
            && let Some(directory) = elected_directory(store)
        {
            (ELECTED.to_owned(), directory)
        } else if let Some(leader) = store.draft.leader() {
            let directory = store.directories.directory_id_of(leader.as_str());
            (leader.to_string(), directory.unwrap_or(0))
        } else {
            (store.id().node.to_string(), store.directories.own())
        };
        Self { site, directory }
    }
}

/// Returns true if only this store may take units from a share.
pub(super) fn is_own(store: &Store, share: &StockShare) -> bool {
    let directories = &store.directories;
    if share.site == ELECTED {
        return match heir_of(store, share.directory) {
            Some((_, heir)) => directories.is_own(heir),
            None => store.draft.is_on() && elected_directory(store) == Some(share.directory),
        };
    }

    directories.is_own(share.directory)
        || is_parking(share.directory)
            && directories.log() != LogIdentity::Absent
            && share.directory == parking_directory(store)
            && share.site == store.id().node.as_str()
}

/// Returns the site that owns a share other than this store's, or [`ELECTED`]. The site need not be a member.
pub(super) fn owner_of<'a>(store: &'a Store, share: &'a StockShare) -> Option<Cow<'a, str>> {
    let directories = &store.directories;
    let is_current = if is_parking(share.directory) {
        share.directory == parking_directory(store)
    } else if share.site != ELECTED {
        return directories
            .owner_of(&share.site, share.directory)
            .map(Cow::from);
    } else if let Some((site, heir)) = heir_of(store, share.directory) {
        return directories
            .owner_of(&site, heir)
            .map(|owner| owner.to_owned().into());
    } else {
        elected_directory(store) == Some(share.directory)
    };
    is_current.then(|| share.site.as_str().into())
}
