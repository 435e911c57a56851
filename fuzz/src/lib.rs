//! The decoders and checks of the fuzz targets, shared with the tests that replay the corpus.

#[path = "../../crates/quipu-crdt/tests/laws/decoding/check.rs"]
mod check;

/// The JSON functions that `check.rs` imports from the crate that includes it.
mod json {
    use serde::Serialize;
    use serde::de::DeserializeOwned;

    pub fn to_json(value: &impl Serialize) -> String {
        serde_json::to_string(value).expect("what came from JSON can go there")
    }

    pub fn from_json<T: DeserializeOwned>(text: &[u8]) -> serde_json::Result<T> {
        serde_json::from_slice(text)
    }
}

pub use check::{Encoding, check};
