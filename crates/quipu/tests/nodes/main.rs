//! Tests that every built-in node must pass. They are in this crate, because only it has `store` and `store-set`.

#![cfg(feature = "server")]
#![expect(clippy::unwrap_used, reason = "a test that cannot continue has failed")]

mod fault_models;
mod hostile_events;
mod hostile_lines;
