//! Default values, which count once and yield to any edit.
//!
//! A default is written by *virtual replicas*, whose ids are hashes. All devices therefore make the same dots, and a
//! removed default cannot return. Each field of a default object is a default of its own. A list is one default.
//!
//! | name | hash of | dot | meaning while it is alive |
//! |---|---|---|---|
//! | `~path` | the path | 1 | the *gate*: nobody has replaced or removed a default here |
//! | | | 2 | `ensure` has named this path, so it also applies in an object that somebody has set |
//! | `~value` | the path and the value | 1 | the assignment of one *version* of the default |
//! | | | 2 | nobody has edited inside this container |
//! | | | 3… | the items of a list, or the first step of a counter |
//! | `~item` | the path and an item | 1 | the gate of this item: nobody has edited, moved or removed it |
//!
//! Releases of an application may have different versions of a default. They share the gates, so an edit of one version
//! also hides those that its author has never seen. Readers show one version, and prefer an edited one. Each item of a
//! default list has a *link* to its gate, until its first edit makes it an ordinary item.
//!
//! A join cannot know which version came first. A server does, and keeps that one by removing the [`overruled`] dots.
//!
//! `ensure` removes the defaults that have yielded to an ordinary assignment, including those that have not arrived yet.

use alloc::collections::BTreeMap;
use core::num::NonZeroU64;

use super::annotation::Stamp;
use super::digest::{Numbers, combine, digest, digest_key};
use super::node::{Assignment, Node};
use super::records::Fields;
use super::{Document, DocumentError, Json, Outcome, Position, Step};
use crate::{CausalContext, Dot, DotStore, Lattice, NodeName, OrMap, ReplicaId, Writer};

const PATH: NodeName = name(*b"~path\0\0\0\0\0\0\0\0\0\0\0");
const VALUE: NodeName = name(*b"~value\0\0\0\0\0\0\0\0\0\0");
const ITEM: NodeName = name(*b"~item\0\0\0\0\0\0\0\0\0\0\0");

const FIRST: NonZeroU64 = NonZeroU64::MIN;
const SECOND: NonZeroU64 = FIRST.saturating_add(1);

/// The entry under a dot that matters only by being alive.
const MARK: Assignment = Assignment::Time(0);

/// One version of a default.
#[derive(Clone, Copy)]
pub(super) struct DefaultVersion<'a> {
    pub(super) replica: ReplicaId,
    pub(super) assignment: &'a Assignment,
    pub(super) is_edited: bool,
}

/// The link from an unedited item of a default list to its gate in the list's node.
#[derive(Clone, Copy)]
pub(super) struct Link {
    pub(super) dot: Dot,
    pub(super) gate: Dot,
}

impl Node {
    /// Removes the marks that this default, or this item of one, is unedited.
    #[inline]
    pub(super) fn mark_edited(&mut self, writer: &mut Writer<'_>) {
        if let Some(DefaultVersion { replica, .. }) = self.active_default() {
            self.remove_entry(writer, Dot::new(replica, SECOND));
        }
        if let Some(link) = self.link() {
            self.remove_entry(writer, link.dot);
        }
    }

    /// The default that this node shows: none if it has an ordinary assignment, or its gate is removed.
    #[inline]
    pub(super) fn active_default(&self) -> Option<DefaultVersion<'_>> {
        if self.assigned().next().is_some() || !self.has_path_dot(FIRST) {
            return None;
        }

        self.default_versions()
            .max_by_key(|version| (version.is_edited, version.replica))
    }

    #[inline]
    fn default_versions(&self) -> impl Iterator<Item = DefaultVersion<'_>> {
        self.assignments
            .iter()
            .filter(|(dot, _)| dot.replica.node == VALUE && dot.counter == FIRST)
            .map(|(Dot { replica, .. }, assignment)| DefaultVersion {
                replica,
                assignment,
                is_edited: assignment.is_container()
                    && self.assignments.get(Dot::new(replica, SECOND)).is_none(),
            })
    }

    /// True if `ensure` has named the path of this node, and not only that of an object around it.
    #[inline]
    pub(super) fn is_named_default(&self) -> bool {
        self.has_path_dot(SECOND)
    }

    /// True if `replica` has written a version of this node's default that is not shown.
    #[inline]
    pub(super) fn is_hidden_version(&self, replica: ReplicaId) -> bool {
        replica.node == VALUE
            && self.assignments.get(Dot::new(replica, FIRST)).is_some()
            && self
                .active_default()
                .is_none_or(|active| active.replica != replica)
    }

    #[inline]
    pub(super) fn link(&self) -> Option<Link> {
        self.assignments
            .iter()
            .find_map(|(dot, entry)| match entry {
                Assignment::Time(hash) if dot.replica.node == VALUE => Some(Link {
                    dot,
                    gate: item_gate(*hash),
                }),
                _ => None,
            })
    }

    /// The live dots of the defaults that an ordinary assignment of this node hides.
    #[inline]
    fn yielded_dots(&self) -> CausalContext {
        let mut dots = CausalContext::default();
        for (dot, _) in self.assignments.iter() {
            if is_default_assignment(dot) || dot.replica.node == ITEM {
                dots.insert(dot);
            }
        }

        let Some((fields, items, steps, _)) = self.inner.as_deref() else {
            return dots;
        };
        for item in items.values().filter(|item| item.link().is_some()) {
            dots.join(&item.dots());
        }
        for (span, _) in steps.spans() {
            if self.is_hidden_version(span.0) {
                dots.insert_span(span);
            }
        }
        if !self.is_object() {
            for span in fields.spans().filter(|span| is_virtual(span.0)) {
                dots.insert_span(span);
            }
        }
        dots
    }

    #[inline]
    fn has_path_dot(&self, counter: NonZeroU64) -> bool {
        self.assignments
            .iter()
            .any(|(dot, _)| dot.replica.node == PATH && dot.counter == counter)
    }
}

/// True for the assignment of a default and for its mark, but not for the values in its items.
#[inline]
pub(super) fn is_default_assignment(dot: Dot) -> bool {
    dot.counter <= SECOND && dot.replica.node == VALUE
}

#[inline]
pub(super) fn is_virtual(replica: ReplicaId) -> bool {
    [PATH, VALUE, ITEM].contains(&replica.node)
}

/// True if `ensure` has ever applied to this path of keys.
#[inline]
pub(super) fn was_ensured(document: &Document, seen: &CausalContext, path: &[Step<'_>]) -> bool {
    let mut location = 0;
    for (depth, step) in path.iter().enumerate() {
        let Step::Key(key) = step else {
            return false;
        };
        let record = document.find(&path[..depth]).and_then(Node::record);
        location = field_location(location, record, key);
    }
    seen.contains(path_gate(location))
}

/// The hash of a field's path. It includes the id under which the field is stored, because a dot belongs to one node.
#[inline]
fn field_location(object: u64, record: Option<&str>, key: &str) -> u64 {
    // The complement keeps an id apart from a field of the same name.
    let fields = record.map_or(object, |id| digest_key(!object, id));
    digest_key(fields, key)
}

/// The dots to remove, so that the defaults of `first` stay visible when it is joined with the changes in `later`.
///
/// Two sites may disagree on which version came first, and must not remove each other's. So a version is removed only in
/// favour of one with a smaller id. One with a larger id wins anyway, once it counts as edited.
#[inline]
pub(super) fn overruled(first: &Document, later: &Document) -> CausalContext {
    let mut dots = CausalContext::default();
    for (key, later) in later.fields.iter() {
        if let Some(first) = first.field(key) {
            add_overruled(first, later, &mut dots);
        }
    }
    dots
}

#[inline]
fn add_overruled(first: &Node, later: &Node, dots: &mut CausalContext) {
    if let Some(kept) = first.active_default() {
        for rival in later.default_versions() {
            if rival.replica > kept.replica {
                // The unedited items of a list are hidden without its assignment, but a counter's first step would count.
                let last = match rival.assignment {
                    Assignment::Counter => 3,
                    _ => SECOND.get(),
                };
                dots.join(&later.dots_within(&CausalContext::span(rival.replica, 1, last)));
            } else if rival.replica < kept.replica
                && kept.assignment.is_container()
                && !kept.is_edited
            {
                dots.insert(Dot::new(kept.replica, SECOND));
            }
        }
    }

    let (Some((_, first_items, ..)), Some((_, items, ..))) =
        (first.inner.as_deref(), later.inner.as_deref())
    else {
        return;
    };
    let fields = later
        .stored_fields(first.record())
        .into_iter()
        .flat_map(Fields::iter)
        .filter_map(|(key, later)| Some((first.field(key)?, later)));
    let items = items
        .iter()
        .filter_map(|(key, later)| Some((first_items.get(key)?, later)));
    for (first, later) in fields.chain(items) {
        add_overruled(first, later, dots);
    }
}

/// Returns the store and the context of the delta that adds a default to `document`, whose context is `seen`.
#[inline]
pub(super) fn delta(
    document: &Document,
    seen: &CausalContext,
    path: &[Step<'_>],
    value: &Json,
) -> Result<(Document, CausalContext), DocumentError> {
    let mut builder = Builder {
        seen,
        context: CausalContext::default(),
    };
    let mut fields = OrMap::default();
    let mut add = |key: &str, rest: &[Step<'_>], value: &Json| -> Outcome {
        let node = builder.field(document.fields.get(key), digest_key(0, key), rest, value)?;
        fields.insert_new(key.into(), node);
        Ok(())
    };

    match (path, value) {
        ([Step::Key(key), rest @ ..], _) => add(key, rest, value)?,
        ([], Json::Object(values)) => values
            .iter()
            .try_for_each(|(key, value)| add(key, &[], value))?,
        _ => return Err(DocumentError::NotInRoot),
    }
    Ok((Document::of(fields), builder.context))
}

/// Builds the nodes of a delta. In its methods, `old` is the document's node, and `location` the hash of its path.
struct Builder<'a> {
    seen: &'a CausalContext,
    context: CausalContext,
}

impl Builder<'_> {
    /// The delta of a field on the path, which continues with `rest`. A missing field gets an empty default object.
    #[inline]
    fn field(
        &mut self,
        old: Option<&Node>,
        location: u64,
        rest: &[Step<'_>],
        value: &Json,
    ) -> Result<Node, DocumentError> {
        let mut delta = match rest.first() {
            None => self.missing_parts(old, location, value)?,
            Some(Step::Key(_)) => self.missing_parts(old, location, &Json::object())?,
            Some(Step::At(_)) => Node::default(),
        };

        let is_default = !delta.is_fragment() || old.and_then(Node::active_default).is_some();
        if is_default {
            self.mark(&mut delta, Dot::new(ReplicaId::new(PATH, location), SECOND));
        }

        self.descend(&mut delta, old, location, rest, value)?;
        Ok(delta)
    }

    /// Adds the delta of the child that `path` starts with, unless an edit has replaced or removed its container.
    #[inline]
    fn descend(
        &mut self,
        delta: &mut Node,
        old: Option<&Node>,
        location: u64,
        path: &[Step<'_>],
        value: &Json,
    ) -> Outcome {
        match *path {
            [Step::Key(key), ref rest @ ..]
                if delta.is_object() || old.is_some_and(Node::is_object) =>
            {
                let record = old.and_then(Node::record);
                let old = old.and_then(|old| old.stored_field(record, key));
                let child = self.field(old, field_location(location, record, key), rest, value)?;

                let mut fields = Fields::default();
                fields.insert_new(key.into(), child);
                delta.init_fields(record, fields);
            }
            [Step::At(index), ref rest @ ..] => {
                let item = old.ok_or(DocumentError::NoSuchPlace)?.item(index)?;
                let location = combine(location, item.key.item_id().0);
                let mut child = Node::default();
                self.descend(&mut child, Some(item.node), location, rest, value)?;
                delta.add_item(item.key.clone(), child);
            }
            _ => {}
        }
        Ok(())
    }

    /// The parts of the default `value` that the document has never had.
    #[inline]
    fn missing_parts(
        &mut self,
        old: Option<&Node>,
        location: u64,
        value: &Json,
    ) -> Result<Node, DocumentError> {
        let mut delta = Node::default();
        if let Some(old) = old.filter(|old| old.assigned().next().is_some()) {
            self.remove_yielded(old, location, value)?;
            return Ok(delta);
        }

        let gate = path_gate(location);
        let is_new = !self.seen.contains(gate);
        if is_new {
            self.mark(&mut delta, gate);
            self.add_version(&mut delta, location, value)?;
        }

        if let Json::Object(values) = value
            && (is_new || old.is_some_and(|old| old.has_assignment(&Assignment::Object)))
        {
            for (key, value) in values {
                let old = old.and_then(|old| old.stored_field(None, key));
                let child = self.missing_parts(old, digest_key(location, key), value)?;
                delta.with_inner(|(fields, ..)| fields.insert_new(key.clone(), child));
            }
        }
        Ok(delta)
    }

    /// Records the parts of the default `value` as removed wherever `old` has an ordinary assignment. The visible value
    /// stays the same.
    #[inline]
    fn remove_yielded(&mut self, old: &Node, location: u64, value: &Json) -> Outcome {
        let is_assigned = old.assigned().next().is_some();
        if is_assigned {
            self.context.join(&old.yielded_dots());
        }

        // This happens once for a path, so that a default with a new value at each start adds nothing.
        let gate = path_gate(location);
        if is_assigned && (!self.seen.contains(gate) || old.has_path_dot(FIRST)) {
            let mut version = Builder {
                seen: self.seen,
                context: CausalContext::default(),
            };
            version.add_version(&mut Node::default(), location, value)?;

            // Of the version's live dots, those of edited items are visible.
            let absent = version
                .context
                .difference(&old.dots_within(&version.context));
            self.context.join(&absent);

            // Without the gate, no default appears after a removal of this value.
            self.context.insert(gate);
        }

        if let Json::Object(values) = value {
            for (key, value) in values {
                if let Some(field) = old.stored_field(None, key) {
                    self.remove_yielded(field, digest_key(location, key), value)?;
                }
            }
        }
        Ok(())
    }

    /// Adds the dots of `~value`, without the fields of an object.
    #[inline]
    fn add_version(&mut self, delta: &mut Node, location: u64, value: &Json) -> Outcome {
        let content = match value {
            Json::Object(_) => 0,
            _ => digest(value, Numbers::Typed),
        };
        let writer = &mut Writer::new(
            &mut self.context,
            ReplicaId::new(VALUE, combine(location, content)),
        );

        let assignment = Assignment::of(value)?;
        if assignment.is_container() {
            delta.assignments.insert(writer.dot()?, assignment.clone());
        }
        delta.assignments.insert(writer.dot()?, assignment);

        match value {
            Json::Counter(first) => delta.add_step(writer, *first)?,
            Json::List(values) => {
                add_items(delta, writer, location, values)?;
                delta
                    .assignments
                    .iter()
                    .for_each(|(dot, _)| self.context.insert(dot));
            }
            _ => {}
        }
        Ok(())
    }

    #[inline]
    fn mark(&mut self, delta: &mut Node, dot: Dot) {
        if !self.seen.contains(dot) {
            self.context.insert(dot);
            delta.assignments.insert(dot, MARK);
        }
    }
}

/// Adds the items of a default list, with their links and gates.
#[inline]
fn add_items(list: &mut Node, writer: &mut Writer<'_>, location: u64, values: &[Json]) -> Outcome {
    let mut occurrences = BTreeMap::<u64, u64>::new();
    let mut previous = None;

    for value in values {
        let content = combine(location, digest(value, Numbers::Typed));
        let occurrence = occurrences.entry(content).or_default();
        *occurrence += 1;
        let hash = combine(content, *occurrence);
        list.assignments.insert(item_gate(hash), MARK);

        let link = writer.dot()?;
        let mut item = Node::build(writer, value, Stamp::default(), None)?;
        item.assignments.insert(link, Assignment::Time(hash));

        let key =
            Position::between(previous.as_ref(), None, link).ok_or(DocumentError::Overflow)?;
        list.add_item(key.clone(), item);
        previous = Some(key);
    }
    Ok(())
}

#[inline]
fn path_gate(location: u64) -> Dot {
    Dot::new(ReplicaId::new(PATH, location), FIRST)
}

#[inline]
fn item_gate(hash: u64) -> Dot {
    Dot::new(ReplicaId::new(ITEM, hash), FIRST)
}

const fn name(padded: [u8; NodeName::MAX_BYTES]) -> NodeName {
    NodeName::from_word(u128::from_ne_bytes(padded))
}
