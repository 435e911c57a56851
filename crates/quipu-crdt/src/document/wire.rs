//! The encoding of documents: nested nodes, with a limit on their depth.
//!
//! A [`Node`] holds everything at one location of a document. Its *parts* are its assignments, fields, items, steps
//! and records.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::marker::PhantomData;

use serde::de::{DeserializeSeed, Error, MapAccess, SeqAccess, Visitor};
use serde::ser::SerializeMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::fragments::Fragments;
use super::node::{Assignment, Inner, Node};
pub(crate) use super::position::wire::{Written, WrittenSegment};
use super::records::Fields;
use super::{Document, Position};
use crate::encoding::legacy::Positions;
use crate::encoding::untrusted_vec::UntrustedVec;
use crate::maps::or_map::wire::MapSeed;
use crate::{CausalContext, DotFun, DotStore, Lattice, OrMap};

/// The keys of an encoded node. `Is` holds the assignments and annotations. Empty parts are left out.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Part {
    Is,
    Fields,
    Items,
    Steps,
    Records,
}

impl Serialize for Document {
    /// Serializes as a map from keys to nodes: `{"a": {"is": [[dot, {"int": 1}]]}}`. The node of an object
    /// has `fields`. The node of a list has `items`, pairs of a position and a node. The node of a counter
    /// has `steps`. An object that has replaced one with another id has its fields in `records`, under its id.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.fields.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Document {
    /// Rejects documents that no replica writes, and documents deeper than [`Document::MAX_DEPTH`].
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let seed = MapSeed {
            value: NodeSeed { depth: 1 },
            key: PhantomData,
        };
        seed.deserialize(deserializer).map(Self::of)
    }
}

impl Serialize for Position {
    /// Serializes the target of a move, as all its segments.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.encode(None).1.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Position {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let UntrustedVec(segments) = UntrustedVec::deserialize(deserializer)?;
        Self::decode(Written(0, segments), None).map_err(D::Error::custom)
    }
}

impl Serialize for Fragments {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Fragments {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let UntrustedVec(ids) = UntrustedVec::deserialize(deserializer)?;
        if ids.is_sorted_by(|a, b| a < b) {
            Ok(Self(ids.into_boxed_slice()))
        } else {
            Err(D::Error::custom("an item id is out of order or duplicated"))
        }
    }
}

/// Serializes the items of a list, each position relative to the one before it.
struct Items<'a>(&'a OrMap<Position, Node>);

impl Serialize for Items<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut before = None;
        let items = self
            .0
            .iter()
            .map(|(position, node)| (position.encode(before.replace(position)), node));
        serializer.collect_seq(items)
    }
}

/// Serializes records as a map from their ids to their fields.
struct Records<'a>(&'a OrMap<String, Node>);

impl Serialize for Records<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let none = Fields::default();
        let records = self.0.iter();
        serializer
            .collect_map(records.map(|(id, node)| (id, node.stored_fields(None).unwrap_or(&none))))
    }
}

impl Serialize for Node {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let none = Inner::default();
        let (fields, items, steps, records) = self.inner.as_deref().unwrap_or(&none);
        let mut assignments = Cow::Borrowed(&self.assignments);
        for (dot, entry) in self.moves.iter().flat_map(|moves| moves.entries.iter()) {
            assignments.to_mut().insert(dot, entry.clone());
        }

        let has_assignments = !assignments.is_empty();
        let has_fields = !fields.is_empty();
        let has_items = !items.is_empty();
        let has_steps = !steps.is_empty();
        let has_records = !records.is_empty();
        let parts = [
            has_assignments,
            has_fields,
            has_items,
            has_steps,
            has_records,
        ];
        let len = parts.into_iter().map(usize::from).sum();

        let mut map = serializer.serialize_map(Some(len))?;
        if has_assignments {
            map.serialize_entry(&Part::Is, &*assignments)?;
        }
        if has_fields {
            map.serialize_entry(&Part::Fields, fields)?;
        }
        if has_items {
            map.serialize_entry(&Part::Items, &Items(items))?;
        }
        if has_steps {
            map.serialize_entry(&Part::Steps, steps)?;
        }
        if has_records {
            map.serialize_entry(&Part::Records, &Records(records))?;
        }
        map.end()
    }
}

/// Decodes a node at this depth.
#[derive(Clone, Copy)]
struct NodeSeed {
    depth: usize,
}

impl<'de> DeserializeSeed<'de> for NodeSeed {
    type Value = Node;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Node, D::Error> {
        if self.depth > Document::MAX_DEPTH {
            let message = format_args!("a document more than {} levels deep", Document::MAX_DEPTH);
            return Err(D::Error::custom(message));
        }
        deserializer.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for NodeSeed {
    type Value = Node;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the parts of a node: `is`, `fields`, `items`, `steps`, `records`")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Node, A::Error> {
        let mut assignments = DotFun::default();
        let mut inner = Inner::default();
        let mut seen = Vec::new();
        let mut dots = CausalContext::default();
        let deeper = NodeSeed {
            depth: self.depth + 1,
        };

        while let Some(part) = map.next_key::<Part>()? {
            let new = match part {
                Part::Is => {
                    assignments = map.next_value()?;
                    DotStore::dots(&assignments)
                }
                Part::Fields => {
                    inner.0 = map.next_value_seed(MapSeed {
                        value: deeper,
                        key: PhantomData,
                    })?;
                    inner.0.dots()
                }
                Part::Items => {
                    inner.1 = map.next_value_seed(ItemsSeed { value: deeper })?;
                    inner.1.dots()
                }
                Part::Steps => {
                    inner.2 = map.next_value()?;
                    inner.2.dots()
                }
                Part::Records => {
                    inner.3 = map.next_value_seed(MapSeed {
                        value: RecordSeed { field: deeper },
                        key: PhantomData,
                    })?;
                    inner.3.dots()
                }
            };

            if seen.contains(&part) {
                return Err(A::Error::custom("a part of a node occurs twice"));
            }
            if new.is_empty() || !new.intersection(&dots).is_empty() {
                return Err(A::Error::custom(
                    "a part of a node is empty, or has a change of another part",
                ));
            }

            dots.join(&new);
            seen.push(part);
        }

        let moves = take_moves(&mut assignments);
        Ok(Node::of(assignments, inner, moves))
    }
}

/// Separates the moves from the other entries, among which they are encoded.
#[inline]
fn take_moves(entries: &mut DotFun<Assignment>) -> DotFun<Assignment> {
    let mut moves = DotFun::default();
    for (dot, entry) in entries.iter() {
        if matches!(entry, Assignment::Move(..)) {
            moves.insert(dot, entry.clone());
        }
    }
    for (dot, _) in moves.iter() {
        entries.remove(dot);
    }
    moves
}

/// Decodes the fields of a record.
#[derive(Clone, Copy)]
struct RecordSeed {
    field: NodeSeed,
}

impl<'de> DeserializeSeed<'de> for RecordSeed {
    type Value = Node;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Node, D::Error> {
        let seed = MapSeed {
            value: self.field,
            key: PhantomData,
        };
        seed.deserialize(deserializer).map(Node::of_fields)
    }
}

/// Decodes the items of a list.
struct ItemsSeed {
    value: NodeSeed,
}

impl<'de> DeserializeSeed<'de> for ItemsSeed {
    type Value = OrMap<Position, Node>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_seq(self)
    }
}

impl<'de> Visitor<'de> for ItemsSeed {
    type Value = OrMap<Position, Node>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("pairs of a position and a node, in the order of positions")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Self::Value, A::Error> {
        let mut items = OrMap::default();
        let mut before: Option<Position> = None;
        let mut positions = Positions::default();
        while let Some((written, node)) = seq.next_element_seed(ItemSeed {
            positions: &mut positions,
            value: self.value,
        })? {
            let position = Position::decode(written, before.as_ref()).map_err(A::Error::custom)?;
            before = Some(position.clone());
            items
                .insert_decoded(position, node)
                .map_err(A::Error::custom)?;
        }
        Ok(items)
    }
}

/// Decodes a position and a node.
struct ItemSeed<'a> {
    positions: &'a mut Positions,
    value: NodeSeed,
}

impl<'de> DeserializeSeed<'de> for ItemSeed<'_> {
    type Value = (Written, Node);

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_tuple(2, self)
    }
}

impl<'de> Visitor<'de> for ItemSeed<'_> {
    type Value = (Written, Node);

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a position and a node")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Self::Value, A::Error> {
        let position = seq.next_element_seed(self.positions)?;
        let node = seq.next_element_seed(self.value)?;
        position
            .zip(node)
            .ok_or_else(|| A::Error::custom("an item is a position and a node"))
    }
}
