//! TODO

pub(crate) mod info;
pub(crate) mod memory;
pub(crate) mod prometheus;
