//! The maintenance of edited strings: folding their edits, and ending conflicts.
//!
//! An edit, such as an `APPEND`, is logged so that concurrent edits can be put in one order. *Folding* makes it a
//! part of the value. An edit that arrives after that can make sites differ. One site ends such a *conflict* by
//! rewriting the string.

use quipu_crdt::NodeName;
use serde_bytes::Bytes;

use super::Store;
use super::races::{RaceKind, record_inexact};
use super::sums::borrowed;
use crate::causal::{Dot, History, Version, interval};
use crate::keyspace::EditConflict;
use crate::mode::Mode;
use crate::types::{Change, Scalar, Target};

/// The progress that each of several sites has reached.
#[derive(Clone, Debug, Default)]
pub struct CommonProgress {
    /// The changes that all of these sites have. This store must also have every change that they had at
    /// that point, so that these changes are causally stable.
    pub version: Version,
    /// The time that their clocks had reached by then. None of them can still set an earlier expiry.
    pub time: u64,
}

impl CommonProgress {
    /// Returns true if all of these sites have a change, and their clocks are past the [`interval`] in which it was
    /// made. The times of changes are rounded to such intervals.
    fn has(&self, dot: Dot, history: &History) -> bool {
        dot.number() <= self.version.of(history.id(dot.incarnation()))
            && history.time(dot) < interval(self.time)
    }
}

/// Folds the edits of some strings. `all` is the progress of all other members (`others`), and `present` is
/// the progress of the linked members only. With a shared log, sites can join unnoticed, and `preceding` has the changes
/// that they are certain to receive before they write.
///
/// Once the edits take much memory, `present` suffices for strong keys, to which no absent site can write. A read
/// replica passes no `all`. It then does so for all keys, because it cannot refuse edits.
///
/// Returns the strings that may differ between sites, and whose changes all linked members have. Each comes with a
/// site that has changed it. One member must [rewrite them](rewrite_string). Each new conflict counts as a race.
pub fn fold_edits(
    store: &mut Store,
    others: &[NodeName],
    all: Option<&CommonProgress>,
    present: &CommonProgress,
    preceding: Option<&Version>,
) -> Vec<(Vec<u8>, NodeName)> {
    let history = &store.history;
    let now = store.now;
    let group = store.homes.awaited_raft_group(now);
    let others_may_return = store.former_members_may_return(others);
    let has_many = store.keys.has_many_edits();

    let is_seen_by_group = |dot| group.is_none_or(|group| history.has_seen(group, dot));
    let is_known_by_linked = |dot| present.has(dot, history) && is_seen_by_group(dot);
    let is_known_by_all = |dot| {
        history.stable().has(dot)
            || !others_may_return
                && all.is_some_and(|all| all.has(dot, history))
                && is_seen_by_group(dot)
    };
    let precedes_joins = |dot: Dot| {
        preceding.is_none_or(|version| dot.number() <= version.of(history.id(dot.incarnation())))
    };
    let ignores_absent = |name: &[u8]| all.is_none() || store.homes.mode_of(name) == Mode::Strong;
    let is_stable = |name: &[u8], dot| {
        is_known_by_all(dot) && precedes_joins(dot)
            || has_many && is_known_by_linked(dot) && ignores_absent(name)
    };
    let conflicts = store.keys.fold_edits(&is_stable, history);

    let mut to_rewrite = Vec::new();
    for EditConflict {
        key,
        changes,
        is_new,
    } in conflicts
    {
        let mut sites = changes.iter().map(|dot| history.id(dot.incarnation()).node);
        let me = history.id(store.me).node;
        let site = sites.find(|site| *site != me).unwrap_or(me);
        if is_new {
            record_inexact(
                &mut store.races,
                &store.homes,
                RaceKind::Edit,
                &key,
                site,
                now,
            );
        }
        // Two sites that wait for this write the same edits, so it does not matter which write wins.
        if changes.iter().all(|dot| is_known_by_linked(*dot)) {
            to_rewrite.push((key, site));
        }
    }
    to_rewrite
}

/// Marks an edited string as conflicting, because a read replica may show another value. It is then
/// rewritten.
pub fn mark_string_conflicting(store: &mut Store, key: &[u8]) {
    store
        .keys
        .change_edited_string(key, &Scalar::mark_conflicting);
}

/// Writes a string as this site shows it, so that all sites agree on it again. Any concurrent write wins. If the key
/// has expired or has no value, it is removed instead. If it has another type, only its conflicts are dropped.
pub fn rewrite_string(store: &mut Store, key: &[u8]) {
    match store
        .string(key)
        .map(|string| string.map(std::borrow::Cow::into_owned))
    {
        Ok(Some(value)) => {
            store.refresh(key);
            let increments = store.prepare_removal(key);
            store.change_silently(&Change::Write {
                at: Target::key(key),
                time: 0,
                value: Bytes::new(&value),
                keeps_expiry: true,
                seen: borrowed(&increments),
            });
        }
        Ok(None) => store.clear(key),
        Err(_) => store
            .keys
            .change_edited_string(key, &Scalar::drop_conflicts),
    }
}
