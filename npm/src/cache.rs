//! The last JavaScript value of a document, as a tree that mirrors it.
//!
//! A read converts only the locations whose [fingerprint](DocumentView::fingerprint) has changed. An object or a list
//! with the same content as before stays the same object, so that `===` tells what has changed.

use std::collections::BTreeMap;
use std::mem;

use js_sys::{Array, JSON};
use quipu_crdt::{Document, DocumentView, ItemId, Json, ViewContent};
use wasm_bindgen::prelude::*;

use crate::replica::record;
use crate::value::{mark_counters, to_js};

/// The results of the last reads of a document.
#[derive(Default)]
pub(crate) struct Cache {
    root: Mirror,
    ids: (Vec<ItemId>, Array),
}

/// The JavaScript value of one location.
#[derive(Default)]
struct Mirror {
    fingerprint: Option<u64>,
    value: JsValue,
    content: Content,
}

#[derive(Default)]
enum Content {
    #[default]
    None,
    Leaf(Json),
    /// Ascending by name.
    Object(Vec<(String, Mirror)>),
    /// The items, and their values. Copying that array is faster than filling a new one from WebAssembly.
    List(Vec<(ItemId, Mirror)>, Array),
}

impl Cache {
    pub(crate) fn value(&mut self, document: &Document) -> JsValue {
        if let Some(root) = document.view(&[]) {
            self.root.update(root);
        }
        self.root.value.clone()
    }

    /// Converts ids to a new list of strings. A page asks for the same ids after most changes.
    pub(crate) fn ids(&mut self, ids: Vec<ItemId>) -> Array {
        if ids != self.ids.0 {
            let strings = ids.iter().map(|id| JsValue::from(id.to_string())).collect();
            self.ids = (ids, strings);
        }
        Array::from(&self.ids.1)
    }
}

impl Mirror {
    /// Brings the value up to date, and returns true if it was replaced.
    fn update(&mut self, view: DocumentView<'_>) -> bool {
        let fingerprint = view.fingerprint();
        if self.fingerprint.replace(fingerprint) == Some(fingerprint) {
            return false;
        }

        let is_changed = match (&mut self.content, view.content()) {
            (Content::Leaf(old), ViewContent::Leaf(new)) if *old == new => false,
            (Content::Object(old), ViewContent::Object(new)) => update_fields(old, new),
            (Content::List(old, values), ViewContent::List(new)) => update_items(old, values, &new),
            (old, new) => {
                *old = Content::of(new);
                true
            }
        };
        if is_changed {
            self.value = self.content.to_js();
        }
        is_changed
    }

    fn of(view: DocumentView<'_>) -> Self {
        let mut mirror = Self::default();
        mirror.update(view);
        mirror
    }

    fn is_counter(&self) -> bool {
        matches!(self.content, Content::Leaf(Json::Counter(_)))
    }

    fn to_json(&self) -> String {
        JSON::stringify(&self.value)
            .map(String::from)
            .unwrap_or_default()
    }
}

impl Content {
    fn of(content: ViewContent<'_>) -> Self {
        match content {
            ViewContent::Leaf(leaf) => Self::Leaf(leaf),
            ViewContent::Object(fields) => Self::Object(
                fields
                    .into_iter()
                    .map(|(name, view)| (name.to_owned(), Mirror::of(view)))
                    .collect(),
            ),
            ViewContent::List(new) => {
                let (mut items, values) = (Vec::new(), Array::new());
                update_items(&mut items, &values, &new);
                Self::List(items, values)
            }
        }
    }

    /// Creates the value from those of the children.
    fn to_js(&self) -> JsValue {
        match self {
            Self::None => JsValue::UNDEFINED,
            Self::Leaf(leaf) => to_js(leaf.clone()),
            Self::Object(fields) => {
                let object = record(
                    fields
                        .iter()
                        .map(|(name, field)| (name.clone(), field.value.clone())),
                );
                let counters = fields.iter().filter(|(_, field)| field.is_counter());
                mark_counters(object, counters.map(|(name, _)| name.into()).collect())
            }
            Self::List(items, values) => {
                let list = Array::from(values);
                let counters = (0..items.len()).filter(|index| items[*index].1.is_counter());
                mark_counters(list.into(), counters.map(JsValue::from).collect())
            }
        }
    }
}

/// Updates the fields of an object, and returns true if any has changed.
fn update_fields(fields: &mut Vec<(String, Mirror)>, new: Vec<(&str, DocumentView<'_>)>) -> bool {
    let mut is_changed = fields.len() != new.len();
    let mut old = mem::take(fields).into_iter().peekable();

    for (name, view) in new {
        while old
            .next_if(|(removed, _)| removed.as_str() < name)
            .is_some()
        {}
        let known = old.next_if(|(known, _)| known == name);
        let (name, mut field) = known.unwrap_or_else(|| (name.to_owned(), Mirror::default()));
        is_changed |= field.update(view);
        fields.push((name, field));
    }
    is_changed
}

/// Updates the items of a list, and returns true if any has changed or moved.
fn update_items(
    items: &mut Vec<(ItemId, Mirror)>,
    values: &Array,
    new: &[(ItemId, DocumentView<'_>)],
) -> bool {
    let mut is_changed = items.len() != new.len();

    if is_changed || items.iter().zip(new).any(|(old, new)| old.0 != new.0) {
        let sources = sources(items, new);
        let mut old = mem::take(items);
        values.set_length(0);
        for (index, (source, (id, _))) in sources.into_iter().zip(new).enumerate() {
            is_changed |= source != Some(index);
            let item = source.map_or_else(Mirror::default, |source| mem::take(&mut old[source].1));
            values.push(&item.value);
            items.push((*id, item));
        }
    }

    for (index, ((_, item), (_, view))) in (0..).zip(items.iter_mut().zip(new)) {
        if item.update(*view) {
            values.set(index, item.value.clone());
            is_changed = true;
        }
    }
    is_changed
}

/// For each new item, the index of the old item whose value it reuses.
///
/// That is the item with the same id. But a list that is written again has new ids. A new item therefore takes a
/// removed item with equal content, or else the removed item at its own index.
fn sources(old: &[(ItemId, Mirror)], new: &[(ItemId, DocumentView<'_>)]) -> Vec<Option<usize>> {
    // Most items follow the same item as before, so only the others are looked up.
    let mut sources = vec![None; new.len()];
    let mut unused = BTreeMap::new();
    let mut next = 0;
    for (index, (id, _)) in old.iter().enumerate() {
        match new[next..]
            .iter()
            .take(2)
            .position(|(other, _)| other == id)
        {
            Some(skipped) => {
                sources[next + skipped] = Some(index);
                next += skipped + 1;
            }
            None => _ = unused.insert(*id, index),
        }
    }
    for (source, (id, _)) in sources.iter_mut().zip(new) {
        *source = source.or_else(|| unused.remove(id));
    }

    let added: Vec<usize> = (0..new.len())
        .filter(|index| sources[*index].is_none())
        .collect();
    if unused.is_empty() || added.is_empty() {
        return sources;
    }

    let mut by_content: BTreeMap<String, Vec<ItemId>> = BTreeMap::new();
    for (id, item) in old.iter().rev().filter(|(id, _)| unused.contains_key(id)) {
        by_content.entry(item.to_json()).or_default().push(*id);
    }
    for &index in &added {
        let equal = by_content.get_mut(&Mirror::of(new[index].1).to_json());
        sources[index] = equal.and_then(Vec::pop).and_then(|id| unused.remove(&id));
    }

    for index in added {
        sources[index] = sources[index].or_else(|| unused.remove(&old.get(index)?.0));
    }
    sources
}
