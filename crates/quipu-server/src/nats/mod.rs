//! TODO

pub(crate) mod bucket;
pub(crate) mod consumer;
pub(crate) mod engine;
pub(crate) mod error;
pub(crate) mod retention;
pub(crate) mod traffic;
