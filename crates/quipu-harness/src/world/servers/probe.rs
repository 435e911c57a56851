//! Checks before the run that a server can be reached and knows the commands of the workload.

use std::fmt;

use redis::{Cmd, RedisError, ServerErrorKind, Value};

use super::address::Address;
use super::client::connect;
use super::commands::{fences, trial};
use crate::history::Workload;

/// The reason why a server cannot be tested, and what to do, in one line.
#[derive(Clone, Debug)]
pub struct ProbeError {
    address: String,
    problem: Problem,
}

#[derive(Clone, Debug)]
enum Problem {
    Unreachable(String),
    Loading,
    NoPassword,
    WrongPassword,
    UnknownCommand { name: String, workload: Workload },
    Other(String),
}

impl ProbeError {
    /// True if the server may still be starting.
    pub(super) const fn may_pass(&self) -> bool {
        matches!(self.problem, Problem::Unreachable(_) | Problem::Loading)
    }
}

impl fmt::Display for ProbeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let address = &self.address;
        match &self.problem {
            Problem::Unreachable(why) => {
                write!(
                    f,
                    "{address} cannot be reached ({why}): does a server listen there?"
                )
            }
            Problem::Loading => write!(f, "{address} is still loading its data: try again later"),
            Problem::NoPassword => {
                write!(
                    f,
                    "{address} requires a password: give it as redis://:PASSWORD@{address}"
                )
            }
            Problem::WrongPassword => write!(f, "{address} refuses the password"),
            Problem::UnknownCommand { name, workload } => {
                write!(
                    f,
                    "{address} does not know the command {name}, which {workload} needs"
                )
            }
            Problem::Other(why) => write!(f, "{address} cannot be tested: {why}"),
        }
    }
}

/// Tries all commands of a workload on `key`, which must be unused. Read-only replicas are accepted.
pub(super) fn probe(address: &Address, workload: Workload, key: &str) -> Result<(), ProbeError> {
    let fail = |problem| ProbeError {
        address: address.to_string(),
        problem,
    };
    let mut connection = connect(address).map_err(|error| {
        let is_refused = error.kind() == redis::ErrorKind::AuthenticationFailed;
        fail(if is_refused {
            Problem::WrongPassword
        } else {
            problem(&error)
        })
    })?;
    for command in trial(workload, key) {
        match command.query::<Value>(&mut connection) {
            Err(error) if is_unknown_command(&error) => {
                let name = command.args_iter().next().map(|name| match name {
                    redis::Arg::Simple(name) => String::from_utf8_lossy(name).into_owned(),
                    _ => String::new(),
                });
                return Err(fail(Problem::UnknownCommand {
                    name: name.unwrap_or_default(),
                    workload,
                }));
            }
            Err(error) if error.kind() != redis::ErrorKind::Server(ServerErrorKind::ReadOnly) => {
                return Err(fail(problem(&error)));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Returns the command that numbers the holders of the lock `key`, as far as the server knows it.
pub(super) fn fence(address: &Address, key: &str) -> Cmd {
    let [own, counter] = fences(key);
    let Ok(mut connection) = connect(address) else {
        return counter;
    };
    let answer = own.query::<Value>(&mut connection);
    if answer.is_err_and(|error| is_unknown_command(&error)) {
        counter
    } else {
        own
    }
}

fn is_unknown_command(error: &RedisError) -> bool {
    error.code() == Some("ERR")
        && error
            .detail()
            .is_some_and(|detail| detail.contains("unknown command"))
}

fn problem(error: &RedisError) -> Problem {
    match error.code() {
        Some("LOADING" | "MASTERDOWN") => Problem::Loading,
        Some("NOAUTH") => Problem::NoPassword,
        None if error.is_io_error() => Problem::Unreachable(error.to_string()),
        _ => Problem::Other(error.to_string()),
    }
}
