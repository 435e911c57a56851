//! Sockets and wire formats, without any state of the server.
//!
//! - `stream.rs`, `tls.rs`, `limits.rs`: plain and encrypted connections, certificates, open files.
//! - `pem.rs`: the files of certificates. `validity.rs`: their limits. `error.rs`: their errors.
//! - `unix.rs`: the Unix socket. `allowance.rs`: the limit on connections that are not clients.
//! - `remote.rs`: the blocking client of a Redis-compatible server. `remote_error.rs`: the causes of its errors.
//! - `resp.rs`: the Redis protocol.
//! - `framing.rs`, `signal.rs`: the messages between sites, and those about the link itself.
//! - `frame_queue.rs`: the messages of many tasks over one connection.
//! - `auth.rs`: the proof of the cluster's secret.

pub(crate) mod allowance;
pub(crate) mod auth;
pub(crate) mod error;
pub(crate) mod frame_queue;
pub(crate) mod framing;
pub(crate) mod limits;
pub(crate) mod pem;
pub(crate) mod remote;
pub(crate) mod remote_error;
pub(crate) mod resp;
pub(crate) mod signal;
pub(crate) mod stream;
pub(crate) mod tls;
pub(crate) mod unix;
pub(crate) mod validity;
