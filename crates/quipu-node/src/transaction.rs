//! The operations of a transaction.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::value::Value;

/// One operation of a transaction. As a [`Value`] it is a list: `["r", 1, null]`, `["w", 1, 5]` or `["append", 1, 5]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Value", into = "Value")]
pub struct MicroOperation {
    /// The kind of operation.
    pub kind: MicroKind,
    /// The key of a register or a list.
    pub key: Value,
    /// The value to write or to append. For a read, this is null in the request, and the value read in the reply; null
    /// if the key does not exist.
    pub value: Value,
}

/// The kinds of operations in a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MicroKind {
    /// Reads a key.
    Read,
    /// Replaces the value of a register.
    Write,
    /// Appends a value to a list.
    Append,
}

impl MicroKind {
    /// The name on the wire.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Read => "r",
            Self::Write => "w",
            Self::Append => "append",
        }
    }
}

impl MicroOperation {
    /// Converts the operations of a transaction to a list of lists.
    pub fn to_value(operations: &[Self]) -> Value {
        Value::List(operations.iter().cloned().map(Value::from).collect())
    }

    /// Converts a list of lists to the operations of a transaction. Returns `None` if one of them is invalid.
    pub fn from_value(value: &Value) -> Option<Arc<[Self]>> {
        value
            .as_list()?
            .iter()
            .cloned()
            .map(|operation| Self::parse(operation).ok())
            .collect()
    }

    /// Describes operations: `read 1 = 5, write 2 = 7`. Without results, it is `read 1, write 2 = 7`.
    pub fn describe(operations: &[Self], with_results: bool) -> String {
        let describe_one = |Self { kind, key, value }: &Self| match kind {
            MicroKind::Read if with_results => format!("read {key} = {value}"),
            MicroKind::Read => format!("read {key}"),
            MicroKind::Write => format!("write {key} = {value}"),
            MicroKind::Append => format!("append {value} to {key}"),
        };
        operations
            .iter()
            .map(describe_one)
            .collect::<Vec<_>>()
            .join(", ")
    }
}

impl From<MicroOperation> for Value {
    fn from(MicroOperation { kind, key, value }: MicroOperation) -> Self {
        Self::List([kind.name().into(), key, value].into())
    }
}

impl MicroOperation {
    /// Parses a list such as `["r", 1, null]`.
    ///
    /// # Errors
    /// Fails unless the value is a list of a known kind, a key and a value.
    pub fn parse(value: Value) -> Result<Self, NotAnOperation> {
        let kind_of = |name: &Value| {
            let kinds = [MicroKind::Read, MicroKind::Write, MicroKind::Append];
            kinds
                .into_iter()
                .find(|kind| name.as_text() == Some(kind.name()))
        };

        if let Some([name, key, value]) = value.as_list()
            && let Some(kind) = kind_of(name)
        {
            return Ok(Self {
                kind,
                key: key.clone(),
                value: value.clone(),
            });
        }
        Err(NotAnOperation { value })
    }
}

impl TryFrom<Value> for MicroOperation {
    type Error = String;

    /// Like [`MicroOperation::parse`], but returns the error as text.
    fn try_from(value: Value) -> Result<Self, String> {
        Self::parse(value).map_err(|error| error.to_string())
    }
}

/// The error of [`MicroOperation::parse`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotAnOperation {
    value: Value,
}

impl fmt::Display for NotAnOperation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} is not an operation like [\"r\", 1, null]",
            self.value
        )
    }
}

impl std::error::Error for NotAnOperation {}
