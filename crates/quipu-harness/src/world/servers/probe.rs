//! Checks before the run that a server can be reached and knows the commands of the workload.

use std::fmt;

use redis::{Cmd, RedisError, ServerErrorKind, Value};

use super::address::Address;
use super::client::connect;
use super::commands::{probe_commands, token_commands};
use crate::history::Workload;

/// The reason why a server cannot be tested, and what to do, in one line.
#[derive(Clone, Debug)]
pub struct ProbeError {
    address: String,
    kind: ProbeErrorKind,
}

#[derive(Clone, Debug)]
enum ProbeErrorKind {
    Unreachable(String),
    Loading,
    NoPassword,
    WrongPassword,
    UnknownCommand { name: String, workload: Workload },
    Other(String),
}

impl ProbeError {
    /// True if the server may still be starting.
    pub(super) const fn is_transient(&self) -> bool {
        matches!(
            self.kind,
            ProbeErrorKind::Unreachable(_) | ProbeErrorKind::Loading
        )
    }
}

impl fmt::Display for ProbeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let address = &self.address;
        match &self.kind {
            ProbeErrorKind::Unreachable(reason) => {
                write!(
                    f,
                    "{address} cannot be reached ({reason}): does a server listen there?"
                )
            }
            ProbeErrorKind::Loading => {
                write!(f, "{address} is still loading its data: try again later")
            }
            ProbeErrorKind::NoPassword => {
                write!(
                    f,
                    "{address} requires a password: give it as redis://:PASSWORD@{address}"
                )
            }
            ProbeErrorKind::WrongPassword => write!(f, "{address} refuses the password"),
            ProbeErrorKind::UnknownCommand { name, workload } => {
                write!(
                    f,
                    "{address} does not know the command {name}, which {workload} needs"
                )
            }
            ProbeErrorKind::Other(reason) => write!(f, "{address} cannot be tested: {reason}"),
        }
    }
}

/// Tries all commands of a workload on `key`, which must be unused. Read-only replicas are accepted.
pub(super) fn probe(address: &Address, workload: Workload, key: &str) -> Result<(), ProbeError> {
    let fail = |kind| ProbeError {
        address: address.to_string(),
        kind,
    };
    let mut connection = connect(address).map_err(|error| {
        let is_refused = error.kind() == redis::ErrorKind::AuthenticationFailed;
        fail(if is_refused {
            ProbeErrorKind::WrongPassword
        } else {
            classify(&error)
        })
    })?;

    for command in probe_commands(workload, key) {
        match command.query::<Value>(&mut connection) {
            Err(error) if is_unknown_command(&error) => {
                let name = command.args_iter().next().map(|name| match name {
                    redis::Arg::Simple(name) => String::from_utf8_lossy(name).into_owned(),
                    _ => String::new(),
                });
                return Err(fail(ProbeErrorKind::UnknownCommand {
                    name: name.unwrap_or_default(),
                    workload,
                }));
            }
            Err(error) if error.kind() != redis::ErrorKind::Server(ServerErrorKind::ReadOnly) => {
                return Err(fail(classify(&error)));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Returns the command for the fencing token of the lock `key`: `INCR` if the connection fails or the server does not
/// know `QUIPU.FENCE`, and otherwise `QUIPU.FENCE`. Finds out by sending it once.
pub(super) fn choose_token_command(address: &Address, key: &str) -> Cmd {
    let [native, counter] = token_commands(key);
    let Ok(mut connection) = connect(address) else {
        return counter;
    };
    let answer = native.query::<Value>(&mut connection);
    if answer.is_err_and(|error| is_unknown_command(&error)) {
        counter
    } else {
        native
    }
}

/// Redis has no error code for an unknown command, so this matches the text of its message.
fn is_unknown_command(error: &RedisError) -> bool {
    error.code() == Some("ERR")
        && error
            .detail()
            .is_some_and(|detail| detail.contains("unknown command"))
}

fn classify(error: &RedisError) -> ProbeErrorKind {
    match error.code() {
        Some("LOADING" | "MASTERDOWN") => ProbeErrorKind::Loading,
        Some("NOAUTH") => ProbeErrorKind::NoPassword,
        None if error.is_io_error() => ProbeErrorKind::Unreachable(error.to_string()),
        _ => ProbeErrorKind::Other(error.to_string()),
    }
}
