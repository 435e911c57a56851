//! TODO

pub(crate) mod discovery;
pub(crate) mod handshake;
pub(crate) mod read_replicas;
pub(crate) mod relay;
pub(crate) mod shared_log;
pub(crate) mod traffic;
pub(crate) mod tunnel;
