//! Tests every type in every context and format in which serde's users put it: by itself, in tagged and
//! untagged enums, and flattened; in JSON, CBOR and `MessagePack`.
//!
//! `samples.rs` has a state of each type. Everything that serde can write must be read back. The few contexts
//! in which serde cannot write a type are counted.

mod any;
mod formats;
mod samples;

use std::fmt::Debug;

use any::AnyState;
use formats::{Cbor, Format, Json, MessagePack, ReadableMessagePack};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, PartialEq, Debug)]
#[serde(tag = "type")]
enum Tagged {
    Nothing,
    State(AnyState),
}

#[derive(Serialize, Deserialize, PartialEq, Debug)]
#[serde(tag = "type")]
enum TaggedField {
    Nothing,
    State { state: AnyState },
}

#[derive(Serialize, Deserialize, PartialEq, Debug)]
#[serde(untagged)]
enum Untagged {
    Nothing { nothing: bool },
    State(AnyState),
}

#[derive(Serialize, Deserialize, PartialEq, Debug)]
struct Flattened {
    id: u8,
    #[serde(flatten)]
    state: AnyState,
}

/// Asserts that a value is unchanged after writing and reading. Returns false if serde cannot write it in this context.
fn round_trips<F: Format, T: Serialize + DeserializeOwned + PartialEq + Debug>(
    name: &str,
    value: &T,
) -> bool {
    let Ok(bytes) = F::write(value) else {
        return false;
    };
    let read = F::read::<T>(&bytes);
    let shown = String::from_utf8_lossy(&bytes);
    assert_eq!(read.as_ref(), Ok(value), "{name} in {}: {shown}", F::NAME);
    true
}

/// The number of the five contexts in which serde cannot write the value.
fn count_unwritable_contexts<F: Format>(name: &str, state: &AnyState) -> usize {
    let state = || state.clone();
    let written = [
        round_trips::<F, _>(name, &state()),
        round_trips::<F, _>(name, &Tagged::State(state())),
        round_trips::<F, _>(name, &TaggedField::State { state: state() }),
        round_trips::<F, _>(name, &Untagged::State(state())),
        round_trips::<F, _>(
            name,
            &Flattened {
                id: 7,
                state: state(),
            },
        ),
    ];
    written.into_iter().filter(|written| !written).count()
}

/// Tests a value in all contexts. `unwritable_contexts` is the number of the five contexts in which serde cannot
/// write it: tagged enums and flattened fields cannot hold lists, text and numbers.
fn check(name: &str, state: &AnyState, unwritable_contexts: usize) {
    let contexts = [
        count_unwritable_contexts::<Json>(name, state),
        count_unwritable_contexts::<Cbor>(name, state),
        count_unwritable_contexts::<MessagePack>(name, state),
        count_unwritable_contexts::<ReadableMessagePack>(name, state),
    ];
    assert_eq!(contexts, [unwritable_contexts; 4], "{name}");
}
