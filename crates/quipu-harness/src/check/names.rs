//! The names in replies: which changes an operation reports as made and removed, and whether that can be true.
//!
//! Each change has a unique name, and each removal names the changes that it removed. From the names, a checker derives
//! exactly what must be present. It verifies them first: the name of a new change must be new, and the name of a
//! removed change must belong to one that may have been present.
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

/// The request of an operation: the contribution it makes, and those it removes.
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
    fn reaches(&self, key: &K) -> bool {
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
    /// True if it also removed a contribution of an operation without an answer, whose name is otherwise unknown.
    pub(crate) unknown: bool,
}

/// The names in all replies of a history.
pub(crate) struct Names<'a, K> {
    history: &'a [Operation],
    asked: &'a BTreeMap<usize, Intent<K>>,
    /// The operation that made the change of each name.
    makers: BTreeMap<&'a str, usize>,
    /// The operations that may have made a contribution whose name is unknown.
    nameless: Vec<usize>,
    /// For each reply, the changes that it names as removed.
    removed: BTreeMap<usize, Removed>,
    /// Replies that cannot be true.
    pub(crate) anomalies: Vec<Anomaly>,
}

impl<'a, K: Ord> Names<'a, K> {
    /// Reads the replies to the operations in `asked`, which are those that may have taken effect.
    pub(crate) fn new(history: &'a [Operation], asked: &'a BTreeMap<usize, Intent<K>>) -> Self {
        let nameless = asked
            .iter()
            .filter(|(op, asked)| asked.makes.is_some() && !history[**op].is_ok())
            .map(|(op, _)| *op);
        let mut names = Self {
            history,
            asked,
            makers: BTreeMap::new(),
            nameless: nameless.collect(),
            removed: BTreeMap::new(),
            anomalies: Vec::new(),
        };
        names.read_made();
        names.read_removed();
        names
    }

    /// The contributions that an operation removed, including those that had been merged into them.
    pub(crate) fn removed_by(&self, op: usize) -> Removed {
        let mut taken = Removed::default();
        let mut seen = BTreeSet::new();
        let mut open = vec![op];
        while let Some(next) = open.pop() {
            let Some(named) = self.removed.get(&next) else {
                continue;
            };
            taken.unknown |= named.unknown;
            for part in named.ops.iter().filter(|part| seen.insert(**part)) {
                taken.ops.push(*part);
                if matches!(self.asked[part].removes, Removes::Merged(_)) {
                    open.push(*part);
                }
            }
        }
        taken
    }

    /// Records which operation made which change, and checks that names are unique.
    fn read_made(&mut self) {
        let mut twice = BTreeSet::new();
        for (index, asked) in self.asked {
            let op = &self.history[*index];
            let Some(change) = op.change() else { continue };
            for name in &*change.added {
                if *self.makers.entry(name).or_insert(*index) != *index {
                    twice.insert(&**name);
                }
            }

            let count = change.added.len();
            if count < *asked.names.start() {
                self.report(UNNAMED, op, "did not name the new change");
            } else if !asked.names.contains(&count) {
                self.report(TOO_MANY, op, &format!("named {count} new changes"));
            }
        }

        if let Some(name) = twice.first() {
            let text = format!(
                "{} used for several changes, e.g. {name}",
                counted(twice.len(), "name")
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
    fn read_removed(&mut self) {
        let mut unknown = BTreeSet::new();
        let mut unnamed: BTreeMap<u16, Vec<usize>> = BTreeMap::new();
        for (index, asked) in self.asked {
            let op = &self.history[*index];
            if op.is_ok() && op.change().is_none() {
                let own = unnamed.entry(op.node).or_default();
                self.removed
                    .insert(*index, self.taken_unnamed(op, asked, own));
                if asked.makes.is_some() {
                    own.push(*index);
                }
                continue;
            }

            let mut taken = Removed::default();
            if let Removes::These(ops) = &asked.removes {
                taken.ops.clone_from(ops);
            }
            for name in op.change().map_or(&[][..], |change| &change.removed) {
                let maker = self.makers.get(&**name).copied();
                let possible = match maker {
                    Some(maker) => maker != *index && self.may_have_removed(op, asked, maker),
                    None => self
                        .nameless
                        .iter()
                        .any(|maker| self.may_have_removed(op, asked, *maker)),
                };
                if !possible {
                    self.report(
                        FOREIGN,
                        op,
                        &format!("named {name} as removed, which cannot have been present"),
                    );
                } else if !matches!(asked.removes, Removes::These(_)) {
                    taken.ops.extend(maker);
                    taken.unknown |= maker.is_none();
                }
                if maker.is_none() {
                    unknown.insert(&**name);
                }
            }
            self.removed.insert(*index, taken);
        }

        if unknown.len() > self.nameless.len() {
            let many = unknown.len();
            let few = self.nameless.len();
            let text = format!(
                "replies name unacknowledged changes as removed: {many}, although only {few} can have been made"
            );
            self.anomalies.push(Anomaly {
                kind: FOREIGN,
                text,
            });
        }
    }

    /// Returns the changes removed by an operation whose reply has no names. `own` holds the changes that its node has
    /// acknowledged and not removed.
    fn taken_unnamed(&self, op: &Operation, asked: &Intent<K>, own: &mut Vec<usize>) -> Removed {
        if matches!(asked.removes, Removes::Merged(_)) {
            return Removed::default();
        }
        let is_taken = |maker: &mut usize| {
            self.history[*maker].completed < op.invoked && self.may_have_removed(op, asked, *maker)
        };
        Removed {
            ops: own.extract_if(.., is_taken).collect(),
            unknown: true,
        }
    }

    /// True if `op` can have removed the contribution of `maker`: the key matches, and `maker` began before `op` ended.
    fn may_have_removed(&self, op: &Operation, asked: &Intent<K>, maker: usize) -> bool {
        let key = self.asked.get(&maker).and_then(|made| made.makes.as_ref());
        key.is_some_and(|key| asked.removes.reaches(key))
            && self.history[maker].invoked <= op.completed
    }

    fn report(&mut self, kind: &'static str, op: &Operation, what: &str) {
        self.anomalies.push(Anomaly {
            kind,
            text: format!("n{} acknowledged \"{}\" but {what}", op.node, op.action),
        });
    }
}
