//! The visible part of a node: its values, and the fields of its object.
//!
//! A node also stores what readers skip: hidden [fragments](super::fragments), and [defaults](super::defaults) that
//! have yielded.

use alloc::vec::Vec;
use core::cmp::Reverse;

use super::annotation::{Flag, Stamp};
use super::defaults::{is_default_assignment, is_virtual};
use super::node::{Assignment, Node};
use super::records::Fields;
use super::{Document, Json, Step};
use crate::Dot;

const CONTAINERS: [&Assignment; 3] = [&Assignment::Object, &Assignment::List, &Assignment::Counter];

/// The properties of an object that decide which fields it shows.
#[derive(Clone, Copy)]
struct FieldFilter {
    hides_fragments: bool,
    is_default: bool,
}

impl FieldFilter {
    #[inline]
    fn shows(self, field: &Node) -> bool {
        if field.assigned().next().is_some() {
            return true;
        }
        match field.active_default() {
            Some(default) => self.is_default || default.is_edited || field.is_named_default(),
            None => (!self.hides_fragments || field.has_flag(Flag::Kept)) && field.exists(),
        }
    }
}

impl Document {
    #[inline]
    pub(super) fn field(&self, key: &str) -> Option<&Node> {
        self.fields
            .get(key)
            .filter(|field| self.filter().shows(field))
    }

    #[inline]
    pub(super) fn visible_fields(&self) -> impl Iterator<Item = (&str, &Node)> {
        let fields = self.fields.iter().map(|(key, field)| (key.as_str(), field));
        fields.filter(|(_, field)| self.filter().shows(field))
    }

    #[inline]
    fn filter(&self) -> FieldFilter {
        FieldFilter {
            hides_fragments: !self.rule_keys.is_empty(),
            is_default: false,
        }
    }
}

impl Node {
    /// The visible node at the end of the path.
    #[inline]
    pub(super) fn find(&self, path: &[Step<'_>]) -> Option<&Self> {
        path.iter().try_fold(self, |node, step| match step {
            Step::Key(key) => node.field(key),
            Step::At(index) => Some(node.item(*index).ok()?.node),
        })
    }

    #[inline]
    pub(super) fn field(&self, key: &str) -> Option<&Self> {
        self.stored_field(self.record(), key)
            .filter(|field| self.is_object() && self.filter().shows(field))
    }

    /// The visible fields of the preferred object, ascending.
    #[inline]
    pub(super) fn fields(&self) -> impl Iterator<Item = (&str, &Self)> {
        self.fields_of(self.record())
    }

    /// The visible fields under a record's id, or the node's own.
    #[inline]
    fn fields_of(&self, record: Option<&str>) -> impl Iterator<Item = (&str, &Self)> {
        let filter = self.filter();
        self.stored_fields(record)
            .into_iter()
            .flat_map(Fields::iter)
            .filter(move |(_, field)| filter.shows(field))
            .map(|(key, field)| (key.as_str(), field))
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
        let unstamped = CONTAINERS
            .into_iter()
            .filter(|kind| self.survives_by_content(kind))
            .chain(self.active_default().map(|default| default.assignment))
            .map(|value| (value, Reverse(Stamp::default())));
        let assigned = self
            .assigned()
            .map(|(dot, value)| (value, Reverse(self.stamp_of(dot))));

        // Keep the largest stamp of each value, and then put the value with the largest stamp first.
        let mut all: Vec<_> = unstamped.chain(assigned).collect();
        all.sort_unstable();
        all.dedup_by_key(|(value, _)| *value);
        all.sort_unstable_by_key(|(value, stamp)| (*stamp, !value.is_object(), *value));
        all.into_iter().map(|(value, _)| value).collect()
    }

    /// The plain value of one of the [alternatives](Node::alternatives).
    #[inline]
    pub(super) fn value_of(&self, alternative: &Assignment) -> Json {
        match alternative {
            Assignment::Object | Assignment::Record(_) => self
                .fields_of(alternative.record())
                .map(|(key, field)| (key, field.value()))
                .collect(),
            Assignment::List => self.items().iter().map(|item| item.node.value()).collect(),
            Assignment::Counter => Json::Counter(self.count()),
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

    /// The ordinary assignments: no annotations and no defaults.
    #[inline]
    pub(super) fn assigned(&self) -> impl Iterator<Item = (Dot, &Assignment)> {
        self.assignments
            .iter()
            .filter(|(dot, entry)| !entry.is_annotation() && !is_default_assignment(*dot))
    }

    /// True if an ordinary assignment or the active default has this value.
    #[inline]
    pub(super) fn has_assignment(&self, value: &Assignment) -> bool {
        self.assigned().any(|(_, alive)| alive == value)
            || self
                .active_default()
                .is_some_and(|default| default.assignment == value)
    }

    /// True if the node has a value. Its parent may still hide it.
    #[inline]
    pub(super) fn exists(&self) -> bool {
        !self.is_fragment() || CONTAINERS.iter().any(|kind| self.survives_by_content(kind))
    }

    #[inline]
    pub(super) fn is_object(&self) -> bool {
        self.assigned().any(|(_, value)| value.is_object())
            || self.has_container(&Assignment::Object)
    }

    #[inline]
    pub(super) fn is_list(&self) -> bool {
        self.has_container(&Assignment::List)
    }

    #[inline]
    pub(super) fn has_container(&self, kind: &Assignment) -> bool {
        self.has_assignment(kind) || self.survives_by_content(kind)
    }

    /// True if edits keep a container of this kind alive, even without its assignment. Unedited defaults do not.
    #[inline]
    fn survives_by_content(&self, kind: &Assignment) -> bool {
        let has_edits = match (kind, self.inner.as_deref()) {
            (Assignment::List, _) if self.moves.is_some() || self.item_rules().next().is_some() => {
                true
            }
            (Assignment::List, Some((_, items, ..))) => items
                .values()
                .any(|item| item.link().is_none() && item.exists()),
            (Assignment::Object, Some(_)) => self.fields_of(None).any(|(_, field)| {
                field
                    .active_default()
                    .is_none_or(|default| default.is_edited)
            }),
            (Assignment::Counter, Some((_, _, steps, _))) => {
                steps.spans().any(|((replica, ..), _)| !is_virtual(replica))
            }
            _ => false,
        };
        has_edits && (!self.has_flag(Flag::Whole) || self.has_flag(Flag::Kept))
    }

    /// The sum of the steps, without the first values of hidden defaults.
    #[inline]
    fn count(&self) -> i128 {
        let Some((_, _, steps, _)) = self.inner.as_deref() else {
            return 0;
        };
        if !self
            .assignments
            .iter()
            .any(|(dot, _)| self.is_hidden_version(dot.replica))
        {
            return steps.value();
        }

        let hidden = steps
            .spans()
            .filter(|((replica, ..), _)| self.is_hidden_version(*replica));
        hidden.fold(steps.value(), |sum, (_, first)| {
            sum.saturating_sub(first.into())
        })
    }

    #[inline]
    fn filter(&self) -> FieldFilter {
        FieldFilter {
            hides_fragments: self.has_flag(Flag::Whole),
            is_default: self.active_default().is_some(),
        }
    }
}
