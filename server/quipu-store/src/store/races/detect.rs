//! The comparison of a received frame with the writes of this site that its author had not seen. Only the writes of
//! the current incarnation count.
//!
//! `INCR` and a `SET` without options record no promises, because they must stay fast. Their races are found from the
//! dots of their values in the keyspace.
//!
//! A *check* is the unit of the detector's budget: about one comparison of a change or of a member.
//!
//! A command that counts members races only together with a write on the same connection. Otherwise every dashboard
//! that polls `LLEN` would cause races. Token buckets limit the rate of checks, because a shared counter races in every
//! frame. Each class of changes has its own bucket, so a busy counter does not hide a race for a lock.

use std::hash::Hash;

use quipu_crdt::NodeName;
use serde_bytes::Bytes;

use super::expiry::LateExpiry;
use super::promises::{Direction, KeyHash, Promise, Promises};
use super::tally::{RaceKind, Sighting};
use crate::causal::{Dot, History, Incarnation};
use crate::database::{RESERVED, key_at};
use crate::frame::{Frame, Parsed, keys_of};
use crate::keyspace::{Content, Keyspace};
use crate::number::Number;
use crate::store::Store;
use crate::types::expiries::Expiry;
use crate::types::list::ListChange;
use crate::types::raft_group::ELECTED;
use crate::types::stock::is_share;
use crate::types::string::edit::Edit;
use crate::types::string::expiry::FieldChange;
use crate::types::string::field::{BitField, FieldAction};
use crate::types::string::value::clock;
use crate::types::string::{Digit, Rule};
use crate::types::zset::ScoreChange;
use crate::types::{AnyChange, Change, Fields, Members, SortedSet, Target};

/// The refill rate of the token bucket of each `Lane`, in checks per millisecond, and its capacity.
const CHECKS_PER_MS: u64 = 8;
const MAX_CHECKS: u64 = 8192;

/// The cost of counting a race, in checks.
const COST_OF_RACE: u64 = 7;

/// The number of a string's latest edits that a received one is compared with.
const COMPARED_EDITS: usize = 16;

/// Bytes of this site's frames that one check searches for a watched key.
const BYTES_PER_CHECK: usize = 256;

/// Maximum size of the frames that are searched for one watched key, in bytes.
const MAX_SEARCHED: usize = 256 << 10;

/// A class of changes with a budget of its own, so that a busy counter does not hide a race for a lock.
#[derive(Clone, Copy)]
enum Lane {
    Values,
    Increments,
    Lists,
    Members,
    Expiries,
    Watches,
}

/// A token bucket for each [`Lane`]. It limits the CPU time of the detector, whatever the rate of writes.
pub(super) struct Budget {
    checks: [u64; 6],
    /// The time of the latest refill.
    time: u64,
}

impl Default for Budget {
    fn default() -> Self {
        Self {
            checks: [MAX_CHECKS; 6],
            time: 0,
        }
    }
}

impl Budget {
    fn refill(&mut self, now: u64) {
        let gained = now.saturating_sub(self.time).saturating_mul(CHECKS_PER_MS);
        self.checks = self
            .checks
            .map(|checks| checks.saturating_add(gained).min(MAX_CHECKS));
        self.time = now;
    }

    const fn has_room(&self, lane: Lane) -> bool {
        self.checks[lane as usize] > 0
    }

    const fn spend(&mut self, lane: Lane, checks: u64) {
        self.checks[lane as usize] = self.checks[lane as usize].saturating_sub(checks);
    }
}

/// Counts the races between a frame and this site's writes. Call it before the frame is applied. `seen` is
/// what the frame's author had seen, by incarnation. Changes beyond the [`Budget`] are only counted as skipped.
pub(in crate::store) fn find_races(store: &mut Store, frame: &Parsed<'_>, seen: &[u64]) {
    let seen = seen.get(usize::from(store.me)).copied().unwrap_or(0);
    if seen >= store.last_number() {
        return;
    }

    let now = store.now;
    let id = store.id();
    let (recent, homes) = (&store.recent, &store.homes);
    let super::Races {
        found,
        promises,
        budget,
        ..
    } = &mut store.races;
    let site = frame.header.incarnation.node;
    let mut unseen = Unseen {
        keys: &store.keys,
        history: &store.history,
        promises,
        now,
        me: store.me,
        site,
        seen,
        checks: 0,
        with_cleared_sums: None,
    };

    let mut checked = 0;
    let mut record_check =
        |budget: &mut Budget, lane, checks, key: &[u8], race: Option<Found<'_>>| {
            checked += 1;
            budget.spend(lane, checks);
            if let Some((kind, member)) = race {
                budget.spend(lane, COST_OF_RACE);
                found.add(
                    &Sighting {
                        kind,
                        key: key_at(key),
                        member,
                        site,
                        time: now,
                    },
                    homes,
                );
            }
        };

    budget.refill(now);
    let mut checkable = frame.header.increments;
    for change in &frame.changes {
        let Some(lane) = lane_of(change) else {
            continue;
        };
        checkable += 1;
        if !budget.has_room(lane) {
            continue;
        }

        let (key, race) = if let Change::Watched { key } = change {
            let own = recent
                .frames()
                .rev()
                .filter(|frame| frame.incarnation == id);
            (&key[..], unseen.check_watched(key, own))
        } else {
            (change.key(), unseen.race_with(change))
        };
        let checks = 1 + std::mem::take(&mut unseen.checks);
        record_check(budget, lane, checks, key, race);
    }

    let mut increments = frame.increments.clone();
    while budget.has_room(Lane::Increments)
        && let Some(increment) = increments.next()
    {
        let race = unseen.check_increment(&Target::key(increment.key), &increment.by());
        record_check(budget, Lane::Increments, 1, increment.key, race);
    }
    found.skip(checkable - checked);
}

/// Returns the lane of a change that can race.
const fn lane_of(change: &Change<'_>) -> Option<Lane> {
    Some(match change {
        Change::Write { .. }
        | Change::WriteFields { .. }
        | Change::Patch { .. }
        | Change::Bit { .. }
        | Change::Field {
            change: FieldChange::Write { .. },
            ..
        } => Lane::Values,
        Change::Increment { .. }
        | Change::Edit { .. }
        | Change::Part {
            change: AnyChange::SortedSet(ScoreChange::Increment { .. }),
            ..
        } => Lane::Increments,
        Change::Part {
            change: AnyChange::List(_),
            ..
        } => Lane::Lists,
        Change::Watched { .. } => Lane::Watches,
        Change::Add { .. }
        | Change::Remove { .. }
        | Change::Clear { .. }
        | Change::ClearMaps { .. }
        | Change::UnlinkMaps { .. }
        | Change::Field {
            change: FieldChange::Delete { .. },
            ..
        }
        | Change::Part {
            change: AnyChange::SortedSet(_),
            ..
        } => Lane::Members,
        Change::Expiry { .. }
        | Change::Field {
            change: FieldChange::Expiry(_),
            ..
        } => Lane::Expiries,
        _ => return None,
    })
}

/// The kind of a race, and the member or field that both sites have written, if there is one.
type Found<'c> = (RaceKind, Option<&'c [u8]>);

/// The writes of this site that the author of a frame had not seen.
///
/// Each `check_` method compares one kind of received change with them. It returns the race that it finds, and
/// consumes the promise that shows it.
struct Unseen<'a> {
    keys: &'a Keyspace,
    history: &'a History,
    promises: &'a mut Promises,
    now: u64,
    me: Incarnation,
    /// The site of the author.
    site: NodeName,
    /// The number of this site's latest change that the author had seen.
    seen: u64,
    /// The work that the current change has needed beyond its first check: one check for each member, or for each
    /// [`BYTES_PER_CHECK`] bytes of searched frames.
    checks: u64,
    /// The key whose sums the frame has removed ahead of the key itself.
    with_cleared_sums: Option<KeyHash>,
}

impl<'a> Unseen<'a> {
    /// Returns the first race of a received change. A promise counts for one race only.
    fn race_with<'c>(&mut self, change: &'c Change<'_>) -> Option<Found<'c>> {
        let name = change.key();
        if name == RESERVED {
            return None;
        }

        let key = self.promises.hash(name);
        match change {
            Change::Write {
                at, time, value, ..
            } => match at.field {
                Some(field) => self.check_field(name, key, field, value),
                None => self.check_string(name, key, *time, Some(value)),
            },
            Change::WriteFields { fields, .. } => fields
                .iter()
                .find_map(|(field, value)| self.check_field(name, key, field, value)),
            Change::Field {
                field,
                change: FieldChange::Write { value, .. },
                ..
            } => self.check_field(name, key, field, value),
            Change::Field {
                field,
                change: FieldChange::Delete { .. },
                ..
            } => self.check_field_removal(key, field),
            Change::Expiry { .. } | Change::Field { .. } => self.check_expiry(change),
            Change::Patch { time, .. } => self.check_string(name, key, *time, None),
            Change::Edit { edit, .. } => self.check_edit(name, edit).map(|kind| (kind, None)),
            Change::Bit {
                at,
                digit: Digit::One,
                ..
            } => self.take_promise(key, Promise::BitSet(*at), RaceKind::Add),
            Change::Increment { at, by, .. } => self.check_increment(at, by),
            Change::Clear { at, seen } => match at.field {
                Some(field) => self.check_field_removal(key, field),
                None => self
                    .take_promise(key, Promise::Updated(None), RaceKind::Revive)
                    .or_else(|| {
                        let has_sums = !seen.is_empty() || self.with_cleared_sums == Some(key);
                        self.check_deletion(key, has_sums)
                    }),
            },
            Change::ClearMaps { seen, .. } => {
                self.with_cleared_sums = (!seen.is_empty()).then_some(key);
                None
            }
            Change::UnlinkMaps { .. } => {
                self.with_cleared_sums = Some(key);
                None
            }
            Change::Add { members, .. } => {
                let set = self.content(name).and_then(Content::part::<Members>);
                let is_new = |member: &[u8]| set.is_none_or(|set| !set.contains(member));
                members
                    .iter()
                    .find_map(|member| self.check_addition(key, member, || is_new(member)))
            }
            Change::Remove { members, .. }
            | Change::Part {
                change: AnyChange::SortedSet(ScoreChange::Remove(members)),
                ..
            } => members
                .iter()
                .find_map(|member| self.check_removal(key, member)),
            Change::Part {
                change: AnyChange::SortedSet(change),
                ..
            } => self.check_score(name, key, change),
            Change::Part {
                change: AnyChange::List(change),
                ..
            } => self.check_list(key, change),
            _ => None,
        }
    }

    /// Checks a key that a transaction has watched. `own` are the recent frames of this site, newest first.
    fn check_watched<'f>(
        &mut self,
        name: &[u8],
        own: impl Iterator<Item = &'f Frame>,
    ) -> Option<Found<'static>> {
        let mut bytes = 0;
        let mut unseen = own.take_while(|frame| {
            bytes += frame.bytes.len();
            frame.last > self.seen && bytes <= MAX_SEARCHED
        });
        let is_written = unseen.any(|frame| keys_of(&frame.bytes).0.iter().any(|key| key == name));
        self.checks += (bytes.min(MAX_SEARCHED) / BYTES_PER_CHECK) as u64;
        is_written.then_some((RaceKind::Watch, None))
    }

    /// Checks a write of a string at a `time`. A patch has no `value`.
    fn check_string(
        &mut self,
        name: &[u8],
        key: KeyHash,
        time: u64,
        value: Option<&[u8]>,
    ) -> Option<Found<'static>> {
        let content = self.content(name);
        let own = content.and_then(|content| content.write_by(|dot| self.is_unseen(dot)));
        // The time of a decision has its home's epoch in the high bits. If only one of the writes is a decision, the
        // other one is a plain `SET`, so the two did not both promise to create the key.
        let is_decided = |time: u64| clock(time) != time;
        if own.is_none_or(|(own, _)| is_decided(own) == is_decided(time))
            && let Some(race) = self.take_promise(key, Promise::Created, RaceKind::Add)
        {
            return Some(race);
        }

        // A site withdraws its `SET XX` when a concurrent deletion arrives, but an elected home does not. So its
        // renewal of a lock outlives this site's deletion.
        if is_decided(time)
            && self.site.as_str() == ELECTED
            && let Some(race) = self.take_promise(key, Promise::Deleted, RaceKind::Revive)
        {
            return Some(race);
        }

        let is_lost = own.is_some_and(|(_, own)| Some(own) != value);
        let kind = if value.is_some() {
            RaceKind::Overwrite
        } else {
            RaceKind::Edit
        };
        self.take_promise(key, Promise::Swapped, RaceKind::Swap)
            .or(is_lost.then_some((kind, None)))
    }

    /// Checks an edit of a string. Concurrent edits both apply. They race if both append, or if neither does and
    /// their bits overlap. An edit also races with an `INCR` of this site, which can be lost.
    fn check_edit(&self, name: &[u8], edit: &Edit<&Bytes>) -> Option<RaceKind> {
        let content = self.content(name)?;
        if content
            .own_increments(&Target::key(name), self.me)
            .is_some_and(|own| self.is_unseen(own.last))
        {
            return Some(RaceKind::Edit);
        }

        let log = content.object()?.scalar.edits()?;
        let mut own = log
            .newest()
            .take(COMPARED_EDITS)
            .filter(|(dot, _)| self.is_unseen(*dot));
        let adds = |field: &BitField| matches!(field.action, FieldAction::Add(_));
        own.find_map(|(_, own)| match (own, edit) {
            (Edit::Append(_), Edit::Append(_)) => Some(RaceKind::Push),
            (Edit::Append(_), _) | (_, Edit::Append(_)) => None,
            (Edit::Field(own), Edit::Field(other)) if !own.overlaps(other) => None,
            (Edit::Field(own), Edit::Field(other)) if adds(own) && adds(other) => {
                Some(RaceKind::Increment)
            }
            _ => {
                let own = own.range(0);
                let other = edit.range(0);
                (own.start < other.end && other.start < own.end).then_some(RaceKind::Overwrite)
            }
        })
    }

    /// Checks a write of a hash field: both sites may have added it, or written different values.
    fn check_field<'c>(
        &mut self,
        name: &[u8],
        key: KeyHash,
        field: &'c [u8],
        value: &[u8],
    ) -> Option<Found<'c>> {
        let fields = self.content(name).and_then(Content::part::<Fields>);
        let scalar = fields.and_then(|fields| fields.scalar(field));
        self.check_addition(key, field, || scalar.is_none())
            .or_else(|| {
                let (_, own) = scalar.as_ref()?.write_by(|dot| self.is_unseen(dot))?;
                (own != value && !is_share(field)).then_some((RaceKind::Overwrite, Some(field)))
            })
    }

    fn check_score<'c>(
        &mut self,
        name: &[u8],
        key: KeyHash,
        change: &'c ScoreChange<'_>,
    ) -> Option<Found<'c>> {
        let set = self.content(name).and_then(Content::part::<SortedSet>);
        match change {
            ScoreChange::Write { rule, scores, .. } => scores.iter().find_map(|(member, score)| {
                let known = set.and_then(|set| set.score(member));
                self.check_addition(key, member, || known.is_none())
                    .or_else(|| {
                        // `GT` and `LT` merge as on one Redis.
                        let is_replaced = *rule == Rule::Set && known?.total_cmp(score).is_ne();
                        let is_lost = is_replaced
                            && set?
                                .scalar(member)?
                                .write_by(|dot| self.is_unseen(dot))
                                .is_some();
                        is_lost.then_some((RaceKind::Overwrite, Some(member)))
                    })
            }),
            ScoreChange::Increment { member, .. } => {
                let own = set?.increments_of(member, self.me)?;
                self.is_unseen(own.last)
                    .then_some((RaceKind::Increment, Some(member)))
            }
            _ => None,
        }
    }

    fn check_list(&mut self, key: KeyHash, change: &ListChange<'_>) -> Option<Found<'static>> {
        match change {
            ListChange::Push { .. } => {
                let push = self.take_promise(key, Promise::Pushed, RaceKind::Push);
                self.take_promise(key, Promise::Counted(Direction::Added), RaceKind::Count)
                    .or(push)
            }
            ListChange::Cut(ranges) => {
                let kind = ranges
                    .iter()
                    .find_map(|(position, _)| self.check_removed_item(key, position))?;
                Some((kind, None))
            }
            ListChange::Put { .. } => None,
        }
    }

    fn check_increment<'c>(&mut self, at: &Target<'c>, by: &Number) -> Option<Found<'c>> {
        self.concurrent_increment(at)
            .or_else(|| self.increment_of_deleted(at, by))
    }

    /// Checks for an increment whose reply has counted from a value that this site had deleted.
    fn increment_of_deleted<'c>(&mut self, at: &Target<'c>, by: &Number) -> Option<Found<'c>> {
        // Only the increment stays. After a decrement, that is a negative quantity.
        let kind = if *by < Number::ZERO {
            RaceKind::Revive
        } else {
            RaceKind::Delete
        };

        let key = self.promises.hash(at.key);
        if let Some(number) = self.promises.find(key, Promise::Deleted, self.seen) {
            self.promises.insert(key, Promise::DeletedCounter, number);
        }

        let field = at.field.map(|field| &field[..]);
        let removal = field.map(|field| self.promises.of_member(Direction::Removed, field));
        let mut promises = removal.into_iter().chain([Promise::Deleted]);
        promises
            .find_map(|promise| self.take_promise(key, promise, kind))
            .map(|(kind, _)| (kind, field))
    }

    /// Checks for an unseen increment or edit of the same counter by this site.
    fn concurrent_increment<'c>(&self, at: &Target<'c>) -> Option<Found<'c>> {
        let content = self.content(at.key)?;
        let edits = content.object().and_then(|object| object.scalar.edits());
        if at.field.is_none()
            && edits.is_some_and(|log| {
                log.is_alive() && log.latest().iter().any(|dot| self.is_unseen(*dot))
            })
        {
            return Some((RaceKind::Edit, None));
        }

        let own = content.own_increments(at, self.me)?;
        // The shares of a stock are its bookkeeping, and no reply shows them.
        let is_race = self.is_unseen(own.last) && !at.field.is_some_and(|field| is_share(field));
        is_race.then_some((RaceKind::Increment, at.field.map(|field| &field[..])))
    }

    /// Checks the addition of a member or field. `is_new` returns true if this site lacks it.
    fn check_addition<'c>(
        &mut self,
        key: KeyHash,
        member: &'c [u8],
        is_new: impl Fn() -> bool,
    ) -> Option<Found<'c>> {
        self.checks += 1;
        let promise = self.promises.of_member(Direction::Added, member);
        if let Some(added) = self.promises.take(key, promise, self.seen) {
            // If this site had just removed the member, it was still there for the author.
            let removals = [
                self.promises.of_member(Direction::Removed, member),
                Promise::Deleted,
            ];
            let is_earlier = |promise| {
                self.promises
                    .find(key, promise, self.seen)
                    .is_some_and(|at| at < added)
            };
            if removals.into_iter().any(is_earlier) {
                return None;
            }
            return Some((RaceKind::Add, Some(member)));
        }

        let counted = Promise::Counted(Direction::Added);
        if self.promises.find(key, counted, self.seen).is_none() || !is_new() {
            return None;
        }
        self.take_promise(key, counted, RaceKind::Count)
    }

    /// Checks an expiry of a key or a field. A mark never races.
    fn check_expiry<'c>(&self, change: &'c Change<'_>) -> Option<Found<'c>> {
        let (since, until) = change.expiry()?;
        let expiry = Expiry {
            dot: Dot::MIN,
            since,
            until,
        };
        if expiry.is_mark() {
            return None;
        }

        let late = LateExpiry {
            expiry,
            history: self.history,
            now: self.now,
            me: self.me,
            seen: self.seen,
        };

        let content = self.keys.content(change.key())?;
        let is_race = match change.named_field() {
            Some(field) => late.races_with_field(&*content.part::<Fields>()?.scalar(field)?),
            None => late.races_with_key(content),
        };
        is_race.then_some((RaceKind::Expiry, change.named_field()))
    }

    /// Checks the deletion of a key. Two deletions of a cached value do no harm, but two jobs that reset a counter may
    /// both have billed it.
    fn check_deletion(&mut self, key: KeyHash, has_sums: bool) -> Option<Found<'static>> {
        let kind = if has_sums {
            RaceKind::Remove
        } else {
            RaceKind::Delete
        };
        let deletion = self.take_promise(key, Promise::Deleted, kind);
        self.take_promise(key, Promise::DeletedCounter, RaceKind::Remove)
            .or(deletion)
    }

    fn check_field_removal<'c>(&mut self, key: KeyHash, field: &'c [u8]) -> Option<Found<'c>> {
        let revived = self.take_promise(key, self.promises.of_update(field), RaceKind::Revive);
        revived
            .map(|(kind, _)| (kind, Some(field)))
            .or_else(|| self.check_removal(key, field))
    }

    /// Checks the removal of a member or field.
    fn check_removal<'c>(&mut self, key: KeyHash, member: &'c [u8]) -> Option<Found<'c>> {
        self.check_removed_item(key, member)
            .map(|kind| (kind, (kind == RaceKind::Remove).then_some(member)))
    }

    /// Checks the removal of a member, a field, or the element at a position.
    fn check_removed_item(&mut self, key: KeyHash, member: impl Hash) -> Option<RaceKind> {
        self.checks += 1;
        let same = self.take_promise(
            key,
            self.promises.of_member(Direction::Removed, member),
            RaceKind::Remove,
        );
        let (kind, _) = same.or_else(|| {
            self.take_promise(key, Promise::Counted(Direction::Removed), RaceKind::Count)
        })?;
        Some(kind)
    }

    /// Removes a promise of an unseen write, and returns a race of `kind` if there was one.
    fn take_promise(
        &mut self,
        key: KeyHash,
        promise: Promise,
        kind: RaceKind,
    ) -> Option<Found<'static>> {
        self.promises
            .take(key, promise, self.seen)
            .map(|_| (kind, None))
    }

    fn content(&self, name: &[u8]) -> Option<Content<'a>> {
        self.keys.get(name, self.now)
    }

    /// Returns true if a change is one of the unseen writes.
    const fn is_unseen(&self, dot: Dot) -> bool {
        dot.incarnation() == self.me && dot.number() > self.seen
    }
}
