//! Registers and transactions as Redis commands: the workloads that test for linearizability and serializability.

use std::sync::Arc;

use quipu_node::{
    Answer as KvAnswer, ErrorKind, KvRequest, MicroKind, MicroOperation, Reply, Value,
};
use redis::{Cmd, Connection, ConnectionLike, RedisError, Value as RedisValue, cmd};

use super::answers::{convert, elements, error_reply, to_value};
use crate::history::ReplyError;

/// Sets a key if it has the expected value. Returns the value that it had.
pub(super) const SWAP: &str = "local old = redis.call('get', KEYS[1]) \
    if old == ARGV[1] then redis.call('set', KEYS[1], ARGV[2]) end return old";

/// An operation on registers or lists, whose keys are complete Redis keys.
#[derive(Debug)]
pub(super) enum KeyOperation {
    Read {
        key: String,
    },
    Write {
        key: String,
        value: Value,
    },
    /// A compare-and-set in a script.
    ScriptedSwap(Swap),
    /// A compare-and-set with `WATCH`, `GET` and a transaction.
    WatchedSwap(Swap),
    /// A transaction, with one command for each of its operations.
    Transaction {
        operations: Arc<[MicroOperation]>,
        commands: Vec<Cmd>,
    },
}

#[derive(Debug)]
pub(super) struct Swap {
    key: String,
    from: Value,
    to: Value,
}

/// The reason why an operation has no result. Its connection may be in a transaction, or may still get an answer.
#[derive(Debug)]
pub(super) enum OperationError {
    /// The server refused the operation, or its outcome is unknown. Holds the error for the history.
    Failed(Reply),
    /// The answer had the wrong format.
    Malformed(ReplyError),
}

impl From<RedisError> for OperationError {
    fn from(error: RedisError) -> Self {
        Self::Failed(error_reply(&error))
    }
}

impl From<ReplyError> for OperationError {
    fn from(error: ReplyError) -> Self {
        Self::Malformed(error)
    }
}

impl KeyOperation {
    /// Translates an operation on a register. Returns `None` for a request that the workloads do not make.
    ///
    /// A compare-and-set uses a script if `msg_id` is even, and `WATCH` otherwise, so that both methods compete for the
    /// same key.
    pub(super) fn on_register(request: &KvRequest, prefix: &str, msg_id: i64) -> Option<Self> {
        let named = |key: &Value| format!("{prefix}:{key}");
        Some(match request {
            KvRequest::Read { key } => Self::Read { key: named(key) },
            KvRequest::Write { key, value } => Self::Write {
                key: named(key),
                value: value.clone(),
            },
            KvRequest::CompareAndSwap {
                key,
                from,
                to,
                create_if_not_exists: false,
            } => {
                let swap = Swap {
                    key: named(key),
                    from: from.clone(),
                    to: to.clone(),
                };
                if msg_id % 2 == 0 {
                    Self::ScriptedSwap(swap)
                } else {
                    Self::WatchedSwap(swap)
                }
            }
            _ => return None,
        })
    }

    /// Translates a transaction over lists or over registers.
    pub(super) fn transaction(
        operations: &Arc<[MicroOperation]>,
        prefix: &str,
        has_lists: bool,
    ) -> Self {
        let command = |operation: &MicroOperation| {
            let key = format!("{prefix}:{}", operation.key);
            match operation.kind {
                MicroKind::Read if has_lists => cmd("LRANGE").arg(key).arg(0).arg(-1).take(),
                MicroKind::Read => cmd("GET").arg(key).take(),
                MicroKind::Write => cmd("SET").arg(key).arg(operation.value.to_string()).take(),
                MicroKind::Append => cmd("RPUSH")
                    .arg(key)
                    .arg(operation.value.to_string())
                    .take(),
            }
        };
        Self::Transaction {
            operations: Arc::clone(operations),
            commands: operations.iter().map(command).collect(),
        }
    }

    /// Runs the operation on a connection.
    pub(super) fn run(&self, connection: &mut Connection) -> Result<Reply, OperationError> {
        match self {
            Self::Read { key } => Ok(Reply::Kv(KvAnswer::Value(to_value(
                cmd("GET").arg(key).query(connection)?,
            )?))),
            Self::Write { key, value } => {
                cmd("SET")
                    .arg(key)
                    .arg(value.to_string())
                    .exec(connection)?;
                Ok(Reply::Kv(KvAnswer::Written))
            }
            Self::ScriptedSwap(swap) => swap.run_script(connection),
            Self::WatchedSwap(swap) => swap.run_watched(connection),
            Self::Transaction {
                operations,
                commands,
            } => match transact(connection, commands)? {
                Some(answers) => Ok(Reply::Transacted(with_results(operations, answers)?)),
                None => Ok(conflict()),
            },
        }
    }
}

impl Swap {
    fn run_script(&self, connection: &mut Connection) -> Result<Reply, OperationError> {
        let values = [self.from.to_string(), self.to.to_string()];
        let old = to_value(
            cmd("EVAL")
                .arg(SWAP)
                .arg(1)
                .arg(&self.key)
                .arg(&values)
                .query(connection)?,
        )?;
        Ok(self.mismatch(&old).unwrap_or(Reply::Kv(KvAnswer::Swapped)))
    }

    fn run_watched(&self, connection: &mut Connection) -> Result<Reply, OperationError> {
        send_before_exec(connection, cmd("WATCH").arg(&self.key))?;
        let old = to_value(send_before_exec(connection, cmd("GET").arg(&self.key))?)?;
        if let Some(mismatch) = self.mismatch(&old) {
            send_before_exec(connection, &cmd("UNWATCH"))?;
            return Ok(mismatch);
        }

        let write = cmd("SET").arg(&self.key).arg(self.to.to_string()).take();
        Ok(transact(connection, &[write])?.map_or_else(conflict, |_| Reply::Kv(KvAnswer::Swapped)))
    }

    /// Returns the error reply if the register's value `old` is not the expected one.
    fn mismatch(&self, old: &Value) -> Option<Reply> {
        match old {
            _ if *old == self.from => None,
            Value::Null => Some(Reply::error(
                ErrorKind::KeyDoesNotExist,
                "the key does not exist",
            )),
            _ => Some(Reply::error(
                ErrorKind::PreconditionFailed,
                format!("the value is {old}"),
            )),
        }
    }
}

/// The reply for a transaction that `EXEC` aborted.
fn conflict() -> Reply {
    Reply::error(ErrorKind::TransactionConflict, "a watched key has changed")
}

/// Sends a command that precedes `EXEC`. Every failure is definite, even a timeout, because `EXEC` is then never sent.
fn send_before_exec(
    connection: &mut Connection,
    command: &Cmd,
) -> Result<RedisValue, OperationError> {
    let definite =
        |error: RedisError| Reply::error(ErrorKind::TemporarilyUnavailable, error.to_string());
    command
        .query(connection)
        .map_err(|error| OperationError::Failed(definite(error)))
}

/// Runs commands between `MULTI` and `EXEC`, and returns their answers. Returns `None` if a watched key has changed.
fn transact(
    connection: &mut Connection,
    commands: &[Cmd],
) -> Result<Option<Vec<RedisValue>>, OperationError> {
    for command in [&cmd("MULTI")].into_iter().chain(commands) {
        send_before_exec(connection, command)?;
    }

    let answer = match connection.req_command(&cmd("EXEC"))? {
        // Redis has no rollback, so the error of one command does not mean that the others did not run.
        answers @ RedisValue::Array(_) => answers.extract_error().map_err(|error| {
            OperationError::Failed(Reply::error(ErrorKind::Crash, error.to_string()))
        })?,
        answer => answer.extract_error()?,
    };
    Ok(convert(answer)?)
}

/// Returns the operations of a transaction with the results of its reads.
fn with_results(
    operations: &[MicroOperation],
    answers: Vec<RedisValue>,
) -> Result<Arc<[MicroOperation]>, ReplyError> {
    if answers.len() != operations.len() {
        return Err(ReplyError::AnswerCount {
            answers: answers.len(),
            commands: operations.len(),
        });
    }

    let complete = |(operation, answer): (&MicroOperation, RedisValue)| {
        let value = match (operation.kind, answer) {
            (MicroKind::Read, list @ RedisValue::Array(_)) => Value::List(elements(convert(list)?)),
            (MicroKind::Read, register) => to_value(register)?,
            _ => operation.value.clone(),
        };
        Ok(MicroOperation {
            value,
            ..operation.clone()
        })
    };
    operations.iter().zip(answers).map(complete).collect()
}
