//! TODO

pub(crate) mod framing;
pub(crate) mod hello;
pub(crate) mod limits;
pub(crate) mod resp;
pub(crate) mod signal;
pub(crate) mod stream;
pub(crate) mod tls;
pub(crate) mod writer;
