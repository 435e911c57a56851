//! Interns keys and values as small numbers. There are only a few different ones, but they are compared millions of
//! times.

use std::collections::BTreeMap;

use quipu_node::{Answer, KvError, KvRequest, Value};

use super::Unsearchable;

/// The id of an interned value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ValueId(u16);

/// The maximum number of keys, over all nodes.
pub(super) const MAX_KEYS: usize = 8;

/// A state of the store: the value of each key, if it exists.
pub(super) type Map = [Option<ValueId>; MAX_KEYS];

/// A request to the key-value store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KvCall {
    pub(super) key: u8,
    pub(super) operation: KvOperation,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum KvOperation {
    Read,
    Write(ValueId),
    Swap {
        from: ValueId,
        to: ValueId,
        create: bool,
    },
}

/// A service's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum KvResult {
    Value(ValueId),
    Written,
    Swapped,
    NoSuchKey,
    /// A compare-and-swap found another value.
    Refused,
    Timestamp(u8),
}

impl KvCall {
    /// Executes the request on a key with the value `current`. Returns the answer and the new value.
    pub(super) fn execute(self, current: Option<ValueId>) -> (KvResult, Option<ValueId>) {
        match (self.operation, current) {
            (KvOperation::Read, Some(value)) => (KvResult::Value(value), current),
            (KvOperation::Write(value), _) => (KvResult::Written, Some(value)),
            (KvOperation::Swap { from, to, .. }, Some(value)) if value == from => {
                (KvResult::Swapped, Some(to))
            }
            (KvOperation::Swap { .. }, Some(_)) => (KvResult::Refused, current),
            (
                KvOperation::Swap {
                    to, create: true, ..
                },
                None,
            ) => (KvResult::Swapped, Some(to)),
            (KvOperation::Read | KvOperation::Swap { .. }, None) => (KvResult::NoSuchKey, None),
        }
    }

    /// Returns true for an unconditional write.
    pub(super) const fn is_write(self) -> bool {
        matches!(self.operation, KvOperation::Write(_))
    }

    /// The value that the request tries to write.
    pub(super) const fn written_value(self) -> Option<ValueId> {
        match self.operation {
            KvOperation::Read => None,
            KvOperation::Write(value) | KvOperation::Swap { to: value, .. } => Some(value),
        }
    }
}

/// The keys and values that have occurred so far, with their numbers.
#[derive(Debug, Default)]
pub(super) struct Interner {
    keys: Vec<Value>,
    values: Vec<Value>,
    numbers: BTreeMap<Value, ValueId>,
}

impl Interner {
    /// Converts a request to its compact form, and interns its key and values.
    pub(super) fn intern_request(&mut self, request: &KvRequest) -> Result<KvCall, Unsearchable> {
        let (key, operation) = match request {
            KvRequest::Read { key } => (key, KvOperation::Read),
            KvRequest::Write { key, value } => (key, KvOperation::Write(self.intern_value(value)?)),
            KvRequest::CompareAndSwap {
                key,
                from,
                to,
                create_if_not_exists,
            } => {
                let from = self.intern_value(from)?;
                let to = self.intern_value(to)?;
                (
                    key,
                    KvOperation::Swap {
                        from,
                        to,
                        create: *create_if_not_exists,
                    },
                )
            }
            KvRequest::Timestamp => return Err(Unsearchable::OtherService),
        };
        Ok(KvCall {
            key: self.intern_key(key)?,
            operation,
        })
    }

    /// Returns a state of the store in which every key has `value`, or in which no key exists.
    pub(super) fn map_of(&mut self, value: Option<i64>) -> Result<Map, Unsearchable> {
        Ok([value
            .map(|value| self.intern_value(&Value::from(value)))
            .transpose()?; MAX_KEYS])
    }

    fn intern_key(&mut self, key: &Value) -> Result<u8, Unsearchable> {
        let index = self
            .keys
            .iter()
            .position(|known| known == key)
            .unwrap_or(self.keys.len());
        if index == self.keys.len() {
            self.keys.push(key.clone());
        }
        let number = u8::try_from(index)
            .ok()
            .filter(|number| usize::from(*number) < MAX_KEYS);
        number.ok_or(Unsearchable::TooManyKeys)
    }

    fn intern_value(&mut self, value: &Value) -> Result<ValueId, Unsearchable> {
        if let Some(known) = self.numbers.get(value) {
            return Ok(*known);
        }
        let id =
            ValueId(u16::try_from(self.values.len()).map_err(|_| Unsearchable::TooManyValues)?);
        self.values.push(value.clone());
        self.numbers.insert(value.clone(), id);
        Ok(id)
    }

    /// Converts an answer to the form that a node receives.
    pub(super) fn answer(&self, result: KvResult) -> Result<Answer, KvError> {
        match result {
            KvResult::Value(value) => Ok(Answer::Value(self.resolve(value).clone())),
            KvResult::Written => Ok(Answer::Written),
            KvResult::Swapped => Ok(Answer::Swapped),
            KvResult::Timestamp(timestamp) => Ok(Answer::Timestamp(timestamp.into())),
            KvResult::NoSuchKey => Err(KvError::KeyDoesNotExist),
            KvResult::Refused => Err(KvError::PreconditionFailed),
        }
    }

    /// Converts a request back to its original form.
    pub(super) fn request(&self, call: KvCall) -> KvRequest {
        let key = self.resolve_key(call.key).clone();
        match call.operation {
            KvOperation::Read => KvRequest::Read { key },
            KvOperation::Write(value) => KvRequest::Write {
                key,
                value: self.resolve(value).clone(),
            },
            KvOperation::Swap { from, to, create } => KvRequest::CompareAndSwap {
                key,
                from: self.resolve(from).clone(),
                to: self.resolve(to).clone(),
                create_if_not_exists: create,
            },
        }
    }

    pub(super) fn resolve(&self, value: ValueId) -> &Value {
        &self.values[usize::from(value.0)]
    }

    pub(super) fn resolve_key(&self, key: u8) -> &Value {
        &self.keys[usize::from(key)]
    }
}
