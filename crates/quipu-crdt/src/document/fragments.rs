//! The rules that make a removed record gone or whole.
//!
//! A *fragment* is a node without an assignment: a removal took that, and a concurrent edit inside the node survived.
//! Readers show fragments unless a rule hides them, so stored documents keep their values. A removal writes one rule for
//! its whole container, so removed records need no tombstones.
//!
//! | container | rule | fragments that were visible before, and stay so |
//! |---|---|---|
//! | list | [`Assignment::Whole`] | are listed in the rule |
//! | object | [`Flag::Whole`] | get [`Flag::Kept`] |
//! | root | [`Flag::WholeRoot`] on any field, because the root has no node | get [`Flag::Kept`] |

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use super::annotation::Flag;
use super::node::{Assignment, Node, update_child};
use super::{Document, ItemId, Outcome};
use crate::Writer;

/// The fragments that a list showed when it began to hide them, ascending. They stay visible, because a user may have
/// filled them in again.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Fragments(pub(super) Box<[ItemId]>);

impl Node {
    /// Sets [`Flag::Whole`] without changing the visible value.
    #[inline]
    pub(super) fn hide_fragments(&mut self, writer: &mut Writer<'_>) -> Outcome {
        if !self.has_flag(Flag::Whole) {
            let fragments = fragment_keys(&mut self.fields());
            for key in fragments {
                self.update_field(writer, &key, &mut keep)?;
            }
            if self
                .alternatives()
                .iter()
                .any(|kind| !self.has_assignment(kind))
            {
                keep(self, writer)?;
            }
        }
        Ok(self.set_flag(writer, Flag::Whole)?)
    }

    /// Writes the rule of a list without changing the visible value.
    #[inline]
    pub(super) fn hide_item_fragments(&mut self, writer: &mut Writer<'_>) -> Outcome {
        let candidates = if self.hideable == 0 {
            Vec::new()
        } else {
            self.items()
        };
        let fragments = candidates
            .into_iter()
            .filter(|item| item.node.is_fragment());
        let mut shown: Vec<ItemId> = fragments.map(|item| item.key.item_id()).collect();
        shown.sort_unstable();
        shown.dedup();

        self.remove_item_rules(writer);
        self.assignments
            .insert(writer.dot()?, Assignment::Whole(Fragments(shown.into())));
        Ok(())
    }

    #[inline]
    pub(super) fn remove_item_rules(&mut self, writer: &mut Writer<'_>) {
        self.remove_entries(writer, &|entry| matches!(entry, Assignment::Whole(_)));
    }

    /// The exceptions of each rule of this list.
    #[inline]
    pub(super) fn item_rules(&self) -> impl Iterator<Item = &[ItemId]> {
        self.assignments
            .iter()
            .filter_map(|(_, entry)| match entry {
                Assignment::Whole(Fragments(shown)) => Some(&**shown),
                _ => None,
            })
    }

    /// False for a plain scalar, whose removal needs no rule.
    #[inline]
    pub(super) fn may_leave_fragment(&self) -> bool {
        self.has_flag(Flag::Whole) || self.alternatives().iter().any(|value| value.is_container())
    }

    #[inline]
    pub(super) fn is_fragment(&self) -> bool {
        self.assigned().next().is_none() && self.active_default().is_none()
    }
}

impl Document {
    /// Marks the visible fragments of the root, before its first rule would hide them.
    #[inline]
    pub(super) fn keep_fragments(&mut self, writer: &mut Writer<'_>) -> Outcome {
        if self.rule_keys.is_empty() {
            let fragments = fragment_keys(&mut self.visible_fields());
            for key in fragments {
                update_child(&mut self.fields, writer, key, &mut keep)?;
            }
        }
        Ok(())
    }

    /// Writes the rule of the root to a visible field. Only an empty document uses `spare_key`.
    #[inline]
    pub(super) fn hide_fragments(&mut self, writer: &mut Writer<'_>, spare_key: &str) -> Outcome {
        let visible = self.visible_fields().next();
        let key = String::from(visible.map_or(spare_key, |(key, _)| key));

        for old in core::mem::replace(&mut self.rule_keys, [key.clone()].into()) {
            update_child(&mut self.fields, writer, old, &mut |node, writer| {
                node.clear_flag(writer, Flag::WholeRoot);
                Ok(())
            })?;
        }
        update_child(&mut self.fields, writer, key, &mut |node, writer| {
            Ok(node.set_flag(writer, Flag::WholeRoot)?)
        })
    }

    /// Writes the rule of the root again, if a change has removed it or its field is not visible.
    #[inline]
    pub(super) fn restore_rule(&mut self, writer: &mut Writer<'_>) -> Outcome {
        let is_intact = |key: &str| {
            self.field(key)
                .is_some_and(|node| node.has_flag(Flag::WholeRoot))
        };
        match self.rule_keys.iter().find(|key| !is_intact(key)).cloned() {
            Some(key) => self.hide_fragments(writer, &key),
            None => Ok(()),
        }
    }
}

#[inline]
fn keep(node: &mut Node, writer: &mut Writer<'_>) -> Outcome {
    Ok(node.set_flag(writer, Flag::Kept)?)
}

#[inline]
fn fragment_keys(fields: &mut dyn Iterator<Item = (&str, &Node)>) -> Vec<String> {
    fields
        .filter(|(_, node)| node.is_fragment())
        .map(|(key, _)| key.into())
        .collect()
}
