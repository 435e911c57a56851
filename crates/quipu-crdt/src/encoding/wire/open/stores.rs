//! The opaque fields of an open struct of `dot_store!`.
//!
//! They share the struct's causal context. A program that dropped them would tell its peers that they were removed.

use alloc::string::String;

use serde::{Deserialize, Serialize};

use super::opaque::OpaqueStore;
use crate::wire::{DecodeError, EncodeError, Encoded};
use crate::{DotStore, OrMap};

/// Dot stores of unknown types, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Stores {
    fields: OrMap<String, OpaqueStore>,
}

impl Stores {
    /// Adds a field under a new name.
    pub fn put<S: DotStore + Encoded>(&mut self, name: &str, store: &S) -> Result<(), EncodeError> {
        let mut field = OrMap::default();
        field.insert_new(name.into(), OpaqueStore::of(store)?);

        let ours = self.fields.dots();
        self.fields.join(&ours, &field, &field.dots());
        Ok(())
    }

    /// Removes and decodes a field. A missing one is empty.
    pub fn take<S: DotStore + Encoded>(&mut self, name: &str) -> Result<S, DecodeError> {
        let Some(field) = self.fields.get(name) else {
            return Ok(S::default());
        };

        let store = field.decode()?;
        self.discard(name);
        Ok(store)
    }

    /// Removes a field.
    pub fn discard(&mut self, name: &str) {
        if let Some(field) = self.fields.get(name) {
            self.fields = self.fields.unknown_to(&field.dots());
        }
    }
}

impl DotStore for Stores {
    crate::__dot_store_by_parts! { @dots fields }

    /// A map hides a struct that has only unknown fields, because it would look empty.
    fn shows_value(&self) -> bool {
        false
    }
}
