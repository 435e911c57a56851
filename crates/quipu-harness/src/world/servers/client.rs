//! A client: a thread with its own connection, which sends one command at a time.

use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;

use quipu_node::{ErrorKind, Reply};
use redis::{Connection, RedisResult, Value};

use super::address::Address;
use super::answers::{failure, reply};
use super::commands::Translation;
use super::registers::Interruption;
use crate::history::CLIENT_TIMEOUT;
use crate::world::Arrival;

/// The commands of a request, and the number of its reply.
#[derive(Debug)]
pub(super) struct Question {
    pub(super) msg_id: i64,
    pub(super) translation: Translation,
}

/// A client of one server. After it is dropped, its thread answers the last question and ends.
#[derive(Debug)]
pub(super) struct Client {
    questions: Sender<Question>,
}

impl Client {
    /// Starts a client. It connects when it has the first question.
    pub(super) fn start(
        client: u32,
        node: u16,
        address: Address,
        answers: Sender<Arrival>,
    ) -> std::io::Result<Self> {
        let (questions, asked) = channel();
        let name = format!("c{client} at n{node}");
        thread::Builder::new()
            .name(name)
            .spawn(move || serve(client, node, &address, &asked, &answers))?;
        Ok(Self { questions })
    }

    /// Sends a question. Each question gets an answer, at the latest after the timeout.
    pub(super) fn ask(&self, question: Question) {
        // The thread lives as long as this sender.
        let _ = self.questions.send(question);
    }
}

fn serve(
    client: u32,
    node: u16,
    address: &Address,
    asked: &Receiver<Question>,
    answers: &Sender<Arrival>,
) {
    let mut connection = None;
    while let Ok(Question {
        msg_id,
        translation,
    }) = asked.recv()
    {
        let reply = ask(address, &mut connection, &translation);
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

fn ask(
    address: &Address,
    connection: &mut Option<Connection>,
    translation: &Translation,
) -> Result<Reply, String> {
    let open = match connection {
        Some(open) => open,
        None => match connect(address) {
            Ok(new) => connection.insert(new),
            // The command was never sent.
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
                Ok(answer) => reply(*shape, answer),
                Err(error) => {
                    if error.code().is_none() || commands.len() > 1 {
                        // The answer may still arrive, or a transaction is open. A new connection keeps it apart from later ones.
                        *connection = None;
                    }
                    Ok(failure(&error))
                }
            }
        }
        Translation::OnKeys(operation) => operation.run(open).or_else(|interruption| {
            *connection = None;
            match interruption {
                Interruption::Failed(error) => Ok(error),
                Interruption::Malformed(problem) => {
                    Err(format!("an answer of the wrong form: {problem}"))
                }
            }
        }),
    }
}

/// Connects, with the timeout of the runner's clients for each answer.
pub(super) fn connect(address: &Address) -> RedisResult<Connection> {
    let connection = address.client.get_connection_with_timeout(CLIENT_TIMEOUT)?;
    connection.set_read_timeout(Some(CLIENT_TIMEOUT))?;
    connection.set_write_timeout(Some(CLIENT_TIMEOUT))?;
    Ok(connection)
}
