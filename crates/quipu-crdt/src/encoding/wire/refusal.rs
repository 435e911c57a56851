//! Decoding that names the unknown field or variant for which it fails. It is not a part of the public API.

use alloc::string::String;
use core::cell::RefCell;

use super::{DecodeError, Encoded};

std::thread_local! {
    /// The state of this thread's decoding. The fields of an open struct are decoded inside its `Deserialize`, through
    /// which serde passes neither an argument nor the cause of an error.
    static MODE: RefCell<Mode> = const { RefCell::new(Mode::Plain) };
}

#[derive(PartialEq)]
enum Mode {
    Plain,
    Lenient,
    Recording,
    Refused(Refusal),
}

/// The reason why [`decode`] has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The bytes are no state of this type.
    Undecodable(DecodeError),
    /// A value has a field with this name, which its type would drop.
    UnknownField(String),
    /// A value has a variant with this name, which its type lacks.
    UnknownVariant(String),
}

/// Sets the mode until it is dropped, even by a panic.
struct ModeGuard(Option<Mode>);

/// Like [`wire::decode`](super::decode), with a more exact error.
pub fn decode<T: Encoded>(bytes: &[u8]) -> Result<T, Refusal> {
    let _guard = ModeGuard::set(Mode::Recording);
    let result = super::decode(bytes);
    match MODE.replace(Mode::Plain) {
        Mode::Refused(refusal) => Err(refusal),
        _ => result.map_err(Refusal::Undecodable),
    }
}

/// Like [`wire::decode`](super::decode), but drops unknown fields. It is for bytes that this program has just encoded.
pub fn decode_leniently<T: Encoded>(bytes: &[u8]) -> Result<T, DecodeError> {
    let _guard = ModeGuard::set(Mode::Lenient);
    super::decode(bytes)
}

pub(super) fn is_lenient() -> bool {
    MODE.with_borrow(|mode| *mode == Mode::Lenient)
}

/// Records the first cause of a failure. Does nothing outside [`decode`].
pub(super) fn record(refusal: Refusal) {
    if MODE.with_borrow(|mode| *mode == Mode::Recording) {
        MODE.set(Mode::Refused(refusal));
    }
}

impl ModeGuard {
    fn set(mode: Mode) -> Self {
        Self(Some(MODE.replace(mode)))
    }
}

impl Drop for ModeGuard {
    fn drop(&mut self) {
        if let Some(previous) = self.0.take() {
            MODE.set(previous);
        }
    }
}
