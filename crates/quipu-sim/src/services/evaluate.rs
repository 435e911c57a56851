//! The effect of a request, given the value of its key.

use quipu_node::{Answer, KvError, KvRequest, Value};

/// The effect of a request on one state of the store.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Evaluation {
    pub(super) answer: Result<Answer, KvError>,
    /// The value put under the key, even if it was there already.
    pub(super) put: Option<Value>,
}

impl Evaluation {
    /// The key's value afterwards, if the request changes it.
    pub(super) fn change(&self, held: Option<&Value>) -> Option<&Value> {
        self.put.as_ref().filter(|put| Some(*put) != held)
    }
}

/// Computes the effect of a request on a state in which its key holds `held`.
pub(super) fn evaluate(held: Option<&Value>, request: &KvRequest) -> Evaluation {
    match (request, held) {
        (KvRequest::Read { .. }, Some(held)) => Evaluation {
            answer: Ok(Answer::Value(held.clone())),
            put: None,
        },
        (KvRequest::Write { value, .. }, _) => Evaluation {
            answer: Ok(Answer::Written),
            put: Some(value.clone()),
        },
        (KvRequest::CompareAndSwap { from, to, .. }, Some(held)) if held == from => Evaluation {
            answer: Ok(Answer::Swapped),
            put: Some(to.clone()),
        },
        (KvRequest::CompareAndSwap { .. }, Some(_)) => Evaluation {
            answer: Err(KvError::PreconditionFailed),
            put: None,
        },
        (
            KvRequest::CompareAndSwap {
                to,
                create_if_not_exists: true,
                ..
            },
            None,
        ) => Evaluation {
            answer: Ok(Answer::Swapped),
            put: Some(to.clone()),
        },
        (KvRequest::Read { .. } | KvRequest::CompareAndSwap { .. } | KvRequest::Timestamp, _) => {
            Evaluation {
                answer: Err(KvError::KeyDoesNotExist),
                put: None,
            }
        }
    }
}

/// The key a request is about; none if a key-value store does not know such a request.
pub(super) const fn key_of(request: &KvRequest) -> Option<&Value> {
    match request {
        KvRequest::Read { key }
        | KvRequest::Write { key, .. }
        | KvRequest::CompareAndSwap { key, .. } => Some(key),
        KvRequest::Timestamp => None,
    }
}
