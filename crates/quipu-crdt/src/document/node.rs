//! The node at one location of a document: everything that was written there and not yet replaced.
//!
//! A node holds values of all kinds side by side, because replicas may write different kinds concurrently. Each
//! assignment stores a scalar, or the kind of a container (object, list or counter). The contents of the
//! containers are fields, items and *steps*, the increments of a counter. A container exists while its assignment or
//! anything in it is alive. So an edit inside a container survives a replacement that had not seen the edit,
//! although [readers](super::read) may skip it.
//!
//! The store of the assignments also holds [annotations](super::annotation), the rules for
//! [fragments](super::fragments), and [defaults](super::defaults).
//!
//! The mutators return no delta. The document derives it from the dots of the writer.
//!
//! Invariant: `inner` and `moves` are `None` or not empty.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use super::annotation::{Flag, Stamp};
use super::blocks::Blocks;
use super::fragments::Fragments;
use super::moves::Moves;
use super::records::{Fields, Replaced};
use super::{DocumentError, Float, ItemId, Json, Outcome, Position, Step};
use crate::{CausalContext, Dot, DotFun, DotStore, Lattice, OrMap, ResettableCounter, Writer};

/// Fields by key, items by position, the steps of a counter, and the fields of [records](super::records) by id.
pub(super) type Inner = (
    Fields,
    OrMap<Position, Node>,
    ResettableCounter,
    OrMap<String, Node>,
);

/// A join makes received positions share their prefixes with known ones only if one of them has more segments than
/// this. For shorter positions, sharing would not pay off.
const MAX_UNSHARED_DEPTH: u32 = 4;

/// The values at one location.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Node {
    pub(super) assignments: DotFun<Assignment>,
    pub(super) inner: Option<Box<Inner>>,
    /// Encoded among the assignments, but kept apart, so that a search of those stays short.
    pub(super) moves: Option<Box<Moves>>,
    /// The number of items that [may be hidden](Node::is_hideable). Without any, an index needs no filter.
    pub(super) hideable: usize,
    pub(super) blocks: Blocks,
}

/// The kind of value that an assignment wrote, with the value itself if it is a scalar; or an annotation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename = "Mark", rename_all = "snake_case"))]
pub(crate) enum Assignment {
    Object,
    List,
    Counter,
    Null,
    Bool(bool),
    #[cfg_attr(feature = "serde", serde(with = "crate::encoding::number"))]
    Int(i64),
    Float(Float),
    Text(String),
    /// Annotation: the time of the assignment under the previous dot, or [another number](super::annotation).
    #[cfg_attr(feature = "serde", serde(with = "crate::encoding::number"))]
    Time(u64),
    /// Annotation: an item of this list is shown at another position.
    Move(ItemId, Position),
    /// Annotation: this list hides all fragments except these.
    Whole(Fragments),
    /// An object whose fields are stored under this id.
    Record(String),
}

/// A change of a node. It must change nothing if it fails.
pub(super) type Change<'a> = dyn FnMut(&mut Node, &mut Writer<'_>) -> Outcome + 'a;

impl Node {
    /// Creates a node from its stores.
    #[inline]
    pub(super) fn of(
        assignments: DotFun<Assignment>,
        inner: Inner,
        moves: DotFun<Assignment>,
    ) -> Self {
        let mut node = Self {
            assignments,
            hideable: inner.1.values().filter(|item| item.is_hideable()).count(),
            blocks: Blocks::of(&inner.1),
            inner: (!DotStore::is_empty(&inner)).then(|| inner.into()),
            moves: None,
        };
        node.set_moves(moves);
        node
    }

    /// Creates the node of a value. At a `replaced` location, it gets the rules for fragments, and so do the containers
    /// that a concurrent edit can reach by their keys.
    #[inline]
    pub(super) fn build(
        writer: &mut Writer<'_>,
        value: &Json,
        stamp: Stamp,
        replaced: Option<Replaced<'_>>,
    ) -> Result<Self, DocumentError> {
        let mut node = Self::default();
        if replaced.is_some() {
            node.set_flag(writer, Flag::Whole)?;
        }

        let record = replaced.and_then(|replaced| replaced.record_for(value));
        let record = record.as_deref();
        let assignment = match record {
            Some(id) => Assignment::Record(id.into()),
            None => Assignment::of(value)?,
        };
        node.add_assignment(writer, assignment, stamp)?;

        match value {
            Json::Object(values) => {
                let mut fields = Fields::default();
                for (key, value) in values {
                    let replaced = replaced
                        .filter(|_| matches!(value, Json::Object(_) | Json::List(_)))
                        .map(|replaced| replaced.field(record, key));
                    fields.insert_new(key.clone(), Self::build(writer, value, stamp, replaced)?);
                }
                node.init_fields(record, fields);
            }
            Json::List(values) => {
                if replaced.is_some() {
                    node.hide_item_fragments(writer)?;
                }

                let mut last: Option<Position> = None;
                for value in values {
                    let key = Position::between(last.as_ref(), None, writer.next_dot()?);
                    let key = key.ok_or(DocumentError::Overflow)?;
                    let item = Self::build(writer, value, stamp.of_item(), None)?;
                    node.add_item(key.clone(), item);
                    last = Some(key);
                }
            }
            Json::Counter(first) => node.add_step(writer, *first)?,
            _ => {}
        }
        Ok(node)
    }

    /// Replaces everything in this node, which is under `key`, by `value`. A node that has hidden fragments continues to.
    #[inline]
    pub(super) fn assign(
        &mut self,
        writer: &mut Writer<'_>,
        key: Option<&str>,
        value: &Json,
        stamp: Stamp,
        hides_fragments: bool,
    ) -> Outcome {
        let had_rule = self.has_flag(Flag::Whole) || self.item_rules().next().is_some();
        let old = Some(&*self);
        let replaced = (hides_fragments || had_rule).then_some(Replaced { key, old });

        let node = Self::build(writer, value, stamp, replaced)?;
        writer.forget_all(&self.dots());
        *self = node;
        Ok(())
    }

    /// Removes the scalars that are in conflict with this node's container, and their stamps.
    #[inline]
    pub(super) fn remove_scalars(&mut self, writer: &mut Writer<'_>) {
        let mut dots = Vec::new();
        for (dot, _) in self.assigned().filter(|(_, value)| !value.is_container()) {
            dots.push(dot);
            dots.extend(self.stamp_entries(dot).map(|(dot, _)| dot));
        }
        for dot in dots {
            self.remove_entry(writer, dot);
        }
    }

    /// Applies `change` to the node at the end of the path. The last step may create a field if `may_create` is true.
    #[inline]
    pub(super) fn update_at(
        &mut self,
        writer: &mut Writer<'_>,
        path: &[Step<'_>],
        may_create: bool,
        change: &mut Change<'_>,
    ) -> Outcome {
        let Some((step, rest)) = path.split_first() else {
            return change(self, writer);
        };
        let descend: &mut Change<'_> =
            &mut |child, writer| child.update_at(writer, rest, may_create, change);
        let may_be_new = may_create && rest.is_empty();

        match *step {
            Step::Key(_) if !self.is_object() => Err(DocumentError::NotAnObject),
            Step::Key(key) if may_be_new || self.field(key).is_some() => {
                self.update_field(writer, key, descend)
            }
            Step::Key(_) => Err(DocumentError::NoSuchPlace),
            Step::At(index) => {
                let key = self.item(index)?.key.clone();
                self.update_item(writer, &key, descend)
            }
        }
    }

    /// Applies `change` to a field, which may be new.
    #[inline]
    pub(super) fn update_field(
        &mut self,
        writer: &mut Writer<'_>,
        key: &str,
        change: &mut Change<'_>,
    ) -> Outcome {
        self.update_fields(writer, &mut |fields, writer| {
            edit_child(fields, writer, key.into(), change)
        })
    }

    /// Removes the field or item at `step`, and hides the fragments that concurrent edits leave.
    #[inline]
    pub(super) fn remove_whole(&mut self, writer: &mut Writer<'_>, step: Step<'_>) -> Outcome {
        match step {
            Step::Key(_) if !self.is_object() => Err(DocumentError::NotAnObject),
            Step::Key(key) => {
                if self
                    .field(key)
                    .ok_or(DocumentError::NoSuchPlace)?
                    .may_leave_fragment()
                {
                    self.hide_fragments(writer)?;
                }
                self.remove_field(writer, key)
            }
            Step::At(index) => {
                let key = self.item(index)?.key.clone();
                self.remove_stored_item(writer, &key);
                self.hide_item_fragments(writer)
            }
        }
    }

    #[inline]
    pub(super) fn remove_field(&mut self, writer: &mut Writer<'_>, key: &str) -> Outcome {
        self.update_fields(writer, &mut |fields, writer| {
            fields.reset_key(writer, key);
            Ok(())
        })
    }

    #[inline]
    pub(super) fn increment(&mut self, writer: &mut Writer<'_>, step: i64) -> Outcome {
        if !self.has_container(&Assignment::Counter) {
            return Err(DocumentError::NotACounter);
        }
        self.add_step(writer, step.into())
    }

    #[inline]
    pub(super) fn add_step(&mut self, writer: &mut Writer<'_>, step: i128) -> Outcome {
        let step = i64::try_from(step).map_err(|_| DocumentError::NotWritable)?;
        self.with_inner(|(_, _, steps, _)| steps.add(writer, step))?;
        Ok(())
    }

    /// Removes an assignment or an annotation, if it is alive.
    #[inline]
    pub(super) fn remove_entry(&mut self, writer: &mut Writer<'_>, dot: Dot) {
        if self.assignments.remove(dot).is_some() {
            writer.forget(dot);
        }
    }

    #[inline]
    pub(super) fn remove_entries(
        &mut self,
        writer: &mut Writer<'_>,
        matches: &dyn Fn(&Assignment) -> bool,
    ) {
        let found = self.assignments.iter().filter(|(_, entry)| matches(entry));
        let dots: Vec<Dot> = found.map(|(dot, _)| dot).collect();
        for dot in dots {
            self.remove_entry(writer, dot);
        }
    }

    /// Changes the contents, and drops them if they are empty afterwards.
    #[inline]
    pub(super) fn with_inner<R>(&mut self, change: impl FnOnce(&mut Inner) -> R) -> R {
        let result = change(self.inner.get_or_insert_default());
        self.inner.take_if(|inner| DotStore::is_empty(&**inner));
        result
    }

    /// A node with a part of each store.
    #[inline]
    fn select(
        &self,
        entries: &dyn Fn(&DotFun<Assignment>) -> DotFun<Assignment>,
        contents: &dyn Fn(&Inner) -> Inner,
    ) -> Self {
        let inner = self.inner.as_deref().map(contents);
        let moves = self.moves.as_ref().map(|moves| entries(&moves.entries));
        Self::of(
            entries(&self.assignments),
            inner.unwrap_or_default(),
            moves.unwrap_or_default(),
        )
    }

    /// Joins the contents, and returns the keys of the items that may have changed.
    #[inline]
    fn join_inner(
        &mut self,
        ours: &CausalContext,
        other: &Inner,
        theirs: &CausalContext,
    ) -> Vec<Position> {
        let mut received = Cow::Borrowed(&other.1);
        let mut changed = Vec::new();
        self.with_inner(|(fields, items, steps, records)| {
            fields.join(ours, &other.0, theirs);
            steps.join(ours, &other.2, theirs);
            records.join(ours, &other.3, theirs);

            if received.keys().any(|key| key.depth() > MAX_UNSHARED_DEPTH) {
                received = Cow::Owned(with_shared_prefixes(&received, items));
            }
            changed.extend(
                items
                    .keys_within(theirs)
                    .chain(received.keys_within(theirs))
                    .cloned(),
            );
        });

        changed.sort_unstable();
        changed.dedup();
        if !changed.is_empty() {
            self.with_items(&changed, |items| items.join(ours, &received, theirs));
        }
        changed
    }
}

/// Applies `change` to the child under `key`, which may be new.
#[inline]
pub(super) fn update_child<K: Clone + Ord>(
    children: &mut OrMap<K, Node>,
    writer: &mut Writer<'_>,
    key: K,
    change: &mut Change<'_>,
) -> Outcome {
    children.update_unchecked(writer, key, |child, writer| {
        change(child, writer).map(|()| Node::default())
    })?;
    Ok(())
}

/// Like [`update_child`], for a user's edit, after which the child's default counts as edited.
#[inline]
pub(super) fn edit_child<K: Clone + Ord>(
    children: &mut OrMap<K, Node>,
    writer: &mut Writer<'_>,
    key: K,
    change: &mut Change<'_>,
) -> Outcome {
    update_child(children, writer, key, &mut |child, writer| {
        change(child, writer)?;
        child.mark_edited(writer);
        Ok(())
    })
}

/// Copies items so that their positions share memory with the positions in `known`, the list that they will be joined
/// with.
#[inline]
fn with_shared_prefixes(
    items: &OrMap<Position, Node>,
    known: &OrMap<Position, Node>,
) -> OrMap<Position, Node> {
    let mut shared = OrMap::default();
    let mut last = None;
    for (position, item) in items.iter() {
        let near = known
            .neighbours(position)
            .into_iter()
            .chain([last.as_ref()])
            .flatten();
        let nearest = near.max_by_key(|near| position.common_prefix_len(near));
        let position = nearest.map_or(position.clone(), |near| position.sharing_prefix_with(near));

        last = Some(position.clone());
        shared.insert_new(position, item.clone());
    }
    shared
}

impl Assignment {
    #[inline]
    pub(super) fn of(value: &Json) -> Result<Self, DocumentError> {
        Ok(match value {
            Json::Null => Self::Null,
            Json::Bool(value) => Self::Bool(*value),
            Json::Int(value) => Self::Int(*value),
            Json::Float(value) => Self::Float(*value),
            Json::Text(value) => Self::Text(value.clone()),
            Json::Counter(_) => Self::Counter,
            Json::List(_) => Self::List,
            Json::Object(_) => Self::Object,
            Json::Conflict(_) => return Err(DocumentError::NotWritable),
        })
    }

    #[inline]
    pub(super) const fn is_container(&self) -> bool {
        self.is_object() || matches!(self, Self::List | Self::Counter)
    }

    #[inline]
    pub(super) const fn is_object(&self) -> bool {
        matches!(self, Self::Object | Self::Record(_))
    }

    pub(super) const fn is_annotation(&self) -> bool {
        matches!(self, Self::Time(_) | Self::Move(..) | Self::Whole(_))
    }
}

impl DotStore for Node {
    #[inline]
    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext) {
        self.assignments.join(ours, &other.assignments, theirs);

        let changed = match &other.inner {
            Some(other) => self.join_inner(ours, other, theirs),
            None if self.inner.is_some() => self.join_inner(ours, &Inner::default(), theirs),
            None => Vec::new(),
        };

        if self.moves.is_some() || other.moves.is_some() {
            self.join_moves(ours, other, theirs, changed);
        }
    }

    #[inline]
    fn is_empty(&self) -> bool {
        self.assignments.is_empty() && self.inner.is_none() && self.moves.is_none()
    }

    #[inline]
    fn for_each_dot(&self, visit: &mut dyn FnMut(Dot)) {
        self.assignments.for_each_dot(visit);
        if let Some(inner) = &self.inner {
            inner.for_each_dot(visit);
        }
        if let Some(moves) = &self.moves {
            moves.entries.for_each_dot(visit);
        }
    }

    #[inline]
    fn dots(&self) -> CausalContext {
        let mut dots = self.assignments.dots();
        if let Some(inner) = &self.inner {
            dots.join(&inner.dots());
        }
        if let Some(moves) = &self.moves {
            dots.join(&moves.entries.dots());
        }
        dots
    }

    #[inline]
    fn dots_within(&self, context: &CausalContext) -> CausalContext {
        let mut dots = self.assignments.dots_within(context);
        if let Some(inner) = &self.inner {
            dots.join(&inner.dots_within(context));
        }
        if let Some(moves) = &self.moves {
            dots.join(&moves.entries.dots_within(context));
        }
        dots
    }

    #[inline]
    fn unknown_to(&self, context: &CausalContext) -> Self {
        self.select(&|entries| entries.unknown_to(context), &|inner| {
            inner.unknown_to(context)
        })
    }

    #[inline]
    fn part_within(&self, context: &CausalContext) -> Self {
        self.select(&|entries| entries.part_within(context), &|inner| {
            inner.part_within(context)
        })
    }
}
