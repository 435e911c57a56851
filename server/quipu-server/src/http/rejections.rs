//! The errors of the rejected commands of a [source](super::sources). They are stored in a key, so that a client that
//! has lost the response gets them again when it retries.
//!
//! A client sends its next batch only after a response, so only the latest batch with errors is kept.

use std::collections::BTreeMap;

use super::json::Reply;

/// Maximum length of a stored error, in bytes. Errors can quote arguments.
const MAX_ERROR: usize = 256;

/// The errors by the numbers of their commands. They are stored as JSON.
#[derive(Default, PartialEq, Eq)]
pub(super) struct Rejections(BTreeMap<u64, String>);

impl Rejections {
    /// Returns the key that holds the rejections, given the key of their source.
    pub(super) fn key_of(source: &[u8]) -> Vec<u8> {
        [source, b":refused"].concat()
    }

    pub(super) fn new<'a>(errors: impl Iterator<Item = (u64, &'a str)>) -> Self {
        let shorten = |error: &str| error[..error.floor_char_boundary(MAX_ERROR)].to_owned();
        Self(
            errors
                .map(|(number, error)| (number, shorten(error)))
                .collect(),
        )
    }

    /// Reads the value of that key. A missing or corrupt one has no rejections.
    pub(super) fn decode(value: Reply) -> Self {
        let errors = value
            .text()
            .and_then(|json| serde_json::from_slice(&json.0).ok());
        Self(errors.unwrap_or_default())
    }

    pub(super) fn take(&mut self, number: u64) -> Option<String> {
        self.0.remove(&number)
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        // Serializing numbers and strings cannot fail.
        serde_json::to_vec(&self.0).unwrap_or_default()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
