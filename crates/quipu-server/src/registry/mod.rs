//! TODO

pub(crate) mod buffers;
pub(crate) mod outgoing;
pub(crate) mod pause;
