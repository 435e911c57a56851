//! TODO

pub(crate) mod blocking;
pub(crate) mod commands;
pub(crate) mod connection;
pub(crate) mod fan_out;
pub(crate) mod forward;
pub(crate) mod listen;
pub(crate) mod pipeline;
pub(crate) mod script;
pub(crate) mod session;
pub(crate) mod wait_for;
