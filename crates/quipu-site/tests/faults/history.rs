//! The specification: all executed commands, what each had seen, and the content that follows from them.
//!
//! A command removes what it covers and had seen. Everything else counts, exactly once.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::{ReplicaId, VersionVector};

/// An expiry that never comes.
const NEVER: u64 = u64::MAX;

/// The effect of a command on one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// Adds to the string or to a field.
    Step(Option<u8>, i64),
    /// Adds to the string, unless the id has counted.
    Once(u8, i64),
    /// Writes the string or a field.
    Write(Option<u8>, i64),
    /// Writes a score, unless the member has a higher one.
    Raise(u8, i64),
    /// Removes the key or a field.
    Clear(Option<u8>),
    /// Removes all keys, and with them what is remembered of ids.
    Flush,
    /// Removes the key because it has expired.
    Expired,
    Add(u8),
    Remove(u8),
    Expire(u64),
    Sketch(usize),
    /// Writes a string. With a patch, most of it is what its site showed.
    Text(String),
    /// Changes a part of a string. Edits apply in the order of their times.
    Edit {
        time: u64,
        edit: TextEdit,
    },
    /// Writes a value at a place of a list. An element that was pushed to an end has its value as its place.
    Element {
        place: usize,
        value: usize,
        end: Option<End>,
    },
    /// Removes the elements at these places of a list.
    Take(BTreeSet<usize>),
    /// Adds a value that no other operation adds under the same key.
    Value(usize),
    /// Sets an expiry, with the values that the client saw.
    Prolong(u64, BTreeSet<usize>),
    /// Notes the expiry that the writer of a value saw.
    Retain {
        value: usize,
        until: u64,
    },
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
    /// The id that the site wrote as.
    pub(crate) incarnation: ReplicaId,
    /// The last number of the frame with the change, or `None` until the frame has ended.
    pub(crate) frame: Option<u64>,
    /// Everything that had arrived before, except the current frame.
    pub(crate) seen: VersionVector,
    /// The site's clock.
    pub(crate) time: u64,
    /// True once the change must never be lost.
    pub(crate) is_safe: bool,
}

/// All operations, in the order of their execution.
#[derive(Default)]
pub(crate) struct History(pub(crate) Vec<Operation>);

impl History {
    /// Returns the operations on a key that a site knows. `incarnation` is the site's id; it also knows its changes that are in no
    /// frame yet.
    pub(crate) fn known(
        &self,
        key: &str,
        version: &VersionVector,
        incarnation: ReplicaId,
    ) -> Vec<(usize, &Operation)> {
        let is_known = |one: &&(usize, &Operation)| match one.1.frame {
            Some(number) => version.of(one.1.incarnation) >= number,
            None => one.1.incarnation == incarnation,
        };
        let there = self.0.iter().enumerate().filter(|(_, one)| one.key == key);
        there.filter(|one| is_known(&one)).collect()
    }

    /// Returns those that no other known one has removed.
    pub(crate) fn alive(
        &self,
        key: &str,
        version: &VersionVector,
        incarnation: ReplicaId,
    ) -> Vec<(usize, &Operation)> {
        let known = self.known(key, version, incarnation);
        let removed = |(at, one): (usize, &Operation)| {
            known
                .iter()
                .any(|(by, other)| other.change.covers(&one.change) && saw((*by, other), (at, one)))
        };
        known
            .iter()
            .filter(|one| !removed(**one))
            .copied()
            .collect()
    }

    /// Returns the content of a key as text, and the time from which it is hidden.
    pub(crate) fn content(
        &self,
        key: &str,
        version: &VersionVector,
        incarnation: ReplicaId,
    ) -> (String, u64) {
        let alive: Vec<&Operation> = self
            .alive(key, version, incarnation)
            .into_iter()
            .map(|(_, one)| one)
            .collect();
        let expiry = alive.iter().filter_map(|one| match one.change {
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
                let members = alive.iter().filter_map(|one| match one.change {
                    Change::Add(member) => Some(member),
                    _ => None,
                });
                format!("{:?}", members.collect::<BTreeSet<_>>())
            }
            "l" => long_string(&alive),
            "p" => alive
                .iter()
                .filter(|one| matches!(one.change, Change::Sketch(_)))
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
        version: &VersionVector,
        by: ReplicaId,
        now: u64,
    ) -> u64 {
        let times = self
            .alive(key, version, by)
            .into_iter()
            .filter_map(|(_, one)| match one.change {
                Change::Edit { time, .. } => Some(time + u64::from(one.incarnation != by)),
                _ => None,
            });
        times.fold(now, u64::max)
    }

    /// Returns the place of a value in a list.
    pub(crate) fn place_of(&self, key: &str, wanted: usize) -> Option<usize> {
        self.0
            .iter()
            .filter(|one| one.key == key)
            .find_map(|one| match one.change {
                Change::Element { place, value, .. } if value == wanted => Some(place),
                _ => None,
            })
    }

    /// Checks that a list has each element beyond those that its author had seen when it was pushed.
    pub(crate) fn check_order(
        &self,
        key: &str,
        version: &VersionVector,
        incarnation: ReplicaId,
        shown: &[usize],
    ) -> Result<(), String> {
        let index = |one: &Operation| match one.change {
            Change::Element { value, end, .. } => {
                Some((shown.iter().position(|other| *other == value)?, end))
            }
            _ => None,
        };
        let alive = self.alive(key, version, incarnation);
        for one in &alive {
            let Some((at, Some(end))) = index(one.1) else {
                continue;
            };
            for other in alive.iter().filter(|other| saw(*one, **other)) {
                let is_right =
                    index(other.1).is_none_or(|(seen, _)| (at > seen) == (end == End::Tail));
                if !is_right {
                    return Err(format!(
                        "{key} = {shown:?} has {:?} on the wrong side of {:?}",
                        one.1, other.1
                    ));
                }
            }
        }
        Ok(())
    }

    /// Returns an acknowledged expiry after `until` that was set for content which a site still has, and that has not
    /// arrived there.
    pub(crate) fn longer_expiry(
        &self,
        key: &str,
        version: &VersionVector,
        incarnation: ReplicaId,
        until: u64,
    ) -> Option<&Operation> {
        let here = self.alive(key, version, incarnation);
        let mut longer = self.0.iter().enumerate().filter(|(_, one)| {
            one.key == key
                && one.is_safe
                && matches!(one.change, Change::Expire(expiry) if expiry > until)
                && one
                    .frame
                    .is_some_and(|number| version.of(one.incarnation) < number)
        });
        // A write at the other site may have ended the old expiry there. The longer one is then for that write.
        let extends = |longer: &(usize, &Operation)| {
            here.iter().any(|one| {
                one.1.is_content() && saw(*longer, *one) && !self.is_removed(*longer, *one)
            }) && here
                .iter()
                .any(|one| one.1.is_expiry() && !self.is_removed(*longer, *one))
        };
        let (_, longer) = longer.find(extends)?;
        Some(longer)
    }

    /// Returns true if the author of `by` had seen that `old` was removed.
    fn is_removed(&self, by: (usize, &Operation), old: (usize, &Operation)) -> bool {
        let mut others = self
            .0
            .iter()
            .enumerate()
            .filter(|(_, one)| one.key == old.1.key);
        others.any(|one| one.1.change.covers(&old.1.change) && saw(by, one) && saw(one, old))
    }

    /// Returns a removal of the expired key at another site, if that one had seen content which is alive here.
    pub(crate) fn early_removal(
        &self,
        key: &str,
        version: &VersionVector,
        incarnation: ReplicaId,
    ) -> Option<&Operation> {
        let here = self.alive(key, version, incarnation);
        let (_, removal) = self.0.iter().enumerate().find(|removal| {
            let (_, one) = *removal;
            one.key == key
                && one.change == Change::Expired
                && one
                    .frame
                    .is_some_and(|number| version.of(one.incarnation) < number)
                && here
                    .iter()
                    .any(|one| one.1.is_content() && saw(*removal, *one))
        })?;
        Some(removal)
    }

    /// Returns true if others have removed the key's content and only expiries are left, one of them set under this id.
    /// The site then removes them.
    pub(crate) fn is_given_up(
        &self,
        key: &str,
        version: &VersionVector,
        incarnation: ReplicaId,
    ) -> bool {
        let is_own =
            |one: &Operation| one.incarnation == incarnation && one.key == key && one.is_expiry();
        if !self.0.iter().any(is_own) {
            return false;
        }
        let alive = self.alive(key, version, incarnation);
        alive.iter().any(|(_, one)| is_own(one)) && !alive.iter().any(|(_, one)| one.is_content())
    }

    /// Returns true if the next write to the key first removes what is there: it has expired, or has only an expiry.
    pub(crate) fn is_stale(
        &self,
        key: &str,
        version: &VersionVector,
        incarnation: ReplicaId,
        now: u64,
    ) -> bool {
        let (content, expiry) = self.content(key, version, incarnation);
        expiry <= now || expiry != NEVER && content == "-"
    }
}

impl Operation {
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

/// Returns the string or field: the latest written value, and all steps.
pub(crate) fn value(alive: &[&Operation], field: Option<u8>) -> String {
    let written = alive.iter().filter_map(|one| match one.change {
        Change::Write(at, value) if at == field => Some((one.time, one.incarnation, value)),
        _ => None,
    });
    let steps = alive.iter().filter_map(|one| match one.change {
        Change::Step(at, by) if at == field => Some(by),
        _ => None,
    });
    let (written, steps): (_, Vec<i64>) = (written.max(), steps.collect());
    match written {
        None if steps.is_empty() => "-".to_owned(),
        _ => (written.map_or(0, |(_, _, value)| value) + steps.iter().sum::<i64>()).to_string(),
    }
}

/// Returns a long string: the latest written one, with all edits.
fn long_string(alive: &[&Operation]) -> String {
    let mut written = None;
    let mut edits = Vec::new();
    for one in alive {
        match &one.change {
            Change::Text(text) => written = written.max(Some((one.time, one.incarnation, text))),
            Change::Edit { time, edit } => edits.push(((*time, one.incarnation), edit)),
            _ => {}
        }
    }
    edits.sort_by_key(|(rank, ..)| *rank);

    let edit =
        |text: Option<String>, (_, edit): (_, &TextEdit)| Some(edit.on(text.unwrap_or_default()));
    edits
        .into_iter()
        .fold(written.map(|(_, _, text)| text.clone()), edit)
        .unwrap_or_else(|| "-".to_owned())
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
    pub(crate) fn on(&self, mut text: String) -> String {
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

/// Returns the elements of a list in the order of their places. Of concurrent values at a place, the later is shown.
fn elements(alive: &[&Operation]) -> BTreeSet<usize> {
    let mut shown: BTreeMap<usize, (u64, String, usize)> = BTreeMap::new();
    for one in alive {
        if let Change::Element { place, value, .. } = one.change {
            let new = (one.time, value.to_string(), value);
            let known = shown.entry(place).or_insert_with(|| new.clone());
            *known = new.max(known.clone());
        }
    }
    shown.into_values().map(|(.., value)| value).collect()
}

/// Returns the score of a member: all writes in the order of the clocks, and all steps.
fn score(alive: &[&Operation], member: u8) -> String {
    let mut writes: Vec<(u64, bool, i64)> = Vec::new();
    let mut steps = None;
    for one in alive {
        match one.change {
            Change::Write(Some(at), score) if at == member => writes.push((one.time, false, score)),
            Change::Raise(at, score) if at == member => writes.push((one.time, true, score)),
            Change::Step(Some(at), by) if at == member => steps = Some(steps.unwrap_or(0) + by),
            _ => {}
        }
    }
    writes.sort_unstable();
    let written = writes.into_iter().map(|(_, raises, score)| (raises, score));
    let written = written.reduce(|earlier, (raises, score)| {
        (raises, if raises { score.max(earlier.1) } else { score })
    });
    let scores: Vec<i64> = written
        .map(|(_, score)| score)
        .into_iter()
        .chain(steps)
        .collect();
    if scores.is_empty() {
        "-".to_owned()
    } else {
        scores.iter().sum::<i64>().to_string()
    }
}

/// Returns true if the author of one operation had seen the other.
pub(crate) fn saw((by, one): (usize, &Operation), (at, other): (usize, &Operation)) -> bool {
    match other.frame {
        _ if one.incarnation == other.incarnation => at < by,
        Some(number) => one.seen.of(other.incarnation) >= number,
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
            (Self::Element { place, .. }, Self::Element { place: at, .. }) => place == at,
            (Self::Take(places), Self::Element { place, .. }) => places.contains(place),
            (Self::Raise(member, _), Self::Step(at, _) | Self::Write(at, _)) => {
                Some(*member) == *at
            }
            _ => false,
        }
    }
}
