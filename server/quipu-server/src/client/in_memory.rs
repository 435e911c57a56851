//! Executes commands for a client without a RESP socket, such as an HTTP client. The replies are collected in memory.
//! As for any other client, they wait for the WAL, and decisions run at their homes.

use std::cell::RefCell;
use std::rc::Rc;

use quipu_store::Output;

use super::connection::Connection;
use super::session::Session;
use crate::net::resp::Writer;
use crate::net::stream::{ReadEnd, WriteEnd};
use crate::registry::{Client, Outgoing};
use crate::server::ServerHandle;

pub(crate) const TOO_LARGE: &str = "ERR the reply is too large";

/// The error for commands that only send push messages, such as `SUBSCRIBE`.
pub(crate) const NO_REPLY_OVER_HTTP: &str = "ERR this command has no reply over HTTP";

/// The encoded replies to some commands.
pub(crate) struct EncodedReplies {
    pub(crate) bytes: Vec<u8>,
    /// True if no later command may run, as after `QUIT` or a reply that is too large.
    pub(crate) is_last: bool,
}

impl EncodedReplies {
    /// Replaces the replies with an error if they have more than `max` bytes. No later command may run then.
    pub(super) fn limit_to(self, max: usize) -> Self {
        if self.bytes.len() <= max {
            self
        } else {
            Self {
                bytes: too_large(),
                is_last: true,
            }
        }
    }
}

fn too_large() -> Vec<u8> {
    format!("-{TOO_LARGE}: the command was executed\r\n").into_bytes()
}

/// Returns the in-memory buffer that collects the replies for [`execute`].
pub(crate) fn outgoing(client: &Rc<Client>) -> Rc<Outgoing> {
    Rc::new(Outgoing::new(WriteEnd::Memory(RefCell::default()), client))
}

/// Executes commands at this server, and returns their replies once they need not wait for the WAL any more.
/// If they exceed the client's output limit, the last reply is an error, and no later command may run.
pub(super) async fn execute(
    server: &ServerHandle,
    session: &mut Session,
    outgoing: &Rc<Outgoing>,
    input: Vec<u8>,
) -> EncodedReplies {
    // Only sockets cause errors, and there is none.
    let end = Connection::new(server, session, &mut ReadEnd::Quiet, outgoing, input)
        .run_commands()
        .await;
    let _ = outgoing.finish().await;

    let mut bytes = outgoing.take_sent();
    if session.out().is_full() {
        // A RESP client would be disconnected here. HTTP can report the error instead, so the connection stays open.
        session.client().buffers.set_over_output_limit(false);
        *session.out() = Writer::default();
        session.out().is_resp3 = true;
        bytes.extend(too_large());
    }
    EncodedReplies {
        bytes,
        is_last: !matches!(end, Ok(Some(_))),
    }
}
