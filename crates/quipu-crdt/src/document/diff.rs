//! Writes a changed copy as its differences from the visible value.
//!
//! The differences are planned first, so a refused write changes nothing. A value that keeps nothing of the old one is
//! no copy, and replaces it as a whole. So does a record with another id.
//!
//! A conflict in an unchanged field stays. Two replicas may see different winners, and would remove each other's.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use alloc::{format, vec};

use super::annotation::{Flag, Stamp};
use super::digest::{Numbers, float_bits};
use super::matching::Matching;
use super::node::{Assignment, Node};
use super::{DocumentError, Json, Outcome, Position, SetUntypedError, Step};
use crate::Writer;

/// The changes that give a node its new value.
pub(super) enum Edit<'a> {
    Keep,
    /// Edits the container at the path of the write, and overwrites the scalars that are in conflict with it.
    OverwriteScalars(Box<Self>),
    Replace {
        value: &'a Json,
        /// True if concurrent edits of what was here before must not show as fragments.
        hides_fragments: bool,
    },
    Object {
        fields: Vec<(&'a str, Self)>,
        removed: Vec<String>,
    },
    List {
        items: Vec<ItemEdit<'a>>,
        removed: Vec<Position>,
    },
}

/// The changes of one item of the new list.
pub(super) struct ItemEdit<'a> {
    /// `None` for a new item.
    key: Option<Position>,
    place: Place,
    edit: Edit<'a>,
}

enum Place {
    Unmoved(Position),
    /// After the previous item, and before the next unmoved one or at the end.
    Before(Option<Position>),
}

/// Plans the write of a new field. It inherits the rule of its object, because a removed field may have had this key.
pub(super) const fn create(value: &Json, parent_hides_fragments: bool) -> Edit<'_> {
    replace(value, parent_hides_fragments && is_collection(value))
}

/// Plans the write of `new` over the node `old` at `path`.
#[inline]
pub(super) fn plan<'a>(
    path: &[Step<'a>],
    old: &Node,
    new: &'a Json,
    numbers: Numbers,
) -> Result<Edit<'a>, SetUntypedError> {
    let alternatives = old.alternatives();
    let losers = alternatives.get(1..).unwrap_or_default();

    // A copy of one record leaves the others alone. A conflict of different kinds of containers needs a replacement.
    let is_object = alternatives.first().is_some_and(|value| value.is_object());
    let has_other_kinds = losers
        .iter()
        .any(|value| value.is_container() && !(is_object && value.is_object()));

    if has_children(new) && !has_other_kinds {
        // A default stays one, so that a later release of the application can add fields to it.
        let keeps_something = old.active_default().is_some();
        let mut planner = Planner {
            path: path.to_vec(),
            numbers,
            keeps_something,
        };
        let edit = planner.compare(old, new)?;
        if planner.keeps_something {
            return Ok(match edit {
                Edit::Replace { .. } => edit,
                _ if losers.iter().all(|value| value.is_container()) => edit,
                _ => Edit::OverwriteScalars(edit.into()),
            });
        }
    } else if numbers == Numbers::Untyped
        && alternatives == [&Assignment::Counter]
        && float_bits(&old.value()) == float_bits(new)
    {
        return Ok(Edit::Keep);
    }

    // Any other scalar is in conflict with concurrent edits of the container that it replaces.
    let removes = is_collection(new) || *new == Json::Null;
    Ok(replace(new, removes && (old.is_object() || old.is_list())))
}

struct Planner<'a> {
    /// The path of the values that are being compared.
    path: Vec<Step<'a>>,
    numbers: Numbers,
    keeps_something: bool,
}

impl<'a> Planner<'a> {
    #[inline]
    fn compare(&mut self, old: &Node, new: &'a Json) -> Result<Edit<'a>, SetUntypedError> {
        Ok(match (old.alternatives().first(), new) {
            (Some(Assignment::Object | Assignment::Record(_)), Json::Object(fields))
                if has_children(new) && !old.has_another_id(new, self.numbers) =>
            {
                self.compare_fields(old, fields)?
            }
            (Some(Assignment::List), Json::List(items)) if has_children(new) => {
                self.compare_items(old, items)?
            }
            (Some(visible), _) if self.is_unchanged(&old.value_of(visible), new)? => {
                self.keeps_something = true;
                Edit::Keep
            }
            _ => replace(new, old.is_object() || old.is_list()),
        })
    }

    #[inline]
    fn compare_child(
        &mut self,
        step: Step<'a>,
        old: &Node,
        new: &'a Json,
    ) -> Result<Edit<'a>, SetUntypedError> {
        self.path.push(step);
        let edit = self.compare(old, new);
        self.path.pop();
        edit
    }

    #[inline]
    fn compare_fields(
        &mut self,
        old: &Node,
        new: &'a BTreeMap<String, Json>,
    ) -> Result<Edit<'a>, SetUntypedError> {
        let mut fields = Vec::new();
        for (key, value) in new {
            let edit = match old.field(key) {
                Some(field) => self.compare_child(Step::Key(key), field, value)?,
                None => create(value, old.has_flag(Flag::Whole)),
            };
            if !edit.is_empty() {
                fields.push((key.as_str(), edit));
            }
        }

        let omitted = old.fields().filter(|(key, _)| !new.contains_key(*key));
        let removed: Vec<String> = omitted.map(|(key, _)| key.into()).collect();
        if fields.is_empty() && removed.is_empty() {
            return Ok(Edit::Keep);
        }
        Ok(Edit::Object { fields, removed })
    }

    #[inline]
    fn compare_items(&mut self, old: &Node, new: &'a [Json]) -> Result<Edit<'a>, SetUntypedError> {
        let old = old.items();
        let values: Vec<Json> = old
            .iter()
            .map(|item| item.node.value().resolved())
            .collect();
        let Matching {
            sources, unmoved, ..
        } = Matching::of(&values, new, self.numbers);
        self.keeps_something |= !unmoved.is_empty();

        let mut items = Vec::with_capacity(new.len());
        let mut is_kept = vec![false; old.len()];
        let mut ahead = unmoved
            .iter()
            .map(|(from, to)| (old[*from].position, *to))
            .peekable();
        let mut left = None;

        for (index, (value, source)) in new.iter().zip(sources).enumerate() {
            let place = if let Some((position, _)) = ahead.next_if(|(_, to)| *to == index) {
                left = Some(position);
                Place::Unmoved(position.clone())
            } else {
                let right = ahead.peek().map(|(position, _)| *position);
                if !Position::has_room_between(left, right) {
                    return Err(DocumentError::Overflow.into());
                }
                Place::Before(right.cloned())
            };

            let edit = match source {
                Some(from) => {
                    is_kept[from] = true;
                    self.compare_child(Step::At(index), old[from].node, value)?
                }
                None => replace(value, false),
            };
            let key = source.map(|from| old[from].key.clone());
            items.push(ItemEdit { key, place, edit });
        }

        if unmoved.len() == old.len() && items.iter().all(|item| item.edit.is_empty()) {
            return Ok(Edit::Keep);
        }
        let omitted = old.iter().zip(is_kept).filter(|(_, is_kept)| !is_kept);
        let removed = omitted.map(|(item, _)| item.key.clone()).collect();
        Ok(Edit::List { items, removed })
    }

    /// Fails if an untyped number differs from its counter: it could mean an increment, a reset or an outdated copy.
    #[inline]
    fn is_unchanged(&self, old: &Json, new: &Json) -> Result<bool, SetUntypedError> {
        let (Numbers::Untyped, Some(before), Some(after)) =
            (self.numbers, float_bits(old), float_bits(new))
        else {
            return Ok(old == new);
        };

        match (old, new) {
            (Json::Counter(_), _) if before != after => {
                Err(SetUntypedError::ChangedCounter(format_path(&self.path)))
            }
            (Json::Int(_) | Json::Float(_), Json::Counter(_)) => Ok(false),
            _ => Ok(before == after),
        }
    }
}

impl Edit<'_> {
    pub(super) const fn is_empty(&self) -> bool {
        matches!(self, Self::Keep)
    }

    /// The number of written values that can conflict with those of another writer.
    #[inline]
    pub(super) fn written_values(&self) -> u64 {
        match self {
            Self::Keep => 0,
            Self::OverwriteScalars(edit) => edit.written_values(),
            Self::Replace { value, .. } => leaves(value),
            Self::Object { fields, .. } => {
                fields.iter().map(|(_, edit)| edit.written_values()).sum()
            }
            Self::List { items, .. } => items
                .iter()
                .filter(|item| item.key.is_some())
                .map(|item| item.edit.written_values())
                .sum(),
        }
    }

    /// Changes the node that this edit was planned for. It has a `key` unless it is an item of a list.
    #[inline]
    pub(super) fn apply(
        &self,
        node: &mut Node,
        key: Option<&str>,
        writer: &mut Writer<'_>,
        stamp: Stamp,
    ) -> Outcome {
        match self {
            Self::Keep => Ok(()),
            Self::OverwriteScalars(edit) => {
                edit.apply(node, key, writer, stamp)?;
                node.remove_scalars(writer);
                Ok(())
            }
            Self::Replace {
                value,
                hides_fragments,
            } => node.assign(writer, key, value, stamp, *hides_fragments),
            Self::Object { fields, removed } => {
                // The differences alone are no record, so they must not show after any kind of concurrent removal.
                node.hide_fragments(writer)?;

                for (key, edit) in fields {
                    node.update_field(writer, key, &mut |field, writer| {
                        edit.apply(field, Some(key), writer, stamp)
                    })?;
                }
                for key in removed {
                    node.remove_field(writer, key)?;
                }
                Ok(())
            }
            Self::List { items, removed } => {
                node.hide_fragments(writer)?;

                for key in removed {
                    node.remove_stored_item(writer, key);
                }
                if !removed.is_empty() {
                    node.hide_item_fragments(writer)?;
                }
                apply_items(items, node, writer, stamp)
            }
        }
    }
}

#[inline]
fn apply_items(
    items: &[ItemEdit<'_>],
    list: &mut Node,
    writer: &mut Writer<'_>,
    stamp: Stamp,
) -> Outcome {
    let mut left = None;
    for ItemEdit { key, place, edit } in items {
        let position = match place {
            Place::Unmoved(position) => position.clone(),
            Place::Before(right) => {
                Position::between(left.as_ref(), right.as_ref(), writer.next_dot()?)
                    .ok_or(DocumentError::Overflow)?
            }
        };
        if let (Some(key), Place::Before(_)) = (key, place) {
            list.move_to(writer, key, position.clone())?;
        }

        if !edit.is_empty() {
            let (key, stamp) = key
                .as_ref()
                .map_or((&position, stamp.of_item()), |key| (key, stamp));
            list.update_item(writer, key, &mut |item, writer| {
                edit.apply(item, None, writer, stamp)
            })?;
        }
        left = Some(position);
    }
    Ok(())
}

const fn replace(value: &Json, hides_fragments: bool) -> Edit<'_> {
    Edit::Replace {
        value,
        hides_fragments,
    }
}

const fn is_collection(value: &Json) -> bool {
    matches!(value, Json::Object(_) | Json::List(_))
}

#[inline]
fn has_children(value: &Json) -> bool {
    match value {
        Json::Object(fields) => !fields.is_empty(),
        Json::List(items) => !items.is_empty(),
        _ => false,
    }
}

/// The number of values in nested objects. A list counts as one.
#[inline]
fn leaves(value: &Json) -> u64 {
    match value {
        Json::Object(fields) => fields.values().map(leaves).sum(),
        _ => 1,
    }
}

#[inline]
fn format_path(path: &[Step<'_>]) -> String {
    let steps = path.iter().map(|step| match step {
        Step::Key(key) => format!("\"{key}\""),
        Step::At(index) => index.to_string(),
    });
    format!("[{}]", steps.collect::<Vec<_>>().join(", "))
}
