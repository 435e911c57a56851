//! The specification: all executed commands, the changes that each had seen, and the data that must result.
//!
//! A command removes the changes that it [covers](Change::covers) and [had seen](had_seen). Every other change is
//! *live*, and counts exactly once. A pair `(usize, &Operation)` is an operation with its index in the history. Content
//! is compared as text, in which `-` stands for a missing value.
//!
//! A key's first letter gives its kind: `h` is a hash, `z` a sorted set, `q` a list, `s` a set, `b` a bitmap, `l` a
//! long string, `p` a `HyperLogLog`, `o` a counter with idempotency ids, and `e` a counter with an expiry. An `x` key
//! has an expiry and values that are never used twice; `expiry.rs` checks it.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::ReplicaId;
use quipu_store::{Frame, Version};

use super::durability::OpenBarrier;

/// An expiry that never comes.
const NEVER: u64 = u64::MAX;

/// The effect of a command on one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// Increments the string (`None`), or a hash field or a member's score.
    Step(Option<u8>, i64),
    /// Increments the string, unless this idempotency id has already been applied.
    Once(u8, i64),
    /// Overwrites the string (`None`), or a hash field or a member's score.
    Write(Option<u8>, i64),
    /// Writes a score, unless the member has a higher one.
    Raise(u8, i64),
    /// Removes the key or a field.
    Clear(Option<u8>),
    /// Removes all keys, and the idempotency ids that they remember.
    Flush,
    /// Removes the key because it has expired.
    Expired,
    /// Adds a member to a set, or sets a bit.
    Add(u8),
    /// Removes a member from a set, or clears a bit.
    Remove(u8),
    /// Sets the expiry of an `e` key. `u64::MAX` removes it.
    Expire(u64),
    /// Adds an element to a `HyperLogLog`.
    Sketch(usize),
    /// Overwrites a long string. A patch is recorded this way too, with the whole text that results at its site.
    Text(String),
    /// Changes a part of a string. Edits apply in the order of their times.
    Edit { time: u64, edit: TextEdit },
    /// Writes a value into a list element. `position` identifies the element: it is the value that it was created with.
    /// `end` is the end that it was pushed to, or `None` for `LINSERT` and `LSET`.
    Element {
        position: usize,
        value: usize,
        end: Option<End>,
    },
    /// Removes the elements at these positions of a list.
    Take(BTreeSet<usize>),
    /// Adds a value that no other operation adds under the same key.
    Value(usize),
    /// Sets the expiry of an `x` key, and records the values that the client saw. `u64::MAX` removes the expiry.
    Prolong(u64, BTreeSet<usize>),
    /// Records the expiry that the writer of a value saw.
    Retain { value: usize, until: u64 },
}

/// An end of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Head,
    Tail,
}

/// An executed command.
#[derive(Clone, Debug)]
pub(crate) struct Operation {
    pub(crate) key: String,
    pub(crate) change: Change,
    /// The incarnation that executed the command.
    pub(crate) incarnation: ReplicaId,
    /// The last change number of the frame that has the change, or `None` until it is committed.
    pub(crate) frame: Option<u64>,
    /// The site's version before the command. It excludes the site's uncommitted changes.
    pub(crate) seen: Version,
    /// The site's clock.
    pub(crate) time: u64,
    /// The number of the batch of commands that share one reply.
    pub(crate) batch: u64,
    /// True once a reply has promised the change, unless a later fault has exceeded that promise.
    pub(crate) must_survive: bool,
    /// True if the change must survive a power cut.
    pub(crate) is_synced: bool,
    /// True if the change must survive the loss of its author's directory.
    pub(crate) is_replicated: bool,
}

/// All operations, in the order of their execution.
#[derive(Default)]
pub(crate) struct History {
    pub(crate) operations: Vec<Operation>,
    /// The number of batches that have ended.
    pub(super) batches: u64,
    /// The barriers for which clients wait.
    pub(super) barriers: Vec<OpenBarrier>,
    /// The key and the value of each write that has expired everywhere: all sites had received it, and none still
    /// showed it.
    pub(super) expired: BTreeSet<(usize, usize)>,
}

impl History {
    /// Assigns the uncommitted operations of a frame's author to that frame. If the commit has a later frame of that
    /// author, it gets the operations that began after this frame's last change.
    pub(super) fn assign_frame(&mut self, frame: &Frame, has_later: bool) {
        for op in &mut self.operations {
            let is_later = || has_later && op.seen.of(op.incarnation) >= frame.last;
            if op.incarnation == frame.incarnation && !is_later() {
                op.frame.get_or_insert(frame.last);
            }
        }
    }

    /// Returns the operations on a key that a site has. These include the uncommitted operations of its own
    /// `incarnation`.
    pub(crate) fn known_operations(
        &self,
        key: &str,
        version: &Version,
        incarnation: ReplicaId,
    ) -> Vec<(usize, &Operation)> {
        let is_known = |op: &&(usize, &Operation)| match op.1.frame {
            Some(number) => version.of(op.1.incarnation) >= number,
            None => op.1.incarnation == incarnation,
        };
        let on_key = self
            .operations
            .iter()
            .enumerate()
            .filter(|(_, op)| op.key == key);
        on_key.filter(|op| is_known(&op)).collect()
    }

    /// Returns the known operations on a key that no other known operation has removed.
    pub(crate) fn live_operations(
        &self,
        key: &str,
        version: &Version,
        incarnation: ReplicaId,
    ) -> Vec<(usize, &Operation)> {
        let known = self.known_operations(key, version, incarnation);
        let removed = |(at, op): (usize, &Operation)| {
            known.iter().any(|(by, other)| {
                other.change.covers(&op.change) && had_seen((*by, other), (at, op))
            })
        };
        known.iter().filter(|op| !removed(**op)).copied().collect()
    }

    /// Returns the expected content of a key as text, and its expiry or [`NEVER`].
    pub(crate) fn content(
        &self,
        key: &str,
        version: &Version,
        incarnation: ReplicaId,
    ) -> (String, u64) {
        let alive: Vec<&Operation> = self
            .live_operations(key, version, incarnation)
            .into_iter()
            .map(|(_, op)| op)
            .collect();
        let expiry = alive.iter().filter_map(|op| match op.change {
            Change::Expire(expiry) => Some(expiry),
            _ => None,
        });
        let expiry = expiry.max().unwrap_or(NEVER);

        let content = match &key[..1] {
            "h" => (0..3)
                .map(|field| value(&alive, Some(field)))
                .collect::<Vec<_>>()
                .join(" "),
            "z" => (0..3)
                .map(|member| score(&alive, member))
                .collect::<Vec<_>>()
                .join(" "),
            "q" => format!("{:?}", elements(&alive)),
            "o" => self.once(key, version, incarnation),
            "s" | "b" => {
                let members = alive.iter().filter_map(|op| match op.change {
                    Change::Add(member) => Some(member),
                    _ => None,
                });
                format!("{:?}", members.collect::<BTreeSet<_>>())
            }
            "l" => long_string(&alive),
            "p" => alive
                .iter()
                .filter(|op| matches!(op.change, Change::Sketch(_)))
                .count()
                .to_string(),
            _ => value(&alive, None),
        };
        (content, expiry)
    }

    /// Returns the time of a site's next edit of a string, which follows all edits that the site knows.
    pub(crate) fn time_of_edit(
        &self,
        key: &str,
        version: &Version,
        by: ReplicaId,
        now: u64,
    ) -> u64 {
        let times = self
            .live_operations(key, version, by)
            .into_iter()
            .filter_map(|(_, op)| match op.change {
                Change::Edit { time, .. } => Some(time + u64::from(op.incarnation != by)),
                _ => None,
            });
        times.fold(now, u64::max)
    }

    /// Returns the `position` of the list element into which this value was written.
    pub(crate) fn position_of(&self, key: &str, expected: usize) -> Option<usize> {
        self.operations
            .iter()
            .filter(|op| op.key == key)
            .find_map(|op| match op.change {
                Change::Element {
                    position, value, ..
                } if value == expected => Some(position),
                _ => None,
            })
    }

    /// Checks the order of a list: each pushed element lies on the correct side of all elements that its author had
    /// seen.
    pub(crate) fn check_order(
        &self,
        key: &str,
        version: &Version,
        incarnation: ReplicaId,
        shown: &[usize],
    ) -> Result<(), String> {
        let index = |op: &Operation| match op.change {
            Change::Element { value, end, .. } => {
                Some((shown.iter().position(|other| *other == value)?, end))
            }
            _ => None,
        };

        let alive = self.live_operations(key, version, incarnation);
        for op in &alive {
            let Some((at, Some(end))) = index(op.1) else {
                continue;
            };
            for other in alive.iter().filter(|other| had_seen(*op, **other)) {
                let is_right =
                    index(other.1).is_none_or(|(seen, _)| (at > seen) == (end == End::Tail));
                if !is_right {
                    return Err(format!(
                        "{key} = {shown:?} has {:?} on the wrong side of {:?}",
                        op.1, other.1
                    ));
                }
            }
        }
        Ok(())
    }

    /// Returns an operation that makes it wrong to purge a key: an acknowledged expiry later than `until`, which has
    /// not reached the site, and was set for content that the site still has.
    pub(crate) fn longer_expiry(
        &self,
        key: &str,
        version: &Version,
        incarnation: ReplicaId,
        until: u64,
    ) -> Option<&Operation> {
        let here = self.live_operations(key, version, incarnation);
        let mut longer = self.operations.iter().enumerate().filter(|(_, op)| {
            op.key == key
                && op.must_survive
                && matches!(op.change, Change::Expire(expiry) if expiry > until)
                && op
                    .frame
                    .is_some_and(|number| version.of(op.incarnation) < number)
        });

        // A write at the other site may have ended the old expiry there. The longer one is then for that write.
        let extends = |longer: &(usize, &Operation)| {
            here.iter().any(|op| {
                op.1.is_content() && had_seen(*longer, *op) && !self.is_removed(*longer, *op)
            }) && here
                .iter()
                .any(|op| op.1.is_expiry() && !self.is_removed(*longer, *op))
        };
        let (_, longer) = longer.find(extends)?;
        Some(longer)
    }

    /// Returns true if the author of `by` had seen that `old` was removed.
    fn is_removed(&self, by: (usize, &Operation), old: (usize, &Operation)) -> bool {
        let mut others = self
            .operations
            .iter()
            .enumerate()
            .filter(|(_, op)| op.key == old.1.key);
        others.any(|op| op.1.change.covers(&old.1.change) && had_seen(by, op) && had_seen(op, old))
    }

    /// Returns a purge of the key as expired that has not reached the site, but had seen content that is live there.
    pub(crate) fn early_removal(
        &self,
        key: &str,
        version: &Version,
        incarnation: ReplicaId,
    ) -> Option<&Operation> {
        let here = self.live_operations(key, version, incarnation);
        let (_, removal) = self.operations.iter().enumerate().find(|removal| {
            let (_, op) = *removal;
            op.key == key
                && op.change == Change::Expired
                && op
                    .frame
                    .is_some_and(|number| version.of(op.incarnation) < number)
                && here
                    .iter()
                    .any(|op| op.1.is_content() && had_seen(*removal, *op))
        })?;
        Some(removal)
    }

    /// Returns true if the key has no live content, but still has an expiry that `incarnation` set. That incarnation
    /// then removes the key.
    pub(crate) fn has_orphaned_expiry(
        &self,
        key: &str,
        version: &Version,
        incarnation: ReplicaId,
    ) -> bool {
        let is_own =
            |op: &Operation| op.incarnation == incarnation && op.key == key && op.is_expiry();
        if !self.operations.iter().any(is_own) {
            return false;
        }
        let alive = self.live_operations(key, version, incarnation);
        alive.iter().any(|(_, op)| is_own(op)) && !alive.iter().any(|(_, op)| op.is_content())
    }

    /// Returns true if the key has expired, or has an expiry but no content. The next write first removes such a key.
    pub(crate) fn is_stale(
        &self,
        key: &str,
        version: &Version,
        incarnation: ReplicaId,
        now: u64,
    ) -> bool {
        let (content, expiry) = self.content(key, version, incarnation);
        expiry <= now || expiry != NEVER && content == "-"
    }
}

impl Operation {
    /// Returns true if the operation is committed, and a site with this version has it.
    pub(super) fn is_in(&self, version: &Version) -> bool {
        self.frame
            .is_some_and(|last| version.of(self.incarnation) >= last)
    }

    /// Returns true for an increment or a [`Change::Write`], the only changes that give an `e` key a value.
    const fn is_content(&self) -> bool {
        matches!(self.change, Change::Step(..) | Change::Write(..))
    }

    const fn is_expiry(&self) -> bool {
        matches!(self.change, Change::Expire(_))
    }

    /// Returns the value that only this operation adds.
    pub(crate) const fn value(&self) -> Option<usize> {
        if let Change::Value(value) = self.change {
            Some(value)
        } else {
            None
        }
    }
}

/// Returns the expected value of the string or of a field: the latest write plus all increments.
pub(crate) fn value(alive: &[&Operation], field: Option<u8>) -> String {
    let written = alive.iter().filter_map(|op| match op.change {
        Change::Write(at, value) if at == field => Some((op.time, op.incarnation, value)),
        _ => None,
    });
    let steps = alive.iter().filter_map(|op| match op.change {
        Change::Step(at, by) if at == field => Some(by),
        _ => None,
    });
    let written = written.max();
    let steps: Vec<i64> = steps.collect();
    match written {
        None if steps.is_empty() => "-".to_owned(),
        _ => (written.map_or(0, |(_, _, value)| value) + steps.iter().sum::<i64>()).to_string(),
    }
}

/// Returns a long string: the latest written one, with all edits.
fn long_string(alive: &[&Operation]) -> String {
    let mut written = None;
    let mut edits = Vec::new();

    for op in alive {
        match &op.change {
            Change::Text(text) => written = written.max(Some((op.time, op.incarnation, text))),
            Change::Edit { time, edit } => edits.push(((*time, op.incarnation), edit)),
            _ => {}
        }
    }
    edits.sort_by_key(|(rank, ..)| *rank);

    let mut text = written.map(|(_, _, text)| text.clone());
    for (_, edit) in edits {
        text = Some(edit.apply_to(text.unwrap_or_default()));
    }
    text.unwrap_or_else(|| "-".to_owned())
}

/// A change of a part of a string.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TextEdit {
    Append(String),
    Overwrite {
        from: usize,
        part: String,
    },
    /// Adds to the low six bits of a byte, so that the text stays ASCII.
    Add {
        at: usize,
        by: u8,
    },
}

impl TextEdit {
    pub(crate) fn command(&self, key: &str) -> String {
        match self {
            Self::Append(part) => format!("APPEND {key} {part}"),
            Self::Overwrite { from, part } => format!("SETRANGE {key} {from} {part}"),
            Self::Add { at, by } => format!("BITFIELD {key} INCRBY u6 {} {by}", 8 * at + 2),
        }
    }

    /// Returns the edited text.
    pub(crate) fn apply_to(&self, mut text: String) -> String {
        let (from, part) = match self {
            Self::Append(part) => (text.len(), part.clone()),
            Self::Overwrite { from, part } => (*from, part.clone()),
            Self::Add { at, by } => {
                let old = text.as_bytes().get(*at).copied().unwrap_or(0);
                (
                    *at,
                    char::from((old & 0x40) | ((old + by) & 0x3f)).to_string(),
                )
            }
        };

        text += &"\0".repeat((from + part.len()).saturating_sub(text.len()));
        text.replace_range(from..from + part.len(), &part);
        text
    }
}

/// Returns the values of a list as a set. Of concurrent writes to one element, the latest wins.
fn elements(alive: &[&Operation]) -> BTreeSet<usize> {
    let mut shown: BTreeMap<usize, (u64, String, usize)> = BTreeMap::new();
    for op in alive {
        if let Change::Element {
            position, value, ..
        } = op.change
        {
            let new = (op.time, value.to_string(), value);
            let known = shown.entry(position).or_insert_with(|| new.clone());
            *known = new.max(known.clone());
        }
    }
    shown.into_values().map(|(.., value)| value).collect()
}

/// Returns the expected score of a member: its writes applied in the order of their times, plus all increments.
fn score(alive: &[&Operation], member: u8) -> String {
    let mut writes: Vec<(u64, bool, i64)> = Vec::new();
    let mut steps = None;
    for op in alive {
        match op.change {
            Change::Write(Some(at), score) if at == member => writes.push((op.time, false, score)),
            Change::Raise(at, score) if at == member => writes.push((op.time, true, score)),
            Change::Step(Some(at), by) if at == member => steps = Some(steps.unwrap_or(0) + by),
            _ => {}
        }
    }
    writes.sort_unstable();

    let mut written: Option<i64> = None;
    for (_, raises, score) in writes {
        written = match written {
            Some(previous) if raises => Some(score.max(previous)),
            _ => Some(score),
        };
    }

    if written.is_none() && steps.is_none() {
        return "-".to_owned();
    }
    (written.unwrap_or(0) + steps.unwrap_or(0)).to_string()
}

/// Returns true if the author of the first operation had seen the second. Each comes with its index in the history.
pub(crate) fn had_seen((by, op): (usize, &Operation), (at, other): (usize, &Operation)) -> bool {
    match other.frame {
        _ if op.incarnation == other.incarnation => at < by,
        Some(number) => op.seen.of(other.incarnation) >= number,
        None => false,
    }
}

impl Change {
    /// Returns true if the change removes another one that its author had seen.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        match (self, other) {
            (
                Self::Clear(None)
                | Self::Flush
                | Self::Expired
                | Self::Write(None, _)
                | Self::Text(_),
                _,
            )
            | (Self::Expire(_), Self::Expire(_))
            | (Self::Prolong(..), Self::Prolong(..) | Self::Retain { .. }) => true,
            (
                Self::Clear(field) | Self::Write(field, _),
                Self::Step(at, _) | Self::Write(at, _),
            ) => field == at,
            (
                Self::Clear(Some(member)) | Self::Write(Some(member), _) | Self::Raise(member, _),
                Self::Raise(at, _),
            )
            | (Self::Remove(member), Self::Add(at)) => member == at,
            (Self::Element { position, .. }, Self::Element { position: at, .. }) => position == at,
            (Self::Take(positions), Self::Element { position, .. }) => positions.contains(position),
            (Self::Raise(member, _), Self::Step(at, _) | Self::Write(at, _)) => {
                Some(*member) == *at
            }
            _ => false,
        }
    }
}
