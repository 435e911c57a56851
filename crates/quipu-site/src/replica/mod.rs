pub(crate) mod causal_buffer;
pub(crate) mod confirmed;
pub(crate) mod members;
