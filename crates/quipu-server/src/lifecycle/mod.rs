//! TODO

pub(crate) mod range_moves;
pub(crate) mod start;
pub(crate) mod stop;
