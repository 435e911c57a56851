//! Test support: a check that a given order of operations is sequentially consistent, and constructors of requests.

use std::collections::BTreeMap;

use quipu_node::{Answer, KvError, KvRequest, Value};

use crate::endpoint::Endpoint;

/// An operation and its answer. `serial` numbers the operations in real-time order.
#[derive(Clone, Debug)]
pub(super) struct AnsweredOperation {
    pub(super) serial: usize,
    pub(super) caller: Endpoint,
    pub(super) request: KvRequest,
    pub(super) answer: Result<Answer, KvError>,
}

/// Replays operations in the given order on a plain map. The error names the answer that the order does not explain,
/// or the caller whose own order it breaks.
pub(super) fn check_order(order: &[AnsweredOperation]) -> Result<(), String> {
    let mut map = BTreeMap::new();
    let mut last = BTreeMap::new();
    for operation in order {
        let expected = execute(&mut map, &operation.request);
        if expected != operation.answer {
            return Err(format!("{operation:?} should be {expected:?}"));
        }
        if last
            .insert(operation.caller, operation.serial)
            .is_some_and(|before| before > operation.serial)
        {
            return Err(format!(
                "{operation:?} stands after a later operation of its caller"
            ));
        }
    }
    Ok(())
}

fn execute(map: &mut BTreeMap<Value, Value>, request: &KvRequest) -> Result<Answer, KvError> {
    match request {
        KvRequest::Read { key } => map
            .get(key)
            .cloned()
            .map(Answer::Value)
            .ok_or(KvError::KeyDoesNotExist),
        KvRequest::Write { key, value } => {
            map.insert(key.clone(), value.clone());
            Ok(Answer::Written)
        }
        KvRequest::CompareAndSwap {
            key,
            from,
            to,
            create_if_not_exists,
        } => {
            match map.get(key) {
                Some(stored) if stored != from => return Err(KvError::PreconditionFailed),
                None if !create_if_not_exists => return Err(KvError::KeyDoesNotExist),
                _ => map.insert(key.clone(), to.clone()),
            };
            Ok(Answer::Swapped)
        }
        KvRequest::Timestamp => unreachable!("not asked in these tests"),
    }
}

pub(super) fn read(key: &str) -> KvRequest {
    KvRequest::Read { key: key.into() }
}

pub(super) fn write(key: &str, value: i64) -> KvRequest {
    KvRequest::Write {
        key: key.into(),
        value: value.into(),
    }
}

pub(super) fn cas(key: &str, from: i64, to: i64) -> KvRequest {
    KvRequest::CompareAndSwap {
        key: key.into(),
        from: from.into(),
        to: to.into(),
        create_if_not_exists: false,
    }
}

/// A compare-and-swap that creates the key if it is missing.
pub(super) fn create(key: &str, from: i64, to: i64) -> KvRequest {
    KvRequest::CompareAndSwap {
        key: key.into(),
        from: from.into(),
        to: to.into(),
        create_if_not_exists: true,
    }
}
