//! A client: a thread with its own connection, which sends one command at a time.

use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;

use quipu_node::{ErrorKind, Reply};
use redis::{Connection, RedisResult, Value};

use super::address::Address;
use super::answers::{error_reply, to_reply};
use super::commands::Translation;
use super::registers::OperationError;
use crate::history::{CLIENT_TIMEOUT, ReplyError};
use crate::world::Arrival;

/// A request, translated into commands, with its message id.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) msg_id: i64,
    pub(super) translation: Translation,
}

/// A client of one server. After it is dropped, its thread answers the last request and ends.
#[derive(Debug)]
pub(super) struct Client {
    calls: Sender<Call>,
}

impl Client {
    /// Starts a client. It connects when it has the first request.
    pub(super) fn start(
        client: u32,
        node: u16,
        address: Address,
        answers: Sender<Arrival>,
    ) -> std::io::Result<Self> {
        let (calls, received) = channel();
        let name = format!("c{client} at n{node}");
        thread::Builder::new()
            .name(name)
            .spawn(move || run_client(client, node, &address, &received, &answers))?;
        Ok(Self { calls })
    }

    /// Sends a request. Each request gets an answer. The timeout applies separately to connecting and to each command,
    /// so a request can take several times as long.
    pub(super) fn send(&self, call: Call) {
        // The thread lives as long as this sender.
        let _ = self.calls.send(call);
    }
}

/// The client's thread: executes each call and sends its result, until either channel is closed.
fn run_client(
    client: u32,
    node: u16,
    address: &Address,
    received: &Receiver<Call>,
    answers: &Sender<Arrival>,
) {
    let mut connection = None;
    while let Ok(Call {
        msg_id,
        translation,
    }) = received.recv()
    {
        let reply = execute(address, &mut connection, &translation);
        if answers
            .send(Arrival {
                client,
                node,
                msg_id,
                reply,
            })
            .is_err()
        {
            return;
        }
    }
}

/// Executes a request, and connects first if `connection` is `None`. Drops the connection after an error that may leave
/// an answer in flight or a transaction open.
fn execute(
    address: &Address,
    connection: &mut Option<Connection>,
    translation: &Translation,
) -> Result<Reply, ReplyError> {
    let open = match connection {
        Some(open) => open,
        None => match connect(address) {
            Ok(new) => connection.insert(new),
            // Connecting failed, so the command was never sent and the error is definite.
            Err(error) => {
                return Ok(Reply::error(
                    ErrorKind::TemporarilyUnavailable,
                    error.to_string(),
                ));
            }
        },
    };

    match translation {
        Translation::Commands(commands, shape) => {
            match commands
                .iter()
                .try_fold(Value::Nil, |_, command| command.query(open))
            {
                Ok(answer) => to_reply(*shape, answer),
                Err(error) => {
                    if error.code().is_none() || commands.len() > 1 {
                        // The answer may still arrive, or a transaction is open. Neither may affect later requests.
                        *connection = None;
                    }
                    Ok(error_reply(&error))
                }
            }
        }
        Translation::OnKeys(operation) => operation.run(open).or_else(|error| {
            *connection = None;
            match error {
                OperationError::Failed(error) => Ok(error),
                OperationError::Malformed(error) => Err(error),
            }
        }),
    }
}

/// Connects. `CLIENT_TIMEOUT` limits connecting, and each later read and write.
pub(super) fn connect(address: &Address) -> RedisResult<Connection> {
    let connection = address.client.get_connection_with_timeout(CLIENT_TIMEOUT)?;
    connection.set_read_timeout(Some(CLIENT_TIMEOUT))?;
    connection.set_write_timeout(Some(CLIENT_TIMEOUT))?;
    Ok(connection)
}
