//! TODO

pub(crate) mod channels;
pub(crate) mod congestion;
pub(crate) mod feed;
pub(crate) mod keyspace_events;
pub(crate) mod missed;
pub(crate) mod monitor;
pub(crate) mod tracking;
