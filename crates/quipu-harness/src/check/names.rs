//! Validates the names of changes in replies, and derives which contributions ([`super::ledger`]) each operation
//! removed.
//!
//! A node gives each change a unique *name*, like the tag in an observed-remove set, and each removal names the changes
//! that it removed. From the names, a checker derives exactly what must be present. It verifies them first: the name of
//! a new change must be new, and the name of a removed change must belong to one that may have been present.
//!
//! Some servers acknowledge without names. Such a removal has certainly removed what its own node had acknowledged
//! before, and possibly any other change that was present.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use super::finals::Anomaly;
use crate::history::Operation;
use crate::text::counted;

/// The kind of failure for a duplicate name. It can cause any other anomaly.
const NAMED_TWICE: &str = "two changes have the same name";
const UNNAMED: &str = "a reply to a change does not name the new change";
const TOO_MANY: &str = "a reply names too many new changes";
const FOREIGN: &str = "a reply names a removed change that cannot have been present";

/// The effect that an operation requests: the contribution that it makes, and those that it removes.
pub(crate) struct Intent<K> {
    /// The key under which it contributes something.
    pub(crate) makes: Option<K>,
    /// The number of new changes that its reply may name.
    pub(crate) names: RangeInclusive<usize>,
    /// The contributions that it removes.
    pub(crate) removes: Removes<K>,
}

/// The contributions that an operation removes.
pub(crate) enum Removes<K> {
    /// No contribution is removed. Those that the reply names under the key are merged into the new one, and are later
    /// removed with it.
    Merged(K),
    /// All contributions that its node has under a key.
    Under(K),
    /// All contributions that its node has.
    Everything,
    /// The contributions of these operations, whatever the reply names.
    These(Vec<usize>),
}

impl<K: Ord> Removes<K> {
    /// True if the operation may remove or merge contributions under the key.
    fn covers(&self, key: &K) -> bool {
        match self {
            Self::Merged(own) | Self::Under(own) => own == key,
            Self::Everything | Self::These(_) => true,
        }
    }
}

/// The contributions that an operation removed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Removed {
    /// The operations that had made them.
    pub(crate) ops: Vec<usize>,
    /// True if it may have removed further contributions: its reply has no names, or names a change of an operation
    /// without an answer.
    pub(crate) unknown: bool,
}

/// The names in all replies of a history.
pub(crate) struct Names<'a, K> {
    history: &'a [Operation],
    intents: &'a BTreeMap<usize, Intent<K>>,
    /// The operation that made the change of each name.
    makers: BTreeMap<&'a str, usize>,
    /// The unacknowledged operations that may have made a contribution, whose name is therefore unknown.
    nameless: Vec<usize>,
    /// For each reply, the changes that it names as removed.
    removed: BTreeMap<usize, Removed>,
    /// Replies that cannot be true.
    pub(crate) anomalies: Vec<Anomaly>,
}

impl<'a, K: Ord> Names<'a, K> {
    /// Reads the replies to the operations in `intents`, which are those that may have taken effect.
    pub(crate) fn new(history: &'a [Operation], intents: &'a BTreeMap<usize, Intent<K>>) -> Self {
        let nameless = intents
            .iter()
            .filter(|(op, intent)| intent.makes.is_some() && !history[**op].is_ok())
            .map(|(op, _)| *op);
        let mut names = Self {
            history,
            intents,
            makers: BTreeMap::new(),
            nameless: nameless.collect(),
            removed: BTreeMap::new(),
            anomalies: Vec::new(),
        };
        names.record_added();
        names.record_removed();
        names
    }

    /// The contributions that an operation removed, including those that had been merged into them.
    pub(crate) fn removed_by(&self, op: usize) -> Removed {
        let mut removed = Removed::default();
        let mut seen = BTreeSet::new();
        let mut pending = vec![op];
        while let Some(next) = pending.pop() {
            let Some(named) = self.removed.get(&next) else {
                continue;
            };
            removed.unknown |= named.unknown;
            for part in named.ops.iter().filter(|part| seen.insert(**part)) {
                removed.ops.push(*part);
                if matches!(self.intents[part].removes, Removes::Merged(_)) {
                    pending.push(*part);
                }
            }
        }
        removed
    }

    /// Records which operation made which change, and checks that names are unique.
    fn record_added(&mut self) {
        let mut duplicates = BTreeSet::new();
        for (index, intent) in self.intents {
            let op = &self.history[*index];
            let Some(change) = op.change() else { continue };
            for name in &*change.added {
                if *self.makers.entry(name).or_insert(*index) != *index {
                    duplicates.insert(&**name);
                }
            }

            let count = change.added.len();
            if count < *intent.names.start() {
                self.report(UNNAMED, op, "did not name the new change");
            } else if !intent.names.contains(&count) {
                self.report(TOO_MANY, op, &format!("named {count} new changes"));
            }
        }

        if let Some(name) = duplicates.first() {
            let text = format!(
                "{} used for several changes, e.g. {name}",
                counted(duplicates.len(), "name")
            );
            self.anomalies.insert(
                0,
                Anomaly {
                    kind: NAMED_TWICE,
                    text,
                },
            );
        }
    }

    /// Records which changes each reply names as removed, and checks that they can have been present.
    fn record_removed(&mut self) {
        let mut unknown = BTreeSet::new();
        let mut unnamed: BTreeMap<u16, Vec<usize>> = BTreeMap::new();
        for (index, intent) in self.intents {
            let op = &self.history[*index];
            if op.is_ok() && op.change().is_none() {
                let own = unnamed.entry(op.node).or_default();
                self.removed
                    .insert(*index, self.remove_unnamed(op, intent, own));
                if intent.makes.is_some() {
                    own.push(*index);
                }
                continue;
            }

            let mut removed = Removed::default();
            if let Removes::These(ops) = &intent.removes {
                removed.ops.clone_from(ops);
            }
            for name in op.change().map_or(&[][..], |change| &change.removed) {
                let maker = self.makers.get(&**name).copied();
                let possible = match maker {
                    Some(maker) => maker != *index && self.may_have_removed(op, intent, maker),
                    None => self
                        .nameless
                        .iter()
                        .any(|maker| self.may_have_removed(op, intent, *maker)),
                };
                if !possible {
                    self.report(
                        FOREIGN,
                        op,
                        &format!("named {name} as removed, which cannot have been present"),
                    );
                } else if !matches!(intent.removes, Removes::These(_)) {
                    removed.ops.extend(maker);
                    removed.unknown |= maker.is_none();
                }
                if maker.is_none() {
                    unknown.insert(&**name);
                }
            }
            self.removed.insert(*index, removed);
        }

        if unknown.len() > self.nameless.len() {
            let named_count = unknown.len();
            let possible_count = self.nameless.len();
            let text = format!(
                "replies name unacknowledged changes as removed: {named_count}, although only {possible_count} can have been made"
            );
            self.anomalies.push(Anomaly {
                kind: FOREIGN,
                text,
            });
        }
    }

    /// Returns the changes removed by an operation whose reply has no names, and takes them out of `own`, which holds
    /// the changes that its node has acknowledged and not yet removed.
    fn remove_unnamed(&self, op: &Operation, intent: &Intent<K>, own: &mut Vec<usize>) -> Removed {
        if matches!(intent.removes, Removes::Merged(_)) {
            return Removed::default();
        }
        let is_removed = |maker: &mut usize| {
            self.history[*maker].completed < op.invoked && self.may_have_removed(op, intent, *maker)
        };
        Removed {
            ops: own.extract_if(.., is_removed).collect(),
            unknown: true,
        }
    }

    /// True if `op` can have removed the contribution of `maker`: the key matches, and `maker` began before `op` ended.
    fn may_have_removed(&self, op: &Operation, intent: &Intent<K>, maker: usize) -> bool {
        let key = self
            .intents
            .get(&maker)
            .and_then(|made| made.makes.as_ref());
        key.is_some_and(|key| intent.removes.covers(key))
            && self.history[maker].invoked <= op.completed
    }

    /// Records an anomaly in the reply to `op`. `what` completes the sentence "n0 acknowledged … but".
    fn report(&mut self, kind: &'static str, op: &Operation, what: &str) {
        self.anomalies.push(Anomaly {
            kind,
            text: format!("n{} acknowledged \"{}\" but {what}", op.node, op.action),
        });
    }
}
