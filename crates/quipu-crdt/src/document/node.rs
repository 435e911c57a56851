//! The node at one location of a document: everything that was written there and not yet replaced.
//!
//! A node holds values of all kinds side by side, because replicas may write different kinds concurrently. Each
//! assignment stores a scalar, or the kind of a container (object, list or counter). The contents of the
//! containers are fields, items and *steps*, the increments of a counter. A container exists while its assignment or
//! anything in it is alive. So an edit inside a container survives a replacement that had not seen the edit.
//!
//! Invariant: `inner` is `None` or not empty.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use super::{DocumentError, Float, Json, Position, Step};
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

/// The kind of value that an assignment wrote, with the value itself if it is a scalar.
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
    ) -> Result<Self, DocumentError> {
        let mut node = Self::default();
        node.build(writer, value)?;

        writer.forget_all(&self.dots());
        *self = node.clone();
        Ok(node)
    }

    /// Writes this value into an empty node.
    #[inline]
    fn build(&mut self, writer: &mut Writer<'_>, value: &Json) -> Result<(), DocumentError> {
        self.assignments = DotFun::of(writer.dot()?, Assignment::of(value)?);

        let (mut field_nodes, mut item_nodes, mut steps) = Inner::default();
        match value {
            Json::Object(fields) => {
                for (key, value) in fields {
                    let mut node = Self::default();
                    node.build(writer, value)?;
                    field_nodes.insert_new(key.clone(), node);
                }
            }
            Json::List(items) => {
                let mut last: Option<Position> = None;
                for value in items {
                    let position = Position::between(last.as_ref(), None, writer.next_dot()?);
                    let position = position.ok_or(DocumentError::Overflow)?;
                    let mut node = Self::default();
                    node.build(writer, value)?;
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

        let mut inner = self.take_inner();
        let (fields, items, _) = &mut inner;
        let delta = match step {
            Step::Key(key) if self.has_container(&Assignment::Object, !fields.is_empty()) => {
                let fields = update_field(fields, writer, key, rest, may_create, change);
                fields.map(|fields| {
                    Self::from_inner((fields, OrMap::default(), ResettableCounter::default()))
                })
            }
            Step::At(index) if self.has_container(&Assignment::List, !items.is_empty()) => {
                let items = update_item(items, writer, *index, rest, may_create, change);
                items.map(|items| {
                    Self::from_inner((OrMap::default(), items, ResettableCounter::default()))
                })
            }
            Step::Key(_) => Err(DocumentError::NotAnObject),
            Step::At(_) => Err(DocumentError::NotAList),
        };
        self.set_inner(inner);
        delta
    }

    /// Inserts a new item before the one at `index`, or at the end. Returns the delta.
    #[inline]
    pub(super) fn insert(
        &mut self,
        writer: &mut Writer<'_>,
        index: usize,
        value: &Json,
    ) -> Result<Self, DocumentError> {
        let mut inner = self.take_inner();
        let (_, items, _) = &mut inner;
        let delta = if !self.has_container(&Assignment::List, !items.is_empty()) {
            Err(DocumentError::NotAList)
        } else if index > items.len() {
            Err(DocumentError::NoSuchPlace)
        } else {
            insert_item(items, writer, index, value)
        };
        self.set_inner(inner);
        delta.map(|items| Self::from_inner((OrMap::default(), items, ResettableCounter::default())))
    }

    /// Removes the field or item at `step`. Returns an empty node as the delta, because the writer records the removed
    /// dots.
    #[inline]
    pub(super) fn remove(
        &mut self,
        writer: &mut Writer<'_>,
        step: Step<'_>,
    ) -> Result<Self, DocumentError> {
        let mut inner = self.take_inner();
        let (fields, items, _) = &mut inner;
        let found = match step {
            Step::Key(key) if fields.contains_key(key) => {
                fields.remove(writer, key);
                true
            }
            Step::Key(_) => false,
            Step::At(index) => match positions_around(items, index)[1].cloned() {
                Some(position) => {
                    items.remove(writer, &position);
                    true
                }
                None => false,
            },
        };
        self.set_inner(inner);

        if found {
            Ok(Self::default())
        } else {
            Err(DocumentError::NoSuchPlace)
        }
    }

    /// Adds to the counter of this node, and returns the delta.
    #[inline]
    pub(super) fn increment(
        &mut self,
        writer: &mut Writer<'_>,
        step: i64,
    ) -> Result<Self, DocumentError> {
        let mut inner = self.take_inner();
        let (_, _, steps) = &mut inner;
        let delta = if self.has_container(&Assignment::Counter, !steps.is_empty()) {
            steps.add(writer, step).map_err(DocumentError::from)
        } else {
            Err(DocumentError::NotACounter)
        };
        self.set_inner(inner);
        delta.map(|steps| Self::from_inner((OrMap::default(), OrMap::default(), steps)))
    }

    /// The node at the end of the path.
    #[inline]
    pub(super) fn find(&self, path: &[Step<'_>]) -> Option<&Self> {
        let Some((step, rest)) = path.split_first() else {
            return Some(self);
        };
        let (fields, items, _) = &**self.inner.as_ref()?;
        let node = match step {
            Step::Key(key) => fields.get(*key)?,
            Step::At(index) => items.iter().nth(*index)?.1,
        };
        node.find(rest)
    }

    /// The items, in order, if there is a list.
    #[inline]
    pub(super) fn items(&self) -> Option<impl DoubleEndedIterator<Item = &Self>> {
        let items = self.inner.as_deref().map(|(_, items, _)| items.iter());
        let is_list = self.has_container(
            &Assignment::List,
            items.as_ref().is_some_and(|items| items.len() > 0),
        );
        is_list.then(|| items.into_iter().flatten().map(|(_, item)| item))
    }

    /// The plain value, conflicts included.
    #[inline]
    pub(super) fn value(&self) -> Json {
        let none = Inner::default();
        let (fields, _, steps) = self.inner.as_deref().unwrap_or(&none);

        // Containers come first, in the order that `Json::resolved` prefers.
        let mut values = Vec::new();
        if self.has_container(&Assignment::Object, !fields.is_empty()) {
            values.push(object(fields));
        }
        values.extend(
            self.items()
                .map(|items| Json::List(items.map(Self::value).collect())),
        );
        if self.has_container(&Assignment::Counter, !steps.is_empty()) {
            values.push(Json::Counter(steps.value()));
        }

        let mut scalars: Vec<&Assignment> = self
            .assignments
            .iter()
            .map(|(_, assignment)| assignment)
            .collect();
        scalars.sort_unstable();
        scalars.dedup();
        values.extend(scalars.into_iter().filter_map(Assignment::scalar));

        if values.len() == 1 {
            values.remove(0)
        } else {
            Json::Conflict(values)
        }
    }

    /// Creates a node with these contents and no assignments.
    #[inline]
    fn from_inner(inner: Inner) -> Self {
        let mut node = Self::default();
        node.set_inner(inner);
        node
    }

    /// True if this node has a container of this kind: its assignment or some of its content is alive.
    #[inline]
    fn has_container(&self, assignment: &Assignment, has_content: bool) -> bool {
        has_content
            || self
                .assignments
                .iter()
                .any(|(_, alive)| alive == assignment)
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
    fields.update(writer, key.into(), |node, writer| {
        node.update_at(writer, rest, may_create, change)
    })
}

/// Applies `change` to the item at `index`, or to the node at the path `rest` below it. Returns the delta of the items.
#[inline]
fn update_item(
    items: &mut OrMap<Position, Node>,
    writer: &mut Writer<'_>,
    index: usize,
    rest: &[Step<'_>],
    may_create: bool,
    change: &mut Change<'_>,
) -> Result<OrMap<Position, Node>, DocumentError> {
    let position = positions_around(items, index)[1]
        .cloned()
        .ok_or(DocumentError::NoSuchPlace)?;
    items.update(writer, position, |node, writer| {
        node.update_at(writer, rest, may_create, change)
    })
}

/// Inserts an item before the one at `index`, at a new position between its neighbours.
#[inline]
fn insert_item(
    items: &mut OrMap<Position, Node>,
    writer: &mut Writer<'_>,
    index: usize,
    value: &Json,
) -> Result<OrMap<Position, Node>, DocumentError> {
    let [left, right] = positions_around(items, index);
    let position = Position::between(left, right, writer.next_dot()?);
    let position = position.ok_or(DocumentError::Overflow)?;
    items.update(writer, position, |node, writer| node.assign(writer, value))
}

/// The positions of the items at `index - 1` and at `index`, searched from the nearer end of the list.
#[inline]
fn positions_around(items: &OrMap<Position, Node>, index: usize) -> [Option<&Position>; 2] {
    let mut keys = items.keys();
    if index <= items.len() / 2 {
        let left = index.checked_sub(1).and_then(|left| keys.nth(left));
        [left, keys.next()]
    } else {
        let behind = items
            .len()
            .checked_sub(index)
            .and_then(|behind| behind.checked_sub(1));
        let right = behind.and_then(|behind| keys.nth_back(behind));
        [keys.next_back(), right]
    }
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

    /// The plain value, or `None` for a container.
    #[inline]
    fn scalar(&self) -> Option<Json> {
        match self {
            Self::Object | Self::List | Self::Counter => None,
            Self::Null => Some(Json::Null),
            Self::Bool(value) => Some(Json::Bool(*value)),
            Self::Int(value) => Some(Json::Int(*value)),
            Self::Float(value) => Some(Json::Float(*value)),
            Self::Text(value) => Some(Json::Text(value.clone())),
        }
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
}
