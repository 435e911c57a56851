//! Sockets and wire formats, without any state of the server.
//!
//! - `stream.rs`, `tls.rs`, `limits.rs`: plain and encrypted connections, certificates, open files.
//! - `unix.rs`: the Unix socket.
//! - `resp.rs`: the Redis protocol.
//! - `framing.rs`, `signal.rs`: the messages between sites, and those about the link itself.
//!
//! Imports: `config`, `tasks`.

pub(crate) mod framing;
pub(crate) mod limits;
pub(crate) mod resp;
pub(crate) mod signal;
pub(crate) mod stream;
pub(crate) mod tls;
pub(crate) mod unix;
