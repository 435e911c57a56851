//! The operations of a state behind a trait object.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::any::Any;

use crate::wire::DecodeError;
use crate::{Cart, Causal, Document, Json, Lattice, Versioned, WindowedCounter};

pub(super) type MinuteCounter = WindowedCounter<1000, 60, 10>;
pub(super) type HourCounter = WindowedCounter<60_000, 60, 5>;
pub(super) type DayCounter = WindowedCounter<3_600_000, 24, 1>;

/// The identity of a type. States can be joined if their classes are equal.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Class<'a> {
    pub(super) name: &'static str,
    pub(super) unit: Option<&'a Currency>,
}

/// The code and the number of decimals of the unit of an `AmountCounter`.
pub(super) type Currency = (String, u8);

/// A state of one type. States of different classes are never equal, and `join` and `difference` treat a state of
/// another class as empty.
pub(super) trait Erased: Any + Send + Sync {
    fn class(&self) -> Class<'_>;
    fn clone_box(&self) -> Box<dyn Erased>;
    /// Returns the empty state of the same class.
    fn empty(&self) -> Box<dyn Erased>;
    fn equals(&self, other: &dyn Erased) -> bool;
    fn is_bottom(&self) -> bool;
    fn has_gaps(&self) -> bool;
    /// Joins `other`, and returns whether this state changed.
    fn join(&mut self, other: &dyn Erased) -> bool;
    fn difference(&self, other: &dyn Erased) -> Box<dyn Erased>;
    fn encode(&self) -> Vec<u8>;
    /// The encoded version of this state.
    fn version(&self) -> Vec<u8>;
    /// The changes that a peer with this encoded version lacks.
    fn since(&self, version: &[u8]) -> Result<Box<dyn Erased>, DecodeError>;
    /// The plain value. Only windowed counters use `now_ms`.
    fn value(&self, now_ms: u64) -> Json;
    /// Drops the content of deleted characters. Does nothing unless the state is a text.
    fn drop_deleted_text(&mut self);
    /// See [`AnyState::drop_early_events`](super::AnyState::drop_early_events).
    fn drop_early_events(&mut self, now_ms: u64) -> Option<u64>;
    /// See [`AnyState::keep_defaults_of`](super::AnyState::keep_defaults_of).
    fn keep_defaults_of(&mut self, stored: &dyn Erased);
    fn as_text(&self) -> Option<&crate::Text>;
    fn as_cart(&self) -> Option<&Causal<Cart<String>>>;
}

/// The operations of a class beyond those of its lattice: its name, its encoding and its plain value.
pub(super) trait Codec: Clone + Send + Sync + 'static {
    type State: Versioned + Send + Sync;

    fn class(&self) -> Class<'_>;
    fn encode(&self, state: &Self::State) -> Vec<u8>;
    fn encode_version(&self, version: &<Self::State as Versioned>::Version) -> Vec<u8>;
    fn decode_version(
        &self,
        bytes: &[u8],
    ) -> Result<<Self::State as Versioned>::Version, DecodeError>;
    fn value(&self, state: &Self::State, now_ms: u64) -> Json;
}

/// A state with its codec.
pub(super) struct Typed<C: Codec> {
    codec: C,
    state: C::State,
}

impl<C: Codec> Typed<C> {
    pub(super) fn erased(codec: C, state: C::State) -> Box<dyn Erased> {
        Box::new(Self { codec, state })
    }

    /// Wraps another state of the same class.
    fn with_state(&self, state: C::State) -> Box<dyn Erased> {
        Self::erased(self.codec.clone(), state)
    }

    /// The state of `other`, if it has the same class.
    fn state_of<'a>(&self, other: &'a dyn Erased) -> Option<&'a C::State> {
        let typed = (other as &dyn Any).downcast_ref::<Self>()?;
        (other.class() == self.codec.class()).then_some(&typed.state)
    }
}

impl<C: Codec> Erased for Typed<C> {
    fn class(&self) -> Class<'_> {
        self.codec.class()
    }

    fn clone_box(&self) -> Box<dyn Erased> {
        self.with_state(self.state.clone())
    }

    fn empty(&self) -> Box<dyn Erased> {
        self.with_state(C::State::default())
    }

    fn equals(&self, other: &dyn Erased) -> bool {
        self.state_of(other) == Some(&self.state)
    }

    fn is_bottom(&self) -> bool {
        self.state.is_bottom()
    }

    fn has_gaps(&self) -> bool {
        self.state.has_gaps()
    }

    fn join(&mut self, other: &dyn Erased) -> bool {
        match self.state_of(other) {
            Some(other) if !self.state.includes(other) => {
                self.state.join(other);
                true
            }
            _ => false,
        }
    }

    fn difference(&self, other: &dyn Erased) -> Box<dyn Erased> {
        self.state_of(other).map_or_else(
            || self.clone_box(),
            |known| self.with_state(self.state.difference(known)),
        )
    }

    fn encode(&self) -> Vec<u8> {
        self.codec.encode(&self.state)
    }

    fn version(&self) -> Vec<u8> {
        self.codec.encode_version(&self.state.version())
    }

    fn since(&self, version: &[u8]) -> Result<Box<dyn Erased>, DecodeError> {
        Ok(self.with_state(self.state.since(&self.codec.decode_version(version)?)))
    }

    fn value(&self, now_ms: u64) -> Json {
        self.codec.value(&self.state, now_ms)
    }

    fn drop_deleted_text(&mut self) {
        if let Some(text) = (&mut self.state as &mut dyn Any).downcast_mut::<crate::Text>() {
            *text = text.without_deleted_text();
        }
    }

    fn drop_early_events(&mut self, now_ms: u64) -> Option<u64> {
        let state: &mut dyn Any = &mut self.state;
        if let Some(events) = state.downcast_mut::<MinuteCounter>() {
            events.split_off_early(now_ms).watermark()
        } else if let Some(events) = state.downcast_mut::<HourCounter>() {
            events.split_off_early(now_ms).watermark()
        } else if let Some(events) = state.downcast_mut::<DayCounter>() {
            events.split_off_early(now_ms).watermark()
        } else {
            None
        }
    }

    fn keep_defaults_of(&mut self, stored: &dyn Erased) {
        if let Some(stored) = self.state_of(stored)
            && let Some(stored) = (stored as &dyn Any).downcast_ref::<Causal<Document>>()
            && let Some(changes) =
                (&mut self.state as &mut dyn Any).downcast_mut::<Causal<Document>>()
        {
            changes.join(&stored.overrule_defaults(changes));
        }
    }

    fn as_text(&self) -> Option<&crate::Text> {
        (&self.state as &dyn Any).downcast_ref()
    }

    fn as_cart(&self) -> Option<&Causal<Cart<String>>> {
        (&self.state as &dyn Any).downcast_ref()
    }
}

impl Class<'_> {
    /// A description of the class, for error messages.
    pub(super) fn label(self) -> String {
        match self.unit {
            Some((code, decimals)) => format!("{} in {code:?} with {decimals} decimals", self.name),
            None => self.name.into(),
        }
    }
}

impl Clone for Box<dyn Erased> {
    fn clone(&self) -> Self {
        self.clone_box()
    }
}

impl PartialEq for dyn Erased {
    fn eq(&self, other: &Self) -> bool {
        self.equals(other)
    }
}

impl Eq for dyn Erased {}
