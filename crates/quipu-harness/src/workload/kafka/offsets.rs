//! Offsets of logs. Nodes choose them, and may choose any integers, as in Maelstrom.
//!
//! [`LogRequest`] and [`LogReply`] hold offsets from 0 to 2^64 - 1. Messages with others have the general form
//! [`Request::Custom`] and [`Reply::Custom`], with the fields of the protocol.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_node::{LogOffsets, LogReply, LogRequest, Reply, Request, Value};

/// An offset.
pub(super) type Offset = i128;

/// The name of a log on the wire.
pub(super) fn name(key: u64) -> Arc<str> {
    key.to_string().into()
}

/// The log with this name. A name that is not a number becomes `u64::MAX`, which no client uses.
pub(super) fn number(name: &str) -> u64 {
    name.parse().unwrap_or(u64::MAX)
}

/// Builds a request with offsets: [`LogRequest::Poll`] or [`LogRequest::CommitOffsets`]. If an offset does not fit into
/// a `u64`, the request is a [`Request::Custom`] with the same fields.
pub(super) fn request(
    make: fn(LogOffsets) -> LogRequest,
    offsets: &BTreeMap<u64, Offset>,
) -> Request {
    let small = |(key, offset): (&u64, &Offset)| Some((name(*key), u64::try_from(*offset).ok()?));
    if let Some(offsets) = offsets.iter().map(small).collect() {
        return Request::Log(make(offsets));
    }

    let offsets = offsets
        .iter()
        .map(|(key, offset)| (name(*key), Value::Int(*offset)));
    let fields = Value::map([("offsets", Value::map(offsets))]);
    Request::Custom {
        kind: make(LogOffsets::new()).kind().into(),
        fields,
    }
}

/// The offset that a successful send got.
pub(super) fn sent(reply: &Reply) -> Option<Offset> {
    match reply {
        Reply::Log(LogReply::Sent(offset)) => Some((*offset).into()),
        Reply::Custom { fields, .. } => fields.get("offset")?.as_int(),
        _ => None,
    }
}

/// The messages of each log that a poll returned.
pub(super) fn polled(reply: &Reply) -> Vec<(u64, Vec<(Offset, &Value)>)> {
    match reply {
        Reply::Log(LogReply::Polled(logs)) => logs
            .iter()
            .map(|(key, log)| (number(key), log.iter().map(widen).collect()))
            .collect(),
        Reply::Custom { fields, .. } => {
            let Some(Value::Map(logs)) = fields.get("msgs") else {
                return Vec::new();
            };
            let pairs = |log| {
                Value::as_list(log)
                    .unwrap_or_default()
                    .iter()
                    .filter_map(pair)
            };
            logs.iter()
                .map(|(key, log)| (number(key), pairs(log).collect()))
                .collect()
        }
        _ => Vec::new(),
    }
}

/// Converts the offset of a polled message to an [`Offset`].
fn widen((offset, message): &(u64, Value)) -> (Offset, &Value) {
    ((*offset).into(), message)
}

/// Parses `[offset, message]`.
fn pair(pair: &Value) -> Option<(Offset, &Value)> {
    match pair.as_list()? {
        [offset, message] => Some((offset.as_int()?, message)),
        _ => None,
    }
}

/// The committed offsets in a reply.
pub(super) fn committed(reply: &Reply) -> BTreeMap<u64, Offset> {
    match reply {
        Reply::Log(LogReply::CommittedOffsets(offsets)) => offsets
            .iter()
            .map(|(key, offset)| (number(key), (*offset).into()))
            .collect(),
        Reply::Custom { fields, .. } => {
            let Some(Value::Map(offsets)) = fields.get("offsets") else {
                return BTreeMap::new();
            };
            offsets
                .iter()
                .filter_map(|(key, offset)| Some((number(key), offset.as_int()?)))
                .collect()
        }
        _ => BTreeMap::new(),
    }
}

/// An order-preserving map from offsets to the `u64` that the checker needs. It holds the sorted offsets, whose indices
/// are their numbers, or `None` if every offset is its own number.
#[derive(Debug, Default)]
pub(super) struct Numbers(Option<Vec<Offset>>);

impl Numbers {
    /// Numbers these offsets. They stay as they are if the checker can read them.
    pub(super) fn of(mut known: Vec<Offset>) -> Self {
        if known.iter().all(|offset| u64::try_from(*offset).is_ok()) {
            return Self(None);
        }
        // Clients that poll from the beginning begin at 0.
        known.push(0);
        known.sort_unstable();
        known.dedup();
        Self(Some(known))
    }

    /// The number of an offset.
    pub(super) fn number(&self, offset: Offset) -> u64 {
        match &self.0 {
            Some(known) => known.partition_point(|known| *known < offset) as u64,
            None => u64::try_from(offset).unwrap_or_default(),
        }
    }

    /// The offset with this number.
    pub(super) fn offset(&self, number: u64) -> Offset {
        let known = self
            .0
            .as_ref()
            .and_then(|known| known.get(usize::try_from(number).ok()?));
        known.copied().unwrap_or_else(|| number.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_keep_the_order_of_offsets() {
        let offsets = [3, -1000, i128::from(u64::MAX) + 1, -1000];
        let numbers = Numbers::of(offsets.to_vec());
        assert_eq!(offsets.map(|offset| numbers.number(offset)), [2, 0, 3, 0]);
        assert_eq!(
            [0, 2, 3].map(|number| numbers.offset(number)),
            [-1000, 3, 1 << 64]
        );
        let as_they_are = Numbers::of(vec![7, 5]);
        assert_eq!((as_they_are.number(7), as_they_are.offset(7)), (7, 7));
    }
}
