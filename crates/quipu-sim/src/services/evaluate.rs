//! The effect of a request, given the value of its key.

use quipu_node::{Answer, KvError, KvRequest, Value};

/// The effect of a request on one state of the store.
#[derive(Clone, Debug, PartialEq)]
pub struct Evaluation {
    /// The answer to the caller.
    pub answer: Result<Answer, KvError>,
    /// The value put under the key, even if it was there already.
    pub put: Option<Value>,
}

impl Evaluation {
    /// Returns the key's new value if it differs from `stored`, the value before the request.
    pub fn changed_value(&self, stored: Option<&Value>) -> Option<&Value> {
        self.put.as_ref().filter(|put| Some(*put) != stored)
    }
}

/// Computes the effect of a request on a state in which its key holds `stored`.
pub fn evaluate(stored: Option<&Value>, request: &KvRequest) -> Evaluation {
    match (request, stored) {
        (KvRequest::Read { .. }, Some(stored)) => Evaluation {
            answer: Ok(Answer::Value(stored.clone())),
            put: None,
        },
        (KvRequest::Write { value, .. }, _) => Evaluation {
            answer: Ok(Answer::Written),
            put: Some(value.clone()),
        },
        (KvRequest::CompareAndSwap { from, to, .. }, Some(stored)) if stored == from => {
            Evaluation {
                answer: Ok(Answer::Swapped),
                put: Some(to.clone()),
            }
        }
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

/// The key of a request. `None` for a timestamp request, which key-value stores do not serve.
pub const fn key_of(request: &KvRequest) -> Option<&Value> {
    match request {
        KvRequest::Read { key }
        | KvRequest::Write { key, .. }
        | KvRequest::CompareAndSwap { key, .. } => Some(key),
        KvRequest::Timestamp => None,
    }
}
