//! The key-value services.

use std::rc::Rc;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::node::Node;
use crate::{Error, Result, fail};

/// A key-value service. Each operation waits a second for its reply.
pub struct Store {
    node: Rc<Node>,
    service: String,
}

impl Store {
    pub(crate) fn new(node: Rc<Node>, service: &str) -> Self {
        Self { node, service: service.to_owned() }
    }

    /// Returns the key's value, or `None` if the key does not exist. Ends the node if the value is not a `T`.
    pub async fn read<T: DeserializeOwned>(&self, key: impl Serialize) -> Result<Option<T>> {
        let reply = match self.node.call(&self.service, json!({"type": "read", "key": key})).await {
            Err(Error::KeyDoesNotExist) => return Ok(None),
            reply => reply?,
        };
        let value = &reply["value"];
        match T::deserialize(value) {
            Ok(value) => Ok(Some(value)),
            Err(error) => {
                fail(&format!("The value {value} of the key {} has another type: {error}", json!(key)))
            }
        }
    }

    /// Sets the key's value.
    pub async fn write(&self, key: impl Serialize, value: impl Serialize) -> Result {
        self.node.call(&self.service, json!({"type": "write", "key": key, "value": value})).await?;
        Ok(())
    }

    /// Replaces the value `from` with `to`, or creates the key with the value `to`.
    ///
    /// Fails with [`Error::PreconditionFailed`] if the key has another value.
    pub async fn cas(&self, key: impl Serialize, from: impl Serialize, to: impl Serialize) -> Result {
        let body = json!({"type": "cas", "key": key, "from": from, "to": to, "create_if_not_exists": true});
        self.node.call(&self.service, body).await?;
        Ok(())
    }
}
