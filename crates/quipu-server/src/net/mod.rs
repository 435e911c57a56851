//! Sockets and wire formats, without any state of the server.
//!
//! - `stream.rs`, `tls.rs`, `limits.rs`: plain and encrypted connections, certificates, open files.
//! - `resp.rs`, `writer.rs`: the Redis protocol.
//! - `hello.rs`, `framing.rs`, `signal.rs`: the first message of a link, the framing of all messages, and those about the link itself.
//!
//! Imports: `config`.

pub(crate) mod framing;
pub(crate) mod hello;
pub(crate) mod limits;
pub(crate) mod resp;
pub(crate) mod signal;
pub(crate) mod stream;
pub(crate) mod tls;
pub(crate) mod writer;
