//! The node at one location of a document: everything that was written there and not yet replaced.
//!
//! A node holds values of all kinds side by side, because replicas may write different kinds concurrently. Each
//! assignment stores a scalar, or the kind of a container (object, list or counter). The contents of the
//! containers are fields, items and *steps*, the increments of a counter. A container exists while its assignment or
//! anything in it is alive. So an edit inside a container survives a replacement that had not seen the edit.
//!
//! The store of the assignments also holds *annotations*: the times of assignments, and the moves and the removal rule
//! of a [list](super::list). A document without annotations has the encoding of release 0.1.4.
//!
//! Invariant: `inner` is `None` or not empty.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::list::Fragments;
use super::{DocumentError, Float, ItemId, Json, Position, Step};
use crate::{CausalContext, Dot, DotFun, DotStore, Lattice, OrMap, ResettableCounter, Writer};

/// Fields by key, items by position, and the steps of a counter.
pub(super) type Inner = (
    OrMap<String, Node>,
    OrMap<Position, Node>,
    ResettableCounter,
);

/// A join makes received positions share their prefixes with known ones only if one of them has more segments than
/// this. For shorter positions, sharing would not pay off.
const MAX_UNSHARED_DEPTH: u32 = 4;

/// The values at one location.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Node {
    pub(super) assignments: DotFun<Assignment>,
    pub(super) inner: Option<Box<Inner>>,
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
    /// Annotation: the time of the assignment under the previous dot.
    #[cfg_attr(feature = "serde", serde(with = "crate::encoding::number"))]
    Time(u64),
    /// Annotation: an item of this list is shown at another position.
    Move(ItemId, Position),
    /// Annotation: this list hides all fragments except these.
    Whole(Fragments),
}

/// A change of a node: it returns the delta's node.
pub(super) type Change<'a> =
    dyn FnMut(&mut Node, &mut Writer<'_>) -> Result<Node, DocumentError> + 'a;

impl Node {
    /// Replaces everything in this node by `value`, and returns the delta. The caller has checked that the writer has
    /// enough dots left.
    #[inline]
    pub(super) fn assign(
        &mut self,
        writer: &mut Writer<'_>,
        value: &Json,
        time: Option<u64>,
    ) -> Result<Self, DocumentError> {
        let mut node = Self::default();
        node.build(writer, value, time)?;

        // A list that replaces another one keeps its removal rule, unless the replica has just used its last dot.
        if matches!(value, Json::List(_))
            && self.hides_fragments()
            && let Ok(dot) = writer.dot()
        {
            node.assignments
                .insert(dot, Assignment::Whole(Fragments::default()));
        }

        writer.forget_all(&self.dots());
        *self = node.clone();
        Ok(node)
    }

    /// Writes this value into an empty node.
    #[inline]
    fn build(
        &mut self,
        writer: &mut Writer<'_>,
        value: &Json,
        time: Option<u64>,
    ) -> Result<(), DocumentError> {
        self.assignments = DotFun::of(writer.dot()?, Assignment::of(value)?);
        if let Some(time) = time {
            self.assignments
                .insert(writer.dot()?, Assignment::Time(time));
        }

        let (mut field_nodes, mut item_nodes, mut steps) = Inner::default();
        match value {
            Json::Object(fields) => {
                for (key, value) in fields {
                    let mut node = Self::default();
                    node.build(writer, value, time)?;
                    field_nodes.insert_new(key.clone(), node);
                }
            }
            Json::List(items) => {
                let mut last: Option<Position> = None;
                for value in items {
                    let position = Position::between(last.as_ref(), None, writer.next_dot()?);
                    let position = position.ok_or(DocumentError::Overflow)?;
                    let mut node = Self::default();
                    node.build(writer, value, time)?;
                    item_nodes.insert_new(position.clone(), node);
                    last = Some(position);
                }
            }
            Json::Counter(first) => {
                let step = i64::try_from(*first).map_err(|_| DocumentError::NotWritable)?;
                steps.add(writer, step)?;
            }
            _ => {}
        }

        self.set_inner((field_nodes, item_nodes, steps));
        Ok(())
    }

    /// Applies `change` to the node at the end of the path, and returns the delta for this node. The last step may
    /// create a field if `may_create` is true.
    #[inline]
    pub(super) fn update_at(
        &mut self,
        writer: &mut Writer<'_>,
        path: &[Step<'_>],
        may_create: bool,
        change: &mut Change<'_>,
    ) -> Result<Self, DocumentError> {
        let Some((step, rest)) = path.split_first() else {
            return change(self, writer);
        };

        match *step {
            Step::Key(key) if self.is_object() => {
                let fields = self.with_inner(|(fields, _, _)| {
                    update_field(fields, writer, key, rest, may_create, change)
                })?;
                Ok(Self::from_inner((
                    fields,
                    OrMap::default(),
                    ResettableCounter::default(),
                )))
            }
            Step::Key(_) => Err(DocumentError::NotAnObject),
            Step::At(index) => {
                let key = self.item(index)?.key.clone();
                self.update_item(writer, key, &mut |node, writer| {
                    node.update_at(writer, rest, may_create, change)
                })
            }
        }
    }

    /// Applies `change` to the item under `key`, which may be new. Returns the delta for this node.
    #[inline]
    pub(super) fn update_item(
        &mut self,
        writer: &mut Writer<'_>,
        key: Position,
        change: &mut Change<'_>,
    ) -> Result<Self, DocumentError> {
        let items = self.with_inner(|(_, items, _)| items.update_unchecked(writer, key, change))?;
        Ok(Self::from_inner((
            OrMap::default(),
            items,
            ResettableCounter::default(),
        )))
    }

    /// Removes the field or item at `step`. Returns an empty node as the delta, because the writer records the removed
    /// dots.
    #[inline]
    pub(super) fn remove(
        &mut self,
        writer: &mut Writer<'_>,
        step: Step<'_>,
    ) -> Result<Self, DocumentError> {
        match step {
            Step::Key(key) => {
                self.find(&[step]).ok_or(DocumentError::NoSuchPlace)?;
                self.with_inner(|(fields, _, _)| fields.remove(writer, key));
            }
            Step::At(index) => {
                let item = self.item(index).map_err(|_| DocumentError::NoSuchPlace)?;
                let key = item.key.clone();
                self.with_inner(|(_, items, _)| items.remove(writer, &key));
                self.remove_moves(writer, key.item_id());
            }
        }
        Ok(Self::default())
    }

    /// Adds to the counter of this node, and returns the delta.
    #[inline]
    pub(super) fn increment(
        &mut self,
        writer: &mut Writer<'_>,
        step: i64,
    ) -> Result<Self, DocumentError> {
        if !self.is_counter() {
            return Err(DocumentError::NotACounter);
        }

        let steps = self.with_inner(|(_, _, steps)| steps.add(writer, step))?;
        Ok(Self::from_inner((
            OrMap::default(),
            OrMap::default(),
            steps,
        )))
    }

    /// The node at the end of the path.
    #[inline]
    pub(super) fn find(&self, path: &[Step<'_>]) -> Option<&Self> {
        let Some((step, rest)) = path.split_first() else {
            return Some(self);
        };
        let (fields, _, _) = &**self.inner.as_ref()?;
        let node = match step {
            Step::Key(key) => fields.get(*key)?,
            Step::At(index) => self.item(*index).ok()?.node,
        };
        node.find(rest)
    }

    /// The plain value, conflicts included.
    #[inline]
    pub(super) fn value(&self) -> Json {
        match self.alternatives()[..] {
            [] => Json::Null,
            [only] => self.value_of(only),
            ref all => Json::Conflict(all.iter().map(|one| self.value_of(one)).collect()),
        }
    }

    /// The different values of this node, each as an assignment, in the order that [`Json::resolved`] prefers.
    #[inline]
    pub(super) fn alternatives(&self) -> Vec<&Assignment> {
        // A container may have outlived its assignment.
        let containers = [
            self.is_object().then_some(&Assignment::Object),
            self.is_list().then_some(&Assignment::List),
            self.is_counter().then_some(&Assignment::Counter),
        ];
        let containers = containers
            .into_iter()
            .flatten()
            .map(|kind| (kind, Reverse(None)));
        let assigned = self
            .assigned()
            .map(|(dot, value)| (value, Reverse(self.time_of(dot))));

        // Keep the latest time of each value, and then put the latest value first.
        let mut all: Vec<_> = containers.chain(assigned).collect();
        all.sort_unstable();
        all.dedup_by_key(|(value, _)| *value);
        all.sort_unstable_by_key(|(value, time)| (*time, *value));
        all.into_iter().map(|(value, _)| value).collect()
    }

    /// The plain value of one of the [alternatives](Node::alternatives).
    #[inline]
    pub(super) fn value_of(&self, alternative: &Assignment) -> Json {
        let inner = self.inner.as_deref();
        match alternative {
            Assignment::Object => inner.map_or_else(Json::object, |(fields, _, _)| object(fields)),
            Assignment::List => {
                Json::List(self.items().iter().map(|item| item.node.value()).collect())
            }
            Assignment::Counter => Json::Counter(inner.map_or(0, |(_, _, steps)| steps.value())),
            Assignment::Bool(value) => Json::Bool(*value),
            Assignment::Int(value) => Json::Int(*value),
            Assignment::Float(value) => Json::Float(*value),
            Assignment::Text(value) => Json::Text(value.clone()),
            Assignment::Null
            | Assignment::Time(_)
            | Assignment::Move(..)
            | Assignment::Whole(_) => Json::Null,
        }
    }

    /// The assignments without the annotations.
    #[inline]
    pub(super) fn assigned(&self) -> impl Iterator<Item = (Dot, &Assignment)> {
        self.assignments
            .iter()
            .filter(|(_, entry)| !entry.is_annotation())
    }

    /// True if this node, or one below it, has an annotation.
    #[cfg(feature = "dynamic")]
    pub(super) fn has_annotations(&self) -> bool {
        let mut children = self
            .inner
            .iter()
            .flat_map(|inner| inner.0.values().chain(inner.1.values()));
        self.assignments
            .iter()
            .any(|(_, entry)| entry.is_annotation())
            || children.any(Self::has_annotations)
    }

    /// The time of the assignment under `dot`, if it has one.
    #[inline]
    fn time_of(&self, dot: Dot) -> Option<u64> {
        let next = Dot::new(dot.replica, dot.counter.checked_add(1)?);
        match self.assignments.get(next)? {
            Assignment::Time(time) => Some(*time),
            _ => None,
        }
    }

    /// Creates a node with these contents and no assignments.
    #[inline]
    fn from_inner(inner: Inner) -> Self {
        let mut node = Self::default();
        node.set_inner(inner);
        node
    }

    #[inline]
    fn is_object(&self) -> bool {
        self.has_container(&Assignment::Object, |(fields, _, _)| !fields.is_empty())
    }

    #[inline]
    pub(super) fn is_list(&self) -> bool {
        self.has_container(&Assignment::List, |(_, items, _)| !items.is_empty())
            || self.has_list_annotations()
    }

    #[inline]
    fn is_counter(&self) -> bool {
        self.has_container(&Assignment::Counter, |(_, _, steps)| !steps.is_empty())
    }

    /// True if this node has a container of this kind: its assignment or some of its content is alive.
    #[inline]
    fn has_container(&self, kind: &Assignment, has_content: fn(&Inner) -> bool) -> bool {
        self.inner.as_deref().is_some_and(has_content)
            || self.assigned().any(|(_, alive)| alive == kind)
    }

    /// Changes the contents, and drops them if they are empty afterwards.
    #[inline]
    fn with_inner<R>(&mut self, change: impl FnOnce(&mut Inner) -> R) -> R {
        let mut inner = self.take_inner();
        let result = change(&mut inner);
        self.set_inner(inner);
        result
    }

    /// Moves the contents out, so that they can be changed. [`Node::set_inner`] puts them back.
    #[inline]
    fn take_inner(&mut self) -> Inner {
        self.inner.take().map(|inner| *inner).unwrap_or_default()
    }

    #[inline]
    fn set_inner(&mut self, inner: Inner) {
        self.inner = if DotStore::is_empty(&inner) {
            None
        } else {
            Some(Box::new(inner))
        };
    }
}

/// The plain object with these fields.
#[inline]
pub(super) fn object(fields: &OrMap<String, Node>) -> Json {
    let values: BTreeMap<String, Json> = fields
        .iter()
        .map(|(key, node)| (key.clone(), node.value()))
        .collect();
    Json::Object(values)
}

/// Applies `change` to the field `key`, or to the node at the path `rest` below it. Returns the delta of the fields.
#[inline]
pub(super) fn update_field(
    fields: &mut OrMap<String, Node>,
    writer: &mut Writer<'_>,
    key: &str,
    rest: &[Step<'_>],
    may_create: bool,
    change: &mut Change<'_>,
) -> Result<OrMap<String, Node>, DocumentError> {
    let may_be_new = may_create && rest.is_empty();
    if !may_be_new && !fields.contains_key(key) {
        return Err(DocumentError::NoSuchPlace);
    }
    fields.update_unchecked(writer, key.into(), |node, writer| {
        node.update_at(writer, rest, may_create, change)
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
    fn of(value: &Json) -> Result<Self, DocumentError> {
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
    const fn is_annotation(&self) -> bool {
        matches!(self, Self::Time(_) | Self::Move(..) | Self::Whole(_))
    }
}

impl DotStore for Node {
    #[inline]
    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext) {
        self.assignments.join(ours, &other.assignments, theirs);

        if self.inner.is_some() || other.inner.is_some() {
            let mut inner = self.take_inner();
            match &other.inner {
                Some(other)
                    if other
                        .1
                        .keys()
                        .any(|position| position.depth() > MAX_UNSHARED_DEPTH) =>
                {
                    let (fields, items, steps) = &**other;
                    inner.join(
                        ours,
                        &(
                            fields.clone(),
                            with_shared_prefixes(items, &inner.1),
                            steps.clone(),
                        ),
                        theirs,
                    );
                }
                Some(other) => inner.join(ours, other, theirs),
                None => inner.join(ours, &Inner::default(), theirs),
            }
            self.set_inner(inner);
        }
    }

    #[inline]
    fn is_empty(&self) -> bool {
        self.assignments.is_empty() && self.inner.is_none()
    }

    #[inline]
    fn for_each_dot(&self, visit: &mut dyn FnMut(Dot)) {
        self.assignments.for_each_dot(visit);
        if let Some(inner) = &self.inner {
            inner.for_each_dot(visit);
        }
    }

    #[inline]
    fn dots(&self) -> CausalContext {
        let dots = DotStore::dots(&self.assignments);
        self.inner
            .as_ref()
            .map_or(dots.clone(), |inner| dots.joined(&inner.dots()))
    }

    #[inline]
    fn dots_within(&self, context: &CausalContext) -> CausalContext {
        let dots = self.assignments.dots_within(context);
        self.inner.as_ref().map_or(dots.clone(), |inner| {
            dots.joined(&inner.dots_within(context))
        })
    }

    #[inline]
    fn unknown_to(&self, context: &CausalContext) -> Self {
        let inner = self
            .inner
            .as_ref()
            .map(|inner| inner.unknown_to(context))
            .unwrap_or_default();
        Self {
            assignments: self.assignments.unknown_to(context),
            ..Self::from_inner(inner)
        }
    }

    #[inline]
    fn part_within(&self, context: &CausalContext) -> Self {
        let inner = self.inner.as_ref().map(|inner| inner.part_within(context));
        Self {
            assignments: self.assignments.part_within(context),
            ..Self::from_inner(inner.unwrap_or_default())
        }
    }
}
